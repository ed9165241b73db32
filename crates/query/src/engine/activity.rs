//! The queries in progress, for monitors that must not run a query to list them.

use std::sync::atomic::Ordering;
use std::time::Duration;

use alluvium_types::UserName;

use super::QueryEngine;
use crate::exec::registry::RunningQuery;
use crate::metrics::Timings;

/// A query in progress, as in `system.queries`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryReport {
    /// The argument of `cancel_query`.
    pub id: u64,
    /// The authenticated user that sent it.
    pub user: Option<UserName>,
    /// Whether it is still being planned, or waiting for memory.
    pub is_waiting: bool,
    /// The time since it arrived.
    pub elapsed: Duration,
    /// Rows returned so far.
    pub rows: u64,
    /// Data files opened so far.
    pub files_read: u64,
    /// The beginning of its text.
    pub sql: String,
}

impl QueryEngine {
    /// Returns the queries in progress, oldest first.
    #[must_use]
    pub fn reports(&self) -> Vec<QueryReport> {
        let queries = self.queries.all();
        let now_ns = self.planner.sources.clock.monotonic_ns();
        let report = |(id, query): (u64, RunningQuery)| QueryReport {
            id,
            user: query.user,
            is_waiting: !query.has_begun.load(Ordering::Relaxed),
            elapsed: Duration::from_nanos(now_ns.saturating_sub(query.begun_at_ns)),
            rows: query.stats.rows(),
            files_read: query.stats.files_read(),
            sql: query.sql,
        };
        queries.into_iter().map(report).collect()
    }

    /// Returns the number and total duration of the queries that have ended.
    #[must_use]
    pub fn timings(&self) -> Timings {
        self.queries.timings()
    }
}
