//! Cluster membership: listing the members, and adding, promoting and removing them through the
//! leader.
//!
//! The facade checks the client's privileges.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_peer::Change;
use alluvium_raft::{Error as RaftError, MembershipFault};
use bytes::Bytes;
use tokio::sync::watch;

use crate::api::Member;
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::files::inventory::FileInventory;
use crate::log::proposer::Proposer;

/// Between two tries of a node to take its place in the cluster.
const JOIN_RETRY: Duration = Duration::from_millis(200);
/// How long a change that the leader took may take to show here.
const JOIN_SETTLES: Duration = Duration::from_secs(1);
/// A member that was silent for more heartbeats is not handed the leadership: it may be dead.
pub(super) const SILENT_MAX: u32 = 10;
/// How many heartbeats long a leader tries to hand over.
pub(super) const TRANSFER_MAX: u32 = 20;

/// Where clients reach the members, as they told. Written by calls of peers; held for a map operation only.
#[derive(Debug, Default)]
pub(crate) struct ClientUrls(Mutex<BTreeMap<u64, String>>);

impl ClientUrls {
    pub(crate) fn record(&self, urls: impl IntoIterator<Item = (u64, String)>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(urls);
    }

    pub(crate) fn all(&self) -> BTreeMap<u64, String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn of(&self, node: u64) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&node).cloned()
    }
}

/// Lists and changes the members of the cluster.
#[derive(Debug)]
pub(crate) struct Membership {
    pub(crate) client_urls: Arc<ClientUrls>,
    /// What this node reports to the members that poll it.
    pub(crate) health: watch::Sender<Bytes>,
    /// Whether the leader that this node follows lacks a majority.
    pub(crate) leader_lacks_quorum: AtomicBool,
    /// The leader whose heartbeats arrive, but to which this node cannot connect.
    pub(crate) unreachable_leader: watch::Sender<Option<u64>>,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl Membership {
    pub(crate) fn members(&self) -> Vec<Member> {
        self.shown(self.cx.members())
    }

    /// Returns members as clients see them: with their URLs, and without what is not known now.
    pub(crate) fn shown(&self, mut members: Vec<Member>) -> Vec<Member> {
        let leader = self.live_leader();
        for member in &mut members {
            member.client_url = self.client_url(member.node);
            // A leader knows nothing of the log of a member that has not responded to it.
            member.behind = member.behind.filter(|_| member.leads || member.silent_for.is_some());
            member.leads = leader == Some(member.node);
        }
        members
    }

    /// Raft keeps naming a dead leader until another one is elected.
    pub(crate) fn live_leader(&self) -> Option<u64> {
        self.cx.raft.status().leader.filter(|_| self.cx.raft.hears_leader())
    }

    pub(crate) fn serves_clients_at(&self, url: String) {
        if self.cx.is_clustered() {
            self.client_urls.record([(self.cx.node_id(), url)]);
        }
    }

    pub(crate) fn client_url(&self, node: u64) -> Option<String> {
        self.client_urls.of(node)
    }

    pub(crate) async fn members_as_led(&self) -> Vec<Member> {
        self.shown(self.members_at_leader().await)
    }

    async fn members_at_leader(&self) -> Vec<Member> {
        let progress =
            async { self.cx.peers.as_ref()?.progress(&self.cx.other_leader()?).await.ok() };
        match progress.await {
            Some(progress) => self.cx.members_with(&progress),
            None => self.cx.members(),
        }
    }

    pub(crate) async fn add_learner(&self, node: Option<u64>, address: &str) -> Result<u64, Error> {
        let address = address.to_owned();
        self.change(Change::AddLearner { node, address }).await
    }

    pub(crate) async fn promote(&self, nodes: &[u64]) -> Result<(), Error> {
        self.change(Change::Promote(nodes.to_vec())).await.map(drop)
    }

    pub(crate) async fn remove(&self, nodes: &[u64]) -> Result<(), Error> {
        let is_long = |silent: Duration| self.cx.heartbeats(SILENT_MAX) <= silent;
        // The dead give no file.
        if !self.are_silent(nodes, |silent| silent.is_some_and(is_long)).await
            && let Err(error) = Box::pin(self.check_removal(nodes)).await
        {
            // After that wait, a new leader has heard of those who live.
            let has_waited = matches!(error, Error::CopyLeaves { .. });
            if !has_waited || !self.are_silent(nodes, |silent| silent.is_none_or(is_long)).await {
                return Err(error);
            }
        }
        self.change(Change::Remove(nodes.to_vec())).await.map(drop)
    }

    /// Says whether the leader tells of a long silence of each of these nodes; of one that it never heard, it tells no time.
    async fn are_silent(&self, nodes: &[u64], is_long: impl Fn(Option<Duration>) -> bool) -> bool {
        let mut silent = self.members_at_leader().await;
        silent.retain(|it| !it.leads && it.behind.is_some() && is_long(it.silent_for));
        nodes.iter().all(|node| silent.iter().any(|member| member.node == *node))
    }

    pub(crate) async fn transfer_leader(&self, to: u64) -> Result<(), Error> {
        if let Some(member) = self.cx.members().into_iter().find(|member| member.node == to)
            && self.is_in_quarantine(&member, TRANSFER_MAX).await
        {
            let fault = MembershipFault::Quarantined { node: to };
            return Err(RaftError::Membership { fault }.into());
        }
        self.change(Change::TransferTo(to)).await.map(drop)
    }

    async fn change(&self, change: Change) -> Result<u64, Error> {
        let (peers, raft) = (self.cx.peers.as_ref().ok_or(Error::NoPeerPort)?, &self.cx.raft);
        let hand_over_max = self.cx.heartbeats(TRANSFER_MAX);
        self.proposer
            .at_leader(|leader| {
                let change = change.clone();
                async move {
                    match (leader, change) {
                        (Some(leader), change) => peers.change(&leader, change).await,
                        (None, Change::Promote(nodes)) => raft.promote(&nodes).await.map(|()| 0),
                        (None, Change::Remove(nodes)) => raft.remove(&nodes).await.map(|()| 0),
                        (None, Change::TransferTo(to)) => {
                            raft.transfer_leader(to, hand_over_max).await.map(|()| 0)
                        }
                        (None, Change::AddLearner { node, address }) => {
                            raft.add_learner(node, &address).await
                        }
                        (None, Change::SetAddress { node, address }) => {
                            raft.set_address(node, &address).await.map(|()| 0)
                        }
                    }
                }
            })
            .await
    }

    /// Sees to it that the cluster knows this node's address, and that the node has a vote if it wants one.
    pub(crate) async fn join_membership(&self, learner: bool) {
        let own = self.cx.node_id();
        while !self.cx.is_stopping() {
            let member = self.cx.members().into_iter().find(|member| member.node == own);
            let address = self.cx.raft.address();
            let taken = match member {
                Some(member) if member.address != address => {
                    let address = address.to_owned();
                    self.change(Change::SetAddress { node: own, address }).await.map(drop)
                }
                Some(member) if learner || member.votes => return,
                // Before it has the files, their only copies may lie with those whose place it takes.
                // Nor while it does not see a bucket that holds files: it could write none there.
                Some(_)
                    if !self.inventory.has_all_files()
                        || !self.inventory.buckets.has_all_buckets().unwrap_or(false) =>
                {
                    Err(Error::Raft(RaftError::Unavailable))
                }
                Some(_) => self.promote(&[own]).await,
                // The membership that has this node in it has not come yet.
                None => Err(Error::Raft(RaftError::Unavailable)),
            };
            let again = match taken {
                // It shows here when the entry comes.
                Ok(()) => JOIN_SETTLES,
                Err(error) => {
                    let error = error_chain(&error);
                    tracing::debug!(error, "this node has not finished joining the cluster");
                    JOIN_RETRY
                }
            };
            self.cx.lifecycle.until_stopped(tokio::time::sleep(again)).await;
        }
    }
}
