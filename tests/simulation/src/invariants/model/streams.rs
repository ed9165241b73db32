//! Stream tables and their consumer in the model, which counts heads and positions itself.
//!
//! A write is accepted only if it follows its heads and its consumer's position (INV-R36), and is
//! rejected as a conflict only if it does not (INV-R13). So exactly one of two racing writes wins.
//! A position is part of its row, which the checks of files and reads compare on every node.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_simulated_rows::{EVENT_BYTES, with_position};
use alluvium_state_machine::{Key, MemoryStore, ScanRange, Table, View as _, catalog};
use alluvium_types::{
    Command, ConsumerAction, ConsumerChange, ConsumerPosition, DatasetKey, DefinitionFault,
    Envelope, KeyedWrite, LogIndex, Maintenance, Outcome, Rejection, Response, RowWrite, RunSource,
    SessionRef, Step, StreamChange, VersionRun,
};

use super::Model;
use crate::invariants::{Violation, hold};

/// The expected state of stream tables and of the one consumer.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    heads: BTreeMap<(DatasetKey, u128), i64>,
    last_positions: BTreeMap<DatasetKey, u64>,
    consumer: Option<ConsumerPosition>,
    /// All committed events, without their positions.
    events: BTreeSet<Vec<u8>>,
    /// The sequence numbers whose omitted versions another writer took first.
    overtaken: Vec<SessionRef>,
    /// Whether a table with heads was dropped since the last complete sweep.
    has_retired: bool,
    /// How often the run reached each case.
    pub(crate) counts: BTreeMap<&'static str, u64>,
}

/// What a command does to streams and the consumer.
#[derive(Default)]
struct Write<'a> {
    runs: Vec<(DatasetKey, VersionRun)>,
    consumer: Option<&'a ConsumerChange>,
    /// The name under which it is counted.
    kind: &'static str,
}

impl<'a> Write<'a> {
    fn of(command: &'a Command) -> Self {
        let (mut write, mut appends) = (Self::default(), Vec::new());
        if let Command::Keyed(KeyedWrite { write: RowWrite::Events(rows, heads), shares, .. }) =
            command
        {
            write.kind = if shares.is_empty() { "streams: appends" } else { "streams: combined" };
            appends.push((rows.dataset, heads));
        } else if let Command::Transaction(transaction) = command {
            write.kind = "streams: consumer changes";
            for step in &transaction.steps {
                if let Step::Stream(dataset, StreamChange::Append(heads)) = step {
                    write.kind = "streams: transactions";
                    appends.push((*dataset, heads));
                } else if let Step::Consumer(_, change) = step {
                    write.consumer = Some(change);
                }
            }
        }
        for (dataset, heads) in appends {
            let RunSource::Inline(runs) = &heads.runs else { unreachable!("none are staged") };
            write.runs.extend(runs.iter().map(|run| (dataset, *run)));
        }
        write
    }
}

impl Streams {
    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Checks the response to the entry at `index`, and follows it. `store` has applied the entry.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are outcomes of other commands")]
    pub(super) fn apply(
        &mut self,
        index: u64,
        envelope: &Envelope,
        response: &Response,
        store: &MemoryStore,
    ) -> Result<(), Violation> {
        let write = Write::of(&envelope.command);
        let is_rejected = matches!(response.outcome, Outcome::Rejected(_));
        if write.runs.is_empty() && write.consumer.is_none() {
            return if is_rejected { Ok(()) } else { self.maintain(&envelope.command, store) };
        }
        let is_overtaken = envelope.session.is_some_and(|it| self.overtaken.contains(&it));
        if response.index.0 != index {
            self.count("streams: replays");
            return hold("INV-R13", !is_renumbered(&response.outcome), || {
                format!("a conflict of omitted versions used up {:?}", envelope.session)
            });
        }
        let head = |dataset, stream| self.heads.get(&(dataset, stream)).copied().unwrap_or(0);
        let follows = write.runs.iter().all(|(of, run)| run.first == head(*of, run.stream) + 1);
        let is_current = match write.consumer {
            Some(ConsumerChange::Alter(_, ConsumerAction::Advance { from, .. })) => {
                self.consumer == Some(*from)
            }
            Some(ConsumerChange::Alter(..) | ConsumerChange::Create { .. }) | None => true,
        };
        let (id, holds, what) = match &response.outcome {
            Outcome::Rejected(Rejection::Definition(DefinitionFault::HeadMoved { .. })) => {
                ("INV-R13", !follows, "streams: conflicts")
            }
            Outcome::Rejected(Rejection::Definition(DefinitionFault::ConsumerMoved(_))) => {
                ("INV-R13", !is_current, "streams: lost advances")
            }
            Outcome::Rejected(other) => {
                ("INV-R13", is_expected(other), "streams: other rejections")
            }
            Outcome::Appended { .. } | Outcome::Committed { .. } => {
                ("INV-R36", follows && is_current, write.kind)
            }
            other => unreachable!("{other:?} is the outcome of another command"),
        };
        hold(id, holds, || {
            let (command, heads, consumer) = (&envelope.command, &self.heads, self.consumer);
            format!("{command:?} got {response:?} at heads {heads:?} and consumer {consumer:?}")
        })?;
        self.count(what);
        self.overtaken.extend(envelope.session.filter(|_| is_renumbered(&response.outcome)));
        if !is_rejected {
            self.accept(LogIndex(index), &write, is_overtaken);
        }
        Ok(())
    }

    fn accept(&mut self, index: LogIndex, write: &Write<'_>, is_overtaken: bool) {
        if is_overtaken {
            self.count("streams: renumbered");
        }
        for (dataset, run) in &write.runs {
            self.heads.insert((*dataset, run.stream), run.last);
            self.last_positions.entry(*dataset).or_default();
        }
        self.consumer = match write.consumer {
            Some(&ConsumerChange::Create { needs_snapshot, .. }) => {
                Some(ConsumerPosition { index, needs_snapshot })
            }
            Some(&ConsumerChange::Alter(_, ConsumerAction::Advance { to, .. })) => {
                self.count("streams: advances");
                Some(ConsumerPosition { index: to, needs_snapshot: false })
            }
            Some(ConsumerChange::Alter(_, ConsumerAction::Drop)) => None,
            Some(ConsumerChange::Alter(_, ConsumerAction::SetHold(_))) | None => self.consumer,
        };
    }

    /// Follows drops, and checks that a complete sweep leaves only the heads of live tables.
    fn maintain(&mut self, command: &Command, store: &MemoryStore) -> Result<(), Violation> {
        if command.attestation().is_some_and(|it| self.last_positions.contains_key(&it.dataset)) {
            self.count("streams: files");
        } else if let Command::Drop(dropped) = command {
            let before = self.heads.len();
            self.heads.retain(|(dataset, _), _| *dataset != dropped.dataset);
            self.has_retired |= self.heads.len() < before;
        } else if matches!(command, Command::Maintenance(Maintenance::SweepHeads))
            && catalog::retired_heads(store).expect("no faults").is_none()
        {
            let (table, prefix, expected) = (Table::StreamHead, &Key::empty(), self.heads.len());
            let all = ScanRange { table, prefix, from: None, limit: expected + 1 };
            let found = store.scan_at(&all, LogIndex::MAX).expect("no faults").len();
            hold("INV-R36", found == expected, || {
                format!("a sweep left {found} heads, and the live tables have {expected}")
            })?;
            if std::mem::take(&mut self.has_retired) {
                self.count("streams: sweeps");
            }
        }
        Ok(())
    }
}

/// Returns whether the proposer may choose other versions under the same sequence number.
fn is_renumbered(outcome: &Outcome) -> bool {
    let Outcome::Rejected(Rejection::Definition(fault)) = outcome else { return false };
    matches!(fault, DefinitionFault::HeadMoved { is_numbered: true, .. })
}

/// Returns whether a drop, a retry or a clock jump can cause a rejection.
fn is_expected(rejection: &Rejection) -> bool {
    matches!(
        rejection,
        Rejection::DatasetNotFound { .. }
            | Rejection::SequenceConflict { .. }
            | Rejection::SessionExpired { .. }
            | Rejection::Upload { .. }
            | Rejection::Definition(
                DefinitionFault::ConsumerExists(_) | DefinitionFault::ConsumerNotFound(_)
            )
    )
}

impl Model {
    /// Splits the bodies that an entry has added to stream tables, and numbers their events.
    pub(super) fn number_events(&mut self, index: u64, command: &Command) -> Result<(), Violation> {
        for (dataset, _) in command.added_rows() {
            let Some(last) = self.streams.last_positions.get_mut(&dataset) else { continue };
            let rows = &mut self.datasets.entry(dataset).or_default().rows;
            let added = rows.split_off(rows.partition_point(|(at, _)| *at < index));
            for event in added.iter().flat_map(|(_, body)| body.chunks(EVENT_BYTES)) {
                hold("INV-R7", self.streams.events.insert(event.to_vec()), || {
                    format!("an event was appended again at index {index}")
                })?;
                *last += 1;
                rows.push((index, with_position(event, *last)));
            }
        }
        Ok(())
    }
}
