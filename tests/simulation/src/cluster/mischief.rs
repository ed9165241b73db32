//! The faults of a run, and what an operator does meanwhile.
//!
//! All are survivable: a disk keeps what it synced, and is corrupted only as `rot.rs` describes.
//! Each fault has its own seed, so that leaving one out does not change the following ones.

use std::collections::BTreeSet;
use std::time::Duration;

use alluvium_state_machine::MetaStore as _;
use alluvium_stdx::Prng;
use alluvium_types::LogIndex;

use super::clients::Wish;
use super::{Cluster, Event, Phase};
use crate::plan::{Mischief, Network};

/// How long a fault lasts at most, in microseconds.
const LASTS_US: u64 = 3_000_000;
/// How long a leader is left alone: longer than the others need to elect another one.
const ALONE: Duration = Duration::from_secs(2);

impl Cluster {
    /// Begins with faults, and with clients.
    pub(super) fn begin_chaos(&mut self) {
        self.enter(Phase::Chaos);
        self.network = self.plan.network;
        self.begin_with_earlier_program();
        self.within(self.plan.pause_ms * 1_000, Event::Mischief);
        for client in 0..self.clients.len() {
            self.within(50_000, Event::Begin(client));
        }
        self.begin_lake();
    }

    /// Ends all faults. What they have broken stays broken until the nodes repair it.
    pub(super) fn begin_calm(&mut self) {
        self.enter(Phase::Calm);
        self.network = Network::CALM;
        self.cuts.clear();
        self.firewall.clear();
        self.wishes.clear();
        for machine in self.machines.values_mut() {
            machine.slowness = 1;
            machine.steps_left = None;
            if let Some(life) = &machine.life {
                self.world.resume(life.process);
            }
        }
        let nodes: Vec<u64> = self.machines.keys().copied().collect();
        for id in nodes {
            self.free_disks(id);
            self.steady_clock(id);
            self.upgrade(id);
            // What rots in a node that runs is found when it is read: here, at its next start.
            if self.machines.get(&id).is_some_and(|machine| machine.had.is_some()) {
                self.cut_power(id);
            }
        }
        for client in 0..self.clients.len() {
            self.within(50_000, Event::Begin(client));
        }
        self.calm_lake();
    }

    pub(super) fn restore_disk(&mut self, id: u64) {
        if let Some(machine) = self.machines.get_mut(&id) {
            machine.slowness = 1;
        }
    }

    pub(super) fn do_mischief(&mut self) {
        if self.phase != Phase::Chaos {
            return;
        }
        self.within(self.plan.pause_ms * 1_000, Event::Mischief);
        self.faults += 1;
        if self.plan.skipped.contains(&self.faults) {
            return;
        }
        let mut prng = Prng::from_seed(self.plan.seed.rotate_left(17) ^ self.faults);
        let Some(kind) = prng.pick(&self.plan.mischief).copied() else { return };
        let nodes: Vec<u64> = self.wanted.iter().copied().collect();
        let mut any = || *prng.pick(&nodes).expect("some are wanted");
        let (id, other) = (any(), any());
        self.trace.count(self.world.now(), kind.name(), [self.faults, id, other]);
        let lasts = Duration::from_micros(prng.below(LASTS_US));
        if self.inject(kind, id, other, lasts, &mut prng) {
            self.trace.inject(kind.name());
        }
    }

    /// Makes a fault; says whether there was something to harm.
    fn inject(
        &mut self,
        kind: Mischief,
        id: u64,
        other: u64,
        lasts: Duration,
        prng: &mut Prng,
    ) -> bool {
        match kind {
            Mischief::PowerCut => self.cut_power(id),
            Mischief::Blackout => self.cut_all_power(),
            Mischief::TornWrite => self.tear_write(id, prng),
            Mischief::DiskError => self.fail_any(id, prng),
            Mischief::WriteError => self.fail_write(id, prng),
            Mischief::SyncError => self.fail_sync(id, prng),
            Mischief::ReadError => self.fail_read(id, prng),
            Mischief::FullLog => self.fill_log(id, lasts, prng),
            Mischief::FullStore => self.fill_store(id, lasts),
            Mischief::SlowDisk => self.slow_disk(id, lasts),
            Mischief::Rot => self.rot_two(id, other, prng),
            Mischief::LiveRot => self.rot_live(id, prng),
            Mischief::SnapshotRot => self.rot_snapshot_and_cut_power(id, prng),
            Mischief::Pause => self.pause(id, lasts),
            Mischief::Kill => self.end_within_steps(id, prng),
            Mischief::Restart => self.restart(id),
            Mischief::Outage => self.take_away(id, prng),
            Mischief::Partition => self.divide(lasts, prng),
            Mischief::OneWay => self.cut(BTreeSet::from([(id, other)]), lasts),
            Mischief::Ring => self.form_ring(lasts),
            Mischief::ClockJump => self.jump_clock(id, prng),
            Mischief::ClockDrift => self.drift_clock(id, lasts, prng),
            Mischief::Snapshot => self.snapshot(id),
            Mischief::Flush => self.flush(id),
            Mischief::Transfer => self.transfer(id, other),
            Mischief::HandOver => {
                self.leader_id().is_some_and(|leader| self.transfer(leader, other))
            }
            Mischief::Replace => self.replace(id),
            Mischief::Add => self.add(),
            Mischief::Remove => self.remove(id),
            Mischief::RemoveLeader => self.leader_id().is_some_and(|leader| self.remove(leader)),
            Mischief::Recreate => self.wish(Wish::Drop),
            Mischief::Upload => self.wish(Wish::upload(prng)),
            Mischief::Burst => self.burst(prng),
            Mischief::LoneLeader => self.leave_leader_alone(),
            Mischief::Estrange => self.estrange(id, other, prng),
            Mischief::Forge => self.forge(id, prng),
            Mischief::StoreRot => self.rot_store(id, prng),
            Mischief::LiveSnapshotRot => self.rot_snapshot(id, prng),
            Mischief::Scrub => self.scrub(id),
            Mischief::Upgrade => self.change_program(id, prng),
            Mischief::Alarm => self.raise_alarm(prng),
            Mischief::LyingSync => self.begin_to_lie(id, lasts),
            Mischief::LostDisk => self.lose_disk(id),
            Mischief::RotEverywhere => self.rot_everywhere(prng),
        }
    }

    fn rot_two(&mut self, id: u64, other: u64, prng: &mut Prng) -> bool {
        let is_damaged = self.rot(id, prng);
        // Most spots of a disk hold nothing that is needed: several tries make two damaged logs at once.
        (0..self.plan.second_rots).fold(is_damaged, |any, _| self.rot(other, prng) | any)
    }

    fn cut_all_power(&mut self) -> bool {
        let nodes: Vec<u64> = self.wanted.iter().copied().collect();
        nodes.into_iter().fold(false, |any, id| self.cut_power(id) | any)
    }

    fn flush(&self, id: u64) -> bool {
        let store = &self.machines.get(&id).expect("machines stay").store;
        store.flush().expect("a store in memory has no faults").is_some()
    }

    pub(super) fn pause(&mut self, id: u64, lasts: Duration) -> bool {
        let machine = self.machines.get(&id).expect("machines stay");
        let Some(process) = machine.life.as_ref().map(|life| life.process) else { return false };
        self.world.pause(process);
        self.after(lasts, Event::Resume(process));
        true
    }

    /// Divides the nodes in two.
    fn divide(&mut self, lasts: Duration, prng: &mut Prng) -> bool {
        let side = self.wanted.iter().copied().filter(|_| prng.one_in(2)).collect();
        self.cut(self.between(&side), lasts)
    }

    /// Cuts the one that leads off from all others, and has its clock go slow: it goes on to believe that it leads.
    fn leave_leader_alone(&mut self) -> bool {
        let Some(leader) = self.leader_id() else { return false };
        self.slow_clock(leader, ALONE);
        self.alone = Some(leader);
        self.cut(self.between(&BTreeSet::from([leader])), ALONE)
    }

    /// Leaves each node its two neighbors in a ring; of three, the one in the middle reaches both others.
    fn form_ring(&mut self, lasts: Duration) -> bool {
        let nodes: Vec<u64> = self.wanted.iter().copied().collect();
        let count = nodes.len();
        let are_near = |a: usize, b: usize| {
            let apart = a.abs_diff(b);
            apart <= 1 || (count > 3 && apart == count - 1)
        };
        let places = || nodes.iter().enumerate();
        let pairs = places().flat_map(|from| places().map(move |to| (from, to)));
        let far = pairs.filter(|((a, _), (b, _))| !are_near(*a, *b));
        let ways = far.map(|((_, from), (_, to))| (*from, *to)).collect();
        self.cut(ways, lasts)
    }

    /// Returns the ways between some nodes and the others.
    fn between(&self, side: &BTreeSet<u64>) -> BTreeSet<(u64, u64)> {
        let all = || self.machines.keys().copied();
        let pairs = all().flat_map(|from| all().map(move |to| (from, to)));
        pairs.filter(|(from, to)| side.contains(from) != side.contains(to)).collect()
    }

    fn cut(&mut self, ways: BTreeSet<(u64, u64)>, lasts: Duration) -> bool {
        let is_cut = ways.iter().any(|(from, to)| from != to);
        self.cuts.insert(self.faults, ways);
        self.after(lasts, Event::Heal(self.faults));
        is_cut
    }

    pub(super) fn snapshot(&mut self, id: u64) -> bool {
        if self.lake.is_some() {
            // With data files the product says what the log may lose.
            return self.fill_log_of(id);
        }
        let machine = self.machines.get(&id).expect("machines stay");
        let Some((process, node)) = machine.serving() else { return false };
        // A node that ends meanwhile says so elsewhere.
        self.world.spawn(process, async move {
            drop(node.trigger_snapshot().await);
            drop(node.purge(LogIndex::MAX).await);
        });
        true
    }

    /// Does what the peer port does when the leader's address refuses connections. Half of the time the leader lives.
    fn raise_alarm(&mut self, prng: &mut Prng) -> bool {
        let Some(leader) = self.leader_id() else { return false };
        if prng.one_in(2) {
            self.cut_power(leader);
        }
        let others = self.wanted.iter().filter(|id| **id != leader && !prng.one_in(4));
        let others: Vec<_> = others.filter_map(|id| self.machines.get(id)?.serving()).collect();
        let is_raised = !others.is_empty();
        for (process, node) in others {
            self.world.spawn(process, async move { drop(node.replace_leader(leader).await) });
        }
        is_raised
    }

    /// Tells a node to hand over; says whether it leads.
    fn transfer(&mut self, id: u64, to: u64) -> bool {
        let leads = self.leader_id() == Some(id);
        let machine = self.machines.get(&id).expect("machines stay");
        let Some((process, node)) = machine.serving() else { return false };
        self.world.spawn(process, async move {
            drop(node.transfer_leader(to, Duration::from_secs(1)).await);
        });
        leads && id != to
    }
}
