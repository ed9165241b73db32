//! The `refresh` job: refreshes the materialized views that have an interval, and rebuilds those that
//! an erasure or a replaced view has reached.
//!
//! Scheduled refreshes yield a query slot to rebuilds, and delay an erasure no longer than a
//! client's statement can.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_state_machine::catalog::{self, MaterializedView};
use alluvium_state_machine::record::Rebuild;
use alluvium_types::{Command, DatasetKey, ErrorKind, MaterializedViewChange, Step, Transaction};
use futures::StreamExt as _;
use futures::future::{AbortHandle, Abortable};
use futures::stream::FuturesUnordered;

use crate::api::Caller;
use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::job_runner::{Job, Periodic};
use crate::sql::query::SqlExecutor;

const EVERY: Duration = Duration::from_millis(100);
/// The most refreshes at a time, and the most rebuilds. Each takes a query slot from the clients.
const RUNNING_MAX: usize = 2;
/// A view rests at least this many times as long as its refresh took.
const REST_FACTOR: u64 = 1;
/// The pause after a conflict or an outage.
const RETRY_MS: u64 = 200;
/// The longest time after which a failing view is tried again, if its interval is longer.
const FAILURE_RETRY_MS_MAX: u64 = 60_000;
const ERROR_CHARS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct RefreshJob {
    /// The monotonic time before which a view is not started again.
    resting: BTreeMap<DatasetKey, u64>,
}

/// A refresh or a rebuild that has begun.
struct Running {
    is_rebuild: bool,
    begun_ms: u64,
    /// The barriers of erasures before it began.
    barriers: u64,
    cancel: AbortHandle,
}

/// Returns how many rebuilds, or scheduled refreshes, may run.
fn running_max(
    running: &BTreeMap<DatasetKey, Running>,
    is_rebuild: bool,
    config: &Config,
) -> usize {
    match !is_rebuild && running.values().any(|it| it.is_rebuild) {
        true => RUNNING_MAX.min(config.concurrent_queries.saturating_sub(1)),
        false => RUNNING_MAX,
    }
}

/// Cancels the latest scheduled refreshes if they leave no query slot to a rebuild, and those that an
/// erasure waits for once they have run for the statement timeout.
fn preempt(running: &BTreeMap<DatasetKey, Running>, executor: &SqlExecutor, now_ms: u64) {
    let (config, barriers) = (&executor.cx.config, executor.inventory.leases.barriers());
    let mut scheduled = Vec::from_iter(running.values().filter(|it| !it.is_rebuild));
    scheduled.sort_by_key(|it| it.begun_ms);
    for (nth, refresh) in scheduled.into_iter().enumerate() {
        let is_late = config.statement_timeout
            < Duration::from_millis(now_ms.saturating_sub(refresh.begun_ms));
        if running_max(running, false, config) <= nth || (is_late && refresh.barriers < barriers) {
            refresh.cancel.abort();
        }
    }
}

impl Periodic for RefreshJob {
    const JOB: Job = Job::Refresh;
    type Component = SqlExecutor;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, executor: &SqlExecutor) -> Result<(), Error> {
        let (cx, mut steps) = (&executor.cx, FuturesUnordered::new());
        let mut running = BTreeMap::<DatasetKey, Running>::new();
        let now_ms = || cx.clock.monotonic_ns() / 1_000_000;
        let mut outcome = Ok(());
        loop {
            let may_begin = cx.leads() && !cx.is_stopping() && outcome.is_ok();
            self.resting.retain(|_, until_ms| now_ms() < *until_ms);
            for view in if may_begin { self.due(executor, &running)? } else { Vec::new() } {
                let is_rebuild = view.progress.rebuild.is_some();
                let alike = running.values().filter(|it| it.is_rebuild == is_rebuild).count();
                if running_max(&running, is_rebuild, &cx.config) <= alike {
                    continue;
                }
                let (begun_ms, (cancel, registration)) = (now_ms(), AbortHandle::new_pair());
                let barriers = executor.inventory.leases.barriers();
                running.insert(view.key(), Running { is_rebuild, begun_ms, barriers, cancel });
                steps.push(async move {
                    let step = cx.unless_stopping(Box::pin(unless_obsolete(executor, &view)));
                    let done = Abortable::new(step, registration).await.unwrap_or(Ok(true));
                    (view, begun_ms, done)
                });
            }
            preempt(&running, executor, now_ms());
            if steps.is_empty() {
                return outcome;
            }
            if let Ok(Some((view, begun_ms, done))) =
                tokio::time::timeout(EVERY, steps.next()).await
            {
                running.remove(&view.key());
                let rest_ms = match &done {
                    Ok(_) if view.progress.rebuild.is_some() => 0,
                    Ok(true) => (now_ms() - begun_ms) * REST_FACTOR,
                    Ok(false) => view.definition.refresh_ms.unwrap_or(0).min(FAILURE_RETRY_MS_MAX),
                    Err(_) => RETRY_MS,
                };
                self.resting.insert(view.key(), now_ms() + rest_ms);
                outcome = outcome.and(done.map(drop).or_else(unless_conflict));
            }
        }
    }
}

fn unless_conflict(error: Error) -> Result<(), Error> {
    if is_conflict(&error) { Ok(()) } else { Err(error) }
}

/// Returns whether an error comes from a concurrent change of the view or its sources.
fn is_conflict(error: &Error) -> bool {
    use alluvium_types::Rejection::{DatasetNotFound, ExpectedIndex, SchemaVersion};
    matches!(
        error,
        Error::Rejected(ExpectedIndex { .. } | DatasetNotFound { .. } | SchemaVersion { .. })
            | Error::Overtaken { .. }
            | Error::UploadAborted
            | Error::DatasetNotFound { .. }
    )
}

impl RefreshJob {
    /// Returns the views that can take a step now, from the one that has waited longest.
    fn due(
        &self,
        executor: &SqlExecutor,
        running: &BTreeMap<DatasetKey, Running>,
    ) -> Result<Vec<MaterializedView>, Error> {
        let (metadata, now_ms) = (executor.cx.view(), executor.cx.clock.wall_ms());
        let is_paused = catalog::is_paused(metadata, Job::Refresh.name())?;
        // The index of the last refresh of each view that is running or due.
        let (mut busy, mut due) = (BTreeMap::new(), Vec::new());
        for view in catalog::materialized_views(metadata)? {
            let MaterializedView { definition, progress, .. } = &view;
            let (is_volatile, last_ms) =
                progress.last.as_ref().map_or((false, 0), |(it, ms)| (it.is_volatile, *ms));
            let is_due = match definition.refresh_ms {
                // An erasure waits for it, so it cannot be paused.
                _ if progress.rebuild.is_some() => view.can_rebuild(metadata)?,
                // A time in the future is that of a clock that was wrong.
                Some(every_ms) if !is_paused && every_ms <= now_ms.abs_diff(last_ms) => {
                    let is_stale = is_volatile || !view.is_current(metadata)?;
                    progress.error.is_some() || (definition.populated_at.is_some() && is_stale)
                }
                Some(_) | None => false,
            };
            // Each source gets one turn first, so busy ones cannot starve it.
            let is_ahead = |it| busy.get(it).is_some_and(|at| *at < progress.changed_at);
            let waits = progress.rebuild.is_none() && definition.tables.iter().any(is_ahead);
            let is_running = running.contains_key(&view.key());
            let is_due = is_due && !is_running && !self.resting.contains_key(&view.key());
            if is_running || is_due {
                busy.insert(view.key(), progress.changed_at);
            }
            if is_due && !waits {
                due.push((last_ms, view));
            }
        }
        due.sort_by_key(|it| it.0);
        Ok(due.into_iter().map(|it| it.1).collect())
    }
}

/// Cancels a [`step`] once it can only conflict: its view was dropped, refreshed or marked for a rebuild.
async fn unless_obsolete(executor: &SqlExecutor, view: &MaterializedView) -> Result<bool, Error> {
    let mut step = Box::pin(step(executor, view));
    loop {
        if let Ok(done) = tokio::time::timeout(EVERY, &mut step).await {
            return done;
        }
        let present = catalog::materialized_view(executor.cx.view(), view.key())?;
        if present.is_none_or(|it| it.progress.changed_at != view.progress.changed_at) {
            return Ok(true);
        }
    }
}

/// Returns `false` if the view's query has failed, which its record then has.
async fn step(executor: &SqlExecutor, view: &MaterializedView) -> Result<bool, Error> {
    let (caller, dataset) = (Caller::named(Job::Refresh.name()), view.key());
    let propose = async |change| {
        let command = Command::Transaction(Transaction {
            steps: vec![Step::MaterializedView(dataset, change)],
        });
        executor.proposer.propose(&caller, command, &[]).await.map(drop)
    };
    if let Some(Rebuild::History(_)) = view.progress.rebuild {
        return propose(MaterializedViewChange::DiscardHistory).await.map(|()| true);
    }
    let read_at = executor.proposer.linearizable().await?;
    let Err(error) = executor.refresh_alone(caller.clone(), dataset, read_at, None).await else {
        return Ok(true);
    };
    let error = error.overtaken_at(read_at);
    let is_outage = matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::StorageFull);
    if is_conflict(&error) || (is_outage && view.progress.rebuild.is_some()) || !executor.cx.leads()
    {
        return Err(error);
    }
    let error = String::from_iter(error_chain(&error).chars().take(ERROR_CHARS_MAX));
    if view.progress.rebuild.is_some() {
        executor.refresh_alone(caller, dataset, read_at, Some(error)).await?;
    } else if view.progress.error.as_ref() != Some(&error) {
        propose(MaterializedViewChange::Fail { read_at, error }).await?;
    }
    Ok(false)
}
