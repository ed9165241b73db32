//! The newest log index at which every row that a query sees is in a live file.
//!
//! Files are read as of one applied index, and the cost does not depend on retained history.
//! Invariant: every row up to `last` that no tombstone hides is in the files, and no later row is.

use std::collections::BTreeSet;

use alluvium_state_machine::record::{DatasetRecord, FileContent, FileRecord, FileState};
use alluvium_state_machine::{View, catalog};
use alluvium_types::{DatasetKey, FileId, LogIndex};

use super::attested;
use crate::Error;

/// A dataset whose rows are all in files.
#[derive(Debug)]
pub(crate) struct Cut {
    /// The highest index at which a query sees these rows.
    pub(crate) last: LogIndex,
    /// The dataset, as it is there.
    pub(crate) dataset: DatasetRecord,
    /// The live files.
    pub(crate) files: Vec<FileRecord>,
}

impl Cut {
    /// Returns the cut of the files that are live at `applied`; `None` while unsealed rows are
    /// older than one of those files or than the schema.
    pub(crate) fn new(
        view: &dyn View,
        key: DatasetKey,
        applied: LogIndex,
    ) -> Result<Option<Self>, Error> {
        let mut files = catalog::current_files(view, key, applied)?;
        let unsealed = catalog::deltas_beside(view, key, &files, applied)?;
        let last =
            unsealed.first().map_or(applied, |(first, _)| LogIndex(first.0.saturating_sub(1)));
        files.retain(FileRecord::is_live);
        if files.iter().any(|record| last < first_listable(record))
            || (last < applied && was_emptied(view, key, last, applied)?)
        {
            return Ok(None);
        }
        let then = catalog::dataset(view, key, last)?;
        // Read last: an expiry may have pruned what was read above.
        let newest = catalog::dataset(view, key, LogIndex::MAX)?;
        let dataset = newest.filter(|newest| {
            let has_schema = then.is_some_and(|then| then.schema_version == newest.schema_version);
            has_schema && !newest.dropped && newest.floor <= last
        });
        Ok(dataset.map(|dataset| Self { last, dataset, files }))
    }
}

/// Returns the files that the version at `index` must list. `all` is every file of the dataset in
/// the newest state, and `listed` those of them that the version does list.
pub(crate) fn files_of_version<'a>(
    view: &dyn View,
    key: DatasetKey,
    all: impl Iterator<Item = &'a FileRecord>,
    listed: impl Iterator<Item = &'a FileRecord>,
    index: LogIndex,
) -> Result<Vec<FileRecord>, Error> {
    // The listed files were all live when the version was written, and stayed so until the first
    // of them was replaced. Files that became live in between have later rows.
    let mut files = match listed.filter_map(replaced_since).min() {
        Some(since) => catalog::files(view, key, LogIndex(since.0.saturating_sub(1)))?,
        None => all.cloned().collect(),
    };
    files.retain(|record| record.is_live() && first_listable(record) <= index);
    Ok(files)
}

fn replaced_since(record: &FileRecord) -> Option<LogIndex> {
    match record.state {
        FileState::Replaced { since, .. } => Some(since),
        FileState::Planned | FileState::Staged(_) | FileState::Live(_) => None,
    }
}

/// Returns the lowest index at which a table version can list a live file.
///
/// For every file of a load this is the index of its commit, so a version has all of them or none.
fn first_listable(record: &FileRecord) -> LogIndex {
    record.folded_to.max(attested(record).last_index)
}

/// Returns whether rows that were in files at `last` went into a compaction that left no rows (no
/// output file records how far it folded tombstones), or were truncated by the next entry.
fn was_emptied(
    view: &dyn View,
    key: DatasetKey,
    last: LogIndex,
    applied: LogIndex,
) -> Result<bool, Error> {
    // The entry after `last` has the first unsealed rows.
    let first = FileId(last.next().0);
    for file in catalog::current_files(view, key, last)?.iter().map(|it| it.file).chain([first]) {
        let then = catalog::file(view, key, file, last.next())?;
        if then.is_some_and(|then| then.reserved_by == Some(first)) {
            return Ok(true);
        }
    }
    // A hold seals rows after later ones have been written.
    let mut later = catalog::files_from(view, key, first.0 + 1, usize::MAX, applied)?;
    later.retain(|it| matches!(it.content, FileContent::Seal { first, .. } if first <= last));
    let mut followed = BTreeSet::new();
    for record in catalog::current_files(view, key, last.next())?.into_iter().chain(later) {
        let is_seal = matches!(record.content, FileContent::Seal { .. });
        if record.is_truncated_plan() || (!record.is_live() && !is_seal) {
            continue;
        }
        let mut next = vec![record.file];
        while let Some(file) = next.pop() {
            let Some(found) = catalog::file(view, key, file, applied)? else { return Ok(true) };
            if file != record.file {
                // An entry that removes files may plan a seal, too.
                if !found.is_compacted() {
                    return Ok(true);
                }
                next.extend(found.earlier_slices().iter().filter(|it| followed.insert(**it)));
            }
            let output = found.reserved_by.filter(|_| replaced_since(&found).is_some());
            next.extend(output.filter(|it| followed.insert(*it)));
        }
    }
    Ok(false)
}
