//! Membership changes and leadership transfer. Only the leader performs them.
//!
//! A node joins as a learner and is promoted when it has caught up. openraft changes the voters in
//! one entry if the old and new majorities always overlap, and otherwise uses joint consensus. The
//! caller decides who may join. A node ID has one address: adding another address under a member's
//! ID is rejected.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, select};
use openraft::async_runtime::Instant as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, RaftMetrics};
use tokio::sync::SemaphorePermit;

use alluvium_types::LogIndex;

use crate::encoding::decode_kept_membership;
use crate::error::{Error, Fault, MembershipFault};
use crate::limits;
use crate::node::{RaftNode, not_leader};
use crate::status::committed;
use crate::type_config::{Address, Membership, TypeConfig};

/// A member's replication progress, as the leader knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The member.
    pub node: u64,
    /// Entries of the leader's log that it is not known to have.
    pub behind: u64,
    /// The last committed entry that it is known to have synced. No leader ever truncates it.
    pub committed: Option<LogIndex>,
    /// The time since its last response, or `None` if it never responded.
    pub silent_for: Option<Duration>,
}

type ChangeError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

impl RaftNode {
    /// Returns the effective membership: the newest that this node knows, committed or not.
    #[must_use]
    pub fn membership(&self) -> Membership {
        self.look(|metrics| metrics.membership_config.membership().clone())
    }

    /// Adds a learner under an ID that was never used, and returns the ID. Without an ID, the next
    /// free one is used.
    ///
    /// Adding the same address again changes nothing as long as the learner has not responded.
    /// After that it is rejected, because a new data directory could lack entries that it
    /// acknowledged.
    ///
    /// # Errors
    /// [`Error::Membership`] if the ID has another address, or the cluster is full; as
    /// [`RaftNode::propose`].
    pub async fn add_learner(&self, node: Option<u64>, address: &str) -> Result<u64, Error> {
        if limits::ADDRESS_BYTES_MAX < address.len() {
            return Err(Error::Config { reason: "the peer address is too long" });
        }
        self.check_leads()?;
        let membership = self.membership();
        let ids_used = self.ids_used(&membership)?;
        let owner = membership.nodes().find(|(_, known)| known.peer == address).map(|(id, _)| *id);
        let node = match (node, owner) {
            // A retry after a lost response. The learner has not acknowledged any entry yet.
            (wanted, Some(owner))
                if wanted.is_none_or(|wanted| wanted == owner) && self.is_unheard(owner) =>
            {
                return Ok(owner);
            }
            (_, Some(node)) => {
                return Err(refused(MembershipFault::Taken { node, address: address.to_owned() }));
            }
            (Some(node), None) => node,
            (None, None) => ids_used + 1,
        };
        if let Some(known) = membership.get_node(&node) {
            let address = known.peer.clone();
            return Err(refused(MembershipFault::Taken { node, address }));
        }
        if node <= ids_used {
            return Err(refused(MembershipFault::Used { node, next: ids_used + 1 }));
        }
        if limits::NODES_MAX <= membership.nodes().count() {
            return Err(refused(MembershipFault::Full));
        }
        let address = Address { peer: address.to_owned() };
        let _turn = self.turn()?;
        self.wait_leader_commit().await?;
        self.outcome(self.raft.add_learner(node, address, false)).await.map(|_| node)
    }

    /// Returns whether a member is a learner that has acknowledged nothing to this leader, so that
    /// another data directory can safely take its ID. A voter's ID is never reassigned.
    fn is_unheard(&self, node: u64) -> bool {
        let metrics = self.metrics();
        let is_learner =
            metrics.membership_config.membership().non_write_voter_ids().any(|id| id == node);
        let replicated = metrics.replication.as_ref().and_then(|nodes| nodes.get(&node));
        is_learner && replicated.is_none_or(Option::is_none)
    }

    /// Returns the highest node ID ever used.
    fn ids_used(&self, newest: &Membership) -> Result<u64, Error> {
        let kept = decode_kept_membership(&self.store.raft().membership)
            .map_err(|source| self.poison(Fault::StoredMembership { source }))?;
        Ok(newest.nodes().map(|(id, _)| *id).fold(kept.ids_used, u64::max))
    }

    /// Changes a member's address. It may be the former address of another member that has moved:
    /// a node rejects requests that are meant for another.
    ///
    /// # Errors
    /// [`Error::Membership`] if the node is unknown; as [`RaftNode::propose`].
    pub async fn set_address(&self, node: u64, address: &str) -> Result<(), Error> {
        if limits::ADDRESS_BYTES_MAX < address.len() {
            return Err(Error::Config { reason: "the peer address is too long" });
        }
        match self.membership().get_node(&node) {
            None => return Err(refused(MembershipFault::Unknown { node })),
            Some(known) if known.peer == address => return Ok(()),
            Some(_) => {}
        }
        let address = Address { peer: address.to_owned() };
        self.change(ChangeMembers::SetNodes([(node, address)].into())).await
    }

    /// Promotes learners that have caught up to voters.
    ///
    /// # Errors
    /// [`Error::Membership`] if a node is unknown or lags; as [`RaftNode::propose`].
    pub async fn promote(&self, nodes: &[u64]) -> Result<(), Error> {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        for &node in nodes {
            if membership.get_node(&node).is_none() {
                return Err(refused(MembershipFault::Unknown { node }));
            }
            let behind = behind(&metrics, node);
            // Only the leader has these metrics. On another node, openraft names the leader.
            if metrics.replication.is_some() && limits::PROMOTE_LAG_MAX < behind {
                return Err(refused(MembershipFault::Lags { node, behind }));
            }
        }
        let nodes: BTreeSet<u64> = nodes.iter().copied().collect();
        let voters = membership.voter_ids().chain(nodes.iter().copied()).collect();
        self.check_majority(voters).await?;
        self.change(ChangeMembers::AddVoterIds(nodes)).await
    }

    /// Removes nodes, whether running or not. The last voter cannot be removed.
    ///
    /// # Errors
    /// [`Error::Membership`] if a node is unknown or no voter would be left; as
    /// [`RaftNode::propose`].
    pub async fn remove(&self, nodes: &[u64]) -> Result<(), Error> {
        let membership = self.membership();
        if let Some(&node) = nodes.iter().find(|node| membership.get_node(node).is_none()) {
            return Err(refused(MembershipFault::Unknown { node }));
        }
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        if voters.iter().all(|voter| nodes.contains(voter)) {
            return Err(refused(MembershipFault::LastVoter));
        }
        self.check_majority(voters.iter().copied().filter(|id| !nodes.contains(id)).collect())
            .await?;
        let (voters, learners): (BTreeSet<u64>, BTreeSet<u64>) =
            nodes.iter().partition(|node| voters.contains(node));
        let is_split = !voters.is_empty() && !learners.is_empty();
        if !learners.is_empty() {
            self.change(ChangeMembers::RemoveNodes(learners)).await?;
        }
        if voters.is_empty() {
            return Ok(());
        }
        // Voters go last: this node may be one of them, and could make no further change.
        match self.change(ChangeMembers::RemoveVoters(voters)).await {
            // The learners are already removed.
            Err(Error::NotLeader { .. } | Error::Unavailable) if is_split => Err(Error::Ambiguous),
            // A leader that removes itself may get no response, but can still see the result.
            Err(Error::Ambiguous) if self.look(|metrics| are_gone(metrics, nodes)) => Ok(()),
            removed => removed,
        }
    }

    /// Rejects a voter set without a majority that responds to this leader. The change would take
    /// effect at once, and could be neither committed nor reverted. A new leader waits for
    /// responses.
    async fn check_majority(&self, voters: BTreeSet<u64>) -> Result<(), Error> {
        let own = self.metrics().id;
        let silent_max = Duration::from_millis(
            self.config.timings.heartbeat_ms.saturating_mul(limits::SILENT_HEARTBEATS_MAX),
        );
        let silent = |metrics: &RaftMetrics<TypeConfig>| -> Vec<u64> {
            let heard = |node: &u64| metrics.heartbeat.as_ref()?.get(node).copied()?;
            let answers = |node: &u64| {
                *node == own || heard(node).is_some_and(|at| at.elapsed() < silent_max)
            };
            voters.iter().copied().filter(|node| !answers(node)).collect()
        };
        let has_majority = |metrics: &RaftMetrics<TypeConfig>| {
            metrics.current_leader != Some(own) || silent(metrics).len() < voters.len().div_ceil(2)
        };
        let wait = self.raft.wait(Some(silent_max));
        let waited = self.unless_failed(wait.metrics(has_majority, "a majority answers")).await?;
        match waited {
            // Only the leader has these metrics. On another node, openraft names the leader.
            Ok(_) => Ok(()),
            Err(_elapsed) => {
                self.check_running()?;
                Err(refused(MembershipFault::NoMajority { silent: self.look(silent) }))
            }
        }
    }

    /// Completes a joint-consensus change that was interrupted between its two steps. Until then, a
    /// quorum needs a majority of both the old and the new voters. Does nothing if the membership
    /// is not joint, this node is not the leader, or a change is in progress.
    ///
    /// # Errors
    /// As [`RaftNode::propose`].
    pub async fn settle_voters(&self) -> Result<(), Error> {
        let is_between = 1 < self.membership().get_joint_config().len();
        if !is_between || self.check_leads().is_err() {
            return Ok(());
        }
        match self.change(ChangeMembers::AddVoterIds(BTreeSet::new())).await {
            Err(Error::Membership { fault: MembershipFault::InProgress }) => Ok(()),
            settled => settled,
        }
    }

    /// Waits until this node's reported role is as recent as openraft's state. The metrics lag
    /// briefly after an election, and other nodes may already know the result.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn settle_role(&self) -> Result<(), Error> {
        self.check_running()?;
        let known = self.raft.with_raft_state(|state| {
            let vote = state.vote_ref();
            (vote.leader_id.term, vote.committed)
        });
        let (term, is_won) = known.await.map_err(|fatal| self.stopped_error(&fatal))?;
        let shown = move |metrics: &RaftMetrics<TypeConfig>| {
            let is_told = !is_won || metrics.current_leader.is_some();
            term < metrics.current_term || term == metrics.current_term && is_told
        };
        let wait = self.raft.wait(None);
        let shown = self.unless_failed(wait.metrics(shown, "the role is told")).await?;
        shown.map(drop).map_err(|_stopping| self.why_stopped())
    }

    /// Transfers leadership to another voter, and waits until it is the leader. The request is
    /// repeated while this node is the leader: openraft sends it once, rejects writes from then on,
    /// and campaigns again after an election timeout.
    ///
    /// # Errors
    /// [`Error::NotLeader`], also if a different voter was elected; [`Error::Membership`] if the
    /// target is not a voter; [`Error::Ambiguous`] on timeout: the transfer may still happen.
    pub async fn transfer_leader(&self, to: u64, within: Duration) -> Result<(), Error> {
        self.check_leads()?;
        if !self.membership().voter_ids().any(|voter| voter == to) {
            return Err(refused(MembershipFault::NoVote { node: to }));
        }
        let own = self.metrics().id;
        if to == own {
            // openraft would reject writes until it is reelected, for a transfer that does nothing.
            return Ok(());
        }
        let again = Duration::from_millis(self.config.timings.election_max_ms);
        let mut left = within;
        while !left.is_zero() {
            let triggered = self.raft.trigger().transfer_leader(to).await;
            triggered.map_err(|fatal| self.stopped_error(&fatal))?;
            let moved = move |metrics: &RaftMetrics<TypeConfig>| {
                metrics.current_leader.is_some_and(|leader| leader != own)
            };
            let wait = self.raft.wait(Some(left.min(again)));
            let moved = self.unless_failed(wait.metrics(moved, "the leadership moved")).await?;
            match moved.ok().and_then(|metrics| metrics.current_leader) {
                Some(leader) if leader == to => return Ok(()),
                Some(other) => return Err(self.led_by(other)),
                None => left = left.saturating_sub(again),
            }
        }
        Err(Error::Ambiguous)
    }

    /// Returns the time since a quorum last responded, if this node is the leader and not the only
    /// voter.
    #[must_use]
    pub fn quorum_silent_for(&self) -> Option<Duration> {
        self.look(|metrics| {
            let is_leader = metrics.current_leader == Some(metrics.id);
            let voters = metrics.membership_config.membership().voter_ids().count();
            let acked = metrics.last_quorum_acked.filter(|_| is_leader && 1 < voters);
            acked.map(|at| at.elapsed())
        })
    }

    /// Returns each member's replication progress, or `None` if this node is not the leader.
    #[must_use]
    pub fn progress(&self) -> Option<Vec<Progress>> {
        let metrics = self.metrics();
        let heard = |node: u64| metrics.heartbeat.as_ref()?.get(&node).copied()?;
        let nodes = metrics.replication.as_ref()?.keys().copied();
        let progress = |node| Progress {
            node,
            behind: behind(&metrics, node).min(metrics.last_log_index.unwrap_or(0)),
            committed: kept_by(&metrics, node),
            silent_for: heard(node).map(|at| at.elapsed()),
        };
        Some(nodes.map(progress).collect())
    }

    async fn change(&self, change: ChangeMembers<u64, Address>) -> Result<(), Error> {
        self.check_leads()?;
        let _turn = self.turn()?;
        self.wait_leader_commit().await?;
        match self.outcome(self.raft.change_membership(change, false)).await {
            // Leadership may have been lost between the two steps.
            Err(Error::NotLeader { .. } | Error::Unavailable) => Err(Error::Ambiguous),
            changed => changed.map(drop),
        }
    }

    /// Waits for the outcome of a change. A removed leader may never learn it after stepping down,
    /// and openraft then waits forever. If its successor completed the change, it does not even
    /// know that it was removed.
    async fn outcome<T>(
        &self,
        change: impl Future<Output = Result<T, ChangeError>>,
    ) -> Result<T, Error> {
        let is_out =
            |metrics: &RaftMetrics<TypeConfig>| !metrics.state.is_leader() && !is_member(metrics);
        let wait = self.raft.wait(None);
        let (change, out) = (pin!(change), pin!(wait.metrics(is_out, "this node was removed")));
        let replaced = pin!(self.leads_no_more());
        match self.unless_failed(select(change, select(out, replaced))).await {
            Ok(Either::Left((changed, _))) => changed.map_err(|error| self.change_error(error)),
            Ok(Either::Right(_)) | Err(_) => Err(Error::Ambiguous),
        }
    }

    /// Waits until this node has committed an entry of its own term, or is no longer the leader.
    /// openraft rejects membership changes until then, and logs that as an error.
    async fn wait_leader_commit(&self) -> Result<(), Error> {
        let is_settled = |metrics: &RaftMetrics<TypeConfig>| {
            let committed_by = metrics.local_committed.as_ref().map(|id| id.leader_id);
            !metrics.state.is_leader() || committed_by == Some(metrics.vote.leader_id)
        };
        let wait = self.raft.wait(Some(limits::LEADER_COMMIT_MAX));
        let waited = self.unless_failed(wait.metrics(is_settled, "the leader committed")).await?;
        self.check_running()?;
        waited.map(drop).map_err(|_elapsed| Error::Unavailable)
    }

    /// Allows one change at a time. openraft also rejects a second one, but logs that as an error.
    ///
    /// A removed leader stays leader briefly, until it has transferred leadership, and leaves
    /// changes to its successor. openraft would accept them, and each would postpone the transfer.
    fn turn(&self) -> Result<SemaphorePermit<'_>, Error> {
        let turn = self.changing.try_acquire();
        let turn = turn.map_err(|_taken| refused(MembershipFault::InProgress))?;
        // The metrics now include the previous change, which has ended.
        if self.look(is_member) { Ok(turn) } else { Err(Error::Unavailable) }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other refusals are told in openraft's words"
    )]
    fn change_error(&self, error: ChangeError) -> Error {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => not_leader(forward),
            RaftError::APIError(ClientWriteError::ChangeMembershipError(refusal)) => {
                match refusal {
                    ChangeMembershipError::InProgress(_) => refused(MembershipFault::InProgress),
                    ChangeMembershipError::UncommittedLeaderLog(_) => Error::Unavailable,
                    ChangeMembershipError::EmptyMembership(_) => {
                        refused(MembershipFault::LastVoter)
                    }
                    other => refused(MembershipFault::Refused {
                        reason: other.to_string().into_boxed_str(),
                    }),
                }
            }
            RaftError::APIError(
                ClientWriteError::LogEntryDiscarded(_) | ClientWriteError::PreconditionFailed(_),
            )
            | RaftError::Fatal(_) => Error::Ambiguous,
        }
    }

    /// openraft also rejects a change on a non-leader, but logs that as an error.
    fn check_leads(&self) -> Result<(), Error> {
        self.check_running()?;
        let metrics = self.metrics();
        match metrics.current_leader {
            Some(leader) if leader == metrics.id => Ok(()),
            Some(leader) => Err(self.led_by(leader)),
            None => Err(Error::Unavailable),
        }
    }

    fn led_by(&self, leader: u64) -> Error {
        match self.membership().get_node(&leader) {
            Some(address) => Error::NotLeader {
                hint: crate::error::LeaderHint { node: leader, address: address.peer.clone() },
            },
            None => Error::Unavailable,
        }
    }
}

fn refused(fault: MembershipFault) -> Error {
    Error::Membership { fault }
}

fn is_member(metrics: &RaftMetrics<TypeConfig>) -> bool {
    metrics.membership_config.membership().get_node(&metrics.id).is_some()
}

/// Returns whether nodes are certainly removed: the effective membership is committed and does not
/// contain them.
fn are_gone(metrics: &RaftMetrics<TypeConfig>, nodes: &[u64]) -> bool {
    let newest = &metrics.membership_config;
    let is_committed =
        newest.log_id().as_ref().is_some_and(|id| LogIndex(id.index) <= committed(metrics));
    is_committed && nodes.iter().all(|node| newest.membership().get_node(node).is_none())
}

fn behind(metrics: &RaftMetrics<TypeConfig>, node: u64) -> u64 {
    let last = LogIndex(metrics.last_log_index.unwrap_or(0));
    match matched(metrics, node) {
        Some(matched) => last.0.saturating_sub(matched.0),
        None => last.0.saturating_add(1),
    }
}

/// Limited to the committed index: a deposed leader that does not know it yet may report entries
/// that its successor has truncated, but those are never committed.
fn kept_by(metrics: &RaftMetrics<TypeConfig>, node: u64) -> Option<LogIndex> {
    matched(metrics, node).map(|matched| matched.min(committed(metrics)))
}

fn matched(metrics: &RaftMetrics<TypeConfig>, node: u64) -> Option<LogIndex> {
    let replicated = metrics.replication.as_ref()?.get(&node)?.as_ref()?;
    Some(LogIndex(replicated.index))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use crate::encoding::log_id_of;
    use crate::type_config::StoredMembership;

    #[test]
    fn nodes_are_gone_once_a_membership_without_them_is_committed() {
        let at = |index| log_id_of(index, 0);
        let members = |ids: &[u64]| {
            let nodes: BTreeMap<u64, Address> =
                ids.iter().map(|id| (*id, Address { peer: format!("node-{id}:1") })).collect();
            let voters: BTreeSet<u64> = ids.iter().copied().collect();
            let membership = Membership::new(vec![voters], nodes).expect("it is one");
            Arc::new(StoredMembership::new(Some(at(7)), membership))
        };
        let mut metrics = RaftMetrics::<TypeConfig>::new_initial(2);
        metrics.local_committed = Some(at(6));
        metrics.membership_config = members(&[1]);
        assert!(!are_gone(&metrics, &[2, 3]), "it could be taken back");
        metrics.local_committed = Some(at(7));
        assert!(are_gone(&metrics, &[2, 3]));
        assert!(!are_gone(&metrics, &[1, 2]), "one of them is a member");
        metrics.membership_config = members(&[1, 2]);
        assert!(!are_gone(&metrics, &[2, 3]), "one of them is a member");
    }

    #[test]
    fn what_a_leader_has_not_committed_is_not_held_against_a_member() {
        let at = |index| log_id_of(index, 0);
        let mut metrics = RaftMetrics::<TypeConfig>::new_initial(1);
        let check = |metrics: &RaftMetrics<TypeConfig>, expected: Option<u64>| {
            assert_eq!(kept_by(metrics, 2), expected.map(LogIndex));
        };
        check(&metrics, None);
        metrics.replication = Some(BTreeMap::from([(2, Some(at(100)))]));
        metrics.local_committed = Some(at(90));
        check(&metrics, Some(90));
        metrics.local_committed = Some(at(120));
        check(&metrics, Some(100));
    }
}
