//! A follower: runs all connectors of one source while this node leads (ADR 0071).
//!
//! It has four loops. `stream` applies changes, `copy` copies and repairs tables, `verify` compares
//! them, and `discovery` adds the new tables of schemas. What must survive is in the connectors'
//! records, which they read again after any failure. Each entry names the records that it started
//! from, so none can take effect twice.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_import::{LogOffset, Position, Snapshot, Source};
use alluvium_state_machine::catalog;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    ConnectorFault, DatasetKey, ErrorKind, FollowChange, LogIndex, Rejection, Step, TableProgress,
};
use tokio::sync::{Mutex, watch};

use super::Importer;
use super::sources::{FollowedTable, SourceKey, source_tables};
use super::status::{Status, Subject};
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::job_runner::Job;
use crate::log::targets::Target;
use crate::tables::write::WriteSet;
use crate::tables::write::activity::Activity;
use crate::tables::write::read_set::ReadSet;

mod apply;
mod compare;
mod copy;
mod definitions;
mod discovery;
mod pace;
mod stream;
mod verify;

/// How often a loop reads the connectors' records.
const POLL_EVERY: Duration = Duration::from_millis(250);
/// How often the source's definitions are read, and the positions of idle tables recorded.
const SURVEY_EVERY: Duration = Duration::from_secs(5);
/// The first and the longest wait after a failure.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));
/// After this long without a response the source counts as unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(90);
/// The age of a snapshot after which no further table is begun with it.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(10);

/// How long a snapshot may take to begin before that is an alarm.
const SNAPSHOT_WAIT_MAX: Duration = Duration::from_secs(60);

/// Why an attempt has ended.
#[derive(Debug)]
enum Failure {
    Source(alluvium_import::Error),
    Node(Box<Error>),
    /// A connector or its source has changed meanwhile. The next attempt starts from there.
    Outdated,
}

impl From<alluvium_import::Error> for Failure {
    fn from(error: alluvium_import::Error) -> Self {
        Self::Source(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let is_outdated = matches!(
            error,
            Error::Rejected(Rejection::Connector {
                reason: ConnectorFault::Changed | ConnectorFault::NotFound,
                ..
            })
        );
        if is_outdated { Self::Outdated } else { Self::Node(Box::new(error)) }
    }
}

impl Failure {
    fn silence() -> Self {
        alluvium_import::Error::Connection { reason: "the server does not respond".to_owned() }
            .into()
    }

    /// Returns the text for an alarm, unless it needs none.
    fn message(&self) -> Option<String> {
        match self {
            Self::Source(error) => Some(error.to_string()),
            Self::Node(error) => Some(error_chain(error.as_ref())),
            Self::Outdated => None,
        }
    }

    /// Returns the pause of a table that only an operator can continue after it.
    fn pause_of(&self, table: &FollowedTable) -> Option<TableProgress> {
        let is_final = match self {
            // A changed password or privilege may be restored, but a first copy has a waiting user.
            Self::Source(error) => {
                error.is_of_table()
                    || (table.record.changed_at == table.record.since
                        && error.kind() != ErrorKind::Unavailable)
            }
            Self::Node(error) => matches!(
                **error,
                Error::Rows(_)
                    | Error::Invalid(_)
                    | Error::Statement(_)
                    | Error::TooLarge { .. }
                    | Error::Rejected(Rejection::Illegal { .. } | Rejection::LanceColumn { .. })
            ),
            Self::Outdated => false,
        };
        self.message().filter(|_| is_final).map(|reason| TableProgress::Paused { reason })
    }
}

/// Limits a short request to the source.
async fn in_time<T>(
    request: impl Future<Output = Result<T, alluvium_import::Error>>,
) -> Result<T, Failure> {
    Ok(tokio::time::timeout(SILENCE_MAX, request)
        .await
        .map_err(|_elapsed| Failure::silence())??)
}

/// The point at which the stream must end an entry, so that tables can be compared with a snapshot.
#[derive(Debug, Clone, Default)]
enum Barrier {
    #[default]
    None,
    /// The snapshot's position is not known yet. Changes, which may be newer, wait this long for it.
    Opening(Duration),
    At(Position),
    /// At this index, these tables had exactly the transactions of the snapshot.
    Reached(LogIndex, Vec<FollowedTable>),
}

pub(super) struct Follower {
    importer: Importer,
    key: SourceKey,
    source: Source,
    /// The prefix of what it creates at the source.
    owner: String,
    status: watch::Sender<Status>,
    /// A running copy needs the source's log from here on.
    hold: watch::Sender<Option<LogOffset>>,
    barrier: watch::Sender<Barrier>,
    /// The tables that may have been written without a trace in the log, and so must be verified.
    /// Each has the time at which that was last noticed.
    unconfirmed: watch::Sender<BTreeMap<DatasetKey, Duration>>,
    /// Held while the publication changes. It has the copies for which that was last cleaned up.
    publication: Mutex<Option<Vec<(DatasetKey, LogIndex)>>>,
}

impl Follower {
    pub(super) fn new(
        importer: Importer,
        key: SourceKey,
        status: watch::Sender<Status>,
    ) -> Result<Self, Error> {
        let (source, owner) = (key.source()?, importer.owner_of(&key));
        let (hold, barrier, unconfirmed, publication) = Default::default();
        Ok(Self { importer, key, source, owner, status, hold, barrier, unconfirmed, publication })
    }

    pub(super) async fn run(self) {
        let cx = self.cx();
        let is_gone = || self.importer.sources().is_ok_and(|all| !all.contains_key(&self.key));
        let dismissed = async {
            let is_paused = || catalog::is_paused(cx.view(), Job::Import.name()).unwrap_or(true);
            while !is_gone() && !is_paused() && cx.leads() && !cx.raft.is_quarantined() {
                tokio::time::sleep(POLL_EVERY).await;
            }
        };
        let work = async {
            tokio::select! {
                () = dismissed => {}
                () = Box::pin(self.stream_changes()) => {}
                () = Box::pin(self.copy_tables()) => {}
                () = Box::pin(self.verify_tables()) => {}
                () = Box::pin(self.discover_tables()) => {}
            }
            if is_gone() {
                // It may have created a slot after the client that dropped it has cleaned up.
                drop(in_time(self.source.retain(&[], &self.owner)).await);
            }
        };
        cx.lifecycle.until_stopped(work).await;
    }

    fn cx(&self) -> &Context {
        &self.importer.executor.cx
    }

    fn now(&self) -> Duration {
        self.importer.now()
    }

    /// Returns its tables that meet a condition.
    fn tables(
        &self,
        is_wanted: impl Fn(&FollowedTable) -> bool,
    ) -> Result<Vec<FollowedTable>, Error> {
        Ok(self.importer.tables_of(&self.key)?.into_iter().filter(is_wanted).collect())
    }

    /// Makes sure that the records here are current, and that every member can apply its entries.
    async fn synchronize(&self) -> Result<(), Error> {
        let proposer = &self.importer.executor.proposer;
        proposer.linearizable().await?;
        Box::pin(proposer.require_format(IDENTITY_FORMAT)).await
    }

    /// Runs work on tables, and cancels it once none of them is in the phase that it was in.
    async fn while_current<T>(
        &self,
        tables: &[FollowedTable],
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let stage = |it: &FollowedTable| {
            (it.dataset, it.record.since, it.state.copied_at, it.is_streamed(), it.is_running())
        };
        let outdated = async {
            while !self.tables(|now| tables.iter().any(|it| stage(it) == stage(now)))?.is_empty() {
                tokio::time::sleep(POLL_EVERY).await;
            }
            Err(Failure::Outdated)
        };
        tokio::select! {
            biased;
            done = work => done,
            outdated = outdated => outdated,
        }
    }

    /// Begins a snapshot of tables, and raises their alarms if that takes long.
    async fn snapshot(
        &self,
        tables: &[FollowedTable],
        stream: &Position,
        subject: fn(DatasetKey) -> Subject,
    ) -> Result<(Snapshot, Position), Failure> {
        let names = source_tables(tables);
        let mut snapshot = self.source.snapshot_in(&names, (stream, self.importer.serial()));
        if let Ok(begun) = tokio::time::timeout(SNAPSHOT_WAIT_MAX, &mut snapshot).await {
            return Ok(begun?);
        }
        let report = |message: Option<&str>| {
            tables
                .iter()
                .for_each(|it| self.report(subject(it.dataset), message.map(str::to_owned)))
        };
        report(Some("its snapshot is waiting for an open or prepared transaction at the source"));
        let begun = snapshot.await;
        report(None);
        Ok(begun?)
    }

    /// Returns a table as it was at an index. It cannot be dropped before its connector.
    fn target(&self, dataset: DatasetKey, at: LogIndex) -> Result<Target, Error> {
        let gone = Error::Rejected(Rejection::DatasetNotFound { dataset });
        let record = catalog::dataset(self.cx().view(), dataset, at)?.ok_or(gone)?;
        let schema = catalog::schema(self.cx().view(), dataset, record.schema_version, at)?;
        Ok(Target { record, schema })
    }

    /// Commits a write together with the progress of its tables.
    async fn commit(
        &self,
        mut write: WriteSet,
        progress: Vec<(&FollowedTable, Vec<TableProgress>)>,
    ) -> Result<LogIndex, Error> {
        let Some((first, _)) = progress.first() else { return Ok(self.cx().applied()) };
        write.last_steps.push(step(&progress));
        let (tables, mut activity) = (&self.importer.executor.tables, activity());
        let index = tables
            .commit(&first.caller(), &mut write, &mut ReadSet::default(), &mut activity)
            .await?;
        for (table, steps) in &progress {
            steps.iter().for_each(|step| self.log(table.dataset, step));
        }
        Ok(index)
    }

    /// Commits the same progress for each of some tables.
    async fn mark(&self, tables: &[&FollowedTable], progress: &TableProgress) -> Result<(), Error> {
        self.commit(
            WriteSet::default(),
            tables.iter().map(|it| (*it, vec![progress.clone()])).collect(),
        )
        .await
        .map(drop)
    }

    fn log(&self, dataset: DatasetKey, progress: &TableProgress) {
        let table = || self.cx().name_of(dataset);
        // These two reasons can quote a row, and no erasure reaches the server's output.
        if let TableProgress::Paused { .. } = progress {
            tracing::warn!(table = table(), "a connector has paused; see system.connectors");
        } else if let TableProgress::Stale { .. } = progress {
            tracing::info!(table = table(), "a connector copies its table again; see system.log");
        } else if let TableProgress::Suspect { reason } = progress {
            tracing::info!(table = table(), reason, "a connector verifies its table");
        }
    }

    /// Raises or clears an alarm.
    fn report(&self, subject: Subject, message: Option<String>) {
        self.status.send_modify(|status| {
            let Some(error) = message else { return drop(status.failures.remove(&subject)) };
            if status.failures.insert(subject, error.clone()).as_ref() != Some(&error) {
                tracing::warn!(source = self.key.url, error, "a connector failed, will try again");
            }
        });
    }
}

fn step(progress: &[(&FollowedTable, Vec<TableProgress>)]) -> Step {
    let tables = progress
        .iter()
        .map(|(table, steps)| (table.dataset, table.record.changed_at, steps.clone()));
    Step::Follow(FollowChange::Progress(tables.collect()))
}

fn activity() -> Activity {
    Activity::named("(the changes of a connector)")
}
