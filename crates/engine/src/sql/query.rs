//! Running a query: choosing its log index, leasing its files, and mapping its errors.

use alluvium_query::SqlMode;
use alluvium_query::Statement;
use std::sync::Arc;

use alluvium_query::{Pending, QueryRequest, QueryStats};
use alluvium_stdx::Spawner as _;
use alluvium_types::{FileId, LogIndex};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tracing::Instrument as _;

use crate::api::SqlOptions;
use crate::authentication::users::UserAdmin;
use crate::context::Context;
use crate::error::Error;
use crate::files::inventory::FileInventory;
use crate::integrity::findings::FailedReads;
use crate::log::proposer::Proposer;
use crate::sql::session::SqlSession;
use crate::sql::stream::{ErrorMapper, QueryStream};
use crate::store::bucket_registry::is_shared;
use crate::tables::ddl::Tables;

/// A file whose bytes a query did not find as they were attested.
struct CorruptFile {
    dataset: String,
    file: FileId,
    bucket: String,
    is_missing: bool,
}

impl CorruptFile {
    /// Returns the file that a query failed for, if its bytes are at fault.
    fn in_error(error: &alluvium_query::Error) -> Option<Self> {
        let alluvium_query::Error::DataFile { dataset, file, bucket, .. } = error else {
            return None;
        };
        let found =
            alluvium_storage::Error::find_in(error).filter(|found| found.is_corruption())?;
        Some(Self {
            dataset: dataset.clone(),
            file: FileId(*file),
            bucket: bucket.clone(),
            is_missing: matches!(found, alluvium_storage::Error::Missing { .. }),
        })
    }
}

/// Runs SQL on behalf of one client.
#[derive(Debug, Clone)]
pub(crate) struct SqlExecutor {
    pub(crate) tables: Tables,
    pub(crate) users: UserAdmin,
    /// Only a connection has one.
    pub(crate) session: Option<Arc<SqlSession>>,
    pub(crate) failed_reads: Arc<FailedReads>,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl SqlExecutor {
    /// Leaves word of who read what, and as of when.
    pub(crate) fn audit_read(&self, index: LogIndex, read: &QueryStats) {
        if self.proposer.who.user.is_some() {
            self.proposer.who.audit_names(index, &read.names().join(", "));
        }
    }

    pub(crate) async fn sql(
        &self,
        sql: impl Into<Statement>,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        self.sql_over(&sql.into(), options, &self.pending()).await
    }

    /// Returns what a statement outside a transaction sees besides the log, and its time.
    pub(crate) fn pending(&self) -> Arc<Pending> {
        let mut pending = Pending::default();
        if let Some(session) = &self.session {
            pending = Pending::clone(&session.temporary().pending);
            (pending.names, pending.zone) = (session.names(), session.zone());
            (pending.style, pending.distribution) = (session.style(), session.distribution());
        }
        pending.effects = Some(Arc::new(self.tables.client_effects()));
        pending.now_ms = Some(self.cx.clock.wall_ms());
        Arc::new(pending)
    }

    /// Returns the mode of a statement outside a transaction.
    pub(crate) fn mode(&self) -> Result<SqlMode, Error> {
        Ok(SqlMode::new(
            alluvium_state_machine::catalog::dialect(self.cx.view())?,
            self.session.as_ref().and_then(|it| it.zone()),
            self.session.as_ref().map(|it| it.style()).unwrap_or_default(),
        ))
    }

    pub(crate) fn sql_over<'a>(
        &'a self,
        query: &'a Statement,
        options: SqlOptions,
        pending: &'a Arc<Pending>,
    ) -> BoxFuture<'a, Result<QueryStream, Error>> {
        Box::pin(async move {
            let mut newest = self.read_index(&options).await?;
            // Each further try follows another expiry, so this ends when they pause.
            loop {
                match self.sql_at(query, newest, options.clone(), pending).await {
                    Err(Error::Overtaken { floor, .. }) => {
                        self.cx.wait_applied(floor).await?;
                        newest = self.cx.applied();
                    }
                    planned => return planned,
                }
            }
        })
    }

    /// Runs a statement at the applied index `current`, unless the options name an earlier one, with
    /// the changes of a transaction over what the log says.
    pub(crate) async fn sql_at(
        &self,
        query: &Statement,
        current: LogIndex,
        options: SqlOptions,
        pending: &Arc<Pending>,
    ) -> Result<QueryStream, Error> {
        self.cx.check_trusted()?;
        let newest = current.max(self.cx.applied());
        let at = self.tables.readable(options.as_of, newest)?;
        let at = if options.as_of.is_some() { at } else { current };
        let lease = self.inventory.leases.take(at);
        self.await_files_for(at, &options).await?;
        let request = QueryRequest {
            at,
            timeout: options.timeout,
            memory_bytes: options.memory_bytes,
            row_limit: options.row_limit,
            settings: options.settings,
            pending: Arc::clone(pending),
            rights: self.proposer.who.rights.clone(),
            user: self.proposer.who.user.clone(),
            ..QueryRequest::at(at)
        };
        let cancel = request.cancel.clone();
        let explain = error_mapper(
            &self.inventory,
            &self.failed_reads,
            options.as_of.is_none().then_some(at),
        );
        let engine = self.tables.engine_as_of(options.as_of, newest);
        let planned = engine.run(query, request).instrument(alluvium_trace::part("plan"));
        let batches = planned.await.map_err(|error| explain(error))?;
        self.audit_read(at, &batches.stats);
        let (limit, needs_guard) = (batches.timeout, !batches.is_complete);
        let lease = needs_guard.then_some(lease);
        let (stream, guard) =
            QueryStream::new(batches, lease, limit, cancel, self.cx.lifecycle.clone(), explain);
        if needs_guard {
            self.tables.tasks.task("query-guard", guard.watch().boxed());
        }
        Ok(stream)
    }

    async fn await_files_for(&self, at: LogIndex, options: &SqlOptions) -> Result<(), Error> {
        let limit = options.timeout.unwrap_or(self.cx.config.statement_timeout);
        let files = self.inventory.await_files(at, options.local || options.max_stale.is_some());
        let waited = tokio::time::timeout(limit, files).await;
        waited.map_err(|_elapsed| Error::NotReached { index: at, applied: self.cx.applied() })?
    }

    pub(crate) async fn read_index(&self, options: &SqlOptions) -> Result<LogIndex, Error> {
        self.cx.check_trusted()?;
        if let Some(index) = options.at_least {
            let limit = options.timeout.unwrap_or(self.cx.config.statement_timeout);
            let waited = tokio::time::timeout(limit, self.cx.wait_applied(index)).await;
            waited
                .map_err(|_elapsed| Error::NotReached { index, applied: self.cx.applied() })??;
        }
        let is_answered_here = options.local
            || options.max_stale.is_some_and(|max_stale| self.proposer.is_fresh(max_stale));
        match is_answered_here {
            true => Ok(self.cx.applied()),
            false => Ok(self.proposer.linearizable().await?),
        }
    }
}

/// Returns what makes an error of a query one of this node's. A file that is damaged or not there is damage on a node that
/// is alone; a member makes it anew, or asks the others for it.
///
/// `current` is the index of a statement that asked for the current state.
pub(crate) fn error_mapper(
    inventory: &Arc<FileInventory>,
    failed_reads: &Arc<FailedReads>,
    current: Option<LogIndex>,
) -> ErrorMapper {
    let member = inventory.cx.is_clustered().then(|| Arc::clone(inventory));
    let failed_reads = Arc::clone(failed_reads);
    Arc::new(move |error| {
        // A member repairs a file of its own bucket below.
        if let Some(damaged) = CorruptFile::in_error(&error)
            && member.as_ref().is_none_or(|member| is_shared(member.cx.view(), &damaged.bucket))
        {
            failed_reads.record(damaged.file);
        }
        let (Some(member), Some(damaged)) = (&member, CorruptFile::in_error(&error)) else {
            return match current {
                Some(at) => Error::from(error).overtaken_at(at),
                None => error.into(),
            };
        };
        let CorruptFile { dataset, file, bucket, is_missing } = damaged;
        let is_shared = is_shared(member.cx.view(), &bucket);
        match is_missing {
            // It is no damage on a node that has not made it yet.
            true => member.schedule_lookup(file),
            false if !is_shared => member.schedule_repair(file),
            false => {}
        }
        match is_shared {
            // There is no other copy to wait for.
            true => error.into(),
            false => Error::FileNotHere { dataset, file: file.0 },
        }
    })
}
