//! Members that cannot reach what others can: the leader, or a shared bucket.
//!
//! Such a member is not ready, gets no part of others' queries, and does not stay the leader. What
//! no member reaches isolates none, because moving the work would not help.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::catalog;
use alluvium_types::bucket_of;

use super::incidents::cause_of;
use super::report::Report;
use super::{Alarm, AlarmKind, HealthChecker};
use crate::health::members::CLUSTER_STATUS;

impl HealthChecker {
    pub(super) fn unreachable_leader_alarm(&self) -> Option<Alarm> {
        let leader = self.membership.unreachable_leader()?;
        let message = format!("it hears the leader, node {leader}, but cannot connect to it");
        let alarm = Alarm::new(AlarmKind::NoQuorum, self.node_object(), message, CLUSTER_STATUS);
        let cause = cause_of(AlarmKind::NoQuorum, &format!("leader {leader}"));
        Some(Alarm { cause, ..alarm.blocking() })
    }

    /// Transfers leadership if a majority of the voters cannot connect to this node.
    pub(super) async fn step_down_if_unreachable(&self) {
        if !self.cx.leads() {
            return;
        }
        let (own, voters) = (self.cx.node_id(), self.cx.raft.status().voters);
        let mut cut_off = self.members_where(|report| report.unreachable_leader == Some(own));
        cut_off.retain(|node| voters.contains(node));
        // A voter that this node cannot poll counts too, if it is connected to one of those.
        let has_witness = |node: &u64| {
            let witnesses = self.members_where(|report| report.connected.contains(node));
            witnesses.iter().any(|witness| cut_off.contains(witness))
        };
        let silent = voters.iter().filter(|it| **it != own && !self.peer_status.responds(**it));
        if voters.len() < 2 * (cut_off.len() + silent.filter(|it| has_witness(it)).count()) {
            tracing::warn!("a majority of the voters cannot connect to this leader");
            self.membership.step_down_for_one_of(&cut_off).await;
        }
    }

    /// Returns how many other voters reach each bucket.
    pub(super) fn reached_elsewhere(&self) -> BTreeMap<String, usize> {
        let (voters, mut counts) = (self.cx.raft.status().voters, BTreeMap::new());
        for (_, report) in self.peer_status.reports().iter().filter(|it| voters.contains(it.0)) {
            for bucket in Report::of(report).buckets.reached {
                *counts.entry(bucket).or_default() += 1;
            }
        }
        counts
    }

    /// Returns whether clients should avoid this node for lack of a bucket that `reached_by` other
    /// voters reach. A majority must remain for them, and the bucket must have a table.
    pub(super) fn blocks_readiness(&self, bucket: &str, reached_by: usize) -> bool {
        let tables = catalog::stored(self.cx.view()).unwrap_or_default();
        self.cx.raft.status().voters.len() < 2 * reached_by
            && tables.iter().any(|it| !it.dropped && bucket_of(&it.bucket) == bucket)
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

    pub(super) fn members_where(&self, holds: impl Fn(&Report) -> bool) -> Vec<u64> {
        let reports = self.peer_status.reports().into_iter();
        reports.filter(|(_, it)| holds(&Report::of(it))).map(|(node, _)| node).collect()
    }
}
