//! An entry that is corrupted in every log which has it, after a node has applied it.
//!
//! Rows that are yet to be sealed are spared, because the checkers of files do not model their
//! loss. Invariant (INV-R26): the cluster continues, and discards no other entry.

use std::ops::Range;
use std::sync::Arc;

use alluvium_simulated_raft::{Gap, Remains};
use alluvium_state_machine::{MetaStore as _, catalog};
use alluvium_stdx::Prng;
use alluvium_types::LogIndex;
use alluvium_wal::SEGMENT_PREFIX;
use alluvium_wal::inspect::{Finding, inspect};
use alluvium_wal::limits::RECORD_HEADER_BYTES;
use alluvium_wal::record::Kind;

use super::content;
use crate::cluster::{Cluster, Machine};
use crate::invariants::{Violation, hold};

/// A bit of an entry, by its file and its place there.
struct Bit {
    entry: u64,
    name: String,
    at: u64,
}

impl Cluster {
    /// Cuts the power of all members, and damages one entry in each log. The member that is furthest loses a second one, which it
    /// must get from the others.
    pub(in crate::cluster) fn rot_everywhere(&mut self, prng: &mut Prng) -> bool {
        if 0 < self.damaged() || !self.can_rot() {
            return false;
        }
        let members: Vec<u64> = self.wanted.iter().copied().collect();
        let Some(&furthest) = members.iter().max_by_key(|id| self.machines[id].store.applied())
        else {
            return false;
        };
        self.machines[&furthest].store.flush().expect("a store in memory has no faults");
        for &id in &members {
            self.cut_power(id);
        }
        let fitting = self.fit_to_rot(&members);
        if fitting.is_empty() {
            return false;
        }
        let [index, second] =
            [(); 2].map(|()| fitting.start + prng.below(fitting.end - fitting.start));
        let mut harmed = Vec::new();
        for &id in &members {
            let machine = &self.machines[&id];
            let bits = machine.bits_of(if id == furthest { [index, second] } else { [index; 2] });
            if !bits.is_empty() {
                let had = content(&machine.disk, machine.options()).map(|(had, _)| had).ok();
                machine.flip(&bits);
                harmed.push((id, had, bits));
            }
        }
        let is_fair = harmed
            .iter()
            .all(|(id, had, bits)| had.is_some() && self.machines[id].knows_that_it_lacks(bits));
        for (id, had, bits) in harmed {
            let machine = self.machines.get_mut(&id).expect("machines stay");
            match is_fair {
                true => (machine.had, machine.has_run_damaged) = (had, false),
                false => machine.flip(&bits),
            }
        }
        if is_fair {
            self.rotted_everywhere.insert(index);
        }
        is_fair
    }

    /// Returns the entries that a member has applied, and none has in a snapshot or needs for a data file.
    fn fit_to_rot(&self, members: &[u64]) -> Range<u64> {
        let machines = || members.iter().map(|id| &self.machines[id]);
        let behind = |index: Option<u64>| index.map_or(0, |index| index + 1);
        let first = behind(machines().filter_map(Machine::newest_snapshot).max());
        let applied = machines().filter_map(|machine| Some(machine.store.applied()?.index.0));
        let needed = machines().filter(|_| self.lake.is_some()).filter_map(|machine| {
            let needed = catalog::retained_from(machine.store.as_ref(), LogIndex::MAX);
            Some(needed.expect("a store in memory has no faults")?.0)
        });
        first..needed.fold(behind(applied.max()), u64::min)
    }

    /// Judges the entries that the repair of a node has given up.
    pub(super) fn judge_given_up(&mut self, id: u64, given_up: &[Gap]) -> Result<(), Violation> {
        for index in given_up.iter().flat_map(|(first, last)| first.0..=last.0) {
            self.trace.count(self.world.now(), "entry given up", [id, index, 0]);
            hold("INV-R26", self.rotted_everywhere.contains(&index), || {
                format!("node {id} gave up entry {index}, which another member has")
            })?;
        }
        Ok(())
    }
}

impl Machine {
    /// Returns the last entry of its newest snapshot.
    fn newest_snapshot(&self) -> Option<u64> {
        let files = std::fs::read_dir(&self.snapshots).into_iter().flatten().flatten();
        files
            .filter_map(|file| file.file_name().to_str()?.strip_suffix(".alvs")?.parse().ok())
            .max()
    }

    /// Returns the first bit of each entry at these indexes.
    fn bits_of(&self, indexes: [u64; 2]) -> Vec<Bit> {
        let found =
            inspect(Arc::new(self.disk.clone()), self.options().owner).into_iter().flatten();
        let bits = found.filter_map(|finding| {
            let Ok(Finding::Record { header, offset, .. }) = finding else { return None };
            let name = format!("{SEGMENT_PREFIX}{:020}.wal", header.segment.0);
            let is_it = header.kind == Kind::Entry && indexes.contains(&header.index);
            is_it.then_some(Bit {
                entry: header.index,
                name,
                at: (offset + RECORD_HEADER_BYTES) * 8,
            })
        });
        bits.collect()
    }

    fn flip(&self, bits: &[Bit]) {
        bits.iter().for_each(|bit| self.disk.flip_bit(&bit.name, bit.at));
    }

    /// Says whether its log is refused, misses these entries and has forgotten no promise. A last write that rots looks torn.
    fn knows_that_it_lacks(&self, bits: &[Bit]) -> bool {
        let left = Remains::look(Arc::new(self.disk.clone()), self.options().owner);
        let Some(gaps) = left.ok().filter(|left| !left.forgets()).map(|left| left.gaps(None))
        else {
            return false;
        };
        let is_missed = |bit: &Bit| gaps.iter().any(|gap| (gap.0.0..=gap.1.0).contains(&bit.entry));
        content(&self.disk, self.options()).is_err_and(|error| error.is_corruption())
            && bits.iter().all(is_missed)
    }
}
