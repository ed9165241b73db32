//! The garbage collector: deletes data files that the state no longer refers to.
//!
//! A file is kept while a read lease or an external hold needs it. Only the leader deletes from a
//! shared bucket, and only after every member has released the file. A member that has not reported
//! counts as needing everything, unless it is a learner that has timed out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_materialize::object_key;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::SweepRecord;
use alluvium_types::{Command, DatasetKey, FileId, LogIndex, Swept, limits};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::files::backfill::AT_ONCE;
use crate::files::external_holds::ExternalHolds;
use crate::files::inventory::FileInventory;
use crate::files::jobs::{Failure, FileKey, wait_round};
use crate::files::learner_timeout::LearnerTimeout;
use crate::files::move_cleanup::MoveCleanup;
use crate::files::pending_moves::PendingMoves;
use crate::log::proposer::Proposer;
use crate::store::bucket_registry::is_shared;

/// What other nodes have deleted, as they told.
#[derive(Debug, Default)]
pub(crate) struct SweepReports {
    // Written by calls of peers, read by the job task; held for a map operation only.
    swept: Mutex<BTreeMap<u64, LogIndex>>,
}

impl SweepReports {
    pub(crate) fn record(&self, node: u64, swept: LogIndex) {
        self.swept.lock().unwrap_or_else(PoisonError::into_inner).insert(node, swept);
    }

    fn of(&self, node: u64) -> Option<LogIndex> {
        self.swept.lock().unwrap_or_else(PoisonError::into_inner).get(&node).copied()
    }
}

/// Deletes unreferenced data files.
#[derive(Debug)]
pub(crate) struct GarbageCollector {
    // Files that were deleted here and that the state still lists, because another member may have them.
    pub(crate) gone: Mutex<BTreeSet<FileKey>>,
    pub(crate) reports: Arc<SweepReports>,
    pub(crate) learners: LearnerTimeout,
    pub(crate) holds: Arc<ExternalHolds>,
    pub(crate) moves: Arc<PendingMoves>,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl GarbageCollector {
    /// Runs once. `incomplete` has the tables that lacked a file here when `seen` was applied.
    pub(super) async fn sweep(
        &self,
        cleanup: &mut MoveCleanup,
        incomplete: &BTreeSet<DatasetKey>,
        seen: LogIndex,
    ) -> Result<(), Error> {
        let mut done: BTreeMap<DatasetKey, Vec<FileId>> = BTreeMap::new();
        // `kept` has the release index of each file that this run leaves in place.
        let (mut failed, mut kept) = (None, Vec::new());
        // Read before the state: files that are released later wait for the next run.
        let applied = self.cx.applied();
        let everywhere = self.swept_everywhere();
        let sweepable = catalog::sweepable(self.cx.view())?;
        let listed = BTreeSet::from_iter(sweepable.iter().map(|(key, file, _)| (*key, *file)));
        self.gone().retain(|key| listed.contains(key));
        for (dataset, file, record) in sweepable {
            if self.inventory.leases.may_need(record.since) {
                // The end of the lease wakes this task.
                kept.push(record.since);
                continue;
            }
            let is_in_shared = is_shared(self.cx.view(), &record.bucket);
            let is_given_up = everywhere.is_some_and(|everywhere| record.since <= everywhere);
            let deletes = match is_in_shared {
                // Only the leader deletes a shared file, once every member has released it and the leader's digest
                // matches theirs. Until then there is nothing to do or wait for here.
                true => is_given_up && self.may_delete_for_all(record.since),
                false => !self.gone().contains(&(dataset, file)),
            };
            if incomplete.contains(&dataset) {
                // A missing file may have to be rebuilt from it.
                kept.push(record.since);
                if is_in_shared {
                    failed = Some(Error::InputsMissing { file });
                }
                continue;
            }
            if deletes && !self.holds.is_unlisted(dataset, file, &record.bucket) {
                // External readers may use it; the first Delta version without it wakes this task.
                kept.push(record.since);
                continue;
            }
            let deletion = self.cx.unless_stopping(self.sweep_file(dataset, file, &record));
            let swept = if deletes { deletion.await } else { Ok(()) };
            match swept {
                Ok(()) => {
                    if self.gone().insert((dataset, file)) && is_in_shared {
                        let key = object_key(dataset, file, record.generation);
                        let evicted = self.inventory.on_cache(move |it| it.remove(&key)).await;
                        failed = evicted.err().or(failed);
                    }
                    // The state forgets an object when no member has it any more.
                    if is_given_up && (deletes || !is_in_shared) {
                        done.entry(dataset).or_default().push(file);
                    }
                }
                // Continue with the other files.
                Err(error) => {
                    kept.push(record.since);
                    failed = Some(error);
                }
            }
        }
        let waits = self.leave(cleanup, incomplete, seen, everywhere).await?;
        self.record(done, kept.into_iter().chain(waits).min(), applied).await?;
        failed.map_or(Ok(()), Err)
    }

    /// Reports or proposes the result of a run. `left` is the lowest release index that it has kept.
    async fn record(
        &self,
        done: BTreeMap<DatasetKey, Vec<FileId>>,
        left: Option<LogIndex>,
        applied: LogIndex,
    ) -> Result<(), Error> {
        if !self.cx.is_clustered() || self.cx.leads() {
            return self.propose_swept(done).await;
        }
        let swept = left.map_or(applied, |left| applied.min(LogIndex(left.0.saturating_sub(1))));
        self.report_swept(swept).await;
        Ok(())
    }

    /// Proposes to remove the records of files that every member has deleted.
    async fn propose_swept(&self, done: BTreeMap<DatasetKey, Vec<FileId>>) -> Result<(), Error> {
        let propose = |(dataset, files): (DatasetKey, Vec<FileId>)| async move {
            for files in files.chunks(limits::SWEPT_FILES_MAX) {
                let command = Command::Swept(Swept { dataset, files: files.to_vec() });
                self.proposer.propose_leading(command).await?;
            }
            Ok(())
        };
        stream::iter(done).map(propose).buffer_unordered(AT_ONCE).try_collect().await
    }

    /// Returns whether this node may delete the only copy: it leads, and digests were compared since the object was released.
    pub(crate) fn may_delete_for_all(&self, since: LogIndex) -> bool {
        // A single member has no digest to compare with.
        let is_compared = self.cx.members().len() < 2
            || self.cx.raft.agreed_at().is_some_and(|agreed| since <= agreed);
        is_compared && self.cx.leads() && !self.cx.raft.is_quarantined()
    }

    async fn sweep_file(
        &self,
        dataset: DatasetKey,
        file: FileId,
        record: &SweepRecord,
    ) -> Result<(), Error> {
        let Some(bucket) = self.inventory.buckets.bucket_to_empty(&record.bucket).await? else {
            return Ok(());
        };
        Ok(alluvium_materialize::sweep(&bucket, dataset, file, record).await?)
    }

    /// Returns the index up to which every other member has deleted what the state gave up; none while one has not
    /// told.
    pub(crate) fn swept_everywhere(&self) -> Option<LogIndex> {
        let mut others = self.cx.other_members();
        self.learners.retain_awaited(&mut others, self.cx.leads(), self.cx.clock.monotonic_ns());
        others.iter().try_fold(LogIndex::MAX, |lowest, other| {
            self.reports.of(other.node).map(|told| lowest.min(told))
        })
    }

    /// Tells the leader up to which index this node has deleted what the state gave up.
    pub(crate) async fn report_swept(&self, swept: LogIndex) {
        let Some(peers) = &self.cx.peers else { return };
        let Some(leader) = self.cx.other_leader() else { return };
        if let Err(error) = peers.report(&leader, swept).await {
            tracing::debug!(
                error = error_chain(&error),
                "could not report garbage collection progress to the leader"
            );
        }
    }

    /// Waits until no object of the dataset waits to be deleted, or a reader still holds one.
    pub(crate) async fn await_swept(&self, dataset: DatasetKey) -> Result<(), Error> {
        let mut rounds = self.inventory.jobs.rounds();
        self.inventory.jobs.wake();
        loop {
            let oldest = self.inventory.leases.oldest().unwrap_or(LogIndex::MAX);
            let waiting = catalog::sweepable(self.cx.view())?
                .into_iter()
                .filter(|(key, file, _)| !self.gone().contains(&(*key, *file)))
                .any(|(key, _, record)| key == dataset && record.since <= oldest);
            if !waiting {
                return Ok(());
            }
            self.cx.lifecycle.check_tasks()?;
            wait_round(&mut rounds).await?;
            // Of a round that ended since the call: an older failure may have been mended.
            if let Some(Failure { reason, kind, .. }) = self.inventory.jobs.sweep_failure() {
                return Err(Error::SweepFailed { reason, kind });
            }
        }
    }

    fn gone(&self) -> MutexGuard<'_, BTreeSet<FileKey>> {
        self.gone.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
