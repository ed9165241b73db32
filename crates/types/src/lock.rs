//! Advisory locks, and the row locks of `SELECT .. FOR UPDATE` (ADR 0080). They need entry format 14.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use crate::{KeySet, LogIndex};

/// The key of an advisory lock. The two forms never conflict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum AdvisoryKey {
    /// One `bigint`.
    One(i64),
    /// Two `integer`s.
    Two(i32, i32),
}

/// Whom a lock excludes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum LockMode {
    /// Those with an exclusive lock.
    Shared,
    /// All others.
    Exclusive,
}

impl LockMode {
    /// Returns whether two holders cannot have a lock in these modes at once.
    #[must_use]
    pub fn conflicts_with(self, other: Self) -> bool {
        self.max(other) == Self::Exclusive
    }
}

/// Replaces the advisory locks of one connection, and renews their lease.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AdvisoryLocks {
    /// A random id of the connection.
    pub holder: u128,
    /// Rises with each of its commands, so that a late one changes nothing.
    pub serial: u64,
    /// Whether the connection believes that it has locks. It is told if they have expired.
    pub is_holding: bool,
    /// All locks that it has afterwards.
    pub locks: BTreeMap<AdvisoryKey, LockMode>,
    /// The milliseconds of log time after which another connection can take them, below cluster
    /// format 15. From then on only [`crate::Maintenance::ExpireLeases`] ends a lease.
    pub lease_ms: u64,
}

/// The rows of one table that a transaction has locked. It is rejected if another one has committed
/// with a conflicting lock since its snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RowLocks {
    /// Their keys. Without any, it is the whole table.
    pub keys: KeySet,
    /// The mode.
    pub mode: LockMode,
    /// The snapshot.
    pub since: LogIndex,
}
