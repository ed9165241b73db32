//! The records of materialized views (ADR 0108).

use bincode::{Decode, Encode};

use alluvium_types::{DatasetKey, LogIndex, ViewRefresh};

use super::QueryViewRecord;

/// The definition of a materialized view.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MaterializedViewRecord {
    /// Its query.
    pub query: QueryViewRecord,
    /// The tables and materialized views that it reads, also through other views.
    pub tables: Vec<DatasetKey>,
    /// Those that it read before such a view was replaced. Their erasures still reach it.
    pub former_tables: Vec<DatasetKey>,
    /// The interval of its automatic refresh, in milliseconds.
    pub refresh_ms: Option<u64>,
    /// The index since which it has data.
    pub populated_at: Option<LogIndex>,
}

/// What the refreshes of a materialized view change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ViewProgress {
    /// It equals its query as of this index.
    pub position: Option<LogIndex>,
    /// A refresh conflicts unless its snapshot has this index.
    pub changed_at: LogIndex,
    /// The last refresh, and its log time.
    pub last: Option<(ViewRefresh, u64)>,
    /// The error of the last automatic refresh, if that has failed.
    pub error: Option<String>,
    /// What is left of a rebuild.
    pub rebuild: Option<Rebuild>,
}

/// The stages in which a materialized view loses all that it has stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Rebuild {
    /// Its rows must be replaced.
    Rows,
    /// Its history must be discarded. The rows were replaced at this index.
    History(LogIndex),
}
