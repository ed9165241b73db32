//! Parsing of a request's headers, query parameters and JSON body.
//!
//! Unknown parameters and fields are errors: ignoring a misspelled one would change the request.

use std::time::Duration;

use alluvium_proto::v1;
use alluvium_types::ErrorKind;
use axum::Json;
use axum::extract::Query;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use tonic::Status;

use super::accept;
use super::bodies::Received;
use super::problem::Problem;
use crate::calls::Calls;
use crate::change_feed::Feeds;
use crate::failures::{chain, status};

/// Who calls, for the log.
pub(crate) const ACTOR: &str = "alluvium-actor";
/// The session and the number of a command, as `7/3`.
pub(crate) const SESSION: &str = "alluvium-session";
/// How many milliseconds a call may take.
pub(crate) const TIMEOUT_MS: &str = "alluvium-timeout-ms";
/// The index of an answer.
pub(crate) const INDEX: &str = "alluvium-index";
/// The id of a request.
pub(crate) const REQUEST_ID: &str = "x-request-id";

/// A request whose body has come.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) calls: Calls,
    pub(crate) feeds: Feeds,
    pub(crate) parts: Parts,
    /// The dataset or bucket that the path names.
    pub(crate) named: String,
    /// The object that the path names behind that.
    pub(crate) key: String,
    pub(crate) body: Received,
    pub(crate) limit: Duration,
}

impl Call {
    /// Returns who calls, under which number and on which condition.
    pub(crate) fn caller(&self) -> Result<Option<v1::Caller>, Status> {
        let headers = &self.parts.headers;
        let actor = one(headers, ACTOR)?.unwrap_or_default().to_owned();
        let session = match one(headers, SESSION)? {
            Some(text) => Some(session_of(text)?),
            None => None,
        };
        Ok(Some(v1::Caller { actor, session, expected_index: expected_index(headers)? }))
    }

    /// Returns the parameters of the address.
    pub(crate) fn parameters<T: DeserializeOwned>(&self) -> Result<T, Status> {
        self.parameters_without(&[])
    }

    /// Returns the query parameters other than those with these names.
    pub(crate) fn parameters_without<T: DeserializeOwned>(
        &self,
        names: &[&str],
    ) -> Result<T, Status> {
        let pairs = self.parts.uri.query().unwrap_or_default().split('&');
        let kept =
            pairs.filter(|pair| !names.contains(&pair.split('=').next().unwrap_or_default()));
        let uri = format!("/?{}", kept.collect::<Vec<_>>().join("&")).parse();
        let uri = uri.map_err(|error| misuse(format!("invalid query parameters: {error}")))?;
        let Query(parameters) = Query::try_from_uri(&uri).map_err(|error| {
            let cause = std::error::Error::source(&error).map(chain);
            misuse(format!("invalid query parameters: {}", cause.unwrap_or_default()))
        })?;
        Ok(parameters)
    }

    /// Returns the body as a JSON document; no body is an empty one.
    pub(crate) fn document<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        let bytes: &[u8] = match (accept::sent(&self.parts.headers).as_deref(), &*self.body.bytes) {
            // Some clients say the type of a body that they do not send.
            (Some("application/json") | None, b"") => b"{}",
            (Some("application/json"), bytes) => bytes,
            (sent, _) => return Err(other_type(sent, &["application/json"])),
        };
        let Json(document) = Json::from_bytes(bytes).map_err(|error| {
            let cause = std::error::Error::source(&error).map(chain);
            misuse(format!("invalid request body: {}", cause.unwrap_or_default()))
        })?;
        Ok(document)
    }

    pub(crate) fn bytes(&self) -> Bytes {
        self.body.bytes.clone()
    }
}

/// Refuses a body of another type than a call takes.
pub(super) fn other_type(sent: Option<&str>, known: &[&str]) -> Problem {
    let detail = match sent {
        Some(sent) => format!("unsupported Content-Type {sent:?}"),
        None => "missing Content-Type header".to_owned(),
    };
    let hint = format!("send Content-Type: {}", known.join(" or "));
    Problem::of_request(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail, Some(&hint))
}

/// Returns how long a call may take by its header.
pub(super) fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, Status> {
    let Some(text) = one(headers, TIMEOUT_MS)? else { return Ok(None) };
    let ms = number(text).filter(|ms| *ms != 0).ok_or_else(|| {
        misuse(format!("invalid {TIMEOUT_MS} header {text:?}: expected a positive integer"))
    })?;
    Ok(Some(Duration::from_millis(ms)))
}

fn misuse(message: String) -> Status {
    status(ErrorKind::InvalidArgument, message, None)
}

/// Returns the only value of a header.
pub(super) fn one<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, Status> {
    let mut values = headers.get_all(name).iter();
    let value = values.next();
    if values.next().is_some() {
        return Err(misuse(format!("duplicate {name} header")));
    }
    let text = value.map(|value| std::str::from_utf8(value.as_bytes()));
    text.transpose().map_err(|_invalid| misuse(format!("the {name} header is not valid UTF-8")))
}

/// Reads digits and nothing else: `parse` would take a sign.
fn number(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

pub(super) fn session_of(text: &str) -> Result<v1::Session, Status> {
    let parts =
        text.split_once('/').and_then(|(id, sequence)| Some((number(id)?, number(sequence)?)));
    let (id, sequence) = parts.ok_or_else(|| {
        let message = format!("invalid {SESSION} header {text:?}: expected SESSION/SEQUENCE");
        let hint = "use the ID from POST /sessions and a sequence number from 1, such as 7/1";
        status(ErrorKind::InvalidArgument, message, Some(hint.to_owned()))
    })?;
    Ok(v1::Session { id, sequence })
}

/// Returns at which index the dataset must last have changed; zero when there must be none.
pub(super) fn expected_index(headers: &HeaderMap) -> Result<Option<u64>, Status> {
    match (one(headers, IF_MATCH.as_str())?, one(headers, IF_NONE_MATCH.as_str())?) {
        (None, None) => Ok(None),
        (None, Some("*")) => Ok(Some(0)),
        (Some(text), None) => {
            let index = text.strip_prefix('"').and_then(|text| text.strip_suffix('"'));
            let index = number(index.unwrap_or(text)).ok_or_else(|| {
                let message = format!("invalid If-Match header {text:?}: expected a log index");
                let hint = "use the table's changed_at in quotes, such as \"17\"";
                status(ErrorKind::InvalidArgument, message, Some(hint.to_owned()))
            })?;
            Ok(Some(index))
        }
        (_, Some(_)) => {
            Err(misuse("If-None-Match must be * and cannot be combined with If-Match".to_owned()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let pairs = pairs.iter().map(|(name, value)| {
            (
                name.parse::<axum::http::HeaderName>().expect("a name"),
                value.parse().expect("a value"),
            )
        });
        pairs.collect()
    }

    #[test]
    fn a_condition_is_an_index_or_that_there_is_none() {
        let read = |pairs: &[(&'static str, &str)]| expected_index(&headers(pairs)).ok();
        assert_eq!(read(&[]), Some(None));
        assert_eq!(read(&[("if-match", "\"17\"")]), Some(Some(17)));
        assert_eq!(read(&[("if-match", "17")]), Some(Some(17)));
        assert_eq!(read(&[("if-none-match", "*")]), Some(Some(0)));
        for bad in ["*", "W/\"17\"", "\"17\", \"18\"", "\"+17\"", "", "\""] {
            assert_eq!(read(&[("if-match", bad)]), None, "{bad:?}");
        }
        assert_eq!(read(&[("if-none-match", "\"17\"")]), None);
        assert_eq!(read(&[("if-match", "17"), ("if-none-match", "*")]), None);
    }

    #[test]
    fn a_session_is_two_numbers() {
        let read = |text: &str| session_of(text).ok().map(|session| (session.id, session.sequence));
        assert_eq!(read("7/3"), Some((7, 3)));
        for bad in ["", "7", "7/", "/3", "7/3/1", "+7/3", "7/ 3", "18446744073709551616/1"] {
            assert_eq!(read(bad), None, "{bad:?}");
        }
    }
}
