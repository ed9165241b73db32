//! Leadership transfer without a command: at shutdown, in quarantine, when the leader's disk is
//! full or slow, and when it is isolated.
//!
//! Every write waits for the leader's disk. One slow measurement does not count, because a busy
//! machine is slow now and then.

use std::time::Duration;

use alluvium_raft::{Error as RaftError, Role};
use alluvium_types::{CommandKind, LogIndex};

use crate::api::Member;
use crate::cluster::membership::{Membership, SILENT_MAX, TRANSFER_MAX};
use crate::error::error_chain;

/// How many heartbeats long a leader that stops waits until a voter has answered it.
const FIRST_ANSWER_MAX: u32 = 5;
/// Between two looks at who has answered.
const POLL_EVERY: Duration = Duration::from_millis(10);

/// How often it is looked.
const EVERY: Duration = Duration::from_millis(500);
/// Looks in a row at which the disk was behind, before it counts as slow.
const SLOW_POLLS: u32 = 3;

/// Which voters may take over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target<'a> {
    Any,
    /// Otherwise members with full disks would pass the leadership around forever.
    Writable,
    /// The same, among these nodes.
    OneOf(&'a [u64]),
}

/// How far this node's disk is behind what a majority has synced.
#[derive(Debug, Default)]
pub struct Lag {
    committed: LogIndex,
    slow_polls: u32,
}

impl Lag {
    /// Says whether the disk is slow: again and again it lacked what was committed at the look before.
    pub fn poll(&mut self, committed: LogIndex, is_synced: impl Fn(LogIndex) -> bool) -> bool {
        let before = std::mem::replace(&mut self.committed, committed);
        self.slow_polls = if is_synced(before) { 0 } else { self.slow_polls.saturating_add(1) };
        SLOW_POLLS <= self.slow_polls
    }
}

impl Membership {
    /// Hands the leadership to the voter that lacks least, so that nobody waits for an election.
    pub(crate) async fn step_down(&self) {
        self.step_down_for(Target::Any).await;
    }

    /// As [`Self::step_down`], if one of `nodes` can take over.
    pub(crate) async fn step_down_for_one_of(&self, nodes: &[u64]) {
        self.step_down_for(Target::OneOf(nodes)).await;
    }

    /// As [`Self::step_down`], if a voter without a fault of its own can take over.
    pub(crate) async fn step_down_for_fit_voter(&self) {
        self.step_down_for(Target::Writable).await;
    }

    async fn step_down_for(&self, target: Target<'_>) {
        if self.cx.is_single_node() || self.cx.raft.settle_role().await.is_err() || !self.cx.leads()
        {
            // A node that stopped on a fault must end at once, and can hand over nothing.
            return;
        }
        let own = self.cx.node_id();
        if !self.cx.members().iter().any(|member| member.node == own && member.votes) {
            // It was removed: the others have elected another leader, or do so now.
            return;
        }
        let Some(next) = self.transfer_target(target).await else { return };
        let within = self.cx.heartbeats(TRANSFER_MAX);
        match self.cx.raft.transfer_leader(next.node, within).await {
            Ok(()) => tracing::info!(to = next.node, "transferred leadership"),
            Err(RaftError::NotLeader { hint }) => {
                tracing::info!(
                    to = hint.node,
                    "another voter was elected during the leadership transfer"
                );
            }
            Err(error) => {
                tracing::warn!(
                    error = error_chain(&error),
                    "leadership transfer failed; an election will follow"
                );
            }
        }
    }

    /// Says whether a member is in quarantine, as far as it tells within so many heartbeats. It takes entries like any other, and would not take over.
    pub(super) async fn is_in_quarantine(&self, member: &Member, within: u32) -> bool {
        let Some(peers) = self.cx.peers.as_ref().filter(|_| member.node != self.cx.node_id())
        else {
            return self.cx.raft.is_quarantined();
        };
        peers.is_quarantined(&member.peer(), self.cx.heartbeats(within)).await
    }

    /// Returns the voter that answers, is believed and lacks least. One that leads since just now has heard of nobody yet, and waits
    /// for the first answer, within the time that a dead voter would be silent.
    async fn transfer_target(&self, target: Target<'_>) -> Option<Member> {
        let own = self.cx.node_id();
        let silent_max = self.cx.heartbeats(SILENT_MAX);
        let patience = u64::try_from(self.cx.heartbeats(FIRST_ANSWER_MAX).as_nanos());
        let until = self.cx.clock.monotonic_ns().saturating_add(patience.unwrap_or(u64::MAX));
        loop {
            let answers =
                |other: &Member| other.silent_for.is_some_and(|silent| silent < silent_max);
            let others =
                self.cx.members().into_iter().filter(|other| other.votes && other.node != own);
            let mut answering: Vec<Member> = others.filter(answers).collect();
            answering.sort_by_key(|other| other.behind);
            for other in answering {
                let (peers, within) =
                    (self.cx.peers.as_ref()?, self.cx.heartbeats(FIRST_ANSWER_MAX));
                if matches!(target, Target::OneOf(nodes) if !nodes.contains(&other.node)) {
                    continue;
                }
                if target != Target::Any && peers.refuses_writes(&other.peer(), within).await {
                    continue;
                }
                if !self.is_in_quarantine(&other, FIRST_ANSWER_MAX).await {
                    return Some(other);
                }
            }
            if until <= self.cx.clock.monotonic_ns() || !self.cx.leads() {
                return None;
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Transfers leadership while the disk is full, or slower than those of a majority.
    pub(crate) async fn watch_disk(&self) {
        let mut lag = Lag::default();
        while !self.cx.is_stopping() {
            let status = self.cx.raft.status();
            if status.role == Role::Leader {
                let is_slow = lag.poll(status.committed, |index| self.cx.raft.has_synced(index));
                self.proposer.backpressure().note_slow(is_slow);
                if self.cx.raft.waits_for_room().is_some() {
                    self.step_down().await;
                } else if is_slow
                    || self.proposer.backpressure().check(CommandKind::Append).is_err()
                {
                    self.step_down_for_fit_voter().await;
                }
            } else {
                // A follower may lack entries because they have not come yet, and nobody waits for its disk.
                lag = Lag::default();
                self.proposer.backpressure().note_slow(false);
            }
            self.cx.lifecycle.until_stopped(tokio::time::sleep(EVERY)).await;
        }
    }
}
