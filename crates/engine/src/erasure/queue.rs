//! The `erase` job: runs the steps of all open erasures. Those of different tables run side by side,
//! so one that fails or waits holds up no other.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{ErasureRecord, ErasureStage};
use alluvium_types::{CatalogFault, LogIndex, Rejection};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;

use super::Eraser;
use super::job::{Open, POLL_EVERY};
use super::progress::overlap;
use super::rewrite::CleanFiles;
use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::job_runner::{Job, Periodic};

/// The pause between two runs, after a failed step, and between two reports of the obstacles.
const EVERY: Duration = Duration::from_millis(500);
const EVERY_NS: u64 = 500_000_000;

tokio::task_local! {
    /// The erasure whose step is being polled.
    static CURRENT: LogIndex;
}

#[derive(Debug, Default)]
pub(crate) struct EraseJob {
    /// The open erasures, as of their last step.
    known: BTreeMap<LogIndex, Known>,
    report_at_ns: u64,
    has_obstacle: bool,
}

#[derive(Debug)]
struct Known {
    record: ErasureRecord,
    /// `None` while a step runs.
    clean: Option<CleanFiles>,
    retry_at_ns: u64,
}

impl Periodic for EraseJob {
    const JOB: Job = Job::Erase;
    type Component = Eraser;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, eraser: &Eraser) -> Result<(), Error> {
        let (cx, mut steps) = (&eraser.cx, FuturesUnordered::new());
        // A run that failed has dropped its steps.
        std::mem::take(&mut self.known).into_keys().for_each(|id| eraser.progress.forget(id));
        while !cx.is_stopping() {
            let may_begin = cx.lifecycle.has_caught_up() && !cx.raft.is_quarantined();
            if may_begin {
                let due = self.due(eraser)?.into_iter();
                steps.extend(due.map(|(open, clean)| eraser.attempt(open, clean)));
            }
            if steps.is_empty() && (self.known.is_empty() || !may_begin) {
                break;
            }
            self.report(eraser);
            if steps.is_empty() {
                tokio::time::sleep(POLL_EVERY).await;
            } else if let Ok(Some((id, clean, has_failed))) =
                tokio::time::timeout(POLL_EVERY, steps.next()).await
                && let Some(known) = self.known.get_mut(&id)
            {
                known.clean = Some(clean);
                known.retry_at_ns = if has_failed { cx.clock.monotonic_ns() + EVERY_NS } else { 0 };
            }
        }
        eraser.runner.note_progress(Job::Erase, String::new());
        Ok(())
    }
}

impl EraseJob {
    /// Returns the erasures that can take a step now. Two that share a table never do at once.
    fn due(&mut self, eraser: &Eraser) -> Result<Vec<(Open, CleanFiles)>, Error> {
        let (cx, mut due) = (&eraser.cx, Vec::new());
        let (seen, queue) = (cx.applied(), catalog::erasure_queue(cx.view())?);
        self.known.retain(|id, known| {
            let is_open = known.clean.is_none() || queue.iter().any(|(queued, _)| queued == id);
            if !is_open {
                eraser.progress.forget(*id);
            }
            is_open
        });
        for (id, record) in &queue {
            let is_busy = |other: &Known| other.clean.is_none() && overlap(record, &other.record);
            if self.known.values().any(is_busy)
                || eraser.progress.blocker(&queue, *id, record).is_some()
            {
                continue;
            }
            let known = self.known.entry(*id).or_insert_with(|| Known {
                record: record.clone(),
                clean: Some(CleanFiles::new()),
                retry_at_ns: 0,
            });
            if known.retry_at_ns <= cx.clock.monotonic_ns()
                && let Some(clean) = known.clean.take()
            {
                if known.record.stage_since != record.stage_since {
                    eraser.progress.forget(*id);
                }
                known.record = record.clone();
                let mut tables = catalog::families(cx.view(), &record.roots)?;
                // Their earlier objects go with those of the tables.
                if matches!(record.stage, ErasureStage::Deleting | ErasureStage::Purging) {
                    let views = catalog::rebuilt_views(cx.view(), *id)?;
                    tables.extend(catalog::families(
                        cx.view(),
                        &Vec::from_iter(views.iter().map(|it| it.table)),
                    )?);
                }
                due.push((Open { id: *id, record: record.clone(), tables, seen }, clean));
            }
        }
        Ok(due)
    }

    /// Reports the obstacles as a failure of the job, which raises its alarm.
    fn report(&mut self, eraser: &Eraser) {
        let now_ns = eraser.cx.clock.monotonic_ns();
        if now_ns < self.report_at_ns {
            return;
        }
        self.report_at_ns = now_ns + EVERY_NS;
        let obstacle = |(id, Known { record, .. }): (&LogIndex, &Known)| {
            let (report, due) = (eraser.progress.of(*id), eraser.unconfirmed(record));
            let mut text = format!(
                "erasure {id} of table {} is {}: {}",
                record.table,
                record.stage.name(),
                report.obstacle()?
            );
            if report.failure.is_none() {
                text.extend(due.iter().map(|node| format!(", not confirmed by node {node}")));
            }
            Some(text)
        };
        let obstacles = Vec::from_iter(self.known.iter().filter_map(obstacle));
        if !obstacles.is_empty() {
            eraser.runner.note_outcome(Job::Erase, Err(obstacles.join("; ")));
        } else if self.has_obstacle {
            eraser.runner.note_outcome(Job::Erase, Ok(()));
        }
        self.has_obstacle = !obstacles.is_empty();
    }
}

impl Eraser {
    /// Runs one step. Returns the erasure, its clean files, and whether the step failed.
    async fn attempt(&self, open: Open, mut clean: CleanFiles) -> (LogIndex, CleanFiles, bool) {
        let (id, step) = (open.id, Box::pin(self.step(&open, &mut clean)));
        let failure = match CURRENT.scope(id, self.cx.unless_stopping(step)).await {
            Ok(()) => None,
            // The state has changed since it was read.
            Err(
                Error::Rejected(
                    Rejection::Catalog(CatalogFault::ErasureStage(_))
                    | Rejection::File { .. }
                    | Rejection::DatasetNotFound { .. },
                )
                | Error::DatasetNotFound { .. },
            ) => {
                tokio::time::sleep(POLL_EVERY).await;
                None
            }
            Err(error) => Some(error_chain(&error)),
        };
        let before = self.progress.of(id);
        // The first stage notes the table and the file that it is at; the others only their waits.
        let failure = failure.map(|error| match &before.activity {
            Some(activity) if open.record.stage == ErasureStage::Rewriting => {
                format!("{activity}: {error}")
            }
            Some(_) | None => error,
        });
        if failure.is_some() && failure != before.failure && !self.cx.is_stopping() {
            tracing::warn!(erasure = id.0, error = failure, "an erasure failed, will try again");
        }
        let has_failed = failure.is_some();
        self.progress.set_failure(id, failure);
        (id, clean, has_failed)
    }

    /// Reports what the current step does.
    pub(super) fn note(&self, activity: String) {
        if let Ok(id) = CURRENT.try_with(|id| *id) {
            self.progress.note(id, activity.clone(), self.cx.clock.monotonic_ns());
        }
        self.runner.note_progress(Job::Erase, activity);
    }
}
