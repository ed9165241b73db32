//! Reasons for refusing a bucket location, a backup or a SQL statement.

use std::path::PathBuf;

use alluvium_types::{BucketName, ErrorKind, Role};

use super::kinds::storage_kind;

/// Why a location cannot be used as a bucket. Nothing was proposed.
#[derive(Debug, thiserror::Error)]
pub enum PlaceFault {
    /// The location is inside the node's data directory.
    #[error("bucket location {path} is inside this node's data directory")]
    OfNode {
        /// The requested location.
        path: PathBuf,
    },
    /// The location is inside another bucket, or contains one.
    #[error(
        "the location overlaps bucket \"{name}\"; nested buckets would delete each other's objects"
    )]
    Nested {
        /// The other bucket.
        name: BucketName,
    },
    /// The location is unusable or unreachable.
    #[error(transparent)]
    Unusable(Box<alluvium_storage::Error>),
}

impl PlaceFault {
    /// Returns the kind by which every protocol reports it. What is not there, or not to be used, was named wrongly.
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::OfNode { .. } | Self::Nested { .. } => ErrorKind::InvalidArgument,
            Self::Unusable(source) if is_misnamed(source) => ErrorKind::InvalidArgument,
            Self::Unusable(source) => storage_kind(source),
        }
    }
}

/// Why a backup could not be created, read or restored.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct BackupFault {
    pub(crate) kind: ErrorKind,
    pub(crate) message: String,
    pub(crate) hint: Option<&'static str>,
}

/// Why a statement cannot be executed. Nothing changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StatementFault {
    /// `CREATE TABLE` names an existing table.
    #[error("table {name:?} already exists")]
    TableExists {
        /// Its name.
        name: String,
    },
    /// The rows of an `INSERT` do not have as many columns as its target list.
    #[error("the rows have {found} columns, but the statement has {expected} target columns")]
    ColumnCount {
        /// Columns of the rows.
        found: usize,
        /// The number of target columns.
        expected: usize,
    },
    /// An `UPDATE` affects a row that shares its key with another row.
    #[error("cannot update a row that shares its key with another row, which would be lost")]
    SharedKey,
    /// A write would give two rows the same enforced key.
    #[error(
        "duplicate key value violates the primary key of table {table:?}: {key} already exists"
    )]
    DuplicateKey {
        /// The table.
        table: String,
        /// The key, as `(columns)=(values)`.
        key: String,
    },
    /// Several source rows of a `MERGE` or of `ON CONFLICT DO UPDATE` match one row.
    #[error(
        "the statement would change a row of table {table:?} twice; make its source rows distinct"
    )]
    ChangedTwice {
        /// The table.
        table: String,
    },
    /// `REVOKE` names a lower role than the user has, which would have no effect.
    #[error("user {user:?} has the higher role {role} on that object; revoke that role instead")]
    HoldsMore {
        /// The user.
        user: String,
        /// The role that the user has.
        role: Role,
    },
    /// A value is invalid for its column.
    #[error("invalid value for column {column:?}: {reason}")]
    NotAValue {
        /// The column.
        column: String,
        /// Why.
        reason: String,
    },
    /// A branch has changes that conflict with those of the main branch.
    #[error(
        "cannot merge branch {branch:?} (conflicts: {count}; `alluvium branch diff` lists them): {}",
        .named.join("; ")
    )]
    MergeConflicts {
        /// The branch.
        branch: String,
        /// The number of conflicts.
        count: u64,
        /// The first few.
        named: Vec<String>,
    },
    /// A cursor of the change feed counts rows of a write, and some may have been erased since.
    #[error(
        "the cursor is within a write that an erasure may have changed; resume from cursor {index}, which repeats that write"
    )]
    CursorErased {
        /// The index before that write.
        index: alluvium_types::LogIndex,
    },
}

impl StatementFault {
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::TableExists { .. } | Self::MergeConflicts { .. } | Self::DuplicateKey { .. } => {
                ErrorKind::Conflict
            }
            Self::ColumnCount { .. } | Self::NotAValue { .. } | Self::ChangedTwice { .. } => {
                ErrorKind::InvalidArgument
            }
            Self::CursorErased { .. } => ErrorKind::OutOfRange,
            Self::SharedKey | Self::HoldsMore { .. } => ErrorKind::Precondition,
        }
    }
}

fn is_misnamed(error: &alluvium_storage::Error) -> bool {
    use alluvium_storage::Error as Storage;
    use object_store::Error as Store;
    use std::io::ErrorKind as Io;
    if let Storage::Io { source, .. } = error {
        return matches!(source.kind(), Io::NotFound | Io::NotADirectory | Io::PermissionDenied);
    }
    let Storage::Store { source, .. } = error else { return false };
    match Storage::find_in(source) {
        Some(Storage::Keys { .. }) => true,
        Some(own) => storage_kind(own) == ErrorKind::InvalidArgument || is_misnamed(own),
        None => matches!(
            source,
            Store::NotFound { .. } | Store::PermissionDenied { .. } | Store::Unauthenticated { .. }
        ),
    }
}
