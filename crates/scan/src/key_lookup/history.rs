//! The tombstones and unsealed rows of a table by key, extended as the log grows.
//!
//! It holds facts that never change: a tombstone names a key, or a delta has it in some row.
//! Invariant: it has all facts of each kind that lie above that kind's floor and at or below `upto`.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use alluvium_rows::{KeyEncoder, adapt};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DeltaRecord;
use alluvium_stdx::memory::scaled;
use alluvium_types::LogIndex;

use super::parts::Parts;
use super::{
    ENTRY_BYTES, HISTORY_CACHE_BYTES, INLINE_LOG_BYTES, LOOKUP_UNSEALED_ROWS_MAX, Lookup, Miss,
    ROWS_MAX, lock,
};

/// What a fact takes beside its key.
const FACT_BYTES: usize = 72;
/// One table may use this much; with more, its lookups scan until a seal or a compaction.
const BYTES_MAX: usize = HISTORY_CACHE_BYTES * 3 / 4;
/// The most log entries and tombstone keys that a lookup catches up with on a client's thread.
const INLINE_GAP_MAX: u64 = 512;

/// A key, the index of a tombstone or delta, and the row in a delta.
type Fact = (Box<[u8]>, LogIndex, usize);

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
        let bytes = FACT_BYTES + fact.0.len();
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
            self.all.retain(|(_, index, _)| floor < *index);
            self.bytes = self.all.iter().map(|fact| FACT_BYTES + fact.0.len()).sum();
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
        self.all.range((Box::from(key), from, 0)..=(Box::from(key), to, usize::MAX))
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

/// What the log says about a key at an index.
pub(super) struct KeyHistory {
    /// The last tombstone that matters, or zero.
    pub(super) deleted_at: LogIndex,
    /// The delta and row of each append since. Some may have been sealed.
    pub(super) rows: Vec<(LogIndex, usize)>,
}

impl History {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.tombstones.bytes + self.rows.bytes
    }

    fn covers(&self, parts: &Parts) -> bool {
        self.tombstones.floor <= parts.tombstones_after && self.rows.floor <= parts.deltas_after
    }

    fn of(&self, key: &[u8], parts: &Parts, at: LogIndex) -> KeyHistory {
        let last = self.tombstones.of(key, LogIndex(0), at).next_back();
        let deleted_at = last.map_or(LogIndex(0), |(_, index, _)| *index);
        let rows = self.rows.of(key, deleted_at, at).filter(|it| parts.deltas_after < it.1);
        // One more than a lookup may return.
        let rows = rows.take(ROWS_MAX + 1).map(|(_, index, row)| (*index, *row)).collect();
        KeyHistory { deleted_at, rows }
    }
}

impl Lookup<'_> {
    pub(super) fn histories(
        &self,
        parts: &Parts,
        keys: &[Vec<u8>],
    ) -> Result<Vec<KeyHistory>, Miss> {
        let (dataset, at) =
            ((self.dataset.key(), self.dataset.record.schema_version), self.dataset.at);
        // Shared, so that concurrent lookups of a table extend its history once.
        let shared: Arc<Mutex<History>> =
            lock(&self.caches.histories).get(&dataset).unwrap_or_default();
        let mut history = lock(&shared);
        if history.too_large_at == Some(parts.tombstones_after) {
            return Err(Miss::NeedsScan);
        }
        if history.upto < at {
            let after = if history.covers(parts) { history.upto } else { LogIndex(0) };
            drop(history);
            let new = self.read_history(parts, after)?;
            history = lock(&shared);
            merge(&mut history, new, after);
            lock(&self.caches.histories).put(dataset, Arc::clone(&shared), history.bytes());
        }
        let found: Vec<KeyHistory> = keys.iter().map(|key| history.of(key, parts, at)).collect();
        let is_complete = at <= history.upto && history.covers(parts);
        match is_complete && found.iter().all(|it| it.rows.len() <= ROWS_MAX) {
            true => Ok(found),
            false => Err(Miss::NeedsScan),
        }
    }

    /// Reads the facts above `after` that lookups at this index need.
    fn read_history(&self, parts: &Parts, after: LogIndex) -> Result<History, Miss> {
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
            self.add_rows(&deltas, &mut rows)?;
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
                block.iter().for_each(|key| tombstones.insert((key.into(), *index, 0)));
            }
        }
        Ok(History { upto: at, tombstones, rows, too_large_at: None })
    }

    fn add_rows(&self, deltas: &[(LogIndex, DeltaRecord)], facts: &mut Facts) -> Result<(), Miss> {
        if LOOKUP_UNSEALED_ROWS_MAX < deltas.iter().map(|(_, delta)| delta.rows).sum() {
            return Err(Miss::NeedsScan);
        }
        if INLINE_LOG_BYTES < deltas.iter().map(|(_, delta)| delta.bytes).sum() {
            self.allow_blocking()?;
        }
        let mut key_schema = self.dataset.schema.clone();
        key_schema.fields.retain(|field| key_schema.key_columns.contains(&field.name));
        let encoder = KeyEncoder::new(&key_schema)?;
        for (index, delta) in deltas {
            let ((schema, batches), mut first) = (self.decode(*index, delta)?, 0);
            for batch in batches {
                encoder.encode_rows(&adapt(&batch, &schema, &key_schema)?, |row, key| {
                    facts.insert((key.into(), *index, first + row));
                    Ok(())
                })?;
                first += batch.num_rows();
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
