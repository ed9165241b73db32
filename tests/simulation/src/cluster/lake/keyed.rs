//! Turns the upserts of a run into read-modify-writes that conflict by key (ADR 0051).

use alluvium_simulated_rows::Row;
use alluvium_state_machine::{MemoryStore, catalog};
use alluvium_types::codec::KEYED_FORMAT;
use alluvium_types::{
    Command, Entry, Envelope, KeySet, KeyedWrite, LogIndex, Maintenance, RowWrite,
};

use super::super::Cluster;
use super::machine_of;
use crate::plan::Mischief;

/// The most entries between a write's read and its proposal.
const AGE_MAX: u64 = 24;

impl Cluster {
    /// Returns an upsert as a write that has read its key a few entries ago, if the run has those.
    pub(super) fn by_key(&mut self, command: Command, body: &[u8], store: &MemoryStore) -> Command {
        // The earlier program cannot read them.
        let is_upgraded = self.plan.mischief.contains(&Mischief::Upgrade);
        let lake = self.lake.as_mut().filter(|lake| lake.is_keyed && !is_upgraded);
        let (Some(lake), Command::Upsert(upsert)) = (lake, &command) else { return command };
        if catalog::format(store).expect("a store in memory has no faults") < KEYED_FORMAT {
            self.raise_format(KEYED_FORMAT);
            return command;
        }
        let row = Row::parse(body).expect("the body starts with its row");
        let keys = KeySet::of(upsert.dataset, [row.encoded_key()]);
        let applied = store.applied().map_or(0, |applied| applied.index.0);
        let since = LogIndex(applied.saturating_sub(lake.prng.below(AGE_MAX)));
        Command::Keyed(KeyedWrite {
            write: RowWrite::Upsert(upsert.clone()),
            unchanged: vec![(keys.clone(), since)],
            written: vec![keys],
            shares: Vec::new(),
        })
    }

    /// Simulated members report no format, so the harness raises it.
    pub(super) fn raise_format(&mut self, format: u16) {
        let Some((process, node)) = self.leader() else { return };
        let envelope = Envelope {
            session: None,
            actor: "operator".to_owned(),
            proposed_at_ms: self.wall_ms(machine_of(process)),
            expected_index: None,
            command: Command::Maintenance(Maintenance::RaiseFormat { format }),
        };
        let entry = Entry::command(&envelope, &[]).expect("a small command");
        self.world.spawn(process, async move { drop(node.propose(entry).await) });
    }
}
