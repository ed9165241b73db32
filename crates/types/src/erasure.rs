//! The commands of an erasure, which removes the rows of some keys from all history (ADR 0060).
//! They need entry format 12, [`ErasureChange::BeginAcrossRenames`] needs 14, and those after it 15.

use bincode::{Decode, Encode};

use crate::codec::{CLONE_FORMAT, DEPENDENCY_FORMAT, IDENTITY_FORMAT};
use crate::{DatasetKey, Field, FileId, LogIndex, NodeId};

/// One step of an erasure. An erasure is named by the index of the entry that begins it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ErasureChange {
    /// Deletes the keys in the entry's body, and queues their erasure. It covers the tables that
    /// have this table's name and key types now, and their relatives.
    Begin {
        /// The table.
        dataset: DatasetKey,
        /// The key of the hashes that stand for the keys afterwards.
        salt: [u8; 32],
    },
    /// Plans a version of a data file without erased rows.
    Rewrite {
        /// The erasure.
        erasure: LogIndex,
        /// A table that has the file.
        dataset: DatasetKey,
        /// The file.
        file: FileId,
        /// The generation of the file in which the rows were counted.
        generation: u32,
        /// The rows to remove, by ascending index. For a file that is no seal, one total may stand
        /// for all indexes up to its own.
        rows: Vec<(LogIndex, u64)>,
    },
    /// Reports that a member has done its part of a stage.
    Confirm {
        /// The erasure.
        erasure: LogIndex,
        /// The index at which the stage began.
        stage: LogIndex,
        /// The member.
        node: NodeId,
        /// What a check has found there.
        problems: Vec<String>,
    },
    /// Ends a stage, or redacts the next page of the metadata.
    Advance {
        /// The erasure.
        erasure: LogIndex,
        /// The index at which the stage began.
        stage: LogIndex,
        /// The index at which the leader found the stage to be done.
        seen: LogIndex,
    },
    /// Has every member check a completed erasure again.
    Check {
        /// The erasure.
        erasure: LogIndex,
    },
    /// Records that a location has backups, which an erasure cannot reach.
    NoteBackups {
        /// Its URL.
        location: String,
    },
    /// As [`ErasureChange::Begin`], for the tables that ever had this table's name and have its key
    /// columns, and their relatives.
    BeginAcrossRenames {
        /// The table.
        dataset: DatasetKey,
        /// The key of the hashes that stand for the keys afterwards.
        salt: [u8; 32],
    },
    /// Records places that may still have erased rows, for the receipt.
    NoteUnreached {
        /// The erasure.
        erasure: LogIndex,
        /// Their descriptions.
        places: Vec<String>,
    },
    /// As [`ErasureChange::Begin`], for the families and rows that the proposer has found.
    BeginWithTargets {
        /// The table.
        dataset: DatasetKey,
        /// The key of the hashes that stand for the keys afterwards.
        salt: [u8; 32],
        /// The index at which the proposer read the tables.
        seen: LogIndex,
        /// The rows to erase.
        targets: Vec<ErasureTarget>,
        /// The places that may keep the rows, for the receipt.
        unreached: Vec<String>,
    },
}

/// The rows to erase from those schema versions of a family of tables that identify rows by some
/// columns (ADR 0086).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ErasureTarget {
    /// The root of the family.
    pub root: DatasetKey,
    /// The columns, each under its first name.
    pub columns: Vec<Field>,
    /// Whether they are those of the request, in any types. Versions without a key use them too.
    pub has_requested_columns: bool,
    /// Their encoded values in the rows to erase; `None` for the keys of the request.
    pub keys: Option<Vec<Vec<u8>>>,
}

impl ErasureTarget {
    /// Returns the target for the keys of the request.
    #[must_use]
    pub fn new(root: DatasetKey, columns: Vec<Field>) -> Self {
        Self { root, columns, has_requested_columns: true, keys: None }
    }
}

impl ErasureChange {
    /// Returns the first entry format that has it.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::Begin { .. }
            | Self::Rewrite { .. }
            | Self::Confirm { .. }
            | Self::Advance { .. }
            | Self::Check { .. }
            | Self::NoteBackups { .. } => CLONE_FORMAT,
            Self::BeginAcrossRenames { .. } => IDENTITY_FORMAT,
            Self::NoteUnreached { .. } | Self::BeginWithTargets { .. } => DEPENDENCY_FORMAT,
        }
    }

    /// Returns whether it begins an erasure.
    #[must_use]
    pub fn is_begin(&self) -> bool {
        matches!(
            self,
            Self::Begin { .. } | Self::BeginAcrossRenames { .. } | Self::BeginWithTargets { .. }
        )
    }

    /// Returns the table that it names.
    #[must_use]
    pub fn dataset(&self) -> Option<DatasetKey> {
        match self {
            Self::Begin { dataset, .. }
            | Self::BeginAcrossRenames { dataset, .. }
            | Self::BeginWithTargets { dataset, .. }
            | Self::Rewrite { dataset, .. } => Some(*dataset),
            Self::Confirm { .. }
            | Self::Advance { .. }
            | Self::Check { .. }
            | Self::NoteBackups { .. }
            | Self::NoteUnreached { .. } => None,
        }
    }
}
