//! The simulator's entry point: opens a [`Replica`] on simulated services, and exposes what the
//! harness drives and checks.
//!
//! It is compiled only into `alluvium-simulated-engine`.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_materialize::FileContext;
use alluvium_metastore::RocksStore;
use alluvium_peer::{Host, PeerCalls};
use alluvium_raft::RaftNode;
use alluvium_state_machine::Effect;
use alluvium_storage::Journal;
use alluvium_types::{Command, DatasetKey, FileId, LogIndex, Maintenance, PlanFile, Response};
use futures::future::BoxFuture;
use tokio::sync::mpsc;

use crate::api::{Caller, Written};
use crate::clock::NodeClock;
use crate::config::Config;
use crate::context::Context;
use crate::error::Error;
use crate::files::by_reference::FileParts;
use crate::files::leases::Lease;
use crate::log::backpressure::carries_rows;
use crate::replica::{Dependencies, Replica};
use crate::runtime::lifecycle::Lifecycle;
use crate::store::bucket_registry::BucketRegistry;
use crate::store::data_dir::{DataDir, NodeIdentity};
use crate::store::disk_usage::{DiskProbe, DiskUsage};

/// What a simulated replica runs on.
pub struct Setup {
    /// The configuration.
    pub config: Config,
    /// The ids of the cluster and of the node.
    pub identity: (u128, u64),
    /// The running Raft node.
    pub raft: RaftNode,
    /// The metadata.
    pub store: RocksStore,
    /// The connection to the other nodes.
    pub peers: PeerCalls,
    /// Whether its buckets are new.
    pub is_fresh: bool,
}

/// How full the log and the disk appear to the replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fullness {
    /// There is nothing to do.
    Low,
    /// Old rows are sealed, and sealed rows leave the log.
    Half,
    /// Everything is sealed.
    Over,
    /// Writers wait, and are then refused.
    Backlogged,
    /// Only commands that free space are accepted.
    DiskFull,
}

#[derive(Debug)]
struct Disk {
    log_limit: u64,
    fullness: Mutex<Fullness>,
}

impl DiskProbe for Disk {
    fn usage(&self) -> io::Result<DiskUsage> {
        let fullness = *self.fullness.lock().unwrap_or_else(PoisonError::into_inner);
        let log_bytes = match fullness {
            Fullness::Low => 0,
            Fullness::Half => self.log_limit / 4 * 3,
            Fullness::Over | Fullness::DiskFull => self.log_limit,
            Fullness::Backlogged => self.log_limit * 3,
        };
        let free_bytes = if fullness == Fullness::DiskFull { 0 } else { u64::MAX };
        Ok(DiskUsage { log_bytes, closed_bytes: log_bytes, free_bytes })
    }
}

/// A read lease, held until dropped.
#[derive(Debug)]
pub struct Held {
    _lease: Lease,
}

/// A handle to a simulated replica.
#[derive(Debug, Clone)]
pub struct SimulatedReplica {
    pub(crate) replica: Arc<Replica>,
    disk: Arc<Disk>,
    /// The network refers to it weakly, so that a crashed node stops responding.
    _host: Arc<dyn Host>,
}

impl SimulatedReplica {
    /// Opens the buckets and the replica.
    ///
    /// # Errors
    /// If a bucket cannot be opened.
    pub async fn open(setup: Setup) -> Result<Self, Error> {
        let Setup { config, identity: (cluster_id, node_id), raft, store, peers, is_fresh } = setup;
        let identity = NodeIdentity { cluster_id, node_id, joined: true };
        let dir = DataDir::simulated(config.data_dir.clone(), identity);
        let (store, lifecycle) = (Arc::new(store), Lifecycle::default());
        let clock = Arc::new(NodeClock::new(config.machine.clock(), None, false));
        let journal = Journal::new(config.machine.clock(), Vec::new());
        let buckets =
            BucketRegistry::open(&config, &dir, &store, journal, lifecycle.clone(), is_fresh)
                .await?;
        let disk =
            Arc::new(Disk { log_limit: config.log_bytes_max, fullness: Mutex::new(Fullness::Low) });
        let (ids, wal) = (Mutex::new(config.machine.prng()), Mutex::default());
        let cx = Context {
            config,
            raft,
            peers: Some(peers.clone()),
            store,
            clock,
            lifecycle,
            ids,
            wal,
            dir,
        };
        let dependencies = Dependencies {
            buckets,
            disk: Arc::clone(&disk) as _,
            observer: None,
            quarantine: None,
        };
        let replica = Arc::new(Replica::open(&Arc::new(cx), dependencies)?);
        let host: Arc<dyn Host> = Arc::new(replica.peer_host());
        peers.serve(&host);
        Ok(Self { replica, disk, _host: host })
    }

    /// Returns the tasks for the harness to spawn.
    #[must_use]
    pub fn tasks(&self, effects: mpsc::Receiver<Vec<Effect>>) -> Vec<BoxFuture<'static, ()>> {
        self.replica.storage_tasks(effects).into_iter().map(|task| task.future).collect()
    }

    /// Proposes a command as a client does: rows first wait for the backlog.
    ///
    /// # Errors
    /// If it is refused or rejected, or its outcome is unknown.
    pub async fn propose(
        &self,
        caller: &Caller,
        command: Command,
        body: &[u8],
    ) -> Result<Response, Error> {
        let Replica { proposer, inventory, .. } = self.replica.as_ref();
        if carries_rows(command.kind()) {
            proposer.backpressure().await_backlog(|| inventory.jobs.has_failures()).await?;
        }
        proposer.propose(caller, command, body).await
    }

    /// Returns an index at which a read here sees every acknowledged write.
    ///
    /// # Errors
    /// If no leader confirms it in time.
    pub async fn read_index(&self) -> Result<LogIndex, Error> {
        self.replica.proposer.linearizable().await
    }

    /// Returns the time with which the node stamps an entry.
    #[must_use]
    pub fn stamp_ms(&self) -> u64 {
        self.replica.cx.clock.stamp_ms()
    }

    /// Plans and writes a file by reference from parts of one row each. Returns the command that
    /// stages it.
    ///
    /// # Errors
    /// If the plan is refused, or the file cannot be written.
    pub async fn write_by_reference(
        &self,
        caller: &Caller,
        plan: PlanFile,
        rows: Vec<Vec<u8>>,
    ) -> Result<Command, Error> {
        let mut parts = FileParts::new(plan);
        rows.into_iter().for_each(|row| parts.push(1, row.into()));
        let planned = self
            .propose(caller, Command::Maintenance(Maintenance::PlanFile(parts.plan)), &[])
            .await?;
        parts.write(&self.replica.inventory, FileId(planned.index.0)).await
    }

    /// Moves a table to another bucket.
    ///
    /// # Errors
    /// If a file cannot be copied, or the move is rejected.
    pub async fn move_dataset(
        &self,
        caller: &Caller,
        name: &str,
        bucket: &str,
    ) -> Result<Written, Error> {
        self.replica
            .migrator(self.replica.proposer.clone())
            .move_dataset(caller, name, bucket)
            .await
    }

    /// Sets how full the log and the disk appear from now on.
    pub fn fill_log(&self, fullness: Fullness) {
        *self.disk.fullness.lock().unwrap_or_else(PoisonError::into_inner) = fullness;
    }

    /// Returns whether everything that was acknowledged before this start is applied.
    #[must_use]
    pub fn has_caught_up(&self) -> bool {
        self.replica.cx.lifecycle.has_caught_up()
    }

    /// Takes a read lease.
    #[must_use]
    pub fn hold(&self, index: LogIndex) -> Held {
        Held { _lease: self.replica.inventory.leases.take(index) }
    }

    /// Waits for the files that a local read at `at` needs.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub async fn prepare(&self, at: LogIndex) -> Result<(), Error> {
        self.replica.inventory.await_all_files(at, true).await
    }

    /// Returns where a table's files and unsealed rows are read from.
    ///
    /// # Errors
    /// If the table does not exist.
    pub fn context_of(&self, dataset: DatasetKey) -> Result<FileContext, Error> {
        self.replica.inventory.file_context(dataset)
    }

    /// Reports a file that a read did not find.
    pub fn miss(&self, file: FileId) {
        self.replica.inventory.schedule_lookup(file);
    }

    /// Reports a file that a read found corrupt.
    pub fn schedule_repair(&self, file: FileId) {
        self.replica.inventory.schedule_repair(file);
    }

    /// Returns whether the node has the files and buckets that a voter needs.
    #[must_use]
    pub fn may_vote(&self) -> bool {
        let inventory = &self.replica.inventory;
        inventory.has_all_files() && inventory.buckets.has_all_buckets().unwrap_or(false)
    }

    /// Returns whether a member has no file that the others still need. The product also removes a
    /// silent member; with the simulator's faults, that would lose more copies than a cluster is
    /// meant to survive.
    pub async fn can_spare(&self, node: u64) -> bool {
        self.replica.membership.check_removal(&[node]).await.is_ok()
    }

    /// Returns why the node is not done with its files, if it is not.
    #[must_use]
    pub fn why_busy(&self) -> Option<String> {
        let inventory = &self.replica.inventory;
        let failures = inventory.jobs.failures().into_iter();
        let failures: Vec<String> =
            failures.map(|((_, file), failure)| format!("{file}: {}", failure.reason)).collect();
        let missing = inventory.missing(LogIndex::MAX).map_or(usize::MAX, |missing| missing.len());
        let swept = inventory.jobs.sweep_failure().map(|failure| failure.reason);
        let is_done =
            failures.is_empty() && swept.is_none() && missing == 0 && self.has_caught_up();
        (!is_done).then(|| format!("{missing} files are missing, {failures:?}, {swept:?}"))
    }
}
