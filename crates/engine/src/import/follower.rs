//! A follower: runs one connector while this node leads, or cleans up after a paused one.
//!
//! All its state is the connector's record, which it reads again after any failure. Each of its
//! entries names the record that it started from, so none can take effect twice.

use std::time::Duration;

use alluvium_import::{Layout, Source};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ConnectorRecord;
use alluvium_types::{
    ConnectorChange, DatasetKey, ErrorKind, Progress, Rejection, SchemaChange, Step,
};
use tokio::sync::watch;

use super::Importer;
use super::connectors::{check_key, source_of};
use super::snapshot::{field_of, fill};
use crate::api::Caller;
use crate::error::{Error, error_chain};
use crate::job_runner::Job;
use crate::log::targets::Target;
use crate::tables::appender::loader::LoadMode;
use crate::tables::write::WriteSet;
use crate::tables::write::activity::Activity;
use crate::tables::write::read_set::ReadSet;

mod stream;

/// How often it checks that it should still run.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// The first and the longest wait after a failure.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));
/// How long it may take to clean up after a connector that was dropped.
const RELEASE_MAX: Duration = Duration::from_secs(30);

/// What a follower is doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Status {
    Connecting,
    Copying,
    Following { lag_ms: u64 },
    Failing(String),
}

/// Why an attempt has ended.
#[derive(Debug)]
enum Failure {
    Source(alluvium_import::Error),
    Node(Error),
}

impl From<alluvium_import::Error> for Failure {
    fn from(error: alluvium_import::Error) -> Self {
        Self::Source(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Node(error)
    }
}

pub(super) struct Follower {
    importer: Importer,
    dataset: DatasetKey,
    /// As of this follower's last entry, or last read.
    record: ConnectorRecord,
    status: watch::Sender<Status>,
    backoff: Duration,
}

impl Follower {
    pub(super) fn new(
        importer: Importer,
        dataset: DatasetKey,
        record: ConnectorRecord,
        status: watch::Sender<Status>,
    ) -> Self {
        Self { importer, dataset, record, status, backoff: BACKOFF.0 }
    }

    pub(super) async fn run(mut self) {
        let (cx, dataset, since) =
            (std::sync::Arc::clone(&self.importer.executor.cx), self.dataset, self.record.since);
        let own = || {
            Ok::<_, Error>(catalog::connector(cx.view(), dataset)?.filter(|it| it.since == since))
        };
        let paused_at = |record: &ConnectorRecord| record.pause.as_ref().map(|_| record.changed_at);
        let pause = paused_at(&self.record);
        let dismissed = async {
            let is_wanted = || {
                let is_paused = catalog::is_paused(cx.view(), Job::Import.name()).unwrap_or(true);
                let is_same = matches!(own(), Ok(Some(record)) if paused_at(&record) == pause);
                is_same && !is_paused && cx.leads() && !cx.raft.is_quarantined()
            };
            while is_wanted() {
                tokio::time::sleep(CHECK_EVERY).await;
            }
        };
        let work = async {
            tokio::select! {
                () = dismissed => {}
                () = Box::pin(self.retry()) => {}
            }
            if matches!(own(), Ok(None)) {
                // It may have created a slot after the client that dropped it has cleaned up.
                drop(tokio::time::timeout(RELEASE_MAX, self.importer.release(&self.record)).await);
            }
        };
        cx.lifecycle.until_stopped(work).await;
    }

    /// Drops the slot and the publication of a paused connector, and then idles. A resumed one has
    /// new ones, and these may be what keeps the source from updating its table.
    async fn stay_paused(&self) {
        let mut has_warned = false;
        while let Err(error) = self.release_if_paused().await {
            if !std::mem::replace(&mut has_warned, true) {
                let (table, error) =
                    (self.importer.executor.cx.name_of(self.dataset), error_chain(&error));
                tracing::warn!(
                    table,
                    error,
                    "cannot drop the slot of a paused connector, will try again"
                );
            }
            tokio::time::sleep(BACKOFF.1).await;
        }
        std::future::pending().await
    }

    async fn release_if_paused(&self) -> Result<(), Error> {
        // Another leader may have resumed it.
        self.importer.executor.proposer.linearizable().await?;
        let record = catalog::connector(self.importer.executor.cx.view(), self.dataset)?;
        match record.filter(|record| record.pause.is_some()) {
            Some(record) => self.importer.release(&record).await,
            None => Ok(()),
        }
    }

    /// Makes attempts until the connector is paused or gone.
    async fn retry(&mut self) {
        if self.record.pause.is_some() {
            return Box::pin(self.stay_paused()).await;
        }
        while let Err(failure) = Box::pin(self.attempt()).await {
            let (message, is_final) = self.classify(&failure);
            let table = self.importer.executor.cx.name_of(self.dataset);
            if is_final
                && self
                    .commit(WriteSet::default(), Progress::Paused { reason: message.clone() })
                    .await
                    .is_ok()
            {
                return tracing::warn!(table, reason = message, "a connector has paused");
            }
            let failing = Status::Failing(message.clone());
            if self.status.send_replace(failing.clone()) != failing {
                tracing::warn!(table, error = message, "a connector failed, will try again");
            }
            tokio::time::sleep(self.backoff).await;
            self.backoff = self.backoff.saturating_mul(2).min(BACKOFF.1);
        }
    }

    /// Returns the text of a failure, and whether it takes an operator to continue.
    fn classify(&self, failure: &Failure) -> (String, bool) {
        match failure {
            // A changed password or privilege may be restored, but a first copy has a waiting user.
            Failure::Source(error) => {
                let is_refused = self.record.changed_at == self.record.since
                    && error.kind() != ErrorKind::Unavailable;
                (error.to_string(), error.is_of_table() || is_refused)
            }
            Failure::Node(error) => {
                let is_of_rows = matches!(
                    error,
                    Error::Rows(_)
                        | Error::Invalid(_)
                        | Error::Statement(_)
                        | Error::TooLarge { .. }
                ) || matches!(
                    error,
                    Error::Rejected(Rejection::Illegal { .. } | Rejection::LanceColumn { .. })
                );
                (error_chain(error), is_of_rows)
            }
        }
    }

    async fn attempt(&mut self) -> Result<(), Failure> {
        self.importer.executor.proposer.linearizable().await?;
        let record = catalog::connector(self.importer.executor.cx.view(), self.dataset)
            .map_err(Error::from)?;
        let Some(record) = record.filter(|it| it.since == self.record.since && it.pause.is_none())
        else {
            return Ok(());
        };
        self.record = record;
        let source = source_of(&self.record)?;
        loop {
            if self.record.position.is_some() {
                let reason = Box::pin(self.follow(&source)).await?;
                let table = self.importer.executor.cx.name_of(self.dataset);
                tracing::info!(table, reason, "a connector copies its table again");
                // A cause that a copy does not remove must not keep the source busy.
                tokio::time::sleep(self.backoff).await;
                self.backoff = self.backoff.saturating_mul(2).min(BACKOFF.1);
            }
            Box::pin(self.copy(&source)).await?;
        }
    }

    /// Replaces the rows of the table with a snapshot, after adding the columns that it lacks.
    async fn copy(&mut self, source: &Source) -> Result<(), Failure> {
        let (tables, followed) = (&self.importer.executor.tables, &self.record.connector.table);
        // First, so that a connector which pauses does not create a slot.
        let earlier = self.record.shape.as_ref();
        let described = source.describe_followed(followed).await?;
        earlier.map_or(Ok(()), |shape| described.check_extends(shape))?;
        let owner = self.importer.owner_of(&self.record);
        let snapshot = source.snapshot_to_follow(followed, (&owner, self.serial())).await?;
        earlier.map_or(Ok(()), |shape| snapshot.description.check_extends(shape))?;
        self.status.send_replace(Status::Copying);
        let Target { record, schema } = self.target().await?;
        let columns = snapshot.description.columns.iter();
        let missing = columns.filter(|column| Layout::position(&schema, &column.name).is_none());
        let added: Vec<_> = missing.map(field_of).map(SchemaChange::Add).collect();
        if !added.is_empty() {
            tables.evolve(&self.caller(), record.name.as_str(), added).await?;
        }
        let schema = self.target().await?.schema;
        let layout = Layout::new(&snapshot.description, &schema)?;
        check_key(&layout, &schema)?;
        let position = snapshot.position.clone().expect("a snapshot to follow has a position");
        let shape = snapshot.description.shape();
        let step = self.step(Progress::Copied { position: position.clone(), shape: shape.clone() });
        let (name, origin) = (record.name.as_str(), self.record.connector.source());
        let loader = tables.loader(self.caller(), name, LoadMode::Replace, &origin);
        let loader = fill::<Failure>(loader, snapshot, &layout).await?;
        self.record.changed_at = Box::pin(loader.commit(Some(step))).await?.index;
        (self.record.position, self.record.shape) = (Some(position), Some(shape));
        Ok(())
    }

    /// Commits a write together with the connector's progress.
    async fn commit(&mut self, mut write: WriteSet, progress: Progress) -> Result<(), Error> {
        write.last_steps.push(self.step(progress));
        let (caller, mut activity) =
            (self.caller(), Activity::named("(the changes of a connector)"));
        self.record.changed_at = self
            .importer
            .executor
            .tables
            .commit(&caller, &mut write, &mut ReadSet::default(), &mut activity)
            .await?;
        Ok(())
    }

    fn step(&self, progress: Progress) -> Step {
        Step::Connector(self.dataset, ConnectorChange::Progress(self.record.changed_at, progress))
    }

    fn caller(&self) -> Caller {
        Caller::named(&self.record.actor)
    }

    fn serial(&self) -> u32 {
        u32::try_from(self.importer.executor.cx.draw_number() >> 32).expect("32 bits are left")
    }

    /// Returns the table. It keeps its name, because it cannot be dropped before its connector.
    async fn target(&self) -> Result<Target, Error> {
        self.importer
            .executor
            .proposer
            .target(&self.importer.executor.cx.name_of(self.dataset))
            .await
    }
}
