//! Runs a query on the query threads, and forwards its batches to the caller.
//!
//! An operator may not yield for a long time, so it never runs on the caller's thread. A stream
//! that ends without an error is complete.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::future::{Either, select};
use futures::{FutureExt, StreamExt, stream};
use tokio::sync::{mpsc, oneshot};

use alluvium_scan::request::unless_abandoned;
use alluvium_semantics::cancellation::{CancelFlag, CancelOnDrop};
use alluvium_semantics::error::Error;
use alluvium_stdx::Spawner;

use crate::exec::slot::Slot;

/// Batches that wait for their reader; the query waits when there are as many.
const BATCHES_AHEAD: usize = 2;

enum Message {
    Batch(PlanResult<RecordBatch>),
    End,
}

/// The reader wants rows.
struct FirstPoll;

/// Starts a query in a task of its own; it reads nothing before the stream is asked for rows. Dropping the stream
/// stops it.
///
/// Who plans says the columns of the answer by `planned`: operators start tasks of their own by then, which may keep all threads
/// for as long as they work, so that the task that waits for the plan would say it late.
pub(crate) async fn start<F>(
    spawner: &dyn Spawner,
    stop: CancelFlag,
    planned: oneshot::Receiver<SchemaRef>,
    started: F,
) -> Result<SendableRecordBatchStream, Error>
where
    F: Future<Output = Result<(SchemaRef, Slot), Error>> + Send + 'static,
{
    let guard = CancelOnDrop(stop);
    let (mut tell, mut told) = oneshot::channel();
    let (sender, mut receiver) = mpsc::channel(BATCHES_AHEAD);
    let (ask, asked) = oneshot::channel();
    let work = async move {
        match unless_abandoned(started, &mut tell).await {
            // It may have waited for memory still, which others get instead.
            None => {}
            Some(Err(error)) => drop(tell.send(Err(error))),
            Some(Ok((schema, mut batches))) => {
                // An error means that the reader has gone.
                let has_reader = tell.send(Ok(schema)).is_ok();
                if has_reader && batches.await_reader(asked).await.is_ok() {
                    forward(batches, &sender).await;
                }
            }
        }
    };
    spawner.task("query", work.boxed());
    let schema = match planned.await {
        Ok(schema) => schema,
        // There is no plan: the task says why.
        Err(_unplanned) => (&mut told).await.map_err(|_gone| lost_query())??,
    };
    let mut ask = Some(ask);
    let batches = stream::poll_fn(move |context| {
        // The task takes who drops these for one that has gone.
        let _held = (&guard, &told);
        if let Some(ask) = ask.take() {
            // An error means that the task was lost, which the channel tells too.
            drop(ask.send(FirstPoll));
        }
        receiver.poll_recv(context).map(|handed| match handed {
            Some(Message::Batch(batch)) => Some(batch),
            Some(Message::End) => None,
            None => Some(Err(lost())),
        })
    });
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches.fuse())))
}

/// Runs work that belongs to a query in a task of its own.
pub(crate) async fn run<T, F>(spawner: &dyn Spawner, work: F) -> Result<T, Error>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Error>> + Send + 'static,
{
    let (mut tell, told) = oneshot::channel();
    let work = async move {
        if let Some(done) = unless_abandoned(work, &mut tell).await {
            drop(tell.send(done));
        }
    };
    spawner.task("query", work.boxed());
    told.await.map_err(|_gone| lost_query())?
}

async fn forward(mut batches: Slot, sender: &mpsc::Sender<Message>) {
    loop {
        let next = {
            let gone = std::pin::pin!(sender.closed());
            // A bug of an operator must not look like a server that went away.
            let next = std::pin::pin!(AssertUnwindSafe(batches.next()).catch_unwind());
            match select(next, gone).await {
                Either::Left((next, _)) => next.unwrap_or_else(|_panic| Some(Err(lost()))),
                Either::Right(((), _)) => return,
            }
        };
        let is_last = next.as_ref().is_none_or(Result::is_err);
        let handed = next.map_or(Message::End, Message::Batch);
        if batches.await_reader(sender.send(handed)).await.is_err() {
            return;
        }
        if is_last {
            // After an error nothing follows; its reader takes no more.
            return;
        }
    }
}

fn lost() -> DataFusionError {
    DataFusionError::Internal("the query task ended without a result".to_owned())
}

fn lost_query() -> Error {
    Error::Internal { source: Arc::new(lost()) }
}
