//! Reads of a dataset's current files, deltas and tombstones that skip its retained history.
//!
//! Old versions stay in the same key ranges until they are expired, so a plain scan would cost as
//! much as everything that was ever written. Invariant: every result equals that of a plain scan.

use alluvium_types::{DatasetKey, FileId, KeyBlock, LogIndex};

use super::{counters, deltas_in, file, file_list, number};
use crate::record::{DeltaRecord, FileContent, FileRecord, FileState};
use crate::view::{ScanRange, View, ViewError, decode_record};
use crate::{Key, Table};

/// Files that are read at a time in the search for a later seal.
const PAGE_FILES: usize = 16;
/// Files that are read at a time in a scan of all.
const SCAN_FILES: usize = 4_096;

/// Returns the files of a dataset that are planned, staged or live at `at`, by id.
///
/// # Errors
/// A local fault.
pub fn current_files(
    view: &dyn View,
    key: DatasetKey,
    at: LogIndex,
) -> Result<Vec<FileRecord>, ViewError> {
    let mut found = Vec::new();
    visit_current_files(view, key, at, &mut |record| found.push(record))?;
    Ok(found)
}

/// Passes the [`current_files`] to `visit`, and holds only a page of them at a time.
pub(super) fn visit_current_files(
    view: &dyn View,
    key: DatasetKey,
    at: LogIndex,
    visit: &mut dyn FnMut(FileRecord),
) -> Result<(), ViewError> {
    let is_current = |record: &FileRecord| !matches!(record.state, FileState::Replaced { .. });
    let hint = view.file_hint(key, at)?;
    for id in hint.candidates {
        file(view, key, id, at)?.into_iter().filter(is_current).for_each(&mut *visit);
    }
    let mut next = Some(hint.scan_from);
    while let Some(from) = next {
        let page = files_from(view, key, from, SCAN_FILES, at)?;
        next = page.get(SCAN_FILES - 1).map(|last| last.file.0 + 1);
        page.into_iter().filter(is_current).for_each(&mut *visit);
    }
    Ok(())
}

/// Returns the deltas of a dataset that no attested file covers, by visible index. Those of
/// truncated rows are included, because the log must keep them until they are sealed.
///
/// # Errors
/// A local fault.
pub fn deltas(
    view: &dyn View,
    key: DatasetKey,
    at: LogIndex,
) -> Result<Vec<(LogIndex, DeltaRecord)>, ViewError> {
    // In this order: a seal that is planned between the two reads is seen by the second.
    let unsealed = first_unsealed(view, key, at)?;
    let planned = first_planned(file_list(view, key, at)?.pending.iter().map(AsRef::as_ref));
    deltas_in(view, key, unsealed.min(planned), LogIndex::MAX, at)
}

/// Returns the [`deltas`] that a query reads, given the [`current_files`] at an applied index.
///
/// # Errors
/// A local fault.
pub fn deltas_beside(
    view: &dyn View,
    key: DatasetKey,
    files: &[FileRecord],
    at: LogIndex,
) -> Result<Vec<(LogIndex, DeltaRecord)>, ViewError> {
    deltas_in(view, key, first_delta(view, key, files, at)?, LogIndex::MAX, at)
}

/// Returns an index below which a query reads no delta at `at`, given the [`current_files`] there.
///
/// # Errors
/// A local fault.
pub fn first_delta(
    view: &dyn View,
    key: DatasetKey,
    files: &[FileRecord],
    at: LogIndex,
) -> Result<LogIndex, ViewError> {
    let planned = first_planned(files.iter().filter(|record| !record.is_truncated_plan()));
    Ok(first_unsealed(view, key, at)?.min(planned))
}

fn first_planned<'a>(files: impl Iterator<Item = &'a FileRecord>) -> LogIndex {
    let planned = files.filter(|record| record.state == FileState::Planned);
    planned.filter_map(first_sealed_by).min().unwrap_or(LogIndex::MAX)
}

/// Returns an index below which every delta was covered by a planned or attested seal at `at`.
fn first_unsealed(view: &dyn View, key: DatasetKey, at: LogIndex) -> Result<LogIndex, ViewError> {
    // The counters have no history. What was unsealed at `at` and is not now is in the next seal.
    let counters = counters(view, key)?;
    if counters.changed_at == LogIndex(0) {
        // A dropped dataset has no counters.
        return Ok(LogIndex(0));
    }
    let now = if counters.unsealed_deltas == 0 { LogIndex::MAX } else { counters.unsealed_first };
    let Some(later) = at.0.checked_add(1) else { return Ok(now) };
    let first = find_file(view, key, later, LogIndex::MAX, |it| first_sealed_by(&it))?;
    Ok(first.map_or(now, |first| first.min(now)))
}

/// Returns the first value that `select` gives for the files from the id `from` on, in any state.
pub(super) fn find_file<T>(
    view: &dyn View,
    key: DatasetKey,
    from: u64,
    at: LogIndex,
    select: impl Fn(FileRecord) -> Option<T>,
) -> Result<Option<T>, ViewError> {
    let mut next = Some(from);
    while let Some(from) = next {
        let page = files_from(view, key, from, PAGE_FILES, at)?;
        next = page.get(PAGE_FILES - 1).map(|last| last.file.0 + 1);
        if let Some(found) = page.into_iter().find_map(&select) {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn first_sealed_by(record: &FileRecord) -> Option<LogIndex> {
    match record.content {
        FileContent::Seal { first, .. } => Some(first),
        FileContent::Compaction { .. }
        | FileContent::Slice(_)
        | FileContent::Load { .. }
        | FileContent::Shared { .. }
        | FileContent::Erasure { .. } => None,
    }
}

/// Returns up to `limit` files in any state, beginning with the id `from`.
///
/// # Errors
/// A local fault.
pub fn files_from(
    view: &dyn View,
    key: DatasetKey,
    from: u64,
    limit: usize,
    at: LogIndex,
) -> Result<Vec<FileRecord>, ViewError> {
    let (prefix, from) = (Key::dataset(key), Key::file(key, FileId(from)));
    let range = ScanRange { table: Table::File, prefix: &prefix, from: Some(&from), limit };
    view.scan_at(&range, at)?.iter().map(|(_, value)| decode_record(Table::File, value)).collect()
}

/// Returns the index and the number of keys of each tombstone block above `after`. Blocks are
/// large, so only a few are in memory at a time.
///
/// # Errors
/// A local fault.
pub fn tombstone_sizes(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    at: LogIndex,
) -> Result<Vec<(LogIndex, u32)>, ViewError> {
    const PAGE_BLOCKS: usize = 16;
    let (table, prefix) = (Table::Tombstone, Key::dataset(key));
    let (mut sizes, mut next) = (Vec::new(), Some(tombstones_start(view, key, after, at)?));
    while let Some(from) = next {
        let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: PAGE_BLOCKS };
        let page = view.scan_at(&range, at)?;
        next = page.get(PAGE_BLOCKS - 1).map(|(last, _)| last.successor());
        for (stored, value) in page {
            let block = KeyBlock::parse(value.into());
            let block = block.map_err(|source| ViewError::Decode { table, source })?;
            sizes.push((LogIndex(number(table, &stored)?), block.len()));
        }
    }
    Ok(sizes)
}

/// Returns the key at which a scan for the tombstones above `after` begins.
///
/// Compactions delete tombstones from the oldest on, so the deleted ones are a prefix, whose end
/// is found by bisection.
pub(super) fn tombstones_start(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    at: LogIndex,
) -> Result<Key, ViewError> {
    let (table, prefix) = (Table::Tombstone, Key::dataset(key));
    let deleted_from = |index: u64| {
        let from = Key::tombstone(key, LogIndex(index), 0);
        let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: 1 };
        let deleted = view.probe(&range, at)?.filter(|(_, is_deleted)| *is_deleted);
        deleted.map(|(stored, _)| number(table, &stored)).transpose()
    };
    let (mut low, mut step) = (after.0.saturating_add(1), 0_u64);
    while let Some(deleted) = deleted_from(low.saturating_add(step))? {
        (low, step) = (deleted + 1, step.saturating_mul(2).max(1));
    }
    let mut high = low.saturating_add(step);
    while low < high {
        let middle = low.midpoint(high);
        match deleted_from(middle)? {
            Some(deleted) => low = deleted + 1,
            None => high = middle,
        }
    }
    Ok(Key::tombstone(key, LogIndex(low), 0))
}
