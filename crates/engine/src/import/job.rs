//! The `import` job: on the leader, starts a follower for each source and reports on them.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_types::ErrorKind;
use futures::FutureExt as _;
use tokio::sync::watch;

use super::Importer;
use super::follower::Follower;
use super::sources::SourceKey;
use super::status::{Status, Subject};
use crate::config::Config;
use crate::error::Error;
use crate::job_runner::{Job, JobRunner, Periodic};

const EVERY: Duration = Duration::from_millis(500);

/// The status of each follower. One that has ended has closed its channel.
#[derive(Debug)]
pub(crate) struct ImportJob {
    runner: JobRunner,
    followers: BTreeMap<SourceKey, watch::Receiver<Status>>,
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
        for (key, tables) in importer.sources()? {
            if !self.followers.contains_key(&key) {
                let (status, receiver) = watch::channel(Status::default());
                let follower = Follower::new(importer.clone(), key.clone(), status)?;
                importer.executor.tables.tasks.background("connector", follower.run().boxed());
                self.followers.insert(key.clone(), receiver);
            }
            let status = self.followers[&key].borrow();
            let shared = status.failures.range(..=Subject::Discovery);
            failures.extend(shared.map(|(_, error)| format!("{}: {error}", key.url)));
            for table in &tables {
                let name = cx.name_of(table.dataset);
                failures
                    .extend(status.failure_of(table).map(|error| format!("table {name}: {error}")));
                progress
                    .push(format!("table {name}: {}", status.progress_of(table, importer.now())));
            }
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
