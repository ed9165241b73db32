//! The alarms about the cluster: quorum, quarantine, lag and format versions.
//!
//! A background task polls the other members, so that a health check never waits for the network.
//! No alarm about another member makes this node unready.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use alluvium_peer::MemberReport;
use alluvium_raft::{AppliedState, Progress};
use alluvium_types::LogIndex;
use alluvium_types::codec::FORMAT_VERSION;
use futures::future::join_all;

use super::probes::Probes;
use super::report::Report;
use crate::api::Member;
use crate::health::HealthChecker;
use crate::health::alarm::{Alarm, AlarmKind, Voters, grouped};
use crate::health::resources::Resources;

/// The pause between two polls of the other members, and the timeout of one.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// Missed heartbeats after which a member counts as not responding.
const SILENT_HEARTBEATS_MAX: u32 = 30;
/// Log entries that a member may be behind the leader.
const BEHIND_ENTRIES_MAX: u64 = 10_000;

pub(super) const CLUSTER_STATUS: &str = "alluvium cluster status";
const REINSTALL: &str = "alluvium cluster reinstall";

/// The result of the last poll of the other members.
#[derive(Debug, Default)]
pub(crate) struct PeerStatus(Mutex<Poll>);

#[derive(Debug, Default, Clone)]
struct Poll {
    /// Replication progress as the leader reported it. Empty if it did not respond.
    progress: Vec<Progress>,
    /// The voters that reported being in quarantine.
    quarantined: BTreeSet<u64>,
    /// The report of each member that responded, learners included.
    reports: BTreeMap<u64, MemberReport>,
    /// The buckets that each of those cannot reach.
    unreachable: BTreeMap<u64, BTreeSet<String>>,
}

/// A member of the cluster, with what it last reported about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberStatus {
    /// The member, with its replication progress if the leader reported it.
    pub member: Member,
    /// `None` if it did not respond to this node's last poll.
    pub state: Option<MemberState>,
}

/// What a member reports about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberState {
    /// Whether it is in quarantine.
    pub is_quarantined: bool,
    /// The newest format version that its binary supports.
    pub format: u16,
    /// The index of its newest checkpoint, and its state digest there.
    pub checkpoint: Option<(LogIndex, String)>,
    /// `None` if its version reports none.
    pub resources: Option<Resources>,
}

impl PeerStatus {
    /// Returns whether a member responded to the last poll.
    pub(crate) fn responds(&self, node: u64) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).reports.contains_key(&node)
    }

    /// Returns whether a member cannot reach a bucket that this node reaches.
    pub(crate) fn lacks_bucket(&self, node: u64, own: &Probes) -> bool {
        let poll = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        poll.unreachable.get(&node).into_iter().flatten().any(|it| !own.is_unreachable(it))
    }

    pub(super) fn reports(&self) -> BTreeMap<u64, MemberReport> {
        self.last().reports
    }

    fn last(&self) -> Poll {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl HealthChecker {
    /// Polls the other members and this node's alarms for as long as it is awaited.
    pub(crate) async fn poll_members(&self) {
        tokio::join!(self.poll_peers(), self.track_incidents());
    }

    async fn poll_peers(&self) {
        let Some(peers) = &self.cx.peers else { return };
        loop {
            // Other members transfer leadership only to one that does not report this.
            let is_unfit = self.write_alarm().is_some()
                || self.probes.is_isolated()
                || self.cx.clock.is_unfit();
            self.proposer.backpressure().note_refuses_writes(is_unfit);
            self.publish_report();
            let others = self.cx.other_members();
            let leader = others.iter().find(|member| member.leads).map(Member::peer);
            let progress = async { peers.progress(leader.as_ref()?).await.ok() };
            let reports = others.iter().map(|member| async move {
                Some((member.node, peers.poll(&member.peer(), POLL_EVERY).await?))
            });
            let (progress, reports) = tokio::join!(progress, join_all(reports));
            let reports: BTreeMap<u64, MemberReport> = reports.into_iter().flatten().collect();
            let voters = others.iter().filter(|member| member.votes).map(|member| member.node);
            let is_quarantined = |node: &u64| reports.get(node).is_some_and(|it| it.is_quarantined);
            let quarantined = voters.filter(is_quarantined).collect();
            let progress = progress.unwrap_or_default();
            let unreachable = reports
                .iter()
                .map(|(node, it)| (*node, Report::of(it).buckets.unreachable))
                .collect();
            let poll = Poll { progress, quarantined, reports, unreachable };
            *self.peer_status.0.lock().unwrap_or_else(PoisonError::into_inner) = poll;
            self.step_down_if_unreachable().await;
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Returns the members as of the last poll.
    pub(crate) fn member_statuses(&self) -> Vec<MemberStatus> {
        let Poll { progress, reports, .. } = self.peer_status.last();
        let state =
            |is_quarantined, format, checkpoint: Option<AppliedState>, resources| MemberState {
                resources,
                is_quarantined,
                format,
                checkpoint: checkpoint.map(|at| (at.index, at.digest.to_string())),
            };
        let raft = &self.cx.raft;
        // A single node has nothing to compare, and so no checkpoints.
        let own = match self.cx.is_single_node() {
            true => Some(*raft.applied().borrow()),
            false => *raft.checkpoint().borrow(),
        };
        let status = |member: Member| MemberStatus {
            state: match member.node == self.cx.node_id() {
                true => Some(state(raft.is_quarantined(), FORMAT_VERSION, own, self.resources())),
                false => reports.get(&member.node).map(|it| {
                    state(it.is_quarantined, it.format, it.checkpoint, Report::of(it).resources)
                }),
            },
            member,
        };
        self.membership
            .shown(self.cx.members_with(&raft.progress().unwrap_or(progress)))
            .into_iter()
            .map(status)
            .collect()
    }

    /// Returns the alarms about this node's own place in the cluster. Each makes it unready.
    pub(super) fn membership_alarms(&self) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        let mut raise = |kind, object: String, message: &str, command: &str| {
            alarms.push(Alarm::new(kind, object, message, command).blocking());
        };
        if let Some(reason) = self.digest_checker.quarantine() {
            let message = format!("in quarantine: {reason}");
            raise(AlarmKind::Quarantine, self.node_object(), &message, REINSTALL);
        }
        if !self.membership.has_leader() {
            let message = "no leader with a majority is known";
            raise(AlarmKind::NoQuorum, "cluster".to_owned(), message, CLUSTER_STATUS);
        }
        if !self.cx.lifecycle.has_caught_up() {
            let message = "it has not applied everything that was acknowledged yet";
            raise(AlarmKind::LaggingMember, self.node_object(), message, CLUSTER_STATUS);
        }
        if self.proposer.backpressure().is_slow() {
            let message = "its log disk is slower than those of a majority of the voters";
            raise(AlarmKind::LaggingMember, self.node_object(), message, CLUSTER_STATUS);
        }
        alarms
    }

    /// Returns the alarms about what the members report of each other.
    pub(super) fn peer_alarms(&self) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        let mut raise = |kind, node: u64, message: String, command: &str| {
            alarms.push(Alarm::new(kind, format!("node {node}"), message, command));
        };
        for node in self.peer_status.last().quarantined {
            let message = "it is in quarantine and neither votes nor serves clients".to_owned();
            raise(AlarmKind::Quarantine, node, message, &self.command_at(node, REINSTALL));
        }
        for follower in self.followers().unwrap_or_default() {
            let message = match follower.silent_for {
                None => "it has not responded to the current leader".to_owned(),
                Some(silent) if !self.responds(&follower) => {
                    format!("it has not responded to the leader for {} s", silent.as_secs())
                }
                Some(_) if BEHIND_ENTRIES_MAX < follower.behind => {
                    format!("it is {} log entries behind the leader", grouped(follower.behind))
                }
                Some(_) => continue,
            };
            raise(AlarmKind::LaggingMember, follower.node, message, CLUSTER_STATUS);
        }
        for (node, format) in self.proposer.outdated_members() {
            let message = format!(
                "it supports format {format}, and this node {FORMAT_VERSION}; upgrade its binary"
            );
            raise(
                AlarmKind::FormatMismatch,
                node,
                message,
                &self.command_at(node, "alluvium status"),
            );
        }
        if let Some(index) = self.digest_checker.undecided_at() {
            let message = format!(
                "replicas differ at index {index}, and too few respond to decide which is correct"
            );
            alarms.push(Alarm::new(AlarmKind::Corruption, "cluster", message, CLUSTER_STATUS));
        }
        alarms
    }

    pub(super) fn voters(&self) -> Voters {
        let voters = self.cx.raft.status().voters;
        let responding = self.followers().map(|followers| {
            let quarantined = self.peer_status.last().quarantined;
            let is_out = |voter: u64| {
                quarantined.contains(&voter)
                    || (voter == self.cx.node_id() && self.digest_checker.quarantine().is_some())
                    || followers.iter().any(|other| other.node == voter && !self.responds(other))
            };
            voters.iter().filter(|voter| !is_out(**voter)).count()
        });
        Voters { total: voters.len(), responding }
    }

    /// Returns a command that must be run against another member.
    pub(super) fn command_at(&self, node: u64, command: &str) -> String {
        format!(
            "{command} --connect {}",
            self.membership.client_url(node).as_deref().unwrap_or("URL")
        )
    }

    /// Returns the replication progress of every member but the leader, if it is known.
    fn followers(&self) -> Option<Vec<Progress>> {
        let polled = || {
            let progress = self.peer_status.last().progress;
            (!progress.is_empty()).then_some(progress)
        };
        let mut progress = self.cx.raft.progress().or_else(polled)?;
        let leader = self.cx.raft.status().leader?;
        progress.retain(|member| member.node != leader);
        Some(progress)
    }

    fn responds(&self, follower: &Progress) -> bool {
        let limit = self.cx.heartbeats(SILENT_HEARTBEATS_MAX);
        follower.silent_for.is_some_and(|silent| silent < limit)
    }
}
