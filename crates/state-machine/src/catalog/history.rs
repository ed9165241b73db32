//! Reads of tags, and of the times at which a dataset changed.

use alluvium_types::{DatasetKey, LogIndex};

use super::{by_name, number};
use crate::record::{DatasetRecord, TagRecord};
use crate::view::{ScanRange, View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns a tag.
///
/// # Errors
/// A local fault.
pub fn tag(view: &dyn View, name: &str) -> Result<Option<TagRecord>, ViewError> {
    record_at(view, Table::Tag, &Key::tag(name), LogIndex::MAX)
}

/// Returns all tags, by name.
///
/// # Errors
/// A local fault.
pub fn tags(view: &dyn View) -> Result<Vec<(String, TagRecord)>, ViewError> {
    by_name(view, Table::Tag)
}

/// Returns the oldest tag at which a dataset is readable. Its floor may not pass that index.
///
/// # Errors
/// A local fault.
pub fn holding_tag(
    view: &dyn View,
    table: &DatasetRecord,
) -> Result<Option<(String, LogIndex)>, ViewError> {
    let oldest = table.floor.max(super::created_at(view, table.dataset)?);
    let indexes = tags(view)?.into_iter().map(|(name, tag)| (name, tag.index));
    Ok(indexes.filter(|(_, index)| !table.dropped && oldest <= *index).min_by_key(|it| it.1))
}

/// Returns up to `limit` times of a dataset's changes from `from_ms` on, each with the index of the
/// first change in that millisecond.
///
/// # Errors
/// A local fault.
pub fn change_times(
    view: &dyn View,
    dataset: DatasetKey,
    from_ms: u64,
    limit: usize,
) -> Result<Vec<(u64, LogIndex)>, ViewError> {
    let (table, prefix) = (Table::ChangeTime, Key::dataset(dataset));
    let from = Key::change_time(dataset, from_ms);
    let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit };
    let decode =
        |(key, value): (Key, Vec<u8>)| Ok((number(table, &key)?, decode_record(table, &value)?));
    view.scan_at(&range, LogIndex::MAX)?.into_iter().map(decode).collect()
}

/// Returns the highest index at which a dataset was as at a log time: [`LogIndex::MAX`] if it has
/// not changed since, and `None` if its recorded changes are all later. It may be below the floor.
///
/// # Errors
/// A local fault.
pub fn index_at_time(
    view: &dyn View,
    dataset: DatasetKey,
    time_ms: u64,
) -> Result<Option<LogIndex>, ViewError> {
    let next = change_times(view, dataset, time_ms.saturating_add(1), 1)?.pop();
    // Second: expiry deletes the oldest first, so if one at or before the time is still there, no
    // later one was missing above.
    let oldest = change_times(view, dataset, 0, 1)?.pop();
    let index = next.map_or(LogIndex::MAX, |(_, index)| LogIndex(index.0 - 1));
    Ok(oldest.filter(|(oldest_ms, _)| *oldest_ms <= time_ms).map(|_| index))
}
