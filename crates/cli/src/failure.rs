//! The error of a command: its kind, message and hint, and whether a write may have taken effect.

use std::io::{self, Write};
use std::process::ExitCode;

use alluvium_client::verdict::{Diagnosis, Effect, Speaker, diagnose};
use alluvium_client::{AttemptError, Connection};
use alluvium_server::failures;
use alluvium_types::ErrorKind;
use serde_json::json;

use crate::output::Format;

/// A failed command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) kind: &'static str,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
    /// Whether a write may have happened.
    pub(crate) ambiguous: bool,
    pub(crate) retryable: bool,
}

/// The kind of a command that was given wrongly.
const USAGE: &str = "USAGE";
/// The kind of a file or terminal that cannot be read or written.
const IO: &str = "IO";
/// The kind of a file whose rows cannot be used.
pub(crate) const FILE: &str = "FILE";
/// The kind of a call that a cluster with older members cannot take.
pub(crate) const UNIMPLEMENTED: &str = "UNIMPLEMENTED";

impl Failure {
    fn plain(kind: &'static str, message: String) -> Self {
        Self { kind, message, hint: None, ambiguous: false, retryable: false }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::plain(USAGE, message.into())
    }

    pub(crate) fn io(what: &str, error: &io::Error) -> Self {
        Self::plain(IO, format!("cannot {what}: {error}"))
    }

    /// A check of the program itself that came out wrong.
    pub(crate) fn check(message: impl Into<String>) -> Self {
        Self::plain("CHECK", message.into())
    }

    /// A file whose rows cannot be used.
    pub(crate) fn file(message: String, hint: Option<String>) -> Self {
        Self { hint, ..Self::plain(FILE, message) }
    }

    pub(crate) fn of_kind(kind: ErrorKind, message: String, hint: Option<String>) -> Self {
        let row = failures::row_of(kind);
        let ambiguous = failures::is_ambiguous(kind);
        let retryable = row.retry_after.is_some();
        Self { kind: row.reason, message, hint, ambiguous, retryable }
    }

    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Nothing was asked to change: a read, or what comes before a write. Its outcome is never in doubt.
    pub(crate) fn of_read(mut self) -> Self {
        self.ambiguous = false;
        self
    }

    /// Returns the conversion of a failed call, which adds the address if the server is unreachable.
    pub(crate) fn of_call(server: &Connection) -> impl FnOnce(AttemptError) -> Self {
        move |error| {
            let is_unreachable = matches!(&error, AttemptError::Status(status)
                if matches!(diagnose(status).speaker, Speaker::Connection | Speaker::Nobody));
            let mut failure = Self::from(error);
            if is_unreachable {
                // What stands before an `@` may be a password.
                let url = server.url();
                let address = url.rsplit_once('@').map_or(url, |(_, address)| address);
                failure.message.push_str(&format!(" (server {address})"));
            }
            failure
        }
    }

    /// Prints the failure and returns the exit code.
    pub(crate) fn report(&self, format: Format) -> ExitCode {
        let text = match format {
            Format::Json | Format::Jsonl => self.as_json(),
            Format::Table | Format::Csv | Format::SpreadsheetCsv | Format::Arrow => self.as_text(),
        };
        // There is nowhere to report that standard error is closed.
        drop(writeln!(io::stderr().lock(), "{}", crate::escape::message(&text)));
        if self.kind == USAGE { ExitCode::from(2) } else { ExitCode::from(1) }
    }

    fn as_json(&self) -> String {
        let Self { kind, message, hint, ambiguous, .. } = self;
        let error = json!({"kind": kind, "message": message, "hint": hint, "ambiguous": ambiguous});
        json!({ "error": error }).to_string()
    }

    fn as_text(&self) -> String {
        let mut text = format!("error: {}", self.message);
        if self.ambiguous {
            text.push_str(
                "\ndetail: the outcome is unknown; check whether it took effect before retrying",
            );
        }
        if let Some(hint) = &self.hint {
            text.push_str(&format!("\nhint: {hint}"));
        }
        text
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

impl From<alluvium_engine::Error> for Failure {
    fn from(error: alluvium_engine::Error) -> Self {
        let hint = if let alluvium_engine::Error::DirectoryLocked { .. } = &error {
            let hint = "if a server is running on it, use --connect with its URL (such as \
                        http://127.0.0.1:7171) instead of --data-dir, or stop the server";
            Some(hint.to_owned())
        } else {
            error.hint()
        };
        let failure = Self::of_kind(error.kind(), failures::chain(&error), hint);
        if error.is_before_the_log() { failure.of_read() } else { failure }
    }
}

impl From<tonic::Status> for Failure {
    fn from(status: tonic::Status) -> Self {
        let Diagnosis { kind, speaker, verdict, message, hint, .. } = diagnose(&status);
        let own_hint = match speaker {
            Speaker::Time => Some("raise --statement-timeout"),
            Speaker::Connection | Speaker::Nobody => {
                Some("check that the server is running and that the address is correct")
            }
            // The server's hint is about request headers.
            Speaker::Server | Speaker::Stranger => (kind == ErrorKind::Unauthenticated)
                .then_some("set ALLUVIUM_TOKEN to USER.SECRET, or to a current OIDC token"),
        };
        let failure = Self::of_kind(kind, message, own_hint.map(str::to_owned).or(hint));
        if verdict.effect == Effect::None { failure.of_read() } else { failure }
    }
}

impl From<AttemptError> for Failure {
    fn from(error: AttemptError) -> Self {
        let local = |kind, message, hint| Self::of_kind(kind, message, hint).of_read();
        match error {
            AttemptError::Status(status) => Self::from(*status),
            AttemptError::Malformed(what) => {
                local(ErrorKind::Internal, format!("malformed response: {what}"), None)
            }
            AttemptError::Rows(error) => match error.downcast::<Self>() {
                Ok(failure) => *failure,
                Err(error) => {
                    let encoding = error.downcast_ref::<alluvium_client::Error>();
                    let kind = encoding.map_or(ErrorKind::Internal, alluvium_client::Error::kind);
                    let hint = encoding.and_then(|error| error.hint()).map(str::to_owned);
                    local(kind, failures::chain(error.as_ref()), hint)
                }
            },
        }
    }
}

impl From<alluvium_ingest::Error> for Failure {
    fn from(error: alluvium_ingest::Error) -> Self {
        Self::file(failures::chain(&error), error.hint())
    }
}

impl From<alluvium_export::Error> for Failure {
    fn from(error: alluvium_export::Error) -> Self {
        use alluvium_export::Error as E;
        let kind = match error {
            E::Exists { .. } | E::NotReplaceable { .. } | E::Io { .. } | E::Encode { .. } => IO,
            E::Column { .. } | E::NoColumns => FILE,
        };
        Self { hint: error.hint().map(str::to_owned), ..Self::plain(kind, failures::chain(&error)) }
    }
}

impl From<alluvium_server::Error> for Failure {
    fn from(error: alluvium_server::Error) -> Self {
        let hint = error.hint().map(str::to_owned);
        let kind = if matches!(error, alluvium_server::Error::Exposed { .. }) { USAGE } else { IO };
        Self { hint, ..Self::plain(kind, failures::chain(&error)) }
    }
}

impl From<alluvium_server::convert::Error> for Failure {
    fn from(error: alluvium_server::convert::Error) -> Self {
        // Answers are converted after they came, and requests before they go.
        Self::of_kind(ErrorKind::Internal, error.to_string(), None).of_read()
    }
}

impl From<alluvium_rows::Error> for Failure {
    fn from(error: alluvium_rows::Error) -> Self {
        Self::of_kind(error.kind(), failures::chain(&error), None).of_read()
    }
}

impl From<alluvium_types::Error> for Failure {
    fn from(error: alluvium_types::Error) -> Self {
        Self::of_kind(ErrorKind::InvalidArgument, error.to_string(), None)
    }
}

impl From<arrow::error::ArrowError> for Failure {
    fn from(error: arrow::error::ArrowError) -> Self {
        // Rows are encoded before a whole request is sent, and decoded from answers of reads.
        Self::of_kind(ErrorKind::Internal, error.to_string(), None).of_read()
    }
}

#[cfg(test)]
mod tests {
    use tonic::{Code, Status, TimeoutExpired};

    use super::*;

    #[track_caller]
    fn check(status: Status, kind: &str, hint: &str) {
        let failure = Failure::from(status);
        assert_eq!((failure.kind, failure.hint.as_deref()), (kind, Some(hint)));
        assert!(failure.ambiguous && failure.retryable, "a write may have happened");
        assert!(!failure.of_read().ambiguous);
    }

    #[test]
    fn a_write_that_was_not_proposed_is_in_no_doubt() {
        let kind = ErrorKind::Unavailable;
        let told = |metadata: Vec<(&'static str, String)>| {
            Failure::from(failures::status_with(kind, "no leader", metadata))
        };
        let nothing = told(vec![(failures::EFFECT, failures::NONE.to_owned())]);
        assert!(nothing.retryable && !nothing.ambiguous, "{nothing:?}");
        let lost = told(vec![(failures::LEADER, "2".to_owned())]);
        assert!(lost.retryable && lost.ambiguous, "{lost:?}");
    }

    #[test]
    fn a_row_too_large_for_a_message_is_a_definite_limit_error() {
        let error = alluvium_client::Error::RowTooLarge { bytes: 2, limit: 1 };
        let failure = Failure::from(AttemptError::Rows(error.into()));
        assert_eq!((failure.kind, failure.ambiguous), ("LIMIT", false));
        assert!(failure.hint.is_some());
    }

    #[test]
    fn a_deadline_that_passed_is_no_broken_connection() {
        let longer = "raise --statement-timeout";
        let expired = || Status::from_error(Box::new(TimeoutExpired(())));
        assert_eq!(expired().code(), Code::Cancelled, "so that it could be taken for another one");
        check(expired(), "DEADLINE", longer);
        // As it comes from the other end.
        check(Status::cancelled(expired().message()), "DEADLINE", longer);
        let there = "check that the server is running and that the address is correct";
        check(Status::cancelled("stream reset"), "UNAVAILABLE", there);
    }

    #[test]
    fn what_a_server_says_of_its_deadline_is_said_as_it_is() {
        let hint = Some("its hint".to_owned());
        let status = failures::status(ErrorKind::DeadlineExceeded, "its words", hint.clone());
        let failure = Failure::from(status);
        assert_eq!((failure.kind, failure.message.as_str()), ("DEADLINE", "its words"));
        assert_eq!(failure.hint, hint);
    }
}
