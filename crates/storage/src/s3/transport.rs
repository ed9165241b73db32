//! The HTTP layer below every S3 request: retries, and the cleanup of responses.
//!
//! Every request of the client is safe to repeat. A repeated put-if-absent may find its own object,
//! which its callers must tolerate anyway, because a store can fail after it has written.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use alluvium_stdx::Prng;
use async_trait::async_trait;
use bytes::Bytes;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::{ClientOptions, Result};
use tokio::time::Instant;

use super::status::{is_cut_off, is_retryable};
use super::{listing, multipart, xml};
use crate::bucket::TOKEN_HEADER;
use crate::limits::{
    ANSWER_MAX, S3_BACKOFF_FIRST, S3_BACKOFF_MAX, S3_QUICK_RETRIES, S3_RETRY_TIME,
};
use crate::patience;
use crate::retry::RetryPolicy;

const BACKOFF: RetryPolicy = RetryPolicy::new(1, S3_BACKOFF_FIRST, S3_BACKOFF_MAX);

/// Marks a read whose body is streamed. Its sender continues it in smaller ranges if it is cut off.
#[derive(Debug, Clone, Copy)]
pub(super) struct Resumable;

#[derive(Debug)]
pub(super) struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        let (has_responded, outage) = Default::default();
        Ok(HttpClient::new(Transport { client, has_responded, outage }))
    }
}

#[derive(Debug)]
struct Transport {
    client: HttpClient,
    /// The address of a store that has never responded is probably wrong.
    has_responded: AtomicBool,
    outage: Mutex<Option<Outage>>,
}

/// Failures with no success between them. Requests share it, so that an operation of several
/// requests waits for a store only once.
#[derive(Debug, Clone, Copy)]
struct Outage {
    first_failure: Instant,
    last_failure: Instant,
}

impl Transport {
    /// Sends a request once. The body of the response is read here unless it is streamed, so that a
    /// failure within it is retried too. Also returns whether another attempt may end differently.
    async fn attempt(&self, request: &HttpRequest) -> Result<(HttpResponse, bool), HttpError> {
        let response = self.client.execute(request.clone()).await?;
        self.has_responded.store(true, Ordering::Relaxed);
        let status = response.status();
        if status.is_success() && is_resumable(request) {
            return Ok((response, false));
        }
        let (head, body) = response.into_parts();
        let mut body = body.bytes().await?;
        // S3 reports the late failure of a copy or of a multipart upload with status 200.
        let has_failed = !status.is_success() || (request.method() != "GET" && is_error(&body));
        let is_transient = match status.as_u16() {
            200 => has_failed,
            // Another request for the same key is in progress.
            409 => true,
            code => is_retryable(code),
        };
        if has_failed {
            body = without_token(request, body);
        } else if listing::is_requested(request) {
            body = listing::without_foreign_keys(body);
        }
        Ok((HttpResponse::from_parts(head, body.into()), is_transient))
    }

    /// Records a failure, and returns how long the store has been failing.
    fn note_failure(&self) -> Duration {
        let (now, mut outage) = (Instant::now(), self.outage());
        let current = outage.filter(|it| now - it.last_failure < S3_RETRY_TIME);
        let first_failure = current.map_or(now, |it| it.first_failure);
        *outage = Some(Outage { first_failure, last_failure: now });
        now - first_failure
    }

    fn outage(&self) -> std::sync::MutexGuard<'_, Option<Outage>> {
        self.outage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        multipart::add_condition(&mut request);
        let (begun, retry_time, mut attempts) = (Instant::now(), patience::retry_time(), 0);
        loop {
            let outcome = match self.attempt(&request).await {
                Ok((response, false)) => {
                    *self.outage() = None;
                    return Ok(response);
                }
                Err(error) if is_resumable(&request) && is_cut_off(&error) => return Err(error),
                failed => failed.map(|(response, _)| response),
            };
            attempts += 1;
            let pause = BACKOFF.pause(attempts, &mut Prng::from_machine());
            let waited = self.note_failure().max(begun.elapsed()) + pause;
            let is_quick = attempts <= S3_QUICK_RETRIES && begun.elapsed() < ANSWER_MAX;
            if !(is_quick || self.has_responded.load(Ordering::Relaxed) && waited < retry_time) {
                return outcome;
            }
            let status = outcome.as_ref().ok().map(|it| it.status().as_u16());
            tracing::debug!(status, attempts, "an S3 request failed, will try again");
            crate::time::sleep(pause).await;
        }
    }
}

fn is_resumable(request: &HttpRequest) -> bool {
    request.extensions().get::<Resumable>().is_some()
}

fn is_error(body: &[u8]) -> bool {
    let body = String::from_utf8_lossy(body);
    !body.contains("<DeleteResult")
        && xml::text(&body, "Code")
            .is_some_and(|code| code == "InternalError" || code == "SlowDown")
}

/// Reduces an error to its code and message if the request has a session token. A store that
/// rejects a request repeats it, also in hexadecimal.
fn without_token(request: &HttpRequest, body: Bytes) -> Bytes {
    let Some(token) = request.headers().get(TOKEN_HEADER) else { return body };
    let (token, body) = (String::from_utf8_lossy(token.as_bytes()), String::from_utf8_lossy(&body));
    let element = |name: &str| {
        let text = xml::text(&body, name)?.replace(token.as_ref(), "[redacted]");
        Some(format!("<{name}>{text}</{name}>"))
    };
    let kept = String::from_iter(["Code", "Message"].into_iter().filter_map(element));
    format!("<Error>{kept}</Error>").into()
}
