//! The replica: the components that write to the log and maintain the data files, wired together.
//!
//! Nothing here or below needs DataFusion, RocksDB or a network, so the simulator runs this code as
//! it is.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use alluvium_state_machine::Effect;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::{mpsc, watch};

use crate::buckets::migration::Migrator;
use crate::buckets::mirror::Mirror;
use crate::cluster::digest_check::DigestChecker;
use crate::cluster::membership::Membership;
use crate::context::Context;
use crate::error::Error;
use crate::files::external_holds::ExternalHolds;
use crate::files::garbage_collector::GarbageCollector;
use crate::files::inventory::FileInventory;
use crate::files::learner_timeout::LearnerTimeout;
use crate::files::materializer::Materializer;
use crate::files::quorum_wait::PlannedFiles;
use crate::files::worker::FileWorker;
use crate::job_runner::{JobRunner, Periodic};
use crate::log::proposer::{ProposalObserver, Proposer};
use crate::maintenance::compaction::CompactJob;
use crate::maintenance::format::FormatJob;
use crate::maintenance::log_truncation::{LogJob, LogTruncator};
use crate::maintenance::retention::ExpireJob;
use crate::maintenance::scheduler::Scheduler;
use crate::maintenance::sealing::SealJob;
use crate::maintenance::uploads::UploadsJob;
use crate::replica::peer_host::PeerHost;
use crate::store::bucket_registry::BucketRegistry;
use crate::store::disk_usage::DiskProbe;

pub(crate) mod peer_host;
#[cfg(simulation)]
pub(crate) mod simulation;

/// A background task of the replica. It ends when the node stops.
pub(crate) struct Task {
    pub(crate) name: &'static str,
    /// Whether it reads and writes files, and so gets a thread of its own.
    pub(crate) needs_thread: bool,
    pub(crate) future: BoxFuture<'static, ()>,
}

impl Task {
    pub(crate) fn new(
        name: &'static str,
        future: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        Self { name, needs_thread: false, future: future.boxed() }
    }

    pub(crate) fn on_thread(self) -> Self {
        Self { needs_thread: true, ..self }
    }
}

/// What a replica needs besides its context.
pub(crate) struct Dependencies {
    pub(crate) buckets: BucketRegistry,
    pub(crate) disk: Arc<dyn DiskProbe>,
    pub(crate) observer: Option<Arc<dyn ProposalObserver>>,
    /// Why the node is quarantined, if it starts in quarantine.
    pub(crate) quarantine: Option<String>,
}

/// The components of a replica.
#[derive(Debug)]
pub(crate) struct Replica {
    /// The node's own handle, which has every privilege.
    pub(crate) proposer: Proposer,
    pub(crate) runner: JobRunner,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) collector: Arc<GarbageCollector>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) digest_checker: Arc<DigestChecker>,
    pub(crate) truncator: Arc<LogTruncator>,
    pub(crate) cx: Arc<Context>,
}

impl Replica {
    pub(crate) fn open(cx: &Arc<Context>, dependencies: Dependencies) -> Result<Self, Error> {
        let Dependencies { buckets, disk, observer, quarantine } = dependencies;
        let proposer = Proposer::new(Arc::clone(cx), observer);
        let runner = JobRunner { board: Arc::default(), cx: Arc::clone(cx) };
        let inventory = Arc::new(FileInventory::new(Arc::clone(cx), buckets));
        let collector = Arc::new(GarbageCollector {
            gone: Mutex::default(),
            reports: Arc::default(),
            learners: LearnerTimeout::default(),
            holds: Arc::new(ExternalHolds::new(Arc::clone(cx), Arc::clone(&inventory.jobs))),
            moves: Arc::default(),
            proposer: proposer.clone(),
            inventory: Arc::clone(&inventory),
            cx: Arc::clone(cx),
        });
        let membership = Arc::new(Membership {
            client_urls: Arc::default(),
            health: watch::Sender::default(),
            leader_lacks_quorum: AtomicBool::new(false),
            unreachable_leader: watch::Sender::default(),
            proposer: proposer.clone(),
            inventory: Arc::clone(&inventory),
            cx: Arc::clone(cx),
        });
        let digest_checker = Arc::new(DigestChecker {
            digests: Arc::default(),
            quarantine: Mutex::new(quarantine),
            membership: Arc::clone(&membership),
            proposer: proposer.clone(),
            runner: runner.clone(),
            cx: Arc::clone(cx),
        });
        let truncator = Arc::new(LogTruncator {
            disk,
            digests: Arc::clone(&digest_checker.digests),
            proposer: proposer.clone(),
            inventory: Arc::clone(&inventory),
            cx: Arc::clone(cx),
        });
        truncator.measure()?;
        let cx = Arc::clone(cx);
        Ok(Self {
            proposer,
            runner,
            inventory,
            collector,
            membership,
            digest_checker,
            truncator,
            cx,
        })
    }

    pub(crate) fn peer_host(&self) -> PeerHost {
        PeerHost {
            backpressure: Arc::clone(self.proposer.backpressure()),
            health: self.membership.health.subscribe(),
            buckets: self.inventory.buckets.clone(),
            reports: Arc::clone(&self.collector.reports),
            digests: Arc::clone(&self.digest_checker.digests),
            client_urls: Arc::clone(&self.membership.client_urls),
            formats: Arc::clone(self.proposer.formats()),
            store: Arc::clone(&self.cx.store),
            jobs: Arc::clone(&self.inventory.jobs),
            clock: Arc::clone(&self.cx.clock),
        }
    }

    /// Returns the migrator for the client that `proposer` acts for.
    pub(crate) fn migrator(&self, proposer: Proposer) -> Migrator {
        let (moves, inventory) = (Arc::clone(&self.collector.moves), Arc::clone(&self.inventory));
        Migrator { moves, proposer, inventory, cx: Arc::clone(&self.cx) }
    }

    /// Returns the tasks that maintain the data files and the log, and compare the replicas.
    pub(crate) fn storage_tasks(&self, mut effects: mpsc::Receiver<Vec<Effect>>) -> Vec<Task> {
        let Self { proposer, runner, inventory, cx, .. } = self;
        let materializer = Materializer {
            planned: PlannedFiles::default(),
            assignments: Mutex::default(),
            sorted: alluvium_materialize::SortCache::new(cx.dir.spill()),
            proposer: proposer.clone(),
            inventory: Arc::clone(inventory),
            cx: Arc::clone(cx),
        };
        let worker = FileWorker {
            materializer,
            collector: Arc::clone(&self.collector),
            runner: runner.clone(),
            inventory: Arc::clone(inventory),
            cx: Arc::clone(cx),
        };
        let mirror = Mirror {
            proposer: proposer.clone(),
            runner: runner.clone(),
            inventory: Arc::clone(inventory),
            cx: Arc::clone(cx),
        };
        let jobs = Arc::clone(&inventory.jobs);
        let mut tasks = vec![
            self.until_stopped("effects", async move {
                while effects.recv().await.is_some() {
                    jobs.wake();
                }
            }),
            Task::new("jobs", async move { worker.run().await }).on_thread(),
            Task::new("rescue-mirror", async move { mirror.run().await }).on_thread(),
            self.periodic(Arc::clone(&self.truncator), LogJob::default()),
        ];
        if cx.is_clustered() {
            let [compare, report, watch] = [(); 3].map(|()| Arc::clone(&self.digest_checker));
            let proposer = proposer.clone();
            tasks.extend([
                Task::new("digest-check", async move { compare.compare_replicas().await }),
                Task::new("digests", async move { report.report_digests().await }),
                Task::new("divergence", async move { watch.watch_divergence().await }),
                self.until_stopped("ready", async move { proposer.catch_up().await }),
            ]);
        }
        tasks
    }

    pub(crate) fn scheduler(&self) -> Scheduler {
        Scheduler {
            proposer: self.proposer.clone(),
            runner: self.runner.clone(),
            inventory: Arc::clone(&self.inventory),
            cx: Arc::clone(&self.cx),
        }
    }

    /// Returns the tasks that propose maintenance and change the membership or the leader. The
    /// simulator leaves them out and makes those decisions at random.
    pub(crate) fn control_tasks(&self) -> Vec<Task> {
        let scheduler = Arc::new(self.scheduler());
        let mut tasks = vec![
            self.periodic(Arc::clone(&scheduler), SealJob::default()),
            self.periodic(Arc::clone(&scheduler), CompactJob::default()),
            self.periodic(Arc::clone(&scheduler), ExpireJob),
            self.periodic(Arc::clone(&scheduler), UploadsJob),
            self.periodic(scheduler, FormatJob::default()),
        ];
        if let Some(learner) = self.cx.config.peer.as_ref().map(|peer| peer.learner) {
            let [join, disk, quorum] = [(); 3].map(|()| Arc::clone(&self.membership));
            tasks.extend([
                Task::new("join", async move { join.join_membership(learner).await }),
                Task::new("slow-disk-watch", async move { disk.watch_disk().await }),
                self.until_stopped("quorum-check", async move { quorum.watch_quorum().await }),
            ]);
        }
        tasks
    }

    pub(crate) fn periodic<P: Periodic>(&self, component: Arc<P::Component>, job: P) -> Task {
        Task::new(P::JOB.name(), self.runner.clone().repeat(component, job))
    }

    /// Returns a task that is cancelled when the node stops.
    pub(crate) fn until_stopped(
        &self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> Task {
        let lifecycle = self.cx.lifecycle.clone();
        Task::new(name, async move { lifecycle.until_stopped(work).await.unwrap_or(()) })
    }
}
