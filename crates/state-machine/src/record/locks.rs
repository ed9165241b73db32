//! The records of advisory locks and row locks.

use std::collections::BTreeMap;

use alluvium_types::{AdvisoryKey, LockMode, LogIndex};
use bincode::{Decode, Encode};

/// The advisory locks of one connection.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LockHolder {
    /// That of its last command.
    pub serial: u64,
    /// The log time from which another connection can take them, below cluster format 15.
    pub expires_at_ms: u64,
    /// The locks.
    pub locks: BTreeMap<AdvisoryKey, LockMode>,
}

impl LockHolder {
    /// Returns whether it keeps another connection from a lock.
    #[must_use]
    pub fn blocks(&self, key: AdvisoryKey, mode: LockMode) -> bool {
        self.locks.get(&key).is_some_and(|it| it.conflicts_with(mode))
    }
}

/// The row locks of the latest commits on one table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RecentLocks {
    /// Commits up to this index are forgotten, and count as having locked the whole table.
    pub floor: LogIndex,
    /// The index, mode and key hashes of each later one, oldest first. No hash means every row.
    pub commits: Vec<(LogIndex, LockMode, Vec<u32>)>,
}
