//! The records of stream tables and of consumers.

use bincode::{Decode, Encode};

use alluvium_types::{ConsumerPosition, DatasetKey, FieldId, LogIndex, UserName};

/// A table that has positions.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StreamTableRecord {
    /// Its [`alluvium_types::POSITION_COLUMN`].
    pub position: FieldId,
    /// Those of its earlier conversions, which its history still has.
    pub former: Vec<FieldId>,
    /// Which writes it takes.
    pub mode: StreamMode,
}

/// Which writes a table with positions takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum StreamMode {
    /// Only the next events of its streams.
    On(StreamRules),
    /// None: it is the copy of a stream table on a branch.
    Frozen,
    /// All: it is a clone of a stream table, or was one itself.
    Off,
}

/// What an append to a stream table is checked with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct StreamRules {
    /// The prefix of the keys of its heads.
    pub id: u64,
    /// See [`Self::stream`].
    pub hash_key: [u8; 32],
    /// Whether a stream can start at any version, and not only at 1.
    pub is_start_free: bool,
}

impl StreamRules {
    /// Returns the hash that identifies the stream of an encoded key prefix. It is keyed, so that no
    /// writer can make two streams share a head.
    #[must_use]
    pub fn stream(&self, prefix: &[u8]) -> u128 {
        let hash = blake3::keyed_hash(&self.hash_key, prefix);
        u128::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
    }

    /// Returns whether a stream with this head takes a version next.
    #[must_use]
    pub fn accepts(&self, head: Option<i64>, version: i64) -> bool {
        match head {
            Some(head) => head.checked_add(1) == Some(version),
            None => self.is_start_free || version == 1,
        }
    }
}

/// What changes with every append to a stream table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct StreamCounters {
    /// The number of its streams.
    pub streams: u64,
    /// The position of its newest event; zero without one.
    pub last_position: i64,
}

/// The versions that a stream has ever had.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct StreamHead {
    /// The first.
    pub first: i64,
    /// The last.
    pub last: i64,
}

/// A consumer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerRecord {
    /// The index of its creation, which tells it from an earlier one of its name.
    pub created_at: LogIndex,
    /// Its tables, in the order in which the changes of one write are sent.
    pub tables: Vec<DatasetKey>,
    /// How far it has come.
    pub position: ConsumerPosition,
    /// The age up to which changes that it has not processed are kept.
    pub hold_ms: u64,
    /// Who can alter it, besides an administrator.
    pub owner: Option<UserName>,
    /// The log time of its creation or its last advance.
    pub advanced_at_ms: u64,
}
