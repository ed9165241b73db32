//! The traits through which a query reads the metadata, the log, buckets and the node's state.

use std::fmt;
use std::sync::Arc;

use alluvium_materialize::LogSource;
use alluvium_materialize::lance::index::{IndexedVersion, Tokenizer};
use alluvium_semantics::error::SharedError;
use alluvium_state_machine::View;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_stdx::Clock;
use alluvium_storage::{Bucket, Copies, DiskCache, Journal, Rescue};
use alluvium_types::{DatasetKey, LogIndex, Term};

/// Gives buckets by name.
pub trait BucketSource: Send + Sync {
    /// Returns the bucket, or nothing when this node does not have it.
    fn bucket(&self, name: &str) -> Option<Arc<Bucket>>;

    /// Returns the disk cache of the shared ones, if there is one.
    fn cache(&self) -> Option<Arc<DiskCache>> {
        None
    }

    /// Returns what became of requests to them, where somebody takes note of that.
    fn journal(&self) -> Option<&Journal> {
        None
    }

    /// Returns the copies that are read when a bucket does not answer, if there are some.
    fn rescue(&self) -> Option<Rescue> {
        None
    }

    /// Says how far these copies are.
    fn copies(&self) -> Option<Copies> {
        None
    }
}

/// What the log knows about itself beside its entries: for `system.log`.
pub trait SystemSource: Send + Sync {
    /// Returns the first and the last index that the log still holds; nothing when it holds none.
    ///
    /// # Errors
    /// A fault of the log.
    fn log_bounds(&self) -> Result<Option<(LogIndex, LogIndex)>, SharedError>;

    /// Returns the term of an entry, if it is known.
    ///
    /// # Errors
    /// A fault of the log.
    fn term(&self, index: LogIndex) -> Result<Option<Term>, SharedError>;

    /// Returns whether the node has no peers, and so raises the cluster format when it needs to.
    fn is_single_node(&self) -> bool {
        false
    }

    /// Returns the identity of the cluster. A restore or a recovery gives it another.
    fn cluster_id(&self) -> u128 {
        0
    }

    /// Returns the periodic jobs of the node.
    fn jobs(&self) -> Vec<JobReport> {
        Vec::new()
    }

    /// Returns the path or URL of a table's Lance table, if it has one that other programs can open.
    fn lance_location(&self, _dataset: DatasetKey) -> Option<String> {
        None
    }

    /// Returns the log index of the newest version of a table's Lance table that this node knows.
    fn lance_index(&self, _dataset: DatasetKey) -> Option<LogIndex> {
        None
    }

    /// Returns the version of a table's Lance table whose indexes a query may use.
    fn indexed_version(&self, _dataset: &DatasetRecord) -> Option<Arc<dyn IndexedVersion>> {
        None
    }

    /// Returns the tokenizer of a full-text index, if the node has the Lance backend.
    fn tokenizer(&self, _language: &str) -> Option<Box<dyn Tokenizer>> {
        None
    }
}

/// What a periodic job has done on this node since it was opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JobReport {
    /// Its name.
    pub name: &'static str,
    /// Whether it is paused, on all members.
    pub is_paused: bool,
    /// Whether it runs only on the leader, and another node leads.
    pub is_standby: bool,
    /// Whether a run is under way.
    pub is_running: bool,
    /// Runs that ended.
    pub runs: u64,
    /// Runs that failed.
    pub failures: u64,
    /// Failures since the last success.
    pub failures_in_a_row: u64,
    /// When the last successful run ended, in milliseconds since 1970.
    pub last_success_ms: Option<u64>,
    /// What it is doing, or the last thing that it did.
    pub progress: Option<String>,
    /// The error of the last failed run.
    pub last_error: Option<String>,
}

impl JobReport {
    /// Returns the state as `system.jobs` shows it.
    #[must_use]
    pub fn state(&self) -> &'static str {
        match self {
            Self { is_paused: true, .. } => "paused",
            Self { is_standby: true, .. } => "standby",
            Self { failures_in_a_row: 1.., .. } => "failing",
            Self { is_running: true, .. } => "running",
            Self { .. } => "idle",
        }
    }
}

/// Everything that a query may read.
#[derive(Clone)]
pub struct Sources {
    /// The metadata.
    pub view: Arc<dyn View + Send + Sync>,
    /// The log's entries.
    pub log: Arc<dyn LogSource>,
    /// The buckets of data files.
    pub buckets: Arc<dyn BucketSource>,
    /// The log's own facts.
    pub system: Arc<dyn SystemSource>,
    /// Time, for statistics.
    pub clock: Arc<dyn Clock>,
}

impl fmt::Debug for Sources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sources")
    }
}
