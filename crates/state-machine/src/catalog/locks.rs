//! Reads of advisory locks.

use alluvium_types::{AdvisoryKey, LockMode, LogIndex};

use crate::record::LockHolder;
use crate::view::{View, ViewError, decode_record};
use crate::{Key, Table};

/// Returns the lease of each connection that has advisory locks.
///
/// # Errors
/// A local fault.
pub fn leases(view: &dyn View) -> Result<Vec<(u128, LockHolder)>, ViewError> {
    let table = Table::AdvisoryLock;
    let decode = |(key, value): (Key, Vec<u8>)| {
        let holder = key.0.as_slice().try_into().map(u128::from_be_bytes).ok();
        Ok((holder.ok_or(ViewError::Dangling { table })?, decode_record(table, &value)?))
    };
    view.scan_prefix(table, &Key::empty(), LogIndex::MAX)?.into_iter().map(decode).collect()
}

/// Returns the log time up to which connections other than `holder` keep it from a lock, below
/// cluster format 15; zero if none does.
///
/// # Errors
/// A local fault.
pub fn locked_until(
    view: &dyn View,
    holder: u128,
    (key, mode): (AdvisoryKey, LockMode),
) -> Result<u64, ViewError> {
    let others = leases(view)?.into_iter().filter(|(id, it)| *id != holder && it.blocks(key, mode));
    Ok(others.map(|(_, it)| it.expires_at_ms).max().unwrap_or(0))
}
