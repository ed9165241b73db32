//! Tracks whether this node is the only voter. If it is, it has applied every acknowledged write,
//! and a linearizable read needs no quorum round.
//!
//! openraft's metrics are not used for this: they can lag behind the point from which another node
//! can be elected. INV-C1: a second voter is recorded before the entry that adds it reaches the
//! log, and so before any other node can learn of it. After that, the node does not count as the
//! only voter again until it restarts.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use crate::type_config::Membership;

/// The state only increases, starting from unknown (zero).
const ALONE: u8 = 1;
const WITH_OTHERS: u8 = 2;

/// Whether other voters are known to exist. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct SingleVoter(Arc<AtomicU8>);

impl SingleVoter {
    /// Records a membership that is in the log, or is about to be.
    pub(crate) fn note(&self, node: u64, membership: &Membership) {
        if membership.voter_ids().next().is_none() {
            return;
        }
        let known = if membership.voter_ids().eq([node]) { ALONE } else { WITH_OTHERS };
        self.0.fetch_max(known, Ordering::SeqCst);
    }

    /// Returns whether this node is certainly the only voter.
    pub(crate) fn is_sure(&self) -> bool {
        self.0.load(Ordering::SeqCst) == ALONE
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::type_config::Address;

    fn membership(configs: &[&[u64]], learners: &[u64]) -> Membership {
        let configs: Vec<BTreeSet<u64>> =
            configs.iter().map(|voters| voters.iter().copied().collect()).collect();
        let nodes = configs.iter().flatten().chain(learners);
        let nodes: BTreeMap<u64, Address> = nodes.map(|id| (*id, Address::default())).collect();
        Membership::new(configs, nodes).expect("a membership")
    }

    #[test]
    fn a_second_voter_is_never_forgotten() {
        let alone = SingleVoter::default();
        alone.note(1, &Membership::default());
        assert!(!alone.is_sure(), "nothing is known");
        alone.note(1, &membership(&[&[1]], &[2, 3]));
        assert!(alone.is_sure(), "learners do not vote");
        alone.note(1, &membership(&[&[1], &[1, 2, 3]], &[]));
        assert!(!alone.is_sure(), "on the way to three");
        alone.note(1, &membership(&[&[1]], &[]));
        assert!(!alone.is_sure(), "the others may still act by what they knew");
        let other = SingleVoter::default();
        other.note(1, &membership(&[&[2]], &[1]));
        assert!(!other.is_sure(), "a learner decides nothing");
        other.note(1, &membership(&[&[1]], &[]));
        assert!(!other.is_sure());
    }
}
