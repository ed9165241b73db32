//! Errors in the form of an `ErrorResponse`: SQLSTATE code, message, hint and position.
//!
//! The code is never derived from message text. Invariant: a node error has the SQLSTATE that
//! `docs/reference/errors.md` lists for its kind, or a more specific one with the same meaning.

use alluvium_engine::Error;
use alluvium_server::failures::{chain, row_of};
use alluvium_types::ErrorKind;
use pgwire::error::{ErrorInfo, PgWireError};

/// The SQLSTATE codes that this crate uses in addition to those of node errors.
pub(crate) mod state {
    pub(crate) const WARNING: &str = "01000";
    pub(crate) const PROTOCOL: &str = "08P01";
    pub(crate) const NOT_SUPPORTED: &str = "0A000";
    pub(crate) const ACTIVE_TRANSACTION: &str = "25001";
    pub(crate) const READ_ONLY: &str = "25006";
    pub(crate) const NO_TRANSACTION: &str = "25P01";
    pub(crate) const FAILED_TRANSACTION: &str = "25P02";
    pub(crate) const IDLE_TRANSACTION: &str = "25P03";
    pub(crate) const NO_SAVEPOINT: &str = "3B001";
    pub(crate) const NO_DATABASE: &str = "3D000";
    pub(crate) const NO_STATEMENT: &str = "26000";
    pub(crate) const NO_PORTAL: &str = "34000";
    pub(crate) const NOT_ENCRYPTED: &str = "28000";
    pub(crate) const BAD_SECRET: &str = "28P01";
    pub(crate) const SYNTAX: &str = "42601";
    pub(crate) const DUPLICATE_CURSOR: &str = "42P03";
    pub(crate) const DUPLICATE_STATEMENT: &str = "42P05";
    pub(crate) const NO_COLUMN: &str = "42703";
    pub(crate) const NO_SETTING: &str = "42704";
    pub(crate) const BAD_VALUE: &str = "22023";
    pub(crate) const UNKNOWN_OUTCOME: &str = "40003";
    pub(crate) const OUT_OF_RANGE: &str = "22003";
    pub(crate) const BAD_TEXT: &str = "22P02";
    pub(crate) const TOO_LARGE: &str = "54000";
    pub(crate) const BAD_TIME: &str = "22008";
    pub(crate) const BAD_BYTES: &str = "22P03";
    pub(crate) const BAD_COPY: &str = "22P04";
    pub(crate) const WRONG_STATE: &str = "55000";
    pub(crate) const CANCELLED: &str = "57014";
    pub(crate) const SHUTDOWN: &str = "57P01";
    pub(crate) const INTERNAL: &str = "XX000";
}

/// The error that a client receives for a failed statement.
#[derive(Debug)]
pub(crate) struct Failure(Box<ErrorInfo>);

impl Failure {
    pub(crate) fn new(state: &str, message: impl Into<String>) -> Self {
        let error = "ERROR".to_owned();
        let mut told = ErrorInfo::new(error.clone(), state.to_owned(), message.into());
        told.severity_nonlocalized = Some(error);
        Self(Box::new(told))
    }

    /// Returns whether its SQLSTATE begins with two characters.
    pub(crate) fn is_of_class(&self, class: &str) -> bool {
        self.0.code.starts_with(class)
    }

    /// Sets the severity to `FATAL`, for the last message before the connection closes.
    pub(crate) fn fatal(mut self) -> Self {
        "FATAL".clone_into(&mut self.0.severity);
        self.0.severity_nonlocalized = Some("FATAL".to_owned());
        self
    }

    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    /// Converts the error of a failed write. Clients take the usual SQLSTATE codes for a lost
    /// leader or a timeout to mean that the write did not happen, and retry automatically. If the
    /// outcome is unknown, the code is therefore 40003 (`statement_completion_unknown`).
    pub(crate) fn of_write(error: &Error) -> Self {
        let kind = error.kind();
        let is_retried = matches!(kind, ErrorKind::Unavailable | ErrorKind::DeadlineExceeded);
        // A query error occurs before anything is written.
        if !is_retried || error.is_before_the_log() || question(error).is_some() {
            return Self::from(error);
        }
        let hint = "the write may have taken effect; check before you retry";
        Self::new(state::UNKNOWN_OUTCOME, chain(error)).with_hint(hint)
    }

    /// Converts an error, and sets its position within `text` if that is known.
    pub(crate) fn of_text(error: &Error, text: &str) -> Self {
        let mut failure = Self::from(error);
        failure.0.position = place(error).map(|(line, column)| {
            let lines = text
                .split_inclusive('\n')
                .take(usize::try_from(line.saturating_sub(1)).unwrap_or(0));
            let before: usize = lines.map(|line| line.chars().count()).sum();
            (before as u64 + column).to_string()
        });
        failure
    }

    pub(crate) fn into_info(self) -> ErrorInfo {
        *self.0
    }
}

/// Returns the line and column of an error in its statement, both counted from 1.
fn place(error: &Error) -> Option<(u64, u64)> {
    question(error).and_then(alluvium_engine::QueryError::place)
}

/// Returns the inner query error, if there is one.
fn question(error: &Error) -> Option<&alluvium_engine::QueryError> {
    let Error::Query(error) = error else { return None };
    Some(error)
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        let state = error.sqlstate().unwrap_or(row_of(error.kind()).sqlstate);
        let failure = Self::new(state, chain(error));
        match error.hint() {
            Some(hint) => failure.with_hint(hint),
            None => failure,
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::from(&error)
    }
}

impl From<PgWireError> for Failure {
    fn from(error: PgWireError) -> Self {
        let info = ErrorInfo::from(error);
        Self(Box::new(info))
    }
}

/// The reason why the processing of a message stopped.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The statement failed; the session continues.
    Failed(Failure),
    /// The connection was lost, or the client sent a malformed message.
    Broken(PgWireError),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error.into())
    }
}

/// A transport error means that the connection is lost.
impl From<PgWireError> for Stop {
    fn from(error: PgWireError) -> Self {
        Self::Broken(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn museum_m40_a_write_that_may_have_happened_is_never_told_as_one_that_did_not() {
        let state = |error: &Error| Failure::of_write(error).into_info().code;
        assert_eq!(state(&Error::Reopen), state::UNKNOWN_OUTCOME);
        let late = alluvium_engine::QueryError::Deadline { timeout_ms: 1 };
        assert_eq!(state(&Error::Query(late)), state::CANCELLED, "nothing was written yet");
    }
}
