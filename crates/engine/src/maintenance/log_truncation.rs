//! The `log` job: keeps the log short by sealing old rows, flushing, taking a snapshot and purging.
//!
//! An entry is purged only when no unsealed rows, planned seal or open upload need it, its effect
//! on the metadata is durable, and a snapshot covers it. The unsealed rows of a table that has lost
//! rows are then in that snapshot alone.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use alluvium_state_machine::record::FileContent;
use alluvium_state_machine::{MetaStore as _, catalog};
use alluvium_types::{Command, DatasetKey, LogIndex, Rejection, Seal, Swept};

use crate::api::Caller;
use crate::cluster::digest_check::Digests;
use crate::config::Config;
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::files::inventory::FileInventory;
use crate::job_runner::{Job, Periodic};
use crate::log::proposer::Proposer;
use crate::runtime::blocking::blocking;
use crate::store::disk_usage::DiskProbe;

/// Entries that a purge leaves behind the snapshot, because a purge that runs into a queued apply is a known
/// hazard of the consensus library. A log of large entries keeps fewer: see `purge_margin`.
pub(crate) const PURGE_MARGIN: u64 = 64;

/// A follower that was silent for longer gets a snapshot when it comes back, if the log is purged meanwhile.
const FED_MAX: Duration = Duration::from_secs(10);

/// How often the sizes are looked at.
const EVERY: Duration = Duration::from_millis(500);
/// Log bytes since the last flush at which the metadata is flushed, so that a restart replays little.
const FLUSH_EVERY_BYTES: u64 = 256 * 1024 * 1024;

/// How long a snapshot that found no room rests before it is tried again, in nanoseconds.
const SNAPSHOT_AGAIN_NS: u64 = 5_000_000_000;
/// How far the log's clock may be behind while an upload is open and the log is long.
const CLOCK_BEHIND_MS_MAX: u64 = 5_000;
/// The part of the log's entries, as a divisor, that a purge must gain to be worth a snapshot.
const PURGE_SHARE: u64 = 8;

/// Entries applied since the last flush at which the metadata is flushed.
const FLUSH_EVERY_ENTRIES: u64 = 50_000;

/// What was done at which size of the log.
#[derive(Debug, Default)]
pub(crate) struct LogJob {
    flushed_at_bytes: u64,
    /// When the next snapshot may be tried, by the monotonic clock: one that fails half way costs as much as one that does
    /// not.
    snapshot_from_ns: u64,
}

impl Periodic for LogJob {
    const JOB: Job = Job::Log;
    type Component = LogTruncator;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, truncator: &LogTruncator) -> Result<(), Error> {
        truncator.run_once(self).await
    }
}

/// Measures the log and shortens it.
#[derive(Debug)]
pub(crate) struct LogTruncator {
    pub(crate) disk: Arc<dyn DiskProbe>,
    pub(crate) digests: Arc<Digests>,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl LogTruncator {
    /// Measures the log and the disk, and returns the bytes that count against the log's limit. Writes
    /// are refused while the measurement fails.
    pub(crate) fn measure(&self) -> Result<u64, Error> {
        let backpressure = self.proposer.backpressure();
        let usage = self.disk.usage().map_err(|source| {
            backpressure.not_measured();
            Error::DirectoryUnusable { path: self.cx.config.data_dir.clone(), source }
        })?;
        backpressure.measured(usage.log_bytes, usage.closed_bytes, usage.free_bytes);
        Ok(usage.closed_bytes)
    }

    /// Runs the `log` job once. A run that fails loses nothing: the log only stays longer.
    async fn run_once(&self, progress: &mut LogJob) -> Result<(), Error> {
        let written = self.proposer.backpressure().proposed_bytes();
        let kept = self.measure()?;
        let durable = self.cx.store.durable().map_or(0, |entry| entry.index.0);
        let entries = self.cx.applied().0.saturating_sub(durable);
        let bytes = written.saturating_sub(progress.flushed_at_bytes);
        let is_due = bytes >= FLUSH_EVERY_BYTES || entries >= FLUSH_EVERY_ENTRIES;
        if is_due && self.proposer.backpressure().has_room_to_flush() {
            self.flush().await?;
            progress.flushed_at_bytes = written;
        }
        if kept < self.proposer.backpressure().log_limit() / 2 {
            return Ok(());
        }
        let is_over = kept >= self.proposer.backpressure().log_limit();
        // What one node proposes, all do; each shortens its own log.
        let proposes = self.cx.is_single_node() || self.cx.leads();
        if proposes {
            self.advance_clock().await?;
        }
        // What is sealed already can leave the log even when nothing more can be sealed.
        let sealed = if proposes { self.seal_old(is_over).await } else { Ok(()) };
        self.shorten(progress, kept).await?;
        sealed
    }

    async fn flush(&self) -> Result<(), Error> {
        let store = Arc::clone(&self.cx.store);
        blocking(move || store.flush()).await?;
        Ok(())
    }

    /// Moves the log's clock while uploads are open: these keep the log from being purged until they expire by that
    /// clock, and it stands still while nothing is accepted.
    async fn advance_clock(&self) -> Result<(), Error> {
        let behind_ms = self.cx.clock.wall_ms().saturating_sub(catalog::clock(self.cx.view())?);
        let uploads = catalog::open_uploads(self.cx.view())?;
        let Some(upload) = uploads.first().filter(|_| behind_ms > CLOCK_BEHIND_MS_MAX) else {
            return Ok(());
        };
        let command = Command::Swept(Swept { dataset: upload.dataset, files: Vec::new() });
        match self.proposer.propose(&Caller::system(), command, &[]).await {
            // A refused command moves the clock too.
            Ok(_) | Err(Error::Rejected(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Seals every dataset whose oldest unsealed row lies in the older half of the log, or all of them.
    async fn seal_old(&self, all: bool) -> Result<(), Error> {
        let bounds = self.cx.raft.log_bounds()?;
        let first = bounds.first.map_or(0, |first| first.0);
        let middle = LogIndex(first.midpoint(bounds.committed.0));
        // A planned seal holds the log back anyway. A second one would only lengthen the queue.
        let sealing = self.tables_being_sealed()?;
        for record in catalog::live(self.cx.view(), LogIndex::MAX)? {
            let counters = catalog::counters(self.cx.view(), record.dataset)?;
            let is_old = counters.unsealed_deltas > 0 && (all || counters.unsealed_first <= middle);
            if is_old
                && !sealing.contains(&record.dataset)
                && self.proposer.first_lost(record.dataset)?.is_none()
            {
                self.seal(record.dataset).await?;
            }
        }
        Ok(())
    }

    fn tables_being_sealed(&self) -> Result<BTreeSet<DatasetKey>, Error> {
        let mut tables = BTreeSet::new();
        for (dataset, file) in catalog::planned(self.cx.view())? {
            let plan = catalog::file(self.cx.view(), dataset, file, LogIndex::MAX);
            if plan.ok().flatten().is_some_and(|it| matches!(it.content, FileContent::Seal { .. }))
            {
                tables.insert(dataset);
            }
        }
        Ok(tables)
    }

    async fn seal(&self, dataset: DatasetKey) -> Result<(), Error> {
        match self.proposer.propose(&Caller::system(), Command::Seal(Seal { dataset }), &[]).await {
            // A table that was dropped since it was listed has no unsealed rows.
            Ok(_)
            | Err(
                Error::Rejected(Rejection::DatasetNotFound { .. }) | Error::DatasetNotFound { .. },
            ) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Purges what nothing needs any more, when that is worth a snapshot or the log is over its limit.
    async fn shorten(&self, progress: &mut LogJob, kept: u64) -> Result<(), Error> {
        let (is_over, is_tight) = (
            kept >= self.proposer.backpressure().log_limit(),
            kept >= self.proposer.backpressure().log_limit() / 4 * 3,
        );
        if !self.may_shorten(is_over) {
            return Ok(());
        }
        // Read before the state is: what is applied afterwards may be needed and is not looked for.
        let applied = self.cx.applied();
        let needed = self.retained_from()?;
        let unmade = self.inventory.unmade_from()?;
        let needed = needed.into_iter().chain(unmade).min();
        let upto = needed.map_or(applied, |first| applied.min(LogIndex(first.0.saturating_sub(1))));
        let bounds = self.cx.raft.log_bounds()?;
        let (Some(first), Some(last)) = (bounds.first, bounds.last) else { return Ok(()) };
        // A follower that answers is fed from the log as long as that is not over its limit: a snapshot costs it more.
        let slowest = self.slowest_follower(last).filter(|_| !is_over);
        let upto = slowest.map_or(upto, |slowest| upto.min(slowest));
        let margin = purge_margin(last.0 - first.0, is_tight);
        let reachable = upto.0.min(applied.0.saturating_sub(margin));
        let gain = reachable.saturating_sub(first.0);
        let is_worth = gain > 0 && (is_over || gain >= (last.0 - first.0) / PURGE_SHARE);
        if !is_worth {
            return Ok(());
        }
        if self.proposer.backpressure().has_room_to_flush() {
            self.flush().await?;
            self.take_snapshot(progress).await?;
        }
        self.cx.raft.purge_with_margin(upto, margin).await?;
        Ok(())
    }

    /// Tries to purge the log up to an applied entry, whatever its size, for an erasure. Returns
    /// what it must wait for first.
    pub(crate) async fn purge_through(
        &self,
        upto: LogIndex,
    ) -> Result<Option<&'static str>, Error> {
        for record in catalog::live(self.cx.view(), LogIndex::MAX)? {
            let counters = catalog::counters(self.cx.view(), record.dataset)?;
            let is_old = 0 < counters.unsealed_deltas && counters.unsealed_first <= upto;
            if is_old && self.proposer.first_lost(record.dataset)?.is_none() {
                self.seal(record.dataset).await?;
            }
        }
        let mut needed = self.retained_from()?.into_iter().chain(self.inventory.unmade_from()?);
        if needed.any(|first| first <= upto) {
            self.advance_clock().await?;
            return Ok(Some("earlier rows to be sealed, and earlier loads to end"));
        }
        let last = self.cx.raft.log_bounds()?.last.unwrap_or(upto);
        if self.slowest_follower(last).is_some_and(|it| it < upto) || !self.may_shorten(false) {
            return Ok(Some("the followers to catch up"));
        }
        self.cx.raft.trigger_snapshot().await?;
        let purged = self.cx.raft.purge_with_margin(upto, 0).await?;
        Ok((purged < Some(upto)).then_some("the log to be purged"))
    }

    /// Returns the first entry that the log must keep for rows. Those of a dataset that has lost some will never be sealed: snapshots
    /// carry them, so that the others can be written on.
    fn retained_from(&self) -> Result<Option<LogIndex>, Error> {
        if self.cx.raft.lost_entries().is_empty() {
            return Ok(catalog::retained_from(self.cx.view(), LogIndex::MAX)?);
        }
        let uploads = catalog::open_uploads(self.cx.view())?.into_iter();
        let mut firsts: Vec<LogIndex> = uploads.map(|upload| upload.first_index).collect();
        for record in catalog::stored(self.cx.view())? {
            if self.proposer.first_lost(record.dataset)?.is_none() {
                firsts.extend(self.proposer.unsealed_entries(record.dataset)?.into_iter().min());
            }
        }
        Ok(firsts.into_iter().min())
    }

    /// Says whether the log may lose its oldest entries now.
    fn may_shorten(&self, is_over: bool) -> bool {
        let Some(peers) = &self.cx.peers else { return true };
        // Replicas differ, and who is right is not known: one that is away may yet say it, if it can make its state from
        // the log. A snapshot would make it a copy of one side.
        // Only a leader compares: one that lost the leadership would never hear that the dispute is over.
        let is_disputed = self.cx.leads() && self.digests.undecided().is_some();
        // A newcomer whose link breaks goes on with the snapshot that it has a part of, as long as that is the newest.
        !is_disputed && (is_over || !peers.sends_snapshot())
    }

    /// Takes a snapshot. One for which the disk has no room is given up and tried again later: until then the log stays longer.
    async fn take_snapshot(&self, progress: &mut LogJob) -> Result<(), Error> {
        let now = self.cx.clock.monotonic_ns();
        if now < progress.snapshot_from_ns {
            return Ok(());
        }
        let failure = match self.cx.raft.trigger_snapshot().await {
            Ok(_) => None,
            Err(error @ alluvium_raft::Error::NoRoom { .. }) => Some(error_chain(&error)),
            Err(error) => return Err(error.into()),
        };
        if failure.is_some() {
            progress.snapshot_from_ns = now.saturating_add(SNAPSHOT_AGAIN_NS);
        }
        self.proposer.backpressure().note_snapshot(failure);
        Ok(())
    }

    /// Returns how far the slowest follower is that answered within some seconds; nothing on a node that does not lead.
    pub(crate) fn slowest_follower(&self, last: LogIndex) -> Option<LogIndex> {
        let answers = |follower: &alluvium_raft::Progress| {
            follower.silent_for.is_some_and(|silent| silent < FED_MAX)
        };
        let followers = self.cx.raft.progress()?.into_iter().filter(answers);
        let behind = followers.map(|follower| follower.behind).max()?;
        Some(LogIndex(last.0.saturating_sub(behind)))
    }
}

/// Returns how many of the log's `entries` a purge leaves behind the snapshot. Near the log's
/// limit it is at most a quarter of them, so that purges free the log however large they are.
fn purge_margin(entries: u64, is_tight: bool) -> u64 {
    if is_tight { PURGE_MARGIN.min(entries / 4) } else { PURGE_MARGIN }
}
