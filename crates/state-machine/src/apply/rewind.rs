//! The rewind of log time, and of the recorded times that would otherwise lie ahead (ADR 0105).
//!
//! Invariant: the change times of a dataset ascend with their indexes, and none is above log time.

use alluvium_types::limits::EXPIRE_VERSIONS_MAX;
use alluvium_types::{Outcome, RewindClock};

use super::draft::{Draft, Stop};
use super::{setback, upload};
use crate::record::{PolicyRecord, TrashRecord, UploadRecord};
use crate::{Key, Table, catalog};

pub(super) fn apply(draft: &mut Draft<'_>, command: RewindClock) -> Result<Outcome, Stop> {
    let RewindClock { from_ms, to_ms } = command;
    if draft.now_ms != from_ms || from_ms <= to_ms || !move_changes(draft, to_ms)? {
        return Ok(Outcome::Maintained);
    }
    for (id, record) in catalog::uploads(draft.view())? {
        // The parts of an expired one may have left the log, so it must not open again.
        if !record.is_open(from_ms) {
            upload::remove(draft, id)?;
        } else if to_ms < record.active_at_ms {
            let record = UploadRecord { active_at_ms: to_ms, ..record };
            draft.put_small(Table::Upload, Key::upload(id), &record);
        }
    }
    for (dataset, mut record) in catalog::policies(draft.view())? {
        if move_marks(&mut record, to_ms) {
            draft.put(Table::Policy, Key::dataset(dataset), &record)?;
        }
    }
    for (dataset, mut record) in catalog::trash(draft.view())? {
        let ahead_ms = record.dropped_at_ms.saturating_sub(to_ms);
        if 0 < ahead_ms {
            record.policy.iter_mut().for_each(|policy| _ = move_marks(policy, to_ms));
            let purge_at_ms = record.purge_at_ms.saturating_sub(ahead_ms);
            let record = TrashRecord { dropped_at_ms: to_ms, purge_at_ms, ..record };
            draft.put(Table::Trash, Key::dataset(dataset), &record)?;
        }
    }
    setback::rewind(draft, to_ms)?;
    draft.put_small(Table::Clock, Key::empty(), &to_ms);
    Ok(Outcome::Maintained)
}

/// Moves later changes to the new log time. Returns whether none is left.
fn move_changes(draft: &mut Draft<'_>, to_ms: u64) -> Result<bool, Stop> {
    let mut budget = EXPIRE_VERSIONS_MAX;
    for table in catalog::stored(draft.view())? {
        let later = catalog::change_times(draft.view(), table.dataset, to_ms + 1, budget)?;
        let Some((_, first)) = later.first() else { continue };
        let key = Key::change_time(table.dataset, to_ms);
        if draft.view().get(Table::ChangeTime, &key)?.is_none() {
            draft.put_small(Table::ChangeTime, key, first);
        }
        for (time_ms, _) in &later {
            draft.delete(Table::ChangeTime, Key::change_time(table.dataset, *time_ms));
        }
        budget -= later.len();
        if budget == 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether a mark was ahead.
fn move_marks(record: &mut PolicyRecord, to_ms: u64) -> bool {
    let is_ahead = record.marks.iter().any(|(at_ms, _)| to_ms < *at_ms);
    record.marks.iter_mut().for_each(|(at_ms, _)| *at_ms = to_ms.min(*at_ms));
    is_ahead
}
