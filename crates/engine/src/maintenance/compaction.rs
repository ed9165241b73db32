//! The `compact` job: takes the tables in turn, and plans one compaction at a time; in shared
//! buckets, one for each member.
//!
//! Its state only saves reads of the metadata; `tiers` and `clustering` decide.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use alluvium_state_machine::record::{FileRecord, FileState};
use alluvium_state_machine::{View, catalog};
use alluvium_types::{Command, Compact, DatasetKey, FileId, LogIndex, Outcome};

use crate::config::Config;
use crate::error::Error;
use crate::files::jobs::Failure;
use crate::job_runner::{Job, Periodic};
use crate::maintenance::clustering::Clustered;
use crate::maintenance::scheduler::Scheduler;
use crate::maintenance::tiers;
use crate::maintenance::tiers::{Candidate, Usage};

const EVERY: Duration = Duration::from_secs(1);
/// How long after a start the first run waits: a command that opens a directory briefly plans none.
const FIRST_RUN: Duration = Duration::from_secs(10);
/// How long a table rests after a compaction, and after one that was abandoned.
const TABLE_REST_NS: u64 = 3_000_000_000;
const ABANDONED_REST_NS: u64 = 600_000_000_000;
/// Replaced bytes from which the status points out a table without retention, if they also exceed
/// its live bytes.
const LARGE_HISTORY_BYTES: u64 = 1024 * 1024 * 1024;

#[derive(Debug, Default)]
pub(crate) struct CompactJob {
    has_waited: bool,
    tables: BTreeMap<DatasetKey, Table>,
}

#[derive(Debug, Default)]
struct Table {
    /// The last change, the live files and the clustering with which it had nothing to compact.
    settled: Option<(LogIndex, Vec<FileId>, Vec<String>)>,
    /// The keys of the tombstones above each live file, counted up to `counted_to`.
    keys_above: BTreeMap<FileId, u64>,
    counted_to: LogIndex,
    /// Its last compaction, and when that was planned.
    last: Option<(FileId, u64)>,
    /// The inputs of that compaction.
    last_inputs: Vec<FileId>,
}

impl Periodic for CompactJob {
    const JOB: Job = Job::Compact;
    type Component = Scheduler;

    fn pause(&mut self, _config: &Config) -> Duration {
        if std::mem::replace(&mut self.has_waited, true) { EVERY } else { FIRST_RUN }
    }

    async fn run(&mut self, scheduler: &Scheduler) -> Result<(), Error> {
        if scheduler.is_compacting()? {
            return Ok(());
        }
        let (at, now_ns) = (scheduler.cx.applied(), scheduler.cx.clock.monotonic_ns());
        let mut names = catalog::all_names(scheduler.cx.view(), at)?;
        let mut known = std::mem::take(&mut self.tables);
        self.tables =
            names.iter().map(|(_, key)| (*key, known.remove(key).unwrap_or_default())).collect();
        // A write that is replacing files would lose them to the compaction.
        let uploads = catalog::open_uploads(scheduler.cx.view())?;
        names.retain(|(_, dataset)| {
            !uploads.iter().any(|it| it.dataset == *dataset && it.parts == 0)
        });
        // The table that has waited longest goes first.
        names.sort_by_key(|(_, dataset)| self.tables[dataset].last.map(|(_, since_ns)| since_ns));
        let mut outcome = Ok(());
        for (name, dataset) in names {
            let table = self.tables.entry(dataset).or_default();
            match table.choose(scheduler, dataset, at, now_ns) {
                Ok(None) => {}
                Ok(Some(group)) => {
                    table.last_inputs = group.iter().map(|file| file.file).collect();
                    table.last = scheduler
                        .plan_compaction(&name, dataset, &group, at)
                        .await?
                        .map(|it| (it, now_ns));
                    break;
                }
                // One table must not hold up the others.
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }
}

impl Table {
    fn choose(
        &mut self,
        scheduler: &Scheduler,
        dataset: DatasetKey,
        at: LogIndex,
        now_ns: u64,
    ) -> Result<Option<Vec<Candidate>>, Error> {
        let view = scheduler.cx.view();
        if catalog::clone_of(view, dataset)?.is_some_and(|clone| clone.is_materializing) {
            let group = shared_group(&catalog::current_files(view, dataset, at)?);
            if !group.is_empty() {
                // Only a failure delays it.
                self.rests(scheduler, dataset, now_ns)?;
                scheduler.proposer.backpressure().check_room_for(tiers::bytes_of(&group))?;
                return Ok(Some(group));
            }
        }
        if !catalog::policy(view, dataset)?.policy.auto_compact
            || self.rests(scheduler, dataset, now_ns)?
        {
            return Ok(None);
        }
        let list = catalog::file_list(view, dataset, at)?;
        let files = &list.live;
        if files.iter().chain(&list.pending).any(|file| file.reserved_by.is_some()) {
            return Ok(None);
        }
        let changed_at = catalog::counters(view, dataset)?.changed_at.min(at);
        let cluster_by = catalog::layout(view, dataset)?.cluster_by;
        let state = Some((changed_at, files.iter().map(|file| file.file).collect(), cluster_by));
        if self.settled == state {
            return Ok(None);
        }
        let candidates = self.candidates(scheduler, dataset, files, at)?;
        let groups =
            match Clustered::read(view, dataset, files.iter().map(AsRef::as_ref), &candidates)? {
                Some(clustered) => {
                    clustered.due().into_iter().map(|it| self.after_abort(it)).collect()
                }
                None if scheduler.cx.is_shared(dataset)? => {
                    // A clone does not copy its source's files only for their size.
                    let own =
                        candidates.iter().zip(files).filter(|it| !it.1.is_shared()).map(|it| *it.0);
                    tiers::groups(&candidates)
                        .into_iter()
                        .chain(tiers::large_group(&Vec::from_iter(own)))
                        .collect()
                }
                None => tiers::groups(&candidates),
            };
        let usage = if groups.is_empty() { Usage::default() } else { usage(view, dataset)? };
        let Some(group) = groups.into_iter().find(|group| usage.allows(group)) else {
            self.settled = state;
            return Ok(None);
        };
        scheduler.proposer.backpressure().check_room_for(tiers::bytes_of(&group))?;
        Ok(Some(group))
    }

    /// Halves a sort that did not finish, so that it comes to fit between the writes that abort it.
    fn after_abort(&self, mut group: Vec<Candidate>) -> Vec<Candidate> {
        if group.iter().any(|it| self.last_inputs.contains(&it.file)) {
            group.truncate((self.last_inputs.len() / 2).max(2));
        }
        group
    }

    /// Returns whether the table was compacted just now, or the error if that was abandoned.
    fn rests(
        &self,
        scheduler: &Scheduler,
        dataset: DatasetKey,
        now_ns: u64,
    ) -> Result<bool, Error> {
        let Some((file, since_ns)) = self.last else { return Ok(false) };
        let rested_ns = now_ns.saturating_sub(since_ns);
        match scheduler.inventory.jobs.abandoned(dataset, file) {
            Some(Failure { reason, kind, .. }) if rested_ns < ABANDONED_REST_NS => {
                Err(Error::CompactionAbandoned { file, reason, kind })
            }
            Some(_) | None => Ok(rested_ns < TABLE_REST_NS),
        }
    }

    /// Describes live files, and reads only the tombstones that were not counted for them yet.
    fn candidates(
        &mut self,
        scheduler: &Scheduler,
        dataset: DatasetKey,
        files: &[Arc<FileRecord>],
        at: LogIndex,
    ) -> Result<Vec<Candidate>, Error> {
        let known = |file: &FileRecord| match self.keys_above.get(&file.file) {
            Some(keys) => (*keys, self.counted_to),
            None => (0, file.folded_to),
        };
        let Some(from) = files.iter().map(|file| known(file).1).min() else {
            return Ok(Vec::new());
        };
        // Each tombstone's index, with the keys of it and all later ones.
        let (mut totals, mut total) = (Vec::new(), 0);
        for (index, keys) in
            catalog::tombstone_sizes(scheduler.cx.view(), dataset, from, at)?.into_iter().rev()
        {
            total += u64::from(keys);
            totals.push((index, total));
        }
        let candidate = |file: &FileRecord| {
            let (keys, counted_to) = known(file);
            let above = &totals[..totals.partition_point(|(index, _)| counted_to < *index)];
            Candidate::of(file, keys + above.last().map_or(0, |(_, total)| *total))
        };
        let candidates: Vec<_> = files.iter().map(AsRef::as_ref).filter_map(candidate).collect();
        self.keys_above = candidates.iter().map(|it| (it.file, it.keys_above)).collect();
        self.counted_to = at;
        Ok(candidates)
    }
}

impl Scheduler {
    /// Returns whether every member has a compaction. One that keeps failing does not count.
    fn is_compacting(&self) -> Result<bool, Error> {
        let (failing, mut idle) = (self.inventory.jobs.failures(), self.cx.members().len().max(1));
        for (dataset, file) in catalog::planned(self.cx.view())? {
            let plan = catalog::file(self.cx.view(), dataset, file, LogIndex::MAX)?;
            if plan.is_some_and(|plan| plan.is_compacted())
                && !failing.iter().any(|(key, _)| *key == (dataset, file))
            {
                idle = if self.cx.is_shared(dataset)? { idle.saturating_sub(1) } else { 0 };
            }
        }
        Ok(idle == 0)
    }

    async fn plan_compaction(
        &self,
        name: &str,
        dataset: DatasetKey,
        group: &[Candidate],
        cutoff: LogIndex,
    ) -> Result<Option<FileId>, Error> {
        let inputs = group.iter().map(|file| file.file).collect();
        let planned =
            self.propose_job(Command::Compact(Compact { dataset, inputs, cutoff })).await?;
        let Some(Outcome::CompactionPlanned { file }) = planned else { return Ok(None) };
        let (files, bytes) = (group.len(), tiers::bytes_of(group));
        let progress = format!("table {name}: {files} files, {bytes} bytes, into file {file}");
        self.runner.note_progress(Job::Compact, progress);
        Ok(Some(file))
    }
}

/// Returns the next files of a clone to replace with one of its own.
fn shared_group(files: &[FileRecord]) -> Vec<Candidate> {
    let shared = files.iter().filter(|file| file.is_shared() && file.reserved_by.is_none());
    tiers::first_group(shared.filter_map(|file| Candidate::of(file, 0)))
}

fn usage(view: &dyn View, dataset: DatasetKey) -> Result<Usage, Error> {
    let mut usage = Usage::default();
    for file in catalog::files(view, dataset, LogIndex::MAX)? {
        let (total, attested) = match &file.state {
            FileState::Live(attested) => (&mut usage.live_bytes, attested),
            FileState::Replaced { attested, .. } => (&mut usage.replaced_bytes, attested),
            FileState::Planned | FileState::Staged(_) => continue,
        };
        *total += attested.digest.len_bytes;
        if !file.is_compacted() {
            usage.original_bytes += attested.digest.len_bytes;
        }
    }
    Ok(usage)
}

/// Returns the tables without a retention whose history takes much space, each with the bytes
/// of its replaced and of its live files. Unreadable metadata raises an alarm of its own.
pub(crate) fn large_history(view: &dyn View) -> Vec<(String, u64, u64)> {
    let large = |(name, dataset)| {
        let policy = catalog::policy(view, dataset).ok()?.policy;
        policy.retention_ms.is_none().then_some(())?;
        let Usage { live_bytes, replaced_bytes, .. } = usage(view, dataset).ok()?;
        let is_large = LARGE_HISTORY_BYTES.max(live_bytes) <= replaced_bytes;
        is_large.then_some((name, replaced_bytes, live_bytes))
    };
    catalog::all_names(view, LogIndex::MAX).into_iter().flatten().filter_map(large).collect()
}
