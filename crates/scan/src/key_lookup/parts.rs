//! The live files of a table at one index, and where its deltas and tombstones begin.

use std::sync::Arc;

use alluvium_materialize::KeyBounds;
use alluvium_state_machine::catalog::{self, FileList};
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{FieldId, LogIndex};

use super::probe::KeyRange;
use super::{ENTRY_BYTES, Lookup, Miss, lock};

/// The most files whose records a lookup reads on a client's thread.
const INLINE_FILES_MAX: usize = 64;
/// About what the encoded bounds of a file take.
const BOUNDS_BYTES: usize = 64;

/// It stays the same allocation while the files are the same.
pub(super) type LiveFiles = Arc<[Arc<LiveFile>]>;

pub(super) struct Parts {
    at: LogIndex,
    list: Arc<FileList>,
    first_delta: LogIndex,
    first_key: Option<FieldId>,
    pub(super) files: LiveFiles,
    /// No delta is at or below this index.
    pub(super) deltas_after: LogIndex,
    /// No tombstone at or below this index hides a row.
    pub(super) tombstones_after: LogIndex,
}

pub(super) struct LiveFile {
    /// Without block hashes.
    pub(super) record: Arc<FileRecord>,
    pub(super) rows: u64,
    /// No tombstone at or below this index hides one of its rows.
    pub(super) visible_after: LogIndex,
    /// A tombstone above this index hides all its rows that have the key.
    pub(super) hidden_after: LogIndex,
    /// The bounds of the table's key in it.
    pub(super) keys: KeyRange,
}

impl LiveFile {
    fn new(record: Arc<FileRecord>, first_key: Option<FieldId>) -> Option<Self> {
        let attested = record.attested().filter(|_| record.is_live())?;
        let visible_after = record.folded_to.max(attested.first_index);
        let hidden_after = record.folded_to.max(attested.last_index);
        let bounds = first_key.and_then(|it| KeyBounds::of(attested, it));
        let keys = bounds.map_or_else(|| KeyRange::of_prefix(&[]), KeyRange::of_bounds);
        Some(Self { rows: attested.rows, record, visible_after, hidden_after, keys })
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
        let (list, first_delta) = self.dataset.guard(&self.sources.view, |view| {
            let list = catalog::file_list(view, dataset, at)?;
            // Only a new file takes the place of a delta.
            let same = cached
                .as_ref()
                .filter(|it| Arc::ptr_eq(&it.list, &list) && it.first_delta <= it.at);
            let first_delta = match same {
                Some(parts) => parts.first_delta,
                None => catalog::first_delta(view, dataset, &list.planned(), at)?,
            };
            Ok((list, first_delta))
        })?;
        let first_key = self.dataset.schema.key_fields().first().map(|it| it.id);
        let known = cached
            .as_ref()
            .filter(|it| it.first_key == first_key)
            .map_or(&[][..], |it| &it.files[..]);
        let mut known = known.iter().peekable();
        let file = |record: &Arc<FileRecord>| {
            let is_same = |it: &&Arc<LiveFile>| Arc::ptr_eq(&it.record, record);
            while known.next_if(|it| !is_same(it) && it.record.file <= record.file).is_some() {}
            known
                .next_if(is_same)
                .cloned()
                .or_else(|| LiveFile::new(Arc::clone(record), first_key).map(Arc::new))
        };
        let files = Vec::from_iter(list.live.iter().filter_map(file));
        let is_same =
            |old: &&LiveFiles| old.iter().map(Arc::as_ptr).eq(files.iter().map(Arc::as_ptr));
        let files = cached
            .as_ref()
            .map(|it| &it.files)
            .filter(is_same)
            .cloned()
            .unwrap_or_else(|| files.into());
        let deltas_after = LogIndex(first_delta.0.saturating_sub(1)).min(at);
        let tombstones_after =
            files.iter().map(|file| file.visible_after).fold(first_delta.min(at), LogIndex::min);
        let bytes = ENTRY_BYTES + files.len() * (size_of::<LiveFile>() + BOUNDS_BYTES);
        let parts = Arc::new(Parts {
            at,
            list,
            first_delta,
            first_key,
            files,
            deltas_after,
            tombstones_after,
        });
        if cached.is_none_or(|cached| cached.at < at) {
            lock(&self.caches.parts).put(dataset, Arc::clone(&parts), bytes);
        }
        Ok(parts)
    }
}
