//! Reads of the periods in which the times of changes are unknown, because a clock was ahead.

use alluvium_types::LogIndex;

use super::{change_times, stored};
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// Returns the earliest time at which the changes that are recorded at `time_ms` can have been
/// made, if a rewind has moved them there.
///
/// # Errors
/// A local fault.
pub fn rewound_from(view: &dyn View, time_ms: u64) -> Result<Option<u64>, ViewError> {
    record_at(view, Table::Rewind, &Key::rewind(time_ms), LogIndex::MAX)
}

/// Returns the last time, up to `now_ms`, at which some table is known to have changed.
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
    Ok(rewound_from(view, last_ms)?.unwrap_or(last_ms))
}
