//! What is wrong with rows. Never holds row content, except the text of a key that the caller typed.

use std::io::ErrorKind::{FileTooLarge, StorageFull};

use alluvium_types::ErrorKind;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

use crate::schema::type_name;

/// Rows, a schema or bytes that cannot be what they should be. A `row` is a position, from zero; its text counts
/// from one, as people and the lines of a file do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each message names its fields")]
pub enum Error {
    /// A schema or key that is not legal.
    #[error(transparent)]
    Illegal(#[from] alluvium_types::Error),
    /// A column whose type has no place in a dataset.
    #[error("column {column:?} has unsupported type {}", type_name(.data_type))]
    Unsupported { column: String, data_type: Box<DataType> },
    /// The rows lack a column.
    #[error("column {column:?} is missing")]
    Missing { column: String },
    /// The rows have a column that the schema lacks.
    #[error("column {column:?} does not exist in the table")]
    Unexpected { column: String },
    /// The right columns in another order.
    #[error(
        "columns are out of order: expected {expected:?} at position {}, found {found:?}",
        .position.saturating_add(1)
    )]
    Reordered { position: usize, expected: String, found: String },
    /// A column of another type.
    #[error("column {column:?} has type {}, but the table expects {expected}", type_name(.found))]
    Type { column: String, expected: Box<alluvium_types::DataType>, found: Box<DataType> },
    /// A NULL where none may be.
    #[error(
        "null value in column {column:?}, row {}, violates not-null constraint",
        .row.saturating_add(1)
    )]
    Null { column: String, row: usize },
    /// A NULL within a nested value where none may be.
    #[error("null value in a nested field of column {column:?} violates not-null constraint")]
    NestedNull { column: String },
    /// A value that the column's type cannot hold exactly.
    #[error(
        "column {column:?}: the value in row {} does not fit {expected} exactly",
        .row.saturating_add(1)
    )]
    Inexact { column: String, row: usize, expected: Box<alluvium_types::DataType> },
    /// More text or bytes than one array holds.
    #[error("column {column:?} has {bytes} bytes in one batch; the limit is {limit}")]
    ColumnTooLarge { column: String, bytes: u64, limit: u64 },
    /// A row that no entry can carry.
    #[error(
        "row {} is too large: {bytes} bytes encoded; the limit for a log entry is {limit}",
        .row.saturating_add(1)
    )]
    RowTooLarge { row: usize, bytes: u64, limit: u64 },
    /// An entry body that is not one.
    #[error("corrupt rows in a log entry: {fault}")]
    Body { fault: StreamFault },
    /// A client's stream that is not one.
    #[error("invalid Arrow IPC stream: {fault}")]
    Stream { fault: StreamFault },
    /// A client's stream over its budget.
    #[error("the Arrow stream is too large: {needed} {unit}; the limit is {limit}")]
    Budget { unit: &'static str, needed: u64, limit: u64 },
    /// A dataset without keys was asked for one.
    #[error("the table has no key columns")]
    Keyless,
    /// A key typed with too few or too many parts.
    #[error("wrong number of key values: expected {expected}, found {found}")]
    KeyParts { expected: usize, found: usize },
    /// A key's text that is no value of its column.
    #[error("key column {column:?}: {text:?} is not a valid {data_type}")]
    KeyText { column: String, text: String, data_type: Box<alluvium_types::DataType> },
    /// Encoded key bytes that the schema's key columns do not explain.
    #[error("an encoded key does not match the key columns")]
    KeyBytes,
    /// A row that an older schema held cannot be shown under the new one.
    #[error("cannot convert column {column:?} to {to}")]
    Adapt { column: String, to: Box<alluvium_types::DataType> },
    /// Arrow failed where its arguments were checked before.
    #[error("cannot {operation}")]
    Arrow {
        operation: &'static str,
        #[source]
        source: ArrowError,
    },
    /// A value that a vector column cannot hold.
    #[error("column {column:?}, row {}: {fault}", .row.saturating_add(1))]
    Vector { column: String, row: usize, fault: crate::vector::Fault },
    /// A text that is not a UUID, or not JSON.
    #[error("column {column:?}, row {}: {reason}", .row.saturating_add(1))]
    Format { column: String, row: usize, reason: String },
}

/// What is wrong with IPC bytes.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each message says it")]
pub enum StreamFault {
    #[error("unexpected end of data")]
    Truncated,
    #[error("a message does not start with the continuation marker")]
    Marker,
    #[error("message metadata is not a valid flatbuffer")]
    Metadata,
    #[error("unexpected message type")]
    Kind,
    #[error("metadata version 5 is required")]
    Version,
    #[error("big-endian data is not supported")]
    Endianness,
    #[error("a length or offset is out of bounds")]
    Bounds,
    #[error("length mismatch")]
    Length,
    #[error("the number of field nodes or buffers does not match the schema")]
    Layout,
    #[error("compression is not allowed here")]
    Compressed,
    #[error("a compressed buffer is corrupt")]
    Compression,
    #[error("a dictionary is missing, not in the schema, or nested")]
    Dictionary,
    #[error("column {name:?} has invalid or unsupported type {type_name}")]
    Field { name: String, type_name: String },
    #[error("unexpected data after the end of the stream")]
    Trailing,
    #[error("invalid column data")]
    Values(#[source] ArrowError),
}

impl Error {
    /// Returns the kind by which protocols report it.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Body { .. } | Self::KeyBytes => ErrorKind::Corrupt,
            Self::ColumnTooLarge { .. } | Self::RowTooLarge { .. } | Self::Budget { .. } => {
                ErrorKind::ResourceExhausted
            }
            Self::Arrow { source: ArrowError::IoError(_, io), .. } if io.kind() == StorageFull => {
                ErrorKind::StorageFull
            }
            Self::Arrow { source: ArrowError::IoError(_, io), .. } if io.kind() == FileTooLarge => {
                ErrorKind::ResourceExhausted
            }
            Self::Adapt { .. } | Self::Arrow { .. } => ErrorKind::Internal,
            Self::Illegal(_)
            | Self::Unsupported { .. }
            | Self::Missing { .. }
            | Self::Unexpected { .. }
            | Self::Reordered { .. }
            | Self::Type { .. }
            | Self::Null { .. }
            | Self::NestedNull { .. }
            | Self::Inexact { .. }
            | Self::Vector { .. }
            | Self::Format { .. }
            | Self::Stream { .. }
            | Self::Keyless
            | Self::KeyParts { .. }
            | Self::KeyText { .. } => ErrorKind::InvalidArgument,
        }
    }

    /// Returns the error with its row counted from the first of all rows, when its batch begins at `first_row`.
    #[must_use]
    pub fn moved_by(mut self, first_row: usize) -> Self {
        if let Self::Null { row, .. }
        | Self::Inexact { row, .. }
        | Self::Vector { row, .. }
        | Self::Format { row, .. }
        | Self::RowTooLarge { row, .. } = &mut self
        {
            *row = row.saturating_add(first_row);
        }
        self
    }

    /// Makes a failure of Arrow itself, where its arguments were checked before.
    pub(crate) fn arrow(operation: &'static str) -> impl Fn(ArrowError) -> Self {
        move |source| Self::Arrow { operation, source }
    }
}

impl From<ArrowError> for Error {
    fn from(source: ArrowError) -> Self {
        Self::Arrow { operation: "process rows", source }
    }
}
