//! The file task: in each round it writes planned files, fetches missing ones, and deletes
//! unreferenced ones.

use std::sync::Arc;
use std::time::Duration;

use crate::context::Context;
use crate::error::error_chain;
use crate::files::garbage_collector::GarbageCollector;
use crate::files::inventory::FileInventory;
use crate::files::materializer::{Due, Materializer};
use crate::files::move_cleanup::MoveCleanup;
use crate::job_runner::{Job, JobRunner};

/// How long a failed job rests before it is tried again.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// How often a member of a cluster looks at the state when nobody asks it to.
const POLL_EVERY: Duration = Duration::from_secs(2);
/// The same of a node that is alone: some of what waits is due by the clock.
const SINGLE_NODE_POLL_EVERY: Duration = Duration::from_secs(60);

/// Runs the materializer and the garbage collector in turn, so that neither sees half of the
/// other's work.
#[derive(Debug)]
pub(crate) struct FileWorker {
    pub(crate) materializer: Materializer,
    pub(crate) collector: Arc<GarbageCollector>,
    pub(crate) runner: JobRunner,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl FileWorker {
    /// Runs jobs until the node shuts down.
    pub(crate) async fn run(&self) {
        // What a member applies before it has caught up may be long past: files would be made that the state has forgotten.
        self.cx.lifecycle.until_caught_up().await;
        let mut cleanup = MoveCleanup::default();
        while !self.cx.is_stopping() {
            let mut failed = false;
            let work = async {
                let outcome = self.round(&mut cleanup).await;
                failed = outcome != Ok(false);
                outcome.and_then(|_| self.inventory.jobs.first_failure().map_or(Ok(()), Err))
            };
            self.runner.run(Job::Files, Box::pin(work)).await;
            self.inventory.jobs.round_ended();
            let pause = async {
                match failed {
                    true => tokio::time::sleep(RETRY_AFTER).await,
                    false => {
                        // In a cluster the others are told again what was done, for their leader may be another now.
                        let again = if self.cx.is_clustered() {
                            POLL_EVERY
                        } else {
                            SINGLE_NODE_POLL_EVERY
                        };
                        drop(tokio::time::timeout(again, self.inventory.jobs.woken()).await);
                    }
                }
            };
            self.cx.lifecycle.until_stopped(pause).await;
        }
    }

    /// Drops the rows of a sort that has ended. An erasure may have aborted it.
    fn release_sort(&self) {
        let files = &self.materializer;
        if files.sorted.compaction().is_some_and(|(dataset, first)| files.has_ended(dataset, first))
        {
            files.sorted.clear();
        }
    }

    /// Does every job that the state lists. Returns whether one must be retried.
    async fn round(&self, cleanup: &mut MoveCleanup) -> Result<bool, String> {
        self.release_sort();
        if self.cx.raft.is_quarantined() {
            // Nothing is made or deleted by a state that is known to be wrong.
            return Ok(false);
        }
        let Due { seals, loads, mut compactions } = self.materializer.due().map_err(|error| {
            let error = error_chain(&error);
            tracing::error!(error, "could not list the planned data files, will retry");
            error
        })?;
        if self.cx.is_single_node() {
            // A file that was discarded with its table or upload is no failure any more.
            let all = [&seals, &loads, &compactions];
            self.inventory.jobs.keep_failures(|key| all.iter().any(|due| due.contains(key)));
        }
        let due = format!(
            "{} seals and {} compactions due",
            seals.len() + loads.len(),
            compactions.len()
        );
        self.runner.note_progress(Job::Files, due);
        let mut failed = self.materializer.make_seals(seals).await;
        failed |= self.materializer.make_beside_seals(loads).await;
        // What is applied after this is not known to be complete.
        let seen = self.cx.applied();
        // The inputs of a compaction must lie here before it is tried, and what is swept may be what a missing file is
        // made of. Other datasets go on.
        let incomplete = self.materializer.backfill().await.map_err(|error| {
            let error = error_chain(&error);
            tracing::warn!(error, "could not list the missing data files, will retry");
            error
        })?;
        failed |= !incomplete.is_empty();
        self.release_sort();
        compactions.retain(|(dataset, _)| !incomplete.contains(dataset));
        self.materializer.retain_assigned(&mut compactions);
        let (compactions, are_all) = match self.cx.leads() {
            true => self.materializer.next_of(compactions),
            false => self.materializer.next_to_copy(compactions),
        };
        failed |= self.materializer.make_beside_seals(compactions).await;
        if !are_all {
            self.inventory.jobs.wake();
        }
        if self.cx.is_stopping() {
            return Ok(false);
        }
        let swept = self.collector.sweep(cleanup, &incomplete, seen).await;
        if let Err(error) = &swept
            && !self.cx.is_stopping()
        {
            tracing::warn!(
                error = error_chain(error),
                "could not delete unreferenced objects, will try again"
            );
        }
        failed |= swept.is_err();
        self.inventory.jobs.swept(swept.err());
        Ok(failed)
    }
}
