//! A statement outside a transaction: a transaction of its own, which runs again after a conflict.

use std::collections::BTreeSet;
use std::hash::Hash as _;

use alluvium_query::{Change, IndexStatement, Statement};
use alluvium_state_machine::predicate_hash;
use alluvium_types::limits::UNCHANGED_KEYS_MAX;
use alluvium_types::{DatasetKey, DefinitionFault, LogIndex, Rejection};
use futures::future::BoxFuture;
use tokio::sync::MutexGuard;
use xxhash_rust::xxh3::Xxh3;

use super::Isolation;
use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::replay::{Operation, RequestHash};
use crate::sql::ddl::is_one_command;
use crate::sql::execute::Executed;
use crate::sql::intake::is_temporary;
use crate::sql::query::SqlExecutor;
use crate::sql::transaction::Transaction;
use crate::sql::transaction::returning::Returned;
use crate::tables::key_locks::Locks;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::retry::STALE;
use crate::tables::write::table_write::TableWrite;
use crate::tables::write::{WriteSet, is_new};

/// How often `DROP SCHEMA .. CASCADE` lists the objects of its schema again.
const CASCADE_RETRIES_MAX: u32 = 3;

pub(crate) type Accepts<'a> = &'a (dyn Fn(&Returned) -> Result<(), Error> + Send + Sync);

type IsWanted<'a> = &'a (dyn Fn(LogIndex) -> Result<bool, Error> + Send + Sync);

/// The state of a transaction that runs one statement.
#[derive(Debug, Default)]
pub(super) struct Autocommit {
    /// The rows that are in the log already.
    pub(super) staged: Option<TableWrite>,
    /// The tables that it has read, with the keys unless it scanned.
    pub(super) reads: Vec<(DatasetKey, Option<KeyList>)>,
}

/// The forms of statement that a row command can express.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Append,
    Upsert,
    /// An `UPDATE` or `DELETE` of a table with a key that joins no other table and sets no key
    /// column.
    KeyedChange,
    Other,
}

impl Form {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others need a transaction's steps")]
    fn of(change: &Change) -> Self {
        match change {
            Change::Insert(new) if new.replaces => Self::Upsert,
            Change::Insert(_) => Self::Append,
            Change::Modify(change) if change.is_plain => Self::KeyedChange,
            _ => Self::Other,
        }
    }
}

/// Which concurrent writes to its table a statement conflicts with.
#[derive(Clone, Copy)]
enum Conflicts {
    /// None: it is a blind write.
    Never,
    /// Those of the rows that it has read, so it is serializable.
    OnReads,
    /// Those of the rows that it changes, as under snapshot isolation.
    OnWrites,
}

/// An analyzed statement.
pub(crate) struct Analyzed {
    pub(crate) at: LogIndex,
    pub(crate) change: Change,
    /// See [`super::define::schemas_for`].
    pub(crate) schemas: BTreeSet<String>,
}

/// Returns the table of a DML statement.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are not DML of one table")]
pub(super) fn changed_table(change: &Change) -> Option<&str> {
    match change {
        Change::Insert(new) => Some(&new.name),
        Change::Modify(change) => Some(&change.name),
        _ => None,
    }
}

impl Analyzed {
    /// Returns whether one command cannot express the statement.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are single commands")]
    pub(crate) fn needs_transaction(&self, caller: &Caller) -> bool {
        match &self.change {
            Change::Modify(_) | Change::With(_) => true,
            Change::Define(ddl) => !is_one_command(ddl, &self.schemas, caller),
            Change::Insert(new) => {
                !new.is_literal || new.returning.is_some() || is_temporary(&new.name)
            }
            Change::Index(IndexStatement::Create { table, .. }) => is_temporary(table),
            _ => false,
        }
    }
}

/// A statement outside a transaction, with what one attempt leaves to the next.
pub(crate) struct Request<'a> {
    executor: &'a SqlExecutor,
    caller: &'a Caller,
    sql: &'a Statement,
    accepts: Accepts<'a>,
    /// For a first attempt that was analyzed earlier.
    pub(crate) analyzed: Option<Box<Analyzed>>,
    /// Gets the index at which an attempt has resolved its names, and can make it do nothing.
    pub(crate) is_wanted: Option<IsWanted<'a>>,
    /// Whether it deletes rows for a TTL.
    pub(crate) is_expiry: bool,
    /// The table that the last attempt has tried to change.
    table: Option<DatasetKey>,
    /// Its [`ReadSet::overtaken_key`].
    key: Option<(DatasetKey, u32)>,
    /// See [`Transaction::hold`].
    held: Vec<(DatasetKey, bool)>,
    table_turn: Option<MutexGuard<'a, ()>>,
    key_turn: KeyTurn<'a>,
}

/// The place of a statement among those of this node that change the same key.
struct KeyTurn<'a> {
    locks: &'a Locks,
    held: Option<MutexGuard<'a, ()>>,
}

impl KeyTurn<'_> {
    /// A statement with priority takes no turn, because the one that has it may be paused.
    async fn take(&mut self, key: Option<(DatasetKey, u32)>, reads: &ReadSet) {
        if let Some((dataset, hash)) =
            key.filter(|_| self.held.is_none() && reads.priority.is_empty())
        {
            self.held = Some(self.locks.lock(dataset, hash).await);
        }
    }
}

impl<'a> Request<'a> {
    pub(crate) fn new(
        executor: &'a SqlExecutor,
        caller: &'a Caller,
        sql: &'a Statement,
        accepts: Accepts<'a>,
    ) -> Self {
        Self {
            executor,
            caller,
            sql,
            accepts,
            analyzed: None,
            is_wanted: None,
            is_expiry: false,
            table: None,
            key: None,
            held: Vec::new(),
            table_turn: None,
            key_turn: KeyTurn { locks: &executor.tables.key_locks.keys, held: None },
        }
    }

    pub(crate) fn execute(self) -> BoxFuture<'a, Result<Executed, Error>> {
        self.executor
            .tables
            .retry(self.caller, self, |request, reads| Box::pin(request.attempt(reads)))
    }

    async fn attempt(&mut self, reads: &mut ReadSet) -> Result<Executed, Error> {
        let cx = &self.executor.cx;
        let defined_at = cx.view().defined_at();
        match self.run(reads).await {
            // An append gets this, before it has an effect, if its table was changed meanwhile.
            Err(Error::Raft(alluvium_raft::Error::Unavailable))
                if cx.view().defined_at() != defined_at =>
            {
                Err(STALE)
            }
            // Its names may mean other columns now.
            Err(Error::Rejected(
                Rejection::SchemaVersion { .. } | Rejection::BaseChanged { .. },
            )) if self.caller.expected_index.is_none()
                && !self.executor.proposer.is_recorded(self.caller)? =>
            {
                Err(STALE)
            }
            // An object was created after the statement had listed them. One on a branch stays.
            Err(Error::Rejected(Rejection::Definition(DefinitionFault::SchemaNotEmpty(..))))
                if self.sql.drops_schema_contents() && reads.conflicts < CASCADE_RETRIES_MAX =>
            {
                Err(STALE)
            }
            done => done,
        }
    }

    async fn run(&mut self, reads: &mut ReadSet) -> Result<Executed, Error> {
        let Self { executor, caller, sql, .. } = *self;
        // The statements of this node that have conflicted run one after the other.
        self.key_turn.take(self.key.filter(|_| !reads.was_long), reads).await;
        let has_turn = self.table_turn.is_some() || self.key_turn.held.is_some();
        if let Some(table) = self.table.filter(|_| !has_turn && !reads.was_long) {
            self.table_turn = Some(executor.tables.key_locks.tables.lock(table, 0).await);
        }
        if self.table.is_none()
            && executor.session.as_ref().is_none_or(|session| session.has_default_names())
            && let Some(insert) = executor.tables.query.literal_insert(sql)
            && let Some(added) = Box::pin(executor.insert_literals(caller, &insert)).await?
        {
            return Ok(Executed::of("INSERT", &added));
        }
        let analyzed = match self.analyzed.take() {
            Some(analyzed) => *analyzed,
            None => executor.analyze(sql).await?,
        };
        if !self.is_wanted.map_or(Ok(true), |is_wanted| is_wanted(analyzed.at))? {
            return Ok(Executed::of("", &Written { index: analyzed.at, count: 0 }));
        }
        match analyzed.needs_transaction(caller) {
            true => Box::pin(self.run_as_transaction(analyzed, reads)).await,
            false => Box::pin(executor.execute_change(caller, reads, analyzed)).await,
        }
    }

    async fn run_as_transaction(
        &mut self,
        Analyzed { at, change, schemas }: Analyzed,
        reads: &mut ReadSet,
    ) -> Result<Executed, Error> {
        let Self { executor, caller, sql, accepts, .. } = *self;
        let changes_rows = matches!(change, Change::Insert(_) | Change::Modify(_));
        let request = (changes_rows && caller.session.is_some()).then(|| request_hash(sql));
        if let Some(first) = executor.replay(caller, &change, request, at)? {
            return Ok(first);
        }
        let anytime = Caller { expected_index: None, ..caller.clone() };
        let mut transaction =
            executor.begin_at(anytime, Isolation::Snapshot, at).await?.implicit(true);
        (transaction.alone, transaction.schemas) = (Some(Autocommit::default()), schemas);
        transaction.is_expiry = self.is_expiry;
        transaction.activity.start(sql.clone());
        for (dataset, is_large) in std::mem::take(&mut self.held) {
            transaction.hold(dataset, is_large).await?;
        }
        transaction.reads = ReadSet { at, ..std::mem::take(reads) };
        let table = changed_table(&change).map(str::to_owned);
        let done =
            Box::pin(transaction.run_alone(caller, change, request, accepts, &mut self.key_turn))
                .await;
        if done.is_err() {
            self.held =
                transaction.activity.holds.iter().map(|(table, hold)| (*table, hold.1)).collect();
            self.table =
                table.and_then(|name| Some(transaction.target(&name).ok()?.record.dataset));
            self.key = transaction.reads.overtaken_key;
            *reads = transaction.reads;
        }
        done.map_err(|error| error.overtaken_at(at))
    }
}

/// Returns the hash of a statement's text and parameter values.
fn request_hash(sql: &Statement) -> RequestHash {
    let mut hasher = Xxh3::new();
    (sql.text(), sql.sql().values()).hash(&mut hasher);
    RequestHash::new(hasher.digest128())
}

impl SqlExecutor {
    /// Returns the result of a sequence number that has been used. The statement would read other
    /// rows now.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few statements get here")]
    fn replay(
        &self,
        caller: &Caller,
        change: &Change,
        request: Option<RequestHash>,
        at: LogIndex,
    ) -> Result<Option<Executed>, Error> {
        let refused =
            |what: &str| Err(alluvium_query::Error::NotSupported { what: what.to_owned() }.into());
        if caller.session.is_some()
            && (change.result().is_some() || matches!(change, Change::With(_)))
        {
            return refused("RETURNING with a session ID and sequence number");
        }
        if caller.expected_index.is_some() && changed_table(change).is_none() {
            return refused("an expected index with this statement");
        }
        if !self.proposer.is_recorded(caller)? {
            return Ok(None);
        }
        let (statement, operation) = match change {
            Change::Insert(_) => ("INSERT", Operation::AddRows),
            Change::Modify(change) => match &change.predicate {
                Some(predicate) => {
                    let dataset = self.proposer.target_at(&change.name, None, at)?.record.dataset;
                    let hash = predicate_hash(dataset, predicate);
                    (change.statement, Operation::DeleteStatement(hash))
                }
                None => (change.statement, Operation::AddRows),
            },
            Change::Define(ddl) => (ddl.statement, Operation::Write),
            _ => ("CREATE INDEX", Operation::Write),
        };
        // A delete may have recorded the hash of its predicate instead.
        let is_compared = matches!(operation, Operation::DeleteStatement(hash)
            if self.proposer.has_recorded(caller, hash)?);
        if let Some(request) = request.filter(|_| !is_compared) {
            self.proposer.check_request(caller, request)?;
        }
        let first = self.proposer.replay_local(caller, operation)?;
        Ok(first.map(|first| Executed::of(statement, &first)))
    }
}

impl Transaction {
    async fn run_alone(
        &mut self,
        caller: &Caller,
        change: Change,
        request: Option<RequestHash>,
        accepts: Accepts<'_>,
        turn: &mut KeyTurn<'_>,
    ) -> Result<Executed, Error> {
        let table = changed_table(&change).map(|name| self.writable(name)).transpose()?;
        let table = table.map(|it| it.record.dataset).filter(|it| !is_new(*it));
        if let Some((dataset, expected)) = table.zip(caller.expected_index) {
            // The log checks it again, but is not asked when there is nothing to write.
            self.executor.proposer.check_unchanged(caller, dataset)?;
            self.reads.tables.insert(dataset, expected);
        }
        let form = Form::of(&change);
        let done = self.change(change).await?;
        self.check_admitted().await?;
        done.rows.iter().try_for_each(accepts)?;
        let mut reads =
            self.alone.as_mut().map(|it| std::mem::take(&mut it.reads)).unwrap_or_default();
        reads.retain(|(dataset, _)| table == Some(*dataset));
        // A large statement that is serializable would never commit on a busy table.
        let is_small =
            (1..=UNCHANGED_KEYS_MAX as u64).contains(&done.count) && self.activity.holds.is_empty();
        let conflicts = match form {
            Form::Append if self.reads.keys.is_empty() => Conflicts::Never,
            Form::Upsert if self.reads.keys.is_empty() && reads.is_empty() => Conflicts::Never,
            Form::KeyedChange if is_small => Conflicts::OnReads,
            Form::Append | Form::Upsert | Form::KeyedChange | Form::Other => Conflicts::OnWrites,
        };
        let may_be_row_command = match conflicts {
            Conflicts::Never => true,
            Conflicts::OnReads => {
                for (dataset, keys) in reads {
                    match keys {
                        Some(keys) => self.depend_on_keys(dataset, &keys).await?,
                        None => self.depend_on(dataset)?,
                    }
                }
                true
            }
            // After a conflict, only a transaction can use its sequence number again.
            Conflicts::OnWrites => {
                form == Form::KeyedChange && !self.executor.proposer.can_reserve()?
            }
        };
        // If it has had to wait, the commit finds its conflict, and the next attempt has the turn.
        let table = table.filter(|_| form != Form::Append);
        turn.take(table.and_then(|it| Some((it, self.reads.only_key(it)?))), &self.reads).await;
        let count = caller.session.map(|_| done.count);
        let write = WriteSet { count, may_be_row_command, request, ..WriteSet::default() };
        let proposer = self.executor.proposer.clone();
        let index = self.finish(write).await?;
        // An overlapping attempt may have committed instead, with another count.
        let first = request.map(|it| proposer.recorded_request(caller, it)).transpose()?.flatten();
        let Written { index, count } = first.unwrap_or(Written { index, count: done.count });
        Ok(Executed { index, count, ..done })
    }
}
