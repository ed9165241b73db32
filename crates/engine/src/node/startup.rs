//! Opening a node, in order: directory, log, metadata, buckets, Raft, components, background tasks.
//!
//! Only what can be rebuilt from the log is ever moved aside.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use alluvium_peer::{PeerCalls, Peers};
use alluvium_raft::{EffectSender, Fault, LeaderHint, RaftConfig, RaftNode, Timings};
use alluvium_state_machine::{Effect, MetaStore};
use alluvium_stdx::Spawner as _;
use alluvium_types::LogIndex;
use alluvium_wal::{Reader, StreamId, WalHandle};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::{Notify, mpsc};

use super::Parts;
use crate::authentication::authenticator::Authenticator;
use crate::buckets::request_log::RequestLog;
use crate::cluster::clock_check::{ClockCheck, open_clock};
use crate::cluster::peer_port::{Port, check_join_addresses, identify, peer_identity};
use crate::config::{Config, DeltaLake};
use crate::context::Context;
use crate::erasure::queue::EraseJob;
use crate::error::{Error, error_chain};
use crate::export::delta_lake::DeltaExporter;
use crate::export::lance::directory::LanceDirectory;
use crate::export::lance::exporter::{LanceExporter, LanceJob};
use crate::import::job::ImportJob;
use crate::indexes::indexer::Indexer;
use crate::integrity::findings::{Findings, Integrity};
use crate::integrity::log_repair::open_log;
use crate::integrity::reinstall::run_if_wanted;
use crate::integrity::scrub::{Scrub, ScrubJob};
use crate::integrity::stale_copy_check::refuse_stale_copy;
use crate::log::backpressure::snapshot_reserve;
use crate::maintenance::log_truncation::PURGE_MARGIN;
use crate::node::Node;
use crate::node::metrics::CommandMetrics;
use crate::replica::{Dependencies, Replica, Task};
use crate::runtime::lifecycle::Lifecycle;
use crate::runtime::startup_progress::Opening;
use crate::runtime::tasks::{ConsensusThreads, Tasks};
use crate::sql::cache_eviction::EvictionJob;
use crate::sql::refresh_job::RefreshJob;
use crate::sql::sources::open_query;
use crate::sql::ttl::TtlJob;
use crate::store::bucket_registry::BucketRegistry;
use crate::store::data_dir::{Claim, DataDir, unusable};
use crate::store::disk_usage::DirectoryProbe;
use crate::store::metadata::open_store;
use crate::store::wal::check_segment_bytes;

/// Effects that may wait for the job task; more are dropped, because the state lists every job anyway.
const EFFECTS_MAX: usize = 1_024;

impl Node {
    /// Opens the node in the configured data directory, creating the directory if needed.
    ///
    /// When this returns, a single node has applied every acknowledged write. A cluster member may
    /// not have a leader yet: requests that need one wait, and other reads use the local state.
    ///
    /// # Errors
    /// If the directory is locked, corrupt, another node's or of a newer format, or if the cluster
    /// refuses the node.
    pub async fn open(config: Config) -> Result<Self, Error> {
        Self::open_boxed(config).await
    }

    /// An `async fn` is compiled in each crate that awaits it, and this one holds all of openraft.
    /// Boxed, it is compiled here.
    fn open_boxed(config: Config) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(Self::assemble(config))
    }

    async fn assemble(config: Config) -> Result<Self, Error> {
        check_segment_bytes(&config)?;
        Box::pin(check_join_addresses(&config)).await?;
        let mut port = config.peer.as_ref().map(Port::bind).transpose()?;
        let (dir, quarantine) = Box::pin(open_directory(&config, port.as_ref())).await?;
        let log = Box::pin(open_log(&config, &dir, port.as_mut())).await?;
        let store = Arc::new(open_store(&dir)?);
        log.refuse_remains(&dir, &store)?;
        // Buckets are claimed before anything is proposed: once the log has an entry, a bucket without
        // its marker is a wrong or emptied disk.
        let is_fresh = log.is_empty()? && store.raft().applied.is_none();
        let request_log = RequestLog::open(dir.bucket_errors(), config.machine.clock());
        let lifecycle = Lifecycle::default();
        let journal = request_log.journal().clone();
        let buckets =
            BucketRegistry::open(&config, &dir, &store, journal, lifecycle.clone(), is_fresh)
                .await?;
        let (effects, effects_receiver) = mpsc::channel(EFFECTS_MAX);
        let start = Start {
            config: raft_config(&config, &dir, port.as_ref(), quarantine.is_some()),
            log: log.handle.clone(),
            store: Arc::clone(&store) as _,
            effects,
            opening: config.opening.clone(),
        };
        config.opening.begins("replaying the log");
        let transport = port.as_ref().map(|port| port.peers(dir.identity()));
        let consensus = port.as_ref().map(|_| ConsensusThreads::start());
        let (raft, peers) = match transport.clone().zip(consensus.as_ref()) {
            // With an empty log it would bootstrap a cluster of its own.
            None if dir.identity().joined => return Err(Error::Member { path: config.data_dir }),
            None => (start.single_node().await?, None),
            Some((peers, threads)) => threads.run(start.member(peers, dir.wal()).boxed()).await?,
        };
        fence_copy(&buckets, &raft, peers.is_some()).boxed().await?;
        let clock = Arc::new(open_clock(&config, &dir, store.as_ref())?);
        let (ids, wal) = (Mutex::new(config.machine.prng()), Mutex::new(Some(log.service)));
        let cx = Arc::new(Context { config, raft, peers, store, clock, lifecycle, ids, wal, dir });
        let parts = Parts::new(&cx, buckets, request_log, log.handle.reader().clone(), quarantine)?;
        let node = Self {
            proposer: parts.replica.proposer.keeping_open(),
            parts: Arc::new(Parts { consensus, ..parts }),
            session: None,
        };
        match port.zip(transport) {
            Some((port, transport)) => node.serve_peers(port, transport).await?,
            None => cx.lifecycle.mark_caught_up(),
        }
        node.start_clock_check().boxed().await;
        let lance_job = Box::pin(node.parts.integrity.lance.load()).await;
        node.start_tasks(effects_receiver, lance_job);
        Ok(node)
    }

    /// A jump since the last run is saved before the first entry can carry it.
    async fn start_clock_check(&self) {
        let mut check = ClockCheck::new(Arc::clone(&self.replica().membership));
        check.correct().await;
        self.spawn(self.replica().until_stopped("clock-check", check.run()));
    }

    /// Serves the peer port until the node stops. A node that bootstraps a cluster is its first voter.
    async fn serve_peers(&self, port: Port, transport: Peers) -> Result<(), Error> {
        let (cx, host) = (self.cx(), Arc::new(self.replica().peer_host()));
        let (own, lifecycle) = (cx.dir.identity(), cx.lifecycle.clone());
        let stopped = async move { lifecycle.stopped().await };
        let (peers, raft) = (transport.clone(), cx.raft.clone());
        let seeds = cx.config.peer.as_ref().map(|it| it.join.clone()).unwrap_or_default();
        self.spawn(
            self.replica().until_stopped("announce", async move {
                peers.announce_moves(&raft, &seeds).await
            }),
        );
        let server = port.server.with_queries(self.distribute_queries(transport.clone()));
        let serving = server.run(peer_identity(own), cx.raft.clone(), host, transport, stopped);
        let serving = self.parts.consensus.as_ref().expect("it is a member").run(serving.boxed());
        let served = async move {
            if let Err(error) = serving.await {
                tracing::error!(error = error_chain(&error), "the peer listener stopped");
            }
        };
        self.spawn(Task::new("peer-port", served));
        if !own.joined {
            cx.raft.initialize_if_new().await?;
        }
        Ok(())
    }

    fn start_tasks(&self, effects: mpsc::Receiver<Vec<Effect>>, lance_job: LanceJob) {
        let Parts { replica, integrity, .. } = self.parts.as_ref();
        let own = Self {
            parts: Arc::clone(&self.parts),
            proposer: replica.proposer.clone(),
            session: None,
        };
        let (health, lifecycle) = (own.health_checker(), replica.cx.lifecycle.clone());
        let (request_log, exporter) =
            (Arc::clone(&self.parts.request_log), Arc::clone(&integrity.exporter));
        let [watcher, keeper, checker, lance_checker] = [(); 4].map(|()| Arc::clone(integrity));
        let lance = Arc::clone(&integrity.lance);
        let (prober, shared) = (health.clone(), Arc::clone(&self.parts.effects));
        let proposer = replica.proposer.clone();
        let mut tasks = replica.storage_tasks(effects);
        tasks.extend(replica.control_tasks());
        tasks.extend([
            replica.periodic(
                Arc::clone(&self.parts.query),
                EvictionJob(Arc::clone(&replica.inventory), Arc::clone(&self.parts.feeds)),
            ),
            replica.periodic(Arc::new(own.importer()), ImportJob::new(replica.runner.clone())),
            replica.periodic(Arc::new(own.executor()), TtlJob::new(replica.runner.clone())),
            replica.periodic(Arc::new(own.executor()), RefreshJob::default()),
            replica.periodic(Arc::new(own.eraser()), EraseJob::default()).on_thread(),
            replica.until_stopped("peer-health", async move { health.poll_members().await }),
            replica.until_stopped("probes", async move { prober.probe().await }),
            replica.until_stopped("leases", async move { shared.leases.run(&proposer).await }),
            Task::new("corruption-watch", async move { watcher.watch_corruption().await }),
            replica.until_stopped("findings", async move { keeper.persist_findings().await }),
            Task::new("bucket-errors", async move { request_log.run(&lifecycle).await }),
            replica.until_stopped("lance", async move { lance.run(lance_job).await }).on_thread(),
        ]);
        if replica.cx.config.delta_lake != DeltaLake::Off {
            tasks.push(Task::new("delta-lake", async move { exporter.run().await }).on_thread());
        }
        tasks.into_iter().for_each(|task| self.spawn(task));
        // Their reads must not delay anything else.
        let recheck = replica.until_stopped("recheck", async move { checker.recheck().await });
        for task in [replica.periodic(Arc::clone(integrity), ScrubJob::default()), recheck] {
            self.parts.tasks.when_idle(task.name, task.future);
        }
        if integrity.lance.directory.has_backend() {
            let checks = async move { lance_checker.check_lance_periodically().await };
            let task = replica.until_stopped("lance-check", checks);
            self.parts.tasks.when_idle(task.name, task.future);
            let parts = Arc::clone(&self.parts);
            let task = replica.until_stopped("index", async move { parts.indexer.run().await });
            self.parts.tasks.on_all_cores(task.name, task.future);
        }
    }

    /// Starts a task. The data directory stays locked until it ends.
    pub(super) fn spawn(&self, task: Task) {
        let (Task { name, needs_thread, future }, parts) = (task, Arc::clone(&self.parts));
        let future = future.map(move |()| drop(parts)).boxed();
        match needs_thread {
            true => self.parts.tasks.background(name, future),
            false => self.parts.tasks.task(name, future),
        }
    }
}

impl Parts {
    fn new(
        cx: &Arc<Context>,
        buckets: BucketRegistry,
        request_log: RequestLog,
        log_reader: Reader,
        quarantine: Option<String>,
    ) -> Result<Self, Error> {
        let disk = Arc::new(DirectoryProbe::new(&cx.config, &cx.dir));
        let metrics = Arc::new(CommandMetrics::new());
        let observer = Some(Arc::clone(&metrics) as _);
        let replica = Replica::open(cx, Dependencies { buckets, disk, observer, quarantine })?;
        let Replica { proposer, runner, inventory, .. } = &replica;
        let exporter = Arc::new(DeltaExporter {
            logs: Mutex::default(),
            holds: Arc::clone(&replica.collector.holds),
            proposer: proposer.clone(),
            runner: runner.clone(),
            inventory: Arc::clone(inventory),
            cx: Arc::clone(cx),
        });
        let directory = Arc::new(LanceDirectory::new(cx, &inventory.buckets));
        let lance = Arc::new(LanceExporter {
            directory: Arc::clone(&directory),
            requests: Mutex::default(),
            wanted: Notify::new(),
            proposer: proposer.clone(),
            runner: runner.clone(),
            inventory: Arc::clone(inventory),
            cx: Arc::clone(cx),
        });
        let integrity = Arc::new(Integrity {
            findings: Findings::default(),
            known_corrupt: Default::default(),
            failed_reads: Arc::default(),
            scrub: Scrub::default(),
            log_reader,
            exporter,
            lance,
            runner: runner.clone(),
            inventory: Arc::clone(inventory),
            cx: Arc::clone(cx),
        });
        let tasks = Tasks::new(&(Arc::clone(&cx.clock) as _), &cx.lifecycle);
        let query = Arc::new(open_query(&replica, &tasks, directory)?);
        let indexer = Arc::new(Indexer::new(Arc::clone(&integrity.lance), Arc::clone(&query)));
        let (request_log, peer_status) = (Arc::new(request_log), Arc::default());
        Ok(Self {
            effects: Arc::new(crate::effects::SharedEffects::new(cx, &tasks)?),
            query,
            tasks,
            metrics,
            request_log,
            peer_status,
            authenticator: Arc::new(Authenticator::new(proposer.clone())),
            combiner: Arc::default(),
            probes: Arc::default(),
            key_locks: Arc::default(),
            held: Arc::default(),
            feeds: Arc::default(),
            erasures: Arc::default(),
            assumes_stable_keys: AtomicBool::new(false),
            awaits_dialect: AtomicBool::new(false),
            awaits_admin: AtomicBool::new(false),
            drop_grace_ms: crate::tables::drops::DROP_GRACE_MS.into(),
            integrity,
            indexer,
            replica,
            consensus: None,
        })
    }
}

/// The resources that Raft is started on.
struct Start {
    config: RaftConfig,
    log: WalHandle,
    store: Arc<dyn MetaStore>,
    effects: EffectSender,
    opening: Opening,
}

impl Start {
    /// Starts a node that has no peers, and waits until it has applied all that was acknowledged.
    async fn single_node(self) -> Result<RaftNode, Error> {
        let dir = self.config.snapshots_dir.clone();
        let raft = RaftNode::start(self.config, self.log, self.store, self.effects).await;
        let raft = raft.map_err(|error| not_started(&dir, error))?;
        raft.initialize_single().await?;
        raft.wait_ready().await?;
        Ok(raft)
    }

    /// Starts a member of a cluster, unless its directory is a stale copy.
    async fn member(
        self,
        peers: Peers,
        wal: PathBuf,
    ) -> Result<(RaftNode, Option<PeerCalls>), Error> {
        let calls = PeerCalls::new(peers.clone());
        let Self { config, log, store, effects, opening } = self;
        let dir = config.snapshots_dir.clone();
        let end = log.state(StreamId(0))?.end().map(|end| LogIndex(end.index));
        let tell = |why: &Fault, others: &[LeaderHint]| {
            let nodes: Vec<String> = others.iter().map(|other| other.node.to_string()).collect();
            let nodes = nodes.join(", ");
            let why = error_chain(why);
            let text = format!(
                "the snapshot is corrupt; waiting for a snapshot from one of nodes {nodes}: {why}"
            );
            if opening.waits(text.clone()) {
                tracing::warn!("{text}");
            }
        };
        let raft = RaftNode::start_as_member(config, log, store, effects, peers, &tell);
        let raft = Box::pin(raft).await;
        let raft = raft.map_err(|error| not_started(&dir, error))?;
        // After a snapshot was installed the log may hold nothing of what is behind it yet.
        let end = end.max(raft.status().snapshot);
        if let Err(error) = refuse_stale_copy(&raft, &calls, &wal, end).await {
            drop(raft.shutdown().await);
            return Err(error);
        }
        Ok((raft, Some(calls)))
    }
}

/// The copy of a single node runs without changing the original's buckets, as a backup may have
/// to. That of a member is refused: it could let nodes join that have no epoch yet.
async fn fence_copy(
    buckets: &BucketRegistry,
    raft: &RaftNode,
    is_member: bool,
) -> Result<(), Error> {
    let Err(error) = buckets.check_epochs().await else { return Ok(()) };
    if is_member {
        drop(raft.shutdown().await);
        return Err(error);
    }
    tracing::warn!(error = error_chain(&error), "the data directory is an outdated copy");
    Ok(())
}

/// Says why consensus did not start. A disk without room is told as that: the same directory opens when there is some.
fn not_started(dir: &Path, error: alluvium_raft::Error) -> Error {
    if let alluvium_raft::Error::Poisoned { fault } = &error
        && fault.lacks_space()
    {
        let full = std::io::Error::new(std::io::ErrorKind::StorageFull, Arc::clone(fault));
        return unusable(dir, full);
    }
    error.into()
}

/// Opens the directory of a node, and gives it the state of another one if that was asked for. Says why the node is in
/// quarantine, if it is.
async fn open_directory(
    config: &Config,
    port: Option<&Port>,
) -> Result<(DataDir, Option<String>), Error> {
    config.opening.begins("opening the data directory");
    let claim = Claim::take(&config.data_dir)?;
    let (expected, new) = identify(config, port, &claim).await?;
    let dir = claim.open(expected, new, config.machine.as_ref())?;
    let peers = port.map(|port| port.peers(dir.identity()));
    run_if_wanted(&dir, peers.as_ref()).await?;
    let quarantine = dir.quarantined()?;
    match quarantine.is_some() && port.is_none() {
        // Nobody would ever tell it otherwise.
        true => Err(alluvium_raft::Error::Quarantined.into()),
        false => Ok((dir, quarantine)),
    }
}

fn raft_config(
    config: &Config,
    dir: &DataDir,
    port: Option<&Port>,
    is_quarantined: bool,
) -> RaftConfig {
    let heartbeat_ms = u64::try_from(config.heartbeat.as_millis()).unwrap_or(u64::MAX);
    RaftConfig {
        cluster_id: dir.identity().cluster_id,
        node_id: dir.identity().node_id,
        address: port.map(|port| port.address.clone()).unwrap_or_default(),
        snapshots_dir: dir.snapshots(),
        snapshot_reserve_bytes: snapshot_reserve(config),
        timings: Timings::of_heartbeat(heartbeat_ms),
        purge_margin: PURGE_MARGIN,
        is_quarantined,
    }
}
