//! The newest changes of a followed table. One task reads them for all subscribers, and waits for
//! none of them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alluvium_query::{FeedCursor, Scan, table_reference};
use alluvium_rows::slice_bytes;
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetKey, LogIndex, POSITION_COLUMN, SchemaVersion};
use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use futures::StreamExt as _;
use tokio::sync::watch;

use super::page::{BATCH_BYTES, READ_AHEAD_BYTES, indexes_of};
use crate::api::SqlOptions;
use crate::error::Error;
use crate::sql::query::SqlExecutor;
use crate::sql::stream::QueryStream;

/// Bytes that a tail keeps.
const KEPT_BYTES_MAX: u64 = 2 * READ_AHEAD_BYTES;
/// The pause after a read, which bounds a table's queries per second.
const PAUSE: Duration = Duration::from_millis(2);
/// How long the task keeps running after the last call of a subscriber.
const UNUSED_MAX: Duration = Duration::from_secs(5);

/// How long the snapshot of one table may take.
const SNAPSHOT_MAX: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Debug)]
pub(super) struct Tail {
    recent: watch::Sender<Recent>,
    used_at_ns: AtomicU64,
}

/// All changes above `start`, up to the end of the last range.
#[derive(Debug)]
struct Recent {
    start: LogIndex,
    ranges: VecDeque<Arc<Range>>,
    bytes: u64,
}

/// The result of one read.
#[derive(Debug)]
struct Range {
    end: LogIndex,
    version: Option<SchemaVersion>,
    rewritten_at: LogIndex,
    rows: RecordBatch,
    bytes: u64,
}

/// What a tail has after an index.
pub(super) enum Found {
    /// The first changes, which have one schema.
    Changes { rows: RecordBatch, end: LogIndex, version: Option<SchemaVersion> },
    /// It is still reading them.
    NotYet,
    /// It does not have them, and will not.
    Behind,
}

impl Recent {
    fn empty(start: LogIndex) -> Self {
        Self { start, ranges: VecDeque::new(), bytes: 0 }
    }

    fn end(&self) -> LogIndex {
        self.ranges.back().map_or(self.start, |it| it.end)
    }

    fn push(&mut self, range: Range) {
        self.bytes += range.bytes;
        self.ranges.push_back(Arc::new(range));
        while KEPT_BYTES_MAX < self.bytes
            && let Some(oldest) = self.ranges.pop_front()
        {
            (self.start, self.bytes) = (oldest.end, self.bytes - oldest.bytes);
        }
    }
}

impl Tail {
    pub(super) fn new(start: LogIndex, now_ns: u64) -> Self {
        Self { recent: watch::Sender::new(Recent::empty(start)), used_at_ns: now_ns.into() }
    }

    pub(super) fn mark_used(&self, now_ns: u64) {
        self.used_at_ns.store(now_ns, Ordering::Relaxed);
    }

    /// Returns changes above `after` and up to `at`, as they are since an erasure at `rewritten_at`.
    pub(super) fn changes(
        &self,
        after: LogIndex,
        at: LogIndex,
        rewritten_at: LogIndex,
    ) -> Result<Found, Error> {
        let (recent, mut taken, mut bytes) = (self.recent.borrow(), Vec::<Arc<Range>>::new(), 0);
        let later = recent.ranges.range(recent.ranges.partition_point(|it| it.end <= after)..);
        for range in later.take_while(|it| it.end <= at) {
            let fits = |first: &Arc<Range>| {
                bytes + range.bytes <= BATCH_BYTES
                    && (first.version, first.rewritten_at) == (range.version, range.rewritten_at)
                    && first.rows.schema_ref() == range.rows.schema_ref()
            };
            if !taken.first().is_none_or(fits) {
                break;
            }
            bytes += range.bytes;
            taken.push(Arc::clone(range));
        }
        if after < recent.start || taken.first().is_some_and(|it| it.rewritten_at != rewritten_at) {
            return Ok(Found::Behind);
        }
        drop(recent);
        let Some(last) = taken.last() else { return Ok(Found::NotYet) };
        let rows = concat_batches(last.rows.schema_ref(), taken.iter().map(|it| &it.rows));
        let rows = rows.map_err(alluvium_rows::Error::from)?;
        let seen = indexes_of(&rows).partition_point(|it| *it <= after.0);
        let rows = rows.slice(seen, rows.num_rows() - seen);
        Ok(Found::Changes { rows, end: last.end, version: last.version })
    }

    /// Waits until it has read beyond an index, or has ended.
    pub(super) async fn passes(&self, index: LogIndex) {
        // The sender is borrowed, so the channel cannot close.
        drop(self.recent.subscribe().wait_for(|it| index < it.end()).await);
    }

    /// Drops its rows. A subscriber that still needs them runs its own query.
    pub(super) fn clear(&self) {
        self.recent.send_modify(|recent| *recent = Recent::empty(recent.end()));
    }

    /// Marks it as closed, so that no subscriber waits for it.
    pub(super) fn close(&self) {
        self.recent.send_replace(Recent::empty(LogIndex::MAX));
    }

    /// Reads each change of a table, until it is purged or has no subscriber.
    pub(super) async fn fill(&self, table: DatasetKey, system: &SqlExecutor) {
        let cx = &system.cx;
        let (mut applied, mut after) = (cx.raft.applied(), self.recent.borrow().start);
        let unused = || {
            let used_at_ns = self.used_at_ns.load(Ordering::Relaxed);
            Duration::from_nanos(cx.clock.monotonic_ns().saturating_sub(used_at_ns))
        };
        while unused() < UNUSED_MAX {
            let at = applied.borrow_and_update().index;
            let counters = catalog::counters(cx.view(), table);
            let Some(changed_at) = counters.ok().map(|it| it.changed_at).filter(|it| 0 < it.0)
            else {
                return;
            };
            if at.min(changed_at) <= after {
                after = after.max(at);
                if let Ok(Err(_closed)) = tokio::time::timeout(UNUSED_MAX, applied.changed()).await
                {
                    return;
                }
                continue;
            }
            let (end, version) = system.range_end(table, after, at);
            match Box::pin(read(system, table, after, end)).await {
                Ok(Some((rows, rewritten_at))) => {
                    let bytes = rows.get_array_memory_size() as u64;
                    let range = Range { end, version, rewritten_at, rows, bytes };
                    self.recent.send_modify(|recent| recent.push(range));
                }
                // Each subscriber reads it by itself, and gets its own error.
                Ok(None) | Err(_) => drop(self.recent.send_replace(Recent::empty(end))),
            }
            after = end;
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Returns the changes of a range unless they are too many, and the table's last erasure before.
async fn read(
    system: &SqlExecutor,
    table: DatasetKey,
    after: LogIndex,
    end: LogIndex,
) -> Result<Option<(RecordBatch, LogIndex)>, Error> {
    let rewritten_at = catalog::rewritten_at(system.cx.view(), table)?;
    let mut changes = system.table_changes(table, after, end).await?;
    let (mut batches, mut bytes) = (Vec::new(), 0);
    while let Some(batch) = changes.next().await.transpose()? {
        bytes += slice_bytes(&batch);
        if READ_AHEAD_BYTES < bytes {
            return Ok(None);
        }
        batches.push(batch);
    }
    let schema = batches.first().map_or_else(|| changes.schema(), RecordBatch::schema);
    let rows = concat_batches(&schema, &batches).map_err(alluvium_rows::Error::from)?;
    Ok(Some((rows, rewritten_at)))
}

impl SqlExecutor {
    /// Returns the end of the next range of a table's changes, and the version of their schema.
    pub(super) fn range_end(
        &self,
        table: DatasetKey,
        after: LogIndex,
        upto: LogIndex,
    ) -> (LogIndex, Option<SchemaVersion>) {
        // If an expiry makes these fail, the query names the floor.
        let end = catalog::page_end(self.cx.view(), table, after, upto).unwrap_or(upto);
        let record = catalog::dataset(self.cx.view(), table, end).ok().flatten();
        (end, record.map(|it| it.schema_version))
    }

    /// Returns the rows of a table at an index; events in the order of their positions.
    pub(super) async fn table_snapshot(
        &self,
        table: DatasetKey,
        at: LogIndex,
    ) -> Result<QueryStream, Error> {
        let (view, scan) = (self.cx.view(), Scan::as_of(table, at));
        // If an expiry makes these fail, the query names the floor.
        let schema = catalog::definition(view, table, at).ok().flatten().map(|it| it.schema);
        let query = match schema
            .map(|it| catalog::position_column(view, table, &it))
            .transpose()?
            .flatten()
        {
            Some(_) => scan.sorted_by(POSITION_COLUMN),
            None => scan.all(),
        };
        // It runs as fast as its subscriber reads, and is dropped if that stalls.
        let options =
            SqlOptions { local: true, timeout: Some(SNAPSHOT_MAX), ..SqlOptions::default() };
        self.sql_at(&query, self.cx.applied(), options, &Arc::default()).await
    }

    pub(super) async fn table_changes(
        &self,
        table: DatasetKey,
        after: LogIndex,
        end: LogIndex,
    ) -> Result<QueryStream, Error> {
        let query = Scan::of_feed(&table_reference(table), FeedCursor::after(after), end).all();
        let options = SqlOptions { local: true, ..SqlOptions::default() };
        self.sql_at(&query, self.cx.applied(), options, &Arc::default()).await
    }
}
