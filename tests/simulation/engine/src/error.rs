//! What can go wrong with the jobs: the errors of the engine that they name, with the kinds that the product gives them.

use std::io;
use std::path::PathBuf;

use alluvium_state_machine::{StoreError, ViewError};
use alluvium_types::{ErrorKind, FileId, Rejection};

#[path = "../../../../crates/engine/src/error/kinds.rs"]
mod kinds;

pub(crate) use kinds::raft_kind;
use kinds::{invalid_kind, is_full, storage_kind, store_kind, wal_kind};

/// An error of a node.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "as in `alluvium-engine`")]
pub enum Error {
    #[error("{0}")]
    Rejected(Rejection),
    #[error(transparent)]
    Invalid(#[from] alluvium_types::Error),
    #[error(transparent)]
    Raft(#[from] alluvium_raft::Error),
    #[error(transparent)]
    Materialize(#[from] alluvium_materialize::Error),
    #[error(transparent)]
    Storage(Box<alluvium_storage::Error>),
    #[error(transparent)]
    Wal(#[from] alluvium_wal::Error),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    View(#[from] ViewError),
    #[error("data file {file} is on nodes {holders:?} alone")]
    FewCopies { file: FileId, holders: Vec<u64> },
    #[error("data file {file} of {dataset} would leave")]
    CopyLeaves { file: FileId, dataset: String },
    #[error("data file {file} can neither be made here nor read from another member: {is_nowhere}")]
    NotHad {
        file: FileId,
        rows: Box<str>,
        is_nowhere: bool,
        source: Box<alluvium_materialize::Error>,
    },
    #[error("data file {file} waits for files that it is made of")]
    InputsMissing { file: FileId },
    #[error("data file {file} is not the one that the log attests")]
    Diverged { file: FileId },
    #[error("data files that nothing refers to cannot be deleted: {reason}")]
    SweepFailed { reason: String, kind: ErrorKind },
    #[error("dataset {name:?} does not exist")]
    DatasetNotFound { name: String },
    #[error("bucket {name:?} does not exist")]
    BucketNotFound { name: String },
    #[error("the bucket is not for objects of users")]
    NotForObjects,
    #[error("{what} has {value}, the limit is {limit}")]
    TooLarge { what: &'static str, value: u64, limit: u64 },
    #[error("task {task} has died")]
    TaskFailed { task: &'static str },
    #[error("data directory {path} cannot be used")]
    DirectoryUnusable { path: PathBuf, source: io::Error },
}

impl From<alluvium_storage::Error> for Error {
    fn from(error: alluvium_storage::Error) -> Self {
        Self::Storage(Box::new(error))
    }
}

impl Error {
    pub(crate) fn is_marker_missing(&self) -> bool {
        let Self::Storage(error) = self else { return false };
        matches!(error.as_ref(), alluvium_storage::Error::MarkerMissing { .. })
    }

    /// Returns the kind by which every protocol reports it.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Rejected(rejection) => rejection.kind(),
            Self::Invalid(error) => invalid_kind(error),
            Self::Raft(error) => raft_kind(error),
            Self::Materialize(error) => error.kind(),
            Self::Storage(error) => storage_kind(error),
            Self::Wal(error) => wal_kind(error),
            Self::Store(error) => store_kind(error),
            Self::View(error) => error.kind(),
            Self::DatasetNotFound { .. } | Self::BucketNotFound { .. } => ErrorKind::NotFound,
            Self::NotHad { is_nowhere: false, .. }
            | Self::FewCopies { .. }
            | Self::CopyLeaves { .. }
            | Self::InputsMissing { .. } => ErrorKind::Unavailable,
            Self::SweepFailed { kind, .. } => *kind,
            Self::TooLarge { .. } => ErrorKind::ResourceExhausted,
            Self::TaskFailed { .. } => ErrorKind::Internal,
            Self::DirectoryUnusable { source, .. } if is_full(source) => ErrorKind::StorageFull,
            Self::NotForObjects | Self::DirectoryUnusable { .. } => ErrorKind::InvalidArgument,
            Self::Diverged { .. } | Self::NotHad { is_nowhere: true, .. } => ErrorKind::Corrupt,
        }
    }
}
