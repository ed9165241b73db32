//! The metadata store of a machine, on a disk that may be full or corrupt.
//!
//! It keeps every write that it accepted, and a write that is refused for lack of space changes
//! nothing.

use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use alluvium_state_machine::record::{AppliedEntry, RaftRecord};
use alluvium_state_machine::{
    CommitBatch, Key, MemoryStore, MetaStore, ScanRange, SnapshotMeta, StateDigest, StoreError,
    Table, Version, View, ViewError,
};
use alluvium_types::{ErrorKind, LogIndex};

/// The store as a node has it.
#[derive(Debug)]
pub(super) struct Store {
    pub(super) memory: Arc<MemoryStore>,
    /// Shared with the machine, which says when there is room.
    pub(super) is_full: Arc<AtomicBool>,
    /// The same, of damage.
    pub(super) is_damaged: Arc<AtomicBool>,
}

impl Store {
    fn check_whole(&self, table: Table) -> Result<(), ViewError> {
        if !self.is_damaged.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(ViewError::Read {
            table,
            kind: ErrorKind::Corrupt,
            source: "a block is damaged".into(),
        })
    }

    fn find_room(&self) -> Result<(), StoreError> {
        if !self.is_full.load(Ordering::Relaxed) {
            return Ok(());
        }
        let source = Box::new(io::Error::from(io::ErrorKind::StorageFull));
        Err(StoreError::Commit { path: PathBuf::from("metadata"), source })
    }
}

impl View for Store {
    fn get_at(&self, table: Table, key: &Key, at: LogIndex) -> Result<Option<Vec<u8>>, ViewError> {
        self.check_whole(table)?;
        self.memory.get_at(table, key, at)
    }

    fn scan_at(
        &self,
        range: &ScanRange<'_>,
        at: LogIndex,
    ) -> Result<Vec<(Key, Vec<u8>)>, ViewError> {
        self.check_whole(range.table)?;
        self.memory.scan_at(range, at)
    }

    fn versions(&self, table: Table, key: &Key) -> Result<Vec<Version>, ViewError> {
        self.memory.versions(table, key)
    }

    fn prunable(
        &self,
        range: &ScanRange<'_>,
        floor: LogIndex,
    ) -> Result<Vec<(Key, u64)>, ViewError> {
        self.memory.prunable(range, floor)
    }
}

impl MetaStore for Store {
    fn raft(&self) -> RaftRecord {
        self.memory.raft()
    }

    fn digest(&self) -> StateDigest {
        self.memory.digest()
    }

    fn commit(&self, batch: CommitBatch) -> Result<StateDigest, StoreError> {
        self.find_room()?;
        self.memory.commit(batch)
    }

    fn flush(&self) -> Result<Option<AppliedEntry>, StoreError> {
        self.find_room()?;
        self.memory.flush()
    }

    fn durable(&self) -> Option<AppliedEntry> {
        self.memory.durable()
    }

    fn export(&self, sink: &mut dyn Write) -> Result<SnapshotMeta, StoreError> {
        self.memory.export(sink)
    }

    fn import(&self, source: &mut dyn Read) -> Result<SnapshotMeta, StoreError> {
        self.find_room()?;
        self.memory.import(source)
    }

    fn recompute_digest(&self) -> Result<StateDigest, StoreError> {
        self.memory.recompute_digest()
    }

    fn close(&self) {
        self.memory.close();
    }
}
