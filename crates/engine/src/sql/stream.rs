//! The result stream of a query, and the guard that releases it at its deadline.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use alluvium_query::{CancelToken, Cancelled, QueryStats, SettingCalls, StatementTimer};
use alluvium_types::{DatasetKey, LogIndex};
use arrow::datatypes::SchemaRef;
use arrow::record_batch::RecordBatch;
use futures::{Stream, StreamExt as _};
use tokio::sync::oneshot;
use tracing::Span;

use crate::error::Error;
use crate::files::leases::Lease;
use crate::runtime::lifecycle::Lifecycle;

/// The result of a query, as a stream of batches. Dropping it cancels the query. So do its timeout
/// and the node's shutdown, even if the stream is not being read.
pub struct QueryStream {
    schema: SchemaRef,
    index: LogIndex,
    stats: Arc<QueryStats>,
    limit: Duration,
    cancel: CancelToken,
    // Read by whoever polls, emptied by the guard at the deadline; held for one poll only.
    running: Arc<Mutex<Option<Running>>>,
    explain: ErrorMapper,
    /// Closed when the stream is dropped: then the guard has nothing left to do.
    _read: oneshot::Sender<()>,
    /// Only a client's own statement has one, until it ends.
    timer: Option<StatementTimer>,
    lifecycle: Lifecycle,
    /// The first batch, or its absence, once [`Self::started`] has read that.
    first: Option<Option<RecordBatch>>,
}

/// Makes an error of a query one of the node's.
pub(crate) type ErrorMapper = Arc<dyn Fn(alluvium_query::Error) -> Error + Send + Sync>;

/// What a query holds while it runs: its plan, its memory, and the files that it may yet read.
struct Running {
    batches: alluvium_query::QueryStream,
    _lease: Option<Lease>,
    /// What a trace shows of the query from its plan to its end.
    span: Span,
    /// Of the last poll. Dropping `batches` discards the wake-ups that the reader waits for.
    reader: Waker,
}

impl QueryStream {
    pub(super) fn new(
        batches: alluvium_query::QueryStream,
        lease: Option<Lease>,
        limit: Duration,
        cancel: CancelToken,
        lifecycle: Lifecycle,
        explain: ErrorMapper,
    ) -> (Self, Guard) {
        let (schema, index) = (Arc::clone(&batches.schema), batches.index);
        let stats = Arc::clone(&batches.stats);
        let (span, reader) = (alluvium_trace::part("execute"), Waker::noop().clone());
        let running = Running { batches, _lease: lease, span, reader };
        let running = Arc::new(Mutex::new(Some(running)));
        let (read, dropped) = oneshot::channel();

        let running_here = Arc::downgrade(&running);
        let cancelled = cancel.cancelled();
        let guard = Guard {
            running: running_here,
            limit,
            dropped,
            lifecycle: lifecycle.clone(),
            cancelled,
        };
        let stream = Self {
            schema,
            index,
            stats,
            limit,
            cancel,
            running,
            explain,
            _read: read,
            timer: None,
            first: None,
            lifecycle,
        };
        (stream, guard)
    }

    /// Runs the query up to its first batch.
    pub(crate) async fn started(mut self) -> Result<Self, Error> {
        self.first = Some(self.next().await.transpose()?);
        Ok(self)
    }

    /// Returns what it has read and locked so far.
    pub(crate) fn stats(&self) -> &Arc<QueryStats> {
        &self.stats
    }

    /// Returns the calls of `set_config` that it makes. They are complete when it has ended.
    #[doc(hidden)]
    #[must_use]
    pub fn setting_calls(&self) -> SettingCalls {
        self.stats.settings.clone()
    }

    pub(crate) fn timed(mut self, mut timer: StatementTimer) -> Self {
        // A client that stops reading has had no error.
        timer.has_failed = false;
        self.timer = Some(timer);
        self
    }

    /// Returns the schema of the result.
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    /// Returns the index that the query reads at.
    #[must_use]
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the datasets that the query reads.
    pub(crate) fn datasets(&self) -> Vec<DatasetKey> {
        self.stats.datasets()
    }

    /// Returns the keys that the query reads of a dataset, unless it reads more than their rows.
    pub(crate) fn keys_read(&self, dataset: DatasetKey) -> Option<Vec<Vec<u8>>> {
        self.stats.keys_read(dataset)
    }

    /// Returns all batches.
    ///
    /// # Errors
    /// The query's first error; batches before it are discarded.
    pub async fn collect(mut self) -> Result<Vec<RecordBatch>, Error> {
        let mut batches = Vec::new();
        while let Some(batch) = self.next().await {
            batches.push(batch?);
        }
        Ok(batches)
    }
}

impl Stream for QueryStream {
    type Item = Result<RecordBatch, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let item = match self.first.take() {
            Some(first) => first.map(Ok),
            None => std::task::ready!(self.poll_batch(cx)),
        };
        match (&item, &mut self.timer) {
            (Some(Ok(batch)), Some(timer)) => timer.rows += batch.num_rows() as u64,
            (_, Some(timer)) => {
                timer.has_failed = item.is_some();
                self.timer = None;
            }
            (_, None) => {}
        }
        Poll::Ready(item)
    }
}

impl QueryStream {
    fn poll_batch(&self, cx: &mut Context<'_>) -> Poll<Option<Result<RecordBatch, Error>>> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(query) = running.as_mut() else {
            if self.lifecycle.is_stopping() {
                return Poll::Ready(Some(Err(alluvium_raft::Error::Shutdown.into())));
            }
            if self.cancel.is_cancelled() {
                return Poll::Ready(Some(Err(alluvium_query::Error::Cancelled.into())));
            }
            let timeout_ms = u64::try_from(self.limit.as_millis()).unwrap_or(u64::MAX);
            let late = alluvium_query::Error::Deadline { timeout_ms };
            return Poll::Ready(Some(Err(late.into())));
        };
        query.reader.clone_from(cx.waker());
        let batch = query.batches.poll_next_unpin(cx);
        if let Poll::Ready(Some(Err(error))) = &batch {
            alluvium_trace::failed(&query.span, error.kind().name());
        }
        batch.map(|item| item.map(|batch| batch.map_err(|error| (self.explain)(error))))
    }
}

impl std::fmt::Debug for QueryStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "QueryStream {{ index: {} }}", self.index())
    }
}

/// Takes from a query what it holds when its time is over, for a reader who does not ask any more.
pub(super) struct Guard {
    running: Weak<Mutex<Option<Running>>>,
    limit: Duration,
    dropped: oneshot::Receiver<()>,
    lifecycle: Lifecycle,
    cancelled: Cancelled,
}

impl Guard {
    pub(super) async fn watch(self) {
        tokio::select! {
            // Nothing is ever sent: the other end is dropped, and what it held is gone with it.
            _ = self.dropped => return,
            () = tokio::time::sleep(self.limit) => {}
            () = self.cancelled => {}
            // A node that stops waits for no reader.
            () = self.lifecycle.stopped() => {}
        }
        if let Some(running) = self.running.upgrade() {
            let over = running.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(reader) = over.map(|query| query.reader) {
                reader.wake();
            }
        }
    }
}
