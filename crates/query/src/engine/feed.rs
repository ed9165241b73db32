//! What the engine needs for a subscriber of the change feed: its table, and its selection.

use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;

use alluvium_relations::changes::cursor::{FeedCursor, FeedIdentity, followed};
use alluvium_relations::changes::selection::Selection;
use alluvium_relations::name_lookup::{TableOrView, table_not_found};
use alluvium_scan::request::CancelToken;
use alluvium_semantics::cancellation::CancelOnDrop;
use alluvium_semantics::error::Error;
use alluvium_types::{LogIndex, Rights};

use super::QueryEngine;
use crate::exec::error_mapping::from_datafusion;
use crate::exec::runner;
use crate::exec::stream::Limits;
use crate::plan::columns::result_columns;
use crate::statement::scans::Scan;

/// A subscriber's view and filter, compiled for the changes under one schema.
#[derive(Debug)]
pub struct FeedSelection {
    compiled: Arc<Selection>,
    _stop: CancelOnDrop,
}

/// The changes above `after` and up to `end`.
#[derive(Debug, Clone, Copy)]
pub struct FeedRange<'a> {
    /// The exact name that the subscriber uses.
    pub name: &'a str,
    /// What that name was resolved to.
    pub identity: FeedIdentity,
    /// The index before the range.
    pub after: LogIndex,
    /// Its last index.
    pub end: LogIndex,
}

impl QueryEngine {
    /// Returns the feed in which a cursor continues, and the present name of its table or view.
    ///
    /// # Errors
    /// If it does not exist, or the user lacks the privilege to read it; [`Error::OtherTable`].
    pub fn followed_feed(
        &self,
        (name, cursor): (&str, FeedCursor),
        at: LogIndex,
        rights: &Rights,
    ) -> Result<(FeedIdentity, String), Error> {
        let scope = self.scope(at, &Arc::default(), (rights.clone(), None))?;
        match TableOrView::by_name(&followed(name, cursor, &scope)?, at, &scope)? {
            Some(found) => Ok((FeedIdentity::of(&found, &scope)?, found.name().to_owned())),
            None => Err(table_not_found(name, at, &scope)?),
        }
    }

    /// Compiles a selection for a range, and for later changes until the table's
    /// schema or the view changes.
    ///
    /// # Errors
    /// As planning `changes()` for that range; [`Error::Predicate`] for an invalid filter.
    pub async fn feed_selection(
        &self,
        range: FeedRange<'_>,
        filter: Option<String>,
        at: LogIndex,
        rights: &Rights,
    ) -> Result<FeedSelection, Error> {
        match self.compile_selection(range, None, filter.clone(), at, rights).await {
            // A view has the present names of its table's columns.
            Err(Error::ViewBroken { .. }) if range.end < at => {
                let to_now = FeedRange { end: at, ..range };
                self.compile_selection(to_now, Some(range.end), filter, at, rights).await
            }
            compiled => compiled,
        }
    }

    async fn compile_selection(
        &self,
        FeedRange { name, identity, after, end }: FeedRange<'_>,
        rows_at: Option<LogIndex>,
        filter: Option<String>,
        at: LogIndex,
        rights: &Rights,
    ) -> Result<FeedSelection, Error> {
        let scope = Arc::new(self.scope(at, &Arc::default(), (rights.clone(), None))?);
        let (planner, memory_bytes) = (Arc::clone(&self.planner), self.streaming.memory_bytes);
        let query = Scan::of_feed(name, identity.after(after), end).all();
        let stop = CancelOnDrop(scope.stop.clone());
        let compile = move || async move {
            let input = planner.input(&query, &scope)?;
            let (lowered, state) = Box::pin(planner.lowered(input, &scope, memory_bytes)).await?;
            let columns = result_columns(&lowered, scope.mode.dialect);
            Selection::of(&lowered.plan, &columns, rows_at, filter.as_deref(), &state)
                .map_err(|error| from_datafusion(error, &scope.stats, memory_bytes))
        };
        let compiled = Arc::new(self.plan(&self.streaming, compile).await?);
        // The name may be that of a view over another table by now.
        if compiled.table != identity.table {
            return Err(Error::OtherFeed { table: name.to_owned(), at: after });
        }
        Ok(FeedSelection { compiled, _stop: stop })
    }

    /// Returns the changes that a selection's view shows. If it has a filter, a last boolean
    /// column marks the rows to keep.
    ///
    /// # Errors
    /// If a condition fails on a row, or takes longer than a statement may.
    pub async fn select_changes(
        &self,
        selection: &FeedSelection,
        changes: RecordBatch,
    ) -> Result<RecordBatch, Error> {
        let (compiled, limit) = (Arc::clone(&selection.compiled), self.streaming.memory_bytes);
        let select = async move {
            compiled.apply(changes).map_err(|it| from_datafusion(it, &Default::default(), limit))
        };
        let never = CancelToken::default();
        Limits::new(Duration::from_millis(self.config.default_timeout_ms), never.cancelled())
            .hold(runner::run(self.streaming.spawner.as_ref(), select))
            .await
    }
}
