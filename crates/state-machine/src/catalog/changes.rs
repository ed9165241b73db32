//! What changed a table in a range of the log, read from the metadata's versions (ADR 0059).
//!
//! Nothing is stored for it. The results are complete if the retention floor, read afterwards, is
//! not above the start of the range.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_types::{DatasetKey, KeyBlock, LogIndex, SchemaVersion};

use super::current::files_from;
use super::{current_files, dataset, deltas_beside, erasures, file, number, root_of};
use crate::record::{DeltaRecord, FileContent, FileRecord, FileState};
use crate::view::{ScanRange, View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// The writes, and the deleted keys, after which a page ends.
const PAGE_WRITES: usize = 4_096;
const PAGE_KEYS: u64 = 64 * 1024;
/// Records that are read at a time. A key block can be large.
const STEP: usize = 64;

/// One effect of an entry on a table. Those of one entry apply in the order of the variants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableChange {
    /// The table was created.
    Create,
    /// Its columns changed.
    Schema,
    /// It lost all rows.
    Truncate,
    /// It has no key, and lost the rows of a file.
    Remove(FileRecord),
    /// The earlier rows with these keys were deleted, if there were any.
    Delete(KeyBlock),
    /// It lost the other rows of some files, except those that the entry adds again.
    Rewrite {
        /// The files.
        files: Vec<FileRecord>,
        /// Whether the unsealed rows count too.
        is_all: bool,
    },
    /// The rows of some keys were erased, from the earlier changes too.
    Erase,
    /// The rows of a load's file were added.
    File(FileRecord),
    /// Rows were added through the log.
    Delta(DeltaRecord),
}

/// Returns the changes above `after` and up to `upto`, in log order.
///
/// # Errors
/// A local fault.
pub fn changes(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    upto: LogIndex,
) -> Result<Vec<(LogIndex, TableChange)>, ViewError> {
    let mut all = schema_changes(view, key, after, upto)?;
    let (truncations, loads) = file_changes(view, key, after, upto)?;
    let mut rewrites = Vec::new();
    for index in truncations {
        match removed(view, key, index)? {
            (files, is_all) if view.get(Table::CopyOnWrite, &Key::delta(key, index))?.is_some() => {
                rewrites.push((index, TableChange::Rewrite { files, is_all }))
            }
            (_, true) => all.push((index, TableChange::Truncate)),
            (files, false) => {
                all.extend(files.into_iter().map(|it| (index, TableChange::Remove(it))))
            }
        }
    }
    for it in ever_stored(view, Table::Tombstone, key, after, upto, usize::MAX)? {
        all.push((it.index, TableChange::Delete(key_block(view, &it.key, it.index)?)));
    }
    all.append(&mut rewrites);
    for (index, erasure) in erasures(view, after.max(LogIndex(key.incarnation.0)))? {
        if index <= upto && erasure.roots.contains(&root_of(view, key)?) {
            all.push((index, TableChange::Erase));
        }
    }
    all.extend(loads.into_iter().map(|file| (file.folded_to, TableChange::File(file))));
    for it in ever_stored(view, Table::Delta, key, after, upto, usize::MAX)? {
        let delta = match &it.live_delta {
            Some(value) => decode_record(Table::Delta, value)?,
            None => record_at(view, Table::Delta, &it.key, it.index)?
                .ok_or(ViewError::Dangling { table: Table::Delta })?,
        };
        all.push((it.index, TableChange::Delta(delta)));
    }
    // Stable, so each entry keeps the order in which they were added.
    all.sort_by_key(|(index, _)| *index);
    Ok(all)
}

/// Returns the end of a range that begins above `after`, has one schema, and is small unless a
/// single entry is large.
///
/// # Errors
/// A local fault.
pub fn page_end(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    mut upto: LogIndex,
) -> Result<LogIndex, ViewError> {
    let first = after.next().max(super::created_at(view, key)?);
    // Below the floor the version at `first` is unknown, and so earlier changes are listed too.
    if let Some((index, _)) = schema_changes(view, key, first, upto)?.iter().find(|it| first < it.0)
    {
        upto = LogIndex(index.0 - 1);
    }
    let deltas = ever_stored(view, Table::Delta, key, after, upto, PAGE_WRITES)?;
    upto = deltas.get(PAGE_WRITES - 1).map_or(upto, |it| it.index);
    let (tombstones, mut keys) =
        (ever_stored(view, Table::Tombstone, key, after, upto, PAGE_WRITES)?, 0);
    for (nth, it) in (1..).zip(&tombstones) {
        keys += u64::from(key_block(view, &it.key, it.index)?.len());
        if PAGE_KEYS <= keys || nth == PAGE_WRITES {
            return Ok(it.index);
        }
    }
    Ok(upto)
}

/// Returns the first tombstones in a range, also those that only the past needs. An entry's are
/// never split between two pages.
///
/// # Errors
/// A local fault.
pub fn tombstone_page(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    upto: LogIndex,
) -> Result<Vec<(LogIndex, Key, KeyBlock)>, ViewError> {
    let mut stored = ever_stored(view, Table::Tombstone, key, after, upto, PAGE_WRITES)?;
    if let Some(last) = stored.get(PAGE_WRITES - 1).map(|it| it.index) {
        stored.retain(|it| it.index < last);
    }
    let (mut page, mut keys) = (Vec::<(LogIndex, Key, KeyBlock)>::new(), 0);
    for Stored { index, key: stored, .. } in stored {
        if PAGE_KEYS <= keys && page.last().is_some_and(|(last, ..)| *last < index) {
            break;
        }
        // A clone has stored the tombstones of its source at its own creation.
        let block = key_block(view, &stored, index.max(LogIndex(key.incarnation.0)))?;
        keys += u64::from(block.len());
        page.push((index, stored, block));
    }
    Ok(page)
}

fn key_block(view: &dyn View, stored: &Key, at: LogIndex) -> Result<KeyBlock, ViewError> {
    let table = Table::Tombstone;
    let value = view.get_at(table, stored, at)?.ok_or(ViewError::Dangling { table })?;
    KeyBlock::parse(value.into()).map_err(|source| ViewError::Decode { table, source })
}

fn schema_changes(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    upto: LogIndex,
) -> Result<Vec<(LogIndex, TableChange)>, ViewError> {
    let version_at = |at| {
        let version = dataset(view, key, at)?.map(|it| it.schema_version);
        Ok::<_, ViewError>(version.filter(|it| !it.is_provisional()).map(|it| it.0))
    };
    let mut found = Vec::new();
    for version in version_at(after)?.unwrap_or(0) + 1..=version_at(upto)?.unwrap_or(0) {
        let written = view.versions(Table::Schema, &Key::schema(key, SchemaVersion(version)))?;
        let change = if version == 1 { TableChange::Create } else { TableChange::Schema };
        found.extend(written.first().map(|first| (first.index, change)));
    }
    Ok(found)
}

/// Returns the files that a truncation removed, and whether it has left no rows.
pub(super) fn removed(
    view: &dyn View,
    key: DatasetKey,
    at: LogIndex,
) -> Result<(Vec<FileRecord>, bool), ViewError> {
    let (mut before, now) =
        (current_files(view, key, LogIndex(at.0 - 1))?, current_files(view, key, at)?);
    before.retain(FileRecord::is_live);
    let is_kept = |file: &FileRecord| now.iter().any(|it| it.file == file.file && it.is_live());
    let has_older =
        deltas_beside(view, key, &now, at)?.first().is_some_and(|(index, _)| *index < at);
    let is_all = !has_older && !before.iter().any(is_kept);
    before.retain(|file| !is_kept(file));
    Ok((before, is_all))
}

/// Returns the indexes of truncations, and the files of committed loads.
fn file_changes(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    upto: LogIndex,
) -> Result<(BTreeSet<LogIndex>, Vec<FileRecord>), ViewError> {
    let mut files = Vec::new();
    for before in current_files(view, key, after)? {
        files.extend(file(view, key, before.file, upto)?);
    }
    files.extend(files_from(view, key, after.0 + 1, usize::MAX, upto)?);
    let is_within = |index: LogIndex| after < index && index <= upto;
    let mut reservations: BTreeSet<_> = files.iter().filter_map(|it| it.reserved_by).collect();
    let is_recent = |file: &&FileRecord| file.reserved_by.is_some_and(|by| after.0 < by.0);
    for file in files.iter().filter(is_recent) {
        // A second truncation takes over a seal that is still planned.
        for version in view.versions(Table::File, &Key::file(key, file.file))? {
            let Some(value) = version.value else { continue };
            reservations.extend(decode_record::<FileRecord>(Table::File, &value)?.reserved_by);
        }
    }
    let mut truncations = BTreeSet::new();
    for by in reservations {
        let index = LogIndex(by.0);
        if is_within(index) && !file(view, key, by, index)?.is_some_and(|plan| plan.is_compacted())
        {
            truncations.insert(index);
        }
    }
    files.retain(|file| {
        matches!(file.content, FileContent::Load { .. })
            && matches!(file.state, FileState::Live(_) | FileState::Replaced { .. })
            && is_within(file.folded_to)
    });
    Ok((truncations, files))
}

/// A delta or a tombstone.
struct Stored {
    index: LogIndex,
    key: Key,
    /// The record of a delta that no seal has deleted. All its versions are equal.
    live_delta: Option<Vec<u8>>,
}

/// Returns the first `limit` keys of deltas or tombstones in a range, deleted since or not.
fn ever_stored(
    view: &dyn View,
    table: Table,
    key: DatasetKey,
    after: LogIndex,
    upto: LogIndex,
    limit: usize,
) -> Result<Vec<Stored>, ViewError> {
    let (prefix, mut found) = (Key::dataset(key), BTreeMap::new());
    // The deleted ones second: one that is deleted in between is then seen twice, and never missed.
    for is_deleted in [false, true] {
        let (mut next, mut count) = (Some(Key::delta(key, after.next())), 0);
        while let Some(from) = next.take().filter(|_| count < limit) {
            let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: STEP };
            let page = match is_deleted {
                true => Vec::from_iter(
                    view.prunable(&range, LogIndex::MAX)?.into_iter().map(|it| (it.0, None)),
                ),
                false => Vec::from_iter(
                    view.scan_at(&range, LogIndex::MAX)?.into_iter().map(|it| (it.0, Some(it.1))),
                ),
            };
            (next, count) = (page.get(STEP - 1).map(|it| it.0.successor()), count + page.len());
            for (stored, value) in page {
                let index = LogIndex(number(table, &stored)?);
                if upto < index {
                    next = None;
                    break;
                }
                found.insert(stored, (index, value.filter(|_| table == Table::Delta)));
            }
        }
    }
    let first = found.into_iter().take(limit);
    Ok(first.map(|(key, (index, live_delta))| Stored { index, key, live_delta }).collect())
}
