//! The `import` job: on the leader, starts a follower for each connector and reports on them.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_types::{DatasetKey, ErrorKind};
use futures::FutureExt as _;
use tokio::sync::watch;

use super::Importer;
use super::follower::{Follower, Status};
use crate::config::Config;
use crate::error::Error;
use crate::job_runner::{Job, JobRunner, Periodic};

const EVERY: Duration = Duration::from_millis(500);

/// The status of each follower. One that has ended has closed its channel.
#[derive(Debug)]
pub(crate) struct ImportJob {
    runner: JobRunner,
    followers: BTreeMap<DatasetKey, watch::Receiver<Status>>,
    has_reported: bool,
}

impl ImportJob {
    pub(crate) fn new(runner: JobRunner) -> Self {
        Self { runner, followers: BTreeMap::new(), has_reported: false }
    }
}

impl Periodic for ImportJob {
    const JOB: Job = Job::Import;
    type Component = Importer;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, importer: &Importer) -> Result<(), Error> {
        let cx = &importer.executor.cx;
        self.followers.retain(|_, status| status.has_changed().is_ok());
        let (mut progress, mut failures) = (Vec::new(), Vec::new());
        for (dataset, record) in catalog::connectors(cx.view())? {
            let table = cx.name_of(dataset);
            let is_paused = record.pause.is_some();
            let status = self.followers.entry(dataset).or_insert_with(|| {
                let (status, receiver) = watch::channel(Status::Connecting);
                let follower = Follower::new(importer.clone(), dataset, record, status);
                importer.executor.tables.tasks.background("connector", follower.run().boxed());
                receiver
            });
            let state = match &*status.borrow() {
                _ if is_paused => "paused".to_owned(),
                Status::Connecting => "connecting".to_owned(),
                Status::Copying => "copying".to_owned(),
                Status::Following { lag_ms } => format!("lag {lag_ms} ms"),
                Status::Failing(error) => {
                    failures.push(format!("table {table}: {error}"));
                    "retrying".to_owned()
                }
            };
            progress.push(format!("table {table}: {state}"));
        }
        if std::mem::replace(&mut self.has_reported, !progress.is_empty()) || self.has_reported {
            self.runner.note_progress(Job::Import, progress.join("; "));
        }
        match failures.is_empty() {
            true => Ok(()),
            false => Err(Error::Import {
                kind: ErrorKind::Unavailable,
                message: failures.join("; "),
                hint: None,
            }),
        }
    }
}
