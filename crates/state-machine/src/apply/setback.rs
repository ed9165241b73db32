//! The records of clocks that went back (ADR 0105).

use alluvium_types::{LogIndex, Outcome, Setback};

use super::draft::{Draft, Stop};
use crate::record::SetbackRecord;
use crate::view::record_at;
use crate::{Key, Table, catalog};

pub(super) fn begin(draft: &mut Draft<'_>, setback: Setback) -> Outcome {
    if setback.changes_from_ms <= draft.now_ms {
        let record = SetbackRecord { setback, skipped_until_ms: None };
        let key = Key::setback(draft.index);
        draft.put_small(Table::Setback, key, &record);
    }
    Outcome::Maintained
}

pub(super) fn end(
    draft: &mut Draft<'_>,
    began: LogIndex,
    has_skipped: bool,
) -> Result<Outcome, Stop> {
    let key = Key::setback(began);
    let found: Option<SetbackRecord> =
        record_at(draft.view(), Table::Setback, &key, LogIndex::MAX)?;
    if let Some(mut record) = found.filter(|it| it.skipped_until_ms.is_none()) {
        let until_ms = if has_skipped { draft.now_ms } else { record.setback.changes_from_ms };
        record.skipped_until_ms = Some(until_ms);
        draft.put_small(Table::Setback, key, &record);
    }
    Ok(Outcome::Maintained)
}

/// Follows a rewind, which has moved all later changes to `to_ms`.
pub(super) fn rewind(draft: &mut Draft<'_>, to_ms: u64) -> Result<(), Stop> {
    for (began, mut record) in catalog::setbacks(draft.view())? {
        if to_ms < record.skipped_until_ms.unwrap_or(record.setback.changes_from_ms) {
            record.setback.repeated_until_ms = record.setback.repeated_until_ms.min(to_ms);
            record.setback.changes_from_ms = record.setback.changes_from_ms.min(to_ms);
            record.skipped_until_ms = record.skipped_until_ms.and(Some(to_ms));
            draft.put_small(Table::Setback, Key::setback(began), &record);
        }
    }
    Ok(())
}
