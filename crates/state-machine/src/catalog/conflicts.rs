//! Whether keys have changed since an index.
//!
//! The record of a recent write names the previous change of its dataset, so the records form a
//! chain. A change without a record may have touched any key.

use alluvium_types::{KeySet, LogIndex};

use super::counters;
use crate::record::RecentWrite;
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// The result of [`check_keys`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyCheck {
    /// None of the keys has changed up to this index.
    UnchangedUntil(LogIndex),
    /// The entry at this index may have changed one.
    ChangedAt(LogIndex),
}

/// Checks the changes of a dataset after `since`, newest first.
///
/// # Errors
/// A local fault.
pub fn check_keys(view: &dyn View, keys: &KeySet, since: LogIndex) -> Result<KeyCheck, ViewError> {
    let newest = counters(view, keys.dataset)?.changed_at;
    let mut change = newest;
    while since < change {
        let record: Option<RecentWrite> =
            record_at(view, Table::RecentWrite, &Key::recent_write(change), LogIndex::MAX)?;
        let record = record.filter(|record| record.index == change);
        let mut written = record.iter().flat_map(|record| &record.written);
        match written.find(|(written, _)| written.dataset == keys.dataset) {
            Some((written, previous)) if !keys.overlaps(written) => change = *previous,
            Some(_) | None => return Ok(KeyCheck::ChangedAt(change)),
        }
    }
    Ok(KeyCheck::UnchangedUntil(newest.max(since)))
}
