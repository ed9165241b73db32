//! The commands and reads of clients.
//!
//! The same action gives the same command, byte for byte except for its timestamp.

use std::rc::Rc;
use std::sync::atomic::Ordering;

use alluvium_simulated_raft::{Error, RaftNode};
use alluvium_state_machine::{MemoryStore, MetaStore as _, catalog};
use alluvium_stdx::Prng;
use alluvium_types::{
    Append, Command, DatasetKey, DatasetOptions, Drop, Entry, Envelope, LogIndex, OpenSession,
    Register, RowSource, Schema, SchemaVersion, Stage, StageContent, UploadId,
};

use super::clients::{Doing, What};
use super::varied::columns;
use super::{Cluster, Note};
use crate::invariants::{Name, Read};

/// The schema of the one dataset, which never changes.
const SCHEMA: SchemaVersion = SchemaVersion(1);
/// Bytes of each part of a large append: three of them fill a segment.
const PART_BYTES: usize = 18_000;
/// Who sends what comes in a burst: no client has this number.
const CROWD: u64 = u64::MAX;

/// Returns the command of a write with its body; nothing for a read.
pub(super) fn command(doing: &Doing) -> Option<(Command, Vec<u8>)> {
    let dataset = doing.dataset;
    match doing.what {
        What::Open { ttl_ms } => Some((Command::OpenSession(OpenSession { ttl_ms }), Vec::new())),
        What::Register { is_varied } => Some((register(is_varied), Vec::new())),
        What::Append { .. } | What::Misuse { .. } => {
            let number = doing.name.1;
            // Some rows are large, so that segments end.
            let length = 16 + number * 37 % 300 + if number.is_multiple_of(8) { 6_000 } else { 0 };
            Some(append(dataset?, doing.name, usize::try_from(length).expect("short")))
        }
        What::Upload { parts, there, .. } => Some(upload(dataset?, doing.name, parts, there)),
        What::Drop => Some((Command::Drop(Drop { dataset: dataset? }), Vec::new())),
        What::Read => None,
    }
}

/// Returns rows that say who sent them.
fn body(name: Name, length: usize) -> Vec<u8> {
    let mut body = [name.0.to_le_bytes(), name.1.to_le_bytes()].concat();
    body.resize(length.max(body.len()), 7);
    body
}

fn append(dataset: DatasetKey, name: Name, length: usize) -> (Command, Vec<u8>) {
    let body = body(name, length);
    let rows_bytes = u32::try_from(body.len()).expect("short");
    let source = RowSource::Inline { rows: 1, rows_bytes };
    (Command::Append(Append { dataset, schema_version: SCHEMA, source }), body)
}

/// Returns the next part of an append, or the append itself when all are there.
fn upload(dataset: DatasetKey, name: Name, parts: u32, there: u32) -> (Command, Vec<u8>) {
    let upload = UploadId(u128::from(name.0) << 64 | u128::from(name.1));
    if there < parts {
        let content = StageContent::Rows { schema_version: SCHEMA, rows: 1 };
        let stage = Stage { dataset, upload, part: there, content };
        return (Command::Stage(stage), body(name, PART_BYTES));
    }
    // The same parts always have the same name.
    let source = RowSource::Staged { upload, parts, content_hash: upload.0 };
    (Command::Append(Append { dataset, schema_version: SCHEMA, source }), Vec::new())
}

fn register(is_varied: bool) -> Command {
    Command::Register(Register {
        name: "river".parse().expect("a legal name"),
        schema: Schema { fields: columns(is_varied), key_columns: Vec::new() },
        bucket: "main".to_owned(),
        options: DatasetOptions::standard(),
    })
}

pub(super) fn entry_of(doing: &Doing, command: Command, body: &[u8], proposed_at_ms: u64) -> Entry {
    let (session, expected_index) = match doing.what {
        What::Append { session, expected } => (Some(session), expected),
        What::Upload { session, parts, there } => ((there == parts).then_some(session), None),
        What::Misuse { session } => (Some(session), None),
        What::Open { .. } | What::Register { .. } | What::Drop | What::Read => (None, None),
    };
    let actor = format!("client-{}", doing.name.0);
    let envelope = Envelope { session, actor, proposed_at_ms, expected_index, command };
    Entry::command(&envelope, body).expect("a small command")
}

/// Reads as the engine does: what is applied once everything acknowledged is.
pub(super) async fn read(
    node: &RaftNode,
    store: &MemoryStore,
    doing: &Doing,
) -> Result<(Read, LogIndex), Error> {
    let promised = node.read_index().await?;
    let dataset = doing.dataset.expect("clients read what they have made");
    let counters = catalog::counters(store, dataset).expect("a store in memory has no faults");
    let index = store.raft().applied.map_or(0, |applied| applied.index.0);
    assert!(promised.0 <= index, "a read is let go before its index is applied");
    Ok((Read { dataset, index, rows: counters.rows_added }, counters.changed_at))
}

impl Cluster {
    /// Returns what the wall clock of a machine shows.
    pub(super) fn wall_ms(&self, id: u64) -> u64 {
        let passed = u64::try_from(self.world.now().as_millis()).unwrap_or(u64::MAX);
        let machine = self.machines.get(&id);
        let first_ms = machine.map_or(0, |machine| machine.wall_ms.load(Ordering::Relaxed));
        first_ms.saturating_add(passed)
    }

    /// Has many appends come to the leader at once, so that one message has many entries, of several segments.
    pub(super) fn burst(&mut self, prng: &mut Prng) -> bool {
        let (Some((process, node)), Some(dataset)) = (self.leader(), self.dataset) else {
            return false;
        };
        let proposed_at_ms = self.wall_ms(super::machine::machine_of(process));
        for number in 0..20 + prng.below(100) {
            let name = (CROWD, self.faults << 32 | number);
            let length = usize::try_from(16 + prng.below(3_000)).expect("short");
            let (command, body) = append(dataset, name, length);
            let (session, actor, expected_index) = (None, "crowd".to_owned(), None);
            let envelope = Envelope { session, actor, proposed_at_ms, expected_index, command };
            let entry = Entry::command(&envelope, &body).expect("a small command");
            let (node, notes) = (node.clone(), Rc::clone(&self.notes));
            let question = self.answers.ask(process);
            self.world.spawn(process, async move {
                drop(node.propose(entry).await);
                notes.borrow_mut().push(Note::Answered(question));
            });
        }
        true
    }
}
