//! The work of users and operators on files: rows with keys, seals, compactions, retention, drops,
//! and reads of all that.
//!
//! Each errand repeats for as long as there are faults. The outcome of a command is taken from the
//! log.

use std::sync::Arc;

use alluvium_simulated_engine::{Caller, DEFAULT_BUCKET, Fullness, SimulatedReplica};
use alluvium_simulated_rows::Row;
use alluvium_simulated_runtime::Process;
use alluvium_state_machine::record::{DatasetRecord, FileRecord};
use alluvium_state_machine::{MemoryStore, MetaStore as _, catalog};
use alluvium_stdx::Prng;
use alluvium_types::codec::ALIGNMENT;
use alluvium_types::{
    Command, Compact, DataType, DatasetKey, DatasetOptions, Drop, Expire, Field, FieldId,
    KeyBlockBuilder, LogIndex, Register, RowSource, Schema, SchemaVersion, Seal, Tombstone,
    TombstoneSource, Upsert,
};

use super::super::{Cluster, Note, Phase};
use super::clones::keyed_tables;
use super::reading::{Answer, read};
use super::{Lake, Told};
use crate::invariants::Violation;

/// The name of the dataset that has keys.
pub(super) const NAME: &str = "lake";
/// Who writes to it, as rows say.
pub(super) const WRITER: u64 = 1_000;
/// Keys that there are.
pub(super) const KEYS: u64 = 16;
/// Rows at which a file is cut by itself.
const SEAL_ROWS: u64 = 24;

/// Something to be done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cluster) enum Errand {
    /// Rows are written, or hidden.
    Write,
    /// Files are made, rewritten, given up.
    Tend,
    /// Somebody reads.
    Read,
    /// Bytes rot on a disk.
    Spoil,
    /// A dataset goes to the other bucket.
    Move,
    /// A table is cloned, dropped or brought back.
    Catalog,
    /// A write of several entries begins.
    Large,
    /// A vector index is tuned, or a search profile changes.
    Search,
    /// Two writers race on a stream table, or it or its consumer is created or dropped.
    Events,
}

impl Cluster {
    pub(in crate::cluster) fn run_errand(&mut self, errand: Errand) {
        let is_calm = self.phase == Phase::Calm;
        match errand {
            Errand::Read => self.read_somewhere(),
            _ if is_calm => return,
            Errand::Write => self.write_row(),
            Errand::Tend => self.tend(),
            Errand::Spoil => self.spoil(),
            Errand::Move => self.move_somewhere(),
            Errand::Catalog => self.change_catalog(),
            Errand::Large => self.write_large(),
            Errand::Search => self.change_search(),
            Errand::Events => self.write_events(),
        }
        let most_us = match errand {
            Errand::Write => 60_000,
            Errand::Large | Errand::Tend => 400_000,
            Errand::Catalog | Errand::Events | Errand::Search => 200_000,
            Errand::Read => 600_000,
            Errand::Spoil | Errand::Move => 2_000_000,
        };
        self.errand_within(most_us, errand);
    }

    /// Proposes a command where somebody leads, as far as is known.
    pub(super) fn have_done(&mut self, command: Command, body: Vec<u8>) {
        let Some((process, node)) = self.leading_node() else { return };
        self.spawn_caller(process, async move {
            node.propose(&Caller::named("user"), command, &body).await
        });
    }

    pub(super) fn leading_node(&self) -> Option<(Process, SimulatedReplica)> {
        let (process, _) = self.leader()?;
        Some((process, self.lake.as_ref()?.node(process)?.clone()))
    }

    /// Returns the state of the leader, as far as one is known.
    pub(super) fn leading_store(&self) -> Option<Arc<MemoryStore>> {
        let (process, _) = self.leader()?;
        let machine = self.machines.get(&super::machine_of(process))?;
        Some(Arc::clone(&machine.store))
    }

    fn write_row(&mut self) {
        let Some(store) = self.leading_store() else { return };
        let Some(lake) = &mut self.lake else { return };
        let Some(dataset) = dataset_of(&store, NAME) else {
            let command = Command::Register(table(NAME, &mut lake.prng));
            return self.have_done(command, Vec::new());
        };
        let tables = if lake.has_clones { keyed_tables(&store) } else { Vec::new() };
        let is_only = tables.len() < 2;
        let dataset = if is_only { &dataset } else { lake.prng.pick(&tables).unwrap_or(&dataset) };
        let dataset = dataset.dataset;
        lake.written += 1;
        let (command, body) = match lake.prng.one_in(6) {
            true => tombstone(dataset, &mut lake.prng),
            false => upsert(dataset, lake.written, &mut lake.prng),
        };
        let command = self.by_key(command, &body, &store);
        self.have_done(command, body);
    }

    fn tend(&mut self) {
        let Some(store) = self.leading_store() else { return };
        let now = self.world.now();
        let Some(lake) = &mut self.lake else { return };
        let all = catalog::live(store.as_ref(), LogIndex::MAX);
        let all = all.expect("a store in memory has no faults");
        let Some(record) = lake.prng.pick(&all).cloned() else { return };
        let dataset = record.dataset;
        let applied = store.raft().applied.map_or(LogIndex(0), |applied| applied.index);
        let (what, command) = match lake.prng.below(12) {
            0..=2 => ("seal", Some(Command::Seal(Seal { dataset }))),
            3..=6 => ("compact", compact(&store, dataset, applied, &mut lake.prng)),
            7..=8 => ("expire", Some(Command::Expire(Expire { dataset, floor: applied }))),
            9 if record.name.as_str() == NAME => ("drop", Some(Command::Drop(Drop { dataset }))),
            _ => {
                lake.fill_a_log();
                ("full log", None)
            }
        };
        self.trace.count(now, what, [dataset.incarnation.0, applied.0, 0]);
        if let Some(command) = command {
            self.have_done(command, Vec::new());
        }
    }

    /// Asks any node to move a dataset, also while another one does.
    fn move_somewhere(&mut self) {
        let Some(store) = self.leading_store() else { return };
        let Some(lake) = &mut self.lake else { return };
        let all = catalog::list(store.as_ref(), LogIndex::MAX);
        let all = all.expect("a store in memory has no faults");
        let Some(record) = lake.prng.pick(&all).cloned() else { return };
        let serving = self.wanted.iter().filter_map(|id| self.machines.get(id)?.serving());
        let serving: Vec<Process> = serving.map(|(process, _)| process).collect();
        let Some(&process) = lake.prng.pick(&serving) else { return };
        let Some(node) = lake.node(process).cloned() else { return };
        let to = if record.bucket == DEFAULT_BUCKET { super::COMMON } else { DEFAULT_BUCKET };
        let numbers = [super::machine_of(process), record.dataset.incarnation.0, 0];
        self.trace.count(self.world.now(), "move", numbers);
        self.spawn_caller(process, async move {
            node.move_dataset(&Caller::named("operator"), record.name.as_str(), to).await
        });
    }

    /// Has the log of a node be too long for a while.
    pub(in crate::cluster) fn fill_log_of(&self, id: u64) -> bool {
        let node = self.lake.as_ref().and_then(|lake| lake.open.get(&id));
        node.iter().for_each(|(_, node)| node.fill_log(Fullness::Over));
        node.is_some()
    }

    fn read_somewhere(&mut self) {
        let spoiled = self.lake.as_ref().and_then(|lake| lake.spoiled.as_ref());
        if spoiled.is_some_and(|spoiled| !self.wanted.contains(&spoiled.node)) {
            // Nobody reads there any more.
            self.look_at_spoils();
        }
        let Some(lake) = &mut self.lake else { return };
        let open: Vec<(u64, Process)> = lake.open.iter().map(|(id, of)| (*id, of.0)).collect();
        let spoiled = lake.spoiled.as_ref().map(|spoiled| spoiled.node);
        let drawn = lake.prng.pick(&open).copied();
        let is_spoiled = |(id, _): &(u64, Process)| Some(*id) == spoiled;
        let Some((id, process)) = open.iter().copied().find(is_spoiled).or(drawn) else { return };
        let Some(node) = lake.node(process).cloned() else { return };
        let Some(machine) = self.machines.get(&id) else { return };
        if machine.serving().is_none_or(|(serving, _)| serving != process) || !node.has_caught_up()
        {
            return;
        }
        let Some(at) = machine.store.raft().applied.map(|applied| applied.index) else { return };
        let all = catalog::live(machine.store.as_ref(), at);
        for record in all.expect("a store in memory has no faults") {
            let (node, notes) = (node.clone(), std::rc::Rc::clone(&self.notes));
            lake.read += 1;
            let number = lake.read;
            // The hold is taken here: nothing is deleted between this moment and the first step of the read.
            let held = node.hold(at);
            lake.reads.insert(number, (process, at));
            self.world.spawn(process, async move {
                let answer = read(id, node, record.dataset, at).await;
                drop(held);
                notes.borrow_mut().push(Note::Lake(Told::Read(number, answer)));
            });
        }
    }

    /// Judges an answer, unless the rows may be gone by right; has what is damaged mended, as a query does.
    pub(super) fn take_answer(&mut self, answer: Answer) -> Result<(), Violation> {
        let now = self.world.now();
        let (Some(lake), Some(machine)) = (&self.lake, self.machines.get(&answer.node)) else {
            return Ok(());
        };
        let record = catalog::dataset(machine.store.as_ref(), answer.dataset, LogIndex::MAX);
        let record = record.expect("a store in memory has no faults");
        let is_readable = |record: &DatasetRecord| !record.dropped && record.floor <= answer.at;
        if !record.as_ref().is_some_and(is_readable) {
            self.trace.count(now, "lake: read too late", [answer.node, answer.at.0, 0]);
            return Ok(());
        }
        if let Err(fault) = &answer.rows {
            let is_own = record.is_some_and(|record| record.bucket == DEFAULT_BUCKET);
            match (fault.file, lake.open.get(&answer.node)) {
                (Some((file, true)), Some((_, node))) => node.miss(file),
                (Some((file, false)), Some((_, node))) if is_own => node.schedule_repair(file),
                (Some(_) | None, _) => {}
            }
            self.trace.count(now, "lake: read failed", [answer.node, answer.at.0, 0]);
            self.look_at_spoils();
            return Ok(());
        }
        self.trace.count(now, "lake: read", [answer.node, answer.at.0, 0]);
        answer.judge(&lake.judge.model)?;
        self.look_at_spoils();
        Ok(())
    }
}

impl Lake {
    /// Has the log of a node be as full as is drawn, until that is drawn anew.
    fn fill_a_log(&mut self) {
        let open: Vec<u64> = self.open.keys().copied().collect();
        let fullness = [Fullness::Low, Fullness::Half, Fullness::Half, Fullness::Over];
        let (id, fullness) = (self.prng.pick(&open).copied(), self.prng.pick(&fullness).copied());
        // Derived and not drawn, so that the other choices of a seed stay as they are.
        let fullness = match (fullness, self.written % 4) {
            (Some(Fullness::Over), 0) => Some(Fullness::Backlogged),
            (Some(Fullness::Over), 1) => Some(Fullness::DiskFull),
            _ => fullness,
        };
        if let Some(((_, node), fullness)) = id.and_then(|id| self.open.get(&id)).zip(fullness) {
            node.fill_log(fullness);
        }
    }
}

pub(super) fn dataset_of(store: &MemoryStore, name: &str) -> Option<DatasetRecord> {
    let name = name.parse().expect("a legal name");
    catalog::find(store, &name, LogIndex::MAX).expect("a store in memory has no faults")
}

pub(super) fn table(name: &str, prng: &mut Prng) -> Register {
    let key = Field {
        id: FieldId(0),
        name: "id".to_owned(),
        data_type: DataType::UInt64,
        nullable: false,
    };
    let bucket = if prng.one_in(3) { super::COMMON } else { DEFAULT_BUCKET };
    Register {
        name: name.parse().expect("a legal name"),
        schema: Schema { fields: vec![key], key_columns: vec!["id".to_owned()] },
        bucket: bucket.to_owned(),
        options: DatasetOptions { seal_rows: SEAL_ROWS, ..DatasetOptions::standard() },
    }
}

pub(super) fn upsert(dataset: DatasetKey, number: u64, prng: &mut Prng) -> (Command, Vec<u8>) {
    let row = Row { client: WRITER, number, key: prng.below(KEYS) };
    let length = usize::try_from(24 + prng.below(200)).expect("short");
    let mut body = row.to_bytes(length);
    let rows_bytes = u32::try_from(body.len()).expect("short");
    body.resize(body.len().next_multiple_of(ALIGNMENT), 0);
    let mut keys = KeyBlockBuilder::default();
    keys.push(row.encoded_key(), 0).expect("a short key");
    body.extend_from_slice(keys.build_unique().expect("one key").as_bytes());
    let source = RowSource::Inline { rows: 1, rows_bytes };
    (Command::Upsert(Upsert { dataset, schema_version: SchemaVersion(1), source }), body)
}

/// Hides some keys. So many that no client's name is what a block of them begins with.
fn tombstone(dataset: DatasetKey, prng: &mut Prng) -> (Command, Vec<u8>) {
    let (first, count) = (prng.below(KEYS), 8 + prng.below(4));
    let mut keys = KeyBlockBuilder::default();
    for key in (first..first + count).map(|key| key % KEYS) {
        let row = Row { client: WRITER, number: 0, key };
        keys.push(row.encoded_key(), 0).expect("a short key");
    }
    let body = keys.build_set().expect("a few keys").as_bytes().to_vec();
    let source = TombstoneSource::Inline;
    (Command::Tombstone(Tombstone { dataset, source, predicate: None }), body)
}

/// Returns a compaction of some live files, if there is one.
pub(super) fn compact(
    store: &MemoryStore,
    dataset: DatasetKey,
    cutoff: LogIndex,
    prng: &mut Prng,
) -> Option<Command> {
    let files = catalog::files(store, dataset, LogIndex::MAX);
    let is_free = |file: &FileRecord| file.is_live() && file.reserved_by.is_none();
    let files = files.expect("a store in memory has no faults").into_iter().filter(is_free);
    let mut inputs: Vec<_> = files.map(|file| file.file).collect();
    inputs.retain(|_| !prng.one_in(4));
    inputs.truncate(4);
    (!inputs.is_empty()).then_some(Command::Compact(Compact { dataset, inputs, cutoff }))
}
