//! An in-memory index of the files of each dataset that have not been replaced.
//!
//! Replaced files stay in the file table until they are expired, and a query must not pay for
//! them. The first read of a dataset scans its files once. Invariant: a file that is replaced or
//! deleted never returns, and new files get higher ids, so a hint never becomes wrong.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_state_machine::record::{FileRecord, FileState};
use alluvium_state_machine::{FileHint, Key, ScanRange, Table, View, ViewError, decode_record};
use alluvium_types::{DatasetKey, FileId, LogIndex};

use crate::changes::Changed;

/// Batches that change a dataset's files before its hint is refreshed.
const CHANGES_MAX: u32 = 32;
/// Hints kept for one dataset: the older ones serve transactions that began earlier.
const HINTS_MAX: usize = 4;
/// Datasets with hints; dropped ones are forgotten only by reaching this.
const DATASETS_MAX: usize = 64 * 1024;
const PAGE_FILES: usize = 1_024;

/// The hints of one generation of the store.
#[derive(Debug, Default)]
pub(crate) struct FileHints(Mutex<BTreeMap<DatasetKey, Hints>>);

#[derive(Debug, Default)]
struct Hints {
    /// Each with the lowest index that it holds for, ascending.
    by_index: VecDeque<(LogIndex, FileHint)>,
    changes: u32,
}

impl FileHints {
    pub(crate) fn note(&self, changed: &Changed) {
        let Changed::These(datasets) = changed else { return };
        for dataset in datasets {
            if let Some(hints) = self.lock().get_mut(dataset) {
                hints.changes = hints.changes.saturating_add(1);
            }
        }
    }

    /// Returns the hint for a read at `at`. `applied` must return an index that covers every batch
    /// that `view` has shown.
    pub(crate) fn get(
        &self,
        view: &dyn View,
        dataset: DatasetKey,
        at: LogIndex,
        applied: impl FnOnce() -> LogIndex,
    ) -> Result<FileHint, ViewError> {
        let newest = match self.lock().get(&dataset) {
            Some(hints) if hints.changes < CHANGES_MAX => return Ok(hints.at(at)),
            Some(hints) => hints.at(LogIndex::MAX),
            None => FileHint::default(),
        };
        let hint = refreshed(view, dataset, &newest)?;
        let holds_from = (hint != newest).then(applied);
        let mut all = self.lock();
        if DATASETS_MAX <= all.len() {
            all.clear();
        }
        let hints = all.entry(dataset).or_default();
        hints.changes = 0;
        hints.by_index.extend(holds_from.map(|index| (index, hint)));
        if HINTS_MAX < hints.by_index.len() {
            hints.by_index.pop_front();
        }
        Ok(hints.at(at))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<DatasetKey, Hints>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hints {
    fn at(&self, at: LogIndex) -> FileHint {
        let found = self.by_index.iter().rfind(|(holds_from, _)| *holds_from <= at);
        found.map_or_else(FileHint::default, |(_, hint)| hint.clone())
    }
}

/// Returns the hint for the latest state, reading only what `old` does not rule out.
fn refreshed(view: &dyn View, dataset: DatasetKey, old: &FileHint) -> Result<FileHint, ViewError> {
    let table = Table::File;
    let is_replaced = |record: &FileRecord| matches!(record.state, FileState::Replaced { .. });
    let mut hint = FileHint { candidates: Vec::new(), scan_from: old.scan_from };
    for id in &old.candidates {
        let Some(value) = view.get(table, &Key::file(dataset, *id))? else { continue };
        if !is_replaced(&decode_record(table, &value)?) {
            hint.candidates.push(*id);
        }
    }
    let (prefix, mut next) = (Key::dataset(dataset), Some(old.scan_from));
    while let Some(id) = next.take() {
        let from = Key::file(dataset, FileId(id));
        let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: PAGE_FILES };
        let page = view.scan_at(&range, LogIndex::MAX)?;
        for (_, value) in &page {
            let record: FileRecord = decode_record(table, value)?;
            next = (page.len() == PAGE_FILES).then_some(record.file.0 + 1);
            match is_replaced(&record) {
                true => hint.scan_from = record.file.0 + 1,
                false => hint.candidates.push(record.file),
            }
        }
    }
    // Behind the last replaced file a scan is faster than lookups.
    hint.candidates.retain(|id| id.0 < hint.scan_from);
    Ok(hint)
}
