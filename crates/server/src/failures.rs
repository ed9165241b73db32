//! The mapping from error kinds to gRPC, HTTP and SQLSTATE codes and retry advice.
//!
//! Every [`ErrorKind`] has exactly one row in [`TABLE`], from which `docs/reference/errors.md` is
//! generated.

use std::time::Duration;

use alluvium_ingest::Location;
use alluvium_types::{ErrorKind, LogIndex, Rejection};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// The domain of every `ErrorInfo`.
pub const DOMAIN: &str = "alluvium";
/// The key of the hint in an `ErrorInfo`'s metadata.
pub const HINT: &str = "hint";
/// The key of the leader's id, where a call that found no way to it is worth another node.
pub const LEADER: &str = "leader";
/// The key of where clients reach that leader, if this node knows it.
pub const LEADER_URL: &str = "leader-url";
/// The key of what the call left behind, where it is known better than by the reason: `none`.
pub const EFFECT: &str = "effect";
/// The value of [`EFFECT`] when nothing was proposed, and nothing of the call will ever take effect.
pub const NONE: &str = "none";
/// The value of [`EFFECT`] when the log refused the call's number: every try of it is answered so.
pub const SETTLED: &str = "settled";
/// The value of [`EFFECT`] when a write may have taken effect, and has no number under which it could be sent again.
pub const UNKNOWN: &str = "unknown";
/// The key of why, where a reason has several meanings: `session-expired`, `sequence-too-old`,
/// `index` or `answered`.
pub const CAUSE: &str = "cause";
/// The value of [`CAUSE`] when a number took effect, and cannot be answered as then any more.
pub const ANSWERED: &str = "answered";
/// The key of the index that holds where another one was named: when the dataset last changed, or the newest that can be read.
pub const INDEX: &str = "index";
/// The key of the SQLSTATE, where it is more specific than that of the kind.
pub const SQLSTATE: &str = "sqlstate";
/// The keys of where in rows a fault is: a line of text, or a row of what has no lines, both from 1, and a column.
pub const PLACE: [&str; 3] = ["line", "row", "column"];

/// One kind of error, in every protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Row {
    /// The kind.
    pub kind: ErrorKind,
    /// The status of gRPC.
    pub code: Code,
    /// The reason in `ErrorInfo`: the kind's stable name.
    pub reason: &'static str,
    /// The status of HTTP.
    pub http: u16,
    /// The state of SQL.
    pub sqlstate: &'static str,
    /// When to send the same call again, with the same session and sequence.
    pub retry_after: Option<Duration>,
    /// What the caller can conclude and do.
    pub advice: &'static str,
}

const SOON: Option<Duration> = Some(Duration::from_millis(250));

/// Every kind, once.
pub const TABLE: [Row; 13] = [
    row(ErrorKind::InvalidArgument, Code::InvalidArgument, 400, "22023")
        .then(None, "Nothing happened. The request is invalid; the message says why."),
    row(ErrorKind::NotFound, Code::NotFound, 404, "42P01")
        .then(None, "Nothing happened. The table or other object does not exist."),
    row(ErrorKind::Conflict, Code::FailedPrecondition, 409, "42P07").then(
        None,
        "Nothing happened. The request conflicts with an existing object. Alter that object, or \
         choose another name.",
    ),
    row(ErrorKind::Precondition, Code::FailedPrecondition, 412, "40001").then(
        None,
        "Nothing happened. A concurrent write changed the expected index or version. Read the \
         current state, then decide whether to retry.",
    ),
    row(ErrorKind::Unauthenticated, Code::Unauthenticated, 401, "28000")
        .then(None, "Nothing happened. Authenticate with a user name and secret, or with a token."),
    row(ErrorKind::PermissionDenied, Code::PermissionDenied, 403, "42501")
        .then(None, "Nothing happened. The user lacks a required role."),
    row(ErrorKind::ResourceExhausted, Code::ResourceExhausted, 413, "53000").then(
        None,
        "Nothing happened. A limit was exceeded; the message names it. Send a smaller request.",
    ),
    row(ErrorKind::Unavailable, Code::Unavailable, 503, "57P03").then(
        SOON,
        "A write may or may not have happened. Retry with the same session and sequence number: \
         it takes effect once. Without a session, check the outcome first.",
    ),
    row(ErrorKind::DeadlineExceeded, Code::DeadlineExceeded, 504, "57014").then(
        SOON,
        "A write may or may not have happened. Retry with the same session and sequence number \
         and a longer deadline.",
    ),
    row(ErrorKind::StorageFull, Code::ResourceExhausted, 507, "53100")
        .then(None, "Nothing happened. Free disk space on the node, then retry."),
    row(ErrorKind::Corrupt, Code::DataLoss, 500, "XX001").then(
        None,
        "Stored data is corrupt; no wrong result was returned. A write may or may not have \
         happened. Ask another node, and run `alluvium verify`. With `effect: none`, rows of the \
         table or of an earlier attempt are lost on every member; follow the hint.",
    ),
    row(ErrorKind::OutOfRange, Code::OutOfRange, 410, "72000").then(
        None,
        "The index is below the retention floor or not reached yet, or a session or lease has \
         expired. Use a readable index or a new session; if a session ended, check which writes \
         took effect.",
    ),
    row(ErrorKind::Internal, Code::Internal, 500, "XX000")
        .then(None, "A bug. A write may or may not have happened. Report it with the server log."),
];

const fn row(kind: ErrorKind, code: Code, http: u16, sqlstate: &'static str) -> Row {
    let reason = kind.name();
    Row { kind, code, reason, http, sqlstate, retry_after: None, advice: "" }
}

impl Row {
    const fn then(mut self, retry_after: Option<Duration>, advice: &'static str) -> Self {
        self.retry_after = retry_after;
        self.advice = advice;
        self
    }
}

/// Returns the row of a kind.
///
/// # Panics
/// Never: a test looks up every kind.
#[must_use]
pub fn row_of(kind: ErrorKind) -> &'static Row {
    TABLE.iter().find(|row| row.kind == kind).expect("every kind has a row")
}

/// Returns the kind that a status from a server stands for.
#[must_use]
pub fn kind_of(status: &Status) -> ErrorKind {
    let details = status.get_error_details();
    let reason = details.error_info().map(|info| info.reason.as_str());
    let by_reason = TABLE.iter().find(|row| Some(row.reason) == reason);
    let by_code = || TABLE.iter().find(|row| row.code == status.code());
    by_reason.or_else(by_code).map_or(ErrorKind::Internal, |row| row.kind)
}

/// Returns the hint that a status carries.
#[must_use]
pub fn hint_of(status: &Status) -> Option<String> {
    status.get_error_details().error_info()?.metadata.get(HINT).cloned()
}

/// Says whether a status tells that nothing was proposed.
#[must_use]
pub fn left_nothing(status: &Status) -> bool {
    let details = status.get_error_details();
    let said = details.error_info().and_then(|info| info.metadata.get(EFFECT));
    said.is_some_and(|said| said == NONE)
}

/// Makes a status of a kind, a message and a hint.
#[must_use]
pub fn status(kind: ErrorKind, message: impl Into<String>, hint: Option<String>) -> Status {
    status_with(kind, message, hint.map(|hint| (HINT, hint)))
}

/// Makes a status of a kind and a message that says more in its metadata.
#[must_use]
pub fn status_with(
    kind: ErrorKind,
    message: impl Into<String>,
    metadata: impl IntoIterator<Item = (&'static str, String)>,
) -> Status {
    let row = row_of(kind);
    let metadata = metadata.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    let mut details = ErrorDetails::with_error_info(row.reason, DOMAIN, metadata_of(metadata));
    if row.retry_after.is_some() {
        details.set_retry_info(row.retry_after);
    }
    Status::with_error_details(row.code, message, details)
}

/// Returns a status of ours that says one thing more in its metadata.
#[must_use]
pub fn with_remark(status: &Status, key: &'static str, value: &str) -> Status {
    let mut details = status.get_error_details();
    if let Some(info) = details.error_info().cloned() {
        let mut metadata = info.metadata;
        metadata.insert(key.to_owned(), value.to_owned());
        details.set_error_info(info.reason, info.domain, metadata);
    }
    Status::with_error_details(status.code(), status.message(), details)
}

/// Returns what the client of a write without a number is told. Sent again it could take effect twice, so where nobody knows
/// whether it did, no time is named for that.
#[must_use]
pub fn of_unnumbered(status: &Status) -> Status {
    let kind = kind_of(status);
    if !is_ambiguous(kind) || left_nothing(status) {
        return status.clone();
    }
    let told = status.get_error_details().error_info().map(|info| info.metadata.clone());
    let mut metadata = told.unwrap_or_default();
    metadata.insert(EFFECT.to_owned(), UNKNOWN.to_owned());
    metadata.insert(
        HINT.to_owned(),
        "the write may have taken effect; check before you retry".to_owned(),
    );
    let details = ErrorDetails::with_error_info(row_of(kind).reason, DOMAIN, metadata);
    Status::with_error_details(status.code(), status.message(), details)
}

#[expect(
    clippy::disallowed_types,
    reason = "the type of tonic-types; its order is never looked at"
)]
fn metadata_of(pairs: Vec<(String, String)>) -> std::collections::HashMap<String, String> {
    pairs.into_iter().collect()
}

/// Makes the status of an engine's error. One that may pass at another node names the leader, if this node knows it.
#[must_use]
pub fn engine_status(node: &alluvium_engine::Node, error: &alluvium_engine::Error) -> Status {
    let kind = error.kind();
    if matches!(kind, ErrorKind::Internal | ErrorKind::Corrupt) {
        tracing::error!(error = %chain(error), "request failed");
    }
    if kind == ErrorKind::PermissionDenied {
        node.who().audit_denial(&chain(error));
    }
    let leads = |member: &alluvium_engine::Member| member.leads;
    let leader = (kind == ErrorKind::Unavailable)
        .then(|| node.members().into_iter().find(leads).map(|member| member.node));
    let leader = leader.flatten();
    let leader_url = leader.and_then(|leader| node.client_url(leader)).map(|url| (LEADER_URL, url));
    let leader = leader.map(|leader| (LEADER, leader.to_string())).into_iter().chain(leader_url);
    let hint = error.hint().map(|hint| (HINT, hint));
    let index = index_of(error).map(|index| (INDEX, index.to_string()));
    let sqlstate = error.sqlstate().map(|code| (SQLSTATE, code.to_owned()));
    let metadata = hint.into_iter().chain(leader).chain(remark(error)).chain(index).chain(sqlstate);
    status_with(kind, chain(error), metadata)
}

/// Returns the index that holds, where an error is that another one was named.
#[expect(clippy::wildcard_enum_match_arm, reason = "few errors are of an index")]
fn index_of(error: &alluvium_engine::Error) -> Option<LogIndex> {
    use alluvium_engine::Error;
    match error {
        Error::Rejected(Rejection::ExpectedIndex { actual, .. })
        | Error::WriteConflict { actual, .. } => Some(*actual),
        Error::IndexOutOfRange { high, .. } => Some(*high),
        Error::NotReached { applied, .. } => Some(*applied),
        _ => None,
    }
}

/// Returns what is known of an error beyond its reason.
#[expect(clippy::wildcard_enum_match_arm, reason = "the reasons of most errors have one meaning")]
fn remark(error: &alluvium_engine::Error) -> Option<(&'static str, String)> {
    use alluvium_engine::Error;
    let (key, value) = match error {
        error if error.is_before_the_log() => (EFFECT, NONE),
        Error::Rejected(Rejection::SessionExpired { .. }) => (CAUSE, "session-expired"),
        Error::Rejected(Rejection::SequenceTooOld { .. }) => (CAUSE, "sequence-too-old"),
        error if error.kind() == ErrorKind::OutOfRange => (CAUSE, "index"),
        _ => return None,
    };
    Some((key, value.to_owned()))
}

/// Makes the status of rows that are not readable.
#[must_use]
pub fn rows_status(error: &alluvium_rows::Error) -> Status {
    status(error.kind(), chain(error), None)
}

/// Makes the status of text that is no rows of its dataset.
#[must_use]
pub fn ingest_status(error: &alluvium_ingest::Error) -> Status {
    let (place, column) = error.place();
    let [line, row, in_column] = PLACE;
    let place = place.map(|place| match place {
        Location::Line(number) => (line, number.to_string()),
        Location::Row(number) => (row, number.to_string()),
    });
    let column = column.map(|column| (in_column, column.to_owned()));
    let hint = error.hint().map(|hint| (HINT, hint));
    status_with(error.kind(), chain(error), hint.into_iter().chain(place).chain(column))
}

/// Returns a message with its causes, without saying one twice.
#[must_use]
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        next = cause.source();
    }
    text
}

const PAGE_START: &str = "\
# Errors

Every error has a kind, which is the same in all protocols. This page is generated from
`crates/server/src/failures.rs`.

| reason | gRPC | HTTP | SQLSTATE | retry | what to conclude |
|---|---|---|---|---|---|
";

const PAGE_END: &str = r#"
## Unknown outcomes

After `UNAVAILABLE`, `DEADLINE`, `CORRUPT`, `INTERNAL` or a broken connection, a write may or may
not have taken effect. Within a session, retry with the same sequence number until you get a
response: the write takes effect once, and a retry returns the first response. The CLI does this for
appends, upserts and tombstones, and reports when it stops retrying with the outcome still unknown.

## Error format

| interface | format |
|---|---|
| gRPC | `google.rpc.ErrorInfo` with the domain `alluvium`, the kind as its reason, and the details as metadata; also `google.rpc.RetryInfo` if a retry is safe |
| HTTP | [problem details](http.md#errors), with the details as fields |
| PostgreSQL | the SQLSTATE above or a more specific one, and the hint |
| CLI | message, detail and hint; in JSON, `{"error": {"kind", "message", "hint", "ambiguous"}}` |

An error may have these details:

- `hint`: what to do next.
- `sqlstate`: in gRPC, a more specific SQLSTATE than that of the kind.
- `leader`: with `UNAVAILABLE`, the leader's node ID, for a client that can reach the leader when
  this node cannot. gRPC adds `leader-url` if the leader's client URL is known.
- `effect`: `none` if this attempt proposed nothing; `settled` if the log rejected the sequence
  number, so that no attempt can take effect; `unknown` if a write without a session may have taken
  effect, so check before you retry.
- `cause`: with `OUT_OF_RANGE`, one of `session-expired`, `sequence-too-old`, `index` or `answered`.
  `answered` means that the write took effect, but its response cannot be reproduced.
- `index`: the actual index, if the request named a different one; with `answered`, the index at
  which the write took effect.
- `line` or `row` (counted from 1) and `column`: the position of an error in the input.
"#;

/// Generates `docs/reference/errors.md`.
#[must_use]
pub fn page() -> String {
    let mut page = String::from(PAGE_START);
    for row in &TABLE {
        let retry = match row.retry_after {
            Some(after) => format!("after {} ms, same session and sequence", after.as_millis()),
            None => "no".to_owned(),
        };
        let Row { reason, code, http, sqlstate, advice, .. } = row;
        page.push_str(&format!(
            "| `{reason}` | {code:?} | {http} | {sqlstate} | {retry} | {advice} |\n"
        ));
    }
    page + PAGE_END
}

/// Says whether a write that failed with this kind may still have happened.
#[must_use]
pub fn is_ambiguous(kind: ErrorKind) -> bool {
    match kind {
        // Damage may have been met after the proposal.
        ErrorKind::Unavailable
        | ErrorKind::DeadlineExceeded
        | ErrorKind::Corrupt
        | ErrorKind::Internal => true,
        ErrorKind::InvalidArgument
        | ErrorKind::NotFound
        | ErrorKind::Conflict
        | ErrorKind::Precondition
        | ErrorKind::Unauthenticated
        | ErrorKind::PermissionDenied
        | ErrorKind::ResourceExhausted
        | ErrorKind::StorageFull
        | ErrorKind::OutOfRange => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lists every kind; a new one breaks the build here.
    fn all() -> Vec<ErrorKind> {
        TABLE.iter().map(|row| row.kind).inspect(|kind| _ = is_ambiguous(*kind)).collect()
    }

    #[test]
    fn every_kind_survives_the_way_through_a_status() {
        assert_eq!(all().len(), 13);
        for kind in all() {
            let made = status(kind, "message", Some("do this".to_owned()));
            assert_eq!(kind_of(&made), kind);
            assert_eq!(hint_of(&made).as_deref(), Some("do this"));
            assert_eq!(made.code(), row_of(kind).code);
            let retry = made.get_error_details().retry_info().and_then(|info| info.retry_delay);
            assert_eq!(retry, row_of(kind).retry_after);
        }
    }

    #[test]
    fn what_is_known_beyond_the_reason_is_said() {
        use alluvium_engine::Error;
        use alluvium_types::{LogIndex, SessionId};
        let session = SessionId(7);
        let said = |error: Error| remark(&error).map(|(key, value)| format!("{key}={value}"));
        let expired = Error::Rejected(Rejection::SessionExpired { session });
        assert_eq!(said(expired).as_deref(), Some("cause=session-expired"));
        let (index, low, high) = (LogIndex(1), LogIndex(5), LogIndex(9));
        let early = Error::IndexOutOfRange { index, low, high };
        assert_eq!(said(early).as_deref(), Some("cause=index"));
        assert_eq!(said(Error::NoPeerPort), None);
    }

    #[test]
    fn a_write_without_a_number_is_not_to_be_sent_again_when_it_may_have_happened() {
        for kind in all() {
            let told = of_unnumbered(&status(kind, "message", None));
            let details = told.get_error_details();
            assert_eq!(kind_of(&told), kind);
            assert!(details.retry_info().is_none(), "{kind:?}");
            let effect = details.error_info().and_then(|info| info.metadata.get(EFFECT));
            let expected = is_ambiguous(kind).then_some(UNKNOWN);
            assert_eq!(effect.map(String::as_str), expected, "{kind:?}");
        }
        let nothing = [(EFFECT, NONE.to_owned())];
        let nothing = of_unnumbered(&status_with(ErrorKind::Unavailable, "message", nothing));
        let details = nothing.get_error_details();
        assert_eq!(details.retry_info().and_then(|info| info.retry_delay), SOON);
    }

    #[test]
    fn only_what_may_have_happened_is_retried() {
        for row in &TABLE {
            let is_retried = row.retry_after.is_some();
            assert!(!is_retried || is_ambiguous(row.kind), "{:?}", row.kind);
        }
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a page under version control")]
    fn the_page_is_what_the_table_says() {
        // Read at run time: two checkouts that share a target directory share this program.
        let own = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo says where the crate is");
        let path = std::path::Path::new(&own).join("../../docs/reference/errors.md");
        if std::env::var_os("ALLUVIUM_WRITE_PAGES").is_some() {
            std::fs::write(&path, page()).expect("write the page");
        }
        let committed = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            committed == page(),
            "docs/reference/errors.md is stale: rerun with ALLUVIUM_WRITE_PAGES=1"
        );
    }
}
