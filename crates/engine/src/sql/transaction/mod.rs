//! Transactions: statements that see each other's changes, and take effect together at one index or
//! not at all.
//!
//! A transaction reads at one index, with its own changes on top. Nothing takes effect before the
//! commit, which fails if rows that it depends on have changed.

use alluvium_query::Statement;
use alluvium_query::{Spill, SqlMode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alluvium_query::{Change, NewTable, Pending, QueryStats};
use alluvium_state_machine::record::DatasetRecord;
use alluvium_state_machine::{Preview, Previewed, View, catalog};
use alluvium_types::{DatasetKey, LogIndex, Role};
use arrow::datatypes::SchemaRef;
use arrow::record_batch::RecordBatch;

use crate::api::{Caller, SqlOptions};
use crate::error::Error;
use crate::files::leases::Lease;
use crate::log::targets::Target;
use crate::sql::execute::Executed;
use crate::sql::intake::{Intake, new_rows};
use crate::sql::lock_wait::LockWait;
use crate::sql::query::SqlExecutor;
use crate::sql::stream::QueryStream;
use crate::sql::transaction::autocommit::Autocommit;
use crate::sql::transaction::returning::Returned;
use crate::tables::write::activity::Activity;
use crate::tables::write::constraints::Rules;
use crate::tables::write::is_new;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::numbering::Numbering;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::streams::Runs;
use conflict::Usage;
use define::CatalogStep;
use futures::future::BoxFuture;

/// Bytes of a `RETURNING` result, or of one partition in the merge of a branch.
const BYTES_MAX: u64 = 256 * 1024 * 1024;

/// How many rows a statement changed, and what it answers with them.
type StatementOutput = (u64, Option<Returned>);

/// The isolation level of a transaction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Snapshot isolation: the commit fails if a key that the transaction updated, upserted or
    /// deleted, or a table that it truncated or dropped, was written concurrently.
    #[default]
    Snapshot,
    /// Serializable: the commit also fails if a key that the transaction looked up, or a table that
    /// it scanned, was written concurrently. A read-only transaction never fails.
    Serializable,
}

/// Statements that commit atomically. Dropping the transaction rolls it back.
#[derive(Debug)]
pub struct Transaction {
    pub(crate) executor: SqlExecutor,
    caller: Caller,
    isolation: Isolation,
    /// Everything is read as of this index.
    at: LogIndex,
    _lease: Lease,
    pending: Arc<Pending>,
    reads: ReadSet,
    activity: Activity,
    usage: Usage,
    /// The schemas that existed when its current statement began, if that is DDL.
    schemas: BTreeSet<String>,
    /// Its DDL, in order, after that of the session's temporary tables.
    steps: Vec<CatalogStep>,
    /// The tables that are copied only to give their rows defaults.
    backfills: backfill::Backfills,
    /// Tables with an enforced key to which rows were appended without a check.
    unchecked: BTreeSet<DatasetKey>,
    /// The rows of the current statement, for an error before the commit.
    admitted: BTreeMap<DatasetKey, Rules>,
    /// Its queries with `FOR UPDATE` or `FOR SHARE`.
    locking: Vec<Arc<QueryStats>>,
    /// Set if it runs one statement, whose new rows can then be staged as they are computed.
    alone: Option<Autocommit>,
    /// The versions of its events.
    runs: BTreeMap<DatasetKey, Arc<Runs>>,
    numbering: Numbering,
    /// Whether it deletes rows for a TTL, which it may also do in a stream table.
    is_expiry: bool,
}

/// A point in a transaction to roll back to.
#[derive(Debug, Clone)]
pub struct Savepoint {
    backfills: backfill::Backfills,
    runs: BTreeMap<DatasetKey, Arc<Runs>>,
    pending: Arc<Pending>,
    steps: Vec<CatalogStep>,
}

impl Transaction {
    /// Returns the index that the transaction reads at.
    #[must_use]
    pub fn index(&self) -> LogIndex {
        self.at
    }

    /// Returns a savepoint.
    #[must_use]
    pub fn save(&self) -> Savepoint {
        Savepoint {
            pending: Arc::clone(&self.pending),
            steps: self.steps.clone(),
            backfills: self.backfills.clone(),
            runs: self.runs.clone(),
        }
    }

    /// Rolls back to a savepoint. Reads since then still count for conflict detection, because they
    /// may have influenced later statements.
    pub fn go_back(&mut self, to: Savepoint) {
        Savepoint {
            pending: self.pending,
            steps: self.steps,
            backfills: self.backfills,
            runs: self.runs,
        } = to;
        self.admitted.clear();
        if !self.pending.catalog.is_at(self.at) {
            Arc::make_mut(&mut Arc::make_mut(&mut self.pending).catalog).move_to(self.at);
        }
    }

    /// Runs a query, which sees the transaction's own changes.
    ///
    /// # Errors
    /// As [`Node::sql`](crate::Node::sql).
    pub async fn sql(&mut self, text: &str, options: SqlOptions) -> Result<QueryStream, Error> {
        self.query(&text.into(), options).await
    }

    /// As [`Self::sql`], for a statement that may have parameter values.
    ///
    /// # Errors
    /// As [`Self::sql`].
    pub async fn query(
        &mut self,
        sql: &Statement,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        let timer = self.executor.tables.query.time(sql);
        if sql.waits_for_view() {
            return Ok(Box::pin(self.query_with_waits(sql, options)).await?.timed(timer));
        }
        let Some(wait) = LockWait::of(&self.executor, sql, &options).await else {
            return Ok(self.subquery(sql, options).await?.timed(timer));
        };
        Ok(Box::pin(self.query_with_locks(sql, options, wait)).await?.timed(timer))
    }

    /// Runs a query that is part of another statement.
    async fn subquery(
        &mut self,
        sql: &Statement,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        self.sql_over(sql, options, &self.seen()).await
    }

    async fn sql_over(
        &mut self,
        sql: &Statement,
        options: SqlOptions,
        pending: &Arc<Pending>,
    ) -> Result<QueryStream, Error> {
        // The index is applied here, so it needs no second confirmation.
        let options = SqlOptions { local: true, ..options };
        let output = self.executor.sql_at(sql, self.at, options, pending).await?;
        self.locking.extend(output.stats().locked().is_some().then(|| Arc::clone(output.stats())));
        for dataset in output.datasets() {
            self.depend_on_read(dataset, output.keys_read(dataset).as_ref().map(KeyList::of))
                .await?;
        }
        Ok(output)
    }

    /// Returns a statement's parameter types and result columns.
    ///
    /// # Errors
    /// As [`Node::describe_statement`](crate::Node::describe_statement).
    pub async fn describe(&self, text: &str) -> Result<alluvium_query::Described, Error> {
        self.describe_prepared(&text.into()).await
    }

    /// As [`Self::describe`], for a statement that may have parameter values.
    ///
    /// # Errors
    /// As [`Self::describe`].
    pub async fn describe_prepared(
        &self,
        sql: &Statement,
    ) -> Result<alluvium_query::Described, Error> {
        let seen = (&self.seen(), &self.executor.proposer.who.rights);
        Ok(self.executor.tables.query.describe(sql, self.at, seen).await?)
    }

    /// Runs a statement whose changes only this transaction sees until it commits.
    ///
    /// # Errors
    /// As [`Node::execute`](crate::Node::execute); the transaction is then unchanged.
    pub async fn execute(&mut self, text: &str) -> Result<Executed, Error> {
        self.execute_prepared(&text.into()).await
    }

    /// As [`Self::execute`], for a statement that may have parameter values.
    ///
    /// # Errors
    /// As [`Self::execute`].
    pub async fn execute_prepared(&mut self, sql: &Statement) -> Result<Executed, Error> {
        self.usage.statements += 1;
        self.activity.start(sql.clone());
        let timer = self.executor.tables.query.time(sql);
        let done = self.execute_atomically(sql).await.map(|it| it.timed(timer));
        self.activity.start(Statement::default());
        done
    }

    fn execute_atomically<'a>(
        &'a mut self,
        sql: &'a Statement,
    ) -> BoxFuture<'a, Result<Executed, Error>> {
        Box::pin(async move {
            let before = self.save();
            let done = async {
                let change = self.analyze(sql).await?;
                let done = self.change(change).await?;
                self.check_admitted().await.map(|()| done)
            }
            .await;
            if done.is_err() {
                self.go_back(before);
            }
            done.map_err(|error| error.overtaken_at(self.at))
        })
    }

    async fn analyze(&mut self, sql: &Statement) -> Result<Change, Error> {
        self.pending = self.seen();
        self.schemas = define::schemas_for(sql, &self.catalog())?;
        let seen = (&self.pending, &self.executor.proposer.who.rights);
        Ok(self.executor.tables.query.change(sql, self.at, seen).await?)
    }

    fn change(&mut self, change: Change) -> BoxFuture<'_, Result<Executed, Error>> {
        Box::pin(self.apply_change(change))
    }

    async fn apply_change(&mut self, change: Change) -> Result<Executed, Error> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "the others are DDL")]
        let (statement, (count, rows)) = match change {
            Change::Insert(rows) => ("INSERT", Box::pin(self.insert(&rows)).await?),
            Change::Modify(change) => (change.statement, Box::pin(self.modify(&change)).await?),
            Change::With(steps) => return Box::pin(self.execute_steps(steps)).await,
            other => {
                let (statement, count) = Box::pin(self.define(other)).await?;
                (statement, (count, None))
            }
        };
        Ok(Executed { statement, index: self.at, count, rows })
    }

    /// Resolves the target table and columns of a `COPY` from the equivalent `INSERT`.
    ///
    /// # Errors
    /// If the statement is invalid.
    pub async fn intake(&self, insert: &Statement) -> Result<Intake, Error> {
        let mut pending = self.seen();
        Arc::make_mut(&mut pending).is_copy = true;
        let seen = (&pending, &self.executor.proposer.who.rights);
        let change = self.executor.tables.query.change(insert, self.at, seen).await?;
        let new = new_rows(change);
        self.intake_of(&self.writable_table(&new.name)?, &new.columns)
    }

    fn intake_of(&self, target: &Target, columns: &[String]) -> Result<Intake, Error> {
        Intake::new(target, columns, &self.executor, &self.seen())
    }

    /// Returns the isolation level.
    #[must_use]
    pub fn isolation(&self) -> Isolation {
        self.isolation
    }

    /// Sets the isolation level, starting with the next query.
    pub fn set_isolation(&mut self, isolation: Isolation) {
        self.isolation = isolation;
    }

    /// Creates a table with these columns and no key.
    ///
    /// # Errors
    /// If the name is taken, or a column's type cannot be stored.
    pub fn create_table(&mut self, name: &str, columns: &SchemaRef) -> Result<(), Error> {
        let (name, schema) = (name.to_owned(), Arc::clone(columns));
        let table = NewTable { name, schema, key_columns: Vec::new(), if_absent: false };
        self.create(table.into()).map(drop)
    }

    /// Appends rows to a table.
    ///
    /// # Errors
    /// If they do not match its schema, or cannot be spilled to disk. An enforced key and
    /// the constraints are checked at the commit.
    pub fn append(&mut self, name: &str, batch: &RecordBatch) -> Result<(), Error> {
        let target = self.writable_table(name)?;
        let checked = self.row_check(&target)?.slices(batch.clone(), 0);
        if target.looks_up_keys(&self.catalog())? || !self.rules(&target)?.is_empty() {
            self.unchecked.insert(target.record.dataset);
        }
        let (dataset, streams) = (target.record.dataset, self.stream_table(&target)?);
        let runs = self.runs.clone();
        let mut all = self.pending.of(dataset).map(|it| it.rows.clone()).unwrap_or_default();
        let mut add = |slice: RecordBatch| {
            streams.iter().try_for_each(|table| self.note_events(&target, table, &slice))?;
            all.push(slice);
            if all.is_full() {
                all.spill(self.executor.tables.query.spill_directory())?;
            }
            Ok::<_, Error>(())
        };
        let added = checked.into_iter().try_for_each(|slice| add(slice?.into_inner()));
        added.inspect_err(|_| self.runs = runs)?;
        Arc::make_mut(&mut self.pending).of_mut(dataset).rows = all;
        Ok(())
    }

    /// Returns a table's schema, as the transaction sees it.
    ///
    /// # Errors
    /// If the table does not exist.
    pub fn schema(&self, name: &str) -> Result<alluvium_types::Schema, Error> {
        Ok(self.target(name)?.schema)
    }

    /// Returns the changes, with the settings that the session has now.
    fn seen(&self) -> Arc<Pending> {
        let mut pending = Arc::clone(&self.pending);
        let settings = self.executor.session.as_ref().map(|session| {
            (session.names(), session.zone(), session.distribution(), session.style())
        });
        if let Some(settings) = settings.filter(|it| {
            it.0 != pending.names
                || it.1 != pending.zone
                || it.2 != pending.distribution
                || it.3 != pending.style
        }) {
            let pending = Arc::make_mut(&mut pending);
            (pending.names, pending.zone, pending.distribution, pending.style) = settings;
        }
        pending
    }

    fn mode(&self) -> Result<SqlMode, Error> {
        Ok(self.pending.mode(self.executor.cx.view())?)
    }

    /// Returns the metadata with the transaction's DDL.
    fn catalog(&self) -> Previewed<&dyn View, &Preview> {
        Previewed::new(self.executor.proposer.names(), &self.pending.catalog)
    }

    fn target(&self, name: &str) -> Result<Target, Error> {
        let (proposer, view) = (&self.executor.proposer, self.catalog());
        if self.pending.catalog.is_empty() {
            return proposer.target_at(name, None, self.at);
        }
        let is_readable = |table: &DatasetRecord| {
            is_new(table.dataset) || proposer.who.rights.on_dataset(table.dataset, Role::Reader)
        };
        match catalog::find(&view, &name.parse()?, self.at)?.filter(is_readable) {
            Some(record) => self.target_of(record),
            None => Err(proposer.not_found(name, self.at)?),
        }
    }

    fn target_of(&self, record: DatasetRecord) -> Result<Target, Error> {
        let schema =
            catalog::schema(&self.catalog(), record.dataset, record.schema_version, self.at)?;
        Ok(Target { record, schema })
    }

    /// Finds a dataset that is to be changed.
    fn writable(&self, name: &str) -> Result<Target, Error> {
        self.check_not_frame(name)?;
        let target = self.target(name)?;
        if !is_new(target.record.dataset) {
            self.executor.proposer.who.check_writer_of(&target.record)?;
        }
        Ok(target)
    }

    /// Finds a table whose rows are to be changed.
    fn writable_table(&self, name: &str) -> Result<Target, Error> {
        let target = self.writable(name)?;
        target.check_is_table().map(|()| target)
    }
}

mod alter;
mod arbiters;
pub(crate) mod autocommit;
mod backfill;
mod branch;
pub(super) mod buffer;
mod commit;
mod conflict;
pub(crate) mod define;
mod drops;
pub(crate) mod frames;
mod insert;
pub(crate) mod load;
mod locks;
mod modify;
mod refresh;
pub(crate) mod returning;
mod rewrite;
mod sequences;
mod streams;
mod unique;
mod with_writes;

impl SqlExecutor {
    pub(crate) async fn begin(
        &self,
        caller: Caller,
        isolation: Isolation,
    ) -> Result<Transaction, Error> {
        self.begin_at(caller, isolation, self.proposer.linearizable().await?).await
    }

    async fn begin_at(
        &self,
        caller: Caller,
        isolation: Isolation,
        at: LogIndex,
    ) -> Result<Transaction, Error> {
        let lease = self.inventory.leases.take(at);
        self.inventory.await_files(at, false).await?;
        let temporary = self.session.as_ref().map(|it| it.temporary()).unwrap_or_default();
        let mut pending = self.pending();
        let catalog = &mut Arc::make_mut(&mut pending).catalog;
        Arc::make_mut(catalog).move_to(at);
        let steps = temporary.steps.into_iter().map(|step| CatalogStep {
            step,
            is_temporary: true,
            ends_at_commit: false,
        });
        Ok(Transaction {
            executor: self.clone(),
            caller,
            isolation,
            at,
            _lease: lease,
            pending,
            reads: ReadSet::new(at),
            activity: Activity::default(),
            usage: Usage::default(),
            schemas: BTreeSet::new(),
            steps: steps.collect(),
            unchecked: BTreeSet::new(),
            admitted: BTreeMap::new(),
            locking: Vec::new(),
            alone: None,
            runs: BTreeMap::new(),
            numbering: Numbering::default(),
            is_expiry: false,
            backfills: backfill::Backfills::new(),
        })
    }
}

fn count(batches: &[RecordBatch]) -> u64 {
    batches.iter().map(|batch| batch.num_rows() as u64).sum()
}

pub(super) fn check_bytes(what: &'static str, value: u64) -> Result<u64, Error> {
    match value <= BYTES_MAX {
        true => Ok(value),
        false => Err(Error::TooLarge { what, value, limit: BYTES_MAX }),
    }
}
