//! Positions of the rows that tombstones hide, file by file.
//!
//! Must not: look at a tombstone twice for one file, which costs a read of its keys. Invariant: what is known of a file
//! accounts for every tombstone up to the index that is kept beside it.

use std::collections::BTreeMap;

use alluvium_parquet::Projection;
use alluvium_rows::{INDEX_COLUMN, KeyEncoder};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{FileId, LogIndex};
use roaring::RoaringBitmap;

use super::attested;
use crate::context::FileContext;
use crate::publish::{parquet, read_attested};
use crate::{Error, TombstoneIndex};

/// The hidden rows of a dataset's files, as far as they were looked for.
#[derive(Debug, Default)]
pub struct HiddenRows {
    by_file: BTreeMap<FileId, DeletedPositions>,
}

#[derive(Debug)]
struct DeletedPositions {
    /// An erasure moves the rows of a file.
    generation: u32,
    upto: LogIndex,
    positions: RoaringBitmap,
}

/// Returns the index up to which no tombstone hides a row of a file.
fn after(record: &FileRecord) -> LogIndex {
    record.folded_to.max(attested(record).first_index)
}

impl HiddenRows {
    /// Returns the hidden rows of a file, if there are any.
    pub(crate) fn of(&self, file: FileId) -> Option<&RoaringBitmap> {
        self.by_file.get(&file).map(|known| &known.positions).filter(|found| !found.is_empty())
    }

    /// Adopts the positions that a published version at `index` has for a file, unless they are
    /// known already.
    pub(crate) fn adopt(
        &mut self,
        record: &FileRecord,
        index: LogIndex,
        positions: &RoaringBitmap,
    ) {
        let adopted = || DeletedPositions {
            generation: record.generation,
            upto: index.max(after(record)),
            positions: positions.clone(),
        };
        self.by_file.entry(record.file).or_insert_with(adopted);
    }

    /// Finds what tombstones up to `at` hide in these files, and forgets other files.
    pub(crate) async fn look(
        &mut self,
        context: &FileContext,
        files: &[FileRecord],
        at: LogIndex,
    ) -> Result<(), Error> {
        let mut known = std::mem::take(&mut self.by_file);
        let new = |record: &FileRecord| DeletedPositions {
            generation: record.generation,
            upto: after(record),
            positions: RoaringBitmap::new(),
        };
        // A call with a higher index may have found rows that are still visible at this one.
        let mut take = |record: &FileRecord| {
            known.remove(&record.file).filter(|known| {
                known.generation == record.generation && known.upto <= at.max(after(record))
            })
        };
        self.by_file = files
            .iter()
            .map(|record| (record.file, take(record).unwrap_or_else(|| new(record))))
            .collect();
        let Some(lowest) = self.by_file.values().map(|known| known.upto).min() else {
            return Ok(());
        };
        // Below the retention floor the state cannot be read, but it keeps what these files need.
        let readable = at.max(lowest).max(context.dataset.floor);
        let mut blocks =
            catalog::tombstones_after(context.view.as_ref(), context.key(), lowest, readable)?;
        blocks.retain(|(index, _)| *index <= at);
        let newest = blocks.last().map_or(LogIndex(0), |(index, _)| *index);
        let tombstones = TombstoneIndex::from_blocks(&blocks);
        for record in files {
            let known = self.by_file.get_mut(&record.file).expect("one for each file");
            if known.upto < newest {
                known.positions |= find(context, record, &tombstones, at).await?;
            }
            known.upto = known.upto.max(at);
        }
        Ok(())
    }
}

/// Reads a file for the rows that tombstones hide.
async fn find(
    context: &FileContext,
    record: &FileRecord,
    tombstones: &TombstoneIndex,
    at: LogIndex,
) -> Result<RoaringBitmap, Error> {
    let (view, key) = (context.view.as_ref(), context.key());
    let schema = catalog::schema(view, key, record.schema_version, LogIndex::MAX)?;
    let keys = KeyEncoder::new(&schema)?;
    let wanted = schema.key_columns.iter().cloned().chain([INDEX_COLUMN.to_owned()]).collect();
    let bytes = read_attested(context, record, attested(record)).await?;
    let batches = alluvium_parquet::open(bytes, &Projection::Columns(wanted));
    let (mut found, mut start) = (RoaringBitmap::new(), 0_u32);
    for batch in batches.map_err(|source| parquet(record, source))? {
        let batch = batch.map_err(|source| parquet(record, source))?;
        let hidden = tombstones.resolve_after(&keys, &batch, record.folded_to, at)?;
        found.extend(hidden.iter().map(|row| start + row));
        start += u32::try_from(batch.num_rows()).expect("a batch has fewer than 2^32 rows");
    }
    let rows = attested(record).rows;
    assert!(u64::from(start) == rows, "INV-O1: positions among {start} rows of {rows}");
    Ok(found)
}
