//! Reads of the periods in which the times of changes are unknown, because a clock went back.

use alluvium_types::{DatasetKey, LogIndex};

use super::{change_times, stored};
use crate::record::SetbackRecord;
use crate::view::{View, ViewError, decode_record};
use crate::{Key, Table};

/// Returns all setbacks, each with the entry that began it.
///
/// # Errors
/// A local fault.
pub fn setbacks(view: &dyn View) -> Result<Vec<(LogIndex, SetbackRecord)>, ViewError> {
    let table = Table::Setback;
    let decode = |(key, value): (Key, Vec<u8>)| {
        let began = key.0.as_slice().try_into().map(u64::from_be_bytes).ok();
        Ok((LogIndex(began.ok_or(ViewError::Dangling { table })?), decode_record(table, &value)?))
    };
    view.scan_prefix(table, &Key::empty(), LogIndex::MAX)?.into_iter().map(decode).collect()
}

/// Returns whether a dataset has a change that may lie on either side of `time_ms`.
///
/// # Errors
/// A local fault.
pub fn is_time_uncertain(
    view: &dyn View,
    dataset: DatasetKey,
    time_ms: u64,
    now_ms: u64,
) -> Result<bool, ViewError> {
    for (_, record) in setbacks(view)? {
        if let Some(times) = record.uncertain_at(time_ms, now_ms)
            && let Some((first_ms, _)) = change_times(view, dataset, *times.start(), 1)?.pop()
            && times.contains(&first_ms)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the last time, up to `now_ms`, at which some table has a recorded change.
///
/// # Errors
/// A local fault.
pub fn last_right_time(view: &dyn View, now_ms: u64) -> Result<u64, ViewError> {
    let mut last_ms = 0;
    for table in stored(view)? {
        // A binary search, because the store scans only forwards.
        let mut high = now_ms;
        while last_ms < high {
            let middle = last_ms.midpoint(high) + 1;
            match change_times(view, table.dataset, middle, 1)?.pop() {
                Some((time_ms, _)) if time_ms <= high => last_ms = time_ms,
                Some(_) | None => high = middle - 1,
            }
        }
    }
    Ok(last_ms)
}
