//! The handles that every component of a node works with: Raft, the metadata, the peers and the
//! clock.
//!
//! It holds no state of any component.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_metastore::RocksStore;
use alluvium_peer::PeerCalls;
use alluvium_raft::{LeaderHint, Progress, RaftNode, Role as RaftRole};
use alluvium_state_machine::{View, catalog};
use alluvium_stdx::Prng;
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;
use alluvium_types::{DatasetKey, LogIndex};
use alluvium_wal::WalService;

use crate::api::Member;
use crate::clock::NodeClock;
use crate::config::Config;
use crate::error::Error;
use crate::runtime::lifecycle::Lifecycle;
use crate::store::bucket_registry::is_shared;
use crate::store::data_dir::DataDir;

/// The open resources of a node.
///
/// Fields are dropped in order and `dir` is last, so the directory stays locked until the log and the
/// metadata are closed. For the same reason, a component's `cx` is its last field.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) config: Config,
    pub(crate) raft: RaftNode,
    /// `None` on a single node.
    pub(crate) peers: Option<PeerCalls>,
    pub(crate) store: Arc<RocksStore>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) ids: Mutex<Prng>,
    /// Taken by shutdown, which reports how the last write went.
    pub(crate) wal: Mutex<Option<WalService>>,
    pub(crate) dir: DataDir,
}

impl Context {
    pub(crate) fn view(&self) -> &dyn View {
        self.store.as_ref()
    }

    pub(crate) fn node_id(&self) -> u64 {
        self.dir.identity().node_id
    }

    pub(crate) fn cluster_id(&self) -> u128 {
        self.dir.identity().cluster_id
    }

    /// Returns whether the node has a peer port.
    pub(crate) fn is_clustered(&self) -> bool {
        self.peers.is_some()
    }

    pub(crate) fn is_single_node(&self) -> bool {
        self.peers.is_none()
    }

    /// Returns whether this node leads, as far as it knows.
    pub(crate) fn leads(&self) -> bool {
        self.raft.status().role == RaftRole::Leader
    }

    pub(crate) fn applied(&self) -> LogIndex {
        self.raft.applied().borrow().index
    }

    pub(crate) async fn wait_applied(&self, index: LogIndex) -> Result<(), Error> {
        Ok(self.raft.wait_applied(index).await?)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.lifecycle.is_stopping()
    }

    /// See [`Lifecycle::unless_stopping`].
    pub(crate) fn unless_stopping<T, E: Into<Error>>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, Error>> {
        self.lifecycle.unless_stopping(work)
    }

    /// Fails if this node is quarantined.
    pub(crate) fn check_trusted(&self) -> Result<(), Error> {
        match self.raft.is_quarantined() {
            true => Err(alluvium_raft::Error::Quarantined.into()),
            false => Ok(()),
        }
    }

    /// Returns the members, without their client URLs.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.members_with(&self.raft.progress().unwrap_or_default())
    }

    pub(crate) fn members_with(&self, progress: &[Progress]) -> Vec<Member> {
        let (membership, leader) = (self.raft.membership(), self.raft.status().leader);
        let member = |(&node, address): (&u64, &alluvium_raft::Address)| {
            let progress = progress.iter().find(|progress| progress.node == node);
            Member {
                node,
                address: address.peer.clone(),
                votes: membership.voter_ids().any(|voter| voter == node),
                leads: leader == Some(node),
                behind: progress.map(|progress| progress.behind),
                silent_for: progress.and_then(|progress| progress.silent_for),
                client_url: None,
            }
        };
        membership.nodes().map(member).collect()
    }

    pub(crate) fn other_members(&self) -> Vec<Member> {
        let mut others = self.members();
        others.retain(|member| member.node != self.node_id());
        others
    }

    /// Returns the leader, if it is known and is not this node.
    pub(crate) fn other_leader(&self) -> Option<LeaderHint> {
        self.other_members().iter().find(|member| member.leads).map(Member::peer)
    }

    /// Returns the duration of `count` heartbeats.
    pub(crate) fn heartbeats(&self, count: u32) -> Duration {
        self.config.heartbeat.saturating_mul(count)
    }

    /// Returns by how much log time is ahead of this node's clock, if clocks that agree cannot
    /// explain it.
    pub(crate) fn log_time_ahead_ms(&self) -> Result<Option<u64>, Error> {
        let ahead_ms = catalog::clock(self.view())?.saturating_sub(self.clock.wall_ms());
        Ok(Some(ahead_ms).filter(|it| LOG_TIME_AHEAD_MS_MAX < *it))
    }

    /// Returns whether both this node's clock and log time can be used to delete by age.
    pub(crate) fn is_time_trusted(&self) -> Result<bool, Error> {
        Ok(self.clock.doubt().is_none() && self.log_time_ahead_ms()?.is_none())
    }

    /// Returns a random id that no other node generates.
    pub(crate) fn draw_id(&self) -> u128 {
        (u128::from(self.draw_number()) << 64) | u128::from(self.draw_number())
    }

    pub(crate) fn draw_number(&self) -> u64 {
        self.ids.lock().unwrap_or_else(PoisonError::into_inner).next_u64()
    }

    /// Returns the lower of the client's row limit and the node's.
    pub(crate) fn row_limit(&self, asked: Option<u64>) -> Option<u64> {
        asked.into_iter().chain(self.config.row_limit).min()
    }

    /// Returns whether a table is in a shared bucket.
    pub(crate) fn is_shared(&self, dataset: DatasetKey) -> Result<bool, Error> {
        let record = catalog::dataset(self.view(), dataset, LogIndex::MAX)?;
        Ok(record.is_some_and(|record| is_shared(self.view(), &record.bucket)))
    }

    /// Returns whether this node writes the derived objects of a bucket: each member writes its own
    /// bucket, and the leader a shared one.
    pub(crate) fn writes_to(&self, bucket: &str) -> bool {
        !self.raft.is_quarantined()
            && (!is_shared(self.view(), bucket) || self.is_single_node() || self.leads())
    }

    /// Returns the name of a table for messages, or its id if the catalog no longer has it.
    pub(crate) fn name_of(&self, dataset: DatasetKey) -> String {
        match catalog::dataset(self.view(), dataset, LogIndex::MAX) {
            Ok(Some(record)) => record.name.to_string(),
            Ok(None) | Err(_) => dataset.to_string(),
        }
    }
}

impl Member {
    /// Returns where to send a peer call to this member.
    pub(crate) fn peer(&self) -> LeaderHint {
        LeaderHint { node: self.node, address: self.address.clone() }
    }
}
