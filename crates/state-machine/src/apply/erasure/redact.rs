//! Removes what the metadata still has of erased rows: the keys in tombstones, and the statistics
//! of files that are gone. No file has the rows any more, so no read changes.

use alluvium_types::{DatasetKey, KeyBlock, KeyBlockBuilder, LogIndex};

use super::rewrite::attested_mut;
use crate::apply::draft::{Draft, Stop};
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
    let left = tables.iter().map(|table| table.dataset);
    for table in left.filter(|table| next.is_none_or(|(next, _)| next <= *table)) {
        let after = next.filter(|(next, _)| *next == table).map_or(LogIndex(0), |(_, at)| at);
        if after == LogIndex(0) {
            clear_statistics(draft, table)?;
        }
        let page = catalog::tombstone_page(draft.view(), table, (after, id))?;
        let last = page.last().map(|(index, ..)| *index);
        for (_, stored, block) in page {
            if block.iter().any(|key| keys.contains(key)) {
                let rest = without(&block, &keys).map_err(|error| draft.illegal_value(&error))?;
                draft.rewrite(Table::Tombstone, stored, |_| Ok(rest.clone()))?;
            }
        }
        if let Some(last) = last {
            return Ok(ErasureStage::Redacting { next: Some((table, last)) });
        }
    }
    draft.delete(Table::ErasurePart, Key::erasure_part(id, ErasurePart::Keys));
    Ok(ErasureStage::Purging)
}

/// Returns the block of the other keys, if there are any.
fn without(block: &KeyBlock, erased: &KeyBlock) -> Result<Option<Vec<u8>>, alluvium_types::Error> {
    let (mut rest, mut is_empty) = (KeyBlockBuilder::default(), true);
    for key in block.iter().filter(|key| !erased.contains(key)) {
        rest.push(key.to_vec(), 0)?;
        is_empty = false;
    }
    Ok(if is_empty { None } else { Some(rest.build_set()?.as_bytes().to_vec()) })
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
