//! Writes that conflict by key instead of by table (ADR 0051), and may combine several (ADR 0053).

use bincode::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64;

use super::{Append, Command, Step, Tombstone, Transaction, Upsert};
use crate::{DatasetKey, LogIndex, Schema, SchemaVersion, SessionRef};

/// A write, with the keys that it depends on and those that it changes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeyedWrite {
    /// The write. It has the body of the entry.
    pub write: RowWrite,
    /// The write is rejected if one of these keys may have changed after the index beside it.
    pub unchanged: Vec<(KeySet, LogIndex)>,
    /// All keys that it changes in these datasets. In any other, it counts as changing every key.
    pub written: Vec<KeySet>,
    /// The writes with a session whose rows it contains. It is rejected unless all of them are new.
    pub shares: Vec<Share>,
}

/// One session's append or upsert within a combined write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Share {
    /// Its session and sequence number.
    pub session: SessionRef,
    /// The retry hash that it has as an entry of its own.
    pub payload_hash: u128,
    /// The number of its rows.
    pub rows: u32,
}

/// The commands that change rows.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum RowWrite {
    /// As [`Command::Append`].
    Append(Append),
    /// As [`Command::Upsert`].
    Upsert(Upsert),
    /// As [`Command::Tombstone`].
    Tombstone(Tombstone),
    /// As [`Command::Transaction`].
    Transaction(Transaction),
    /// As [`Command::Tombstone`], but rejected if the table has another primary key by now.
    TombstoneOfKey {
        /// The keys to delete.
        tombstone: Tombstone,
        /// The version of the schema under which they were encoded.
        schema_version: SchemaVersion,
        /// The key columns of that schema.
        key: Schema,
    },
    /// As [`Command::Append`], to a stream table whose heads it moves.
    Events(Append, crate::StreamHeads),
    /// An append or upsert with a [`Step::Request`].
    Requested {
        /// The hash of the request.
        hash: u128,
        /// The rows.
        rows: Append,
        /// Whether they replace those with the same keys.
        is_upsert: bool,
        /// The heads that it moves, if it is [`Self::Events`].
        heads: Option<crate::StreamHeads>,
    },
}

impl RowWrite {
    /// Returns whether it is of format 15. [`Self::command`] has only a part of such a write.
    #[must_use]
    pub fn needs_dependency_format(&self) -> bool {
        matches!(self, Self::TombstoneOfKey { .. } | Self::Events(..) | Self::Requested { .. })
    }

    /// Makes its session record a hash of the request. A delete keeps the hash of its own.
    #[must_use]
    pub fn requested(self, hash: u128) -> Self {
        let (rows, is_upsert, heads) = match self {
            Self::Append(rows) => (rows, false, None),
            Self::Events(rows, heads) => (rows, false, Some(heads)),
            Self::Upsert(Upsert { dataset, schema_version, source }) => {
                (Append { dataset, schema_version, source }, true, None)
            }
            Self::Transaction(Transaction { mut steps }) => {
                // A report must stay the last step.
                let reports = usize::from(matches!(steps.last(), Some(Step::Report(_))));
                steps.insert(steps.len() - reports, Step::Request(hash));
                return Self::Transaction(Transaction { steps });
            }
            Self::Tombstone(_) | Self::TombstoneOfKey { .. } | Self::Requested { .. } => {
                return self;
            }
        };
        Self::Requested { hash, rows, is_upsert, heads }
    }

    /// Returns the same write as a command of its own.
    #[must_use]
    pub fn command(&self) -> Command {
        match self.clone() {
            Self::Append(append) | Self::Events(append, _) => Command::Append(append),
            Self::Requested { rows, is_upsert: false, .. } => Command::Append(rows),
            Self::Requested { rows: Append { dataset, schema_version, source }, .. } => {
                Command::Upsert(Upsert { dataset, schema_version, source })
            }
            Self::Upsert(upsert) => Command::Upsert(upsert),
            Self::Tombstone(tombstone) | Self::TombstoneOfKey { tombstone, .. } => {
                Command::Tombstone(tombstone)
            }
            Self::Transaction(transaction) => Command::Transaction(transaction),
        }
    }
}

/// Keys of one dataset, by hash. A collision can only cause a needless conflict.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeySet {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The low 32 bits of the XXH3-64 of each encoded key, strictly ascending.
    pub hashes: Vec<u32>,
}

impl KeySet {
    /// Returns the set of some encoded keys.
    #[must_use]
    pub fn of(dataset: DatasetKey, keys: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        let mut set = Self { dataset, hashes: Vec::new() };
        set.extend(keys);
        set
    }

    /// Adds encoded keys.
    pub fn extend(&mut self, keys: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        self.hashes.extend(keys.into_iter().map(|key| {
            let [a, b, c, d, ..] = xxh3_64(key.as_ref()).to_le_bytes();
            u32::from_le_bytes([a, b, c, d])
        }));
        self.hashes.sort();
        self.hashes.dedup();
    }

    /// Returns whether the two may have a key in common.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        self.dataset == other.dataset
            && other.hashes.iter().any(|hash| self.hashes.binary_search(hash).is_ok())
    }
}
