//! Removes what the metadata still has of erased rows: the keys in tombstones, and the statistics
//! of files that are gone. No file has the rows any more, so no read changes.

use alluvium_types::{DatasetKey, KeyBlock, LogIndex};

use super::block_of;
use super::rewrite::attested_mut;
use crate::apply::draft::{Draft, Stop};
use crate::catalog::{ErasedKeys, SchemaHistory};
use crate::record::{DatasetRecord, ErasurePart, ErasureStage, FileRecord};
use crate::view::{ScanRange, ViewError};
use crate::{Key, Table, catalog};

/// Redacts one page, from `next` on. Returns the stage after it.
pub(super) fn page(
    draft: &mut Draft<'_>,
    id: LogIndex,
    tables: &[DatasetRecord],
    next: Option<(DatasetKey, LogIndex)>,
) -> Result<ErasureStage, Stop> {
    let keys = catalog::erasure_keys(draft.view(), id)?;
    let keys = keys.ok_or(ViewError::Dangling { table: Table::ErasurePart })?;
    let erased = ErasedKeys::of(draft.view(), id)?.filter(ErasedKeys::has_targets);
    for record in tables.iter().filter(|it| next.is_none_or(|(next, _)| next <= it.dataset)) {
        let table = record.dataset;
        let after = next.filter(|(next, _)| *next == table).map_or(LogIndex(0), |(_, at)| at);
        if after == LogIndex(0) {
            clear_statistics(draft, table)?;
        }
        let page = catalog::tombstone_page(draft.view(), table, after, id)?;
        let last = page.last().map(|(index, ..)| *index);
        match &erased {
            Some(erased) => redact_by_version(draft, record, page, id, erased)?,
            None => page.into_iter().try_for_each(|(_, stored, block)| {
                remove_keys(draft, stored, &block, |key| keys.contains(key))
            })?,
        }
        if let Some(last) = last {
            return Ok(ErasureStage::Redacting { next: Some((table, last)) });
        }
    }
    draft.delete(Table::ErasurePart, Key::erasure_part(id, ErasurePart::Keys));
    if erased.is_some() {
        draft.delete(Table::ErasurePart, Key::erasure_part(id, ErasurePart::Targets));
    }
    Ok(ErasureStage::Purging)
}

/// Redacts each tombstone with the key that the table had at its index.
///
/// After a change of the key, the tombstones that hide no stored row go entirely: the rows that
/// could tell whose keys they have may have expired.
fn redact_by_version(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    page: Vec<(LogIndex, Key, KeyBlock)>,
    id: LogIndex,
    erased: &ErasedKeys,
) -> Result<(), Stop> {
    if page.is_empty() {
        return Ok(());
    }
    let history = SchemaHistory::of(draft.view(), table)?;
    let unused = match history.rekeyed_at() {
        Some(rekeyed_at) => last_unused(draft, table.dataset)?.min(rekeyed_at).min(id),
        None => LogIndex(0),
    };
    for (index, stored, block) in page {
        // A clone has the tombstones of its source under the schema of its own creation.
        let then = history.at(index.max(LogIndex(table.dataset.incarnation.0)));
        if index <= unused {
            remove_keys(draft, stored, &block, |_| true)?;
        } else if let Some(rows) = then.and_then(|it| erased.select(&history, &it.schema)) {
            remove_keys(draft, stored, &block, |key| rows.matches(key))?;
        }
    }
    Ok(())
}

/// Returns the highest index at which a tombstone hides no row of a table, in the past either.
fn last_unused(draft: &Draft<'_>, table: DatasetKey) -> Result<LogIndex, Stop> {
    let files = catalog::files(draft.view(), table, LogIndex::MAX)?;
    let files = files.iter().filter_map(|it| Some(it.folded_to.max(it.attested()?.first_index)));
    let deltas = catalog::deltas(draft.view(), table, LogIndex::MAX)?;
    Ok(files.chain(deltas.first().map(|(index, _)| *index)).min().unwrap_or(LogIndex::MAX))
}

fn remove_keys(
    draft: &mut Draft<'_>,
    stored: Key,
    block: &KeyBlock,
    is_erased: impl Fn(&[u8]) -> bool,
) -> Result<(), Stop> {
    if !block.iter().any(&is_erased) {
        return Ok(());
    }
    let rest = block_of(block.iter().filter(|key| !is_erased(key)));
    let rest = rest.map_err(|error| draft.illegal_value(&error))?;
    let rest = (!rest.is_empty()).then(|| rest.as_bytes().to_vec());
    draft.rewrite(Table::Tombstone, stored, |_| Ok(rest.clone()))
}

/// A released file keeps its earlier versions until the next expiry, and was never scanned.
fn clear_statistics(draft: &mut Draft<'_>, table: DatasetKey) -> Result<(), Stop> {
    let prefix = Key::dataset(table);
    let range = ScanRange { table: Table::File, prefix: &prefix, from: None, limit: usize::MAX };
    for (key, _) in draft.view().prunable(&range, LogIndex::MAX)? {
        if draft.view().get(Table::File, &key)?.is_none() {
            draft.rewrite_record(Table::File, key, |mut record: FileRecord| {
                attested_mut(&mut record).into_iter().for_each(|it| it.stats.clear());
                Some(record)
            })?;
        }
    }
    Ok(())
}
