//! Tags, and the times of each dataset's changes: the two ways to name an index (ADR 0057).

use alluvium_types::codec::HISTORY_FORMAT;
use alluvium_types::limits::{EXPIRE_VERSIONS_MAX, TAGS_MAX};
use alluvium_types::{DatasetKey, LogIndex, Outcome, Rejection, is_tag_name};

use super::draft::{Draft, Stop};
use crate::record::{DatasetRecord, TagRecord};
use crate::view::ViewError;
use crate::{Key, Table, catalog};

const PAGE_KEYS: usize = 1_024;

/// Records that this entry changes the rows or the schema of a dataset.
pub(super) fn record_change(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), ViewError> {
    let (key, index) = (Key::change_time(dataset, draft.now_ms), draft.index);
    if HISTORY_FORMAT <= catalog::format(draft.view())?
        && draft.view().get(Table::ChangeTime, &key)?.is_none()
    {
        draft.put_small(Table::ChangeTime, key, &index);
    }
    Ok(())
}

/// Deletes the times before the last change at or below the floor, and all those of a dropped
/// dataset. Returns whether some are left.
pub(super) fn prune_times(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    floor: LogIndex,
) -> Result<bool, ViewError> {
    let (dataset, mut from_ms) = (table.dataset, 0);
    for _ in 0..EXPIRE_VERSIONS_MAX / PAGE_KEYS {
        let page = catalog::change_times(draft.view(), dataset, from_ms, PAGE_KEYS + 1)?;
        for ((time_ms, _), (next_ms, next)) in page.iter().zip(page.iter().skip(1)) {
            if floor < *next {
                return Ok(false);
            }
            draft.delete(Table::ChangeTime, Key::change_time(dataset, *time_ms));
            from_ms = *next_ms;
        }
        if page.len() <= PAGE_KEYS {
            if let Some((last_ms, _)) = page.last().filter(|_| table.dropped) {
                draft.delete(Table::ChangeTime, Key::change_time(dataset, *last_ms));
            }
            return Ok(false);
        }
    }
    Ok(true)
}

pub(super) fn create_tag(
    draft: &mut Draft<'_>,
    name: &str,
    index: Option<LogIndex>,
) -> Result<Outcome, Stop> {
    if !is_tag_name(name) {
        return Err(draft.illegal("a tag name has 1 to 63 ASCII letters, digits, `_`, `-` and `.`"));
    }
    if catalog::tag(draft.view(), name)?.is_some() {
        return Err(draft.illegal(&format!("tag \"{name}\" already exists")));
    }
    if TAGS_MAX <= catalog::tags(draft.view())?.len() {
        return Err(draft.illegal("a cluster can have at most 1,024 tags"));
    }
    let (index, high) = (index.unwrap_or(draft.index), draft.index);
    if high < index {
        return Err(Rejection::IndexOutOfRange { index, low: LogIndex(0), high }.into());
    }
    for (table, dataset) in catalog::names(draft.view(), index)? {
        let record = catalog::dataset(draft.view(), dataset, LogIndex::MAX)?;
        if let Some(floor) = record.filter(|it| !it.dropped && index < it.floor).map(|it| it.floor)
        {
            let reason = format!("table \"{table}\" is already expired up to index {floor}");
            return Err(draft.illegal(&reason));
        }
    }
    let record = TagRecord { index, created_at_ms: draft.now_ms, actor: draft.actor.to_owned() };
    draft.put(Table::Tag, Key::tag(name), &record)?;
    Ok(Outcome::Maintained)
}

pub(super) fn drop_tag(draft: &mut Draft<'_>, name: &str) -> Result<Outcome, Stop> {
    if catalog::tag(draft.view(), name)?.is_none() {
        return Err(draft.illegal(&format!("tag \"{name}\" does not exist")));
    }
    draft.delete(Table::Tag, Key::tag(name));
    Ok(Outcome::Maintained)
}
