//! Reads of erasures.

use std::collections::BTreeSet;

use alluvium_types::{DatasetKey, KeyBlock, LogIndex};

use super::{by_name, clone_of, dataset, is_purged, relatives};
use crate::record::{
    DatasetRecord, ErasedFile, ErasurePart, ErasureRecord, ErasureStage, RebuiltView,
};
use crate::view::{ScanRange, View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// An erasure, with the index of its request.
type Erasure = (LogIndex, ErasureRecord);

fn id_of(key: &Key) -> Result<LogIndex, ViewError> {
    let bytes = key.0.first_chunk().ok_or(ViewError::Dangling { table: Table::Erasure })?;
    Ok(LogIndex(u64::from_be_bytes(*bytes)))
}

/// Returns an erasure.
///
/// # Errors
/// A local fault.
pub fn erasure(view: &dyn View, id: LogIndex) -> Result<Option<ErasureRecord>, ViewError> {
    record_at(view, Table::Erasure, &Key::erasure(id), LogIndex::MAX)
}

/// Returns the erasures that were requested above an index, in order.
///
/// # Errors
/// A local fault.
pub fn erasures(view: &dyn View, after: LogIndex) -> Result<Vec<Erasure>, ViewError> {
    let (table, prefix, from) = (Table::Erasure, Key::empty(), Key::erasure(after.next()));
    let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: usize::MAX };
    let decode = |(key, value): &(Key, Vec<u8>)| Ok((id_of(key)?, decode_record(table, value)?));
    view.scan_at(&range, LogIndex::MAX)?.iter().map(decode).collect()
}

/// Returns the erasures that have work left, in the order in which it is done.
///
/// # Errors
/// A local fault.
pub fn erasure_queue(view: &dyn View) -> Result<Vec<Erasure>, ViewError> {
    let mut queue = Vec::new();
    for (key, _) in view.scan_prefix(Table::ErasureQueue, &Key::empty(), LogIndex::MAX)? {
        let id = id_of(&key)?;
        queue.push((id, erasure(view, id)?.ok_or(ViewError::Dangling { table: Table::Erasure })?));
    }
    Ok(queue)
}

/// Returns the keys of an erasure, until the metadata is redacted.
///
/// # Errors
/// A local fault.
pub fn erasure_keys(view: &dyn View, id: LogIndex) -> Result<Option<KeyBlock>, ViewError> {
    let table = Table::ErasurePart;
    let block = view.get(table, &Key::erasure_part(id, ErasurePart::Keys))?;
    let block = block.map(|bytes| KeyBlock::parse(bytes.into())).transpose();
    block.map_err(|source| ViewError::Decode { table, source })
}

/// Returns the [`ErasureRecord::hash`] of each key.
///
/// # Errors
/// A local fault.
pub fn erasure_hashes(view: &dyn View, id: LogIndex) -> Result<BTreeSet<[u8; 16]>, ViewError> {
    let table = Table::ErasurePart;
    let bytes = view.get(table, &Key::erasure_part(id, ErasurePart::Hashes))?;
    Ok(bytes.ok_or(ViewError::Dangling { table })?.as_chunks().0.iter().copied().collect())
}

/// Returns the objects in which an erasure has found rows.
///
/// # Errors
/// A local fault.
pub fn erased_files(view: &dyn View, id: LogIndex) -> Result<Vec<ErasedFile>, ViewError> {
    let (table, prefix) = (Table::ErasurePart, Key::erasure_part(id, ErasurePart::Files));
    let stored = view.scan_prefix(table, &prefix, LogIndex::MAX)?;
    stored.iter().map(|(_, value)| decode_record(table, value)).collect()
}

/// Returns the places that the members could not reach during an erasure or its checks.
///
/// # Errors
/// A local fault.
pub fn unreached(view: &dyn View, id: LogIndex) -> Result<BTreeSet<String>, ViewError> {
    let key = Key::erasure_part(id, ErasurePart::Unreached);
    Ok(record_at(view, Table::ErasurePart, &key, LogIndex::MAX)?.unwrap_or_default())
}

/// Returns the first ancestor of a table that is not a clone.
pub(crate) fn root_of(view: &dyn View, table: DatasetKey) -> Result<DatasetKey, ViewError> {
    Ok(clone_of(view, table)?.map_or(table, |clone| clone.root))
}

/// Returns the tables of these families that are not purged, in key order.
///
/// # Errors
/// A local fault.
pub fn families(view: &dyn View, roots: &[DatasetKey]) -> Result<Vec<DatasetRecord>, ViewError> {
    let (mut keys, mut tables) = (BTreeSet::from_iter(roots.iter().copied()), Vec::new());
    for root in roots {
        keys.extend(relatives(view, *root)?);
    }
    for key in keys {
        if let Some(table) = dataset(view, key, LogIndex::MAX)?
            && !is_purged(view, &table)?
        {
            tables.push(table);
        }
    }
    Ok(tables)
}

/// Returns whether a read of a table at `at` may have rows that are still to be erased.
///
/// # Errors
/// A local fault.
pub fn awaits_erasure(view: &dyn View, table: DatasetKey, at: LogIndex) -> Result<bool, ViewError> {
    let root = root_of(view, table)?;
    Ok(erasure_queue(view)?.iter().any(|(id, erasure)| {
        at < *id && erasure.stage == ErasureStage::Rewriting && erasure.roots.contains(&root)
    }))
}

/// Returns the index at which an erasure last changed the history of a table; zero if none has.
///
/// # Errors
/// A local fault.
pub fn rewritten_at(view: &dyn View, table: DatasetKey) -> Result<LogIndex, ViewError> {
    Ok(record_at(view, Table::Rewritten, &Key::dataset(table), LogIndex::MAX)?.unwrap_or_default())
}

/// Returns the purged tables whose keys or statistics are still to be pruned.
///
/// # Errors
/// A local fault.
pub fn unpruned(view: &dyn View) -> Result<Vec<DatasetRecord>, ViewError> {
    let mut found = Vec::new();
    for (prefix, value) in view.scan_prefix(Table::Dataset, &Key::empty(), LogIndex::MAX)? {
        let record: DatasetRecord = decode_record(Table::Dataset, &value)?;
        let has_versions = |table| {
            let range = ScanRange { table, prefix: &prefix, from: None, limit: 1 };
            view.prunable(&range, record.floor).map(|keys| !keys.is_empty())
        };
        if is_purged(view, &record)?
            && (has_versions(Table::File)? || has_versions(Table::Tombstone)?)
        {
            found.push(record);
        }
    }
    Ok(found)
}

/// Returns the URLs that backups were written to, each with the index of its first use.
///
/// # Errors
/// A local fault.
pub fn backup_locations(view: &dyn View) -> Result<Vec<(String, LogIndex)>, ViewError> {
    by_name(view, Table::BackupLocation)
}

/// Returns the materialized views that an erasure has rebuilt.
///
/// # Errors
/// A local fault.
pub fn rebuilt_views(view: &dyn View, id: LogIndex) -> Result<Vec<RebuiltView>, ViewError> {
    let key = Key::erasure_part(id, ErasurePart::Views);
    Ok(record_at(view, Table::ErasurePart, &key, LogIndex::MAX)?.unwrap_or_default())
}
