//! Garbage collection after table moves: the files in the previous bucket, and the local copies of
//! a move that failed.
//!
//! A file is deleted only after every member reads the table from its new bucket.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_types::{Command, DatasetKey, ErrorKind, Keep, KeepChange, LogIndex, bucket_of};

use crate::api::DEFAULT_BUCKET;
use crate::error::{Error, error_chain};
use crate::files::garbage_collector::GarbageCollector;
use crate::store::bucket_registry::{is_added, is_shared};

/// How long the deletion of moved files may hold other jobs up.
const EMPTY_MAX: Duration = Duration::from_secs(60);
/// A bucket that did not let go of moved files rests so many times as long as it held other jobs up, and at least so long.
const REST: u64 = 3;
const REST_NS_MIN: u64 = 5_000_000_000;

/// The file task's progress with the cleanup.
#[derive(Debug, Default)]
pub(super) struct MoveCleanup {
    /// The moves, by table and entry, whose previous location is empty on this node.
    left: BTreeSet<(DatasetKey, LogIndex)>,
    /// Buckets in which a deletion failed, and when to retry, by the monotonic clock.
    stuck: BTreeMap<String, u64>,
}

impl GarbageCollector {
    /// Deletes the files of moved datasets where they were before, as far as nobody reads them there any more. `incomplete` has the datasets that
    /// lack a file here, as of what was applied at `seen`. Returns the first index since which something waits to be deleted.
    pub(super) async fn leave(
        &self,
        cleanup: &mut MoveCleanup,
        incomplete: &BTreeSet<DatasetKey>,
        seen: LogIndex,
        everywhere: Option<LogIndex>,
    ) -> Result<Option<LogIndex>, Error> {
        let mut waits: Option<LogIndex> = None;
        for (dataset, leaves) in catalog::leaving(self.cx.view())? {
            if catalog::kept(self.cx.view(), dataset)?.leaves.as_ref() != Some(&leaves) {
                // Those before took their time, and it has moved on: what it leaves now is in another place.
                continue;
            }
            let since = leaves.since;
            let is_read = self.inventory.leases.may_need(since);
            let now = self.cx.clock.monotonic_ns();
            let is_stuck =
                cleanup.stuck.get(bucket_of(&leaves.bucket)).is_some_and(|until| now < *until);
            if is_read || is_stuck || seen < since || incomplete.contains(&dataset) {
                waits = waits.into_iter().chain([since]).min();
                continue;
            }
            let is_given_up = everywhere.is_some_and(|everywhere| since <= everywhere);
            let deletes = match is_shared(self.cx.view(), &leaves.bucket) {
                true => is_given_up && self.may_delete_for_all(since),
                false => !cleanup.left.contains(&(dataset, since)),
            };
            if deletes {
                if let Err(error) = self.empty(dataset, &leaves.bucket).await {
                    let (bucket, error) = (bucket_of(&leaves.bucket), error_chain(&error));
                    let table = self.cx.name_of(dataset);
                    tracing::info!(%dataset, table, bucket, error, "could not delete moved files from the old bucket, will try again");
                    let took = self.cx.clock.monotonic_ns().saturating_sub(now);
                    let rests = took.saturating_mul(REST).max(REST_NS_MIN);
                    cleanup.stuck.insert(bucket.to_owned(), (now + took).saturating_add(rests));
                    waits = waits.into_iter().chain([since]).min();
                    continue;
                }
                cleanup.left.insert((dataset, since));
            }
            if self.cx.leads()
                && is_given_up
                && (deletes || !is_shared(self.cx.view(), &leaves.bucket))
            {
                let command = Command::Keep(Keep { dataset, change: KeepChange::Left });
                self.proposer.propose_leading(command).await?;
            }
        }
        self.tidy().await;
        Ok(waits)
    }

    /// Deletes what a bucket has of a dataset. What one try does not end, the next one does: other files must not wait for it.
    async fn empty(&self, dataset: DatasetKey, bucket: &str) -> Result<(), Error> {
        let emptied = async {
            let Some(bucket) = self.inventory.buckets.bucket_to_empty(bucket).await? else {
                return Ok(());
            };
            Ok::<_, Error>(alluvium_materialize::leave(&bucket, dataset).await?)
        };
        let emptied = tokio::time::timeout(EMPTY_MAX, self.cx.unless_stopping(emptied)).await;
        emptied.unwrap_or_else(|_elapsed| {
            let reason = format!("timed out after {EMPTY_MAX:?}");
            Err(Error::SweepFailed { reason, kind: ErrorKind::Unavailable })
        })
    }

    /// Deletes what this node's own bucket has of datasets that are in another one. For the job task alone, which also puts files there.
    async fn tidy(&self) {
        self.inventory.buckets.close_former();
        let moves = &self.moves;
        if !moves.is_due(self.cx.clock.monotonic_ns()) {
            return;
        }
        if let Err(error) = self.tidy_own().await {
            tracing::info!(
                error = error_chain(&error),
                "could not delete the copies left by a failed move"
            );
        }
    }

    async fn tidy_own(&self) -> Result<(), Error> {
        let (moves, own) = (&self.moves, self.inventory.buckets.get(DEFAULT_BUCKET)?);
        for record in catalog::stored(self.cx.view())? {
            let dataset = record.dataset;
            if !is_added(&record.bucket) || !moves.begin_emptying(dataset, self.cx.clock.wall_ms())
            {
                continue;
            }
            let emptied = async {
                // It may have come here since the list was made. What it leaves behind here is deleted when nobody reads it.
                let leaves = catalog::kept(self.cx.view(), dataset)?.leaves;
                let is_elsewhere = is_added(&self.inventory.location_of(dataset)?);
                if is_elsewhere && leaves.is_none_or(|leaves| is_added(&leaves.bucket)) {
                    alluvium_materialize::leave(&own, dataset).await?;
                }
                Ok::<_, Error>(())
            };
            let emptied = emptied.await;
            moves.end_emptying();
            emptied?;
        }
        Ok(())
    }
}
