//! The `uploads` job: keeps slow and abandoned uploads from holding the log.
//!
//! A writer seals and aborts its own upload. This job stands in for one that is slow or has died.

use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::UploadRecord;
use alluvium_types::{Command, Incarnation, LogIndex, Maintenance, StageContent, UploadId};

use crate::config::Config;
use crate::error::Error;
use crate::job_runner::{Job, Periodic};
use crate::maintenance::scheduler::Scheduler;

const EVERY: Duration = Duration::from_millis(500);
/// How long an upload that cannot be sealed may be idle while the log is over its limit. Its
/// writer has all parts in memory and sends them without a pause.
const IDLE_MS_MAX: u64 = 10_000;

#[derive(Debug)]
pub(crate) struct UploadsJob;

impl Periodic for UploadsJob {
    const JOB: Job = Job::Uploads;
    type Component = Scheduler;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, scheduler: &Scheduler) -> Result<(), Error> {
        let uploads = catalog::uploads(scheduler.cx.view())?;
        let rows: u64 = uploads.iter().map(|(_, upload)| upload.items).sum();
        scheduler
            .runner
            .note_progress(Job::Uploads, format!("{} open, with {rows} rows", uploads.len()));
        if !scheduler.proposer.can_seal_uploads()? {
            return Ok(());
        }
        for (id, upload) in uploads {
            if let Some(command) = scheduler.upload_action(id, &upload)? {
                scheduler.propose_job(Command::Maintenance(command)).await?;
            }
        }
        Ok(())
    }
}

impl Scheduler {
    fn upload_action(
        &self,
        id: UploadId,
        upload: &UploadRecord,
    ) -> Result<Option<Maintenance>, Error> {
        let (dataset, now_ms) = (upload.dataset, self.cx.clock.wall_ms());
        let load = catalog::load(self.cx.view(), id)?;
        let abort = Maintenance::AbortUpload { dataset, upload: id, begun_at: load.retried_at };
        if !upload.is_open(now_ms) {
            return Ok(Some(abort));
        }
        let log_bytes = self.proposer.backpressure().closed_bytes();
        let bounds = self.cx.raft.log_bounds()?;
        let middle = bounds.first.map_or(0, |first| first.0.midpoint(bounds.committed.0));
        if log_bytes < self.proposer.backpressure().log_limit() / 2 || middle < upload.first_index.0
        {
            return Ok(None);
        }
        let table = catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?;
        let is_current = |version| table.is_some_and(|table| table.schema_version == version);
        if let StageContent::Rows { schema_version, .. } = upload.content
            && dataset.incarnation != Incarnation::UNMADE
            && (is_current(schema_version) || schema_version.is_provisional())
        {
            let seal = Maintenance::SealUpload { dataset, upload: id };
            return Ok((load.sealed_parts < upload.parts).then_some(seal));
        }
        let is_idle = IDLE_MS_MAX < now_ms.saturating_sub(upload.active_at_ms);
        Ok((is_idle && self.proposer.backpressure().log_limit() <= log_bytes).then_some(abort))
    }
}
