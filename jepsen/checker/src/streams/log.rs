//! The events of a stream table, merged from all reads, and the append of each.

use std::collections::BTreeMap;

use crate::call::{Call, Reply, StoredEvent};
use crate::history::{History, Operation};
use crate::verdict::Doubt;

/// An event that a client has tried to append.
#[derive(Debug, Clone, Copy)]
pub(super) struct Append<'a> {
    pub(super) operation: &'a Operation,
    pub(super) stream: u64,
    /// The version that the client specified, or else the one that the server returned.
    pub(super) version: Option<u64>,
    /// The first operation to end that proves the commit: the append, or a read of the event.
    pub(super) proof: Option<&'a Operation>,
}

impl<'a> Append<'a> {
    /// Returns the proof of the commit, if it ended before `later` began.
    pub(super) fn proof_before(&self, later: &Operation) -> Option<&'a Operation> {
        self.proof.filter(|proof| proof.precedes(later))
    }
}

/// A successful read of the table, or of the consumer's feed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Read<'a> {
    pub(super) operation: &'a Operation,
    /// The position that it starts after. For the feed, the client does not know it.
    pub(super) after: Option<u64>,
    pub(super) events: &'a [StoredEvent],
}

impl Read<'_> {
    /// Returns a position after which the table had no event. An empty feed implies none.
    fn end(&self) -> Option<u64> {
        self.events.iter().map(|event| event.position).max().or(self.after)
    }
}

/// An event, and the first read that returned it at its position.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<'a> {
    pub(super) event: StoredEvent,
    pub(super) reader: &'a Operation,
}

#[derive(Debug, Default)]
pub(super) struct Log<'a> {
    /// By value.
    pub(super) appends: BTreeMap<u64, Append<'a>>,
    /// In order of invocation.
    pub(super) reads: Vec<Read<'a>>,
    /// By position.
    pub(super) entries: BTreeMap<u64, Entry<'a>>,
    /// The position at which each value was first read.
    pub(super) positions: BTreeMap<u64, u64>,
    /// The last position of the longest read from the start. Up to it, every event is known.
    pub(super) complete: u64,
}

impl<'a> Log<'a> {
    pub(super) fn of(history: &'a History) -> Result<Self, Doubt> {
        let mut log = Self::default();
        for operation in history.operations() {
            log.add_append(operation)?;
        }
        for operation in history.operations() {
            log.add_read(operation);
        }
        if log.reads.is_empty() { Err(Doubt::NothingObserved) } else { Ok(log) }
    }

    fn add_append(&mut self, operation: &'a Operation) -> Result<(), Doubt> {
        let Call::AppendEvents { events } = &operation.call else { return Ok(()) };
        let returned = match operation.answer() {
            Some((Reply::Appended { versions }, _)) => versions.as_slice(),
            Some(_) | None => &[],
        };
        let proof = operation.answer().map(|_| operation);
        for (nth, event) in events.iter().enumerate() {
            let version = event.version.or(returned.get(nth).copied());
            let append = Append { operation, stream: event.stream, version, proof };
            if self.appends.insert(event.value, append).is_some() {
                return Err(Doubt::Untraceable { subject: subject(event.value) });
            }
        }
        Ok(())
    }

    fn add_read(&mut self, operation: &'a Operation) {
        let Some((Reply::Events { events }, _)) = operation.answer() else { return };
        let after =
            if let Call::ReadEvents { after } = operation.call { Some(after) } else { None };
        for event in events {
            self.entries
                .entry(event.position)
                .or_insert(Entry { event: *event, reader: operation });
            self.positions.entry(event.value).or_insert(event.position);
            if after == Some(0) {
                self.complete = self.complete.max(event.position);
            }
            if let Some(append) = self.appends.get_mut(&event.value)
                && append.proof.is_none_or(|proof| operation.completed_ns < proof.completed_ns)
            {
                append.proof = Some(operation);
            }
        }
        self.reads.push(Read { operation, after, events });
    }

    /// Whether `read` proves that the table did not have the event with this value.
    pub(super) fn is_absent(&self, value: u64, read: &Read<'_>) -> bool {
        read.end().is_some_and(|end| match self.positions.get(&value) {
            Some(position) => end < *position,
            None => end <= self.complete,
        })
    }

    /// Returns the last read from the start of the table.
    pub(super) fn last_full_read(&self) -> Option<&Read<'a>> {
        self.reads.iter().rfind(|read| read.after == Some(0))
    }
}

/// Names an event in evidence.
pub(super) fn subject(value: u64) -> String {
    format!("event {value}")
}
