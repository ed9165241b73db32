//! Reads of a dataset's storage settings (bucket moves and pinning) and of users' objects.
//!
//! These records are not versioned, so they cannot be read as of an index.

use std::collections::BTreeSet;

use alluvium_types::{BucketName, DatasetKey, LogIndex};

use super::{files, sweepable};
use crate::record::{BlobRecord, KeepRecord, LeavesRecord};
use crate::view::{ScanRange, View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns how a dataset is kept, where that is not as it was registered.
///
/// # Errors
/// A local fault.
pub fn kept(view: &dyn View, key: DatasetKey) -> Result<KeepRecord, ViewError> {
    let found = record_at(view, Table::Keep, &Key::dataset(key), LogIndex::MAX)?;
    Ok(found.unwrap_or_default())
}

/// Says whether each node keeps the files of a dataset in memory.
///
/// # Errors
/// A local fault.
pub fn is_pinned(view: &dyn View, dataset: DatasetKey) -> Result<bool, ViewError> {
    Ok(kept(view, dataset)?.is_pinned)
}

/// Returns the datasets that were moved and may have files where they were before, with that bucket; dropped ones, too.
///
/// # Errors
/// A local fault.
pub fn leaving(view: &dyn View) -> Result<Vec<(DatasetKey, LeavesRecord)>, ViewError> {
    let mut found = Vec::new();
    for (key, value) in view.scan_prefix(Table::Keep, &Key::empty(), LogIndex::MAX)? {
        let record: KeepRecord = decode_record(Table::Keep, &value)?;
        let dataset = key.dataset_of().ok_or(ViewError::Dangling { table: Table::Keep })?;
        found.extend(record.leaves.map(|leaves| (dataset, leaves)));
    }
    Ok(found)
}

/// Returns every location that a dataset was moved to and has still, or may have files in; of dropped ones, too.
///
/// # Errors
/// A local fault.
pub fn locations(view: &dyn View) -> Result<BTreeSet<String>, ViewError> {
    let mut found = BTreeSet::new();
    for (_, value) in view.scan_prefix(Table::Keep, &Key::empty(), LogIndex::MAX)? {
        let record: KeepRecord = decode_record(Table::Keep, &value)?;
        found.extend(record.bucket);
        found.extend(record.leaves.map(|leaves| leaves.bucket));
    }
    found.extend(sweepable(view)?.into_iter().map(|(_, _, file)| file.bucket));
    Ok(found)
}

/// Returns a hash over the attested files of a dataset: two sets of them with one hash are the same.
///
/// # Errors
/// A local fault.
pub fn files_hash(view: &dyn View, key: DatasetKey) -> Result<u128, ViewError> {
    let mut hasher = xxhash_rust::xxh3::Xxh3::new();
    for file in files(view, key, LogIndex::MAX)? {
        if let Some(attested) = file.attested() {
            hasher.update(&file.file.0.to_le_bytes());
            hasher.update(&attested.digest.blake3);
        }
    }
    Ok(hasher.digest128())
}

/// Returns the name of the bucket that rescues the others, if one does.
///
/// # Errors
/// A local fault.
pub fn rescue(view: &dyn View) -> Result<Option<BucketName>, ViewError> {
    let found: Option<String> = record_at(view, Table::Rescue, &Key::empty(), LogIndex::MAX)?;
    let parsed = found.map(|name| name.parse());
    parsed.transpose().map_err(|_illegal| ViewError::Dangling { table: Table::Rescue })
}

/// Returns what users keep in a bucket under a name.
///
/// # Errors
/// A local fault.
pub fn blob(view: &dyn View, bucket: &str, name: &str) -> Result<Option<BlobRecord>, ViewError> {
    record_at(view, Table::Blob, &Key::blob(bucket, name), LogIndex::MAX)
}

/// Returns at most `limit` of the things that users keep in a bucket, with their names, from the first one that comes after
/// `after` in the order of bytes.
///
/// # Errors
/// A local fault.
pub fn blobs(
    view: &dyn View,
    bucket: &str,
    after: &str,
    limit: usize,
) -> Result<Vec<(String, BlobRecord)>, ViewError> {
    let table = Table::Blob;
    let prefix = Key::blob(bucket, "");
    let from = match after.is_empty() {
        true => prefix.clone(),
        false => Key::blob(bucket, after).successor(),
    };
    let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit };
    let mut found = Vec::new();
    for (key, value) in view.scan_at(&range, LogIndex::MAX)? {
        let name = key.0.get(prefix.0.len()..).map(<[u8]>::to_vec).map(String::from_utf8);
        let Some(Ok(name)) = name else { return Err(ViewError::Dangling { table }) };
        found.push((name, decode_record(table, &value)?));
    }
    Ok(found)
}
