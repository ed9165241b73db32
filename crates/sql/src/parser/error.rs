//! Why a text is not a statement.

use sqlparser::parser::ParserError;
use sqlparser::tokenizer::Location;

/// Lines and columns count from one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("syntax error at line {line}, column {column}: {message}")]
    Syntax { message: String, line: u64, column: u64 },
    /// `AS OF` is followed by no log index, timestamp or tag.
    #[error("invalid AS OF at line {line}, column {column}")]
    InvalidVersion { line: u64, column: u64 },
    /// `statement` has its first words.
    #[error("{statement} is not a query")]
    NotAQuery { statement: String },
    /// `what` may end in a hint, after a semicolon.
    #[error("not supported: {what}")]
    NotSupported { what: String },
    /// The statement contradicts itself.
    #[error("{message}")]
    InvalidStatement { message: String },
    #[error("no value supplied for parameter ${number}")]
    ParameterMissing { number: usize },
    #[error("expected exactly one statement, got {count}")]
    StatementCount { count: usize },
    #[error("statement has {value} {what}; the limit is {limit}")]
    TooComplex { what: &'static str, value: usize, limit: usize },
}

pub(super) fn unsupported(what: impl Into<String>) -> Error {
    Error::NotSupported { what: what.into() }
}

pub(super) fn invalid(message: impl Into<String>) -> Error {
    Error::InvalidStatement { message: message.into() }
}

/// Converts an error of sqlparser, which records the location only at the end of its message.
pub(super) fn syntax(error: ParserError, end: Location) -> Error {
    let message = match error {
        ParserError::TokenizerError(message) | ParserError::ParserError(message) => message,
        ParserError::RecursionLimitExceeded => "statement is nested too deeply".to_owned(),
    };
    let (message, place) = match message.rsplit_once(" at Line: ") {
        Some((message, place)) => (message.to_owned(), parse_place(place)),
        None => (message, None),
    };
    let (line, column) = place.unwrap_or((end.line, end.column));
    Error::Syntax { message, line, column }
}

fn parse_place(place: &str) -> Option<(u64, u64)> {
    let (line, column) = place.split_once(", Column: ")?;
    Some((line.trim().parse().ok()?, column.trim().parse().ok()?))
}
