//! A statement that runs as a transaction of its own, again if it meets a concurrent write.
//!
//! No later statement reads its new rows, so they are staged when they are many, and not kept.

use alluvium_query::Statement;
use alluvium_query::{CatalogStatement, Change, IndexStatement};
use alluvium_rows::{slice_bytes, split};
use alluvium_types::{DatasetKey, Outcome, Rejection, StageContent};
use arrow::record_batch::RecordBatch;

use super::returning::Returned;
use super::{BYTES_MAX, Isolation, Transaction, is_new};
use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::execute::Executed;
use crate::sql::intake::is_temporary;
use crate::sql::query::SqlExecutor;
use crate::tables::appender::UPSERT_BYTES_MAX;
use crate::tables::upload::Upload;

/// How often the statement runs, because what it has read was changed before its commit.
const TRIES_MAX: u32 = 32;
/// How often it may seal its table first.
const SEALS_MAX: u32 = 8;
/// Bytes of new rows from which on they are staged.
const OVERFLOW_BYTES: u64 = 16 * 1024 * 1024;

/// What is known of a statement before its transaction begins.
pub(crate) struct Alone<'a> {
    sql: &'a Statement,
    statement: &'static str,
    /// The table whose rows it changes.
    pub(super) table: Option<String>,
    has_returning: bool,
    /// Whether it conflicts with every write to what it has read of that table.
    is_serializable: bool,
    /// The bytes of rows that it may hold in memory.
    bytes_max: u64,
    pub(crate) needs_transaction: bool,
    pub(crate) is_general: bool,
}

/// The state of a transaction that runs one statement.
#[derive(Debug, Default)]
pub(super) struct Overflow {
    /// The first of the rows that it adds.
    pub(super) upload: Option<(DatasetKey, Upload)>,
    /// The bytes of those that are still in memory.
    bytes: u64,
    /// The row count for a retry of its sequence number.
    pub(super) count: Option<u64>,
    /// Whether it may fail with [`Self::wants_seal`], to run again over files alone.
    pub(super) may_seal: bool,
    pub(super) wants_seal: bool,
    /// Whether an earlier run has met a concurrent write.
    pub(super) has_conflicted: bool,
}

impl<'a> Alone<'a> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others never name a temporary table")]
    pub(crate) fn of(sql: &'a Statement, change: &Change) -> Self {
        let (statement, table, has_rows) = match change {
            Change::Insert(new) => ("INSERT", Some(&new.name), true),
            Change::Update { name, .. } => ("UPDATE", Some(name), true),
            Change::Delete { name, .. } => ("DELETE", Some(name), true),
            Change::Modify(change) => (change.statement, Some(&change.name), true),
            Change::Define(ddl) => (ddl.statement, None, false),
            Change::Create(table) | Change::CreateWith(table, _) => ("", Some(&table.name), false),
            Change::Drop { name } | Change::DropView { name } | Change::Alter { name, .. } => {
                ("", name.as_ref(), false)
            }
            Change::Catalog(CatalogStatement::DropAndPurge(name))
            | Change::Index(IndexStatement::Create { table: name, .. }) => ("", Some(name), false),
            _ => ("", None, false),
        };
        let has_returning = change.returning().is_some() || matches!(change, Change::With(_));
        Self {
            sql,
            statement,
            needs_transaction: has_returning
                || matches!(change, Change::Modify(_) | Change::Define(_))
                || table.is_some_and(|name| is_temporary(name)),
            table: table.filter(|_| has_rows).cloned(),
            has_returning,
            is_serializable: matches!(change, Change::Update { .. } | Change::Delete { .. }),
            bytes_max: match change {
                Change::Insert(new) if new.replaces && !is_temporary(&new.name) => UPSERT_BYTES_MAX,
                _ => BYTES_MAX,
            },
            is_general: false,
        }
    }
}

impl SqlExecutor {
    pub(crate) async fn execute_alone(
        &self,
        caller: &Caller,
        alone: &Alone<'_>,
        accepts: &(dyn Fn(&Returned) -> Result<(), Error> + Send + Sync),
    ) -> Result<Executed, Error> {
        if caller.session.is_some() && alone.has_returning {
            let what = "RETURNING with a session ID and sequence number";
            return Err(alluvium_query::Error::NotSupported { what: what.to_owned() }.into());
        }
        if caller.expected_index.is_some() && alone.table.is_none() {
            let what = "an expected index with this statement";
            return Err(alluvium_query::Error::NotSupported { what: what.to_owned() }.into());
        }
        let is_report = |outcome: &Outcome| matches!(outcome, Outcome::Upserted { .. });
        if let Some(first) = self.proposer.first_response(caller, is_report).await? {
            let Outcome::Upserted { rows } = first.outcome else { unreachable!("it was checked") };
            return Ok(Executed::of(alone.statement, &Written { index: first.index, count: rows }));
        }
        let (mut conflicts, mut seals, mut _turn) = (0, 0, None);
        while conflicts < TRIES_MAX {
            let anytime = Caller { expected_index: None, ..caller.clone() };
            let mut transaction = self.begin(anytime, Isolation::Snapshot).await?.implicit(true);
            transaction.bytes_max = alone.bytes_max;
            transaction.alone = Some(Overflow {
                may_seal: seals < SEALS_MAX,
                has_conflicted: 0 < conflicts,
                ..Overflow::default()
            });
            let table =
                alone.table.as_deref().map(|name| transaction.writable(name)).transpose()?;
            let done =
                Box::pin(transaction.run_alone(caller, (alone, table.as_ref()), accepts)).await;
            let wants_seal = transaction.alone.as_ref().is_some_and(|it| it.wants_seal);
            let done = match (done, &table) {
                (Err(_), Some(table)) if wants_seal => {
                    seals += 1;
                    self.tables
                        .seal(&Caller::named(&caller.actor), table.record.name.as_str())
                        .await?;
                    continue;
                }
                (Ok(done), _) => transaction.commit().await.map(|index| Executed { index, ..done }),
                (Err(error), _) => Err(error),
            };
            match done {
                Err(Error::Overtaken { .. }) => {}
                Err(Error::Rejected(Rejection::ExpectedIndex { .. }))
                    if caller.expected_index.is_none() =>
                {
                    conflicts += 1;
                    if let Some(table) = table.filter(|_| conflicts == 1) {
                        _turn = Some(self.tables.key_locks.lock(table.record.dataset, &[]).await);
                    }
                }
                done => return done,
            }
        }
        Err(Error::Contended { tries: TRIES_MAX })
    }
}

impl Transaction {
    async fn run_alone(
        &mut self,
        caller: &Caller,
        (alone, table): (&Alone<'_>, Option<&Target>),
        accepts: &(dyn Fn(&Returned) -> Result<(), Error> + Send + Sync),
    ) -> Result<Executed, Error> {
        if let Some(dataset) = table.map(|table| table.record.dataset).filter(|it| !is_new(*it)) {
            self.serializable_table =
                Some(dataset).filter(|_| alone.is_serializable && !alone.is_general);
            if let Some(expected) = caller.expected_index {
                // The log checks it again, but is not asked when there is nothing to write.
                self.executor.proposer.check_unchanged(caller, dataset)?;
                self.unchanged.insert(dataset, expected);
            }
        }
        let done = self.execute_as(alone.sql, alone.is_general).await?;
        done.rows.iter().try_for_each(accepts)?;
        if let (Some(overflow), Some(_)) = (&mut self.alone, caller.session) {
            overflow.count = Some(done.count);
        }
        Ok(done)
    }

    /// Adds rows that the statement does not read again, and whose keys it has hidden already.
    pub(super) async fn add_final(
        &mut self,
        target: &Target,
        batch: RecordBatch,
    ) -> Result<(), Error> {
        let (dataset, bytes) = (target.record.dataset, slice_bytes(&batch));
        self.add(target, vec![batch])?;
        let is_plain = !is_temporary(target.record.name.as_str()) && !self.is_evolved(dataset);
        let caller = self.staging_caller();
        let Some(overflow) = self.alone.as_mut().filter(|_| is_plain) else { return Ok(()) };
        overflow.bytes += bytes;
        if overflow.bytes < OVERFLOW_BYTES {
            return Ok(());
        }
        self.bytes = self.bytes.saturating_sub(std::mem::take(&mut overflow.bytes));
        let new = || (dataset, Upload::new(&self.executor.tables, &caller));
        let (_, upload) = overflow.upload.get_or_insert_with(new);
        let rows = std::sync::Arc::make_mut(&mut self.pending).take_rows(dataset);
        stage(upload, target, &rows).await
    }
}

/// Adds rows to an upload of a table.
pub(super) async fn stage(
    upload: &mut Upload,
    target: &Target,
    rows: &[RecordBatch],
) -> Result<(), Error> {
    let (dataset, schema_version) = (target.record.dataset, target.record.schema_version);
    let Some(rows) = super::commit::joined(rows)? else { return Ok(()) };
    for piece in split(&rows, None)? {
        upload
            .stage(dataset, StageContent::Rows { schema_version, rows: piece.rows }, &piece.body)
            .await?;
        if !is_new(dataset) {
            upload.seal_if_due(dataset, target.record.options.seal_bytes).await?;
        }
    }
    Ok(())
}
