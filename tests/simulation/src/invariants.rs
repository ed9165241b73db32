//! What must hold at every moment, one file each; ids are explained in
//! `docs/internals/invariants.md`.
//!
//! The checks only read logs and states, and never rely on what a node reports of itself. Every
//! node is held to the same result.

use std::collections::BTreeMap;
use std::path::Path;

use alluvium_simulated_raft::Status;
use alluvium_simulated_runtime::Process;
use alluvium_state_machine::{MemoryStore, MetaStore as _};
use alluvium_wal::{StreamId, StreamState, WalHandle, Written};

mod acknowledged;
mod alike;
mod answers;
mod bounds;
mod committed;
mod conflicts;
mod conserved;
mod digests;
mod disks;
mod files;
mod leaders;
pub(crate) mod log_time;
mod matching;
mod members;
pub(crate) mod model;
mod order;
mod pointers;
pub(crate) mod progress;
mod purged;
mod quorum;
mod readable;
pub(crate) mod readiness;
mod reads;
pub(crate) mod shown;
mod swept;

pub(crate) use acknowledged::Acknowledged;
pub(crate) use answers::Answers;
pub(crate) use bounds::{check_log, check_tasks};
pub(crate) use files::Files;
pub(crate) use model::{Model, Placed};
pub(crate) use reads::{Life, Read, Reads};

use committed::Committed;
use digests::Digests;
use disks::OnDisk;
use leaders::Leaders;
use matching::{Entries, Mirror};
use members::Members;
use order::Order;
use pointers::Pointers;

/// The log's stream of the Raft group.
pub(crate) const STREAM: StreamId = StreamId(0);
const VOTE_SLOT: u16 = 0;

/// Something that must never be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{id}: {text}")]
pub struct Violation {
    /// The invariant that does not hold.
    pub id: &'static str,
    /// What was seen.
    pub text: String,
}

/// Fails unless something holds.
pub(crate) fn hold(
    id: &'static str,
    holds: bool,
    text: impl FnOnce() -> String,
) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { id, text: text() }) }
}

/// What a command is known by: its client, and its number there.
pub(crate) type Name = (u64, u64);

/// Everything that was seen of one life of a node.
#[derive(Debug, Default)]
struct Seen {
    /// What its log held at the last look; nothing before the first.
    log: Option<StreamState>,
    mirror: Mirror,
    pointers: Pointers,
    on_disk: OnDisk,
    order: Order,
    /// Whether it has started: its state and log fit each other.
    is_running: bool,
}

/// What has changed since the last look at a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Moved {
    /// The last entry that its log has let go, if that is another one now.
    pub(crate) purged: Option<u64>,
    /// Whether it has applied more.
    pub(crate) has_applied: bool,
}

/// Judges all nodes.
#[derive(Debug, Default)]
pub(crate) struct Judge {
    entries: Entries,
    members: Members,
    leaders: Leaders,
    committed: Committed,
    digests: Digests,
    nodes: BTreeMap<u64, Seen>,
    /// What tells how much a run has shown.
    pub(crate) sights: Sights,
}

/// How often each thing was seen that makes a run worth while.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Sights {
    /// Leaderships that wrote an entry.
    pub(crate) leaderships: u64,
    /// Logs that let go of entries which were not committed.
    pub(crate) cuts: u64,
    /// Logs that let go of entries which a snapshot has.
    pub(crate) purges: u64,
    /// States that came from another node.
    pub(crate) installs: u64,
}

impl Judge {
    /// Notes that a node has started.
    pub(crate) fn started(&mut self, node: u64) {
        self.nodes.entry(node).or_default().is_running = true;
    }

    /// Forgets what a process had in memory; what it had on its disk counts on.
    pub(crate) fn ended(&mut self, node: u64) {
        let seen = self.nodes.entry(node).or_default();
        let pointers = seen.pointers.after_crash();
        // Nothing was seen of a process that ended before its first step.
        let on_disk = match seen.log {
            Some(_) => std::mem::take(&mut seen.on_disk).after_end(&seen.mirror),
            None => std::mem::take(&mut seen.on_disk),
        };
        *seen = Seen { pointers, on_disk, ..Seen::default() };
    }

    /// Takes the log that a node was given in place of a damaged one.
    pub(crate) fn repaired(&mut self, node: u64, tags: BTreeMap<u64, u128>, purged: Option<u64>) {
        self.nodes.entry(node).or_default().on_disk = OnDisk::of(tags, purged);
    }

    /// Returns the tags of what is on the disk of a node, as it was told.
    pub(crate) fn on_disk(&self, node: u64) -> BTreeMap<u64, u128> {
        self.nodes.get(&node).map(|seen| seen.on_disk.tags().clone()).unwrap_or_default()
    }

    /// Says whether each of `others` has let go of entries that a node lacks.
    pub(crate) fn lacks_purged(&self, node: u64, others: &[u64]) -> bool {
        let end = self.nodes.get(&node).and_then(|seen| seen.on_disk.end());
        let has_purged = |other: &u64| {
            let purged = self.nodes.get(other).and_then(|seen| seen.on_disk.purged());
            end < purged
        };
        !others.is_empty() && others.iter().all(has_purged)
    }

    /// Judges what a node says of itself, and what it let go.
    pub(crate) fn hear(
        &mut self,
        status: &Status,
        purged: Option<u64>,
        snapshots: &Path,
    ) -> Result<(), Violation> {
        if let Some(purged) = purged {
            order::check_purge(status.node, purged, snapshots)?;
        }
        self.nodes.entry(status.node).or_default().order.check(status)
    }

    /// Lets a node forget that it stood for election, when its log was repaired: nobody has heard of it, or its vote would be
    /// higher by now.
    pub(crate) fn forgets_candidacy(&mut self, node: u64) {
        self.nodes.entry(node).or_default().pointers.forget_candidacy();
    }

    /// Returns what every node agrees on.
    pub(crate) fn committed(&self) -> &Committed {
        &self.committed
    }

    /// Looks at a node after each step of it.
    pub(crate) fn look(
        &mut self,
        (node, life): (u64, Process),
        (log, written): (&WalHandle, Vec<Written>),
        store: &MemoryStore,
    ) -> Result<Moved, Violation> {
        let mut moved = Moved::default();
        // A log that has failed says nothing more.
        let Ok(state) = log.state(STREAM) else { return Ok(moved) };
        let seen = self.nodes.entry(node).or_default();
        if seen.log != Some(state) {
            // What was there when it started was appended by an earlier life.
            let is_started = seen.log.is_some();
            self.sights.compare(seen.log, state);
            let before = seen.log.and_then(|log| log.purged);
            let purged = state.purged.filter(|purged| Some(*purged) != before);
            moved.purged = purged.map(|purged| purged.index);
            for entry in seen.mirror.follow(&state, log) {
                let is_new = self.entries.note(node, &entry)?;
                if is_new {
                    let (committed, log) = (&self.committed, &seen.mirror);
                    let has = |index, tag| committed.has(index, tag) || log.tag(index) == Some(tag);
                    self.members.note(&entry, has)?;
                }
                if is_new && is_started && self.leaders.note((node, life), entry.tag)? {
                    self.sights.leaderships += 1;
                    self.committed.check_leader(entry.tag, &seen.mirror)?;
                }
                seen.mirror.push(&entry);
            }
            if !is_started {
                seen.on_disk.opened(node, &seen.mirror)?;
            }
            seen.log = Some(state);
            if seen.is_running {
                purged::check(node, &state, store)?;
            }
        }
        written.into_iter().for_each(|change| seen.on_disk.note(change));
        if let Ok(Some(slot)) = log.slot(STREAM, VOTE_SLOT) {
            seen.pointers.voted(node, &slot)?;
        }
        let Some(entry) = store.applied() else { return Ok(moved) };
        let applied = entry.index.0;
        if seen.pointers.has_applied(applied) {
            return Ok(moved);
        }
        moved.has_applied = true;
        let tag = u128::from(entry.term) << 64 | u128::from(entry.leader.0);
        let new = seen.pointers.apply(node, applied)?;
        let under = seen.pointers.leadership();
        let name = self.entries.name_of(applied, tag);
        let is_new = self.committed.note(node, applied, tag, name, under)?;
        // A state that came from another node says nothing of the log beside it, which may end in entries that were never
        // committed.
        let is_from_log = seen.mirror.tag(applied) == Some(tag);
        self.sights.installs += u64::from(!is_from_log);
        let mut fresh = Vec::from_iter((is_new && is_from_log).then_some((applied, tag)));
        for index in new.filter(|_| is_from_log) {
            if let Some(tag) = seen.mirror.tag(index) {
                let name = self.entries.name_of(index, tag);
                if self.committed.note(node, index, tag, name, under)? {
                    fresh.push((index, tag));
                }
            }
        }
        self.check_quorum(&fresh)?;
        self.digests.note(node, applied, store.digest())?;
        Ok(moved)
    }

    /// Judges entries that a node is the first to have applied.
    fn check_quorum(&self, fresh: &[(u64, u128)]) -> Result<(), Violation> {
        for &(index, tag) in fresh {
            let holds = |seen: &Seen| seen.on_disk.has(index, tag);
            let holders = self.nodes.iter().filter(|(_, seen)| holds(seen)).map(|(id, _)| *id);
            quorum::check(&self.members, index, tag, &self.committed, &holders.collect())?;
        }
        Ok(())
    }
}

impl Sights {
    /// Compares a log with what it was a step before.
    fn compare(&mut self, before: Option<StreamState>, now: StreamState) {
        let Some(before) = before else { return };
        let last = |state: StreamState| state.end().map(|end| end.index);
        self.cuts += u64::from(last(now) < last(before));
        let purged = |state: StreamState| state.purged.map(|purged| purged.index);
        self.purges += u64::from(purged(before) < purged(now));
    }
}
