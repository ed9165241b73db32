//! The `lance` job: polls the tables that have Lance on, and lets callers wait for it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_materialize::Error as FileError;
use alluvium_materialize::lance::LanceReport;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{DatasetKey, LogIndex};
use tokio::sync::{Notify, oneshot};

use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::export::lance::cleanup::Cleanup;
use crate::export::lance::directory::LanceDirectory;
use crate::export::lance::table::{Step, TableJob};
use crate::export::pacing::{Budget, nanos, pause_after};
use crate::files::inventory::FileInventory;
use crate::job_runner::{Job, JobRunner};
use crate::log::proposer::Proposer;

const BUDGET: Budget = Budget { format: "Lance", factor: 4, rest_max: Duration::from_secs(3) };
/// The pause after Lance has twice read back other rows than it was given. That is a bug, and each
/// attempt leaves a twin behind.
const MISMATCH_RETRY: Duration = Duration::from_secs(60 * 60);
/// How long the start of a node may take to read the indexes of its Lance tables.
const LOAD_MAX: Duration = Duration::from_secs(1);
/// The pause between two polls while a caller waits.
const SYNC_POLL: Duration = Duration::from_millis(50);
/// How long a caller waits for a seal or a data file.
const SYNC_WAIT_MAX: Duration = Duration::from_secs(60);

/// Writes, deletes and verifies the Lance tables.
#[derive(Debug)]
pub(crate) struct LanceExporter {
    pub(crate) directory: Arc<LanceDirectory>,
    // Held for one operation only.
    pub(crate) requests: Mutex<Requests>,
    /// Asks the job to run now.
    pub(crate) wanted: Notify,
    pub(crate) proposer: Proposer,
    pub(crate) runner: JobRunner,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

/// What other tasks want of the job.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    /// Checks that found problems.
    pub(super) repairs: BTreeMap<DatasetKey, LanceReport>,
    waiters: Vec<Waiter>,
}

/// A caller that waits for a job to complete one table, or all.
#[derive(Debug)]
pub(crate) struct Waiter {
    table: Option<DatasetKey>,
    done: oneshot::Sender<Option<Behind>>,
}

/// A table that is not up to date.
#[derive(Debug, Clone)]
pub(crate) struct Behind {
    pub(crate) table: String,
    pub(crate) reason: String,
}

impl Waiter {
    pub(crate) fn awaits(&self, table: DatasetKey) -> bool {
        self.table.is_none_or(|own| own == table)
    }

    /// Returns the first of `tables` that it waits for.
    pub(crate) fn among<'a, T>(&self, tables: &'a BTreeMap<DatasetKey, T>) -> Option<&'a T> {
        tables.iter().find(|(key, _)| self.awaits(**key)).map(|(_, found)| found)
    }

    pub(crate) fn answer(self, behind: Option<&Behind>) {
        // A caller that has gone needs no response.
        drop(self.done.send(behind.cloned()));
    }
}

/// The result of one poll of all tables.
#[derive(Debug, Default)]
struct Pass {
    /// Whether the job ran, and was not paused.
    has_run: bool,
    failed: BTreeMap<DatasetKey, Behind>,
    waiting: BTreeMap<DatasetKey, Behind>,
    /// Progress with the tables that have more twins to write.
    writing: BTreeMap<DatasetKey, String>,
    wrote_ns: u64,
}

/// The job's state.
#[derive(Debug, Default)]
pub(crate) struct LanceJob {
    tables: BTreeMap<DatasetKey, TableJob>,
    cleanup: Cleanup,
    waiters: Vec<Waiter>,
    /// When the waiters stop waiting for a seal, by the monotonic clock.
    deadline_ns: u64,
}

impl LanceExporter {
    pub(super) fn requests(&self) -> MutexGuard<'_, Requests> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Prepares the job, and reads the indexes of the tables so that the first query has them.
    pub(crate) async fn load(&self) -> LanceJob {
        // The job reports whatever fails here.
        let (enabled, mut job) =
            (self.directory.enabled().unwrap_or_default(), LanceJob::default());
        job.cleanup.observe(self, &enabled);
        let refreshes = enabled.iter().map(|(dataset, _)| self.directory.refresh(dataset));
        drop(tokio::time::timeout(LOAD_MAX, futures::future::join_all(refreshes)).await);
        job
    }

    /// Waits until one or all tables that this node writes show all sealed rows, and unused ones are
    /// gone.
    pub(crate) async fn sync(&self, table: Option<DatasetKey>) -> Result<(), Error> {
        let submit = |waiter| {
            self.requests().waiters.push(waiter);
            self.wanted.notify_one();
        };
        self.wait_for(table, submit).await
    }

    /// Submits a waiter to a job, and waits for its answer unless the node stops first.
    pub(crate) async fn wait_for(
        &self,
        table: Option<DatasetKey>,
        submit: impl FnOnce(Waiter),
    ) -> Result<(), Error> {
        let (done, answer) = oneshot::channel();
        submit(Waiter { table, done });
        let shutdown = || Error::from(alluvium_raft::Error::Shutdown);
        let behind = tokio::select! {
            behind = answer => behind.ok().ok_or_else(shutdown)?,
            () = self.cx.lifecycle.stopped() => return Err(shutdown()),
            task = self.cx.lifecycle.task_failure() => return Err(Error::TaskFailed { task }),
        };
        behind.map_or(Ok(()), |Behind { table, reason }| Err(Error::LanceBehind { table, reason }))
    }

    /// Returns the failures of `tables` while a job is paused.
    pub(crate) fn paused(
        &self,
        job: Job,
        tables: impl Iterator<Item = DatasetKey>,
    ) -> BTreeMap<DatasetKey, Behind> {
        let reason = format!("the {} job is paused", job.name());
        tables
            .map(|key| (key, Behind { table: self.cx.name_of(key), reason: reason.clone() }))
            .collect()
    }

    /// Fails every waiter, because the tables cannot be listed.
    pub(crate) fn fail_waiters(&self, waiters: &mut Vec<Waiter>, reason: &str) {
        for waiter in waiters.drain(..) {
            let table = waiter.table.map_or_else(|| "*".to_owned(), |key| self.cx.name_of(key));
            waiter.answer(Some(&Behind { table, reason: reason.to_owned() }));
        }
    }

    /// Runs the job for as long as it is awaited. It may be cancelled at any point.
    pub(crate) async fn run(&self, mut job: LanceJob) {
        // What a member applies before it has caught up may be long past.
        self.cx.lifecycle.until_caught_up().await;
        loop {
            let began_ns = self.cx.clock.monotonic_ns();
            job.admit_waiters(self);
            let mut pass = Pass::default();
            self.runner.run(Job::Lance, Box::pin(job.poll(self, &mut pass))).await;
            job.answer_waiters(self, &mut pass);
            let took_ns = self.cx.clock.monotonic_ns().saturating_sub(began_ns);
            let pause = match (pass.writing.is_empty(), job.waiters.is_empty()) {
                (false, _) => Duration::ZERO,
                (true, false) => SYNC_POLL,
                (true, true) => pause_after(took_ns.saturating_sub(pass.wrote_ns)),
            };
            drop(tokio::time::timeout(pause, self.wanted.notified()).await);
        }
    }
}

impl LanceJob {
    fn admit_waiters(&mut self, exporter: &LanceExporter) {
        let waiters = std::mem::take(&mut exporter.requests().waiters);
        if !waiters.is_empty() {
            self.tables.values_mut().for_each(TableJob::hurry);
            self.waiters.extend(waiters);
            self.extend_deadline(exporter);
        }
    }

    fn extend_deadline(&mut self, exporter: &LanceExporter) {
        self.deadline_ns = exporter.cx.clock.monotonic_ns().saturating_add(nanos(SYNC_WAIT_MAX));
    }

    fn answer_waiters(&mut self, exporter: &LanceExporter, pass: &mut Pass) {
        if self.waiters.is_empty() {
            return;
        }
        if self.waiters.iter().any(|waiter| waiter.among(&pass.writing).is_some()) {
            self.extend_deadline(exporter);
        }
        if !pass.has_run {
            let enabled = match exporter.directory.enabled() {
                Ok(enabled) => enabled,
                Err(error) => {
                    return exporter.fail_waiters(&mut self.waiters, &error_chain(&error));
                }
            };
            pass.failed = exporter.paused(Job::Lance, enabled.iter().map(|(it, _)| it.dataset));
        }
        let may_wait = exporter.cx.clock.monotonic_ns() < self.deadline_ns
            && !exporter.inventory.jobs.has_failures();
        let is_done = |waiter: &mut Waiter| {
            waiter.among(&pass.writing).is_none()
                && !(may_wait && waiter.among(&pass.waiting).is_some())
        };
        for waiter in self.waiters.extract_if(.., is_done) {
            let behind = waiter.among(&pass.failed).or_else(|| waiter.among(&pass.waiting));
            waiter.answer(behind);
        }
    }

    /// Polls every table once. Fails if one of them has failed twice in a row.
    async fn poll(&mut self, exporter: &LanceExporter, pass: &mut Pass) -> Result<(), String> {
        let enabled = exporter.directory.enabled().map_err(|error| error_chain(&error))?;
        pass.has_run = true;
        let buckets: BTreeMap<DatasetKey, &str> =
            enabled.iter().map(|(dataset, _)| (dataset.dataset, dataset.bucket.as_str())).collect();
        self.tables.retain(|key, _| buckets.contains_key(key));
        exporter.requests().repairs.retain(|key, _| buckets.contains_key(key));
        exporter.directory.retain(|key, bucket| buckets.get(&key) == Some(&bucket));
        self.cleanup.observe(exporter, &enabled);

        let mut failing = Vec::new();
        for (dataset, since) in &enabled {
            let is_paused = catalog::is_paused(exporter.cx.view(), Job::Lance.name());
            if is_paused.is_ok_and(|is_paused| is_paused) {
                pass.has_run = false;
                return Ok(());
            }
            failing.extend(self.poll_table(exporter, dataset, *since, pass).await);
        }
        let began_ns = exporter.cx.clock.monotonic_ns();
        self.cleanup.run(exporter).await;
        pass.wrote_ns += exporter.cx.clock.monotonic_ns().saturating_sub(began_ns);

        let counts = || format!("{} tables, {} failing", enabled.len(), failing.len());
        exporter.runner.note_progress(
            Job::Lance,
            pass.writing.values().next().cloned().unwrap_or_else(counts),
        );
        failing.into_iter().next().or_else(|| self.cleanup.failure.clone()).map_or(Ok(()), Err)
    }

    /// Polls one table unless it rests, and returns its repeated failure.
    async fn poll_table(
        &mut self,
        exporter: &LanceExporter,
        dataset: &DatasetRecord,
        since: LogIndex,
        pass: &mut Pass,
    ) -> Option<String> {
        let (key, table) = (dataset.dataset, dataset.name.to_string());
        let job = self.tables.entry(key).or_default();
        let repair = exporter.requests().repairs.remove(&key);
        let began_ns = exporter.cx.clock.monotonic_ns();
        if repair.is_some() || job.pacing.rests_until_ns <= began_ns {
            let step = exporter.poll_table(dataset, since, job, repair.as_ref()).await;
            let has_written = step.as_ref().map(|step| *step == Step::Committed);
            job.pacing.record(&exporter.cx, key, BUDGET, began_ns, has_written);
            // The pause between polls does not depend on requests to a bucket.
            pass.wrote_ns += exporter.cx.clock.monotonic_ns().saturating_sub(began_ns);
            match step {
                Ok(Step::Unchanged | Step::Committed) => {}
                Ok(Step::Waiting) => {
                    let reason = "it waits for a data file to be written".to_owned();
                    pass.waiting.insert(key, Behind { table: table.clone(), reason });
                }
                Ok(Step::Writing { done, total }) => {
                    pass.writing
                        .insert(key, format!("table {table}: {done} of {total} files written"));
                }
                Err(Error::LanceBehind { table, reason }) => {
                    pass.failed.insert(key, Behind { table, reason });
                }
                Err(error) => {
                    let differs =
                        matches!(error, Error::Materialize(FileError::TwinDiffers { .. }));
                    if differs && job.pacing.repeated_failure().is_some() {
                        job.pacing.rests_until_ns = began_ns.saturating_add(nanos(MISMATCH_RETRY));
                    }
                    pass.failed
                        .insert(key, Behind { table: table.clone(), reason: error_chain(&error) });
                }
            }
        } else if let Some(reason) = job.pacing.last_failure() {
            pass.failed.insert(key, Behind { table: table.clone(), reason: reason.to_owned() });
        }
        let failure = job.pacing.repeated_failure()?;
        Some(format!("table \"{table}\": {failure}"))
    }
}
