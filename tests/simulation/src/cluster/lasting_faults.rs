//! The injection of faults that last until the run has checked its progress.

use std::collections::BTreeSet;
use std::time::Duration;

use alluvium_stdx::Prng;

use super::Cluster;
use crate::lasting::Lasting;

/// The length of a stall in heartbeats: longer than the leader's lease of 5, and with the interval
/// before it shorter than the 7.5 after which a follower campaigns.
const STALL_HEARTBEATS: u64 = 6;

type Links = BTreeSet<(u64, u64)>;

impl Cluster {
    pub(super) fn begin_lasting(&mut self, fault: Lasting) {
        let mut prng = Prng::from_seed(self.plan.seed ^ 0x6c61_7374);
        let leader = self.leader_id().expect("it has just attested a file, without any fault");
        self.trace.inject(fault.name());
        let cut = match fault {
            Lasting::MinorityLeader => self.around_minority_leader(leader, &mut prng),
            Lasting::Partial => {
                let links = self.some_links(leader, &mut prng);
                links.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).collect()
            }
            Lasting::OneWay => self.one_way_links(leader, &mut prng),
            Lasting::ClockJump => {
                self.jump_clock(leader, &mut prng);
                Links::new()
            }
            Lasting::Firewall => {
                self.firewall = self.one_way_links(leader, &mut prng);
                Links::new()
            }
            Lasting::LeaderWithoutBucket | Lasting::FollowerWithoutBucket => {
                let leads = fault == Lasting::LeaderWithoutBucket;
                let ids = self.wanted.iter().copied().filter(|id| (*id == leader) == leads);
                self.deny_bucket(prng.pick(&Vec::from_iter(ids)).copied());
                Links::new()
            }
            Lasting::Stalls => Links::new(),
        };
        for (from, to) in cut.union(&self.firewall) {
            self.trace.note(self.world.now(), "cut", [*from, *to, leader]);
        }
        // No other fault has this number.
        self.cuts.insert(0, cut);
    }

    /// Repeats a fault that does not last by itself: stalls the leader, its followers, or all.
    pub(super) fn repeat_lasting(&mut self, fault: Lasting) {
        if fault != Lasting::Stalls {
            return;
        }
        let lasts = Duration::from_millis(STALL_HEARTBEATS * self.plan.timings.heartbeat_ms);
        let (leader, spared) = (self.leader_id(), self.prng.below(3));
        for id in self.wanted.clone() {
            if spared != u64::from(Some(id) == leader) {
                self.pause(id, lasts);
            }
        }
    }

    /// Returns whether a member has its bucket, and can call another.
    pub(super) fn works_with(&self, from: u64, to: u64) -> bool {
        !self.is_cut(from, to) && !self.firewall.contains(&(from, to)) && self.has_bucket(from)
    }

    fn links(&self) -> impl Iterator<Item = (u64, u64)> {
        let pairs = self.wanted.iter().flat_map(|a| self.wanted.iter().map(move |b| (*a, *b)));
        pairs.filter(|(a, b)| a != b)
    }

    fn around_minority_leader(&self, leader: u64, prng: &mut Prng) -> Links {
        let mut others: Vec<u64> = self.wanted.iter().copied().filter(|id| *id != leader).collect();
        let reached = *prng.pick(&others).expect("there are four");
        others.retain(|id| *id != reached);
        let isolated = *prng.pick(&others).expect("there are three");
        let is_cut = |ends: [u64; 2]| {
            ends.contains(&isolated) || (ends.contains(&leader) && !ends.contains(&reached))
        };
        self.links().filter(|(a, b)| is_cut([*a, *b])).collect()
    }

    /// Picks links, those of the leader more often.
    fn some_links(&self, leader: u64, prng: &mut Prng) -> Links {
        let odds = |ends: [u64; 2]| if ends.contains(&leader) { 3 } else { 8 };
        self.links().filter(|(a, b)| prng.one_in(odds([*a, *b]))).collect()
    }

    /// Picks links, or takes all that go to the leader.
    fn one_way_links(&self, leader: u64, prng: &mut Prng) -> Links {
        match prng.one_in(3) {
            true => self.links().filter(|(_, to)| *to == leader).collect(),
            false => self.some_links(leader, prng),
        }
    }
}
