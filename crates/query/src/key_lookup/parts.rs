//! The live files of a table at one index, and where its deltas and tombstones begin.

use std::sync::Arc;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{FieldId, LogIndex};

use super::{Bounds, ENTRY_BYTES, Lookup, Miss, lock};

/// The most files whose records a lookup reads on a client's thread.
const INLINE_FILES_MAX: usize = 64;

pub(super) struct Parts {
    at: LogIndex,
    pub(super) files: Vec<LiveFile>,
    /// Of all files, with the deleted ones.
    pub(super) rows: usize,
    /// No delta is at or below this index.
    pub(super) deltas_after: LogIndex,
    /// No tombstone at or below this index hides a row.
    pub(super) tombstones_after: LogIndex,
}

pub(super) struct LiveFile {
    pub(super) record: FileRecord,
    /// No tombstone at or below this index hides one of its rows.
    pub(super) visible_after: LogIndex,
    /// A tombstone above this index hides all its rows that have the key.
    hidden_after: LogIndex,
    bounds: Option<Bounds>,
}

impl LiveFile {
    fn new(record: FileRecord, first_key: FieldId) -> Option<Self> {
        let attested = record.attested().filter(|_| record.is_live())?;
        let visible_after = record.folded_to.max(attested.first_index);
        let hidden_after = record.folded_to.max(attested.last_index);
        let bounds = Bounds::of(attested, first_key);
        Some(Self { record, visible_after, hidden_after, bounds })
    }

    /// Returns whether it may have a visible row of a key whose last tombstone is `deleted_at`.
    pub(super) fn may_have(&self, key: &[u8], deleted_at: LogIndex) -> bool {
        deleted_at <= self.hidden_after && self.bounds.as_ref().is_none_or(|it| it.may_have(key))
    }

    fn bytes(&self) -> usize {
        let attested = self.record.attested();
        ENTRY_BYTES + attested.map_or(0, |it| 128 * it.stats.len() + 32 * it.digest.blocks.len())
    }
}

impl Lookup<'_> {
    pub(super) fn parts(&self) -> Result<Arc<Parts>, Miss> {
        let (dataset, at) = (self.dataset.key(), self.dataset.at);
        let cached = lock(&self.caches.parts).get(&dataset);
        match &cached {
            Some(parts) if parts.at == at => return Ok(Arc::clone(parts)),
            Some(parts) if parts.files.len() <= INLINE_FILES_MAX => {}
            Some(_) | None => self.allow_blocking()?,
        }
        let (records, first_delta) = self.dataset.guard(&self.sources.view, |view| {
            let records = catalog::current_files(view, dataset, at)?;
            let first_delta = catalog::first_delta(view, dataset, &records, at)?;
            Ok((records, first_delta))
        })?;
        let first_key = self.dataset.schema.key_fields().first().ok_or(Miss::NeedsScan)?.id;
        let files: Vec<LiveFile> =
            records.into_iter().filter_map(|record| LiveFile::new(record, first_key)).collect();
        let deltas_after = LogIndex(first_delta.0.saturating_sub(1)).min(at);
        let tombstones_after =
            files.iter().map(|file| file.visible_after).fold(first_delta.min(at), LogIndex::min);
        let bytes = ENTRY_BYTES + files.iter().map(LiveFile::bytes).sum::<usize>();
        let rows = files.iter().filter_map(|file| file.record.attested()).map(|it| it.rows);
        let rows = usize::try_from(rows.sum::<u64>())?;
        let parts = Arc::new(Parts { at, files, rows, deltas_after, tombstones_after });
        if cached.is_none_or(|cached| cached.at < at) {
            lock(&self.caches.parts).put(dataset, Arc::clone(&parts), bytes);
        }
        Ok(parts)
    }
}
