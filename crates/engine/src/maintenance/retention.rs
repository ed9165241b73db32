//! The `expire` job: enforces the retention of each table, and purges dropped tables with the heads
//! of their streams.

use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::PolicyRecord;
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{CatalogChange, Command, DatasetKey, Expire, LogIndex, Maintenance, Outcome};

use crate::config::Config;
use crate::error::Error;
use crate::job_runner::{Job, Periodic};
use crate::maintenance::scheduler::Scheduler;

const EVERY: Duration = Duration::from_secs(1);
/// Entries of one run. Each prunes a bounded number of versions, and delays writes while it does.
const ENTRIES_PER_RUN: usize = 16;

#[derive(Debug)]
pub(crate) struct ExpireJob;

impl Periodic for ExpireJob {
    const JOB: Job = Job::Expire;
    type Component = Scheduler;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, scheduler: &Scheduler) -> Result<(), Error> {
        let (now_ms, trusted_ms) = (scheduler.cx.clock.wall_ms(), scheduler.cx.clock.trusted_ms());
        let mut trash = catalog::trash(scheduler.cx.view())?;
        trash.retain(|(_, record)| record.purge_at_ms <= trusted_ms);
        for (dataset, record) in trash.into_iter().take(ENTRIES_PER_RUN) {
            purge(scheduler, dataset, record.dropped_at).await?;
        }
        for _ in 0..ENTRIES_PER_RUN {
            if catalog::retired_heads(scheduler.cx.view())?.is_some() {
                scheduler.propose_job(Command::Maintenance(Maintenance::SweepHeads)).await?;
            }
        }
        let mut due = catalog::policies(scheduler.cx.view())?;
        due.retain(|(_, it)| it.needs_mark(now_ms) || it.due_floor(trusted_ms).is_some());
        // The longest overdue first, so that no table starves.
        due.sort_by_key(|(_, record)| record.marks.last().copied());
        for (dataset, record) in due.into_iter().take(ENTRIES_PER_RUN) {
            let Some(command) = enforcement(scheduler, dataset, &record, trusted_ms)? else {
                continue;
            };
            let command = Command::Maintenance(command);
            if let Some(Outcome::Expired { floor, .. }) = scheduler.propose_job(command).await? {
                let name = scheduler.cx.name_of(dataset);
                scheduler.runner.note_progress(
                    Job::Expire,
                    format!("expired table {name} below index {floor}"),
                );
            }
        }
        Ok(())
    }
}

/// Returns the command that marks a table, and expires no more than the trusted time allows.
fn enforcement(
    scheduler: &Scheduler,
    dataset: DatasetKey,
    record: &PolicyRecord,
    trusted_ms: u64,
) -> Result<Option<Maintenance>, Error> {
    let (cx, proposer) = (&scheduler.cx, &scheduler.proposer);
    let log_ms = catalog::clock(cx.view())?.max(cx.clock.wall_ms());
    if cx.is_time_trusted()? || record.due_floor(log_ms).is_none() {
        return Ok(Some(Maintenance::EnforceRetention { dataset }));
    }
    // A mark alone is no reason to raise the format of a single node.
    let format = match record.due_floor(trusted_ms) {
        Some(_) => proposer.usable_format()?,
        None => proposer.cluster_format()?,
    };
    let command = Maintenance::EnforceRetentionAt { dataset, trusted_ms };
    Ok((DEPENDENCY_FORMAT <= format).then_some(command))
}

async fn purge(
    scheduler: &Scheduler,
    dataset: DatasetKey,
    dropped_at: LogIndex,
) -> Result<(), Error> {
    let purge = Command::Catalog(CatalogChange::Purge { dataset, dropped_at });
    if scheduler.propose_job(purge).await?.is_none() {
        return Ok(());
    }
    let Some(table) = catalog::dataset(scheduler.cx.view(), dataset, LogIndex::MAX)? else {
        return Ok(());
    };
    scheduler.runner.note_progress(Job::Expire, format!("purged dropped table {}", table.name));
    let expire = Command::Expire(Expire { dataset, floor: table.floor });
    while let Some(Outcome::Expired { more: true, .. }) =
        scheduler.propose_job(expire.clone()).await?
    {}
    Ok(())
}
