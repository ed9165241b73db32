//! The queries in progress, for monitors that must not run a query to list them.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use alluvium_scan::activity::registry::{Registration, RunningQuery, shown};
use alluvium_scan::activity::statistics::StatementTimer;
use alluvium_scan::metrics::{DONE, Timings};
use alluvium_scan::request::CancelToken;
use alluvium_scan::sql::Statement;
use alluvium_scan::stats::QueryStats;
use alluvium_semantics::error::Error;
use alluvium_types::{LogIndex, UserName};

use super::QueryEngine;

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
    /// The stages of its plan: one, unless it is distributed.
    pub stages: u64,
    /// Each node's share, if it is distributed.
    pub nodes: Option<String>,
    /// The beginning of its text.
    pub sql: String,
}

/// The entry of a large write in `system.queries`, until it is dropped.
#[derive(Debug)]
pub struct WriteProgress {
    stats: Arc<QueryStats>,
    cancel: CancelToken,
    _listed: Registration,
}

impl WriteProgress {
    /// Counts rows that were written.
    ///
    /// # Errors
    /// [`Error::Cancelled`] after `cancel_query`.
    pub fn advance(&self, rows: usize) -> Result<(), Error> {
        self.stats.note_rows(rows);
        if self.cancel.is_cancelled() { Err(Error::Cancelled) } else { Ok(()) }
    }
}

impl QueryEngine {
    /// Lists a write among the running queries.
    #[must_use]
    pub fn list_write(&self, sql: &str, at: LogIndex, user: Option<UserName>) -> WriteProgress {
        let (clock, stats, cancel) =
            (&self.planner.sources.clock, Arc::default(), CancelToken::default());
        let mut listed = self.queries.list(RunningQuery {
            user,
            sql: shown(sql),
            at,
            begun_at_ms: clock.wall_ms(),
            begun_at_ns: clock.monotonic_ns(),
            has_begun: Arc::new(true.into()),
            is_write: true,
            holders: Weak::new(),
            cancel: cancel.clone(),
            stats: Arc::clone(&stats),
        });
        listed.end(DONE);
        WriteProgress { stats, cancel, _listed: listed }
    }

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
            stages: query.stats.stages(),
            nodes: query.stats.nodes(),
            sql: query.sql,
        };
        queries.into_iter().map(report).collect()
    }

    /// Returns the number and total duration of the queries that have ended.
    #[must_use]
    pub fn timings(&self) -> Timings {
        self.queries.timings()
    }

    /// Starts timing a client's statement for `system.statements`.
    #[must_use]
    pub fn time(&self, sql: &Statement) -> StatementTimer {
        self.queries.statistics.start(sql, &self.planner.sources.clock)
    }
}
