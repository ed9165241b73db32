//! The facade's methods for consoles and monitors. They read this node's own state, so they work
//! without a quorum and may be stale.

use std::ops::Range;

use alluvium_query::{JobReport, QueryReport, Timings};
use alluvium_types::{LogIndex, Role};

use crate::error::Error;
use crate::health::MemberStatus;
use crate::job_runner::Job;
use crate::log::search::{LogFilter, LogPage};
use crate::node::Node;
use crate::runtime::blocking::blocking;
use crate::tables::listing::{TableDetails, TableFilter, TablePage};

/// A reading of the node's counters. Two of them give rates and mean latencies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// The time of the reading, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The same time on the monotonic clock.
    pub monotonic_ns: u64,
    /// The applied index.
    pub applied: LogIndex,
    /// The checkpoints among the applied entries.
    pub checkpoints: u64,
    /// Bytes of log segments.
    pub log_bytes: u64,
    /// The commands that this node has proposed.
    pub commands: Timings,
    /// The queries that have ended on this node.
    pub queries: Timings,
}

impl Node {
    /// Lists at most `limit` of the tables and views that the client may read, in name order.
    ///
    /// # Errors
    /// If the node is quarantined, or has not applied the requested index.
    pub async fn table_page(
        &self,
        filter: TableFilter,
        offset: usize,
        limit: usize,
    ) -> Result<TablePage, Error> {
        let tables = self.tables();
        blocking(move || tables.page(&filter, offset, limit)).await
    }

    /// Describes a table or a view.
    ///
    /// # Errors
    /// As [`Node::dataset`], except that it needs no quorum.
    pub async fn table_details(
        &self,
        name: &str,
        as_of: Option<LogIndex>,
    ) -> Result<TableDetails, Error> {
        let (tables, name) = (self.tables(), name.to_owned());
        blocking(move || tables.details(&name, as_of)).await
    }

    /// Returns the newest `limit` committed entries of `range` that match. One call reads a bounded
    /// number of entries; [`LogPage::next_before`] is where to continue.
    ///
    /// # Errors
    /// If the client lacks the reader role on all tables, or an entry is corrupt.
    pub async fn search_log(
        &self,
        range: Range<LogIndex>,
        filter: LogFilter,
        limit: usize,
    ) -> Result<LogPage, Error> {
        self.proposer.search_log(range, filter, limit).await
    }

    /// Returns the members as of this node's last poll of them, which is about a second old.
    #[must_use]
    pub fn member_statuses(&self) -> Vec<MemberStatus> {
        self.health_checker().member_statuses()
    }

    /// Returns the periodic jobs, each with whether [`Node::pause_job`] accepts it.
    ///
    /// # Errors
    /// If the client lacks the reader role on all tables.
    pub fn jobs(&self) -> Result<Vec<(JobReport, bool)>, Error> {
        self.who().check_role(Role::Reader)?;
        let with_pausable = |job: JobReport| {
            let is_pausable = Job::is_pausable(job.name);
            (job, is_pausable)
        };
        Ok(self.replica().runner.reports().into_iter().map(with_pausable).collect())
    }

    /// Returns the queries in progress on this node, oldest first.
    ///
    /// # Errors
    /// If the client lacks the reader role on all tables.
    pub fn running_queries(&self) -> Result<Vec<QueryReport>, Error> {
        self.who().check_role(Role::Reader)?;
        Ok(self.parts.query.reports())
    }

    /// Reads the node's counters.
    #[must_use]
    pub fn counters(&self) -> Counters {
        Counters {
            wall_ms: self.cx().clock.wall_ms(),
            monotonic_ns: self.cx().clock.monotonic_ns(),
            applied: self.applied(),
            checkpoints: self.cx().raft.checkpoint_entries(),
            log_bytes: self.proposer.backpressure().log_bytes(),
            commands: self.parts.metrics.timings(),
            queries: self.parts.query.timings(),
        }
    }

    /// Returns the node's settings by name. Keys, tokens and URLs are never among them.
    ///
    /// # Errors
    /// If the client is not an administrator.
    pub fn settings(&self) -> Result<Vec<(&'static str, String)>, Error> {
        self.who().check_role(Role::Admin)?;
        let config = &self.cx().config;
        let buckets: Vec<&str> = config.shared_buckets.keys().map(String::as_str).collect();
        let mut settings = vec![
            ("data_dir", config.data_dir.display().to_string()),
            ("memory_bytes", alluvium_stdx::memory::budget().unwrap_or(0).to_string()),
            ("query_memory_bytes", config.query_memory_bytes.to_string()),
            ("concurrent_queries", config.concurrent_queries.to_string()),
            ("query_queue", config.query_queue_len.to_string()),
            ("row_limit", config.row_limit.map_or("none".to_owned(), |rows| rows.to_string())),
            ("pinned_memory_bytes", config.pinned_memory_bytes.to_string()),
            ("answer_cache_bytes", config.answer_cache_bytes.to_string()),
            ("statement_timeout_ms", config.statement_timeout.as_millis().to_string()),
            ("log_bytes", config.log_bytes_max.to_string()),
            ("segment_bytes", config.segment_bytes.to_string()),
            ("scrub_every_ms", config.scrub_every.as_millis().to_string()),
            ("heartbeat_ms", config.heartbeat.as_millis().to_string()),
            ("compare_every_ms", config.compare_every.as_millis().to_string()),
            ("reinstall", format!("{:?}", config.reinstall)),
            ("delta_lake", format!("{:?}", config.delta_lake)),
            ("configured_buckets", buckets.join(", ")),
        ];
        if let Some(peer) = &config.peer {
            settings.extend([
                ("peer", self.cx().raft.address().to_owned()),
                ("peer_insecure", peer.insecure.to_string()),
                ("join", peer.join.join(", ")),
                ("learner", peer.learner.to_string()),
            ]);
        }
        Ok(settings)
    }
}
