//! A test machine: a WAL disk, a snapshot directory and a store that outlive the node.

use std::path::Path;
use std::sync::Arc;

use tempfile::TempDir;
use tokio::sync::mpsc;

use alluvium_state_machine::{Effect, MemoryStore, MetaStore};
use alluvium_types::{
    Append, Command, DataType, DatasetId, DatasetKey, DatasetOptions, Entry, Envelope, Field,
    FieldId, Incarnation, LogIndex, OpenSession, Register, Response, RowSource, Schema,
    SchemaVersion,
};
use alluvium_wal::sim::SimDisk;
use alluvium_wal::{Options, Owner, Wal, WalHandle, WalService};

use crate::{Error, RaftConfig, RaftNode, Timings};

/// A node's storage.
pub(crate) struct Machine {
    pub(crate) disk: SimDisk,
    pub(crate) dir: TempDir,
    pub(crate) store: Arc<MemoryStore>,
}

/// A running node.
pub(crate) struct Running {
    pub(crate) node: RaftNode,
    /// Keeps the effect channel open.
    pub(crate) _effects: mpsc::Receiver<Vec<Effect>>,
    pub(crate) _service: WalService,
}

pub(crate) const OWNER: Owner = Owner { cluster: 7, node: 1 };

impl Machine {
    pub(crate) fn new(seed: u64) -> Self {
        let dir = tempfile::tempdir().expect("temporary directory");
        Self { disk: SimDisk::new(seed), dir, store: Arc::new(MemoryStore::new()) }
    }

    pub(crate) fn snapshots_dir(&self) -> std::path::PathBuf {
        self.dir.path().join("snapshots")
    }

    /// Starts the node and waits until it is ready.
    pub(crate) async fn start(&self) -> Running {
        let running = self.start_unready().await.expect("starts");
        running.node.initialize_single().await.expect("a cluster of one");
        running.node.wait_ready().await.expect("ready");
        running
    }

    pub(crate) async fn start_unready(&self) -> Result<Running, Error> {
        let (wal, service) = open_wal(&self.disk);
        let config = config(&self.snapshots_dir());
        let (sender, effects) = mpsc::channel(1_024);
        let store: Arc<dyn MetaStore> = Arc::<MemoryStore>::clone(&self.store);
        let node = RaftNode::start(config, wal, store, sender).await?;
        Ok(Running { node, _effects: effects, _service: service })
    }

    /// Simulates a power loss: unsynced WAL bytes and the store's unflushed state are lost.
    pub(crate) async fn crash(&self, running: Running) {
        self.disk.crash();
        drop(running.node.raft.shutdown().await);
        drop(running);
        self.disk.crash();
        self.store.lose_unflushed();
    }
}

pub(crate) fn open_wal(disk: &SimDisk) -> (WalHandle, WalService) {
    let (wal, _recovery) = Wal::open(Arc::new(disk.clone()), options()).expect("the log opens");
    WalService::start(wal).expect("its threads start")
}

/// Uses small segments, because the simulated disk holds every preallocated byte in memory.
pub(crate) fn options() -> Options {
    let mut options = Options::new(OWNER);
    options.segment_bytes = 1024 * 1024;
    options
}

pub(crate) fn config(snapshots_dir: &Path) -> RaftConfig {
    RaftConfig {
        cluster_id: OWNER.cluster,
        node_id: OWNER.node,
        address: String::new(),
        snapshots_dir: snapshots_dir.to_path_buf(),
        snapshot_reserve_bytes: 0,
        timings: Timings { heartbeat_ms: 50, election_min_ms: 150, election_max_ms: 300 },
        purge_margin: 2,
        is_quarantined: false,
    }
}

/// Returns a command that carries the name of its sender.
pub(crate) fn command(actor: &str) -> Entry {
    let envelope = Envelope {
        session: None,
        actor: actor.to_owned(),
        proposed_at_ms: 1,
        expected_index: None,
        command: Command::OpenSession(OpenSession { ttl_ms: 60_000 }),
    };
    Entry::command(&envelope, b"").expect("a small command")
}

pub(crate) fn envelope(command: Command) -> Envelope {
    let actor = "test".to_owned();
    Envelope { session: None, actor, proposed_at_ms: 1, expected_index: None, command }
}

/// Creates the table `a`.
pub(crate) fn register() -> Entry {
    let data_type = DataType::Int32;
    let id = Field { id: FieldId(0), name: "id".to_owned(), data_type, nullable: false };
    let command = Command::Register(Register {
        name: "a".parse().expect("a legal name"),
        schema: Schema { fields: vec![id], key_columns: vec!["id".to_owned()] },
        bucket: "main".to_owned(),
        options: DatasetOptions::standard(),
    });
    Entry::command(&envelope(command), b"").expect("small")
}

pub(crate) fn append(dataset: DatasetKey, source: RowSource, body: &[u8]) -> Entry {
    let command = Command::Append(Append { dataset, schema_version: SchemaVersion(1), source });
    Entry::command(&envelope(command), body).expect("small")
}

/// Appends one row filled with `byte`.
pub(crate) fn inline(dataset: DatasetKey, byte: u8) -> Entry {
    append(dataset, RowSource::Inline { rows: 1, rows_bytes: 64 }, &[byte; 64])
}

/// Returns the table that [`register`] creates as the first entry.
pub(crate) fn first_dataset() -> DatasetKey {
    let id = DatasetId::of(&"a".parse().expect("a legal name"));
    DatasetKey { id, incarnation: Incarnation(1) }
}

/// Proposes `count` commands, one after the other.
pub(crate) async fn propose(node: &RaftNode, count: u64) -> Vec<Response> {
    let mut responses = Vec::new();
    for number in 0..count {
        let entry = command(&format!("actor-{number}"));
        responses.push(node.propose(entry).await.expect("acknowledged"));
    }
    responses
}

pub(crate) fn applied_index(store: &dyn MetaStore) -> LogIndex {
    store.raft().applied.map_or(LogIndex(0), |applied| applied.index)
}
