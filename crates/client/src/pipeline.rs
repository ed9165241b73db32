//! Sends frequent small appends to one node over a shared stream, instead of one RPC each.
//!
//! An occasional append uses `Append`, and so does every append to a server without the stream.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_proto::v1;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::call::{Attempt, AttemptError, until};
use crate::command;
use crate::limits::FOREVER;

/// How long a stream takes new appends. An idle client then holds nothing open.
const STREAM_LIFE: Duration = Duration::from_secs(1);

/// How long after a response the next append opens a stream. There it can share its log entry with
/// the appends of other clients.
const BUSY_WITHIN: Duration = Duration::from_millis(100);

type Reply = oneshot::Sender<Result<v1::WriteResponse, Status>>;

/// The small appends in flight to one node.
#[derive(Debug, Default)]
pub(crate) struct Pipeline {
    // Held to add or take an append, never across an await.
    state: Mutex<State>,
    /// Has one more reference for each append in flight.
    in_flight: Arc<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The stream that takes new appends, with its number.
    open: Option<(u64, mpsc::UnboundedSender<v1::PipelinedAppend>)>,
    /// By ID, with the number of the stream.
    waiting: BTreeMap<u64, (u64, Reply)>,
    last_id: u64,
    /// When an append last succeeded.
    written_at: Option<Instant>,
    is_unsupported: bool,
}

/// Makes one attempt of an append whose rows are one small message.
pub(crate) async fn append(
    to: Attempt,
    target: v1::AppendTarget,
    rows: Bytes,
) -> Result<v1::WriteResponse, AttemptError> {
    let (pipeline, _in_flight) = (Arc::clone(&to.pipeline), Arc::clone(&to.pipeline.in_flight));
    let written = send(to, target, rows).await;
    pipeline.state().written_at = written.is_ok().then(Instant::now);
    written
}

async fn send(
    to: Attempt,
    target: v1::AppendTarget,
    rows: Bytes,
) -> Result<v1::WriteResponse, AttemptError> {
    if let Some(replied) = enqueue(&to, &target, &rows) {
        let replied = replied.map(|reply| reply.unwrap_or_else(|_dropped| Err(ended())));
        match until(to.end, replied).await {
            Err(status) if status.code() == Code::Unimplemented => {}
            outcome => return Ok(outcome?),
        }
    }
    let (_never_fails, failure) = oneshot::channel();
    command::append(to, target, stream::iter([rows]).boxed(), failure).await
}

#[expect(
    clippy::disallowed_methods,
    reason = "the task ends with its stream, and fails what waits"
)]
fn enqueue(
    to: &Attempt,
    target: &v1::AppendTarget,
    rows: &Bytes,
) -> Option<oneshot::Receiver<Result<v1::WriteResponse, Status>>> {
    let mut state = to.pipeline.state();
    let is_busy = state.open.is_some()
        || 2 < Arc::strong_count(&to.pipeline.in_flight)
        || state.written_at.is_some_and(|at| at.elapsed() < BUSY_WITHIN);
    if !is_busy || state.is_unsupported {
        return None;
    }
    state.last_id += 1;
    let id = state.last_id;
    let (number, sender) = state.open.get_or_insert_with(|| {
        let (sender, requests) = mpsc::unbounded();
        tokio::spawn(run(Attempt { end: Instant::now() + FOREVER, ..to.clone() }, id, requests));
        (id, sender)
    });
    let left = to.end.saturating_duration_since(Instant::now()).as_millis();
    let request = v1::PipelinedAppend {
        id,
        target: Some(target.clone()),
        arrow_stream: rows.clone(),
        timeout_ms: u64::try_from(left).ok(),
    };
    // If the stream has failed, its task gives this append the reason too.
    sender.unbounded_send(request).unwrap_or(());
    let (number, (reply, replied)) = (*number, oneshot::channel());
    state.waiting.insert(id, (number, reply));
    Some(replied)
}

/// Runs a stream until the server ends it, and fails the appends that it has not answered.
async fn run(to: Attempt, number: u64, requests: mpsc::UnboundedReceiver<v1::PipelinedAppend>) {
    let receive = async {
        let mut lake = to.lake.clone();
        let mut results = lake.append_pipelined(to.request(requests)).await?.into_inner();
        while let Some(v1::PipelinedResult { id, result }) = results.message().await? {
            let waiting = to.pipeline.state().waiting.remove(&id);
            if let Some((_, reply)) = waiting {
                // An error means that the caller has gone.
                drop(reply.send(outcome_of(result)));
            }
        }
        Ok(())
    };
    let close = async {
        tokio::time::sleep(STREAM_LIFE).await;
        to.pipeline.state().open.take_if(|(open, _)| *open == number);
        std::future::pending().await
    };
    let end: Result<(), Status> = tokio::select! {
        end = receive => end,
        never = close => never,
    };
    let failure = end.err().unwrap_or_else(ended);
    let mut state = to.pipeline.state();
    state.open.take_if(|(open, _)| *open == number);
    state.is_unsupported |= failure.code() == Code::Unimplemented;
    for (_, (_, reply)) in state.waiting.extract_if(.., |_, (of, _)| *of == number) {
        drop(reply.send(Err(failure.clone())));
    }
}

fn outcome_of(result: Option<v1::pipelined_result::Result>) -> Result<v1::WriteResponse, Status> {
    use v1::pipelined_result::Result::{Error, Written};
    match result {
        Some(Written(written)) => Ok(written),
        Some(Error(error)) => {
            Err(Status::with_details(error.code.into(), error.message, error.details))
        }
        None => Err(Status::internal("a pipelined result is empty")),
    }
}

fn ended() -> Status {
    Status::unavailable("the stream ended before the append was answered")
}

impl Pipeline {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
