//! The errors of a call.

use alluvium_stdx::memory::scaled;
use arrow::error::ArrowError;

use crate::limits::GROWTH_BYTES_MAX;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why a call has no result.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An argument that the function does not accept. The message may quote it.
    #[error("{message}")]
    Argument {
        /// The SQLSTATE.
        sqlstate: &'static str,
        /// What is wrong.
        message: String,
    },
    /// A value would take too much memory.
    #[error("exceeds the limit of {} bytes", scaled(GROWTH_BYTES_MAX))]
    TooLarge,
    /// The statement was cancelled.
    #[error("query was cancelled")]
    Cancelled,
    /// A failed conversion of an argument or the result, or an arithmetic error.
    #[error(transparent)]
    Arrow {
        /// The cause.
        #[from]
        source: ArrowError,
    },
}

impl From<alluvium_text_search::Error> for Error {
    fn from(error: alluvium_text_search::Error) -> Self {
        with_state(error.sqlstate(), error.to_string())
    }
}

pub(crate) fn with_state(sqlstate: &'static str, message: impl Into<String>) -> Error {
    Error::Argument { sqlstate, message: message.into() }
}

pub(crate) fn invalid_parameter(message: impl Into<String>) -> Error {
    with_state("22023", message)
}

pub(crate) fn invalid_text(message: impl Into<String>) -> Error {
    with_state("22P02", message)
}

pub(crate) fn datetime_overflow() -> Error {
    with_state("22008", "date/time field value out of range")
}

pub(crate) fn out_of_range(type_name: &str) -> Error {
    with_state("22003", format!("{type_name} out of range"))
}
