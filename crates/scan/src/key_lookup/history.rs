//! The tombstones and unsealed rows of a table by the keys of an index, extended as the log grows.
//!
//! It holds facts that never change: a tombstone names a key, or a delta has it in some row.
//! Invariant: it has all facts of each kind that lie above that kind's floor and at or below `upto`.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard};

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DeltaRecord;
use alluvium_stdx::memory::scaled;
use alluvium_types::LogIndex;

use super::parts::Parts;
use super::probe::{Index, KeyRange, Probe};
use super::{
    ENTRY_BYTES, EXAMINED_MAX, HISTORY_CACHE_BYTES, INLINE_LOG_BYTES, LOOKUP_UNSEALED_ROWS_MAX,
    Lookup, Miss, ROWS_MAX, lock,
};

/// What a fact takes beside its key.
const FACT_BYTES: usize = 80;
/// One table may use this much; with more, its lookups scan until a seal or a compaction.
const BYTES_MAX: usize = HISTORY_CACHE_BYTES * 3 / 4;
/// The most log entries and tombstone keys that a lookup catches up with on a client's thread.
const INLINE_GAP_MAX: u64 = 512;

/// A key of a tombstone, or a row of a delta.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fact {
    pub(super) key: Box<[u8]>,
    /// That of the tombstone or the delta.
    pub(super) index: LogIndex,
    pub(super) row: usize,
    /// Where the table's key begins in `key`.
    key_start: usize,
}

impl Fact {
    /// Returns the lowest fact of a key at an index.
    fn first(key: &[u8], index: LogIndex) -> Self {
        Self { key: key.into(), index, row: 0, key_start: 0 }
    }

    fn bytes(&self) -> usize {
        FACT_BYTES + self.key.len()
    }
}

#[derive(Default)]
struct Facts {
    all: BTreeSet<Fact>,
    bytes: usize,
    /// It is complete above this index.
    floor: LogIndex,
    /// The floor that lookups at `upto` need.
    needed: LogIndex,
}

impl Facts {
    fn insert(&mut self, fact: Fact) {
        let bytes = fact.bytes();
        self.bytes += if self.all.insert(fact) { bytes } else { 0 };
    }

    /// Adds later facts to these, which are complete up to `upto`.
    fn extend(&mut self, new: Self, upto: LogIndex) {
        if upto < new.floor {
            // What lies between was sealed or folded before it was read.
            *self = new;
            return;
        }
        // One step behind, for the lookups that began before a seal or compaction.
        if self.needed < new.needed {
            let floor = self.needed;
            self.all.retain(|fact| floor < fact.index);
            self.bytes = self.all.iter().map(Fact::bytes).sum();
            self.floor = self.floor.max(floor);
        }
        self.needed = new.needed;
        new.all.into_iter().for_each(|fact| self.insert(fact));
    }

    /// Returns the facts of a key from one index to another, both included.
    fn of(
        &self,
        key: &[u8],
        from: LogIndex,
        to: LogIndex,
    ) -> impl DoubleEndedIterator<Item = &Fact> {
        self.all.range(Fact::first(key, from.min(to.next()))..Fact::first(key, to.next()))
    }
}

#[derive(Default)]
pub(super) struct History {
    upto: LogIndex,
    tombstones: Facts,
    rows: Facts,
    /// The floor of tombstones at which there were too many.
    too_large_at: Option<LogIndex>,
}

/// The history of a table at the index of a lookup.
pub(super) struct HistoryAt<'a> {
    // Concurrent lookups extend it. It is held for one search.
    shared: Arc<Mutex<History>>,
    parts: &'a Parts,
    at: LogIndex,
}

impl HistoryAt<'_> {
    /// Other lookups may have dropped facts since the last call.
    fn complete(&self) -> Result<MutexGuard<'_, History>, Miss> {
        let history = lock(&self.shared);
        let is_complete = self.at <= history.upto && history.covers(self.parts);
        if is_complete { Ok(history) } else { Err(Miss::NeedsScan) }
    }

    /// Returns the last tombstone of one of the table's keys that matters, or zero.
    pub(super) fn deleted_at(&self, key: &[u8]) -> Result<LogIndex, Miss> {
        Ok(self.complete()?.deleted_at(key, self.at))
    }

    /// Returns the first rows of a range that no tombstone hides. Some may have been sealed.
    pub(super) fn rows_in(&self, range: &KeyRange, probe: &Probe) -> Result<Vec<Fact>, Miss> {
        let (history, mut found) = (self.complete()?, Vec::new());
        if history.rows.all.is_empty() {
            return Ok(found);
        }
        let [mut start, mut end] =
            [&range.start, &range.end].map(|it| Fact::first(it, LogIndex(0)));
        // One more than a lookup may return.
        let wanted = probe.rows_max().min(ROWS_MAX + 1);
        for _ in 0..EXAMINED_MAX {
            let bounds = (Bound::Included(&start), Bound::Excluded(&end));
            let left =
                (start < end && found.len() < wanted).then(|| history.rows.all.range(bounds));
            let next = left
                .and_then(|mut it| if probe.is_descending() { it.next_back() } else { it.next() });
            let Some(Fact { key, key_start, .. }) = next else { return Ok(found) };
            // It skips the versions that later ones have replaced.
            let deleted_at = history.deleted_at(&key[*key_start..], self.at);
            let rows =
                history.rows.of(key, deleted_at.max(self.parts.deltas_after.next()), self.at);
            found.extend(rows.take(wanted - found.len()).cloned());
            match probe.is_descending() {
                true => end = Fact::first(key, LogIndex(0)),
                false => start = Fact::first(key, LogIndex::MAX),
            }
        }
        Err(Miss::NeedsScan)
    }
}

impl History {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.tombstones.bytes + self.rows.bytes
    }

    /// Returns whether it has the facts for a lookup, or can be extended to have them.
    fn reaches(&self, parts: &Parts, at: LogIndex) -> bool {
        self.upto < at || self.covers(parts)
    }

    fn covers(&self, parts: &Parts) -> bool {
        self.tombstones.floor <= parts.tombstones_after && self.rows.floor <= parts.deltas_after
    }

    fn deleted_at(&self, key: &[u8], at: LogIndex) -> LogIndex {
        if self.tombstones.all.is_empty() {
            return LogIndex(0);
        }
        self.tombstones.of(key, LogIndex(0), at).next_back().map_or(LogIndex(0), |it| it.index)
    }
}

impl Lookup<'_> {
    pub(super) fn history<'a>(
        &self,
        parts: &'a Parts,
        index: &Index,
    ) -> Result<HistoryAt<'a>, Miss> {
        let (version, at) = (self.dataset.record.schema_version, self.dataset.at);
        let key = |is_past| (self.dataset.key(), version, index.id, is_past);
        // Shared, so that concurrent lookups of a table extend its history once.
        let reaches = |it: &Arc<Mutex<History>>| lock(it).reaches(parts, at);
        let cached = |is_past| lock(&self.caches.histories).get(&key(is_past));
        let (dataset, shared) = match cached(false).unwrap_or_default() {
            present if reaches(&present) => (key(false), present),
            // A change feed or a refresh reads from before a seal or a compaction.
            _ => (key(true), cached(true).filter(reaches).unwrap_or_default()),
        };
        let mut history = lock(&shared);
        if history.too_large_at == Some(parts.tombstones_after) {
            return Err(Miss::NeedsScan);
        }
        if history.upto < at {
            let after = if history.covers(parts) { history.upto } else { LogIndex(0) };
            drop(history);
            let new = self.read_history(parts, index, after)?;
            history = lock(&shared);
            merge(&mut history, new, after);
            lock(&self.caches.histories).put(dataset, Arc::clone(&shared), history.bytes());
        }
        drop(history);
        Ok(HistoryAt { shared, parts, at })
    }

    /// Reads the facts above `after` that lookups at this index need.
    fn read_history(&self, parts: &Parts, index: &Index, after: LogIndex) -> Result<History, Miss> {
        let (dataset, at) = (self.dataset.key(), self.dataset.at);
        let above =
            |needed: LogIndex| Facts { floor: needed.max(after), needed, ..Facts::default() };
        let (mut tombstones, mut rows) = (above(parts.tombstones_after), above(parts.deltas_after));
        let view = &self.sources.view;
        // The counters are those of now: a table that has not changed since has nothing to read.
        let changed_at = catalog::counters(view.as_ref(), dataset)?.changed_at;
        if changed_at == LogIndex(0) || after < changed_at {
            if INLINE_GAP_MAX < at.0 - tombstones.floor.min(rows.floor).0 {
                self.allow_blocking()?;
            }
            let deltas = self.dataset.guard(view, |view| {
                Ok(catalog::deltas_in(view, dataset, LogIndex(rows.floor.0 + 1), at, at)?)
            })?;
            self.add_rows(&deltas, index, &mut rows)?;
            let blocks = self.dataset.guard(view, |view| {
                Ok(catalog::tombstones_after(view, dataset, tombstones.floor, at)?)
            })?;
            let keys: usize = blocks.iter().map(|(_, block)| block.len() as usize).sum();
            if scaled(BYTES_MAX) < keys * FACT_BYTES {
                return Ok(History::too_large(parts.tombstones_after));
            }
            if INLINE_GAP_MAX < keys as u64 {
                self.allow_blocking()?;
            }
            for (index, block) in &blocks {
                block.iter().for_each(|key| tombstones.insert(Fact::first(key, *index)));
            }
        }
        Ok(History { upto: at, tombstones, rows, too_large_at: None })
    }

    fn add_rows(
        &self,
        deltas: &[(LogIndex, DeltaRecord)],
        index: &Index,
        facts: &mut Facts,
    ) -> Result<(), Miss> {
        if LOOKUP_UNSEALED_ROWS_MAX < deltas.iter().map(|(_, delta)| delta.rows).sum() {
            return Err(Miss::NeedsScan);
        }
        if INLINE_LOG_BYTES < deltas.iter().map(|(_, delta)| delta.bytes).sum() {
            self.allow_blocking()?;
        }
        for (at, delta) in deltas {
            let ((schema, batches), mut row) = (self.decode(*at, delta)?, 0);
            for batch in batches {
                index.encode(&batch, &schema, |key, key_start| {
                    facts.insert(Fact { key: key.into(), index: *at, row, key_start });
                    row += 1;
                })?;
            }
        }
        Ok(())
    }
}

impl History {
    fn too_large(floor: LogIndex) -> Self {
        Self { too_large_at: Some(floor), ..Self::default() }
    }
}

/// Adds what was read above `after` while the lock was free.
fn merge(history: &mut History, new: History, after: LogIndex) {
    if new.too_large_at.is_some() || (after == LogIndex(0) && history.upto < new.upto) {
        *history = new;
    } else if history.upto < new.upto && after <= history.upto {
        history.tombstones.extend(new.tombstones, history.upto);
        history.rows.extend(new.rows, history.upto);
        history.upto = new.upto;
    }
    if scaled(BYTES_MAX) < history.bytes() {
        *history = History::too_large(history.tombstones.needed);
    }
}
