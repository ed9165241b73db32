//! The `seal` job: seals unsealed rows that are old, fragmented, or too many for a key lookup.
//!
//! Apply seals by size. Age bounds how stale external readers are, and the number of unsealed
//! writes bounds what every query pays for a stream of small writes.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_query::LOOKUP_UNSEALED_ROWS_MAX;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{Command, DatasetKey, DatasetOptions, LogIndex, Seal};

use crate::config::Config;
use crate::error::Error;
use crate::job_runner::{Job, Periodic};
use crate::maintenance::scheduler::Scheduler;

const EVERY: Duration = Duration::from_millis(500);
/// Unsealed writes of a table at which it is sealed whatever their age.
const DELTAS_MAX: u64 = 1_024;
/// The number of new rows between two runs that counts as a bulk load.
const LOADED_ROWS_MIN: u64 = 8_192;
/// A load has ended after this many consecutive runs with fewer new rows.
const QUIET_RUNS: u32 = 6;
/// Seals of one run: many tables that become due together are spread over several.
const SEALS_PER_RUN: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct SealJob {
    /// The first unsealed delta of each table, and when this node first saw it, in nanoseconds.
    first_seen: BTreeMap<DatasetKey, (LogIndex, u64)>,
    /// By table and first unsealed delta.
    loads: BTreeMap<(DatasetKey, LogIndex), Load>,
}

/// How the unsealed rows of a table have arrived.
#[derive(Debug, Default)]
struct Load {
    rows: u64,
    loaded_rows: u64,
    quiet_runs: u32,
}

impl Load {
    /// Records a run, and returns whether a load has ended that is too large for key lookups.
    fn has_ended(&mut self, rows: u64) -> bool {
        let new = rows.saturating_sub(std::mem::replace(&mut self.rows, rows));
        match LOADED_ROWS_MIN <= new {
            true => (self.loaded_rows, self.quiet_runs) = (self.loaded_rows + new, 0),
            false => self.quiet_runs = self.quiet_runs.saturating_add(1),
        }
        LOOKUP_UNSEALED_ROWS_MAX < self.loaded_rows && QUIET_RUNS <= self.quiet_runs
    }
}

impl Periodic for SealJob {
    const JOB: Job = Job::Seal;
    type Component = Scheduler;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, scheduler: &Scheduler) -> Result<(), Error> {
        let mut due = self.due(scheduler)?;
        due.sort_by_key(|(_, dataset)| self.first_seen[dataset]);
        for (name, dataset) in due.into_iter().take(SEALS_PER_RUN) {
            if scheduler.propose_job(Command::Seal(Seal { dataset })).await?.is_some() {
                scheduler.runner.note_progress(Job::Seal, format!("sealed table {name}"));
            }
        }
        Ok(())
    }
}

impl SealJob {
    fn due(&mut self, scheduler: &Scheduler) -> Result<Vec<(String, DatasetKey)>, Error> {
        let (view, now_ns) = (scheduler.cx.view(), scheduler.cx.clock.monotonic_ns());
        let (mut seen, mut due) = (BTreeMap::new(), Vec::new());
        let mut loads = std::mem::take(&mut self.loads);
        // While a file of a table cannot be written, another seal would only lengthen the queue.
        let failures = scheduler.inventory.jobs.failures();
        for (name, dataset) in catalog::all_names(view, LogIndex::MAX)? {
            let counters = catalog::counters(view, dataset)?;
            if counters.unsealed_deltas == 0 {
                continue;
            }
            let first = counters.unsealed_first;
            let known = self.first_seen.get(&dataset).filter(|(index, _)| *index == first);
            let since_ns = known.map_or(now_ns, |(_, since_ns)| *since_ns);
            seen.insert(dataset, (first, since_ns));
            let Some(after_ms) = catalog::policy(view, dataset)?.policy.seal_after_ms else {
                continue;
            };
            // The recorded time also counts while this node was stopped, or did not lead.
            let due_ms = scheduler.cx.clock.wall_ms().saturating_sub(after_ms);
            let is_old = after_ms <= now_ns.saturating_sub(since_ns) / 1_000_000
                || catalog::index_at_time(view, dataset, due_ms)?.is_some_and(|it| first <= it);
            let mut load = loads.remove(&(dataset, first)).unwrap_or_default();
            let is_loaded = load.has_ended(counters.unsealed_rows)
                && is_sealed_after_load(view, dataset, scheduler.cx.applied())?;
            self.loads.insert((dataset, first), load);
            if (is_old || is_loaded || DELTAS_MAX <= counters.unsealed_deltas)
                && !failures.iter().any(|((failing, _), _)| *failing == dataset)
                && scheduler.proposer.first_lost(dataset)?.is_none()
            {
                due.push((name, dataset));
            }
        }
        self.first_seen = seen;
        Ok(due)
    }
}

/// Returns whether a table has a key to look up, and does not ask for larger files than the default.
fn is_sealed_after_load(view: &dyn View, dataset: DatasetKey, at: LogIndex) -> Result<bool, Error> {
    let Some(record) = catalog::dataset(view, dataset, at)? else { return Ok(false) };
    let schema = catalog::schema(view, dataset, record.schema_version, at)?;
    let (own, default) = (record.options, DatasetOptions::standard());
    Ok(!schema.key_columns.is_empty()
        && own.seal_rows <= default.seal_rows
        && own.seal_bytes <= default.seal_bytes)
}
