//! Why a statement cannot be bound.

use sqlparser::tokenizer::Location;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The statement has no meaning.
    #[error("{message}")]
    Invalid { message: String },
    /// A literal is not of the form that its type requires, or the clauses of a write do not fit.
    #[error("{message}")]
    Malformed { message: String },
    #[error("{message}")]
    Syntax { message: &'static str, location: Location },
    #[error("{message}")]
    Refused { sqlstate: &'static str, message: String },
    /// `what` may end in a hint, after a semicolon.
    #[error("not supported: {what}")]
    Unsupported { what: String },
    #[error("{statement} is not a query")]
    NotAQuery { statement: &'static str },
    /// `visible` has the qualifier and the name of each column in scope.
    #[error("column {name} does not exist")]
    UnknownColumn { qualifier: String, name: String, visible: Vec<(String, String)> },
    #[error("statement has {value} {what}; the limit is {limit}")]
    TooLarge { what: &'static str, value: usize, limit: usize },
    #[error(transparent)]
    Catalog { source: Box<dyn std::error::Error + Send + Sync> },
}

pub(crate) fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::Invalid { message: message.into() })
}

pub(crate) fn malformed<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::Malformed { message: message.into() })
}

pub(crate) fn unsupported<T>(what: impl Into<String>) -> Result<T> {
    Err(Error::Unsupported { what: what.into() })
}

/// Refuses the first of some clauses that is present.
pub(crate) fn refuse(clauses: &[(bool, &str)]) -> Result<()> {
    clauses
        .iter()
        .find(|(is_present, _)| *is_present)
        .map_or(Ok(()), |(_, name)| unsupported(*name))
}
