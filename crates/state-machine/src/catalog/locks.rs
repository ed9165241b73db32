//! Reads of advisory locks.

use alluvium_types::{AdvisoryKey, LockMode, LogIndex};

use crate::record::LockHolder;
use crate::view::{View, ViewError, decode_record};
use crate::{Key, Table};

/// Returns the log time up to which connections other than `holder` keep it from a lock; zero if
/// none does.
///
/// # Errors
/// A local fault.
pub fn locked_until(
    view: &dyn View,
    holder: u128,
    (key, mode): (AdvisoryKey, LockMode),
) -> Result<u64, ViewError> {
    let mut until_ms = 0;
    for (id, value) in view.scan_prefix(Table::AdvisoryLock, &Key::empty(), LogIndex::MAX)? {
        let other: LockHolder = decode_record(Table::AdvisoryLock, &value)?;
        if id != Key::lock_holder(holder)
            && other.locks.get(&key).is_some_and(|it| it.conflicts_with(mode))
        {
            until_ms = until_ms.max(other.expires_at_ms);
        }
    }
    Ok(until_ms)
}
