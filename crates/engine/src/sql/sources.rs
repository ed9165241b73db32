//! The query engine's view of the node: its metadata, log, buckets and jobs.

use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::lance::index::{IndexedVersion, Tokenizer};
use alluvium_metastore::RocksStore;
use alluvium_query::{
    BucketSource, JobReport, QueryConfig, QueryEngine, SharedError, Sources, SystemSource,
};
use alluvium_raft::RaftNode;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_stdx::memory::scaled;
use alluvium_storage::{Bucket, Copies, DiskCache, Journal, Rescue};
use alluvium_types::{DatasetKey, LogIndex, Term};

use crate::context::Context;
use crate::error::Error;
use crate::export::lance::directory::LanceDirectory;
use crate::job_runner::Board;
use crate::log::reader::{NodeLog, unread};
use crate::replica::Replica;
use crate::runtime::tasks::{QueryThreads, Tasks};
use crate::store::bucket_registry::BucketRegistry;
use crate::store::data_dir::unusable;

/// Bytes of resolved tombstones that queries share: half of them hold an index of about a million keys.
const TOMBSTONE_CACHE_BYTES: usize = 256 * 1024 * 1024;
/// Bytes of unsealed rows that queries share decoded.
const DELTA_CACHE_BYTES: usize = 64 * 1024 * 1024;

const IDLE_AFTER: Duration = Duration::from_millis(250);

pub(crate) fn open_query(
    replica: &Replica,
    tasks: &Tasks,
    lance: Arc<LanceDirectory>,
) -> Result<QueryEngine, Error> {
    let Context { config, dir, store, raft, .. } = replica.cx.as_ref();
    let (buckets, board) = (&replica.inventory.buckets, &replica.runner.board);
    dir.reset_spill()?;
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let query_config = QueryConfig {
        memory_bytes: config.query_memory_bytes,
        concurrent_queries: config.concurrent_queries,
        queue_len: config.query_queue_len,
        idle_after: IDLE_AFTER,
        spill_dir: dir.spill(),
        target_partitions: threads,
        default_timeout_ms: u64::try_from(config.statement_timeout.as_millis()).unwrap_or(u64::MAX),
        tombstone_cache_bytes: scaled(TOMBSTONE_CACHE_BYTES),
        delta_cache_bytes: scaled(DELTA_CACHE_BYTES),
        pinned_bytes: config.pinned_memory_bytes,
        answers_bytes: config.answer_cache_bytes,
    };
    let facts = NodeFacts {
        raft: raft.clone(),
        store: Arc::clone(store),
        board: Arc::clone(board),
        lance,
        is_single_node: replica.cx.is_single_node(),
        cluster_id: replica.cx.cluster_id(),
    };
    let sources = Sources {
        view: Arc::clone(store) as _,
        log: Arc::new(NodeLog::new(raft.clone())),
        buckets: Arc::new(buckets.clone()),
        system: Arc::new(facts),
        clock: Arc::clone(&replica.cx.clock) as _,
    };
    let start = |threads| {
        let started = QueryThreads::start(threads, tasks);
        started.map(Arc::new).map_err(|source| unusable(&dir.spill(), source))
    };
    let engine = QueryEngine::new(query_config, sources, start(threads)?)?;
    Ok(engine.with_run_directory(dir.runs()).with_light(start(threads)?).with_spare(start(1)?))
}

/// What the system tables show beside the metadata.
#[derive(Debug)]
pub(crate) struct NodeFacts {
    pub(crate) raft: RaftNode,
    pub(crate) store: Arc<RocksStore>,
    pub(crate) board: Arc<Board>,
    pub(crate) lance: Arc<LanceDirectory>,
    pub(crate) is_single_node: bool,
    pub(crate) cluster_id: u128,
}

impl SystemSource for NodeFacts {
    fn is_single_node(&self) -> bool {
        self.is_single_node
    }

    fn cluster_id(&self) -> u128 {
        self.cluster_id
    }

    fn jobs(&self) -> Vec<JobReport> {
        self.board.reports(self.store.as_ref(), &self.raft)
    }

    fn lance_location(&self, dataset: DatasetKey) -> Option<String> {
        self.lance.describe(dataset).ok()??.location
    }

    fn lance_index(&self, dataset: DatasetKey) -> Option<LogIndex> {
        self.lance.describe(dataset).ok()??.index
    }

    fn indexed_version(&self, dataset: &DatasetRecord) -> Option<Arc<dyn IndexedVersion>> {
        self.lance.indexed_version(dataset)
    }

    fn tokenizer(&self, language: &str) -> Option<Box<dyn Tokenizer>> {
        self.lance.tokenizer(language)
    }

    fn log_bounds(&self) -> Result<Option<(LogIndex, LogIndex)>, SharedError> {
        let bounds = self.raft.log_bounds().map_err(|error| Arc::new(error) as SharedError)?;
        // Entries above the committed index may yet be replaced: nobody may see them.
        Ok(bounds.first.map(|first| (first, bounds.committed)))
    }

    fn term(&self, index: LogIndex) -> Result<Option<Term>, SharedError> {
        match self.raft.log_term(index) {
            Err(alluvium_raft::Error::NotInLog { .. }) => Ok(None),
            term => term.map(Some).map_err(|error| Arc::new(unread(index, error)) as SharedError),
        }
    }
}

impl BucketSource for BucketRegistry {
    fn bucket(&self, name: &str) -> Option<Arc<Bucket>> {
        self.get(name).ok().map(Arc::new)
    }

    fn cache(&self) -> Option<Arc<DiskCache>> {
        Some(Arc::clone(&self.cache))
    }

    fn journal(&self) -> Option<&Journal> {
        Some(self.journal())
    }

    fn rescue(&self) -> Option<Rescue> {
        // Without it, what fails is told as it is.
        self.rescue().ok().flatten().map(|(_, rescue)| rescue)
    }

    fn copies(&self) -> Option<Copies> {
        crate::buckets::backlog::current(self)
    }
}
