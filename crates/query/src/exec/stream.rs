//! The result stream of a query, with its timeout, row limit and cancellation.
//!
//! At the first error or at the end it drops the plan, and with it every task and spill file.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::SendableRecordBatchStream;
use futures::{Future, Stream, StreamExt};
use tokio::time::Sleep;

use alluvium_scan::activity::registry::Registration;
use alluvium_scan::metrics::DONE;
use alluvium_scan::request::Cancelled;
use alluvium_scan::stats::QueryStats;
use alluvium_semantics::error::Error;
use alluvium_types::LogIndex;

use super::error_mapping::from_datafusion;

/// A query's answer, batch by batch. Dropping it ends the query.
pub struct QueryStream {
    /// The columns.
    pub schema: SchemaRef,
    /// The index at which the answer is true.
    pub index: LogIndex,
    /// What it took.
    pub stats: Arc<QueryStats>,
    /// How long it may take, read or not.
    pub timeout: Duration,
    /// Whether its few rows are in memory already, so that it needs no file, thread or reservation.
    pub is_complete: bool,
    running: Option<Running>,
}

/// The parts of a query that has not ended.
pub(crate) struct Running {
    pub(crate) batches: SendableRecordBatchStream,
    pub(crate) limits: Limits,
    pub(crate) row_limit: Option<u64>,
    pub(crate) memory_bytes: usize,
    pub(crate) listed: Registration,
}

/// When to stop.
pub(crate) struct Limits {
    deadline: Pin<Box<Sleep>>,
    timeout_ms: u64,
    cancelled: Cancelled,
}

impl Limits {
    pub(crate) fn new(timeout: Duration, cancelled: Cancelled) -> Self {
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        Self { deadline: Box::pin(tokio::time::sleep(timeout)), timeout_ms, cancelled }
    }

    /// Returns why to stop now, if there is a reason.
    pub(crate) fn poll_reason(&mut self, context: &mut Context<'_>) -> Poll<Error> {
        if Pin::new(&mut self.cancelled).poll(context).is_ready() {
            return Poll::Ready(Error::Cancelled);
        }
        let timeout_ms = self.timeout_ms;
        self.deadline.as_mut().poll(context).map(|()| Error::Deadline { timeout_ms })
    }

    /// Runs `work` until there is a reason to stop.
    pub(crate) async fn hold<T>(
        &mut self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut work = std::pin::pin!(work);
        std::future::poll_fn(|context| match self.poll_reason(context) {
            Poll::Ready(reason) => Poll::Ready(Err(reason)),
            Poll::Pending => work.as_mut().poll(context),
        })
        .await
    }
}

impl QueryStream {
    pub(crate) fn new(index: LogIndex, stats: Arc<QueryStats>, running: Running) -> Self {
        let schema = running.batches.schema();
        let timeout = Duration::from_millis(running.limits.timeout_ms);
        Self { schema, index, stats, timeout, is_complete: false, running: Some(running) }
    }

    /// Returns the whole answer.
    ///
    /// # Errors
    /// The first error; there is no partial answer.
    pub async fn collect(mut self) -> Result<Vec<RecordBatch>, Error> {
        let mut batches = Vec::new();
        while let Some(batch) = self.next().await {
            batches.push(batch?);
        }
        Ok(batches)
    }
}

impl std::fmt::Debug for QueryStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "QueryStream(at {})", self.index)
    }
}

impl Running {
    fn poll_batch(
        &mut self,
        context: &mut Context<'_>,
        stats: &QueryStats,
    ) -> Poll<Option<Result<RecordBatch, Error>>> {
        if let Poll::Ready(reason) = self.limits.poll_reason(context) {
            return Poll::Ready(Some(Err(reason)));
        }
        let memory_bytes = self.memory_bytes;
        let polled = self.batches.poll_next_unpin(context);
        polled.map(|batch| {
            let batch = batch?.map_err(|error| from_datafusion(error, stats, memory_bytes));
            Some(batch.and_then(|batch| self.within_rows(batch, stats)))
        })
    }

    /// Refuses what is more than was asked for: an answer that ended there would look whole.
    fn within_rows(&self, batch: RecordBatch, stats: &QueryStats) -> Result<RecordBatch, Error> {
        let rows = stats.rows().saturating_add(batch.num_rows() as u64);
        match self.row_limit {
            Some(limit) if limit < rows => Err(Error::TooManyRows { limit }),
            Some(_) | None => Ok(batch),
        }
    }
}

impl Stream for QueryStream {
    type Item = Result<RecordBatch, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        let Some(running) = &mut this.running else { return Poll::Ready(None) };
        let polled = running.poll_batch(context, &this.stats);
        let ended = match &polled {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(Some(Ok(batch))) => {
                this.stats.note_rows(batch.num_rows());
                return polled;
            }
            Poll::Ready(Some(Err(error))) => error.kind().name(),
            Poll::Ready(None) => DONE,
        };
        running.listed.end(ended);
        this.running = None;
        polled
    }
}
