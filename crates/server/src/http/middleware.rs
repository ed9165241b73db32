//! Middleware for every HTTP request: origin and host checks, request IDs, panic containment and
//! common response headers.

use alluvium_listen::OpenCall;
use alluvium_stdx::Prng;
use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_TYPE, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Version};
use axum::middleware::Next;
use axum::response::Response;
use futures::StreamExt as _;
use tonic::Status;
use tracing::Instrument as _;

use super::AppState;
use super::call::{INDEX, REQUEST_ID};
use super::problem::Problem;
use crate::limits::{LAST_WORDS, REQUEST_ID_CHARS_MAX};
use crate::panics::contain;
use crate::transport::whole;

/// Lets a request in, and finishes its answer.
pub(super) async fn enter(State(state): State<AppState>, request: Request, next: Next) -> Response {
    if is_grpc(request.headers()) {
        // A call of a service that is not here. Its client understands no other answer.
        return Status::unimplemented("").into_http::<Body>();
    }
    let open = OpenCall::of(request.extensions());
    let id = request_id(request.headers());
    let span = tracing::info_span!("http", request_id = %id);
    let answered = match state.origins.refusal(&request) {
        Some(refusal) => Err(Problem::from(refusal)),
        None => {
            // The transport of HTTP/1 tells a handler itself when a request was cut off.
            let request = match request.version() == Version::HTTP_2 {
                true => request.map(|body| Body::new(whole(body))),
                false => request,
            };
            let node = state.gate.node().clone();
            let handler = next.run(request).instrument(span);
            contain(handler, move || node.report_panic("http")).await.map_err(Problem::from)
        }
    };
    let mut response = match answered {
        Ok(mut response) => match response.extensions_mut().remove::<Problem>() {
            Some(problem) => problem.render(&id),
            None => response,
        },
        Err(problem) => problem.render(&id),
    };
    let is_unknown = response.status() == StatusCode::UNAUTHORIZED;
    let headers = response.headers_mut();
    if is_unknown {
        // What a browser or a library needs to ask its user.
        let schemes = HeaderValue::from_static("Basic realm=\"alluvium\", Bearer");
        headers.insert(WWW_AUTHENTICATE, schemes);
    }
    headers.insert(REQUEST_ID, HeaderValue::from_str(&id).expect("it was checked, or drawn"));
    headers.entry(INDEX).or_insert_with(|| HeaderValue::from(state.gate.node().applied().0));
    // What is true at an index is old at the next, and what a dataset holds is no page for a browser.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    let response = response.map(flush_before_error);
    match open {
        Some(open) => open.until_sent(response).map(Body::new),
        None => response,
    }
}

/// Removes the wildcard and the refused encodings from `Accept-Encoding`. A response is compressed
/// only in a named encoding, and a write that has committed never gets the status 406.
pub(super) async fn keep_named_encodings(mut request: Request) -> Request {
    let is_kept = |entry: &&str| {
        let (name, weight) = entry.split_once(';').unwrap_or((entry, ""));
        let weight = weight.split_once('=').and_then(|(_, it)| it.trim().parse::<f32>().ok());
        name.trim() != "*" && weight != Some(0.0)
    };
    let headers = request.headers_mut();
    let values = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|it| it.to_str().ok());
    let kept = Vec::from_iter(values.flat_map(|it| it.split(',')).filter(is_kept)).join(",");
    headers.insert(ACCEPT_ENCODING, kept.try_into().expect("these are parts of header values"));
    request
}

/// Delays the error of a streamed body, because the transport then discards what it has buffered,
/// the status line included. This must wrap the compression, which can absorb a pause.
fn flush_before_error(body: Body) -> Body {
    if body.size_hint().exact().is_some() {
        return body;
    }
    Body::from_stream(body.into_data_stream().then(|chunk| async move {
        if chunk.is_err() {
            // HTTP/1 flushes when the body is pending. A timer alone may expire before it is polled.
            tokio::task::yield_now().await;
            // HTTP/2 flushes in another task.
            tokio::time::sleep(LAST_WORDS).await;
        }
        chunk
    }))
}

pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    let media_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    media_type.is_some_and(|media_type| media_type.starts_with("application/grpc"))
}

/// Returns the id that the client gave its request, or draws one.
pub(super) fn request_id(headers: &HeaderMap) -> String {
    let given = headers.get(REQUEST_ID).and_then(|value| value.to_str().ok());
    let is_id = |id: &&str| {
        (1..=REQUEST_ID_CHARS_MAX).contains(&id.len())
            && id.bytes().all(|byte| byte.is_ascii_graphic())
    };
    given
        .filter(is_id)
        .map_or_else(|| format!("{:016x}", Prng::from_machine().next_u64()), str::to_owned)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_body_is_pending_before_its_error() {
        let chunks = futures::stream::iter([Ok("rows"), Err("failed")]);
        let mut body = flush_before_error(Body::from_stream(chunks)).into_data_stream();
        assert!(matches!(body.next().now_or_never(), Some(Some(Ok(_)))));
        assert!(body.next().now_or_never().is_none());
        assert!(matches!(body.next().await, Some(Err(_))));
    }

    #[test]
    fn an_id_is_taken_when_it_can_stand_in_a_log() {
        let taken = |id: &str| {
            let headers = HeaderMap::from_iter([(
                REQUEST_ID.parse().expect("a name"),
                id.parse().expect("a value"),
            )]);
            request_id(&headers)
        };
        assert_eq!(taken("a-1"), "a-1");
        for bad in ["", "a b", &"x".repeat(REQUEST_ID_CHARS_MAX + 1)] {
            assert_eq!(taken(bad).len(), 16, "{bad:?}");
        }
        assert_ne!(taken(""), taken(""));
    }
}
