//! The memory pool of a query, within the budget that all queries of the process share.
//!
//! No operator can be made to give memory back, so each one that spills has an equal share. Most of
//! them need little, so any may exceed its share while half of the pool is free.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation,
};

/// A query gets this fraction of its own limit whatever the others hold, so that large queries do
/// not fail small ones.
const GUARANTEED_SHARE: usize = 16;

/// A sort takes this fraction of what another operator may. It cannot spill without a merge, whose
/// encoded keys can be larger than the rows.
const SORT_SHARE: usize = 2;
/// An operator gets this fraction of its share even if others have filled the pool.
const FULL_POOL_SHARE: usize = 4;

static RESERVED_BY_ALL: AtomicUsize = AtomicUsize::new(0);

/// Returns whether the budget of all queries allows so many more bytes.
pub(super) fn fits_all(bytes: usize) -> bool {
    let all = RESERVED_BY_ALL.load(Ordering::Relaxed) + bytes;
    alluvium_stdx::memory::for_queries().is_none_or(|limit| all <= limit)
}

#[derive(Debug)]
pub(super) struct BudgetedPool {
    limit: usize,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    /// The number of operators that can spill.
    spillers: usize,
    bytes: usize,
    /// The bytes of the other operators.
    fixed: usize,
}

impl Usage {
    fn add(&mut self, reservation: &MemoryReservation, bytes: usize) {
        self.bytes += bytes;
        self.fixed += if reservation.consumer().can_spill() { 0 } else { bytes };
    }

    fn has_room(&self, limit: usize, reservation: &MemoryReservation, bytes: usize) -> bool {
        let (consumer, total) = (reservation.consumer(), self.bytes.saturating_add(bytes));
        if bytes == 0 || total <= limit / 2 {
            return true;
        }
        if !consumer.can_spill() {
            return total <= limit;
        }
        let held = reservation.size();
        let share = limit.saturating_sub(self.fixed) / self.spillers.max(1);
        // It has little to spill, so a refusal may fail the query. A grouping frees its memory just
        // before it asks for half of it again, to sort what it spills.
        if held <= bytes / 4 {
            return total <= limit || held + bytes <= share;
        }
        let divisor = match (total <= limit, consumer.name().starts_with("ExternalSorter")) {
            (true, false) => 1,
            (true, true) => SORT_SHARE,
            (false, _) => FULL_POOL_SHARE,
        };
        held + bytes <= share / divisor
    }
}

impl BudgetedPool {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, usage: Mutex::default() }
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Display for BudgetedPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl MemoryPool for BudgetedPool {
    fn name(&self) -> &'static str {
        "query"
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.usage().spillers += usize::from(consumer.can_spill());
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.usage().spillers -= usize::from(consumer.can_spill());
    }

    fn grow(&self, reservation: &MemoryReservation, bytes: usize) {
        RESERVED_BY_ALL.fetch_add(bytes, Ordering::Relaxed);
        self.usage().add(reservation, bytes);
    }

    fn shrink(&self, reservation: &MemoryReservation, bytes: usize) {
        let mut usage = self.usage();
        usage.bytes -= bytes;
        usage.fixed -= if reservation.consumer().can_spill() { 0 } else { bytes };
        RESERVED_BY_ALL.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn try_grow(&self, reservation: &MemoryReservation, bytes: usize) -> PlanResult<()> {
        let mut usage = self.usage();
        if !usage.has_room(self.limit, reservation, bytes) {
            let (held, total) = (reservation.size(), usage.bytes);
            return Err(DataFusionError::ResourcesExhausted(format!(
                "an operator that holds {held} of the query's {total} bytes needs {bytes} more"
            )));
        }
        let is_guaranteed = usage.bytes + bytes <= self.limit / GUARANTEED_SHARE;
        let budget = alluvium_stdx::memory::for_queries().filter(|_| !is_guaranteed);
        let limit = budget.unwrap_or(usize::MAX);
        // The lock covers only this query, so the check and the addition must be one operation.
        let within = |all: usize| all.checked_add(bytes).filter(|all| *all <= limit);
        if RESERVED_BY_ALL.try_update(Ordering::Relaxed, Ordering::Relaxed, within).is_err() {
            return Err(DataFusionError::ResourcesExhausted(format!(
                "the running queries have used their {limit} bytes of --memory"
            )));
        }
        usage.add(reservation, bytes);
        Ok(())
    }

    fn reserved(&self) -> usize {
        self.usage().bytes
    }

    fn memory_limit(&self) -> MemoryLimit {
        MemoryLimit::Finite(self.limit)
    }
}
