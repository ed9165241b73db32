//! Queues the statements of one node that change the same key, which would otherwise conflict and
//! retry. The log still decides: no result depends on these locks.

use alluvium_types::DatasetKey;
use tokio::sync::{Mutex, MutexGuard};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Keys share this many locks, and so do tables.
const LOCKS: u16 = 1_024;

/// A statement holds at most one of each kind until its commit, and takes that of a table first.
#[derive(Debug, Default)]
pub(crate) struct KeyLocks {
    pub(crate) tables: Locks,
    pub(crate) keys: Locks,
    /// For appends that choose their versions. They hold no other.
    pub(crate) streams: Locks,
}

#[derive(Debug)]
pub(crate) struct Locks(Vec<Mutex<()>>);

impl Default for Locks {
    fn default() -> Self {
        Self((0..LOCKS).map(|_| Mutex::new(())).collect())
    }
}

impl Locks {
    pub(crate) async fn lock(&self, dataset: DatasetKey, hash: u32) -> MutexGuard<'_, ()> {
        let mixed = xxh3_64_with_seed(&hash.to_le_bytes(), dataset.incarnation.0);
        let [low, high, ..] = mixed.to_le_bytes();
        self.0[usize::from(u16::from_le_bytes([low, high]) % LOCKS)].lock().await
    }
}
