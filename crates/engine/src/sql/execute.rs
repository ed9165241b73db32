//! SQL statements that change something. Each becomes one command of the log.
//!
//! A statement takes effect whole at one index, or not at all. An `UPDATE` changes the rows that it
//! read, and none that were added or changed since.

use std::sync::Arc;

use alluvium_query::{Change, Described, NewView, Pending};
use alluvium_query::{Statement, StatementTimer};
use alluvium_types::{Command, LogIndex, Maintenance, Role};
use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::api::{Caller, Written};
use crate::clock::Comparison;
use crate::cluster::setbacks;
use crate::error::Error;
use crate::job_runner::Job;
use crate::sql::query::SqlExecutor;
use crate::sql::transaction::autocommit::{Analyzed, Request};
use crate::sql::transaction::define::schemas_for;
use crate::sql::transaction::returning::Returned;
use crate::tables::write::read_set::ReadSet;

/// The result of a statement.
#[derive(Debug, Clone, PartialEq)]
pub struct Executed {
    /// The command tag, such as `INSERT` or `CREATE TABLE`.
    pub statement: &'static str,
    /// Readers at this index or above see the effect.
    pub index: LogIndex,
    /// Rows inserted, updated or deleted, or tables created or dropped.
    pub count: u64,
    /// The rows of the `RETURNING` clause.
    pub rows: Option<Returned>,
}

impl Executed {
    pub(crate) fn of(statement: &'static str, written: &Written) -> Self {
        Self { statement, index: written.index, count: written.count, rows: None }
    }

    pub(crate) fn timed(self, mut timer: StatementTimer) -> Self {
        (timer.rows, timer.has_failed) = (self.count, false);
        self
    }
}

impl SqlExecutor {
    pub(crate) async fn execute(
        &self,
        caller: &Caller,
        sql: impl Into<Statement>,
    ) -> Result<Executed, Error> {
        self.execute_if(caller, &sql.into(), &|_rows| Ok(())).await
    }

    pub(crate) fn execute_if<'a>(
        &'a self,
        caller: &'a Caller,
        sql: &'a Statement,
        accepts: &'a (dyn Fn(&Returned) -> Result<(), Error> + Send + Sync),
    ) -> BoxFuture<'a, Result<Executed, Error>> {
        Request::new(self, caller, sql, accepts).execute()
    }

    pub(super) async fn analyze(&self, sql: &Statement) -> Result<Analyzed, Error> {
        let mut schemas = schemas_for(sql, self.proposer.names())?;
        let (at, change) = self.plan_change(sql).await?;
        schemas.append(&mut schemas_for(sql, self.proposer.names())?);
        Ok(Analyzed { at, change, schemas })
    }

    pub(super) async fn execute_change(
        &self,
        caller: &Caller,
        reads: &mut ReadSet,
        Analyzed { at, change, schemas }: Analyzed,
    ) -> Result<Executed, Error> {
        match change {
            Change::Define(ddl) => Box::pin(self.propose_ddl(caller, ddl, at)).await,
            Change::Insert(rows) => {
                Ok(Executed::of("INSERT", &self.insert_constants(caller, &rows, at).await?))
            }
            Change::Index(statement) => self.execute_index(caller, statement, at).await,
            Change::History(statement) => self.execute_history(caller, statement, at).await,
            Change::Catalog(statement) => {
                Box::pin(self.execute_catalog(caller, reads, statement, at, &schemas)).await
            }
            Change::Access(statement) => self.execute_access(caller, statement, at).await,
            Change::RotateKey { name } => {
                let rotated = self.tables.rotate_view_key(caller, &name).await?;
                Ok(Executed::of("ALTER VIEW", &rotated))
            }
            Change::CreateExtension => {
                Ok(Executed::of("CREATE EXTENSION", &Written { index: at, count: 0 }))
            }
            Change::Modify(_) | Change::With(_) => unreachable!("these run as a transaction"),
            Change::Pin { name, is_pinned } => {
                let statement = if is_pinned { "PIN TABLE" } else { "UNPIN TABLE" };
                let changed = self.tables.pin_dataset(caller, &name, is_pinned).await?;
                Ok(Executed::of(statement, &changed))
            }
            Change::SetPolicy { name, settings } => Ok(Executed::of(
                "ALTER TABLE",
                &self.tables.set_policy(caller, &name, settings).await?,
            )),
            Change::ConfirmClock => {
                Ok(Executed::of("ALTER SYSTEM", &self.confirm_clock().boxed().await?))
            }
            Change::PauseJob { job, is_paused } => {
                Ok(Executed::of("ALTER SYSTEM", &self.pause_job(caller, &job, is_paused).await?))
            }
        }
    }

    /// Resolves a statement against the current catalog, again if an expiry overtakes it.
    pub(crate) async fn plan_change(&self, sql: &Statement) -> Result<(LogIndex, Change), Error> {
        self.plan_change_over(sql, &self.pending()).await
    }

    pub(super) async fn plan_change_over(
        &self,
        sql: &Statement,
        pending: &Arc<Pending>,
    ) -> Result<(LogIndex, Change), Error> {
        loop {
            let at = self.proposer.linearizable().await?;
            let change =
                self.tables.query.change(sql, at, (pending, &self.proposer.who.rights)).await;
            match change.map_err(|error| Error::from(error).overtaken_at(at)) {
                Err(Error::Overtaken { .. }) => {}
                change => return Ok((at, change?)),
            }
        }
    }

    pub(crate) fn describe_statement<'a>(
        &'a self,
        sql: &'a Statement,
    ) -> BoxFuture<'a, Result<Described, Error>> {
        Box::pin(async move {
            self.cx.check_trusted()?;
            let at = self.proposer.linearizable().await?;
            let rights = &self.proposer.who.rights;
            Ok(self.tables.query.describe(sql, at, (&self.pending(), rights)).await?)
        })
    }

    pub(crate) fn define_view<'a>(
        &'a self,
        caller: &'a Caller,
        view: &'a NewView,
    ) -> BoxFuture<'a, Result<Written, Error>> {
        Box::pin(async move {
            let index = self.execute(caller, view.statement()?).await?.index;
            Ok(Written { index, count: 1 })
        })
    }

    async fn confirm_clock(&self) -> Result<Written, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        if matches!(self.cx.clock.comparison(), Comparison::Outlier { .. }) {
            let message =
                "cannot confirm the clock of this node: a majority of the voters has another time";
            return Err(alluvium_query::Error::refused("55000", message.to_owned()).into());
        }
        self.cx.clock.confirm();
        setbacks::begin(&self.proposer.as_system(), 0, &|_| true).await?;
        Ok(Written { index: self.cx.applied(), count: 1 })
    }

    pub(crate) async fn pause_job(
        &self,
        caller: &Caller,
        job: &str,
        is_paused: bool,
    ) -> Result<Written, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        if !Job::is_pausable(job) {
            return Err(Error::NotPausable { job: job.to_owned() });
        }
        let command = Maintenance::PauseJob { job: job.to_owned(), is_paused };
        let index = self.proposer.propose(caller, Command::Maintenance(command), &[]).await?.index;
        Ok(Written { index, count: 1 })
    }
}
