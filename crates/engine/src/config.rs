//! The configuration of a node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use alluvium_peer::Security;
use alluvium_stdx::memory::scaled;
use object_store::ObjectStore;

use crate::runtime::machine::{Machine, RealMachine};
use crate::runtime::startup_progress::Opening;

#[cfg(not(simulation))]
pub(crate) mod builder;

/// The configuration of a node. [`Config::builder`] makes one and checks it.
#[derive(Debug, Clone)]
pub struct Config {
    /// The data directory: log, metadata, snapshots and the node-local bucket.
    pub data_dir: PathBuf,
    /// The node's id. A directory of another node is refused, and a new directory gets this id.
    /// `None` uses the directory's id, or for a new directory the certificate's, the cluster's next
    /// free id, or 1.
    pub node_id: Option<u64>,
    /// Bytes that one query may hold in memory before it spills.
    pub query_memory_bytes: usize,
    /// How many queries that sort, aggregate or join may run at once; at least one.
    pub concurrent_queries: usize,
    /// How many statements may wait in each queue; further ones are refused.
    pub query_queue_len: usize,
    /// The maximum number of rows in a result sent over the network or produced by `RETURNING`,
    /// whatever the client allows. See [`Node::row_limit`](crate::Node::row_limit).
    pub row_limit: Option<u64>,
    /// Bytes of memory for the files of pinned tables; files beyond that are read from their
    /// bucket.
    pub pinned_memory_bytes: usize,
    /// Bytes of memory for the query result cache; zero disables it.
    pub answer_cache_bytes: usize,
    /// The default statement timeout.
    pub statement_timeout: Duration,
    /// The log size at which tables with old unsealed rows are sealed, so that the log can be
    /// purged.
    pub log_bytes_max: u64,
    /// The size of a log segment. It must fit the largest entry that any member writes, which is 8
    /// MiB: a node that cannot append an entry stops.
    pub segment_bytes: u64,
    /// The interval between two scrubs.
    pub scrub_every: Duration,
    /// The rate at which a scrub reads data files.
    pub scrub_bytes_per_second: u64,
    /// The leader's heartbeat interval. An election starts after 7.5 to 10 missed heartbeats. It
    /// must be the same on all members, and at least the round-trip time between them.
    pub heartbeat: Duration,
    /// The longest interval between two comparisons of the replicas' digests.
    pub compare_every: Duration,
    /// What the node does when it has diverged from the other replicas.
    pub reinstall: Reinstall,
    /// The cluster configuration; `None` for a single node.
    pub peer: Option<PeerConfig>,
    /// Shared buckets, which must have the same name and contents on every member: one member
    /// writes a file, and the others verify it. See [`crate::open_s3`].
    pub shared_buckets: BTreeMap<String, Arc<dyn ObjectStore>>,
    /// Whether and how tables are exported as Delta Lake tables in their buckets.
    pub delta_lake: DeltaLake,
    /// The environment: clock, randomness, disk and object stores.
    pub machine: Arc<dyn Machine>,
    /// Where the node reports its startup progress.
    pub opening: Opening,
}

impl Config {
    /// Returns the configuration of a single node that lives in `data_dir`.
    #[must_use]
    pub fn single(data_dir: impl Into<PathBuf>) -> Self {
        Self {
            data_dir: data_dir.into(),
            node_id: None,
            query_memory_bytes: 1024 * 1024 * 1024,
            concurrent_queries: 2,
            query_queue_len: 4_096,
            row_limit: None,
            pinned_memory_bytes: scaled(1024 * 1024 * 1024),
            answer_cache_bytes: 0,
            statement_timeout: Duration::from_secs(300),
            log_bytes_max: 1024 * 1024 * 1024,
            segment_bytes: 64 * 1024 * 1024,
            scrub_every: Duration::from_secs(24 * 60 * 60),
            scrub_bytes_per_second: 16 * 1024 * 1024,
            heartbeat: Duration::from_millis(100),
            compare_every: Duration::from_secs(10),
            reinstall: Reinstall::default(),
            peer: None,
            shared_buckets: BTreeMap::new(),
            delta_lake: DeltaLake::default(),
            machine: Arc::new(RealMachine::default()),
            opening: Opening::default(),
        }
    }
}

/// The cluster configuration of a node.
#[derive(Debug, Clone)]
pub struct PeerConfig {
    /// The peer listen address; port 0 picks a free port.
    pub listen: SocketAddr,
    /// The address that peers connect to, if it differs from `listen`.
    pub advertise: Option<String>,
    /// How peers authenticate each other.
    pub security: Security,
    /// Allow a non-loopback address without peer authentication.
    pub insecure: bool,
    /// Peer addresses of any members of the cluster that a new directory joins. If empty, it
    /// bootstraps a cluster.
    pub join: Vec<String>,
    /// Bootstrap a cluster from a new directory that has a certificate. Without this, such a node
    /// must join, because the cluster that the certificate names may already exist.
    pub found: bool,
    /// Stay a learner instead of requesting promotion to voter.
    pub learner: bool,
}

/// What a node does when it has diverged from the other replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Reinstall {
    /// It stays quarantined until [`Node::reinstall`](crate::Node::reinstall) is called.
    ByHand,
    /// It stops in order to be reopened and reinstalled, at most three times per data directory;
    /// repeated divergence indicates another fault.
    #[default]
    Automatic,
}

/// Whether and how tables are exported as Delta Lake tables in their buckets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DeltaLake {
    /// No export.
    #[default]
    Off,
    /// Export with deletion vectors for the deleted rows of a file.
    Vectors,
    /// Export without deletion vectors, for readers that lack them: files with deleted rows are
    /// compacted first.
    Compacted,
    /// As `Vectors`, but with contiguous version numbers instead of log indexes, a
    /// `_last_checkpoint`, and deletion vectors in files. Each commit records its log index.
    Contiguous,
}
