//! The kind and the SQLSTATE of each error of a node.

use alluvium_types::ErrorKind;

use super::Error;
use super::kinds::{invalid_kind, is_full, raft_kind, storage_kind, store_kind, wal_kind};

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
            Self::Rows(error) => error.kind(),
            Self::Query(error) => error.kind(),
            Self::Raft(error) => raft_kind(error),
            Self::Materialize(error) => error.kind(),
            Self::Storage(error) => storage_kind(error),
            Self::Wal(error) => wal_kind(error),
            Self::Store(error) => store_kind(error),
            Self::DatasetNotFound { .. } | Self::BucketNotFound { .. } => ErrorKind::NotFound,
            Self::IndexOutOfRange { .. } => ErrorKind::OutOfRange,
            Self::View(error) => error.kind(),
            Self::Backup(fault) => fault.kind,
            Self::NotReached { .. } => ErrorKind::DeadlineExceeded,
            Self::TooLarge { .. } => ErrorKind::ResourceExhausted,
            Self::JobFailed { kind, .. }
            | Self::Import { kind, .. }
            | Self::CompactionAbandoned { kind, .. }
            | Self::SweepFailed { kind, .. } => *kind,
            Self::Reopen
            | Self::Reinstall { .. }
            | Self::FileNotHere { .. }
            | Self::FewCopies { .. }
            | Self::CopyLeaves { .. }
            | Self::NotHad { is_nowhere: false, .. }
            | Self::InputsMissing { .. }
            | Self::Backlog { .. }
            | Self::SignInsFull
            | Self::Contended { .. }
            | Self::Overtaken { .. }
            | Self::UploadAborted
            | Self::LanceBehind { .. }
            | Self::Unmeasured { .. }
            | Self::ScratchUnusable { .. } => ErrorKind::Unavailable,
            Self::DiskFull { .. } => ErrorKind::StorageFull,
            Self::DirectoryUnusable { source, .. } if is_full(source) => ErrorKind::StorageFull,
            Self::TaskFailed { .. } => ErrorKind::Internal,
            Self::DirectoryLocked { .. } | Self::Begun { .. } => ErrorKind::Unavailable,
            Self::NodeRuns { .. } => ErrorKind::Conflict,
            Self::WriteConflict { .. } => ErrorKind::Precondition,
            Self::NotPermitted { .. } | Self::NotWritable { .. } => ErrorKind::PermissionDenied,
            Self::OwnBucket => ErrorKind::PermissionDenied,
            Self::Place(fault) => fault.kind(),
            Self::Statement(fault) => fault.kind(),
            Self::Search(fault) => fault.kind(),
            #[cfg(not(simulation))]
            Self::Peer(error) => super::kinds::peer_kind(error),
            Self::NotInQuarantine | Self::NotPausable { .. } => ErrorKind::InvalidArgument,
            Self::BadSecret | Self::NotForObjects | Self::NoPeerPort => ErrorKind::InvalidArgument,
            Self::FormatTooOld { .. }
            | Self::ForeignDirectory { .. }
            | Self::NewerDirectory { .. }
            | Self::NotADataDirectory { .. }
            | Self::DirectoryUnusable { .. }
            | Self::NoAddress { .. }
            | Self::OtherCertificate { .. }
            | Self::Member { .. }
            | Self::NotFounded { .. } => ErrorKind::InvalidArgument,
            Self::Diverged { .. }
            | Self::NotHad { is_nowhere: true, .. }
            | Self::DamagedIdentity { .. }
            | Self::LogMissing { .. }
            | Self::OlderLog { .. }
            | Self::RowsLost { .. }
            | Self::PartLost { .. }
            | Self::Unfit { .. } => ErrorKind::Corrupt,
        }
    }

    /// Returns the SQLSTATE, if it is more specific than that of the error's kind.
    #[must_use]
    #[cfg(not(simulation))]
    #[expect(clippy::wildcard_enum_match_arm, reason = "others say no more than their kind")]
    pub fn sqlstate(&self) -> Option<&'static str> {
        use alluvium_rows::Error as Rows;
        match self {
            Self::Query(error) => error.sqlstate(),
            Self::Contended { .. } | Self::Overtaken { .. } | Self::UploadAborted => Some("40001"),
            Self::FormatTooOld { .. } => Some("55000"),
            Self::Statement(super::StatementFault::DuplicateKey { .. }) => Some("23505"),
            Self::Statement(super::StatementFault::ChangedTwice { .. }) => Some("21000"),
            Self::Rejected(alluvium_types::Rejection::Definition(fault)) => {
                use alluvium_types::DefinitionFault as Fault;
                match fault {
                    Fault::SchemaExists(_) => Some("42P06"),
                    Fault::SchemaNotFound(_) => Some("3F000"),
                    Fault::SchemaNotEmpty(..) | Fault::Depended(..) => Some("2BP01"),
                    Fault::ConstraintExists(..) | Fault::ConsumerExists(_) => Some("42710"),
                    Fault::ConstraintNotFound(..) | Fault::ConsumerNotFound(_) => Some("42704"),
                    Fault::RelationExists(_) => Some("42P07"),
                    Fault::SequenceRange(..) => Some("22023"),
                    Fault::OtherSchema(..) => Some("55000"),
                    Fault::HeadMoved { .. } | Fault::WrongVersion(_) => Some("23505"),
                    Fault::StreamTable(..) => Some("42P16"),
                    Fault::Immutable(_)
                    | Fault::FrozenOnBranch(_)
                    | Fault::MaterializedView(..) => Some("42809"),
                    Fault::ConsumerMoved(_) => Some("40001"),
                    Fault::LockHeld => Some("55P03"),
                    Fault::LocksExpired => Some("08006"),
                    _ => None,
                }
            }
            Self::Rows(Rows::Null { .. } | Rows::NestedNull { .. }) => Some("23502"),
            Self::Rows(Rows::Inexact { .. }) => Some("22003"),
            Self::Rows(Rows::Format { .. }) => Some("22P02"),
            _ => None,
        }
    }
}
