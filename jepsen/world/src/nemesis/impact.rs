//! The impact of a half-broken fault: which members can serve while it is in place.
//!
//! It follows from the fault alone, never from what the nodes report.

use std::time::Duration;

use super::{links, majority};
use crate::fault::Installed;
use crate::limits;
use crate::mode::{Family, Mode};
use crate::world::{NodeId, World};

/// What a fault leaves of a cluster. For a member in neither list, it depends on the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Impact {
    /// The members that can serve under any leader that a majority reaches.
    pub able: Vec<NodeId>,
    /// The members that can serve under no such leader.
    pub unable: Vec<NodeId>,
    /// The member whose clock is wrong.
    pub outlier: Option<NodeId>,
    /// How long the cluster may take to adapt to the fault, and to its end.
    pub settling: Duration,
}

impl World {
    /// Returns the impact of a fault, if it is [half-broken](Mode::is_half_broken).
    #[must_use]
    pub fn impact(&self, installed: &Installed) -> Option<Impact> {
        impact(installed.mode, &installed.nodes, &self.node_ids(), self.store.is_some())
    }
}

/// `targets` are the nodes of the fault. For a partition that is all of them, the leader first.
fn impact(mode: Mode, targets: &[NodeId], all: &[NodeId], has_bucket: bool) -> Option<Impact> {
    let (first, rest) = targets.split_first().filter(|_| mode.is_half_broken())?;
    let others: Vec<NodeId> = all.iter().copied().filter(|node| node != first).collect();
    let (able, unable) = match (mode, mode.family()) {
        (Mode::PartitionBridge, _) => (rest.iter().take(1).copied().collect(), Vec::new()),
        (Mode::PartitionRing, _) => (Vec::new(), Vec::new()),
        (Mode::PartitionPartial, _) => {
            let (connected, isolated) = links::partial_sides(rest);
            debug_assert_eq!(connected.len(), majority(all.len()));
            (connected.to_vec(), isolated.to_vec())
        }
        // S3 refuses a request that was signed by a wrong clock.
        (_, Family::Clock) if has_bucket => (others, Vec::new()),
        (_, Family::Clock) => (all.to_vec(), Vec::new()),
        _ => (others, vec![*first]),
    };
    let outlier = (mode.family() == Family::Clock).then_some(*first);
    let loses_bucket = has_bucket && mode.family() != Family::Partition;
    let settling = if loses_bucket { limits::BUCKET_SETTLING } else { limits::SETTLING };
    Some(Impact { able, unable, outlier, settling })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_half_broken_fault_names_the_members_that_can_and_cannot_serve() {
        let all = [1, 2, 3, 4, 5].map(NodeId);
        let check = |mode, targets: &[u8], has_bucket, able: &[u8], unable: &[u8]| {
            let nodes = |ids: &[u8]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
            let found = impact(mode, &nodes(targets), &all, has_bucket).expect("half-broken");
            assert_eq!((found.able, found.unable), (nodes(able), nodes(unable)), "{mode}");
        };
        let cast = [3, 5, 1, 2, 4];
        check(Mode::PartitionLeaderInbound, &cast, true, &[1, 2, 4, 5], &[3]);
        check(Mode::PartitionOnewayOut, &cast, true, &[1, 2, 4, 5], &[3]);
        check(Mode::PartitionPartial, &cast, true, &[5, 1, 2], &[4]);
        check(Mode::PartitionBridge, &cast, true, &[5], &[]);
        check(Mode::BucketFollower, &[2], true, &[1, 3, 4, 5], &[2]);
        check(Mode::ClockLeaderDaysAhead, &[2], false, &[1, 2, 3, 4, 5], &[]);
        check(Mode::ClockLeaderDaysAhead, &[2], true, &[1, 3, 4, 5], &[]);
        assert_eq!(impact(Mode::KillLeader, &all, &all, true), None);
    }
}
