//! PostgreSQL's text search: `tsvector`, `tsquery`, matching and ranking (ADR 0082).
//!
//! Values are stored and passed as their canonical text, which is what `Display` writes. Lexemes are
//! stored in tables and index segments, so the lexemes of a text must never change.

mod configuration;
mod matching;
mod query;
mod query_parser;
mod rank;
mod scanner;
mod tokens;
mod vector;

pub use configuration::{Configuration, DEFAULT_CONFIGURATION};
pub use query::{Connective, Query};
pub use rank::{DEFAULT_WEIGHTS, Ranking};
pub use vector::Vector;

/// The declared type of a column of [`Vector`]s.
pub const TSVECTOR: &str = "tsvector";
/// The declared type of a column of [`Query`]s.
pub const TSQUERY: &str = "tsquery";

/// An invalid value. A message quotes only its beginning.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("syntax error in {0}: {1:?}")]
    Syntax(&'static str, String),
    #[error("text search configuration {0:?} does not exist")]
    Configuration(String),
    #[error("a tsquery can have {} lexemes and {} levels", query::TERMS_MAX, query::DEPTH_MAX)]
    TooComplex,
    #[error("a document has too many matches of the query to be ranked")]
    TooManyMatches,
    #[error("{0}")]
    Parameter(&'static str),
}

impl Error {
    /// Returns PostgreSQL's code for it.
    #[must_use]
    pub fn sqlstate(&self) -> &'static str {
        match self {
            Self::Syntax(..) => "42601",
            Self::Configuration(_) => "42704",
            Self::TooComplex | Self::TooManyMatches => "54001",
            Self::Parameter(_) => "22023",
        }
    }
}

fn excerpt(text: &str) -> String {
    text.chars().take(64).collect()
}
