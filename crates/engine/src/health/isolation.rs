//! Members that cannot reach what others can: the leader, or a shared bucket.
//!
//! Such a member is not ready, gets no part of others' queries, and does not stay the leader. What
//! no member reaches isolates none, because moving the work would not help.

use std::collections::BTreeSet;

use super::report::Report;
use super::{Alarm, AlarmKind, HealthChecker};
use crate::health::members::CLUSTER_STATUS;

impl HealthChecker {
    pub(super) fn unreachable_leader_alarm(&self) -> Option<Alarm> {
        let leader = self.membership.unreachable_leader()?;
        let message = format!("it hears the leader, node {leader}, but cannot connect to it");
        Some(
            Alarm::new(AlarmKind::NoQuorum, self.node_object(), message, CLUSTER_STATUS).blocking(),
        )
    }

    /// Transfers leadership if a majority of the voters cannot connect to this node.
    pub(super) async fn step_down_if_unreachable(&self) {
        if !self.cx.leads() {
            return;
        }
        let (own, voters) = (self.cx.node_id(), self.cx.raft.status().voters);
        let mut cut_off = self.members_where(|report| report.unreachable_leader == Some(own));
        cut_off.retain(|node| voters.contains(node));
        if voters.len() < 2 * cut_off.len() {
            tracing::warn!("a majority of the voters cannot connect to this leader");
            self.membership.step_down_for_one_of(&cut_off).await;
        }
    }

    /// Returns whether another member reaches a bucket.
    pub(super) fn is_reached_elsewhere(&self, bucket: &str) -> bool {
        !self.members_where(|report| report.buckets.reached.contains(bucket)).is_empty()
    }

    /// Transfers leadership to a voter that reaches more buckets than these. Leadership cannot
    /// circle, because each transfer enlarges the set.
    pub(super) async fn step_down_for_buckets(&self, reached: &BTreeSet<String>) {
        let better = self.members_where(|Report { buckets, .. }| {
            reached.len() < buckets.reached.len() && reached.is_subset(&buckets.reached)
        });
        if self.cx.leads() && !better.is_empty() {
            tracing::warn!("this leader cannot reach a bucket that other members reach");
            self.membership.step_down_for_one_of(&better).await;
        }
    }

    fn members_where(&self, holds: impl Fn(&Report) -> bool) -> Vec<u64> {
        let reports = self.peer_status.reports().into_iter();
        reports.filter(|(_, it)| holds(&Report::of(it))).map(|(node, _)| node).collect()
    }
}
