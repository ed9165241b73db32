//! Reads of the store, which go to its current generation.

use std::sync::{Arc, PoisonError};

use alluvium_state_machine::catalog::FileList;
use alluvium_state_machine::{FileHint, Key, ScanRange, Table, Version, View, ViewError};
use alluvium_types::{DatasetKey, LogIndex};

use super::{RocksStore, index_of};

impl View for RocksStore {
    fn get_at(&self, table: Table, key: &Key, at: LogIndex) -> Result<Option<Vec<u8>>, ViewError> {
        self.view(table)?.get_at(table, key, at)
    }

    fn scan_at(
        &self,
        range: &ScanRange<'_>,
        at: LogIndex,
    ) -> Result<Vec<(Key, Vec<u8>)>, ViewError> {
        self.view(range.table)?.scan_at(range, at)
    }

    fn probe(&self, range: &ScanRange<'_>, at: LogIndex) -> Result<Option<(Key, bool)>, ViewError> {
        self.view(range.table)?.probe(range, at)
    }

    fn file_hint(&self, dataset: DatasetKey, at: LogIndex) -> Result<FileHint, ViewError> {
        let generation = self.view(Table::File)?;
        generation.file_hints.get(generation.as_ref(), dataset, at, || {
            // A batch is visible before the applied index says so: wait for its commit to end.
            let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
            LogIndex(index_of(generation.state().raft.applied))
        })
    }

    fn cached_files(
        &self,
        dataset: DatasetKey,
        at: LogIndex,
    ) -> Result<Option<Arc<FileList>>, ViewError> {
        let generation = self.view(Table::File)?;
        let applied = LogIndex(index_of(generation.state().raft.applied));
        generation.file_lists.get(generation.as_ref(), dataset, at, applied)
    }

    fn defined_at(&self) -> Option<LogIndex> {
        let generation = self.generation().ok()?;
        let state = generation.state();
        let defined_at = index_of(state.defined_at);
        (defined_at <= index_of(state.raft.applied)).then_some(LogIndex(defined_at))
    }

    fn versions(&self, table: Table, key: &Key) -> Result<Vec<Version>, ViewError> {
        self.view(table)?.versions(table, key)
    }

    fn prunable(
        &self,
        range: &ScanRange<'_>,
        floor: LogIndex,
    ) -> Result<Vec<(Key, u64)>, ViewError> {
        self.view(range.table)?.prunable(range, floor)
    }
}
