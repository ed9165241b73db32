//! A Raft node: startup, proposals and linearizable reads.
//!
//! This is the engine's only interface to Raft, and it does not interpret commands. A proposal that
//! returns a response was synced on a quorum and applied here. Every error states whether the
//! proposal may have been committed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::{BoxFuture, Either, select};
use openraft::errors::{
    ClientWriteError, Fatal, ForwardToLeader, InitializeError, LinearizableReadError, RaftError,
};
use openraft::type_config::alias::{InstantOf, LeaderIdOf};
use openraft::{Raft, RaftMetrics, ReadPolicy};
use tokio::sync::{Semaphore, watch};

use alluvium_state_machine::MetaStore;
use alluvium_stdx::{invariant, plant::is_awake};
use alluvium_types::{Entry, EntryKind, LogIndex, Response};
use alluvium_wal::WalHandle;

use crate::applier::{AppliedState, Applier, EffectSender};
use crate::checkpoints::Checkpoints;
use crate::config::RaftConfig;
use crate::disk_full_retry::{DiskFull, End};
use crate::durable_index::DurableIndex;
use crate::error::{Error, Fault, LeaderHint};
use crate::frame::Frame;
use crate::health::Health;
use crate::log_store::{LogStore, STREAM};
use crate::network::{NoPeers, PeerNetwork};
use crate::quarantine::Quarantine;
use crate::quiet_periods::QuietPeriods;
use crate::recovery;
use crate::single_voter::SingleVoter;
use crate::snapshots::Snapshots;
use crate::status::Status;
use crate::traced::PendingResponse;
use crate::type_config::{Address, TypeConfig, Vote};

/// One period of this node's leadership: its term and node ID. Every election gives a different
/// value, even if the same node wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership(LeaderIdOf<TypeConfig>);

/// A running node. Clones are cheap and share it.
#[derive(Clone)]
pub struct RaftNode {
    pub(crate) raft: Raft<TypeConfig, Applier>,
    pub(crate) wal: WalHandle,
    pub(crate) store: Arc<dyn MetaStore>,
    pub(crate) snapshots: Snapshots,
    pub(crate) health: Health,
    pub(crate) config: Arc<RaftConfig>,
    pub(crate) quarantine: Quarantine,
    applied: watch::Receiver<AppliedState>,
    pub(crate) shortage: DiskFull,
    pub(crate) end: End,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) alone: SingleVoter,
    synced: DurableIndex,
    /// The time of the last contact from a leader.
    pub(crate) heard: watch::Sender<Option<InstantOf<TypeConfig>>>,
    /// Held during a membership change.
    pub(crate) changing: Arc<Semaphore>,
    /// Taken while this node writes a snapshot.
    pub(crate) building: Arc<Semaphore>,
    /// Whether every write acknowledged before this start is applied.
    is_ready: Arc<AtomicBool>,
}

impl std::fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftNode").field("status", &self.status()).finish_non_exhaustive()
    }
}

impl RaftNode {
    /// Starts a node that has no peers.
    ///
    /// # Errors
    /// As [`RaftNode::start_with_peers`].
    pub async fn start(
        config: RaftConfig,
        wal: WalHandle,
        store: Arc<dyn MetaStore>,
        effects: EffectSender,
    ) -> Result<Self, Error> {
        Self::start_boxed(config, wal, store, effects).await
    }

    /// Not `async`, so that openraft's generic code is compiled in this crate, which the dev
    /// profile optimizes. Other crates then link to those instances.
    fn start_boxed(
        config: RaftConfig,
        wal: WalHandle,
        store: Arc<dyn MetaStore>,
        effects: EffectSender,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(Self::start_with_peers(config, wal, store, effects, NoPeers))
    }

    /// Starts a node: restores the state from the snapshot if the state is older, checks that the
    /// log continues it, and applies the entries known to be committed.
    ///
    /// # Errors
    /// [`Error::Config`]; [`Error::Poisoned`] if the state, snapshots and log are inconsistent or
    /// unreadable.
    pub async fn start_with_peers(
        config: RaftConfig,
        wal: WalHandle,
        store: Arc<dyn MetaStore>,
        effects: EffectSender,
        peers: impl PeerNetwork,
    ) -> Result<Self, Error> {
        let openraft_config = config.to_openraft()?;
        let health = Health::new();
        let poisoned = |fault| Error::Poisoned { fault: health.record(fault) };
        let prepared = recovery::prepare(&config.snapshots_dir, &wal, &store).await;
        let snapshots = prepared.map_err(poisoned)?;
        let (node, alone) = (config.node_id, SingleVoter::default());
        let log = LogStore::open(wal.clone(), health.clone(), node, alone.clone());
        let log = log.map_err(poisoned)?;
        let (state, sent) = (Arc::clone(&store), snapshots.clone());
        let synced = log.synced();
        let entries = (wal.reader().clone(), synced.clone());
        let quarantine = Quarantine::default();
        let watched = (health.clone(), quarantine.clone());
        let (mut applier, end) = Applier::new(state, sent, entries, effects, watched);
        applier.has_peers = !config.address.is_empty();
        let (applied, checkpoints) = (applier.applied(), applier.checkpoints());
        let shortage = applier.shortage();
        let quiet = QuietPeriods::new(config.timings);
        let raft =
            Raft::new(config.node_id, openraft_config, quiet.gate(peers), log, applier).await;
        let raft = raft.map_err(|error| match error {
            RaftError::APIError(_) => Error::Config { reason: "openraft rejected a channel size" },
            RaftError::Fatal(fatal) => poisoned(consensus(&fatal)),
        })?;
        quiet.observe(raft.metrics());
        let (config, is_ready) = (Arc::new(config), Arc::new(AtomicBool::new(false)));
        let node = Self {
            raft,
            wal,
            store,
            snapshots,
            health,
            quarantine,
            config,
            applied,
            shortage,
            end,
            checkpoints,
            alone,
            synced,
            heard: watch::Sender::new(None),
            changing: Arc::new(Semaphore::new(1)),
            building: Arc::new(Semaphore::new(1)),
            is_ready,
        };
        if node.config.is_quarantined {
            node.quarantine();
        }
        node.settle().await?;
        Ok(node)
    }

    /// Bootstraps a single-node cluster. Does nothing if this node already is one.
    ///
    /// # Errors
    /// [`Error::OtherMembership`] if the node belongs to another cluster; [`Error::Poisoned`],
    /// [`Error::Shutdown`].
    pub async fn initialize_single(&self) -> Result<(), Error> {
        let address = Address { peer: self.config.address.clone() };
        let members = BTreeMap::from([(self.config.node_id, address)]);
        match self.raft.initialize(members).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                match self.is_alone().await? {
                    true => Ok(()),
                    false => Err(Error::OtherMembership),
                }
            }
            Err(RaftError::APIError(
                InitializeError::NotInMembers(_) | InitializeError::InvalidMembership(_),
            )) => Err(Error::OtherMembership),
            Err(RaftError::Fatal(fatal)) => Err(self.stopped_error(&fatal)),
        }
    }

    /// Bootstraps a single-node cluster, unless this node already belongs to any cluster.
    ///
    /// # Errors
    /// [`Error::Poisoned`], [`Error::Shutdown`].
    pub async fn initialize_if_new(&self) -> Result<(), Error> {
        match self.initialize_single().await {
            Err(Error::OtherMembership) => Ok(()),
            done => done,
        }
    }

    /// Returns this node's peer address.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.config.address
    }

    /// Waits until a leader is known and every write that may have been acknowledged before this
    /// start is applied. Serve no reads before that: they could be older than earlier reads.
    ///
    /// # Errors
    /// [`Error::Poisoned`] or [`Error::Shutdown`].
    pub async fn wait_ready(&self) -> Result<(), Error> {
        let led = |metrics: &RaftMetrics<TypeConfig>| metrics.current_leader.is_some();
        let wait = self.raft.wait(None);
        let led = self.unless_failed(wait.metrics(led, "a leader is known")).await?;
        led.map_err(|_stopping| self.why_stopped())?;
        let recovered = self.unless_failed(self.raft.wait_for_recovery(None)).await?;
        let metrics = recovered.map_err(|_stopping| self.why_stopped())?;
        self.wait_applied(LogIndex(metrics.last_applied.map_or(0, |id| id.index))).await?;
        self.is_ready.store(true, Ordering::SeqCst);
        Ok(())
    }

    /// Proposes a command and waits until it is applied here.
    ///
    /// # Errors
    /// Nothing was proposed: [`Error::NotACommand`], [`Error::NotLeader`], [`Error::Unavailable`],
    /// [`Error::Poisoned`], [`Error::Shutdown`]. The outcome is unknown, for example after this
    /// node lost leadership: [`Error::Ambiguous`].
    pub async fn propose(&self, entry: Entry) -> Result<Response, Error> {
        self.propose_if(entry, None).await
    }

    /// Like [`RaftNode::propose`], but only if `leadership` is still current. Otherwise nothing is
    /// proposed, and the error is [`Error::NotLeader`] or [`Error::Unavailable`].
    ///
    /// # Errors
    /// As [`RaftNode::propose`].
    pub async fn propose_under(
        &self,
        leadership: &Leadership,
        entry: Entry,
    ) -> Result<Response, Error> {
        self.propose_if(entry, Some(leadership)).await
    }

    async fn propose_if(
        &self,
        entry: Entry,
        under: Option<&Leadership>,
    ) -> Result<Response, Error> {
        let frame = match entry.kind() {
            EntryKind::Command => Frame::command(entry),
            EntryKind::Blank | EntryKind::Membership => return Err(Error::NotACommand),
        };
        self.check_running()?;
        self.check_trusted()?;
        let write = async {
            let leads = || self.look(|metrics| metrics.state.is_leader());
            let (responder, awaited) = PendingResponse::new(leads);
            let write = self.raft.write(frame).responder(responder);
            let write = match under {
                Some(Leadership(leader)) => write.with_leader(*leader),
                None => write,
            };
            // Whatever stopped openraft, the entry may already be on a disk.
            write.await.map_err(|_fatal| Error::Ambiguous)?;
            let answer = std::pin::pin!(awaited.answer());
            match select(answer, std::pin::pin!(self.leads_no_more())).await {
                Either::Left((answer, _)) => answer.ok_or(Error::Ambiguous),
                Either::Right(_) => Err(Error::Ambiguous),
            }
        };
        let written = self.unless_failed(write).await;
        match written.map_err(|_fault| Error::Ambiguous)?? {
            Ok(written) => {
                // The caller's earlier read is linearizable only if this holds.
                let is_under = under.is_none_or(|under| written.log_id.leader_id == under.0);
                invariant!("INV-C3", is_under, "an entry is committed under another leadership");
                let response = written.data.expect("a command's entry has an answer");
                Ok(response)
            }
            Err(ClientWriteError::ForwardToLeader(forward)) => Err(not_leader(forward)),
            // In these cases the entry may be on a disk.
            Err(
                ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_),
            ) => Err(Error::Ambiguous),
        }
    }

    /// Returns this node's leadership, once it has applied an entry of its own term.
    ///
    /// If this node is still the leader, it has then applied every write acknowledged anywhere
    /// before this call. It may have been deposed without knowing. A local read is linearizable if
    /// an entry proposed afterwards under this leadership commits, because then no other leader can
    /// have acknowledged a write before that entry.
    #[must_use]
    pub fn leadership(&self) -> Option<Leadership> {
        self.look(|metrics| {
            let vote = &metrics.vote;
            let is_own = vote.committed && vote.leader_id.node_id == metrics.id;
            let applied = metrics.last_applied.as_ref().map(|applied| applied.leader_id);
            let own = (is_own && metrics.state.is_leader()).then_some(vote.leader_id);
            own.filter(|own| applied == Some(*own)).map(Leadership)
        })
    }

    /// Returns a read index: a read at it sees every write acknowledged anywhere before this call.
    /// The entries up to it are applied here.
    ///
    /// # Errors
    /// [`Error::NotLeader`], [`Error::Unavailable`], [`Error::Poisoned`], [`Error::Shutdown`].
    pub async fn read_index(&self) -> Result<LogIndex, Error> {
        self.check_trusted()?;
        if self.is_ready.load(Ordering::SeqCst) && self.alone.is_sure() {
            self.check_running()?;
            return Ok(self.applied.borrow().index);
        }
        if is_awake("stale-local-read") {
            return Ok(self.applied.borrow().index);
        }
        let is_leased = is_awake("lease-read");
        let policy = if is_leased { ReadPolicy::LeaseRead } else { ReadPolicy::ReadIndex };
        // A leader that is deposed and removed before its first entry commits never applies it.
        let read = std::pin::pin!(self.raft.ensure_linearizable(policy));
        let replaced = std::pin::pin!(self.leads_no_more());
        let Either::Left((read, _)) = self.unless_failed(select(read, replaced)).await? else {
            self.check_running()?;
            return Err(Error::Unavailable);
        };
        match read {
            Ok(read) => {
                let index = LogIndex(read.log_id().index);
                self.wait_applied(index).await?;
                Ok(index)
            }
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(not_leader(forward))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(Error::Unavailable)
            }
            Err(RaftError::Fatal(fatal)) => Err(self.stopped_error(&fatal)),
        }
    }

    /// Returns a watch on the applied index and digest.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<AppliedState> {
        self.applied.clone()
    }

    /// Returns why apply is paused, if the disk has no space for the metadata. Apply resumes
    /// automatically when there is space.
    #[must_use]
    pub fn waits_for_room(&self) -> Option<Arc<str>> {
        self.shortage.reason()
    }

    /// Returns whether an entry is synced on this node's disk.
    #[must_use]
    pub fn has_synced(&self, index: LogIndex) -> bool {
        self.synced.has(index.0)
    }

    /// Waits until an entry is applied here.
    ///
    /// # Errors
    /// [`Error::Poisoned`] or [`Error::Shutdown`] if it never will be.
    pub async fn wait_applied(&self, index: LogIndex) -> Result<(), Error> {
        let mut applied = self.applied.clone();
        match self.unless_failed(applied.wait_for(|state| index <= state.index)).await? {
            Ok(_) => Ok(()),
            Err(_closed) => Err(self.why_stopped()),
        }
    }

    /// Returns the node's status.
    #[must_use]
    pub fn status(&self) -> Status {
        let status = self.look(Status::new);
        // Read afterwards, so that a status that shows a stopped node also shows the cause.
        Status { fault: self.health.fault(), ..status }
    }

    pub(crate) fn metrics(&self) -> RaftMetrics<TypeConfig> {
        self.look(RaftMetrics::clone)
    }

    /// Reads openraft's metrics without cloning them. Every write calls this.
    pub(crate) fn look<T>(&self, at: impl FnOnce(&RaftMetrics<TypeConfig>) -> T) -> T {
        use openraft::async_runtime::watch::WatchReceiver;
        at(&self.raft.metrics().borrow_watched())
    }

    pub(crate) fn check_running(&self) -> Result<(), Error> {
        if let Some(fault) = self.health.fault() {
            return Err(Error::Poisoned { fault });
        }
        match self.look(|metrics| metrics.running_state.clone()) {
            Ok(()) => Ok(()),
            Err(fatal) => Err(self.stopped_error(&fatal)),
        }
    }

    /// Waits for an openraft call, or for a fault that openraft may never notice.
    pub(crate) async fn unless_failed<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        let (work, failed) = (std::pin::pin!(work), std::pin::pin!(self.health.failed()));
        // Poll the fault first, so that no openraft call starts after it.
        match select(failed, work).await {
            Either::Left((fault, _)) => Err(Error::Poisoned { fault }),
            Either::Right((done, _)) => Ok(done),
        }
    }

    pub(crate) fn poison(&self, fault: Fault) -> Error {
        Error::Poisoned { fault: self.health.record(fault) }
    }

    /// Converts the reason why openraft stopped.
    pub(crate) fn stopped_error(&self, fatal: &Fatal<TypeConfig>) -> Error {
        match fatal {
            Fatal::Stopped => match self.health.fault() {
                Some(fault) => Error::Poisoned { fault },
                None => Error::Shutdown,
            },
            // Recorded, unless it follows from a fault of ours, which is then reported instead.
            Fatal::StorageError(_) | Fatal::Panicked => self.poison(consensus(fatal)),
        }
    }

    pub(crate) fn why_stopped(&self) -> Error {
        match &self.metrics().running_state {
            Err(fatal) => self.stopped_error(fatal),
            Ok(()) => self.stopped_error(&Fatal::Stopped),
        }
    }

    /// Returns the vote that openraft holds now. Its metrics can lag behind.
    pub(crate) async fn current_vote(&self) -> Result<Vote, Error> {
        let vote = self.unless_failed(self.raft.with_raft_state(|state| *state.vote_ref())).await?;
        vote.map_err(|fatal| self.stopped_error(&fatal))
    }

    async fn is_alone(&self) -> Result<bool, Error> {
        let node = self.config.node_id;
        let known = self.alone.clone();
        let alone = self.raft.with_raft_state(move |state| {
            let membership = state.membership_state.effective().membership();
            known.note(node, membership);
            membership.voter_ids().eq([node])
        });
        alone.await.map_err(|fatal| self.stopped_error(&fatal))
    }

    /// Waits until openraft's metrics reflect the log, then enables elections. A single voter
    /// starts one at once, because no other node could win it.
    async fn settle(&self) -> Result<(), Error> {
        let log = self.wal.state(STREAM).map_err(|error| self.poison(Fault::Log(error)))?;
        let end = log.end().map(|position| position.index);
        let shown = move |metrics: &RaftMetrics<TypeConfig>| end <= metrics.last_log_index;
        let wait = self.raft.wait(None);
        let shown = self.unless_failed(wait.metrics(shown, "the log is known")).await?;
        shown.map_err(|_stopping| self.why_stopped())?;
        if self.is_alone().await? && !self.quarantine.is_set() {
            let elected = self.raft.trigger().elect(false).await;
            elected.map_err(|fatal| self.stopped_error(&fatal))?;
        }
        self.raft.runtime_config().elect(!self.quarantine.is_set());
        Ok(())
    }
}

fn consensus(fatal: &Fatal<TypeConfig>) -> Fault {
    Fault::Consensus { reason: fatal.to_string().into_boxed_str() }
}

pub(crate) fn not_leader(forward: ForwardToLeader<TypeConfig>) -> Error {
    match (forward.leader_id, forward.leader_node) {
        (Some(node), Some(address)) => {
            Error::NotLeader { hint: LeaderHint { node, address: address.peer } }
        }
        (Some(_), None) | (None, _) => Error::Unavailable,
    }
}

#[cfg(test)]
mod tests;
