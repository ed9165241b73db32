//! Handlers for queries and sessions.
//!
//! A query that fails before its first rows returns an error response. A later failure aborts the
//! response, so that the client cannot mistake it for a complete result.

use alluvium_proto::v1;
use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode, Version};
use axum::response::Response;
use futures::{StreamExt, stream};

use super::call::Call;
use super::problem::Problem;
use super::query_types::{OpenSession, Query, Session};
use super::{HandlerResult, accept, answer, indexed};
use crate::answer::Answer;
use crate::formats::Format;

pub(super) async fn open_session(call: Call) -> HandlerResult {
    let OpenSession { ttl_ms } = call.document()?;
    let actor = call.caller()?.unwrap_or_default().actor;
    let opened = call.calls.open_session(v1::OpenSessionRequest { actor, ttl_ms }).await?;
    // A session's id is the index of its entry.
    let session = Session { session: opened.session_id, index: opened.session_id };
    Ok(answer(StatusCode::CREATED, session.index, &session))
}

pub(super) async fn query(call: Call) -> HandlerResult {
    let format = result_format(&call)?;
    let query: Query = call.document()?;
    streamed(call.calls.query(query.into(), call.limit).await?, format).await
}

/// Returns the format in which the client accepts a streamed result.
pub(super) fn result_format(call: &Call) -> Result<Format, Problem> {
    if call.parts.version < Version::HTTP_11 {
        let detail =
            "queries are not supported over HTTP/1.0, which cannot signal a truncated result";
        let hint = Some("use HTTP/1.1 or HTTP/2, also between a proxy and this server");
        return Err(Problem::of_request(StatusCode::HTTP_VERSION_NOT_SUPPORTED, detail, hint));
    }
    accept::wanted(&call.parts.headers)
}

/// Streams a result, once its first rows have arrived.
pub(super) async fn streamed(begun: Answer, format: Format) -> HandlerResult {
    let index = begun.index();
    let mut pieces = begun.pieces(format)?;
    let (head, first) = (pieces.next().await, pieces.next().await);
    let mut early = Vec::new();
    for piece in [head, first].into_iter().flatten() {
        early.push(Ok(piece?));
    }
    let mut response = Response::new(Body::from_stream(stream::iter(early).chain(pieces)));
    let media_type = HeaderValue::from_static(format.media_type());
    response.headers_mut().insert(CONTENT_TYPE, media_type);
    Ok(indexed(response, index))
}
