//! The feed of a consumer: a snapshot of its tables, and then their changes in log order (ADR 0102).
//!
//! It merges one [`ChangeFeed`] for each table, and holds no rows itself. Only the last change of a
//! write has a cursor, so a position never counts rows, which an erasure could change.

use std::sync::Arc;
use std::time::Duration;

use alluvium_query::{ConsumerCursor, FeedCursor, FeedIdentity, table_reference};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ConsumerRecord;
use alluvium_types::{DatasetKey, DefinitionFault, LogIndex, Rejection, Role};
use arrow::array::{ArrayBuilder as _, RecordBatch, StringArray, StringBuilder};
use futures::FutureExt as _;
use futures::future::select_all;

use super::page::{Page, indexes_of, with_first};
use super::{CURSOR_COLUMN, ChangeFeed, IDLE_NS_MAX, Subscriber};
use crate::error::Error;

/// The column that has the table of each change.
pub const TABLE_COLUMN: &str = "_table";

/// The next changes of a consumer.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ConsumerChanges {
    /// The position after the last complete write so far. It also advances while nothing changes.
    pub cursor: ConsumerCursor,
    /// Changes of one table: `_cursor`, `_table`, `_index`, `_change` and its columns. `_cursor` is
    /// NULL except in the last change of a write, or of the snapshot. `None` if nothing has changed.
    pub rows: Option<RecordBatch>,
}

/// A reader of a consumer's changes; see
/// [`Node::next_consumer_changes`](crate::Node::next_consumer_changes).
#[derive(Debug)]
pub struct ConsumerFeed {
    name: String,
    /// Once it has started, the end of the last write that it has returned.
    cursor: Option<ConsumerCursor>,
    /// Empty until it has started.
    tables: Vec<(DatasetKey, ChangeFeed)>,
    /// The number of tables whose snapshot it has returned.
    snapshots: usize,
}

impl ConsumerFeed {
    /// Returns the feed of the consumer with this exact name. Without a cursor it starts at the
    /// consumer's position. Reading does not advance the consumer.
    #[must_use]
    pub fn new(consumer: impl Into<String>, after: Option<ConsumerCursor>) -> Self {
        Self { name: consumer.into(), cursor: after, tables: Vec::new(), snapshots: 0 }
    }
}

impl Subscriber {
    pub(crate) async fn next_of_consumer(
        &self,
        feed: &mut ConsumerFeed,
    ) -> Result<ConsumerChanges, Error> {
        let (cx, is_first) = (self.cx(), feed.tables.is_empty());
        if is_first {
            self.start_consumer(feed).await?;
        }
        let until_ns = cx.clock.monotonic_ns() + IDLE_NS_MAX;
        loop {
            let (cursor, _) = self.consumer_of(feed)?;
            let at = cx.applied();
            let rows = match cursor.position.needs_snapshot {
                true => Some(Box::pin(self.next_of_snapshot(feed, cursor)).await?),
                false => self.next_merged(feed, cursor, at).await?,
            };
            if rows.is_some() {
                return Ok(ConsumerChanges { cursor: feed.cursor.unwrap_or(cursor), rows });
            }
            let cursor = *feed.cursor.insert(cursor.after(at.max(cursor.position.index)));
            let left_ns = until_ns.saturating_sub(cx.clock.monotonic_ns());
            if is_first || left_ns == 0 {
                // A partitioned node must not report the tables as idle.
                self.client.proposer.linearizable().await?;
                return Ok(ConsumerChanges { cursor, rows: None });
            }
            let tails = feed.tables.iter().map(|it| self.feeds.tail(it.0, &self.system));
            let tails = tails.collect::<Result<Vec<_>, _>>()?;
            let grown = select_all(tails.iter().map(|it| it.passes(at).boxed()));
            // The tables are checked again, whatever ends the wait.
            drop(tokio::time::timeout(Duration::from_nanos(left_ns), grown).await);
        }
    }

    /// Returns the stored position of a consumer and its record, if it exists for the client.
    pub(crate) fn consumer(&self, name: &str) -> Result<(ConsumerCursor, ConsumerRecord), Error> {
        let rights = &self.client.proposer.who.rights;
        let found = catalog::consumer(self.cx().view(), name)?;
        let found =
            found.filter(|it| it.tables.iter().all(|it| rights.on_dataset(*it, Role::Reader)));
        let missing = || Rejection::Definition(DefinitionFault::ConsumerNotFound(name.to_owned()));
        let found = found.ok_or_else(|| Error::Rejected(missing()))?;
        Ok((ConsumerCursor::of(self.cx().cluster_id(), name, &found), found))
    }

    /// As [`Self::consumer`], with the cursor of a feed.
    fn consumer_of(&self, feed: &ConsumerFeed) -> Result<(ConsumerCursor, ConsumerRecord), Error> {
        let (own, record) = self.consumer(&feed.name)?;
        Ok((feed.cursor.unwrap_or(own).check(own, &feed.name)?, record))
    }

    async fn start_consumer(&self, feed: &mut ConsumerFeed) -> Result<(), Error> {
        if self.client.proposer.names().branch().is_some() {
            let what = "a consumer on a branch".to_owned();
            return Err(alluvium_query::Error::NotSupported { what }.into());
        }
        let newest = self.client.proposer.linearizable().await?;
        let (cursor, consumer) = self.consumer_of(feed)?;
        let (index, high) = (cursor.position.index, newest.max(self.cx().applied()));
        if high < index || index < consumer.created_at {
            return Err(Error::IndexOutOfRange { index, low: consumer.created_at, high });
        }
        let of_table = |table| {
            (table, ChangeFeed::new(table_reference(table), Some(FeedCursor::after(index))))
        };
        feed.tables = consumer.tables.into_iter().map(of_table).collect();
        feed.cursor = Some(cursor);
        Ok(())
    }

    /// Returns the identity and the present name of a feed's table.
    fn followed(&self, feed: &ChangeFeed, at: LogIndex) -> Result<(FeedIdentity, String), Error> {
        let (query, rights) = (&self.client.tables.query, &self.client.proposer.who.rights);
        let found = query.followed_feed((&feed.table, feed.cursor), at, rights);
        found.map_err(|error| Error::from(error).overtaken_at(at))
    }

    /// A table's snapshot begins with a `truncate`, and so does each new attempt at it.
    async fn next_of_snapshot(
        &self,
        feed: &mut ConsumerFeed,
        cursor: ConsumerCursor,
    ) -> Result<RecordBatch, Error> {
        let (index, is_last) = (cursor.position.index, feed.snapshots + 1 == feed.tables.len());
        let (table, own) = &mut feed.tables[feed.snapshots];
        loop {
            let at = self.cx().applied();
            let (identity, name) = self.followed(own, at)?;
            let page = match own.parked.take().and_then(|it| it.take()) {
                Some(page) => page,
                None => {
                    own.cursor = identity.after(LogIndex(index.0 - 1));
                    let rewritten_at = catalog::rewritten_at(self.cx().view(), *table)?;
                    Page::new(identity, own.cursor, index, rewritten_at, None).of_snapshot()
                }
            };
            let Some(page) = self.read_ahead(own, page).await? else { continue };
            let Some(rows) = self.take(own, page) else { continue };
            self.client.proposer.who.audit_names(at, &name);
            let is_complete = own.cursor.index == index;
            feed.snapshots += usize::from(is_complete);
            let mut ends = Vec::new();
            if is_complete && is_last {
                ends.push((rows.num_rows(), *feed.cursor.insert(cursor.after(index))));
            }
            return labelled(&rows, &name, &ends);
        }
    }

    /// Returns the next changes up to `at`, all of the table that has the first of them.
    async fn next_merged(
        &self,
        feed: &mut ConsumerFeed,
        cursor: ConsumerCursor,
        at: LogIndex,
    ) -> Result<Option<RecordBatch>, Error> {
        loop {
            let mut firsts = Vec::new();
            for (nth, (_, own)) in feed.tables.iter_mut().enumerate() {
                firsts.extend(self.peek(own, at).await?.map(|index| (index, nth)));
            }
            firsts.sort_unstable();
            let Some(&(_, nth)) = firsts.first() else { return Ok(None) };
            // Within a write, the tables come in their order.
            let (last, shared) = match firsts.get(1) {
                Some(&(index, other)) if nth < other => (index, Some(index.0)),
                Some(&(index, _)) => (LogIndex(index.0 - 1), None),
                None => (at, None),
            };
            let own = &mut feed.tables[nth].1;
            let (_, name) = self.followed(own, self.cx().applied())?;
            let Some(mut page) = own.parked.take().and_then(|it| it.take()) else { continue };
            if page.rewritten_at != catalog::rewritten_at(self.cx().view(), page.identity.table)? {
                continue;
            }
            page.split_after(last);
            let Some(rows) = self.take(own, page) else { continue };
            self.client.proposer.who.audit_names(at, &name);
            let (mut ends, mut passed) = (Vec::new(), 0);
            for write in indexes_of(&rows).chunk_by(|a, b| a == b) {
                passed += write.len();
                let is_end = passed < rows.num_rows() || own.cursor.skip() == 0;
                if is_end && shared != Some(write[0]) {
                    ends.push((passed, *feed.cursor.insert(cursor.after(LogIndex(write[0])))));
                }
            }
            return labelled(&rows, &name, &ends).map(Some);
        }
    }

    /// Returns the next rows of a page, and parks what is left of it.
    fn take(&self, feed: &mut ChangeFeed, mut page: Page) -> Option<RecordBatch> {
        let rows = page.take_plain(&mut feed.cursor);
        self.put_back(feed, page);
        rows
    }

    /// Returns the index of a table's next change, if that is at most `upto`. Its page is parked.
    async fn peek(&self, feed: &mut ChangeFeed, upto: LogIndex) -> Result<Option<LogIndex>, Error> {
        while feed.cursor.index < upto {
            let at = self.cx().applied();
            let (identity, _) = self.followed(feed, at)?;
            let tail = self.feeds.tail(identity.table, &self.system)?;
            // The first page is a query: it refuses expired changes, which the tail may still have.
            let shared = feed.is_started.then_some(&*tail);
            let page = match feed.parked.take().and_then(|it| it.take()) {
                Some(page) => Some(page),
                None => self.next_page(feed, identity, at, shared).await?,
            };
            let Some(page) = page else {
                feed.is_started = true;
                if feed.cursor.index < upto {
                    let grown = tail.passes(feed.cursor.index);
                    drop(tokio::time::timeout(Duration::from_nanos(IDLE_NS_MAX), grown).await);
                }
                continue;
            };
            let Some(page) = self.read_ahead(feed, page).await? else { continue };
            feed.is_started = true;
            let Some(first) = page.first_index() else {
                self.put_back(feed, page);
                continue;
            };
            feed.parked = Some(self.feeds.park(page, self.cx().clock.monotonic_ns()));
            return Ok(Some(first).filter(|it| *it <= upto));
        }
        Ok(None)
    }
}

/// Adds the table's name, and the cursors after some numbers of rows.
fn labelled(
    rows: &RecordBatch,
    table: &str,
    ends: &[(usize, ConsumerCursor)],
) -> Result<RecordBatch, Error> {
    let mut cursors = StringBuilder::with_capacity(rows.num_rows(), 0);
    for (passed, cursor) in ends {
        cursors.append_nulls(passed - 1 - cursors.len());
        cursors.append_value(cursor.to_string());
    }
    cursors.append_nulls(rows.num_rows() - cursors.len());
    let names = StringArray::new_repeated(table, rows.num_rows());
    let rows = with_first(rows, TABLE_COLUMN, Arc::new(names), false)?;
    with_first(&rows, CURSOR_COLUMN, Arc::new(cursors.finish()), true)
}
