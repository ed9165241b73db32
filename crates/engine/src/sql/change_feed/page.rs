//! The changes of a range that a subscriber has yet to receive, and their cursors.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::sync::Arc;

use alluvium_query::{CHANGE_COLUMN, CHANGE_INDEX_COLUMN, FeedCursor, FeedIdentity, FeedSelection};
use alluvium_rows::slice_bytes;
use alluvium_types::LogIndex;
use arrow::array::{
    ArrayRef, AsArray as _, RecordBatch, StringArray, StringBuilder, UInt64Array, new_null_array,
};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{Field, Schema, UInt64Type};
use futures::StreamExt as _;

use super::CURSOR_COLUMN;
use crate::error::Error;
use crate::sql::query::SqlExecutor;
use crate::sql::stream::QueryStream;

/// Bytes of a range that are read ahead.
pub(super) const READ_AHEAD_BYTES: u64 = 4 * 1024 * 1024;
/// Bytes of one result, unless a single row is larger.
pub(super) const BATCH_BYTES: u64 = 1024 * 1024;

/// A subscriber's view and filter.
#[derive(Debug)]
pub(super) struct Selection {
    pub(super) compiled: Arc<FeedSelection>,
    /// Whether its results end with a boolean column that marks the rows to keep.
    pub(super) has_filter: bool,
}

#[derive(Debug)]
pub(super) struct Page {
    pub(super) identity: FeedIdentity,
    /// The cursor at which it was opened.
    pub(super) start: FeedCursor,
    pub(super) end: LogIndex,
    /// A time before its query took a read lease.
    pub(super) opened_at_ns: u64,
    pub(super) rewritten_at: LogIndex,
    /// The number of leading rows that the consumer has already received.
    skip: u64,
    selection: Option<Selection>,
    /// Selected changes.
    ready: VecDeque<RecordBatch>,
    rest: Rest,
}

/// The table's changes that a page has not selected yet.
#[derive(Debug)]
enum Rest {
    /// All of its range, for which it will open a query.
    Range,
    Query(Box<QueryStream>),
    /// The rows of the table at the end of its range, for which it will open a query.
    Snapshot,
    SnapshotQuery(Box<QueryStream>),
    Rows(RecordBatch),
    Nothing,
}

/// Returns the log index of each change.
pub(super) fn indexes_of(changes: &RecordBatch) -> &[u64] {
    changes.column(0).as_primitive::<UInt64Type>().values()
}

impl Page {
    pub(super) fn new(
        identity: FeedIdentity,
        start: FeedCursor,
        end: LogIndex,
        rewritten_at: LogIndex,
        selection: Option<Selection>,
    ) -> Self {
        Self {
            identity,
            start,
            end,
            opened_at_ns: u64::MAX,
            rewritten_at,
            skip: start.skip(),
            selection,
            ready: VecDeque::new(),
            rest: Rest::Range,
        }
    }

    /// Gives it all changes of its range.
    pub(super) fn of_rows(self, rows: RecordBatch) -> Self {
        Self { rest: Rest::Rows(rows), ..self }
    }

    /// Makes it a `truncate`, and an `insert` of each row that the table had at its end.
    pub(super) fn of_snapshot(self) -> Self {
        Self { rest: Rest::Snapshot, ..self }
    }

    pub(super) fn needs_query(&self) -> bool {
        !matches!(self.rest, Rest::Rows(_) | Rest::Nothing)
    }

    /// Returns the index of the next change that is ready.
    pub(super) fn first_index(&self) -> Option<LogIndex> {
        Some(LogIndex(indexes_of(self.ready.front()?)[0]))
    }

    /// Keeps the next [`Self::take`] from going beyond an index, which its first change does not.
    pub(super) fn split_after(&mut self, last: LogIndex) {
        let Some(rows) = self.ready.front_mut() else { return };
        let count = indexes_of(rows).partition_point(|it| *it <= last.0);
        if count < rows.num_rows() {
            let first = rows.slice(0, count);
            *rows = rows.slice(count, rows.num_rows() - count);
            self.ready.push_front(first);
        }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.ready.is_empty() && matches!(self.rest, Rest::Nothing)
    }

    async fn next_batch(&mut self, system: &SqlExecutor) -> Result<Option<RecordBatch>, Error> {
        let mut query = match std::mem::replace(&mut self.rest, Rest::Nothing) {
            Rest::Nothing => return Ok(None),
            Rest::Rows(rows) => return Ok(Some(rows)),
            Rest::Query(query) => query,
            Rest::Snapshot => {
                self.opened_at_ns = system.cx.clock.monotonic_ns();
                let query = Box::pin(system.table_snapshot(self.identity.table, self.end)).await?;
                let schema = query.schema();
                let nulls = schema.fields().iter().map(|it| new_null_array(it.data_type(), 1));
                self.rest = Rest::SnapshotQuery(Box::new(query));
                return as_changes(&schema, nulls.collect(), "truncate", self.end).map(Some);
            }
            Rest::SnapshotQuery(mut query) => {
                let Some(rows) = query.next().await.transpose()? else { return Ok(None) };
                self.rest = Rest::SnapshotQuery(query);
                let (schema, columns, _) = rows.into_parts();
                return as_changes(&schema, columns, "insert", self.end).map(Some);
            }
            Rest::Range => {
                self.opened_at_ns = system.cx.clock.monotonic_ns();
                let query = system.table_changes(self.identity.table, self.start.index, self.end);
                Box::new(Box::pin(query).await?)
            }
        };
        let batch = query.next().await.transpose()?;
        if batch.is_some() {
            self.rest = Rest::Query(query);
        }
        Ok(batch)
    }

    pub(super) async fn read_ahead(&mut self, system: &SqlExecutor) -> Result<(), Error> {
        let mut bytes: u64 = self.ready.iter().map(slice_bytes).sum();
        // The cursor of a row depends on the next row, so the last batch stays until there is one.
        while (bytes < READ_AHEAD_BYTES || self.ready.len() < 2)
            && let Some(mut batch) = self.next_batch(system).await?
        {
            if let Some(selection) = &self.selection {
                batch = system.tables.query.select_changes(&selection.compiled, batch).await?;
            }
            let of_first = indexes_of(&batch).partition_point(|it| *it <= self.start.index.0 + 1);
            let skipped = of_first.min(usize::try_from(self.skip).unwrap_or(usize::MAX));
            self.skip -= skipped as u64;
            let batch = batch.slice(skipped, batch.num_rows() - skipped);
            if 0 < batch.num_rows() {
                bytes += slice_bytes(&batch);
                self.ready.push_back(batch);
            }
        }
        Ok(())
    }

    /// Returns the next rows that are ready, and the index of the change after them.
    fn pop(&mut self) -> Option<(RecordBatch, u64)> {
        let mut rows = self.ready.pop_front()?;
        while 1 < rows.num_rows() && BATCH_BYTES < slice_bytes(&rows) {
            let half = rows.num_rows() / 2;
            self.ready.push_front(rows.slice(half, rows.num_rows() - half));
            rows = rows.slice(0, half);
        }
        Some((rows, self.ready.front().map_or(u64::MAX, |next| indexes_of(next)[0])))
    }

    /// Moves a cursor past `count` changes at one index, which a change at `next` follows.
    fn pass(&self, cursor: &mut FeedCursor, index: u64, count: usize, next: u64) {
        let before = LogIndex(index - 1);
        *cursor = if index < next {
            self.identity.after(LogIndex(index))
        } else {
            let earlier = if cursor.index == before { cursor.skip() } else { 0 };
            self.identity.within(before, earlier + count as u64, self.rewritten_at)
        };
    }

    /// As [`Self::take`], without a column of cursors. It must have no filter.
    pub(super) fn take_plain(&mut self, cursor: &mut FeedCursor) -> Option<RecordBatch> {
        let (rows, after_last) = self.pop()?;
        let indexes = indexes_of(&rows);
        let last = *indexes.last().expect("no empty batch is ready");
        let count = indexes.len() - indexes.partition_point(|it| *it < last);
        self.pass(cursor, last, count, after_last);
        Some(rows)
    }

    /// Moves `cursor` past the next rows that are ready. Returns those that the filter keeps, each
    /// with its cursor.
    pub(super) fn take(&mut self, cursor: &mut FeedCursor) -> Result<Option<RecordBatch>, Error> {
        let Some((mut rows, after_last)) = self.pop() else { return Ok(None) };
        let kept = self.selection.as_ref().filter(|it| it.has_filter).map(|_| {
            let last = rows.num_columns() - 1;
            rows.remove_column(last).as_boolean().clone()
        });
        let (indexes, mut cursors) = (indexes_of(&rows), StringBuilder::new());
        for (row, &index) in indexes.iter().enumerate() {
            self.pass(cursor, index, 1, indexes.get(row + 1).copied().unwrap_or(after_last));
            if kept.as_ref().is_none_or(|kept| kept.value(row)) {
                write!(cursors, "{cursor}").expect("it writes to memory");
                cursors.append_value("");
            }
        }
        if let Some(kept) = kept {
            rows = filter_record_batch(&rows, &kept).map_err(alluvium_rows::Error::from)?;
        }
        let rows = with_first(&rows, CURSOR_COLUMN, Arc::new(cursors.finish()), false)?;
        Ok(Some(rows).filter(|it| 0 < it.num_rows()))
    }
}

/// Returns the columns of a table as changes of one kind at one index.
fn as_changes(
    table: &Schema,
    columns: Vec<ArrayRef>,
    kind: &str,
    index: LogIndex,
) -> Result<RecordBatch, Error> {
    let fields = table.fields().iter().map(|it| Field::clone(it).with_nullable(true));
    let rows = RecordBatch::try_new(Arc::new(Schema::new(Vec::from_iter(fields))), columns);
    let rows = rows.map_err(alluvium_rows::Error::from)?;
    let kinds = StringArray::new_repeated(kind, rows.num_rows());
    let rows = with_first(&rows, CHANGE_COLUMN, Arc::new(kinds), false)?;
    let indexes = UInt64Array::from_value(index.0, rows.num_rows());
    with_first(&rows, CHANGE_INDEX_COLUMN, Arc::new(indexes), false)
}

/// Puts a column of the feed first. One of the table with its name gets underscores after it.
pub(super) fn with_first(
    rows: &RecordBatch,
    name: &str,
    values: ArrayRef,
    is_nullable: bool,
) -> Result<RecordBatch, Error> {
    let schema = rows.schema();
    let (mut fields, mut columns) = (schema.fields().to_vec(), rows.columns().to_vec());
    if let Some(field) = fields.iter_mut().find(|it| it.name() == name) {
        let mut free = name.to_owned();
        while schema.column_with_name(&free).is_some() {
            free.push('_');
        }
        *field = Arc::new(Field::clone(field).with_name(free));
    }
    fields.insert(0, Arc::new(Field::new(name, values.data_type().clone(), is_nullable)));
    columns.insert(0, values);
    let rows = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns);
    Ok(rows.map_err(alluvium_rows::Error::from)?)
}
