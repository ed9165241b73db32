//! Processes that end other than by a power cut, and nodes that stay down for long.
//!
//! The disks keep their data, and every machine that is still needed runs again in the end.

use std::time::Duration;

use alluvium_simulated_runtime::Process;
use alluvium_state_machine::MetaStore as _;
use alluvium_stdx::Prng;

use super::machine::machine_of;
use super::{Cluster, Event, Note};
use crate::invariants::{Violation, hold};

/// Steps of a process after which it ends, at most.
const STEPS_MAX: u64 = 2_000;
/// How long a node is away, in milliseconds: longer than others need to let go of what it lacks.
const AWAY_MS: [u64; 2] = [1_000, 6_000];
/// Time for the others to make a snapshot.
const SNAPSHOT_TIME: Duration = Duration::from_millis(300);

impl Cluster {
    /// Has a process end after some more of its steps, also while it starts.
    ///
    /// It is counted when it happens.
    pub(super) fn end_within_steps(&mut self, id: u64, prng: &mut Prng) -> bool {
        let steps = 1 + prng.below(STEPS_MAX);
        self.machines.get_mut(&id).expect("machines stay").steps_left = Some(steps);
        false
    }

    /// Counts a step of a process, which may be its last.
    pub(super) fn count_step(&mut self, process: Process) {
        let id = machine_of(process);
        let Some(machine) = self.machines.get_mut(&id) else { return };
        let Some(left) = machine.steps_left else { return };
        machine.steps_left = left.checked_sub(1);
        if left == 0 && self.kill(id) {
            self.trace.count(self.world.now(), "killed", [id, u64::from(process.0), 0]);
            self.trace.inject("kill");
        }
    }

    /// Tells a node to end in order.
    pub(super) fn restart(&mut self, id: u64) -> bool {
        let machine = self.machines.get_mut(&id).expect("machines stay");
        let Some((process, node)) = machine.serving() else { return false };
        if machine.stopping.replace(process) == Some(process) {
            return false;
        }
        let notes = std::rc::Rc::clone(&self.notes);
        self.world.spawn(process, async move {
            let stopped = node.shutdown().await;
            notes.borrow_mut().push(Note::Stopped(process, stopped.is_ok()));
        });
        true
    }

    /// Has a node be opened anew that found its log damaged, as the engine does.
    pub(super) fn reopen(&mut self, process: Process) -> Result<(), Violation> {
        let id = machine_of(process);
        let is_damaged = self.machines.get(&id).is_some_and(|machine| machine.had.is_some());
        hold("INV-R11", is_damaged, || format!("node {id} finds damage in a log that has none"))?;
        self.trace.count(self.world.now(), "log found damaged in use", [id, 0, 0]);
        self.restart(id);
        Ok(())
    }

    /// Starts a node anew that has ended in order.
    pub(super) fn stopped(&mut self, process: Process, is_well: bool) -> Result<(), Violation> {
        let id = machine_of(process);
        if self.life(process).is_none() {
            return Ok(());
        }
        let machine = self.machines.get(&id).expect("machines stay");
        let is_durable = machine.store.durable() == machine.store.raft().applied;
        hold("INV-R16", machine.may_fail() || (is_well && is_durable), || {
            format!("node {id} was told to end, and left what it had applied behind")
        })?;
        self.kill(id);
        Ok(())
    }

    /// Takes a node away, until the others have let go of what it lacks.
    pub(super) fn take_away(&mut self, id: u64, prng: &mut Prng) -> bool {
        let [least, most] = AWAY_MS;
        let lasts = Duration::from_millis(least + prng.below(most - least));
        let is_here = !self.machines.get(&id).expect("machines stay").is_away;
        if is_here && self.cut_power(id) {
            self.machines.get_mut(&id).expect("machines stay").is_away = true;
            self.after(lasts, Event::Purge(id));
            return true;
        }
        false
    }

    /// Takes a node away, and has a new one take the place of another: who belongs to the cluster is part of what it misses.
    pub(super) fn estrange(&mut self, id: u64, other: u64, prng: &mut Prng) -> bool {
        id != other && self.is_settled && self.take_away(id, prng) && self.replace(other)
    }

    /// Has all others make snapshots and let their logs go, before a node comes back.
    pub(super) fn purge_before(&mut self, id: u64) {
        for other in self.others(id) {
            self.snapshot(other);
        }
        self.after(SNAPSHOT_TIME, Event::Return(id));
    }

    pub(super) fn come_back(&mut self, id: u64) -> Result<(), Violation> {
        // Whoever leads has to send it a snapshot then.
        let senders = self.leader_id().map_or_else(|| self.others(id), |leader| vec![leader]);
        if self.judge.lacks_purged(id, &senders) {
            self.trace.inject("outage past the purge point");
        }
        self.machines.get_mut(&id).expect("machines stay").is_away = false;
        self.boot(id)
    }

    fn others(&self, id: u64) -> Vec<u64> {
        self.wanted.iter().copied().filter(|other| *other != id).collect()
    }
}
