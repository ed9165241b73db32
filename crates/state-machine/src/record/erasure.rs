//! The records of erasures (ADR 0060).

use bincode::{Decode, Encode};

use alluvium_types::{DatasetKey, DatasetName, FileId, LogIndex, NodeId};

/// An erasure. It is kept as the receipt.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ErasureRecord {
    /// The table that was named.
    pub table: DatasetName,
    /// The roots of the families that it covers.
    pub roots: Vec<DatasetKey>,
    /// Who requested it.
    pub actor: String,
    /// Log time of the request.
    pub requested_at_ms: u64,
    /// The number of keys.
    pub keys: u32,
    /// The key of its hashes.
    pub salt: [u8; 32],
    /// The hash of the block of all keys.
    pub keys_hash: [u8; 32],
    /// What it does now.
    pub stage: ErasureStage,
    /// The index at which that stage began.
    pub stage_since: LogIndex,
    /// The members that have done their part of it, or of the last check, with their problems.
    pub confirmed: Vec<(NodeId, Vec<String>)>,
    /// How it ended.
    pub completion: Option<ErasureCompletion>,
}

/// The stages of an erasure, in order, except that `Rebuilding` follows `Rewriting`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum ErasureStage {
    /// The leader has the files that hold the rows replaced.
    Rewriting,
    /// Each member deletes the replaced objects, once its queries no longer read them.
    Deleting,
    /// The keys are removed from the metadata.
    Redacting {
        /// The table to continue with, and the index up to which its tombstones are done.
        next: Option<(DatasetKey, LogIndex)>,
    },
    /// Each member purges its log, snapshots and overwritten metadata.
    Purging,
    /// Nothing is left to do.
    Complete,
    /// Each member checks the result again.
    Checking,
    /// The materialized views over its tables are rebuilt. Without any, it is skipped.
    Rebuilding,
}

/// The end of an erasure.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ErasureCompletion {
    /// Its index.
    pub index: LogIndex,
    /// Its log time.
    pub at_ms: u64,
    /// The last index at which the state had a key. Backups from before it may have the rows.
    pub redacted_at: LogIndex,
    /// The members that confirmed the purge.
    pub members: Vec<NodeId>,
}

/// What [`crate::Table::ErasurePart`] has of an erasure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErasurePart {
    /// The key block, until the metadata is redacted.
    Keys = 0,
    /// The [`ErasureRecord::hash`] of each key, concatenated.
    Hashes = 1,
    /// An [`ErasedFile`] for each object.
    Files = 2,
    /// Its [`alluvium_types::ErasureTarget`]s, if it has any, until the metadata is redacted.
    Targets = 3,
    /// The same, with the [`ErasureRecord::hash`] in place of each key.
    HashedTargets = 4,
    /// The descriptions of the places that it could not reach.
    Unreached = 6,
    /// Its [`RebuiltView`]s.
    Views = 7,
}

/// A materialized view that an erasure has rebuilt.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RebuiltView {
    /// Its table.
    pub table: DatasetKey,
    /// Its name at that time.
    pub name: DatasetName,
    /// Its retention floor afterwards.
    pub floor: LogIndex,
}

/// An object that has erased rows.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ErasedFile {
    /// The dataset under whose key it is.
    pub owner: DatasetKey,
    /// Its file.
    pub file: FileId,
    /// Its generation.
    pub generation: u32,
    /// Its location when its rewrite was planned.
    pub bucket: String,
    /// The hash of its bytes.
    pub blake3: [u8; 32],
    /// The rows that its rewrite removes.
    pub rows: u64,
}

impl ErasureRecord {
    /// Returns what stands for an encoded key once the key is gone.
    #[must_use]
    pub fn hash(&self, key: &[u8]) -> [u8; 16] {
        *blake3::keyed_hash(&self.salt, key).as_bytes().first_chunk().expect("a hash has 32 bytes")
    }
}

impl ErasureStage {
    /// Returns the name that users see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Rewriting => "rewriting",
            Self::Rebuilding => "rebuilding",
            Self::Deleting => "deleting",
            Self::Redacting { .. } => "redacting",
            Self::Purging => "purging",
            Self::Complete => "complete",
            Self::Checking => "checking",
        }
    }

    /// Returns whether every member must confirm it.
    #[must_use]
    pub fn needs_members(self) -> bool {
        matches!(self, Self::Deleting | Self::Purging | Self::Checking)
    }
}
