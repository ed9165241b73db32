//! The reasons to reject a command that names an upload, a file, a move or a column.
//!
//! Sessions store them in responses, so variants keep their order and a new one comes last.

use bincode::{Decode, Encode};

use crate::ErrorKind;

/// What is wrong with an upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum UploadFault {
    /// No part of it is here.
    #[error("not found; it may have expired")]
    NotFound,
    /// A part is missing or repeated with other content.
    #[error("a part is missing, out of order, or repeated with different content")]
    PartOrder,
    /// Another number of parts than said.
    #[error("the number of parts does not match")]
    PartCount,
    /// Parts of another kind, schema or dataset.
    #[error("its parts differ in kind, schema or table")]
    Mixed,
    /// More parts than one upload may have.
    #[error("too many parts")]
    TooManyParts,
    /// Keys that do not ascend from part to part.
    #[error("keys are not in ascending order across parts")]
    KeyOrder,
}

/// Why a dataset's files cannot go to another bucket now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum MoveFault {
    /// It has other files than those that were copied.
    #[error("its files changed while they were being copied")]
    Changed,
    /// Its files are still in the bucket before.
    #[error("its previous move is not finished: the old bucket still has its files")]
    Leaving,
    /// A deletion that is late would take its new files there.
    #[error(
        "it was moved out of that bucket before; use another bucket, or the same location with another prefix"
    )]
    Returning,
    /// Another table needs its files where they are.
    #[error(
        "it shares data files with a clone or with its source; materialize the clone, then expire its history"
    )]
    Shared,
}

/// Why Lance cannot store a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum LanceFault {
    /// Lance adds a column of that name to its scans.
    #[error("Lance reserves that name")]
    ReservedName,
    /// Lance would read the name as a path or as quoted.
    #[error("its name, or that of a field in it, contains a dot or a backtick")]
    Punctuation,
    /// Lance stores a type as text with colons between its parts.
    #[error("its time zone is an offset such as +05:30; use a name such as UTC or Asia/Kolkata")]
    ZoneOffset,
}

/// What is wrong with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum FileFault {
    /// No such file.
    #[error("does not exist")]
    NotFound,
    /// Not live: planned, or already replaced.
    #[error("not live (still planned, or already replaced)")]
    NotLive,
    /// Already an input of another compaction.
    #[error("already an input of another compaction")]
    Reserved,
    /// Not waiting for an attestation.
    #[error("not waiting for an attestation")]
    NotPlanned,
    /// Attested before with other bytes: two writers of one recipe differed.
    #[error("already attested with different contents")]
    Differs,
    /// A seal cannot be given up: its rows would never leave the log.
    #[error("a seal cannot be aborted")]
    SealAbandoned,
    /// Not scheduled for deletion.
    #[error("not scheduled for garbage collection")]
    NotSweepable,
    /// Written to a bucket that its dataset has left.
    #[error("its table was moved while it was being written; it will be written again")]
    Elsewhere,
}

impl FileFault {
    pub(super) fn kind(self) -> ErrorKind {
        match self {
            Self::NotFound => ErrorKind::NotFound,
            Self::NotLive
            | Self::Reserved
            | Self::NotPlanned
            | Self::NotSweepable
            | Self::Elsewhere => ErrorKind::Precondition,
            Self::Differs => ErrorKind::Corrupt,
            Self::SealAbandoned => ErrorKind::InvalidArgument,
        }
    }
}
