//! Reads of the three versions of a table's rows, in the columns that the merge leaves it with.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_parquet::row_hashes;
use alluvium_query::{CHANGE_COLUMN, CHANGE_INDEX_COLUMN, Scan, Spool, Statement};
use alluvium_rows::{KeyEncoder, adapt, conform, slice_bytes};
use alluvium_state_machine::catalog::{self, TableChange};
use alluvium_types::{DatasetKey, Field, LogIndex, Schema};
use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use futures::StreamExt as _;

use super::columns::{Columns, Side};
use crate::api::SqlOptions;
use crate::error::Error;
use crate::sql::query::SqlExecutor;
use crate::sql::transaction::buffer::Batches;
use crate::sql::transaction::check_bytes;
use crate::tables::write::key_list::KeyList;

/// What a merge does to the rows of a table of the main branch.
#[derive(Default)]
pub(crate) struct RowChanges {
    /// Whether the branch has other rows than the base, even if the main branch has them too.
    pub(crate) is_changed: bool,
    /// The keys of the main branch that the result depends on; `None` for the whole table.
    pub(crate) keys_read: Option<KeyList>,
    pub(crate) is_truncated: bool,
    /// The keys whose rows are replaced.
    pub(crate) keys: KeyList,
    pub(crate) rows: Spool,
    /// More rows, which have yet to get the defaults of the columns that the other side added.
    pub(crate) incomplete: Spool,
}

/// The number of some rows and the sum of their hashes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) count: u64,
    sum: u128,
}

impl Fingerprint {
    pub(super) fn add(&mut self, hash: u128) {
        (self.count, self.sum) = (self.count + 1, self.sum.wrapping_add(hash));
    }
}

/// Some rows of one side.
pub(super) struct Rows {
    /// In the merged columns.
    pub(super) batch: RecordBatch,
    /// Their values in each of [`Columns::dropped`].
    dropped: Vec<RecordBatch>,
}

/// The hashes of one row.
pub(super) struct RowHash {
    /// Of its merged columns.
    pub(super) merged: u128,
    /// Of each value in a dropped column that is not NULL, with the position of that column.
    pub(super) dropped: Vec<(usize, u128)>,
}

impl RowHash {
    /// Returns the hash for a comparison of `side` with the base.
    pub(super) fn as_on(&self, side: Side, columns: &Columns) -> u128 {
        let values = self.dropped.iter().filter(|_| columns.unaltered == Some(side));
        // Each column has its own odd factor, so that a value that moves changes the sum.
        let weighted = values.map(|(column, hash)| hash.wrapping_mul(2 * *column as u128 + 3));
        weighted.fold(self.merged, u128::wrapping_add)
    }
}

impl Rows {
    pub(super) fn hashes(&self) -> Vec<RowHash> {
        let hashed = |batch| row_hashes(batch).expect("a table has only types that can be hashed");
        let new = |merged| RowHash { merged, dropped: Vec::new() };
        let mut all = Vec::from_iter(hashed(&self.batch).into_iter().map(new));
        for (column, values) in self.dropped.iter().enumerate() {
            for (row, hash) in hashed(values).into_iter().enumerate() {
                all[row].dropped.extend(values.column(0).is_valid(row).then_some((column, hash)));
            }
        }
        all
    }

    pub(super) fn select(&self, rows: Vec<bool>) -> Result<Self, Error> {
        let dropped = self.dropped.iter().map(|values| selected(values, rows.clone()));
        let dropped = dropped.collect::<Result<_, _>>()?;
        Ok(Self { batch: selected(&self.batch, rows)?, dropped })
    }
}

pub(super) fn selected(batch: &RecordBatch, rows: Vec<bool>) -> Result<RecordBatch, Error> {
    Ok(filter_record_batch(batch, &BooleanArray::from(rows)).map_err(alluvium_rows::Error::from)?)
}

pub(super) fn keys_of(encoder: &KeyEncoder, batch: &RecordBatch) -> Result<Vec<Vec<u8>>, Error> {
    let mut keys = Vec::with_capacity(batch.num_rows());
    encoder.encode_rows(batch, |_, key| {
        keys.push(key.to_vec());
        Ok(())
    })?;
    Ok(keys)
}

/// The memory that the comparison of one table holds.
#[derive(Default)]
pub(super) struct Budget(u64);

impl Budget {
    pub(super) fn take(&mut self, bytes: u64) -> Result<(), Error> {
        self.0 = check_bytes("merge of a table (in bytes)", self.0 + bytes)?;
        Ok(())
    }

    /// Returns rows as the merged table stores them.
    pub(super) fn keep(&mut self, rows: &RecordBatch, to: &Schema) -> Result<RecordBatch, Error> {
        self.take(slice_bytes(rows))?;
        Ok(conform(rows, to)?)
    }
}

/// What the history of the branch's table tells about its writes.
#[derive(Default)]
pub(super) struct Writes {
    pub(super) has_any: bool,
    /// Whether its change feed has every row that was added or removed.
    pub(super) are_in_feed: bool,
    /// The base has the rows of these keys only until their erasure has rewritten its files.
    erased: BTreeSet<Vec<u8>>,
}

impl Writes {
    pub(super) fn of(
        executor: &SqlExecutor,
        table: DatasetKey,
        columns: &Columns,
        base: LogIndex,
        at: LogIndex,
    ) -> Result<Self, Error> {
        let is_reserved = |field: &Field| {
            [CHANGE_COLUMN, CHANGE_INDEX_COLUMN]
                .iter()
                .any(|it| field.name.eq_ignore_ascii_case(it))
        };
        let are_in_feed = !columns.branch.fields.iter().any(is_reserved);
        let (view, mut writes) = (executor.cx.view(), Self { are_in_feed, ..Self::default() });
        if catalog::counters(view, table)?.changed_at <= base {
            return Ok(writes);
        }
        let changes = catalog::changes(view, table, base, at)?;
        let erasures = changes.iter().filter(|(_, change)| *change == TableChange::Erase);
        let erasures = BTreeSet::from_iter(erasures.map(|(index, _)| *index));
        for (index, change) in changes {
            match change {
                TableChange::Create | TableChange::Schema | TableChange::Erase => {}
                TableChange::Delete(keys) if erasures.contains(&index) => {
                    writes.erased.extend(keys.iter().map(<[u8]>::to_vec));
                }
                TableChange::Delete(_) | TableChange::File(_) | TableChange::Delta(_) => {
                    writes.has_any = true;
                }
                TableChange::Truncate | TableChange::Remove(_) | TableChange::Rewrite { .. } => {
                    (writes.has_any, writes.are_in_feed) = (true, false);
                }
            }
        }
        Ok(writes)
    }
}

/// A table of the branch that was cloned at its start.
pub(super) struct Comparison<'a> {
    pub(super) executor: &'a SqlExecutor,
    pub(super) branch: DatasetKey,
    /// The table that it was cloned from, if that may have changed since.
    pub(super) main: Option<DatasetKey>,
    pub(super) base: LogIndex,
    pub(super) at: LogIndex,
    pub(super) columns: &'a Columns,
    pub(super) writes: Writes,
    /// Whether a column that only one side has added has a default.
    pub(super) has_new_defaults: bool,
}

impl Comparison<'_> {
    /// Returns whether the branch's columns affect what the main branch has written meanwhile.
    pub(super) fn affects_main(&self) -> bool {
        let is_behind = self.main.is_some() && self.columns.unaltered == Some(Side::Main);
        is_behind && (self.has_new_defaults || !self.columns.dropped(Side::Main).is_empty())
    }

    /// Returns the reason and the detail for a value in one of [`Columns::dropped`].
    pub(super) fn lost_value(&self, column: usize) -> (&'static str, Option<String>) {
        let reason = match self.columns.unaltered == Some(Side::Main) {
            true => "written on main to a column that the branch dropped",
            false => "written on the branch to a column that main dropped",
        };
        (reason, Some(self.columns.dropped(Side::Base)[column].name.clone()))
    }

    /// Returns all rows of a side, in its own columns.
    pub(super) async fn rows_of(&self, side: Side) -> Result<Batches, Error> {
        let (table, at) = match side {
            Side::Base => (self.branch, self.base),
            Side::Branch => (self.branch, self.at),
            Side::Main => (self.main.expect("an unchanged table is not read"), self.at),
        };
        self.run(&Scan::as_of(table, at).all()).await
    }

    /// Returns the rows that the branch has inserted or deleted. See [`Writes::are_in_feed`].
    pub(super) async fn feed(&self) -> Result<Batches, Error> {
        self.run(
            &Scan::of_changes(self.branch, self.base)
                .having(CHANGE_COLUMN, &["insert", "delete"])
                .all(),
        )
        .await
    }

    async fn run(&self, query: &Statement) -> Result<Batches, Error> {
        let options = SqlOptions { local: true, ..SqlOptions::default() };
        Ok(self.executor.sql_at(query, self.at, options, &Arc::default()).await?.boxed())
    }

    /// Returns the next rows of a side in the merged columns.
    pub(super) async fn next(
        &self,
        side: Side,
        batches: &mut Batches,
    ) -> Result<Option<Rows>, Error> {
        let Some(batch) = batches.next().await.transpose()? else { return Ok(None) };
        let (own, erased) = (self.columns.of(side), &self.writes.erased);
        let alone = |field: &Field| {
            adapt(&batch, own, &Schema { fields: vec![field.clone()], key_columns: Vec::new() })
        };
        let dropped =
            self.columns.dropped(side).into_iter().map(alone).collect::<Result<_, _>>()?;
        let rows = Rows { batch: adapt(&batch, own, &self.columns.merged)?, dropped };
        if side != Side::Base || erased.is_empty() {
            return Ok(Some(rows));
        }
        let keys = keys_of(&KeyEncoder::new(&self.columns.merged)?, &rows.batch)?;
        rows.select(keys.iter().map(|key| !erased.contains(key)).collect()).map(Some)
    }

    /// Reads rows of a side.
    pub(super) async fn read(
        &self,
        side: Side,
        mut batches: Batches,
        mut each: impl FnMut(Rows) -> Result<(), Error> + Send,
    ) -> Result<(), Error> {
        while let Some(rows) = self.next(side, &mut batches).await? {
            each(rows)?;
        }
        Ok(())
    }

    /// Reads all rows of a side.
    pub(super) async fn scan(
        &self,
        side: Side,
        each: impl FnMut(Rows) -> Result<(), Error> + Send,
    ) -> Result<(), Error> {
        self.read(side, self.rows_of(side).await?, each).await
    }
}
