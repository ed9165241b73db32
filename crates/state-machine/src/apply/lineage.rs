//! Lineage: the newest loads and imports of a dataset, and its columns with personal data.

use alluvium_types::limits::LINEAGE_MAX;
use alluvium_types::{DatasetKey, Origin};

use super::draft::{Draft, Stop};
use crate::record::{LineageRecord, PersonalColumns};
use crate::{Key, Table, catalog};

pub(super) fn apply(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    origin: &Origin,
) -> Result<(), Stop> {
    draft.live_dataset(dataset)?;
    let Origin { kind, source, position, rows, personal } = origin.clone();
    let (index, at_ms, actor) = (draft.index, draft.now_ms, draft.actor.to_owned());
    add(draft, dataset, &LineageRecord { index, at_ms, actor, kind, source, position, rows })?;
    if personal.is_empty() {
        return Ok(());
    }
    let key = Key::dataset(dataset);
    let mut flagged: PersonalColumns = draft.record(Table::Personal, &key)?.unwrap_or_default();
    flagged.retain(|(id, _)| personal.iter().all(|(new, _)| new != id));
    flagged.extend(personal);
    draft.put(Table::Personal, key, &flagged)
}

/// Adds a record, and deletes the oldest one if there are too many.
pub(super) fn add(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    record: &LineageRecord,
) -> Result<(), Stop> {
    draft.put(Table::Lineage, Key::delta(dataset, record.index), record)?;
    let keys = catalog::keys(draft.view(), Table::Lineage, &Key::dataset(dataset))?;
    for key in keys.into_iter().rev().skip(LINEAGE_MAX) {
        draft.delete(Table::Lineage, key);
    }
    Ok(())
}
