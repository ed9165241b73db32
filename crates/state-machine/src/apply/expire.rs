//! Expire: the retention floor moves, what only reads below it could see is pruned, and replaced
//! files go.
//!
//! It also works on a dropped dataset, whose past it prunes. Invariant: no entry prunes more than
//! `EXPIRE_VERSIONS_MAX` versions, one key's excess aside.

use alluvium_types::{DatasetKey, Expire, LogIndex, Outcome, Rejection, limits};

use crate::record::{DatasetRecord, FileRecord, FileState};
use crate::view::{ScanRange, ViewError};
use crate::{Key, Table, catalog};

use super::attest::release_files;
use super::draft::{Draft, Stop};

/// The versioned tables whose keys begin with a dataset. A first position must outlast its delta.
const TABLES: [Table; 6] = [
    Table::Dataset,
    Table::Schema,
    Table::Delta,
    Table::File,
    Table::Tombstone,
    Table::FirstPosition,
];
const PAGE_KEYS: usize = 1_024;

pub(super) fn apply(draft: &mut Draft<'_>, command: &Expire) -> Result<Outcome, Stop> {
    let key = command.dataset;
    let found = catalog::dataset(draft.view(), key, LogIndex::MAX)?;
    let record = found.ok_or(Rejection::DatasetNotFound { dataset: key })?;
    if catalog::trashed(draft.view(), key)?.is_some() {
        return Err(Rejection::DatasetNotFound { dataset: key }.into());
    }
    let (floor, low, high) = (command.floor, record.floor, LogIndex(draft.index.0 - 1));
    if floor < low || high < floor {
        return Err(Rejection::IndexOutOfRange { index: floor, low, high }.into());
    }
    if let Some((tag, index)) = catalog::holding_tag(draft.view(), &record)?
        && index < floor
    {
        let table = &record.name;
        return Err(draft.illegal(&format!(
            "tag \"{tag}\" needs table \"{table}\" at index {index}; drop the tag, or expire only up to that index"
        )));
    }
    if let Some((consumer, index)) = catalog::holding_consumer(draft.view(), &record, draft.now_ms)?
        && index < floor
    {
        let table = &record.name;
        return Err(draft.illegal(&format!(
            "consumer \"{consumer}\" needs table \"{table}\" at index {index}; advance or drop the consumer, or expire only up to that index"
        )));
    }
    if let Some((view, index)) = catalog::holding_view(draft.view(), &record, draft.now_ms)?
        && index < floor
    {
        let table = &record.name;
        return Err(draft.illegal(&format!(
            "materialized view \"{view}\" needs table \"{table}\" at index {index}; refresh the view, or expire only up to that index"
        )));
    }
    if let Some((branch, index)) = merge_base(draft, key)?
        && index < floor
    {
        let table = &record.name;
        return Err(draft.illegal(&format!(
            "branch \"{branch}\" needs the history of its table \"{table}\" for a merge"
        )));
    }
    if !record.dropped {
        super::materialized::catch_up(draft, key)?;
        let mut counters = catalog::counters(draft.view(), key)?;
        counters.changed_at = draft.index;
        draft.put_small(Table::Counters, Key::dataset(key), &counters);
    }
    let (versions_pruned, more) = move_floor(draft, record, floor)?;
    Ok(Outcome::Expired { floor, versions_pruned, more })
}

/// Returns the branch of a table that was cloned with it, and the index that its floor stays at.
pub(super) fn merge_base(
    draft: &Draft<'_>,
    dataset: DatasetKey,
) -> Result<Option<(String, LogIndex)>, ViewError> {
    let Some(name) = catalog::branch_of(draft.view(), dataset)? else { return Ok(None) };
    let base = catalog::branch(draft.view(), &name)?.map(|branch| branch.index);
    Ok(base.filter(|base| base.0 == dataset.incarnation.0).map(|base| (name, base)))
}

/// Moves the floor. Returns how many versions were pruned, and whether some are left.
pub(super) fn move_floor(
    draft: &mut Draft<'_>,
    record: DatasetRecord,
    floor: LogIndex,
) -> Result<(u64, bool), Stop> {
    let key = Key::dataset(record.dataset);
    let (pruned, has_versions) = prune(draft, &key, floor)?;
    let has_times = super::history::prune_times(draft, &record, floor)?;
    if !record.dropped {
        release_replaced(draft, &record, floor)?;
        for table in [Table::CopyOnWrite, Table::FormerDefinition] {
            let mut expired = catalog::keys(draft.view(), table, &key)?;
            expired.retain(|it| *it <= Key::delta(record.dataset, floor));
            expired.into_iter().for_each(|it| draft.delete(table, it));
        }
    }
    if floor > record.floor {
        draft.put(Table::Dataset, key, &DatasetRecord { floor, ..record })?;
    }
    Ok((pruned, has_versions || has_times))
}

/// Prunes the dataset's versioned tables. Returns how many versions, and whether some are left.
fn prune(draft: &mut Draft<'_>, prefix: &Key, floor: LogIndex) -> Result<(u64, bool), ViewError> {
    let mut pruned = 0;
    for table in TABLES {
        let mut from: Option<Key> = None;
        loop {
            let range = ScanRange { table, prefix, from: from.as_ref(), limit: PAGE_KEYS };
            let page = draft.view().prunable(&range, floor)?;
            let full = page.len() == PAGE_KEYS;
            from = page.last().map(|(key, _)| key.successor());
            for (key, count) in page {
                if pruned >= limits::EXPIRE_VERSIONS_MAX as u64 {
                    return Ok((pruned, true));
                }
                draft.prune(table, key, floor);
                pruned += count;
            }
            if !full {
                break;
            }
        }
    }
    Ok((pruned, false))
}

/// Gives up the files that were replaced at or below the floor.
fn release_replaced(
    draft: &mut Draft<'_>,
    record: &DatasetRecord,
    floor: LogIndex,
) -> Result<(), Stop> {
    let mut files = catalog::files(draft.view(), record.dataset, LogIndex::MAX)?;
    files.retain(|file| is_replaced(file, floor));
    release_files(draft, record, &files)
}

fn is_replaced(file: &FileRecord, floor: LogIndex) -> bool {
    match file.state {
        FileState::Replaced { since, .. } => since <= floor,
        FileState::Planned | FileState::Live(_) | FileState::Staged(_) => false,
    }
}
