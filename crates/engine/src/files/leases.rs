//! Read leases: the indexes that running queries read at, whose files garbage collection must keep.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_stdx::plant::is_awake;
use alluvium_types::LogIndex;

use crate::files::jobs::FileJobs;

/// The indexes that readers hold on this node.
#[derive(Debug, Clone, Default)]
pub struct Leases {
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
pub struct Lease {
    leases: Leases,
    index: LogIndex,
    epoch: u64,
}

impl Leases {
    /// Creates an empty set of leases, which wakes `jobs` when an awaited lease ends.
    pub fn new(jobs: Arc<FileJobs>) -> Self {
        Self { held: Arc::default(), jobs }
    }

    /// Takes a lease.
    pub fn take(&self, index: LogIndex) -> Lease {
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

    /// Returns the number of barriers so far. Each waits for the readers that began before it.
    pub(crate) fn barriers(&self) -> u64 {
        self.held().epoch
    }

    /// Returns the lowest index that a reader holds.
    pub fn oldest(&self) -> Option<LogIndex> {
        self.held().oldest()
    }

    /// Says whether a reader may need what was given up at `since`. Then the end of a lease wakes the job task, which asks again.
    pub fn may_need(&self, since: LogIndex) -> bool {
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
