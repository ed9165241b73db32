//! Transactions: statements that see each other's changes, and take effect together at one index or
//! not at all.
//!
//! A transaction reads at one index, with its own changes on top. Nothing is proposed before the
//! commit, which fails if rows that it depends on have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alluvium_query::{CatalogStatement, ChangedRows, IndexStatement, NewRows, NewTable, Pending};
use alluvium_rows::{KeyEncoder, slice_bytes};
use alluvium_types::{
    DatasetKey, Incarnation, KeySet, LogIndex, NewIndex, PolicySetting, RegisterWith, Rejection,
};
use arrow::datatypes::SchemaRef;
use arrow::record_batch::RecordBatch;
use futures::StreamExt as _;

use crate::api::{Caller, RegisterOptions, SqlOptions};
use crate::error::{Error, StatementFault};
use crate::files::leases::Lease;
use crate::log::targets::Target;
use crate::sql::execute::Executed;
use crate::sql::intake::{Intake, intake_of, new_rows, placed};
use crate::sql::query::SqlExecutor;
use crate::sql::stream::QueryStream;
use crate::sql::transaction::returning::Returned;
use crate::tables::conflicts::keys_of;
use crate::tables::keys;

/// Bytes of rows that a transaction may add: they are in memory until it ends.
const BYTES_MAX: u64 = 256 * 1024 * 1024;

/// How many rows a statement changed, and what it answers with them.
type StatementOutput = (u64, Option<Returned>);

/// The isolation level of a transaction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Snapshot isolation: the commit fails if a key that the transaction updated or deleted was
    /// written concurrently.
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
    /// When datasets had last changed that must not change before the end.
    unchanged: BTreeMap<DatasetKey, LogIndex>,
    /// Keys that must not change between `at` and the end.
    unchanged_keys: BTreeMap<DatasetKey, KeySet>,
    /// A table whose reads are checked at every isolation level.
    serializable_table: Option<DatasetKey>,
    /// Datasets that are to be made, by name.
    made: BTreeMap<String, RegisterWith>,
    /// Tables to drop, each with whether it is purged at once.
    ended: BTreeMap<DatasetKey, bool>,
    /// Indexes to create, each with its table.
    indexes: Vec<(DatasetKey, NewIndex)>,
    bytes: u64,
    names_conflicts: bool,
}

/// A point in a transaction to roll back to.
#[derive(Debug, Clone)]
pub struct Savepoint {
    pending: Arc<Pending>,
    made: BTreeMap<String, RegisterWith>,
    ended: BTreeMap<DatasetKey, bool>,
    indexes: Vec<(DatasetKey, NewIndex)>,
    bytes: u64,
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
        let (pending, made) = (Arc::clone(&self.pending), self.made.clone());
        let (ended, indexes) = (self.ended.clone(), self.indexes.clone());
        Savepoint { pending, made, ended, indexes, bytes: self.bytes }
    }

    /// Rolls back to a savepoint. Reads since then still count for conflict detection, because they
    /// may have influenced later statements.
    pub fn go_back(&mut self, to: Savepoint) {
        let Savepoint { pending, made, ended, indexes, bytes } = to;
        (self.pending, self.made, self.ended) = (pending, made, ended);
        (self.indexes, self.bytes) = (indexes, bytes);
    }

    /// Runs a query, which sees the transaction's own changes.
    ///
    /// # Errors
    /// As [`Node::sql`](crate::Node::sql).
    pub async fn sql(&mut self, text: &str, options: SqlOptions) -> Result<QueryStream, Error> {
        let output = self.read(text, options).await?;
        for dataset in output.datasets() {
            self.depend_on_read(dataset, output.keys_read(dataset))?;
        }
        Ok(output)
    }

    /// Returns a statement's parameter types and result columns.
    ///
    /// # Errors
    /// As [`Node::describe_statement`](crate::Node::describe_statement).
    pub async fn describe(&self, text: &str) -> Result<alluvium_query::Described, Error> {
        let seen = (&self.pending, &self.executor.proposer.who.rights);
        Ok(self.executor.tables.query.describe(text, self.at, seen).await?)
    }

    /// Runs a statement whose changes only this transaction sees until it commits.
    ///
    /// # Errors
    /// As [`Node::execute`](crate::Node::execute); the transaction is then unchanged.
    pub async fn execute(&mut self, text: &str) -> Result<Executed, Error> {
        let at = self.at;
        self.change(text).await.map_err(|error| error.overtaken_at(at))
    }

    async fn change(&mut self, text: &str) -> Result<Executed, Error> {
        use alluvium_query::Change;
        let seen = (&self.pending, &self.executor.proposer.who.rights);
        let (statement, (count, rows)) = match self
            .executor
            .tables
            .query
            .change(text, self.at, seen)
            .await?
        {
            Change::Create(table) => ("CREATE TABLE", (self.create(table, Vec::new())?, None)),
            Change::CreateWith(table, settings) => {
                ("CREATE TABLE", (self.create(table, settings)?, None))
            }
            Change::Drop { name: Some(name) } => ("DROP TABLE", (self.end(&name, false)?, None)),
            Change::Catalog(CatalogStatement::DropAndPurge(name)) => {
                ("DROP TABLE", (self.end(&name, true)?, None))
            }
            Change::Drop { name: None } => ("DROP TABLE", (0, None)),
            Change::CreateExtension => ("CREATE EXTENSION", (0, None)),
            Change::Index(IndexStatement::Create { table, index }) => {
                // The commit checks the definition.
                self.indexes.push((self.writable(&table)?.record.dataset, index));
                ("CREATE INDEX", (1, None))
            }
            Change::Insert(rows) => ("INSERT", self.insert(&rows).await?),
            Change::Delete { name, predicate, returning } => {
                ("DELETE", self.delete(&name, &predicate, returning.as_deref()).await?)
            }
            Change::Update { name, rows, shared_keys, returning } => {
                ("UPDATE", self.update(&name, (&rows, &shared_keys), returning.as_deref()).await?)
            }
            Change::History(_) | Change::Catalog(_) => {
                let what =
                    "changing tags, clones or branches, or restoring a table inside a transaction"
                        .to_owned();
                return Err(alluvium_query::Error::NotSupported { what }.into());
            }
            Change::Alter { .. }
            | Change::Index(IndexStatement::Alter { .. })
            | Change::PutView { .. }
            | Change::DropView { .. }
            | Change::RotateKey { .. }
            | Change::Pin { .. }
            | Change::SetPolicy { .. }
            | Change::PauseJob { .. }
            | Change::Access(_) => {
                let what =
                    "changing columns, indexes, policies, views, pins, jobs or users inside a transaction"
                        .to_owned();
                return Err(alluvium_query::Error::NotSupported { what }.into());
            }
        };
        Ok(Executed { statement, index: self.at, count, rows })
    }

    /// Resolves the target table and columns of a `COPY` from the equivalent `INSERT`.
    ///
    /// # Errors
    /// If the statement is invalid.
    pub async fn intake(&self, insert: &str) -> Result<Intake, Error> {
        let seen = (&self.pending, &self.executor.proposer.who.rights);
        let change = self.executor.tables.query.change(insert, self.at, seen).await?;
        let new = new_rows(change);
        let target = self.writable(&new.name)?;
        Ok(intake_of(new, &target.schema))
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
        self.create(table, Vec::new()).map(drop)
    }

    /// Appends rows to a table.
    ///
    /// # Errors
    /// If they do not match its schema, or the transaction becomes too large.
    pub fn append(&mut self, name: &str, batch: &RecordBatch) -> Result<(), Error> {
        let target = self.writable(name)?;
        let batch = alluvium_rows::conform(batch, &target.schema)?;
        self.add(&target, vec![batch])
    }

    /// Returns a table's schema, as the transaction sees it.
    ///
    /// # Errors
    /// If the table does not exist.
    pub fn schema(&self, name: &str) -> Result<alluvium_types::Schema, Error> {
        Ok(self.target(name)?.schema)
    }

    async fn read(&self, text: &str, options: SqlOptions) -> Result<QueryStream, Error> {
        // The index is applied here: nobody needs to be asked for it again.
        let options = SqlOptions { local: true, ..options };
        self.executor.sql_at(text, self.at, options, &self.pending).await
    }

    fn target(&self, name: &str) -> Result<Target, Error> {
        if let Some((record, schema)) = self.pending.made(name) {
            return Ok(Target { record: record.clone(), schema: schema.clone() });
        }
        let target = self.executor.proposer.target_at(name, None, self.at)?;
        match self.ended.contains_key(&target.record.dataset) {
            true => Err(self.executor.proposer.not_found(name, self.at)?),
            false => Ok(target),
        }
    }

    fn create(&mut self, table: NewTable, settings: Vec<PolicySetting>) -> Result<u64, Error> {
        let NewTable { name, schema, key_columns, if_absent } = table;
        match self.target(&name) {
            Ok(_) if if_absent => return Ok(0),
            Ok(_) => return Err(StatementFault::TableExists { name }.into()),
            Err(Error::DatasetNotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        let key_columns: Vec<&str> = key_columns.iter().map(String::as_str).collect();
        let options = RegisterOptions::keyed(&key_columns);
        let register = self.executor.tables.register_of(&name, &schema, options)?;
        if settings.contains(&PolicySetting::Lance(true)) {
            // Apply checks it too, but only at the commit.
            register.schema.check_lance().map_err(Error::Rejected)?;
        }
        Arc::make_mut(&mut self.pending).make(&register, self.at);
        self.made.insert(name, RegisterWith { register, settings });
        Ok(1)
    }

    fn end(&mut self, name: &str, purges: bool) -> Result<u64, Error> {
        let dataset = self.target(name)?.record.dataset;
        Arc::make_mut(&mut self.pending).end(name, dataset);
        self.indexes.retain(|(table, _)| *table != dataset);
        match dataset.incarnation == Incarnation::UNMADE {
            true => drop(self.made.remove(name)),
            false => drop(self.ended.insert(dataset, purges)),
        }
        Ok(1)
    }

    async fn insert(&mut self, new: &NewRows) -> Result<StatementOutput, Error> {
        let target = self.writable(&new.name)?;
        let batches = self.rows(&new.rows, &new.columns, &target).await?;
        let returned = self.returned(new.returning.as_deref(), &target, &batches).await?;
        let count = match new.replaces {
            true => self.replace(&target, batches)?,
            false => {
                let count = count(&batches);
                self.add(&target, batches)?;
                count
            }
        };
        Ok((count, returned))
    }

    async fn delete(
        &mut self,
        name: &str,
        predicate: &str,
        returning: Option<&str>,
    ) -> Result<StatementOutput, Error> {
        let target = self.keyed_target(name)?;
        let (found, read) =
            self.executor.tables.resolve(&target, self.at, predicate, &self.pending).await?;
        let returned = self.returned_last(returning).await?;
        self.depend_on_read(target.record.dataset, read)?;
        self.depend_on_keys(target.record.dataset, &found.keys)?;
        let keys: BTreeSet<Vec<u8>> = found.keys.into_iter().collect();
        let (dataset, pending) = (target.record.dataset, Arc::make_mut(&mut self.pending));
        pending.hide(dataset, &target.schema, keys, Some(predicate))?;
        Ok((found.rows, returned))
    }

    async fn update(
        &mut self,
        name: &str,
        (rows, shared_keys): (&str, &str),
        returning: Option<&str>,
    ) -> Result<StatementOutput, Error> {
        let target = self.keyed_target(name)?;
        let shared = self.sql(shared_keys, SqlOptions::default()).await?.collect().await?;
        if 0 < count(&shared) {
            return Err(StatementFault::SharedKey.into());
        }
        let columns: Vec<String> =
            target.schema.fields.iter().map(|field| field.name.clone()).collect();
        let batches = self.rows(rows, &columns, &target).await?;
        let returned = self.returned(returning, &target, &batches).await?;
        self.depend_on_keys(target.record.dataset, &keys_of(&target.schema, &batches)?)?;
        Ok((self.replace(&target, batches)?, returned))
    }

    /// Finds a dataset that is to be changed.
    fn writable(&self, name: &str) -> Result<Target, Error> {
        let target = self.target(name)?;
        self.executor.proposer.who.check_writer_of(&target.record)?;
        Ok(target)
    }

    fn keyed_target(&self, name: &str) -> Result<Target, Error> {
        let target = self.writable(name)?;
        match target.schema.key_columns.is_empty() {
            true => Err(Error::Rejected(Rejection::Keyless)),
            false => Ok(target),
        }
    }

    /// Reads the rows that a statement adds, as the dataset takes them.
    async fn rows(
        &mut self,
        query: &str,
        columns: &[String],
        target: &Target,
    ) -> Result<Vec<RecordBatch>, Error> {
        let mut output = self.sql(query, SqlOptions::default()).await?;
        let (found, expected) = (output.schema().fields().len(), columns.len());
        if found != expected {
            return Err(StatementFault::ColumnCount { found, expected }.into());
        }
        let arrow = alluvium_rows::to_arrow(&target.schema);
        let (mut batches, mut rows, mut bytes) = (Vec::new(), 0, self.bytes);
        while let Some(batch) = output.next().await {
            let batch = placed(&batch?, columns, &arrow)?;
            let batch = alluvium_rows::conform(&batch, &target.schema);
            let batch = batch.map_err(|error| error.moved_by(rows))?;
            rows += batch.num_rows();
            bytes = check_bytes(bytes.saturating_add(slice_bytes(&batch)))?;
            batches.push(batch);
        }
        Ok(batches)
    }

    fn add(&mut self, target: &Target, batches: Vec<RecordBatch>) -> Result<(), Error> {
        let added = batches.iter().map(slice_bytes).fold(0, u64::saturating_add);
        self.bytes = check_bytes(self.bytes.saturating_add(added))?;
        let pending = Arc::make_mut(&mut self.pending);
        batches.into_iter().for_each(|batch| pending.add(target.record.dataset, batch));
        Ok(())
    }

    /// Adds rows in the place of those with the same keys.
    fn replace(&mut self, target: &Target, batches: Vec<RecordBatch>) -> Result<u64, Error> {
        if target.schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let Some(first) = batches.first() else { return Ok(0) };
        let joined = arrow::compute::concat_batches(&first.schema(), &batches);
        let joined = joined.map_err(alluvium_rows::Error::from)?;
        let encoder = KeyEncoder::new(&target.schema)?;
        // A key that occurs twice is refused, with the rows that have it.
        let sorted = keys::sort_unique(&encoder, &joined)?;
        let mut keys = BTreeSet::new();
        encoder.encode_rows(&sorted, |_, key| {
            keys.insert(key.to_vec());
            Ok(())
        })?;
        let count = joined.num_rows() as u64;
        let (dataset, pending) = (target.record.dataset, Arc::make_mut(&mut self.pending));
        pending.hide(dataset, &target.schema, keys, None)?;
        self.add(target, vec![joined])?;
        Ok(count)
    }
}

mod commit;
mod conflict;
pub(crate) mod merge;
pub(crate) mod returning;

impl SqlExecutor {
    pub(crate) async fn begin(
        &self,
        caller: Caller,
        isolation: Isolation,
    ) -> Result<Transaction, Error> {
        let at = self.proposer.linearizable().await?;
        let lease = self.inventory.leases.take(at);
        self.inventory.await_files(at, false).await?;
        Ok(Transaction {
            executor: self.clone(),
            caller,
            isolation,
            at,
            _lease: lease,
            pending: Arc::default(),
            unchanged: BTreeMap::new(),
            unchanged_keys: BTreeMap::new(),
            serializable_table: None,
            made: BTreeMap::new(),
            ended: BTreeMap::new(),
            indexes: Vec::new(),
            bytes: 0,
            names_conflicts: false,
        })
    }
}

fn count(batches: &[RecordBatch]) -> u64 {
    batches.iter().map(|batch| batch.num_rows() as u64).sum()
}

fn check_bytes(value: u64) -> Result<u64, Error> {
    match value <= BYTES_MAX {
        true => Ok(value),
        false => Err(Error::TooLarge { what: "transaction (in bytes)", value, limit: BYTES_MAX }),
    }
}

/// Says whether a transaction changed a dataset's rows.
fn is_changed(changed: &ChangedRows) -> bool {
    !changed.hidden.is_empty() || !changed.rows.is_empty()
}
