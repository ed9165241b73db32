//! Logs that are corrupted while their machines are off or run, and nodes that repair theirs from
//! the others.
//!
//! The last copy is spared: at most two machines are corrupt at a time, and the second only where
//! another one has its entries (but see `everywhere`). Invariant: a node under repair serves what
//! is intact, and promises nothing; its log afterwards has every committed entry that it had.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_simulated_network::repair;
use alluvium_simulated_raft::{
    DamagedLog, Fault, Irreparable, LeaderHint, LogPlaces, Remains, Repaired,
};
use alluvium_simulated_runtime::Process;
use alluvium_stdx::Prng;
use alluvium_wal::inspect::{Finding, inspect, open_in_memory};
use alluvium_wal::sim::SimDisk;
use alluvium_wal::{Error, Options, Storage, Wal};

use super::machine::{Life, Machine, address_of, machine_of};
use super::{Cluster, Note};
use crate::invariants::{STREAM, Violation, hold};

mod everywhere;
mod faithless;
mod forgery;
mod state;

pub(super) use faithless::Lie;

/// Machines whose logs are damaged at one time.
const DAMAGED_MAX: usize = 2;
/// The most bytes that one fault damages.
const SPOT_BYTES: u64 = 4_096;
/// What is said of a record that became another one.
const FORGED: &str = "record with another past";

/// How often one is looked for.
const FORGE_TRIES: u64 = 8;

/// Damages a file of a disk, of so many bytes; says how, if there was something to damage.
type Harm = fn(&SimDisk, (&str, u64), &mut Prng) -> Option<&'static str>;

/// A file that was changed, what it had, and how.
struct Harmed {
    name: String,
    old: Vec<u8>,
    kind: &'static str,
}

/// What a log had before it was damaged: the tags of its entries, by index.
pub(super) type Had = BTreeMap<u64, u128>;

/// The disks of a repair.
#[derive(Debug)]
pub(super) struct Disks {
    damaged: SimDisk,
    new: Mutex<SimDisk>,
    seed: u64,
}

pub(super) type Mended = (Disks, Result<Repaired, Fault>);

impl LogPlaces for Disks {
    fn damaged(&self) -> Arc<dyn Storage> {
        Arc::new(self.damaged.clone())
    }

    fn begin(&self) -> io::Result<Arc<dyn Storage>> {
        let disk = SimDisk::new(self.seed);
        *self.new.lock().unwrap_or_else(PoisonError::into_inner) = disk.clone();
        Ok(Arc::new(disk))
    }

    /// The harness takes the new disk when it is told; a crash before that leaves the damaged one.
    fn exchange(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns all that a log would hold if it were opened now.
fn content(disk: &SimDisk, options: Options) -> Result<(Had, Vec<Option<bytes::Bytes>>), Error> {
    let (wal, _recovery) = open_in_memory(Arc::new(disk.clone()), options)?;
    Ok((tags(&wal)?, vec![wal.slot(STREAM, 0)?]))
}

/// Says whether anything in a log is damaged that was acknowledged.
fn lacks_acknowledged(disk: &SimDisk, options: Options) -> bool {
    let found = inspect(Arc::new(disk.clone()), options.owner);
    let is_lacking = |finding| matches!(finding, Ok(Finding::Damage { acknowledged: true, .. }));
    found.is_ok_and(|mut found| found.any(is_lacking))
}

fn tags(wal: &Wal) -> Result<Had, Error> {
    let records = wal.read(STREAM, 0..u64::MAX)?;
    Ok(records.into_iter().map(|record| (record.index, record.tag)).collect())
}

impl Cluster {
    /// Cuts the power of a node, and damages its log while it is off; says whether the log finds the damage.
    pub(super) fn rot(&mut self, id: u64, prng: &mut Prng) -> bool {
        let damaged = self.damaged();
        let is_whole = self.machines.get(&id).is_some_and(|machine| machine.had.is_none());
        if !is_whole || DAMAGED_MAX <= damaged || !self.can_rot() {
            return false;
        }
        self.cut_power(id);
        self.damage_log(id, prng, damage)
    }

    /// Cuts the power of a node, and has a record of its log become another one.
    ///
    /// One machine at a time: what it gives to others looks as if it were intact.
    pub(super) fn forge(&mut self, id: u64, prng: &mut Prng) -> bool {
        if 0 < self.damaged() || !self.can_rot() {
            return false;
        }
        self.cut_power(id);
        // Not each file of a log has such a record.
        (0..FORGE_TRIES).any(|_| self.damage_log(id, prng, forge))
    }

    /// Damages the log of a node that runs, and has synced all that it was given: it finds out when it reads that part, or
    /// when it starts next.
    pub(super) fn rot_live(&mut self, id: u64, prng: &mut Prng) -> bool {
        let machine = self.machines.get(&id).expect("machines stay");
        let is_quiet = machine.life.as_ref().is_some_and(Life::is_quiet);
        if !is_quiet || machine.is_harmed || 0 < self.damaged() || !self.can_rot() {
            return false;
        }
        self.damage_log(id, prng, damage)
    }

    fn damaged(&self) -> usize {
        self.machines.values().filter(|machine| machine.had.is_some()).count()
    }

    /// The others are to have what is damaged.
    fn can_rot(&self) -> bool {
        let lacks_state = self.machines.values().any(Machine::has_bad_state);
        !lacks_state && self.is_settled && 2 <= self.wanted.len()
    }

    /// Damages any file of a log; says whether the damage is one that a log finds.
    fn damage_log(&mut self, id: u64, prng: &mut Prng, harm: Harm) -> bool {
        self.damage_file(id, |disk| {
            // One that was made just now has nothing yet that could rot.
            let picked = prng.pick(&disk.files()).cloned().filter(|(_, len_bytes)| 0 < *len_bytes);
            let (name, len_bytes) = picked?;
            let old = disk.content(&name).expect("it is in the list");
            let kind = harm(disk, (&name, len_bytes), prng)?;
            Some(Harmed { name, old, kind })
        })
    }

    /// Has `harm` change a file of a log, and takes that back unless a log can find it and others have what it took.
    fn damage_file(&mut self, id: u64, harm: impl FnOnce(&SimDisk) -> Option<Harmed>) -> bool {
        let damaged = self.damaged();
        let machine = self.machines.get_mut(&id).expect("machines stay");
        let (disk, options) = (machine.disk.clone(), machine.options());
        machine.has_run_damaged = machine.life.is_some();
        let Ok(before) = content(&disk, options) else { return false };
        let Some(Harmed { name, old, kind }) = harm(&disk) else { return false };
        let Ok(found) = catch_unwind(AssertUnwindSafe(|| content(&disk, options))) else {
            // So will its node, which is judged then.
            machine.had = Some(before.0);
            return true;
        };
        match found {
            Err(error) if error.is_corruption() => {
                if 0 < damaged && !self.is_elsewhere(id, &before.0) {
                    disk.put(&name, &old);
                    return false;
                }
            }
            // Nobody can tell a last write that rots from one that was torn: see "Not covered" in `docs/internals/formats/wal.md`.
            Ok(after) if after == before && kind != FORGED => {
                machine.has_hidden_rot = true;
                return false;
            }
            // Somebody was told that it is durable: that this log opens is judged when its node starts.
            Ok(_) if lacks_acknowledged(&disk, options) => {}
            Ok(_) | Err(_) => {
                disk.put(&name, &old);
                return false;
            }
        }
        let machine = self.machines.get_mut(&id).expect("machines stay");
        machine.had = Some(before.0);
        let what = if damaged == 0 { "damaged log" } else { "second damaged log" };
        self.trace.count(self.world.now(), what, [id, 0, 0]);
        self.trace.inject(kind);
        true
    }

    /// Says whether the damaged log of a node has forgotten no promise, and all that it had is committed and in a whole log as well.
    ///
    /// Else two nodes may have lost what nobody else has: then they wait for each other, and are right to.
    fn is_elsewhere(&mut self, id: u64, had: &Had) -> bool {
        let machine = self.machines.get(&id).expect("machines stay");
        let left = Remains::look(Arc::new(machine.disk.clone()), machine.options().owner);
        let Some((&index, &tag)) = had.last_key_value() else { return false };
        let is_safe = left.is_ok_and(|left| !left.forgets());
        if !is_safe || !self.judge.committed().has(index, tag) {
            return false;
        }
        let whole = |other: &u64| {
            let machine = self.machines.get(other).expect("machines stay");
            *other != id && machine.had.is_none()
        };
        let others: Vec<u64> = self.wanted.iter().copied().filter(whole).collect();
        others.into_iter().any(|other| {
            // What it has not synced may yet be lost.
            self.cut_power(other);
            let machine = self.machines.get(&other).expect("machines stay");
            let found = content(&machine.disk, machine.options());
            found.is_ok_and(|(has, _)| has.get(&index) == Some(&tag))
        })
    }

    /// Starts the repair of a log that does not open.
    pub(super) fn mend(&mut self, id: u64, process: Process, damage: Error) {
        let address = |&node: &u64| LeaderHint { node, address: address_of(node) };
        let members = self.machines.keys().map(address).collect();
        let seed = self.prng.next_u64();
        let machine = self.machines.get_mut(&id).expect("machines stay");
        machine.repairing = Some(process);
        machine.remains = Arc::default();
        let remains = Arc::clone(&machine.remains);
        let log = DamagedLog {
            damage,
            options: machine.options(),
            snapshots_dir: machine.snapshots.clone(),
            members,
            state: (!machine.lacks_store).then(|| Arc::clone(&machine.store) as _),
        };
        let new = Mutex::new(SimDisk::new(seed));
        let disks = Disks { damaged: machine.disk.clone(), new, seed };
        let notes = std::rc::Rc::clone(&self.notes);
        self.trace.count(self.world.now(), "repair", [id, 0, 0]);
        let repair = repair(log, disks, self.wire.clone(), remains);
        self.world.spawn(process, async move {
            let mended = repair.await;
            notes.borrow_mut().push(Note::Mended(process, Box::new(mended)));
        });
    }

    /// Puts the new log in place, and starts the node on it.
    pub(super) fn mended(&mut self, process: Process, mended: Mended) -> Result<(), Violation> {
        let id = machine_of(process);
        let machine = self.machines.get_mut(&id).expect("machines stay");
        if machine.repairing != Some(process) {
            return Ok(());
        }
        let (disks, repaired) = mended;
        let repaired = match repaired {
            Ok(repaired) => repaired,
            Err(Fault::Irreparable { why: Irreparable::Removed { .. } }) => {
                // It stays off, and nobody misses it.
                (machine.had, machine.is_retired) = (None, true);
                return hold("INV-R14", !self.wanted.contains(&id), || {
                    format!("node {id} was not repaired, as if it were no member")
                });
            }
            Err(_) if machine.is_harmed => {
                // Its disk fails, too: the next start tries again.
                self.cut_power(id);
                return Ok(());
            }
            Err(fault) => {
                return hold("INV-R14", false, || format!("node {id} was not repaired: {fault:?}"));
            }
        };
        machine.repairing = None;
        machine.repairs += 1;
        machine.disk = disks.new.into_inner().unwrap_or_else(PoisonError::into_inner);
        let mut had = machine.had.take().unwrap_or_default();
        had.extend(self.judge.on_disk(id));
        let (wal, _recovery) = open_in_memory(Arc::new(machine.disk.clone()), machine.options())
            .map_err(|error| Violation { id: "INV-R14", text: format!("node {id}: {error}") })?;
        let purged = wal.state(STREAM).ok().and_then(|state| state.purged);
        let has = tags(&wal).unwrap_or_default();
        let is_there = |index: u64, tag: u128| {
            purged.is_some_and(|purged| index <= purged.index) || has.get(&index) == Some(&tag)
        };
        let committed = self.judge.committed();
        let lost = { had.iter() }
            .find(|&(&index, &tag)| committed.has(index, tag) && !is_there(index, tag));
        hold("INV-R14", lost.is_none(), || {
            format!("the repaired log of node {id} lacks {lost:x?}, which is committed")
        })?;
        self.judge.repaired(id, has, purged.map(|purged| purged.index));
        let what = if repaired.is_vote_new { "repaired after amnesia" } else { "repaired exactly" };
        if repaired.is_vote_new {
            self.judge.forgets_candidacy(id);
        }
        let numbers = [id, repaired.fetched, repaired.kept];
        self.trace.count(self.world.now(), what, numbers);
        self.judge_given_up(id, &repaired.given_up)?;
        self.world.kill(process);
        self.boot(id)
    }
}

/// Has a record become another one that is whole in itself.
fn forge(disk: &SimDisk, (name, _): (&str, u64), prng: &mut Prng) -> Option<&'static str> {
    let forged = forgery::forged(&disk.content(name)?, prng)?;
    disk.put(name, &forged);
    Some(FORGED)
}

/// Flips a bit, or has a write of another place land here; says which.
fn damage(disk: &SimDisk, (name, len_bytes): (&str, u64), prng: &mut Prng) -> Option<&'static str> {
    let content = disk.content(name).expect("the caller found it");
    // Most of a segment is empty: aim at what was written.
    let written = content.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1);
    let written = u64::try_from(written).expect("files are small").clamp(1, len_bytes.max(1));
    let at = prng.below(written);
    if prng.one_in(2) {
        disk.flip_bit(name, at * 8 + prng.below(8));
        return Some("flipped bit");
    }
    let (from, len) = (prng.below(written), 1 + prng.below(SPOT_BYTES));
    let place = |at: u64| usize::try_from(at).expect("files are small");
    let part = content[place(from)..place((from + len).min(len_bytes))].to_vec();
    let mut content = content;
    let end = (place(at) + part.len()).min(content.len());
    let part = &part[..end - place(at)];
    content[place(at)..end].copy_from_slice(part);
    disk.put(name, &content);
    Some("misdirected write")
}
