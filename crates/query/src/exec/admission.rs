//! Admission control: the memory that running queries share, and the queue of those that wait.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use alluvium_semantics::error::Error;

/// Bytes that one permit stands for: a share is rounded up to it.
const UNIT_BYTES: usize = 64 * 1024;

/// What all queries of an engine may hold together.
pub(crate) struct AdmissionQueue {
    units: Arc<Semaphore>,
    /// The most that one query takes.
    query_units: u32,
    /// Places for those who wait, and how many there are.
    queue: (Semaphore, usize),
    /// The memory of queries whose reader is idle.
    idle: Arc<Semaphore>,
}

/// What one query may hold, until it is dropped.
pub(crate) type MemoryPermit = OwnedSemaphorePermit;

impl AdmissionQueue {
    /// Returns memory for so many queries at once that hold the whole limit of one, and a queue for so many more.
    pub(crate) fn new(query_bytes: usize, queries: usize, waiting: usize) -> Self {
        let query_units = units(query_bytes);
        let all = queries.saturating_mul(query_units as usize).min(Semaphore::MAX_PERMITS);
        let queue = (Semaphore::new(waiting.min(Semaphore::MAX_PERMITS)), waiting);
        let idle = Arc::new(Semaphore::new(query_units as usize / 2));
        Self { units: Arc::new(Semaphore::new(all)), query_units, queue, idle }
    }

    pub(crate) fn has_waiters(&self) -> bool {
        self.queue.0.available_permits() < self.queue.1.min(Semaphore::MAX_PERMITS)
    }

    /// As [`Self::take`], for a parked query, which a full queue must not fail.
    pub(crate) async fn resume(&self, bytes: usize) -> MemoryPermit {
        let _place = self.queue.0.try_acquire();
        let share = Arc::clone(&self.units).acquire_many_owned(units(bytes).min(self.query_units));
        share.await.expect("the semaphore is never closed")
    }

    /// Returns a permit to hold memory without running, if that much is left.
    pub(crate) fn park(&self, bytes: usize) -> Option<MemoryPermit> {
        Arc::clone(&self.idle).try_acquire_many_owned(units(bytes)).ok()
    }

    /// Waits for a share; first come, first served, so that a large query is not starved by small ones.
    pub(crate) async fn take(&self, bytes: usize) -> Result<MemoryPermit, Error> {
        let units = units(bytes).min(self.query_units);
        // What is given back goes to those who wait first, so this passes nobody.
        if let Ok(share) = Arc::clone(&self.units).try_acquire_many_owned(units) {
            return Ok(share);
        }
        let (places, limit) = &self.queue;
        let _place = places.try_acquire().map_err(|_none| Error::QueueFull { limit: *limit })?;
        let share = Arc::clone(&self.units).acquire_many_owned(units).await;
        Ok(share.expect("the semaphore is never closed"))
    }
}

fn units(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(UNIT_BYTES).max(1)).unwrap_or(u32::MAX)
}
