//! `AppendPipelined`: many independent appends on one stream.
//!
//! They run in a task, not in the response body: a client that reads slowly must not stall an entry
//! that other clients share.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use alluvium_proto::v1;
use alluvium_types::{ErrorKind, Role};
use axum::http::HeaderMap;
use futures::future::{self, BoxFuture, Shared};
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::mpsc;
use tonic::{Request, Status, Streaming};

use crate::access::{Gate, Needs};
use crate::calls::invalid;
use crate::failures::status;
use crate::limits::{PIPELINED_APPENDS_MAX, PIPELINED_BYTES_MAX};
use crate::{deadline, ingest};

pub(crate) type Results = BoxStream<'static, Result<v1::PipelinedResult, Status>>;

/// Starts to run a stream's appends. It stops reading at the stream's deadline or at a shutdown, and
/// answers every append that it has begun before it ends.
#[expect(clippy::disallowed_methods, reason = "the task ends with its stream, and reports a panic")]
pub(crate) fn start(
    gate: Gate,
    shutdown: Shared<BoxFuture<'static, ()>>,
    request: Request<Streaming<v1::PipelinedAppend>>,
) -> Results {
    let (metadata, _, requests) = request.into_parts();
    let end = future::select(shutdown, Box::pin(tokio::time::sleep(deadline::of(&metadata))));
    let headers = metadata.into_headers();
    let (sender, mut results) = mpsc::channel(PIPELINED_APPENDS_MAX);
    tokio::spawn(async move {
        let mut failure = None;
        let appends = requests.take_until(end).scan((), |(), request| {
            future::ready(request.map_err(|error| failure = Some(error)).ok())
        });
        let running = appends.for_each_concurrent(PIPELINED_APPENDS_MAX, |request| async {
            let result = result_of(request.id, append(&gate, &headers, request).await);
            // An error means that the client has gone.
            sender.send(Ok(result)).await.unwrap_or(());
        });
        if AssertUnwindSafe(running).catch_unwind().await.is_err() {
            gate.node().report_panic("grpc");
        } else if let Some(failure) = failure {
            sender.send(Err(failure)).await.unwrap_or(());
        }
    });
    stream::poll_fn(move |context| results.poll_recv(context)).boxed()
}

/// Authenticates again each time, so that a revoked token or role takes effect on the stream.
async fn append(
    gate: &Gate,
    headers: &HeaderMap,
    request: v1::PipelinedAppend,
) -> Result<v1::WriteResponse, Status> {
    let v1::PipelinedAppend { target, arrow_stream, timeout_ms, .. } = request;
    let target = target.ok_or_else(|| invalid("a pipelined append needs a target"))?;
    if PIPELINED_BYTES_MAX < arrow_stream.len() {
        let message =
            format!("a pipelined append exceeds the limit of {PIPELINED_BYTES_MAX} bytes");
        let hint = Some("send these rows with Append".to_owned());
        return Err(status(ErrorKind::ResourceExhausted, message, hint));
    }
    let work = async {
        let node = gate.admit(Needs::On(Role::Writer), headers).await?;
        ingest::append_combined(&node, target, &arrow_stream).await
    };
    deadline::until(deadline::within_limits(timeout_ms.map(Duration::from_millis)), work).await
}

fn result_of(id: u64, outcome: Result<v1::WriteResponse, Status>) -> v1::PipelinedResult {
    use v1::pipelined_result::Result::{Error, Written};
    let error = |status: Status| v1::PipelinedError {
        code: status.code().into(),
        message: status.message().to_owned(),
        details: status.details().to_vec().into(),
    };
    v1::PipelinedResult { id, result: Some(outcome.map_or_else(|it| Error(error(it)), Written)) }
}
