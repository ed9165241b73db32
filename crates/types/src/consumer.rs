//! Consumers: named positions in the changes of some tables (ADR 0102). They need entry format 15.

use bincode::{Decode, Encode};

use crate::{DatasetKey, LogIndex, UserName};

/// How far a consumer has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerPosition {
    /// It has yet to process the changes above this index.
    pub index: LogIndex,
    /// Whether it must first process the rows that its tables had at that index.
    pub needs_snapshot: bool,
}

/// What a step does to the consumer of a name.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ConsumerChange {
    /// Creates it at the index of the entry.
    Create {
        /// Its tables. One of an earlier step has [`crate::Incarnation::UNMADE`].
        tables: Vec<DatasetKey>,
        /// Whether it begins with the rows that they have.
        needs_snapshot: bool,
        /// The age up to which changes that it has not processed are kept.
        hold_ms: u64,
        /// Who can alter it, besides an administrator.
        owner: Option<UserName>,
    },
    /// Changes the consumer that was created at an index.
    Alter(LogIndex, ConsumerAction),
}

/// A change of an existing consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum ConsumerAction {
    /// Moves it forward.
    Advance {
        /// The position that it must have.
        from: ConsumerPosition,
        /// The last index that it has processed.
        to: LogIndex,
    },
    /// Sets its hold, in milliseconds.
    SetHold(u64),
    /// Drops it.
    Drop,
}
