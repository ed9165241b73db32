//! Error kinds: what a caller must know to handle an error.
//!
//! Each kind calls for a different reaction. Their names are stable.

/// The kinds of errors that every protocol maps (one table: `docs/reference/errors.md`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The caller must change the request.
    InvalidArgument,
    /// What it names does not exist.
    NotFound,
    /// It conflicts with what exists.
    Conflict,
    /// An expected index or version does not match: read again, then decide.
    Precondition,
    /// Nobody knows who calls.
    Unauthenticated,
    /// The caller may not do that.
    PermissionDenied,
    /// A limit was met; the message names it.
    ResourceExhausted,
    /// Later, with the same session and sequence.
    Unavailable,
    /// The deadline passed; whether it took effect is unknown.
    DeadlineExceeded,
    /// No space is left.
    StorageFull,
    /// Stored bytes are not what was written.
    Corrupt,
    /// Below the retention floor, or a lease ended.
    OutOfRange,
    /// A bug.
    Internal,
}

impl ErrorKind {
    /// Returns the kind's stable name, as clients and metrics have it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::InvalidArgument => "INVALID_ARGUMENT",
            Self::NotFound => "NOT_FOUND",
            Self::Conflict => "CONFLICT",
            Self::Precondition => "PRECONDITION",
            Self::Unauthenticated => "UNAUTHENTICATED",
            Self::PermissionDenied => "PERMISSION_DENIED",
            Self::ResourceExhausted => "LIMIT",
            Self::Unavailable => "UNAVAILABLE",
            Self::DeadlineExceeded => "DEADLINE",
            Self::StorageFull => "STORAGE_FULL",
            Self::Corrupt => "CORRUPT",
            Self::OutOfRange => "OUT_OF_RANGE",
            Self::Internal => "INTERNAL",
        }
    }
}
