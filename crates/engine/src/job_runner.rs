//! The runner of periodic jobs: it paces them, pauses them, and records their outcomes.
//!
//! A cluster job runs only on the leader, and acts only through commands that it proposes as the
//! leader. It keeps no state that matters outside the log, so a new leader continues the work and
//! repeats none.
//!
//! A job that runs on a timer implements [`Periodic`]. One that is woken by the log has its own
//! loop, which calls [`JobRunner::run`].

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_query::JobReport;
use alluvium_raft::{RaftNode, Role as RaftRole};
use alluvium_state_machine::{View, catalog};

use crate::config::Config;
use crate::context::Context;
use crate::error::{Error, error_chain};

/// A cluster job rests this many times as long as it ran, which bounds its share of a CPU.
const REST_FACTOR: u32 = 10;
const REST_MAX: Duration = Duration::from_secs(10);

/// The periodic jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Job {
    Seal,
    Compact,
    Expire,
    Uploads,
    Format,
    Log,
    Caches,
    Scrub,
    Files,
    Delta,
    Rescue,
    Digests,
    Lance,
    Index,
    Autotune,
    Import,
    Backup,
    Erase,
    Ttl,
    Refresh,
}

impl Job {
    const ALL: [Self; 20] = [
        Self::Seal,
        Self::Compact,
        Self::Expire,
        Self::Uploads,
        Self::Format,
        Self::Log,
        Self::Caches,
        Self::Scrub,
        Self::Files,
        Self::Delta,
        Self::Rescue,
        Self::Digests,
        Self::Lance,
        Self::Index,
        Self::Autotune,
        Self::Import,
        Self::Backup,
        Self::Erase,
        Self::Ttl,
        Self::Refresh,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Seal => "seal",
            Self::Compact => "compact",
            Self::Expire => "expire",
            Self::Uploads => "uploads",
            Self::Format => "format",
            Self::Log => "log",
            Self::Caches => "caches",
            Self::Scrub => "scrub",
            Self::Files => "files",
            Self::Delta => "delta",
            Self::Rescue => "rescue",
            Self::Digests => "digests",
            Self::Lance => "lance",
            Self::Index => "index",
            Self::Autotune => "autotune",
            Self::Import => "import",
            Self::Backup => "backup",
            Self::Erase => "erase",
            Self::Ttl => "ttl",
            Self::Refresh => "refresh",
        }
    }

    pub(crate) fn is_pausable(name: &str) -> bool {
        Self::ALL.iter().any(|job| job.name() == name && job.can_pause())
    }

    fn is_of_cluster(self) -> bool {
        matches!(
            self,
            Self::Seal
                | Self::Compact
                | Self::Expire
                | Self::Uploads
                | Self::Digests
                | Self::Autotune
                | Self::Import
                | Self::Backup
                | Self::Ttl
                | Self::Refresh
        )
    }

    /// Returns whether it decides for each of its parts how long that rests, and whether a pause
    /// applies to it.
    fn paces_itself(self) -> bool {
        self == Self::Refresh
    }

    /// Returns whether it reads values of rows, so that its errors can quote one.
    #[rustfmt::skip]
    fn quotes_rows(self) -> bool {
        match self {
            Self::Import | Self::Ttl | Self::Lance | Self::Index | Self::Autotune
            | Self::Refresh => true,
            Self::Seal | Self::Compact | Self::Expire | Self::Uploads | Self::Format | Self::Log
            | Self::Caches | Self::Scrub | Self::Files | Self::Delta | Self::Rescue | Self::Digests
            | Self::Backup | Self::Erase => false,
        }
    }

    /// Without the others, writes would stop or memory would grow.
    fn can_pause(self) -> bool {
        matches!(
            self,
            Self::Seal
                | Self::Compact
                | Self::Expire
                | Self::Scrub
                | Self::Delta
                | Self::Rescue
                | Self::Lance
                | Self::Index
                | Self::Autotune
                | Self::Import
                | Self::Backup
                | Self::Ttl
                | Self::Refresh
        )
    }
}

/// The reports of all jobs, in the order of [`Job::ALL`].
#[derive(Debug, Default)]
pub(crate) struct Board(Mutex<[JobReport; Job::ALL.len()]>);

impl Board {
    fn update<T>(&self, job: Job, change: impl FnOnce(&mut JobReport) -> T) -> T {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner)[job as usize])
    }

    pub(crate) fn reports(&self, view: &dyn View, raft: &RaftNode) -> Vec<JobReport> {
        let leads = raft.status().role == RaftRole::Leader;
        let report = |job: Job| JobReport {
            name: job.name(),
            // Unreadable metadata fails the job itself, which reports it.
            is_paused: catalog::is_paused(view, job.name()).is_ok_and(|is_paused| is_paused),
            is_standby: job.is_of_cluster() && !leads,
            ..self.update(job, |report| report.clone())
        };
        Job::ALL.into_iter().map(report).collect()
    }

    /// Replaces the last errors that can quote a row. A job that still fails reports its own again.
    pub(crate) fn redact_errors(&self, replacement: &str) {
        for job in Job::ALL.into_iter().filter(|job| job.quotes_rows()) {
            self.update(job, |report| {
                report.last_error = report.last_error.take().map(|_| replacement.to_owned());
            });
        }
    }

    fn ended(&self, job: Job, outcome: Result<(), String>, now_ms: u64) {
        self.update(job, |report| {
            report.is_running = false;
            report.runs += 1;
            let Err(error) = outcome else {
                (report.failures_in_a_row, report.last_success_ms) = (0, Some(now_ms));
                return;
            };
            report.failures += 1;
            report.failures_in_a_row += 1;
            report.last_error = Some(error);
        });
    }
}

/// The work of a periodic job.
pub(crate) trait Periodic: Send + 'static {
    const JOB: Job;
    /// The component that the job works on.
    type Component: Send + Sync + 'static;

    /// Returns how long to wait before the next run.
    fn pause(&mut self, config: &Config) -> Duration;

    /// Runs once.
    fn run(
        &mut self,
        component: &Self::Component,
    ) -> impl Future<Output = Result<(), Error>> + Send;
}

/// Runs jobs and records their outcomes on the board.
#[derive(Debug, Clone)]
pub(crate) struct JobRunner {
    pub(crate) board: Arc<Board>,
    pub(crate) cx: Arc<Context>,
}

impl JobRunner {
    /// Runs a periodic job until the node stops.
    pub(crate) async fn repeat<P: Periodic>(self, component: Arc<P::Component>, mut job: P) {
        let (clock, mut rest) = (&self.cx.clock, Duration::ZERO);
        loop {
            let pause = tokio::time::sleep(job.pause(&self.cx.config).max(rest));
            if self.cx.lifecycle.until_stopped(pause).await.is_none() {
                return;
            }
            let begun_ns = clock.monotonic_ns();
            self.run_once(component.as_ref(), &mut job).await;
            if P::JOB.is_of_cluster() && !P::JOB.paces_itself() {
                let took = Duration::from_nanos(clock.monotonic_ns().saturating_sub(begun_ns));
                rest = took.saturating_mul(REST_FACTOR).min(REST_MAX);
            }
        }
    }

    pub(crate) async fn run_once<P: Periodic>(&self, component: &P::Component, job: &mut P) {
        let logged =
            async { job.run(component).await.map_err(|error| self.log_failure(P::JOB, &error)) };
        self.run(P::JOB, logged).await;
    }

    /// Logs a failure unless the previous run had the same, and returns its text.
    fn log_failure(&self, job: Job, error: &Error) -> String {
        let error = error_chain(error);
        let is_new = |report: &mut JobReport| {
            report.failures_in_a_row == 0 || report.last_error.as_ref() != Some(&error)
        };
        if self.board.update(job, is_new) && !self.cx.is_stopping() {
            tracing::warn!(job = job.name(), error, "a periodic job failed, will try again");
        }
        error
    }

    /// Runs `work` as one run of a job and records the outcome, unless the job is paused or belongs
    /// to another node.
    pub(crate) async fn run(&self, job: Job, work: impl Future<Output = Result<(), String>>) {
        let cx = &self.cx;
        let decides = cx.leads() && cx.lifecycle.has_caught_up() && !cx.raft.is_quarantined();
        let is_paused = match job.can_pause() && !job.paces_itself() {
            true => catalog::is_paused(cx.view(), job.name()),
            false => Ok(false),
        };
        if (job.is_of_cluster() && !decides) || matches!(is_paused, Ok(true)) {
            return self.board.update(job, |report| report.failures_in_a_row = 0);
        }
        self.board.update(job, |report| report.is_running = true);
        let outcome = match is_paused {
            Ok(_) => work.await,
            Err(error) => Err(error_chain(&error)),
        };
        if !cx.is_stopping() {
            self.board.ended(job, outcome, cx.clock.wall_ms());
        }
    }

    pub(crate) fn reports(&self) -> Vec<JobReport> {
        self.board.reports(self.cx.view(), &self.cx.raft)
    }

    /// Records an outcome in the middle of a run, for a job whose parts fail independently.
    pub(crate) fn note_outcome(&self, job: Job, outcome: Result<(), String>) {
        self.board.ended(job, outcome, self.cx.clock.wall_ms());
        self.board.update(job, |report| report.is_running = true);
    }

    /// Records what a job is doing, for `system.jobs`.
    pub(crate) fn note_progress(&self, job: Job, progress: String) {
        self.board.update(job, |report| report.progress = Some(progress));
    }
}
