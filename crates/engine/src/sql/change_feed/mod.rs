//! The change feed as a stream (ADR 0059). A subscriber has a cursor, and no state in the log.
//!
//! One that is up to date takes its changes from the table's [`tail`]. One that is behind reads
//! `changes()` for one bounded range after another. Both then apply their own view and filter.

pub(crate) mod consumer;
mod page;
pub(crate) mod registry;
mod tail;

use std::sync::Arc;
use std::time::Duration;

use alluvium_query::{CursorFault, FeedCursor, FeedIdentity, FeedRange, FeedSelection};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetName, LogIndex, SchemaVersion};
use arrow::array::RecordBatch;

use self::page::Page;
use self::registry::{Feeds, Parked};
use self::tail::{Found, Tail};
use crate::context::Context;
use crate::error::{Error, StatementFault};
use crate::sql::query::SqlExecutor;

/// The column that has the cursor after each change.
pub const CURSOR_COLUMN: &str = "_cursor";

/// The longest interval between two results; an idle feed then returns an empty one.
const IDLE_NS_MAX: u64 = 1_000_000_000;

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
    filter: Option<String>,
    cursor: FeedCursor,
    starts_now: bool,
    is_started: bool,
    /// The most log entries of a range. It shrinks when their deleted rows exceed a query's memory.
    span: u64,
    selection: Option<(FeedIdentity, Option<SchemaVersion>, Arc<FeedSelection>)>,
    parked: Option<Parked>,
}

impl ChangeFeed {
    /// Returns the feed of a table or view, by its exact name. Without a cursor it starts now.
    #[must_use]
    pub fn new(table: impl Into<String>, after: Option<FeedCursor>) -> Self {
        Self {
            table: table.into(),
            filter: None,
            cursor: after.unwrap_or_default(),
            starts_now: after.is_none(),
            is_started: false,
            span: u64::MAX,
            selection: None,
            parked: None,
        }
    }

    /// Keeps only the inserts and deletes for which a SQL condition holds. The condition must
    /// depend only on the row, which also has `_index` and `_change`.
    #[must_use]
    pub fn with_filter(self, condition: impl Into<String>) -> Self {
        Self { filter: Some(condition.into()), selection: None, parked: None, ..self }
    }

    /// Returns whether a range that has failed can be read again, and prepares for that.
    fn can_retry(&mut self, start: FeedCursor, end: LogIndex, error: &Error) -> bool {
        if matches!(error, Error::Query(alluvium_query::Error::Memory { .. })) {
            let span = self.span.min(end.0 - self.cursor.index.0);
            self.span = (span / 2).max(1);
            return 1 < span;
        }
        // The consumer was too slow for one query.
        matches!(error, Error::Query(alluvium_query::Error::Deadline { .. })) && start < self.cursor
    }
}

/// Reads feeds for one client.
#[derive(Debug)]
pub(crate) struct Subscriber {
    pub(crate) feeds: Arc<Feeds>,
    pub(crate) client: SqlExecutor,
    /// Reads the changes of whole tables. It does not keep the node running.
    pub(crate) system: SqlExecutor,
}

impl Subscriber {
    fn cx(&self) -> &Context {
        &self.client.cx
    }

    pub(crate) async fn next_changes(&self, feed: &mut ChangeFeed) -> Result<Changes, Error> {
        let (cx, is_first) = (self.cx(), !feed.is_started);
        if is_first {
            self.start(feed).await?;
        }
        let until_ns = cx.clock.monotonic_ns() + IDLE_NS_MAX;
        loop {
            let (at, who) = (cx.applied(), &self.client.proposer.who);
            let found =
                self.client.tables.query.followed_feed((&feed.table, feed.cursor), at, &who.rights);
            let (identity, name) = found.map_err(|error| Error::from(error).overtaken_at(at))?;
            let tail = (!is_first).then(|| self.feeds.tail(identity.table, &self.system));
            let tail = tail.transpose()?;
            // Take the page, so that an error or a cancelled call restarts at the cursor.
            let page = match feed.parked.take().and_then(|it| it.take()) {
                Some(page) if page.identity == identity => Some(page),
                _ => self.next_page(feed, identity, at, tail.as_deref()).await?,
            };
            let has_page = page.is_some();
            if let Some(page) = page {
                let Some(mut page) = self.read_ahead(feed, page).await? else { continue };
                let rows = page.take(&mut feed.cursor)?;
                self.put_back(feed, page);
                if let Some(rows) = rows {
                    who.audit_names(at, &name);
                    return Ok(Changes { cursor: feed.cursor, rows: Some(rows) });
                }
            }
            let left_ns = until_ns.saturating_sub(cx.clock.monotonic_ns());
            let Some(tail) = tail.filter(|_| 0 < left_ns) else {
                // A partitioned node must not report the table as idle.
                self.client.proposer.linearizable().await?;
                return Ok(Changes { cursor: feed.cursor, rows: None });
            };
            if !has_page {
                let grown = tail.passes(feed.cursor.index);
                // The table is checked again, whatever ends the wait.
                drop(tokio::time::timeout(Duration::from_nanos(left_ns), grown).await);
            }
        }
    }

    async fn start(&self, feed: &mut ChangeFeed) -> Result<(), Error> {
        feed.table.parse::<DatasetName>()?;
        let newest = self.client.proposer.linearizable().await?;
        if feed.starts_now {
            feed.cursor = FeedCursor::after(newest);
        }
        if newest < feed.cursor.index {
            let index = feed.cursor.index;
            return Err(Error::IndexOutOfRange { index, low: LogIndex(0), high: newest });
        }
        feed.is_started = true;
        Ok(())
    }

    /// Returns a page with its next rows ready, or `None` if they must be read again.
    async fn read_ahead(
        &self,
        feed: &mut ChangeFeed,
        mut page: Page,
    ) -> Result<Option<Page>, Error> {
        let (start, end) = (page.start, page.end);
        let read = match page.needs_query() {
            true => self.feeds.read_ahead(page, &self.system).await,
            false => page.read_ahead(&self.system).await.map(|()| Some(page)),
        };
        let page = match read {
            Err(error) if feed.can_retry(start, end, &error) => None,
            read => read?,
        };
        let Some(page) = page else { return Ok(None) };
        let rewritten_at = catalog::rewritten_at(self.cx().view(), page.identity.table)?;
        Ok((page.rewritten_at == rewritten_at).then_some(page))
    }

    /// Parks what is left of a page.
    fn put_back(&self, feed: &mut ChangeFeed, page: Page) {
        if page.is_exhausted() {
            feed.cursor = page.identity.after(page.end);
            feed.span = feed.span.saturating_add(feed.span / 4 + 1);
        } else {
            feed.parked = Some(self.feeds.park(page, self.cx().clock.monotonic_ns()));
        }
    }

    /// Returns the changes after the cursor, unless there are none or the tail is still reading
    /// them. If the table has not changed, it moves the cursor to `at`.
    async fn next_page(
        &self,
        feed: &mut ChangeFeed,
        identity: FeedIdentity,
        at: LogIndex,
        tail: Option<&Tail>,
    ) -> Result<Option<Page>, Error> {
        let (view, table, after) = (self.cx().view(), identity.table, feed.cursor.index);
        let rewritten_at = self.check_cursor(feed, identity)?;
        // Zero if it was dropped just now, which the query reports.
        let changed_at = catalog::counters(view, table)?.changed_at;
        if at <= after || (LogIndex(0) < changed_at && changed_at <= after) {
            feed.cursor = feed.cursor.max(identity.after(at));
            if feed.filter.is_some() && feed.selection.is_none() && after <= at {
                // An invalid filter must not wait for the first change.
                self.selection(feed, identity, at, at, None).await?;
            }
            return Ok(None);
        }
        let found = tail.filter(|_| LogIndex(0) < changed_at);
        match found.map(|it| it.changes(after, at, rewritten_at)).transpose()? {
            Some(Found::NotYet) => Ok(None),
            Some(Found::Changes { rows, end, version }) => {
                let selection = self.selection(feed, identity, end, at, version).await?;
                let end = if changed_at <= end { at } else { end };
                let page = Page::new(identity, feed.cursor, end, rewritten_at, selection);
                Ok(Some(page.of_rows(rows)))
            }
            Some(Found::Behind) | None => {
                Box::pin(self.own_page(feed, identity, at, rewritten_at)).await.map(Some)
            }
        }
    }

    /// Returns the next range of a subscriber that is behind.
    async fn own_page(
        &self,
        feed: &mut ChangeFeed,
        identity: FeedIdentity,
        at: LogIndex,
        rewritten_at: LogIndex,
    ) -> Result<Page, Error> {
        let (table, after) = (identity.table, feed.cursor.index);
        let first = after.next().max(catalog::created_at(self.cx().view(), table)?);
        let upto = at.min(LogIndex(first.0.saturating_add(feed.span - 1)));
        let (end, version) = self.system.range_end(table, after, upto);
        // Compiling it checks the range, with errors that name only the view.
        feed.selection = None;
        let selection = self.selection(feed, identity, end, at, version).await?;
        Ok(Page::new(identity, feed.cursor, end, rewritten_at, selection))
    }

    /// Refuses a cursor that would skip or repeat changes, and binds any other to the feed. Returns
    /// the index of the table's last erasure.
    fn check_cursor(
        &self,
        feed: &mut ChangeFeed,
        identity: FeedIdentity,
    ) -> Result<LogIndex, Error> {
        let rewritten_at = catalog::rewritten_at(self.cx().view(), identity.table)?;
        let index = feed.cursor.index;
        match identity.fault(feed.cursor, rewritten_at) {
            Some(CursorFault::Erased) => return Err(StatementFault::CursorErased { index }.into()),
            Some(CursorFault::OtherFeed) => {
                let table = feed.table.clone();
                return Err(alluvium_query::Error::OtherFeed { table, at: index }.into());
            }
            None => {}
        }
        if feed.cursor.skip() == 0 || feed.cursor.is_of_other(identity.table) {
            feed.cursor = identity.after(index);
        }
        Ok(rewritten_at)
    }

    /// Returns the view and filter for the changes up to `end`, unless the feed has neither.
    async fn selection(
        &self,
        feed: &mut ChangeFeed,
        identity: FeedIdentity,
        end: LogIndex,
        at: LogIndex,
        version: Option<SchemaVersion>,
    ) -> Result<Option<page::Selection>, Error> {
        let has_filter = feed.filter.is_some();
        if !has_filter && !identity.is_view() {
            return Ok(None);
        }
        let compiled = match &feed.selection {
            Some((of, Some(own), compiled)) if *of == identity && Some(*own) == version => {
                Arc::clone(compiled)
            }
            _ => {
                let (name, after) = (feed.table.as_str(), feed.cursor.index);
                let range = FeedRange { name, identity, after, end };
                let (query, rights) = (&self.client.tables.query, &self.client.proposer.who.rights);
                let compiled = query.feed_selection(range, feed.filter.clone(), at, rights).await;
                Arc::new(compiled.map_err(|error| Error::from(error).overtaken_at(at))?)
            }
        };
        feed.selection = Some((identity, version, Arc::clone(&compiled)));
        Ok(Some(page::Selection { compiled, has_filter }))
    }
}
