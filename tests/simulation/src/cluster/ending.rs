//! When a run is over, and what is judged then.
//!
//! Invariant: a run ends well only when every node has the same state, and every client was served after the last fault.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::{MemoryStore, MetaStore as _, catalog};
use alluvium_types::{DatasetKey, LogIndex};

use super::{Client, Cluster, Machine, PATIENCE, Phase};
use crate::invariants::{Life, Violation, check_log, check_tasks, hold};

impl Cluster {
    /// Goes on to the next part of the run when it is time; says whether the last one is over.
    pub(super) fn is_over(&mut self) -> Result<bool, Violation> {
        let lasted = self.world.now() - self.phase_began;
        match self.phase {
            Phase::Chaos if self.plan.chaos < lasted => self.begin_calm(),
            Phase::Calm
                if self.is_settled
                    && self.is_served()
                    && self.is_together()
                    && self.knows_its_members()
                    && self.why_lake().is_none() =>
            {
                // Nobody is left alone, though nobody may wait any more.
                self.answers.check(lasted)?;
                return Ok(self.answers.are_all_there());
            }
            Phase::Making | Phase::Calm => {
                let is_well = lasted < PATIENCE || !self.is_together() || self.knows_its_members();
                hold("INV-R25", is_well, || self.why_not())?;
                hold("INV-R10", lasted < PATIENCE, || self.why_not())?;
            }
            Phase::Chaos => {}
        }
        Ok(false)
    }

    fn is_served(&self) -> bool {
        let mut lives = self.members().filter_map(|(_, machine)| machine.life.as_ref());
        self.clients.iter().all(Client::is_done) && !lives.any(|life| life.has_callers())
    }

    /// Returns the machines that belong to the cluster.
    fn members(&self) -> impl Iterator<Item = (&u64, &Machine)> {
        self.machines.iter().filter(|(id, _)| self.wanted.contains(id))
    }

    fn is_together(&self) -> bool {
        let mut states = self.members().map(|(_, machine)| {
            let is_up = machine.running().is_some();
            is_up.then(|| (machine.store.applied(), machine.store.digest()))
        });
        let first = states.next().flatten();
        // One that is about to be removed may lead, and have answered what these do not know yet.
        let applied = first.and_then(|(applied, _)| applied).map(|applied| applied.index.0);
        Some(self.reads.newest()) <= applied && states.all(|state| state == first)
    }

    /// Says whether all nodes name the same members.
    fn knows_its_members(&self) -> bool {
        let nodes = self.members().filter_map(|(_, machine)| machine.running());
        let mut named = nodes.map(|(_, node)| node.membership());
        let first = named.next();
        named.all(|members| Some(members) == first)
    }

    /// Says how all stands when nothing comes to an end.
    fn why_not(&self) -> String {
        let machines = self.machines.iter().map(|(id, machine)| match machine.serving() {
            Some((_, node)) => {
                let status = node.status();
                let (role, term, leader) = (status.role, status.term.0, status.leader);
                let (last, applied) = (status.last.0, status.applied.0);
                format!("{id}: {role:?} of {leader:?} in {term}, {applied} of {last}")
            }
            None if machine.repairing.is_some() => format!("{id}: is repaired"),
            None => format!("{id}: {}", if machine.life.is_some() { "starts" } else { "is off" }),
        });
        let machines = machines.collect::<Vec<_>>().join("; ");
        let waiting = self.clients.iter().filter(|client| !client.is_done()).count();
        let (phase, wanted) = (self.phase, &self.wanted);
        let lake = self.why_lake().map_or_else(String::new, |why| format!("; {why}"));
        format!("{phase:?} does not end; {waiting} clients wait for {wanted:?}; {machines}{lake}")
    }

    /// Judges how much each node has under way, and in memory.
    pub(super) fn check_bounds(&self, is_idle: bool) -> Result<(), Violation> {
        for (id, machine) in &self.machines {
            if let Some(life) = &machine.life {
                // Each caller is a task there, and their number is the harness's doing.
                let callers = self.answers.open_at(life.process);
                check_tasks(*id, &self.world.tasks_of(life.process), callers, is_idle)?;
                check_log(*id, &life.service.borrow(), machine.options().cache_bytes)?;
            }
        }
        Ok(())
    }

    pub(super) fn judge_end(&mut self) -> Result<(), Violation> {
        self.judge_lake()?;
        let (_, machine) = self.members().next().expect("there is one");
        let life = |key: &DatasetKey| match &self.lake {
            // What is in files has no place in the state.
            Some(lake) => (*key, lake.life_of(*key)),
            None => (*key, life_of(&machine.store, *key)),
        };
        let lives: BTreeMap<DatasetKey, Life> = self.datasets.iter().map(life).collect();
        let effects: BTreeSet<u64> =
            lives.values().flat_map(|life| life.rows.keys().copied()).collect();
        for (id, machine) in self.members() {
            let digest = machine.store.recompute_digest().expect("it has no faults");
            hold("INV-R5", digest == machine.store.digest(), || {
                format!("the state of node {id} is not what its digest says")
            })?;
        }
        self.acknowledged.check(self.judge.committed(), &effects)?;
        self.reads.check(&lives)?;
        self.check_bounds(true)?;
        let numbers = [self.acknowledged.count(), effects.len() as u64, self.world.polls()];
        self.trace.note(self.world.now(), "end", numbers);
        Ok(())
    }
}

/// Returns what became of a dataset: what it had when it ended, if it did.
fn life_of(store: &MemoryStore, key: DatasetKey) -> Life {
    let record = catalog::dataset(store, key, LogIndex::MAX);
    let record = record.expect("a store in memory has no faults");
    let ended = record.filter(|record| record.dropped).map(|record| record.floor.0);
    let at = ended.map_or(LogIndex::MAX, |ended| LogIndex(ended - 1));
    let deltas = catalog::deltas(store, key, at).expect("a store in memory has no faults");
    let rows = deltas.into_iter().map(|(index, delta)| (index.0, delta.rows)).collect();
    Life { rows, ended }
}
