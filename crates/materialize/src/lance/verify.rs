//! Checks a Lance table's newest version against the Raft state at that version's log index.
//!
//! It runs beside the writer and changes nothing. A version that is late, or is superseded during
//! the check, causes no finding. While an erasure runs, one with the twin of a replaced file is late.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::record::FileRecord;
use alluvium_state_machine::{View, ViewError, catalog};
use alluvium_storage::layout::key_in_bucket;
use alluvium_types::{ErrorKind, FileId, LogIndex};
use object_store::path::Path;

use super::backend::{LanceTable, TableState, TableVersion, Twin};
use super::twin::{read_data_file, read_twin};
use crate::Error;
use crate::context::FileContext;
use crate::projection::{HiddenRows, attested, files_of_version};

/// The result of a check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LanceReport {
    /// The log index of the version that was checked; `None` if the bucket has none.
    pub index: Option<LogIndex>,
    /// One line for each problem.
    pub findings: Vec<String>,
    pub(super) wrong_twins: BTreeSet<Twin>,
}

/// Checks the newest version of a table: its objects, its list of twins, their rows against the
/// attested data files, and the deleted positions.
///
/// `published` is the index of a version that existed before this call, so that its absence is a
/// finding. `throttle` is awaited with the bytes that were read for each file.
///
/// # Errors
/// The bucket or the metadata could not be read.
pub async fn verify_lance<F: Future<Output = ()> + Send>(
    context: &FileContext,
    table: &dyn LanceTable,
    published: Option<LogIndex>,
    applied: &(dyn Fn() -> LogIndex + Sync),
    throttle: &mut (impl FnMut(u64) -> F + Send),
) -> Result<LanceReport, Error> {
    let before = table.check_except_twins().await?;
    let index = before.version.as_ref().map(|version| version.log_index);
    let mut report = LanceReport { index, ..LanceReport::default() };
    if let Some(published) = published.filter(|_| index < published && before.corrupt.is_empty()) {
        report.findings.push(format!("the Lance version of log index {published} is missing"));
    }
    // A version above the applied index comes from a newer leader.
    if let Some(version) = before.version.as_ref().filter(|it| it.log_index <= applied()) {
        let (files, findings) = compare_with_state(context, &before, version).await?;
        report.findings.extend(findings);
        for record in &files {
            let twin = version.files[&record.file].twin;
            if differs(context, table, record, &twin).await? {
                report.wrong_twins.insert(twin);
            }
            throttle(twin.bytes.saturating_add(attested(record).digest.len_bytes)).await;
        }
    }

    // This lists the corrupt objects that the reads have met, unless they were garbage by then.
    let after = table.state().await?;
    let is_listed = |twin: &Twin| {
        let file = after.version.as_ref().and_then(|version| version.files.get(&twin.file));
        file.is_some_and(|file| file.twin == *twin)
    };
    report.wrong_twins.retain(is_listed);
    for twin in &report.wrong_twins {
        report.findings.push(Error::TwinDiffers { file: twin.file }.to_string());
    }
    let corrupt = before.corrupt.iter().chain(&after.corrupt);
    for key in corrupt.map(|object| object.key.as_str()).collect::<BTreeSet<_>>() {
        let key = key_in_bucket(&context.dataset.bucket, &Path::from(key));
        report.findings.push(format!("Lance object {key} is missing or corrupt"));
    }
    Ok(report)
}

/// Compares the schema version, the list of twins and the deleted positions with the state.
/// Returns the data files whose twins can be compared with them, and the findings.
async fn compare_with_state(
    context: &FileContext,
    state: &TableState,
    version: &TableVersion,
) -> Result<(Vec<FileRecord>, Vec<String>), Error> {
    let (view, key, index) = (context.view.as_ref(), context.key(), version.log_index);
    let corrupt: BTreeSet<FileId> = state.corrupt.iter().filter_map(|object| object.file).collect();
    let listed: BTreeSet<FileId> = version.files.keys().chain(&corrupt).copied().collect();
    let rewritten_at = catalog::rewritten_at(view, key)?;
    let all = catalog::files(view, key, LogIndex::MAX)?.into_iter();
    let all: BTreeMap<FileId, FileRecord> = all.map(|record| (record.file, record)).collect();
    let known = || listed.iter().filter_map(|file| all.get(file));
    if index < context.dataset.floor && known().count() < listed.len() {
        // The version is late, and some of its data files have expired.
        return Ok((Vec::new(), Vec::new()));
    }
    let is_replaced = |file: &FileId| all.get(file).is_none_or(|it| version.twin_of(it).is_none());
    if files_being_erased(view)?.intersection(&listed).any(is_replaced) {
        let intact = known().filter(|record| version.twin_of(record).is_some());
        return Ok((intact.cloned().collect(), Vec::new()));
    }
    let mut files = files_of_version(view, key, all.values(), known(), index)?;
    let expected: BTreeSet<FileId> = files.iter().map(|record| record.file).collect();
    let mut problems = Vec::new();
    for file in expected.difference(&listed) {
        problems.push(format!("lacks data file {file}"));
    }
    for file in listed.difference(&expected).filter(|file| !corrupt.contains(file)) {
        problems.push(format!("has data file {file}, which was not part of the table then"));
    }
    if context.dataset.floor <= index {
        let then = catalog::dataset(view, key, index)?;
        if then.is_none_or(|then| then.schema_version != version.schema_version) {
            problems.push("has the wrong schema".to_owned());
            files.clear();
        }
    }

    files.retain(|record| version.files.contains_key(&record.file));
    let mut hidden = HiddenRows::default();
    let is_resolved = unless_corrupt(hidden.look(context, &files, index).await)?.is_some();
    for record in files.iter().filter(|record| is_resolved && !corrupt.contains(&record.file)) {
        let found = Some(&version.files[&record.file].hidden).filter(|found| !found.is_empty());
        if found != hidden.of(record.file) {
            problems.push(format!("has the wrong deleted rows for data file {}", record.file));
        }
    }
    let now = catalog::dataset(view, key, LogIndex::MAX)?;
    if now.is_none_or(|now| index.max(context.dataset.floor) < now.floor)
        || rewritten_at != catalog::rewritten_at(view, key)?
    {
        // An expiry or an erasure changed the past while it was being compared.
        problems.clear();
    }
    let finding = |problem: String| format!("the Lance version of log index {index} {problem}");
    Ok((files, problems.into_iter().map(finding).collect()))
}

/// Returns the files in which the erasures that have not completed have found rows.
fn files_being_erased(view: &dyn View) -> Result<BTreeSet<FileId>, Error> {
    let mut files = BTreeSet::new();
    for (id, erasure) in catalog::erasure_queue(view)? {
        if erasure.completion.is_none() {
            files.extend(catalog::erased_files(view, id)?.iter().map(|erased| erased.file));
        }
    }
    Ok(files)
}

/// Returns whether a twin is unreadable, or has other rows than its data file.
async fn differs(
    context: &FileContext,
    table: &dyn LanceTable,
    record: &FileRecord,
    twin: &Twin,
) -> Result<bool, Error> {
    let view = context.view.as_ref();
    let schema = match catalog::schema(view, context.key(), twin.schema_version, LogIndex::MAX) {
        // The version is late, and its schema has expired.
        Err(ViewError::Dangling { .. }) => return Ok(false),
        schema => schema?.shown(),
    };
    let Some(found) = unless_corrupt(read_twin(table, record, twin, &schema).await)? else {
        return Ok(true);
    };
    // The check of the data files reports one that is corrupt.
    let expected = unless_corrupt(read_data_file(context, record, &schema, None).await)?;
    Ok(expected.is_some_and(|expected| expected != found))
}

fn unless_corrupt<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.kind() == ErrorKind::Corrupt => Ok(None),
        result => result.map(Some),
    }
}
