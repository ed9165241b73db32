//! The span of a call: its name, and the kind of a server failure.
//!
//! It holds no content of requests or responses. A client error does not mark it as failed.

use axum::http::HeaderMap;
use tonic::{Code, Status};
use tracing::Span;

use crate::access::Needs;
use crate::admin::WATCH_STATUS;
use crate::failures;

/// Asked by a monitor, as the calls are that need nothing.
const METRICS: &str = "GET /metrics";

/// Says whether a call gets a trace: not one that comes by itself every few seconds.
fn is_traced(call: &str, needs: Needs) -> bool {
    needs != Needs::Nothing && call != METRICS && call != WATCH_STATUS
}

/// Begins the span of a call, by its name in the table of who may ask what.
pub(crate) fn begun(call: &str, needs: Needs, headers: &HeaderMap) -> Span {
    match is_traced(call, needs) {
        true => alluvium_trace::received(call.trim_start_matches('/'), headers),
        false => Span::none(),
    }
}

/// Notes in the span of a call how it was refused, if that is this server's failure.
pub(crate) fn refused(span: &Span, refusal: &Status) {
    if span.is_disabled() || refusal.code() == Code::Ok {
        return;
    }
    let kind = failures::kind_of(refusal);
    if 500 <= failures::row_of(kind).http {
        alluvium_trace::failed(span, kind.name());
    }
}
