//! The memory pool of a query, within the budget that all queries of the process share.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::memory_pool::{
    FairSpillPool, MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation,
};

/// A query gets this fraction of its own limit whatever the others hold, so that large queries do
/// not fail small ones.
const GUARANTEED_SHARE: usize = 16;

static RESERVED_BY_ALL: AtomicUsize = AtomicUsize::new(0);

/// Returns whether the budget of all queries allows so many more bytes.
pub(super) fn fits_all(bytes: usize) -> bool {
    let all = RESERVED_BY_ALL.load(Ordering::Relaxed) + bytes;
    alluvium_stdx::memory::for_queries().is_none_or(|limit| all <= limit)
}

#[derive(Debug)]
pub(super) struct BudgetedPool {
    own: FairSpillPool,
    guaranteed: usize,
}

impl BudgetedPool {
    pub(super) fn new(bytes: usize) -> Self {
        Self { own: FairSpillPool::new(bytes), guaranteed: bytes / GUARANTEED_SHARE }
    }
}

impl fmt::Display for BudgetedPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.own.fmt(f)
    }
}

impl MemoryPool for BudgetedPool {
    fn name(&self) -> &str {
        self.own.name()
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.own.register(consumer);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.own.unregister(consumer);
    }

    fn grow(&self, reservation: &MemoryReservation, bytes: usize) {
        self.own.grow(reservation, bytes);
        RESERVED_BY_ALL.fetch_add(bytes, Ordering::Relaxed);
    }

    fn shrink(&self, reservation: &MemoryReservation, bytes: usize) {
        self.own.shrink(reservation, bytes);
        RESERVED_BY_ALL.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn try_grow(&self, reservation: &MemoryReservation, bytes: usize) -> PlanResult<()> {
        self.own.try_grow(reservation, bytes)?;
        let all = RESERVED_BY_ALL.fetch_add(bytes, Ordering::Relaxed) + bytes;
        match alluvium_stdx::memory::for_queries() {
            Some(limit) if limit < all && self.guaranteed < self.own.reserved() => {
                self.shrink(reservation, bytes);
                Err(DataFusionError::ResourcesExhausted(format!(
                    "the running queries have used their {limit} bytes of --memory"
                )))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn reserved(&self) -> usize {
        self.own.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.own.memory_limit()
    }
}
