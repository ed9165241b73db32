//! The kind, SQLSTATE and position of an error, by which protocols report it.

use std::io::ErrorKind::StorageFull;

use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;

use alluvium_materialize::LogError;
use alluvium_state_machine::ViewError;
use alluvium_types::ErrorKind;

use super::{Error, SharedError};

impl Error {
    /// Returns the state that SQL has for it, where that says more than the kind.
    #[must_use]
    pub fn sqlstate(&self) -> Option<&'static str> {
        match self {
            Self::Syntax { .. } | Self::StatementCount { .. } => Some("42601"),
            Self::NotAQuery { .. } | Self::NotSupported { .. } | Self::InvalidStatement { .. } => {
                Some("0A000")
            }
            Self::Refused { sqlstate, .. } => *sqlstate,
            Self::ColumnNotFound { .. } => Some("42703"),
            Self::TableAmbiguous { .. } => Some("42P09"),
            Self::ParameterMissing { .. } => Some("08P01"),
            Self::ViewBroken { .. } | Self::OtherTable { .. } | Self::OtherFeed { .. } => {
                Some("55000")
            }
            Self::TooLong { .. } => Some("22001"),
            Self::Plan { .. } => Some("42000"),
            Self::Evaluation { source } => Some(state_of(source)),
            Self::TooComplex { .. } => Some("54001"),
            Self::Cancelled => Some("57014"),
            Self::Spill { source } if source.kind() == StorageFull => Some("53100"),
            Self::Spill { .. } => Some("58030"),
            Self::TagNotFound { .. } => Some("42704"),
            Self::SchemaNotFound { .. } => Some("3F000"),
            Self::TableNotFound { .. }
            | Self::NotPermitted { .. }
            | Self::RoleRequired { .. }
            | Self::AsOfNotAnIndex { .. }
            | Self::AsOfAhead { .. }
            | Self::BeforeHistory { .. }
            | Self::BelowFloor { .. }
            | Self::DataFile { .. }
            | Self::Storage { .. }
            | Self::Worker { .. }
            | Self::BucketUnknown { .. }
            | Self::Delta { .. }
            | Self::DeltaGone { .. }
            | Self::Tombstones { .. }
            | Self::Metadata { .. }
            | Self::SchemaMissing { .. }
            | Self::Memory { .. }
            | Self::TooManyRows { .. }
            | Self::QueueFull { .. }
            | Self::Deadline { .. }
            | Self::Predicate { .. }
            | Self::KeyNotUnique { .. }
            | Self::Rows { .. }
            | Self::Setup { .. }
            | Self::Internal { .. } => None,
        }
    }

    /// Returns the line and column of the fault in the statement, both from one.
    #[must_use]
    pub fn place(&self) -> Option<(u64, u64)> {
        let (Self::Syntax { line, column, .. } | Self::AsOfNotAnIndex { line, column }) = self
        else {
            return None;
        };
        Some((*line, *column))
    }

    /// Returns the kind by which protocols report it.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Syntax { .. }
            | Self::NotAQuery { .. }
            | Self::NotSupported { .. }
            | Self::InvalidStatement { .. }
            | Self::StatementCount { .. }
            | Self::ParameterMissing { .. }
            | Self::TableAmbiguous { .. }
            | Self::Plan { .. }
            | Self::AsOfNotAnIndex { .. }
            | Self::Evaluation { .. }
            | Self::Predicate { .. } => ErrorKind::InvalidArgument,
            Self::TableNotFound { .. } | Self::ColumnNotFound { .. } => ErrorKind::NotFound,
            Self::NotPermitted { .. } | Self::RoleRequired { .. } => ErrorKind::PermissionDenied,
            Self::AsOfAhead { .. } | Self::BelowFloor { .. } | Self::BeforeHistory { .. } => {
                ErrorKind::OutOfRange
            }
            Self::TagNotFound { .. } | Self::SchemaNotFound { .. } => ErrorKind::NotFound,
            Self::DataFile { .. } | Self::DeltaGone { .. } => ErrorKind::Corrupt,
            Self::SchemaMissing { .. } => ErrorKind::Corrupt,
            Self::Storage { .. } | Self::Worker { .. } | Self::BucketUnknown { .. } => {
                ErrorKind::Unavailable
            }
            Self::Delta { source, .. } | Self::Tombstones { source, .. } => kind_below(source),
            Self::Metadata { source } => source.kind(),
            Self::Rows { .. } => ErrorKind::Corrupt,
            Self::Memory { .. }
            | Self::TooComplex { .. }
            | Self::TooManyRows { .. }
            | Self::QueueFull { .. } => ErrorKind::ResourceExhausted,
            Self::Refused { kind, .. } => *kind,
            Self::TooLong { .. } => ErrorKind::InvalidArgument,
            Self::Deadline { .. } | Self::Cancelled => ErrorKind::DeadlineExceeded,
            Self::KeyNotUnique { .. }
            | Self::ViewBroken { .. }
            | Self::OtherTable { .. }
            | Self::OtherFeed { .. } => ErrorKind::Precondition,
            Self::Spill { source } if source.kind() == StorageFull => ErrorKind::ResourceExhausted,
            Self::Spill { .. } => ErrorKind::Unavailable,
            // A disk that fails under the directory for spilled rows is no bug.
            Self::Setup { source } if has_io_cause(source.as_ref()) => ErrorKind::Unavailable,
            Self::Setup { .. } | Self::Internal { .. } => ErrorKind::Internal,
        }
    }
}

/// Returns the state that SQL has for a value that made a statement fail.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others have no state of their own")]
fn state_of(error: &DataFusionError) -> &'static str {
    let DataFusionError::ArrowError(error, _) = error.find_root() else { return "22000" };
    match error.as_ref() {
        ArrowError::DivideByZero => "22012",
        ArrowError::ArithmeticOverflow(_) => "22003",
        // Arrow has no other error for a decimal that is too large for another decimal type.
        ArrowError::CastError(text) if text.contains("Overflowing on") => "22003",
        ArrowError::CastError(_) | ArrowError::ParseError(_) => "22P02",
        ArrowError::ExternalError(cause) => match cause.downcast_ref() {
            Some(alluvium_functions::Error::Argument { sqlstate, .. }) => sqlstate,
            _ => "22000",
        },
        _ => "22000",
    }
}

fn has_io_cause(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    causes.any(|error| error.is::<std::io::Error>())
}

/// The kind of one of our own errors below, else damage: rows and tombstones of the log never just vanish.
fn kind_below(source: &SharedError) -> ErrorKind {
    if let Some(own) = source.downcast_ref::<Error>() {
        return own.kind();
    }
    if let Some(entry) = source.downcast_ref::<LogError>() {
        return entry.kind();
    }
    if let Some(view) = source.downcast_ref::<ViewError>() {
        return view.kind();
    }
    let rows = source.downcast_ref::<alluvium_materialize::Error>();
    rows.map_or(ErrorKind::Corrupt, alluvium_materialize::Error::kind)
}
