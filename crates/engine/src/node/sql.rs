//! The facade's methods for queries, statements and transactions.

use alluvium_query::Statement;
use alluvium_state_machine::catalog;
use alluvium_types::Dialect;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use alluvium_query::Spool;
use alluvium_query::{Described, Fragment, NewView, compose};
use arrow::array::RecordBatch;
use futures::TryStreamExt as _;
use futures::stream::BoxStream;

use crate::api::{Caller, SqlOptions, Written};
use crate::error::Error;
use crate::node::Node;
use crate::sql::execute::Executed;
use crate::sql::intake::Intake;
use crate::sql::lock_wait::LockWait;
use crate::sql::query::SqlExecutor;
use crate::sql::session::Temporary;
use crate::sql::stream::QueryStream;
use crate::sql::transaction::frames::Frames;
use crate::sql::transaction::returning::Returned;
use crate::sql::transaction::{Isolation, Transaction};
use crate::tables::write::spilling::read_batches;

impl Node {
    pub(crate) fn executor(&self) -> SqlExecutor {
        let (proposer, inventory, cx) = self.handles();
        let failed_reads = Arc::clone(&self.parts.integrity.failed_reads);
        SqlExecutor {
            tables: self.tables(),
            users: self.user_admin(),
            session: self.session.clone(),
            failed_reads,
            proposer,
            inventory,
            cx,
        }
    }

    /// Returns a handle with a SQL session of its own, which has a search path, temporary tables and
    /// notices. Its clones share the session, and must run one statement or transaction at a time.
    #[must_use]
    pub fn with_sql_session(&self) -> Self {
        let (parts, proposer) = (Arc::clone(&self.parts), self.proposer.with_fence());
        Self { parts, proposer, session: Some(Arc::default()) }
    }

    /// Begins to collect rows for [`Self::with_frames`].
    ///
    /// # Errors
    /// If this node lacks data files that it cannot get.
    pub async fn frames(&self) -> Result<Frames, Error> {
        self.with_sql_session().executor().frames().await
    }

    /// As [`Self::with_sql_session`], with frames as the session's temporary tables.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn with_frames(&self, frames: Frames) -> Result<Self, Error> {
        let node = self.with_sql_session();
        node.session.as_ref().expect("it has one").set_temporary(frames.into_temporary()?);
        Ok(node)
    }

    /// Sets the schemas in which this handle's SQL session looks up unqualified names, and another
    /// name under which it knows the database. `None` is the default.
    pub fn set_sql_names(&self, search_path: Option<Vec<String>>, database: Option<String>) {
        if let Some(session) = &self.session {
            session.change_names(|it| (it.search_path, it.database) = (search_path, database));
        }
    }

    /// Sets what `current_setting` returns in this handle's SQL session, by lowercase name.
    pub fn set_sql_settings(&self, settings: std::collections::BTreeMap<String, String>) {
        if let Some(session) = &self.session {
            session.change_names(|it| it.settings = Some(settings.into()));
        }
    }

    /// Sets the time zone of this handle's SQL session: an IANA name, or an offset such as `+02:00`.
    /// `None` is UTC. With an unknown zone, the statements that need it fail.
    pub fn set_sql_time_zone(&self, zone: Option<&str>) {
        self.session
            .iter()
            .for_each(|session| session.set_zone(zone.filter(|it| *it != "UTC").map(Arc::from)));
    }

    /// Sets the date order and the float digits of this handle's SQL session.
    pub fn set_sql_text_style(&self, style: alluvium_query::TextStyle) {
        self.session.iter().for_each(|session| session.set_style(style));
    }

    /// Drops the temporary tables of this handle's SQL session.
    pub fn drop_temporary_tables(&self) {
        self.session.iter().for_each(|session| session.set_temporary(Temporary::default()));
    }

    /// Returns the notices of this handle's SQL session since the last call.
    #[must_use]
    pub fn take_notices(&self) -> Vec<String> {
        self.session.as_ref().map(|session| session.take_notices()).unwrap_or_default()
    }

    /// Parses text values into rows of the table of a `COPY`. Other columns get their defaults.
    ///
    /// # Errors
    /// As [`Intake::rows`], or if the defaults cannot be evaluated or take more than 256 MiB.
    pub async fn copied_rows(
        &self,
        intake: &Intake,
        texts: &RecordBatch,
    ) -> Result<RecordBatch, Error> {
        self.executor().complete_rows(intake, texts).await
    }

    /// As [`Self::copied_rows`], in slices that bound the memory of large defaults.
    pub fn copied_batches(
        &self,
        intake: &Intake,
        texts: RecordBatch,
    ) -> BoxStream<'static, Result<RecordBatch, Error>> {
        intake.complete(&self.executor().tables, texts)
    }

    /// Reads a result to its end, so that its rows outlive the query's timeout, slot and data
    /// files. A large result goes to spill files, which are deleted with the returned stream.
    ///
    /// # Errors
    /// The query's first error, or if the disk is full.
    #[doc(hidden)]
    pub async fn materialize(
        &self,
        mut result: QueryStream,
    ) -> Result<BoxStream<'static, Result<RecordBatch, Error>>, Error> {
        let (executor, mut rows) = (self.executor(), Spool::default());
        while let Some(batch) = result.try_next().await? {
            rows.push(batch);
            executor.tables.spill(&mut rows).await?;
        }
        Ok(read_batches(rows))
    }

    /// Returns the time of the node's clock, in milliseconds since the Unix epoch.
    #[doc(hidden)]
    #[must_use]
    pub fn wall_ms(&self) -> u64 {
        self.cx().clock.wall_ms()
    }

    /// Returns the default statement timeout.
    #[must_use]
    pub fn statement_timeout(&self) -> Duration {
        self.cx().config.statement_timeout
    }

    /// Returns the effective row limit for a client: the lower of `asked` and the node's limit.
    #[must_use]
    pub fn row_limit(&self, asked: Option<u64>) -> Option<u64> {
        self.cx().row_limit(asked)
    }

    /// Runs one SQL query at one log index and streams its result.
    ///
    /// By default the read is linearizable: it sees every write acknowledged before the call.
    ///
    /// # Errors
    /// If the query is invalid, exceeds a limit, or meets corruption.
    pub async fn sql(&self, text: &str, options: SqlOptions) -> Result<QueryStream, Error> {
        self.query(&text.into(), options).await
    }

    /// Resolves the target table and columns of a `COPY` from the equivalent `INSERT`.
    ///
    /// # Errors
    /// If the statement is invalid.
    pub async fn intake(&self, insert: &Statement) -> Result<Intake, Error> {
        self.executor().intake(insert).await
    }

    /// Runs one DML or DDL statement: `INSERT`, `UPDATE`, `DELETE`, or one that creates, alters or
    /// drops a table, a view or a user.
    ///
    /// # Errors
    /// If the statement is invalid, and any error of the corresponding command.
    pub async fn execute(&self, caller: &Caller, text: &str) -> Result<Executed, Error> {
        self.execute_if(caller, text, |_rows| Ok(())).await
    }

    /// Like [`Node::execute`], but passes the `RETURNING` rows to `accepts` before anything is
    /// written.
    ///
    /// # Errors
    /// As [`Node::execute`], and the error of `accepts`, in which case nothing is written.
    pub async fn execute_if(
        &self,
        caller: &Caller,
        text: &str,
        accepts: impl Fn(&Returned) -> Result<(), Error> + Send + Sync,
    ) -> Result<Executed, Error> {
        self.execute_prepared(caller, &text.into(), accepts).await
    }

    /// Returns a statement's parameter types and result columns without running it.
    ///
    /// # Errors
    /// If the statement is invalid.
    pub async fn describe_statement(&self, text: &str) -> Result<Described, Error> {
        self.describe_prepared(&text.into()).await
    }

    /// As [`Node::sql`], for a statement that may have parameter values.
    ///
    /// # Errors
    /// As [`Node::sql`].
    pub async fn query(&self, sql: &Statement, options: SqlOptions) -> Result<QueryStream, Error> {
        let (executor, timer) = (self.executor(), self.parts.query.time(sql));
        if sql.waits_for_view() {
            let pending = executor.pending();
            let waited = Box::pin(executor.query_with_waits(sql, options, &pending, None)).await;
            return Ok(waited?.0.timed(timer));
        }
        let Some(mut wait) = LockWait::of(&executor, sql, &options).await else {
            return Ok(executor.sql_over(sql, options, &executor.pending()).await?.timed(timer));
        };
        loop {
            let output = executor.sql_over(sql, options.clone(), &executor.pending()).await;
            if let Some(output) = Box::pin(wait.unless_blocked(output)).await? {
                return Ok(output.timed(timer));
            }
        }
    }

    /// As [`Node::execute_if`], for a statement that may have parameter values.
    ///
    /// # Errors
    /// As [`Node::execute_if`].
    pub async fn execute_prepared(
        &self,
        caller: &Caller,
        sql: &Statement,
        accepts: impl Fn(&Returned) -> Result<(), Error> + Send + Sync,
    ) -> Result<Executed, Error> {
        let timer = self.parts.query.time(sql);
        Ok(self.executor().execute_if(caller, sql, &accepts).await?.timed(timer))
    }

    /// As [`Node::describe_statement`], for a statement that may have parameter values.
    ///
    /// # Errors
    /// As [`Node::describe_statement`].
    pub async fn describe_prepared(&self, sql: &Statement) -> Result<Described, Error> {
        self.executor().describe_statement(sql).await
    }

    /// Returns the dialect of SQL, as far as this node has applied the log.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn dialect(&self) -> Result<Dialect, Error> {
        Ok(catalog::dialect(self.cx().view())?)
    }

    /// Sets the cluster's dialect unless it has that one, and retries until that succeeds. Meanwhile
    /// the node is [not ready](Node::unready), except while a member's version lacks the setting,
    /// which would stall a rolling upgrade.
    pub async fn require_dialect(&self, caller: &Caller, dialect: Dialect) {
        const RETRY: Duration = Duration::from_millis(100);
        let statement = Statement::from(compose(
            "ALTER SYSTEM SET dialect = {}",
            [Fragment::string(dialect.name())],
        ));
        let (awaits, mut failures) = (&self.parts.awaits_dialect, 0_u32);
        awaits.store(true, Ordering::SeqCst);
        while self.dialect().ok() != Some(dialect)
            && let Err(error) = self.execute_prepared(caller, &statement, |_rows| Ok(())).await
        {
            awaits.store(!matches!(error, Error::FormatTooOld { .. }), Ordering::SeqCst);
            failures = failures.saturating_add(1);
            if failures.is_power_of_two() {
                tracing::warn!(%error, "could not set the dialect yet");
            }
            tokio::time::sleep(RETRY).await;
        }
        awaits.store(false, Ordering::SeqCst);
    }

    /// Lets every user of this node read files with `read_parquet`, `read_csv` and `read_json`. Never
    /// call it on a node that serves clients. Only the first call has an effect.
    pub fn allow_local_files(&self, open: alluvium_query::FileOpener) {
        self.parts.query.allow_local_files(open);
    }

    /// Defines a view as `CREATE VIEW` does.
    ///
    /// # Errors
    /// Those of the statement.
    pub async fn define_view(&self, caller: &Caller, view: &NewView) -> Result<Written, Error> {
        self.executor().define_view(caller, view).await
    }

    /// Pauses or resumes a periodic job on all members: `seal`, `compact`, `expire`, `scrub`,
    /// `delta` or `rescue`. Work that has begun is finished.
    ///
    /// # Errors
    /// [`Error::NotPausable`] for any other name; [`Error::FormatTooOld`] during an upgrade.
    pub async fn pause_job(
        &self,
        caller: &Caller,
        job: &str,
        is_paused: bool,
    ) -> Result<Written, Error> {
        self.executor().pause_job(caller, job, is_paused).await
    }

    /// Begins a transaction that reads a snapshot of the current state.
    ///
    /// # Errors
    /// If the latest committed index cannot be determined.
    pub async fn begin(&self, caller: Caller, isolation: Isolation) -> Result<Transaction, Error> {
        self.executor().begin(caller, isolation).await
    }
}

impl Transaction {
    /// Runs the following statements with the privileges of `node`. They can change while the
    /// transaction is open.
    pub fn act_as(&mut self, node: &Node) {
        self.executor = node.executor();
    }
}
