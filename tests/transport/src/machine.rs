//! A machine: its disk, and the process that turmoil restarts on it.
//!
//! A process finds what the one before it synced.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use alluvium_peer::{Identity, NoHost, PeerCalls, PeerServer, Peers, Security};
use alluvium_raft::{RaftConfig, RaftNode, Timings};
use alluvium_state_machine::MemoryStore;
use alluvium_stdx::Prng;
use alluvium_types::LogIndex;
use alluvium_wal::sim::SimDisk;
use alluvium_wal::{Options, Owner, SteppedService, Wal, WalHandle};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::client::Client;
use crate::judge::Judge;

const CLUSTER: u128 = 7;
const PORT: u16 = 7_000;

/// What an operator has a node do.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Order {
    /// Make a cluster of so many nodes.
    Found(u64),
    /// Take a snapshot, and let the log go.
    Purge,
    HandOver(u64),
}

pub(crate) struct Machine {
    pub(crate) id: u64,
    pub(crate) disk: SimDisk,
    pub(crate) store: Arc<MemoryStore>,
    pub(crate) snapshots: PathBuf,
    /// How long its next process is not there, so that connections are refused.
    pub(crate) absence: Cell<Duration>,
    pub(crate) order: Cell<Option<Order>>,
    /// Whether it leads, and how many voters it knows of.
    pub(crate) standing: Cell<(bool, usize)>,
    pub(crate) prng: RefCell<Prng>,
    pub(crate) judge: Rc<RefCell<Judge>>,
}

pub(crate) fn host(id: u64) -> String {
    format!("node-{id}")
}

fn address(id: u64) -> String {
    format!("{}:{PORT}", host(id))
}

impl Machine {
    /// Runs a process. It ends only with what is wrong.
    pub(crate) async fn live(self: Rc<Self>) -> turmoil::Result {
        self.standing.take();
        sleep(self.absence.take()).await;
        let mut options = Options::new(Owner { cluster: CLUSTER, node: self.id });
        options.segment_bytes = 512 * 1024;
        let (wal, _recovery) = Wal::open(Arc::new(self.disk.clone()), options)?;
        let (log, disk) = SteppedService::start(wal);
        tokio::try_join!(self.work_disk(disk), self.serve(log)).map(drop)
    }

    async fn work_disk(&self, mut disk: SteppedService) -> turmoil::Result {
        loop {
            sleep(Duration::from_millis(1 + self.draw() % 8)).await;
            if disk.wants_write() {
                disk.write()?;
            } else if disk.wants_watermark() {
                disk.write_watermark()?;
            }
            if disk.wants_spare() {
                disk.prepare();
            }
        }
    }

    async fn serve(&self, log: WalHandle) -> turmoil::Result {
        let own = Identity { cluster: CLUSTER, node: self.id };
        let port = PeerServer::bind(SocketAddr::from(([0; 4], PORT)), Security::Open, true)?;
        let peers = Peers::new(own, self.draw(), Security::Open);
        let config = RaftConfig {
            cluster_id: CLUSTER,
            node_id: self.id,
            address: address(self.id),
            snapshots_dir: self.snapshots.clone(),
            snapshot_reserve_bytes: 0,
            timings: Timings::of_heartbeat(100),
            purge_margin: 2,
            is_quarantined: false,
        };
        let ((effects, _unread), store) = (mpsc::channel(1), Arc::clone(&self.store));
        let node = RaftNode::start_with_peers(config, log, store, effects, peers.clone()).await?;
        let calls = PeerCalls::new(peers.clone());
        let client = Client { id: self.id, node: &node, calls, judge: &self.judge };
        tokio::select! {
            ended = port.run(own, node.clone(), Arc::new(NoHost), peers, std::future::pending()) => {
                Err(format!("INV-R11: the port of node {} closed: {ended:?}", self.id).into())
            }
            fault = node.stopped() => Err(format!("INV-R11: node {} ended: {fault:?}", self.id).into()),
            Err(wrong) = client.work(Prng::from_seed(self.draw())) => Err(wrong.into()),
            failed = self.obey(&node) => failed,
        }
    }

    async fn obey(&self, node: &RaftNode) -> turmoil::Result {
        loop {
            sleep(Duration::from_millis(20)).await;
            match self.order.take() {
                Some(Order::Found(nodes)) => found(node, nodes).await?,
                Some(Order::Purge) => {
                    node.trigger_snapshot().await?;
                    node.purge(LogIndex::MAX).await?;
                }
                // It may lead no more.
                Some(Order::HandOver(to)) => {
                    drop(node.transfer_leader(to, Duration::from_secs(1)).await)
                }
                None => {}
            }
            self.standing.set((node.leadership().is_some(), node.membership().voter_ids().count()));
        }
    }

    fn draw(&self) -> u64 {
        self.prng.borrow_mut().next_u64()
    }
}

async fn found(node: &RaftNode, nodes: u64) -> turmoil::Result {
    node.initialize_single().await?;
    node.wait_ready().await?;
    for id in 2..=nodes {
        node.add_learner(Some(id), &address(id)).await?;
    }
    Ok(node.promote(&Vec::from_iter(2..=nodes)).await?)
}
