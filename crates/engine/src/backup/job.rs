//! The `backup` job: on the leader, creates a backup whenever the newest one is old enough.
//!
//! The location has the time of that backup, so a restart or a new leader keeps the schedule.

use std::time::Duration;

use alluvium_types::BucketPlace;

use super::create::BackupWriter;
use super::repository::Repository;
use super::{Retention, Schedule};
use crate::backup::prune::Pruner;
use crate::config::Config;
use crate::error::Error;
use crate::job_runner::{Job, JobRunner, Periodic};

/// The pause before the first run, after a failure, and on a node that does not lead.
const POLL_EVERY: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct BackupJob {
    runner: JobRunner,
    place: BucketPlace,
    every: Duration,
    keep: Option<Retention>,
    pruner: Pruner,
    /// Whether the backups were pruned since the last one was created.
    is_pruned: bool,
    /// A directory is created only once: if it is missing later, its disk may be unmounted.
    is_initialized: bool,
    /// The time until the next backup, if the last run found it out.
    due_in: Option<Duration>,
}

impl BackupJob {
    pub(crate) fn new(runner: JobRunner, Schedule { place, every, keep }: Schedule) -> Self {
        Self {
            runner,
            keep,
            pruner: Pruner::default(),
            is_pruned: false,
            place,
            every,
            is_initialized: false,
            due_in: None,
        }
    }

    async fn prune(&mut self, writer: &BackupWriter, repository: &Repository) -> Result<(), Error> {
        if let Some(keep) = self.keep.filter(|_| !self.is_pruned) {
            let (scratch, trusted_ms) = (writer.cx.dir.spill(), writer.cx.clock.trusted_ms());
            self.pruner.run(repository, keep, trusted_ms, &scratch, false).await?;
        }
        self.is_pruned = true;
        Ok(())
    }

    async fn run_once(&mut self, writer: &BackupWriter) -> Result<(), Error> {
        let (clock, url) = (&writer.cx.clock, &self.place.url);
        if !self.is_initialized {
            Repository::initialize(&writer.cx.config, &self.place).await?;
            self.is_initialized = true;
        }
        let repository = Repository::open_to_write(writer.cx.config.machine.as_ref(), &self.place)?;
        let newest_ms = writer.newest(&repository).await?.map(|it| it.time_ms);
        // A bucket shows a copy sooner, because its epoch is raised more often.
        writer.inventory.buckets.check_epochs().await?;
        writer.inventory.buckets.check_backup_epoch(url, &repository.bucket).await?;
        let (begun_ns, age) = (clock.monotonic_ns(), newest_ms.and_then(|it| clock.age_of(it)));
        if let Some(age) = age.filter(|age| *age < self.every) {
            self.prune(writer, &repository).await?;
            self.due_in = Some(self.every.saturating_sub(age));
            return Ok(());
        }
        let created = writer.write(&repository, &self.place).await?;
        let progress = format!("index {} is backed up to {url}", created.backup.index);
        let progress = [progress].into_iter().chain(created.notices).collect::<Vec<_>>();
        self.runner.note_progress(Job::Backup, progress.join("; "));
        self.is_pruned = false;
        self.prune(writer, &repository).await?;
        let took = Duration::from_nanos(clock.monotonic_ns().saturating_sub(begun_ns));
        self.due_in = Some(self.every.saturating_sub(took));
        Ok(())
    }
}

impl Periodic for BackupJob {
    const JOB: Job = Job::Backup;
    type Component = BackupWriter;

    fn pause(&mut self, _config: &Config) -> Duration {
        self.due_in.take().unwrap_or(POLL_EVERY.min(self.every))
    }

    async fn run(&mut self, writer: &BackupWriter) -> Result<(), Error> {
        writer.cx.unless_stopping(Box::pin(self.run_once(writer))).await
    }
}
