//! The slot of a running query, which it yields to waiting queries while its reader is idle.
//!
//! A query that holds little memory is parked, and queues again when its reader returns. Any other
//! runs to its end, into a spill file.

use std::collections::VecDeque;
use std::future::pending;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use datafusion::error::Result as PlanResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::memory_pool::MemoryPool;
use futures::future::select;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use alluvium_scan::spill::spool::Spool;
use alluvium_scan::spill::{Spill as _, SpillDirectory};

use crate::exec::admission::{AdmissionQueue, MemoryPermit};

/// What a plan is assumed to hold besides its reservations: readers, and batches on their way.
const UNRESERVED_BYTES: usize = 2 * 1024 * 1024;
/// A query with a larger result keeps its slot, so that it cannot fill the disk.
const SPILLED_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;

/// The pool of a query's current attempt.
pub(crate) type PoolCell = Arc<Mutex<Option<Arc<dyn MemoryPool>>>>;

/// A running plan with its slot.
pub(crate) struct Slot {
    /// Rows that were computed ahead of the reader.
    ahead: VecDeque<BoxStream<'static, PlanResult<RecordBatch>>>,
    /// `None` once it has ended. The plan is dropped before its permit.
    running: Option<(SendableRecordBatchStream, MemoryPermit)>,
    is_parked: bool,
    queue: Arc<AdmissionQueue>,
    bytes: usize,
    pool: PoolCell,
    spill: SpillDirectory,
    idle_after: Duration,
    spillable_bytes: u64,
}

impl Slot {
    pub(crate) fn new(
        running: (SendableRecordBatchStream, MemoryPermit),
        (queue, bytes): (Arc<AdmissionQueue>, usize),
        pool: PoolCell,
        spill: SpillDirectory,
        idle_after: Duration,
    ) -> Self {
        Self {
            ahead: VecDeque::new(),
            running: Some(running),
            is_parked: false,
            queue,
            bytes,
            pool,
            spill,
            idle_after,
            spillable_bytes: SPILLED_BYTES_MAX,
        }
    }

    pub(crate) async fn next(&mut self) -> Option<PlanResult<RecordBatch>> {
        while let Some(rows) = self.ahead.front_mut() {
            if let Some(batch) = rows.next().await {
                return Some(batch);
            }
            self.ahead.pop_front();
        }
        self.compute().await
    }

    async fn compute(&mut self) -> Option<PlanResult<RecordBatch>> {
        let (plan, permit) = self.running.as_mut()?;
        if self.is_parked {
            (*permit, self.is_parked) = (self.queue.resume(self.bytes).await, false);
        }
        let batch = plan.next().await;
        self.running.take_if(|_| !matches!(batch, Some(Ok(_))));
        batch
    }

    /// Waits for the reader, and yields the slot if that takes long.
    pub(crate) async fn await_reader<T>(&mut self, reader: impl Future<Output = T>) -> T {
        let (mut spool, mut error) = (Spool::default(), None);
        let outcome = {
            let idle = async {
                error = self.yield_when_idle(&mut spool).await.err();
                pending().await
            };
            select(pin!(reader), pin!(idle)).await.factor_first().0
        };
        if !spool.is_empty() || error.is_some() {
            let rows = stream::iter(spool.groups())
                .map_ok(|group| stream::iter(group).map(Ok))
                .try_flatten();
            self.ahead.push_back(rows.chain(stream::iter(error.map(Err))).boxed());
        }
        outcome
    }

    async fn yield_when_idle(&mut self, spool: &mut Spool) -> PlanResult<()> {
        loop {
            tokio::time::sleep(self.idle_after).await;
            if self.queue.has_waiters() {
                break;
            }
        }
        let Some((_, permit)) = self.running.as_mut().filter(|_| !self.is_parked) else {
            return Ok(());
        };
        let reserved = self
            .pool
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .as_ref()
            .map_or(0, |it| it.reserved());
        if let Some(parked) = self.queue.park(reserved + UNRESERVED_BYTES) {
            (*permit, self.is_parked) = (parked, true);
            return Ok(());
        }
        while 0 < self.spillable_bytes
            && let Some(batch) = self.compute().await.transpose()?
        {
            self.spillable_bytes =
                self.spillable_bytes.saturating_sub(alluvium_rows::slice_bytes(&batch));
            spool.push(batch);
            if spool.spill(&self.spill).is_err() {
                self.spillable_bytes = 0;
            }
        }
        Ok(())
    }
}
