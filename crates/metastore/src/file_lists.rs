//! The cache of each table's [`FileList`] (ADR 0076).
//!
//! A list follows the latest state. A journal of the files that recent batches wrote turns it into
//! the list of an earlier index. Invariant: a batch is in the journal before it is visible, and its
//! files are marked stale after that, before its commit returns.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_state_machine::catalog::FileList;
use alluvium_state_machine::{Table, VersionKey, View, ViewError};
use alluvium_types::{DatasetKey, FileId, LogIndex};

/// Writes in a table's journal. A list with more stale files is dropped.
const CHANGES_MAX: usize = 16_384;
/// So is one whose files are all stale, from this many on.
const STALE_MIN: usize = 32;
/// Tables with a list; dropped ones are forgotten by reaching either limit.
const TABLES_MAX: usize = 16_384;

/// The lists of one generation of the store.
#[derive(Debug, Default)]
pub(crate) struct FileLists(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    tables: BTreeMap<DatasetKey, Arc<Cached>>,
    /// The last index of the newest batch that has begun.
    begun: LogIndex,
    /// Its files, until it has ended.
    writing: Vec<(DatasetKey, FileId)>,
}

#[derive(Debug, Default)]
struct Cached {
    /// Held while it is read from the store. A commit never takes it.
    list: Mutex<Option<Arc<FileList>>>,
    changes: Mutex<Changes>,
}

#[derive(Debug, Default)]
struct Changes {
    /// The journal has every write above this index.
    since: LogIndex,
    /// Each file with the last index of its batch, ascending.
    journal: VecDeque<(LogIndex, FileId)>,
    stale: BTreeSet<FileId>,
    /// The length of the list when it was last used.
    files: usize,
    /// Whether commits no longer update it.
    is_dropped: bool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl FileLists {
    /// Records a batch that is about to be written.
    pub(crate) fn begin<'a>(&self, index: LogIndex, writes: impl Iterator<Item = &'a VersionKey>) {
        let file_of =
            |it: &VersionKey| Some((it.key.dataset_of()?, FileId(it.key.number_after_dataset()?)));
        let files = Vec::from_iter(writes.filter(|it| it.table == Table::File).filter_map(file_of));
        let mut state = lock(&self.0);
        state.begun = index;
        for (dataset, file) in &files {
            let Some(cached) = state.tables.get(dataset) else { continue };
            let mut changes = lock(&cached.changes);
            changes.journal.push_back((index, *file));
            if CHANGES_MAX < changes.journal.len()
                && let Some((oldest, _)) = changes.journal.pop_front()
            {
                changes.since = oldest;
            }
        }
        state.writing = files;
    }

    /// Records that the batch is visible.
    pub(crate) fn end(&self) {
        let mut state = lock(&self.0);
        for (dataset, file) in std::mem::take(&mut state.writing) {
            let Some(cached) = state.tables.get(&dataset).cloned() else { continue };
            let mut changes = lock(&cached.changes);
            changes.stale.insert(file);
            // As after a purge, which no read follows.
            if changes.files.clamp(STALE_MIN, CHANGES_MAX) <= changes.stale.len() {
                changes.is_dropped = true;
                state.tables.remove(&dataset);
            }
        }
    }

    pub(crate) fn clear(&self) {
        lock(&self.0).clear();
    }

    /// Returns the list at `at`, unless the journal does not reach back to it.
    pub(crate) fn get(
        &self,
        view: &dyn View,
        dataset: DatasetKey,
        at: LogIndex,
        applied: LogIndex,
    ) -> Result<Option<Arc<FileList>>, ViewError> {
        let mut state = lock(&self.0);
        let cached = state.table(dataset, applied);
        // The caller may have seen a batch that has not ended.
        let writing = state.writing.iter().filter(|it| it.0 == dataset);
        let mut changed = BTreeSet::from_iter(writing.map(|it| it.1));
        drop(state);
        if at < lock(&cached.changes).since {
            return Ok(None);
        }
        let latest = cached.latest(view, dataset)?;
        // After the list: the journal has every batch that the list has seen.
        let changes = lock(&cached.changes);
        if at < changes.since || changes.is_dropped {
            return Ok(None);
        }
        let later = changes.journal.iter().rev().take_while(|(index, _)| at < *index);
        changed.extend(later.map(|(_, file)| *file));
        drop(changes);
        latest.updated(view, dataset, at, &changed).map(Some)
    }
}

impl State {
    fn table(&mut self, dataset: DatasetKey, applied: LogIndex) -> Arc<Cached> {
        if TABLES_MAX < self.tables.len() {
            self.clear();
        }
        let changes = Mutex::new(Changes {
            since: self.begun.max(applied),
            files: CHANGES_MAX,
            ..Changes::default()
        });
        let new = || Arc::new(Cached { list: Mutex::default(), changes });
        Arc::clone(self.tables.entry(dataset).or_insert_with(new))
    }

    fn clear(&mut self) {
        for cached in std::mem::take(&mut self.tables).into_values() {
            lock(&cached.changes).is_dropped = true;
        }
    }
}

impl Cached {
    fn latest(&self, view: &dyn View, dataset: DatasetKey) -> Result<Arc<FileList>, ViewError> {
        let mut list = lock(&self.list);
        let stale = std::mem::take(&mut lock(&self.changes).stale);
        // After an error there is no list, and the next call reads all files.
        let latest = match list.take() {
            Some(old) => old.updated(view, dataset, LogIndex::MAX, &stale)?,
            None => Arc::new(FileList::read(view, dataset, LogIndex::MAX)?),
        };
        lock(&self.changes).files = latest.live.len() + latest.pending.len();
        Ok(Arc::clone(list.insert(latest)))
    }
}
