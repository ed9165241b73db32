//! The status of file jobs: the signal that wakes them, their rounds, and what currently fails.
//!
//! The jobs themselves are never stored. They are read from the state, so they are the same after a
//! crash.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use alluvium_types::{DatasetKey, ErrorKind, FileId};
use tokio::sync::{Notify, watch};

use crate::error::{Error, error_chain};

/// Compactions that were given up and are remembered.
const ABANDONED_MAX: usize = 64;

/// The node's jobs: when to look, and what failed last.
#[derive(Debug, Default)]
pub struct FileJobs {
    wake: Notify,
    // Written by the one job task, read by status and waiters; held for a map operation only.
    failures: Mutex<BTreeMap<(DatasetKey, FileId), Failure>>,
    // Written by the job task, read by who waits for the compaction; the oldest go first.
    abandoned: Mutex<VecDeque<(DatasetKey, FileId, Failure)>>,
    // Written by the job task, read by who waits for a sweep.
    sweep_failure: Mutex<Option<Failure>>,
    rounds: watch::Sender<u64>,
}

/// The last failure of a job.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) reason: String,
    pub(crate) kind: ErrorKind,
    pub(crate) tries: u64,
}

impl FileJobs {
    /// Makes the job task look at the state again.
    pub(crate) fn wake(&self) {
        self.wake.notify_one();
    }

    /// Waits until somebody has it look at the state again.
    pub async fn woken(&self) {
        self.wake.notified().await;
    }

    pub(crate) fn has_failures(&self) -> bool {
        !self.failures.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Returns what fails at present.
    pub(crate) fn failures(&self) -> Vec<((DatasetKey, FileId), Failure)> {
        let failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.iter().map(|(key, failure)| (*key, failure.clone())).collect()
    }

    pub(super) fn first_failure(&self) -> Option<String> {
        let of_file = self.failures().into_iter().next().map(|(_, failure)| failure);
        of_file.or_else(|| self.sweep_failure()).map(|failure| failure.reason)
    }

    /// Returns a receiver that changes after every round of jobs.
    pub(crate) fn rounds(&self) -> watch::Receiver<u64> {
        self.rounds.subscribe()
    }

    pub(crate) fn record_failure(&self, table: &str, (dataset, file): FileKey, error: &Error) {
        let reason = error_chain(error);
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let failure = failures.entry((dataset, file)).or_insert_with(|| Failure {
            reason: String::new(),
            kind: error.kind(),
            tries: 0,
        });
        failure.tries += 1;
        failure.kind = error.kind();
        if failure.reason != reason {
            tracing::warn!(%dataset, table, %file, reason, "could not write a data file, will try again");
            failure.reason = reason;
        }
    }

    pub(crate) fn succeeded(&self, dataset: DatasetKey, file: FileId) {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).remove(&(dataset, file));
    }

    /// Remembers why a compaction was given up, for those who wait for it.
    pub(super) fn abandon(&self, dataset: DatasetKey, file: FileId, error: &Error) {
        let failure = Failure { reason: error_chain(error), kind: error.kind(), tries: 1 };
        tracing::error!(%dataset, %file, reason = failure.reason, "compaction aborted");
        let mut abandoned = self.abandoned.lock().unwrap_or_else(PoisonError::into_inner);
        if abandoned.len() == ABANDONED_MAX {
            abandoned.pop_front();
        }
        abandoned.push_back((dataset, file, failure));
    }

    /// Returns why a compaction was given up on this node.
    pub(crate) fn abandoned(&self, dataset: DatasetKey, file: FileId) -> Option<Failure> {
        let abandoned = self.abandoned.lock().unwrap_or_else(PoisonError::into_inner);
        let mut found = abandoned.iter().filter(|(key, id, _)| (*key, *id) == (dataset, file));
        found.next().map(|(_, _, failure)| failure.clone())
    }

    /// Remembers how the last sweep ended.
    pub(super) fn swept(&self, error: Option<Error>) {
        let failure = error.map(|error| Failure {
            reason: error_chain(&error),
            kind: error.kind(),
            tries: 1,
        });
        *self.sweep_failure.lock().unwrap_or_else(PoisonError::into_inner) = failure;
    }

    /// Returns why the last sweep failed, if it did.
    pub(crate) fn sweep_failure(&self) -> Option<Failure> {
        self.sweep_failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Forgets failures of files that the state does not know any more.
    pub(crate) fn keep_failures(&self, is_known: impl Fn(&(DatasetKey, FileId)) -> bool) {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.retain(|key, _| is_known(key));
    }

    pub(super) fn round_ended(&self) {
        self.rounds.send_modify(|rounds| *rounds += 1);
    }
}

/// A data file of a dataset.
pub(crate) type FileKey = (DatasetKey, FileId);

/// Waits for the end of a round of jobs.
pub(crate) async fn wait_round(rounds: &mut watch::Receiver<u64>) -> Result<(), Error> {
    // A bound, so that a lost wake-up costs time and never a hang.
    match tokio::time::timeout(Duration::from_millis(500), rounds.changed()).await {
        Ok(Err(_closed)) => Err(Error::TaskFailed { task: "jobs" }),
        Ok(Ok(())) | Err(_) => Ok(()),
    }
}
