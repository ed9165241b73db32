//! Changes of the catalog that share or keep data files: clones, branches, and drops that can be
//! undone (ADR 0058). They need entry format 12, and from `StartBranch` on format 14.

use bincode::{Decode, Encode};

use crate::{
    CommandKind, DatasetKey, DatasetName, ErrorKind, LogIndex, NamespaceChange, PolicySetting,
    RegisterWith,
};

/// A command of its own, or a step of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum CatalogChange {
    /// Drops a table and keeps its data. A table of a branch is purged at once.
    Trash {
        /// The table.
        dataset: DatasetKey,
        /// The milliseconds of log time after which the leader purges it.
        grace_ms: u64,
    },
    /// Gives a dropped table its name back.
    Undrop {
        /// The table.
        dataset: DatasetKey,
    },
    /// Deletes the data of a dropped table.
    Purge {
        /// The table.
        dataset: DatasetKey,
        /// The index of its drop. The command does not apply to a later one.
        dropped_at: LogIndex,
    },
    /// Creates a table that shares the data files of another.
    Clone {
        /// The other table.
        source: DatasetKey,
        /// The index to read it at; `None` for that of this entry. With an index, the rows that
        /// were unsealed there are left out, because the log may no longer have them.
        at: Option<LogIndex>,
        /// The new table.
        name: DatasetName,
        /// The branch of the new table; `None` for the main branch.
        branch: Option<String>,
    },
    /// Has the compaction job replace the shared files of a clone with files of its own.
    Materialize {
        /// The clone.
        dataset: DatasetKey,
    },
    /// Clones every table of the main branch.
    CreateBranch {
        /// The branch.
        name: String,
    },
    /// Deletes a branch and purges its tables.
    DropBranch {
        /// The branch.
        name: String,
        /// If given, the command is rejected if the branch has changed after this index.
        unchanged_since: Option<LogIndex>,
    },
    /// Registers a table on a branch.
    RegisterOn {
        /// The branch.
        branch: String,
        /// The table.
        table: RegisterWith,
    },
    /// As [`CatalogChange::CreateBranch`]. It also copies the schemas, and records what a merge
    /// needs of the base and cannot read from the history.
    StartBranch {
        /// The branch.
        name: String,
    },
    /// Changes a schema of a branch.
    NamespaceOn {
        /// The branch.
        branch: String,
        /// The schema.
        name: String,
        /// What changes.
        change: NamespaceChange,
    },
    /// Holds if the definitions that a merge has read are unchanged.
    ExpectDefinitions {
        /// The branch. All of its tables count, and its schemas and those of the main branch.
        branch: String,
        /// The tables of the main branch that count.
        tables: Vec<DatasetKey>,
        /// The hash of their definitions.
        hash: u128,
    },
    /// Changes the settings of a table, which may be one of an earlier step.
    Configure {
        /// The table.
        dataset: DatasetKey,
        /// The settings, applied in order.
        settings: Vec<PolicySetting>,
        /// Whether to pin it. Otherwise its pin stays as it is.
        pins: bool,
    },
}

impl CatalogChange {
    /// Returns the kind of command that it is reported as.
    #[must_use]
    pub fn kind(&self) -> CommandKind {
        match self {
            Self::Trash { .. } | Self::Purge { .. } | Self::DropBranch { .. } => CommandKind::Drop,
            Self::Undrop { .. }
            | Self::Clone { .. }
            | Self::CreateBranch { .. }
            | Self::StartBranch { .. }
            | Self::RegisterOn { .. } => CommandKind::Register,
            Self::Materialize { .. }
            | Self::NamespaceOn { .. }
            | Self::ExpectDefinitions { .. }
            | Self::Configure { .. } => CommandKind::Maintenance,
        }
    }

    /// Returns the existing table that it changes.
    #[must_use]
    pub fn dataset(&self) -> Option<DatasetKey> {
        match self {
            Self::Trash { dataset, .. }
            | Self::Undrop { dataset }
            | Self::Purge { dataset, .. }
            | Self::Configure { dataset, .. }
            | Self::Materialize { dataset } => Some(*dataset),
            Self::Clone { .. }
            | Self::StartBranch { .. }
            | Self::NamespaceOn { .. }
            | Self::ExpectDefinitions { .. }
            | Self::CreateBranch { .. }
            | Self::DropBranch { .. }
            | Self::RegisterOn { .. } => None,
        }
    }

    /// Returns the name of the one table that it creates.
    #[must_use]
    pub fn new_table(&self) -> Option<&DatasetName> {
        match self {
            Self::Clone { name, .. } => Some(name),
            Self::RegisterOn { table, .. } => Some(&table.register.name),
            Self::Trash { .. }
            | Self::Undrop { .. }
            | Self::Purge { .. }
            | Self::Materialize { .. }
            | Self::CreateBranch { .. }
            | Self::StartBranch { .. }
            | Self::NamespaceOn { .. }
            | Self::ExpectDefinitions { .. }
            | Self::Configure { .. }
            | Self::DropBranch { .. } => None,
        }
    }
}

/// The name of the tables that belong to no other branch.
pub const MAIN_BRANCH: &str = "main";

/// Why a [`CatalogChange`] or an erasure was rejected. Each variant has the name of the object.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CatalogFault {
    #[error("branch {0:?} already exists")]
    BranchExists(String),
    #[error("branch {0:?} does not exist")]
    BranchNotFound(String),
    #[error("branch {0:?} was written to during the merge")]
    BranchChanged(String),
    #[error("there is no dropped table {0:?} within its grace period; see system.dropped_tables")]
    NotDropped(String),
    #[error("table {0:?} is not a clone")]
    NotAClone(String),
    #[error("table {0:?} is being moved to another bucket; retry when the move has finished")]
    Moving(String),
    #[error("rows are being erased from the history of table {0:?}; retry when that is done")]
    Erasing(String),
    #[error("erasure {0} does not exist; see system.erasures")]
    ErasureNotFound(String),
    #[error("erasure {0} is not at the stage that this needs; see system.erasures")]
    ErasureStage(String),
}

impl CatalogFault {
    /// Returns the kind by which protocols report it.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::BranchExists(_) => ErrorKind::Conflict,
            Self::BranchNotFound(_) | Self::NotDropped(_) | Self::ErasureNotFound(_) => {
                ErrorKind::NotFound
            }
            Self::BranchChanged(_) | Self::Moving(_) | Self::Erasing(_) | Self::ErasureStage(_) => {
                ErrorKind::Precondition
            }
            Self::NotAClone(_) => ErrorKind::InvalidArgument,
        }
    }
}
