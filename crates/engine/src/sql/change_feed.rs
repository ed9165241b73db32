//! The change feed as a stream: it reads `changes()` one page at a time, and keeps a cursor.
//!
//! A consumer has no state in the log or the metadata. A stalled consumer holds a few batches in
//! memory. Within a very large entry it also keeps a query open, until the statement timeout.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use alluvium_query::{CHANGE_INDEX_COLUMN, FeedCursor, Scan};
use alluvium_rows::slice_bytes;
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetKey, DatasetName, LogIndex};
use arrow::array::{AsArray as _, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema, UInt64Type};
use futures::StreamExt as _;

use crate::api::SqlOptions;
use crate::error::{Error, StatementFault};
use crate::sql::query::SqlExecutor;
use crate::sql::stream::QueryStream;

/// The column that has the cursor after each change.
pub const CURSOR_COLUMN: &str = "_cursor";

/// The longest interval between two results; an idle feed then returns an empty one.
const IDLE_NS_MAX: u64 = 1_000_000_000;
/// The pause after the log has grown, which bounds a consumer's queries per second.
const PAUSE: Duration = Duration::from_millis(5);
/// Bytes of a page that are read ahead, and of one result unless a single row is larger.
const READ_AHEAD_BYTES: u64 = 4 * 1024 * 1024;
const BATCH_BYTES: u64 = 1024 * 1024;

/// The next changes of a feed.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Changes {
    /// The position after them. It also advances while the table is idle.
    pub cursor: FeedCursor,
    /// The columns `_cursor`, `_index` and `_change`, and those of the table at that index. `None`
    /// if nothing has changed.
    pub rows: Option<RecordBatch>,
}

/// The state of one consumer; see [`Node::next_changes`](crate::Node::next_changes).
#[derive(Debug)]
pub struct ChangeFeed {
    table: String,
    cursor: Option<FeedCursor>,
    is_started: bool,
    page: Option<Page>,
}

impl ChangeFeed {
    /// Returns the feed of a table or view, by its exact name. Without a cursor it starts now.
    #[must_use]
    pub fn new(table: impl Into<String>, after: Option<FeedCursor>) -> Self {
        Self { table: table.into(), cursor: after, is_started: false, page: None }
    }
}

/// The changes of a range that have not been returned.
#[derive(Debug)]
struct Page {
    table: DatasetKey,
    /// The cursor at which it was opened.
    start: FeedCursor,
    end: LogIndex,
    rewritten_at: LogIndex,
    /// The number of leading rows that the consumer has already received.
    skip: u64,
    ready: VecDeque<RecordBatch>,
    rest: Option<QueryStream>,
}

fn indexes_of(rows: &RecordBatch) -> &[u64] {
    rows.column_by_name(CHANGE_INDEX_COLUMN)
        .expect("the feed has it")
        .as_primitive::<UInt64Type>()
        .values()
}

impl Page {
    async fn read_ahead(&mut self) -> Result<(), Error> {
        let mut bytes: u64 = self.ready.iter().map(slice_bytes).sum();
        while bytes < READ_AHEAD_BYTES
            && let Some(rest) = &mut self.rest
        {
            let Some(batch) = rest.next().await.transpose()? else {
                self.rest = None;
                break;
            };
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

    /// Returns the next rows that are ready, each with its cursor, and moves `cursor` past them.
    fn take(&mut self, cursor: &mut FeedCursor) -> Result<Option<RecordBatch>, Error> {
        let Some(mut rows) = self.ready.pop_front() else { return Ok(None) };
        while 1 < rows.num_rows() && BATCH_BYTES < slice_bytes(&rows) {
            let half = rows.num_rows() / 2;
            self.ready.push_front(rows.slice(half, rows.num_rows() - half));
            rows = rows.slice(0, half);
        }
        let indexes = indexes_of(&rows);
        let after_last = self.ready.front().map(|next| indexes_of(next)[0]);
        let after_last = after_last.or(self.rest.is_none().then_some(u64::MAX));
        let mut cursors = Vec::new();
        for (row, &index) in indexes.iter().enumerate() {
            let before = LogIndex(index - 1);
            *cursor = match indexes.get(row + 1).copied().or(after_last) {
                Some(next) if index < next => FeedCursor::in_table(self.table, LogIndex(index)),
                _ => {
                    let skip = if cursor.index == before { cursor.skip() + 1 } else { 1 };
                    FeedCursor::in_table(self.table, before).skipping(skip, self.rewritten_at)
                }
            };
            cursors.push(cursor.to_string());
        }
        let (mut fields, mut columns) = (rows.schema().fields().to_vec(), rows.columns().to_vec());
        fields.insert(0, Arc::new(Field::new(CURSOR_COLUMN, DataType::Utf8, false)));
        columns.insert(0, Arc::new(StringArray::from(cursors)));
        let rows = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns);
        Ok(Some(rows.map_err(alluvium_rows::Error::from)?))
    }
}

impl SqlExecutor {
    pub(crate) async fn next_changes(&self, feed: &mut ChangeFeed) -> Result<Changes, Error> {
        let is_first = !feed.is_started;
        if is_first {
            feed.table.parse::<DatasetName>()?;
            let newest = self.proposer.linearizable().await?;
            let index = feed.cursor.get_or_insert(FeedCursor::after(newest)).index;
            if newest < index {
                return Err(Error::IndexOutOfRange { index, low: LogIndex(0), high: newest });
            }
            feed.is_started = true;
        }
        let until_ns = self.cx.clock.monotonic_ns() + IDLE_NS_MAX;
        let cursor = feed.cursor.as_mut().expect("it was set at the start");
        loop {
            let mut applied = self.cx.raft.applied();
            let at = applied.borrow_and_update().index;
            // Take the page, so that an error or a cancelled call restarts at the cursor.
            if let Some(mut page) = self.page(&feed.table, cursor, feed.page.take(), at).await? {
                match page.read_ahead().await {
                    // The consumer was too slow for one query.
                    Err(Error::Query(alluvium_query::Error::Deadline { .. }))
                        if page.start < *cursor =>
                    {
                        continue;
                    }
                    read => read?,
                }
                let rows = page.take(cursor)?;
                match page.ready.is_empty() && page.rest.is_none() {
                    true => *cursor = FeedCursor::in_table(page.table, page.end),
                    false => feed.page = Some(page),
                }
                if rows.is_some() {
                    return Ok(Changes { cursor: *cursor, rows });
                }
            }
            let left_ns = until_ns.saturating_sub(self.cx.clock.monotonic_ns());
            if is_first || left_ns == 0 {
                // A partitioned node must not report the table as idle.
                self.proposer.linearizable().await?;
                return Ok(Changes { cursor: *cursor, rows: None });
            }
            if at <= cursor.index {
                // The applied index is checked again, whatever ends the wait.
                drop(tokio::time::timeout(Duration::from_nanos(left_ns), applied.changed()).await);
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// Checks the client's privileges, and returns the open page or else the next one. If the table
    /// has not changed, it moves the cursor to `at`.
    async fn page(
        &self,
        table: &str,
        cursor: &mut FeedCursor,
        open: Option<Page>,
        at: LogIndex,
    ) -> Result<Option<Page>, Error> {
        let found =
            self.tables.query.followed_table((table, *cursor), at, &self.proposer.who.rights);
        let dataset = found.map_err(|error| Error::from(error).overtaken_at(at))?;
        let (start, open) = (
            FeedCursor::in_table(dataset, cursor.index),
            open.filter(|page| page.table == dataset),
        );
        if cursor.skip() == 0 || cursor.is_of_other(dataset) {
            *cursor = start;
        }
        if open.is_some() || at <= cursor.index {
            return Ok(open);
        }
        // Zero if it was dropped just now, which the query reports.
        let changed_at = catalog::counters(self.cx.view(), dataset)?.changed_at;
        if LogIndex(0) < changed_at && changed_at <= cursor.index {
            *cursor = FeedCursor::in_table(dataset, at);
            return Ok(None);
        }
        // If an expiry makes this fail, the query names the floor.
        let end = catalog::page_end(self.cx.view(), dataset, cursor.index, at).unwrap_or(at);
        let query = Scan::of_feed(table, start, end).all();
        let options = SqlOptions { local: true, ..SqlOptions::default() };
        let rewritten_at = catalog::rewritten_at(self.cx.view(), dataset)?;
        let rest = Some(self.sql_at(&query, at, options, &Arc::default()).await?);
        if cursor.is_outdated_by(catalog::rewritten_at(self.cx.view(), dataset)?) {
            return Err(StatementFault::CursorErased { index: cursor.index }.into());
        }
        Ok(Some(Page {
            table: dataset,
            start: *cursor,
            end,
            rewritten_at,
            skip: cursor.skip(),
            ready: VecDeque::new(),
            rest,
        }))
    }
}
