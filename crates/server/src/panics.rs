//! Containment of a panic in a request handler or in the body that it streams.
//!
//! The client gets an `INTERNAL` error instead of a reset connection, and the panic is reported so
//! that it raises an alarm.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};

use alluvium_types::ErrorKind;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::FutureExt;
use http_body::{Body as HttpBody, Frame, SizeHint};
use tonic::Status;

use crate::failures::status;

/// Runs a handler, and calls `report` if it or the body of its response panics.
pub(crate) async fn contain(
    handler: impl Future<Output = Response>,
    report: impl Fn() + Send + Unpin + 'static,
) -> Result<Response, Status> {
    match AssertUnwindSafe(handler).catch_unwind().await {
        Ok(response) => Ok(response.map(|inner| Body::new(Contained { inner, report }))),
        Err(_panic) => {
            report();
            Err(internal_error())
        }
    }
}

fn internal_error() -> Status {
    let hint = "this is a bug; report it with the server's log".to_owned();
    status(ErrorKind::Internal, "the request handler panicked", Some(hint))
}

/// A response body that ends with an error if producing it panics.
struct Contained<F> {
    inner: Body,
    report: F,
}

impl<F: Fn() + Unpin> HttpBody for Contained<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let poll = || Pin::new(&mut self.inner).poll_frame(context);
        catch_unwind(AssertUnwindSafe(poll)).unwrap_or_else(|_panic| {
            (self.report)();
            self.inner = Body::empty();
            Poll::Ready(Some(Err(axum::Error::new(internal_error()))))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use axum::body::to_bytes;
    use futures::stream;

    use super::*;

    /// Returns the body or the error that a client gets, and how many panics were reported.
    async fn run(handler: impl Future<Output = Response>) -> (Result<Bytes, String>, u64) {
        let reports = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&reports);
        let report = move || {
            counter.fetch_add(1, Ordering::Relaxed);
        };
        let result = match contain(handler, report).await {
            Ok(response) => to_bytes(response.into_body(), 100).await.map_err(|it| it.to_string()),
            Err(status) => Err(status.to_string()),
        };
        (result, reports.load(Ordering::Relaxed))
    }

    #[tokio::test]
    async fn a_panic_in_a_handler_or_its_body_is_reported_and_becomes_an_error() {
        let intact = run(async { Response::new(Body::from("rows")) }).await;
        assert_eq!(intact, (Ok(Bytes::from_static(b"rows")), 0));
        let failed = (Err(internal_error().to_string()), 1);
        assert_eq!(run(async { panic!("injected") }).await, failed);
        let chunks =
            stream::poll_fn(|_| -> Poll<Option<Result<Bytes, Status>>> { panic!("injected") });
        assert_eq!(run(async { Response::new(Body::from_stream(chunks)) }).await, failed);
    }
}
