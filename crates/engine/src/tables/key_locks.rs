//! Queues the statements of one node that change the same key, which would otherwise conflict and
//! retry. The log still decides: no result depends on these locks.

use alluvium_types::DatasetKey;
use tokio::sync::{Mutex, MutexGuard};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Keys share this many locks.
const LOCKS: u16 = 1_024;

#[derive(Debug)]
pub(crate) struct KeyLocks {
    // Each is held from a statement's read to its commit, and never together with another.
    locks: Vec<Mutex<()>>,
}

impl Default for KeyLocks {
    fn default() -> Self {
        Self { locks: (0..LOCKS).map(|_| Mutex::new(())).collect() }
    }
}

impl KeyLocks {
    pub(crate) async fn lock(&self, dataset: DatasetKey, key: &[u8]) -> MutexGuard<'_, ()> {
        let [low, high, ..] = xxh3_64_with_seed(key, dataset.incarnation.0).to_le_bytes();
        self.locks[usize::from(u16::from_le_bytes([low, high]) % LOCKS)].lock().await
    }
}
