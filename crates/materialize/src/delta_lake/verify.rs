//! Checks a table's newest version against the Raft state at that version's log index.
//!
//! It runs beside the writer and changes nothing. Invariant: a version that is late, still being
//! written, or deleted during the check causes no finding. One that lists a file which an erasure
//! has replaced is late.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_parquet::{Projection, read_file};
use alluvium_state_machine::record::FileRecord;
use alluvium_state_machine::{ViewError, catalog};
use alluvium_storage::layout::key_in_bucket;
use alluvium_storage::layout::outside::{DeltaLakeName, OutsideKey};
use alluvium_types::{ErrorKind, LogIndex, SchemaVersion};
use arrow::array::RecordBatch;
use arrow::json::LineDelimitedWriter;
use bytes::Bytes;
use object_store::path::Path;
use roaring::RoaringTreemap;
use serde_json::Value;

use super::actions::{self, Features};
use super::columns::Columns;
use super::snapshot::{Snapshot, last_checkpoint_version};
use super::{file_name, list_versions, name_of, vector};
use crate::Error;
use crate::context::{FileContext, object_key};
use crate::projection::{HiddenRows, files_of_version};

/// A problem with an object of a table's Delta log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeltaLakeFinding {
    /// The object's key in the bucket.
    pub object: String,
    /// What is wrong with it, as the rest of a sentence that begins with the key.
    pub problem: String,
    /// Whether the version must be replaced. Otherwise any write of the table repairs the object.
    pub needs_new_version: bool,
}

/// Checks the newest version of a table: its commit, checkpoint and deletion vectors, and
/// `_last_checkpoint`. Data files are checked by [`crate::verify_dataset`].
///
/// `published` is a version that was complete before this call, so that its absence is a finding.
/// The state must be at least as new as that of the node that wrote the newest version.
///
/// # Errors
/// The bucket or the metadata could not be read.
pub async fn verify_delta_lake(
    context: &FileContext,
    published: Option<u64>,
    applied: &(dyn Fn() -> LogIndex + Sync),
) -> Result<Vec<DeltaLakeFinding>, Error> {
    let (bucket, name) = (&context.bucket, name_of(context.key()));
    let versions: BTreeSet<u64> =
        list_versions(bucket, &name).await?.into_iter().chain(published).collect();
    for version in versions.into_iter().rev() {
        let (key, is_complete) = (name.commit(version), published == Some(version));
        let commit = bucket.get(key.path()).await?;
        if commit.is_none() && !is_complete {
            // Its checkpoint was written first, and the commit is still to come.
            continue;
        }
        let mut check = Check { context, name, version, is_complete, findings: Vec::new() };
        match commit.as_deref().map(Snapshot::parse) {
            None => check.report(&key, "is missing"),
            Some(None) => check.report(&key, "is corrupt or was written by another program"),
            Some(Some(snapshot)) => check.snapshot(&snapshot, applied()).await?,
        }
        let was_cleaned_up = !check.findings.is_empty()
            && check.is_superseded().await?
            && bucket.head(key.path()).await?.is_none();
        return Ok(if was_cleaned_up { Vec::new() } else { check.findings });
    }
    Ok(Vec::new())
}

/// The problem of a checkpoint that can be read, but is not that of its commit.
pub(super) const DIFFERS: &str = "differs from the version's commit";

/// Returns what is wrong with the checkpoint of a version, if anything.
pub(super) fn checkpoint_problem(
    snapshot: &Snapshot,
    found: Bytes,
) -> Result<Option<&'static str>, Error> {
    // Rows are compared, because another release of Parquet may encode them differently.
    let expected = json_lines(&[actions::checkpoint(&snapshot.actions())?]);
    Ok(match read_file(found, &Projection::All).ok().as_deref().and_then(json_lines) {
        None => Some("is corrupt"),
        found if found != expected => Some(DIFFERS),
        Some(_) => None,
    })
}

/// The check of one version.
struct Check<'a> {
    context: &'a FileContext,
    name: DeltaLakeName,
    version: u64,
    /// Whether the writer has finished the version, so that all of its objects must exist.
    is_complete: bool,
    findings: Vec<DeltaLakeFinding>,
}

impl Check<'_> {
    fn report(&mut self, key: &OutsideKey, problem: impl Into<String>) {
        self.findings.push(DeltaLakeFinding {
            object: key_in_bucket(&self.context.dataset.bucket, key.path()).to_string(),
            problem: problem.into(),
            needs_new_version: *key != self.name.last_checkpoint(),
        });
    }

    fn report_commit(&mut self, problem: impl Into<String>) {
        self.report(&self.name.commit(self.version), problem);
    }

    async fn is_superseded(&self) -> Result<bool, Error> {
        Ok(Some(self.version) < list_versions(&self.context.bucket, &self.name).await?.pop())
    }

    async fn snapshot(&mut self, snapshot: &Snapshot, applied: LogIndex) -> Result<(), Error> {
        self.checkpoint(snapshot).await?;
        self.last_checkpoint(snapshot).await?;
        let vectors = self.vectors(snapshot).await?;
        let index = snapshot.index(self.version);
        if applied < index {
            // Unless this node wrote it, it may come from a new leader that is ahead.
            if self.is_complete {
                self.report_commit(format!("has log index {index}, but the log ends at {applied}"));
            }
            return Ok(());
        }
        let (view, key) = (self.context.view.as_ref(), self.context.key());
        let (independent_of_state, rewritten_at) =
            (self.findings.len(), catalog::rewritten_at(view, key)?);
        self.schema(snapshot, index)?;
        if let Some(files) = self.files(snapshot, index).await? {
            self.deleted_rows(&files, &vectors, index).await?;
        }
        let now = catalog::dataset(view, key, LogIndex::MAX)?;
        if now.is_none_or(|now| index.max(self.context.dataset.floor) < now.floor)
            || rewritten_at != catalog::rewritten_at(view, key)?
        {
            // An expiry or an erasure changed the past while it was being compared.
            self.findings.truncate(independent_of_state);
        }
        Ok(())
    }

    async fn checkpoint(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let key = self.name.checkpoint(self.version);
        let Some(found) = self.context.bucket.get(key.path()).await? else {
            if self.is_complete {
                self.report(&key, "is missing");
            }
            return Ok(());
        };
        if let Some(problem) = checkpoint_problem(snapshot, found)? {
            self.report(&key, problem);
        }
        Ok(())
    }

    async fn last_checkpoint(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let (bucket, key) = (&self.context.bucket, self.name.last_checkpoint());
        let version = self.version;
        match bucket.get(key.path()).await?.as_deref().map(last_checkpoint_version) {
            None if self.is_complete && snapshot.log_index.is_some() => {
                self.report(&key, "is missing");
            }
            Some(None) => self.report(&key, "is corrupt"),
            Some(Some(named)) if named < version && self.is_complete => {
                self.report(&key, format!("names version {named}, but the newest is {version}"));
            }
            Some(Some(named)) if version < named => {
                if bucket.head(self.name.checkpoint(named).path()).await?.is_none() {
                    self.report(&key, format!("names version {named}, which has no checkpoint"));
                }
            }
            None | Some(Some(_)) => {}
        }
        Ok(())
    }

    /// Returns the deleted positions of each listed file whose deletion vector can be read.
    async fn vectors(
        &mut self,
        snapshot: &Snapshot,
    ) -> Result<BTreeMap<String, RoaringTreemap>, Error> {
        let mut vectors = BTreeMap::new();
        for (path, add) in &snapshot.files {
            let Some(descriptor) = add.get("deletionVector") else {
                vectors.insert(path.clone(), RoaringTreemap::new());
                continue;
            };
            let key = vector::file_id(descriptor).map(|id| self.name.vector(id));
            let file: Option<Bytes> = match &key {
                Some(key) => self.context.bucket.get(key.path()).await?,
                None => None,
            };
            match (vector::decode(descriptor, file.as_deref()), key) {
                (Some(positions), _) => drop(vectors.insert(path.clone(), positions)),
                (None, Some(key)) if file.is_none() => self.report(&key, "is missing"),
                (None, Some(key)) => self.report(&key, "is corrupt"),
                (None, None) => {
                    self.report_commit(format!("has a corrupt deletion vector for {path}"))
                }
            }
        }
        Ok(vectors)
    }

    fn schema(&mut self, snapshot: &Snapshot, index: LogIndex) -> Result<(), Error> {
        let (view, dataset) = (self.context.view.as_ref(), &self.context.dataset);
        let then = catalog::dataset(view, dataset.dataset, index.max(dataset.floor))?;
        let candidates = then.iter().flat_map(|then| (0..=then.schema_version.0).rev());
        // Below the retention floor the state no longer records which schema was current.
        for version in candidates.take(if index < dataset.floor { usize::MAX } else { 1 }) {
            let schema =
                catalog::schema(view, dataset.dataset, SchemaVersion(version), LogIndex::MAX);
            let columns = match schema {
                Err(ViewError::Dangling { .. }) => break,
                schema => Columns::new(&schema?),
            };
            let expected = actions::metadata(dataset, &columns);
            let fields = ["id", "schemaString", "partitionColumns"];
            if fields.iter().all(|field| snapshot.metadata[field] == expected[field]) {
                let needed = Features::needed(&columns, &snapshot.files);
                if snapshot.protocol != needed.union(Features::of(&snapshot.protocol)).protocol() {
                    self.report_commit("has the wrong protocol action");
                }
                return Ok(());
            }
        }
        self.report_commit(format!("does not have the table's schema at log index {index}"));
        Ok(())
    }

    /// Compares the listed files with the state, and returns the records of the right ones; `None`
    /// if the state has expired too far to tell, or an erasure has replaced one of them.
    async fn files(
        &mut self,
        snapshot: &Snapshot,
        index: LogIndex,
    ) -> Result<Option<Vec<FileRecord>>, Error> {
        let (view, key) = (self.context.view.as_ref(), self.context.key());
        let by_name = |files: Vec<FileRecord>| -> BTreeMap<String, FileRecord> {
            files.into_iter().map(|record| (file_name(key, &record), record)).collect()
        };
        let state = by_name(catalog::files(view, key, LogIndex::MAX)?);
        let unknown: Vec<&String> =
            snapshot.files.keys().filter(|path| !state.contains_key(*path)).collect();
        if !unknown.is_empty() && self.lists_erased_file(snapshot)? {
            return Ok(None);
        }
        if index < self.context.dataset.floor && !unknown.is_empty() {
            self.expired_files(&unknown).await?;
            return Ok(None);
        }
        let listed = snapshot.files.keys().filter_map(|path| state.get(path));
        let expected = files_of_version(view, key, state.values(), listed, index)?;
        let mut state = by_name(expected);
        for path in state.keys().filter(|path| !snapshot.files.contains_key(*path)) {
            self.report_commit(format!("does not list data file {path}"));
        }
        let mut files = Vec::new();
        for (path, add) in &snapshot.files {
            let Some(record) = state.remove(path) else {
                self.report_commit(format!("lists {path}, not part of the table at index {index}"));
                continue;
            };
            if !describes(add, &actions::add(path, &record)) {
                self.report_commit(format!("has the wrong size or row count for data file {path}"));
            }
            files.push(record);
        }
        Ok(Some(files))
    }

    fn lists_erased_file(&self, snapshot: &Snapshot) -> Result<bool, Error> {
        let (view, key) = (self.context.view.as_ref(), self.context.key());
        for (id, _) in catalog::erasures(view, LogIndex(0))? {
            for file in catalog::erased_files(view, id)?.iter().filter(|it| it.owner == key) {
                let object = object_key(key, file.file, file.generation);
                if object.filename().is_some_and(|name| snapshot.files.contains_key(name)) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Checks files that have expired from the state: the newest version must still be readable.
    async fn expired_files(&mut self, paths: &[&String]) -> Result<(), Error> {
        for path in paths {
            let key = Path::from(format!("{}/{path}", self.name.directory()));
            let exists = alluvium_storage::DataFileName::parse(&key).is_ok()
                && self.context.bucket.head(&key).await?.is_some();
            if !exists && !self.is_superseded().await? {
                self.report_commit(format!("lists data file {path}, which does not exist"));
            }
        }
        Ok(())
    }

    async fn deleted_rows(
        &mut self,
        files: &[FileRecord],
        vectors: &BTreeMap<String, RoaringTreemap>,
        index: LogIndex,
    ) -> Result<(), Error> {
        let mut hidden = HiddenRows::default();
        match hidden.look(self.context, files, index).await {
            // The check of the data files reports it.
            Err(error) if error.kind() == ErrorKind::Corrupt => return Ok(()),
            result => result?,
        }
        for record in files {
            let path = file_name(self.context.key(), record);
            let expected = hidden.of(record.file).map_or_else(RoaringTreemap::new, vector::widen);
            if vectors.get(&path).is_some_and(|found| *found != expected) {
                self.report_commit(format!("has the wrong deleted rows for data file {path}"));
            }
        }
        Ok(())
    }
}

fn describes(add: &Value, expected: &Value) -> bool {
    ["size", "stats", "partitionValues"].iter().all(|field| add[field] == expected[field])
}

/// Returns the rows as JSON, sorted: the first release listed files in another order.
fn json_lines(batches: &[RecordBatch]) -> Option<Vec<String>> {
    let mut writer = LineDelimitedWriter::new(Vec::new());
    batches.iter().try_for_each(|batch| writer.write(batch)).ok()?;
    writer.finish().ok()?;
    let text = String::from_utf8(writer.into_inner()).ok()?;
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    lines.sort();
    Some(lines)
}
