//! Read leases: the indexes that running queries read at, whose files garbage collection must keep.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_stdx::plant::is_awake;
use alluvium_types::LogIndex;

use crate::files::jobs::FileJobs;

/// The indexes that readers hold on this node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Leases {
    // Taken and given back by every query; held for one map operation.
    held: Arc<Mutex<Readers>>,
    /// Woken when a lease ends that garbage collection waits for.
    jobs: Arc<FileJobs>,
}

#[derive(Debug, Default)]
struct Readers {
    readers: BTreeMap<LogIndex, u64>,
    /// The same readers, by the number of barriers before their start.
    by_epoch: BTreeMap<u64, u64>,
    epoch: u64,
    /// Whether something was left alone for a reader: most that end keep nothing, and a round of jobs is not free.
    is_awaited: bool,
}

impl Readers {
    fn oldest(&self) -> Option<LogIndex> {
        self.readers.keys().next().copied().filter(|_| !is_awake("sweep-under-readers"))
    }
}

/// A reader's hold on an index, until dropped.
#[derive(Debug)]
pub(crate) struct Lease {
    leases: Leases,
    index: LogIndex,
    epoch: u64,
}

impl Leases {
    pub(crate) fn new(jobs: Arc<FileJobs>) -> Self {
        Self { held: Arc::default(), jobs }
    }

    /// Takes a lease.
    pub(crate) fn take(&self, index: LogIndex) -> Lease {
        let mut held = self.held();
        let epoch = held.epoch;
        *held.readers.entry(index).or_insert(0) += 1;
        *held.by_epoch.entry(epoch).or_insert(0) += 1;
        Lease { leases: self.clone(), index, epoch }
    }

    /// Returns a test of whether all present readers have ended, at whatever index they read.
    pub(crate) fn barrier(&self) -> impl Fn() -> bool + Send + Sync {
        let mut held = self.held();
        held.epoch += 1;
        let epoch = held.epoch;
        move || self.held().by_epoch.range(..epoch).next().is_none()
    }

    /// Returns the lowest index that a reader holds.
    pub(crate) fn oldest(&self) -> Option<LogIndex> {
        self.held().oldest()
    }

    /// Says whether a reader may need what was given up at `since`. Then the end of a lease wakes the job task, which asks again.
    pub(crate) fn may_need(&self, since: LogIndex) -> bool {
        let mut held = self.held();
        let may_need = held.oldest().is_some_and(|oldest| oldest < since);
        held.is_awaited |= may_need;
        may_need
    }

    fn held(&self) -> MutexGuard<'_, Readers> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut held = self.leases.held();
        held.by_epoch.entry(self.epoch).and_modify(|count| *count -= 1);
        held.by_epoch.retain(|_, count| 0 < *count);
        let Some(count) = held.readers.get_mut(&self.index) else {
            unreachable!("a lease is released once");
        };
        *count -= 1;
        if *count == 0 {
            held.readers.remove(&self.index);
            if std::mem::take(&mut held.is_awaited) {
                self.leases.jobs.wake();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn the_oldest_lease_counts_until_its_last_holder_is_gone() {
        let leases = Leases::default();
        let one = leases.take(LogIndex(5));
        let two = leases.take(LogIndex(5));
        let newer = leases.take(LogIndex(9));
        drop(one);
        assert_eq!(leases.oldest(), Some(LogIndex(5)));
        drop(two);
        assert_eq!(leases.oldest(), Some(LogIndex(9)));
        drop(newer);
        assert_eq!(leases.oldest(), None);
    }

    #[test]
    fn the_end_of_a_lease_wakes_the_job_task_when_something_was_left_for_it() {
        let leases = Leases::default();
        let is_woken = || leases.jobs.woken().now_or_never().is_some();
        let take = || leases.take(LogIndex(5));
        let lease = take();
        assert!(!leases.may_need(LogIndex(5)), "it reads what was there since");
        drop(lease);
        assert!(!is_woken(), "nothing waited for it");
        let lease = take();
        assert!(leases.may_need(LogIndex(6)));
        drop(lease);
        assert!(is_woken());
        drop(take());
        assert!(!is_woken(), "it was told once");
    }
}
