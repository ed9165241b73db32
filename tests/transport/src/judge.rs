//! Checks the responses to clients and the entries that nodes applied against INV-R5 and INV-R7 to
//! INV-R9 of `docs/internals/invariants.md`.
//!
//! Every append has a unique number of rows, which identifies it in the state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alluvium_state_machine::{MemoryStore, StateDigest, catalog};
use alluvium_types::LogIndex;

/// Why a run has failed, if it has.
pub(crate) type Verdict = Result<(), String>;

/// Something that happened.
pub(crate) struct Event {
    pub(crate) at: Duration,
    pub(crate) what: &'static str,
    pub(crate) numbers: [u64; 2],
}

#[derive(Default)]
pub(crate) struct Judge {
    pub(crate) now: Duration,
    pub(crate) events: Vec<Event>,
    /// The newest index that any client was told.
    pub(crate) newest: LogIndex,
    /// Appends that were begun.
    pub(crate) appends: u64,
    /// Nodes whose clients were served since the last fault ended; nothing while there are faults.
    pub(crate) served: Option<BTreeSet<u64>>,
    pub(crate) acknowledged: BTreeMap<u64, LogIndex>,
    pub(crate) refused: BTreeSet<u64>,
    digests: BTreeMap<LogIndex, StateDigest>,
}

pub(crate) fn hold(holds: bool, text: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(text()) }
}

impl Judge {
    pub(crate) fn note(&mut self, what: &'static str, numbers: [u64; 2]) {
        self.events.push(Event { at: self.now, what, numbers });
    }

    /// Judges an answer to a call that began when `floor` was the newest index.
    pub(crate) fn told(
        &mut self,
        what: &'static str,
        node: u64,
        floor: LogIndex,
        index: LogIndex,
    ) -> Verdict {
        self.note(what, [node, index.0]);
        self.newest = self.newest.max(index);
        hold(floor <= index, || {
            format!("INV-R9: a {what} at node {node} has {index}, behind {floor}")
        })
    }

    pub(crate) fn applied(&mut self, node: u64, index: LogIndex, digest: StateDigest) -> Verdict {
        let known = *self.digests.entry(index).or_insert(digest);
        hold(known == digest, || format!("INV-R5: node {node} has another state at {index}"))
    }

    /// Judges the state that all nodes have in the end.
    pub(crate) fn end(&self, store: &MemoryStore) -> Verdict {
        let mut found = BTreeMap::new();
        for record in catalog::list(store, LogIndex::MAX).expect("it is in memory") {
            for (index, delta) in
                catalog::deltas(store, record.dataset, LogIndex::MAX).expect("it is in memory")
            {
                let append = delta.rows;
                hold(found.insert(append, index).is_none(), || {
                    format!("INV-R7: {append} is there twice")
                })?;
                hold(!self.refused.contains(&append), || {
                    format!("INV-R8: {append} was refused, and is there")
                })?;
            }
        }
        let lost =
            self.acknowledged.iter().find(|(append, index)| found.get(append) != Some(index));
        hold(lost.is_none(), || format!("INV-R7: {lost:?} was acknowledged, and is not there"))
    }
}
