//! Advisory locks, which are leases, and the conflicts between the row locks of transactions.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::limits::{ADVISORY_LOCKS_MAX, WRITTEN_KEYS_MAX};
use alluvium_types::{AdvisoryLocks, DatasetKey, DefinitionFault, Outcome, Rejection, RowLocks};

use super::draft::{Draft, Stop};
use crate::record::{LockHolder, RecentLocks};
use crate::view::ViewError;
use crate::{Key, Table, catalog};

/// The key hashes that a table's record keeps; a lock of the whole table counts as one.
const RECENT_HASHES_MAX: usize = 4 * WRITTEN_KEYS_MAX;
const LEASE_MS_MAX: u64 = 60 * 60 * 1000;

pub(super) fn advisory(draft: &mut Draft<'_>, command: &AdvisoryLocks) -> Result<Outcome, Stop> {
    let (table, own) = (Table::AdvisoryLock, Key::lock_holder(command.holder));
    if ADVISORY_LOCKS_MAX < command.locks.len() || LEASE_MS_MAX < command.lease_ms {
        return Err(draft
            .illegal("a connection can hold at most 1,024 advisory locks, for an hour at a time"));
    }
    match draft.record::<LockHolder>(table, &own)? {
        Some(held) if command.serial < held.serial => return Ok(Outcome::Maintained),
        // An expired lease stands until another connection has removed it.
        None if command.is_holding && !command.locks.is_empty() => {
            return Err(Rejection::Definition(DefinitionFault::LocksExpired).into());
        }
        Some(_) | None => {}
    }
    let expires_by_log_time = catalog::format(draft.view())? < DEPENDENCY_FORMAT;
    for (holder, other) in catalog::leases(draft.view())? {
        let key = Key::lock_holder(holder);
        let is_in_the_way = command.locks.iter().any(|(key, mode)| other.blocks(*key, *mode));
        let overdue_ms =
            draft.now_ms.checked_sub(other.expires_at_ms).filter(|_| expires_by_log_time);
        if key == own || overdue_ms.is_some_and(|ms| is_in_the_way || LEASE_MS_MAX < ms) {
            draft.delete(table, key);
        } else if is_in_the_way {
            return Err(Rejection::Definition(DefinitionFault::LockHeld).into());
        }
    }
    if !command.locks.is_empty() {
        let expires_at_ms = draft.now_ms.saturating_add(command.lease_ms);
        let (serial, locks) = (command.serial, command.locks.clone());
        draft.put(table, own, &LockHolder { serial, expires_at_ms, locks })?;
    }
    Ok(Outcome::Maintained)
}

pub(super) fn expire(draft: &mut Draft<'_>, leases: &[(u128, u64)]) -> Result<Outcome, Stop> {
    for &(holder, serial) in leases {
        let (table, key) = (Table::AdvisoryLock, Key::lock_holder(holder));
        if draft.record::<LockHolder>(table, &key)?.is_some_and(|it| it.serial == serial) {
            draft.delete(table, key);
        }
    }
    Ok(Outcome::Maintained)
}

/// Returns whether the holder of a fenced command has no lease.
pub(super) fn has_lost(draft: &Draft<'_>, holder: Option<u128>) -> Result<bool, ViewError> {
    let Some(holder) = holder else { return Ok(false) };
    Ok(draft.view().get(Table::AdvisoryLock, &Key::lock_holder(holder))?.is_none())
}

pub(super) fn rows(draft: &mut Draft<'_>, locks: &RowLocks) -> Result<(), Stop> {
    let (RowLocks { keys, mode, since }, key) = (locks, Key::dataset(locks.keys.dataset));
    draft.live_dataset(keys.dataset)?;
    if WRITTEN_KEYS_MAX < keys.hashes.len() || !keys.hashes.is_sorted() {
        return Err(draft.illegal("its key sets are too large, repeated or not sorted"));
    }
    let mut recent: RecentLocks = draft.record(Table::RowLock, &key)?.unwrap_or_default();
    let overlaps = |hashes: &[u32]| {
        hashes.is_empty()
            || keys.hashes.is_empty()
            || hashes.iter().any(|hash| keys.hashes.binary_search(hash).is_ok())
    };
    let mut earlier = recent.commits.iter().rev().filter(|it| it.0 < draft.index);
    let conflict =
        earlier.find(|(_, other, hashes)| other.conflicts_with(*mode) && overlaps(hashes));
    let actual = conflict.map_or(recent.floor, |it| it.0);
    if *since < actual {
        return Err(Rejection::ExpectedIndex { expected: *since, actual }.into());
    }
    recent.commits.push((draft.index, *mode, keys.hashes.clone()));
    while RECENT_HASHES_MAX < recent.commits.iter().map(|it| it.2.len().max(1)).sum() {
        recent.floor = recent.commits.remove(0).0;
    }
    draft.put(Table::RowLock, key, &recent)
}

/// Removes the hashes of a table's locked keys, for an erasure.
pub(super) fn forget_rows(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    let key = Key::dataset(dataset);
    let Some(recent) = draft.record::<RecentLocks>(Table::RowLock, &key)? else { return Ok(()) };
    let floor = recent.commits.last().map_or(recent.floor, |it| it.0);
    draft.put(Table::RowLock, key, &RecentLocks { floor, commits: Vec::new() })
}
