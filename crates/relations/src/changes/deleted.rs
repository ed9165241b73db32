//! The rows that the tombstones of a range will delete. A tombstone has only keys, and the feed
//! reports whole rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, UInt64Array};
use datafusion::arrow::compute::{interleave_record_batch, take_record_batch};
use datafusion::error::Result as PlanResult;
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};

use alluvium_parquet::row_hashes;
use alluvium_rows::KeyEncoder;
use alluvium_semantics::error::Error;
use alluvium_types::{KeyBlock, LogIndex, Schema};

/// What a row takes beside its values and its key.
const ROW_BYTES: usize = 128;

/// The index of the last tombstone of each key in the range.
pub(super) type DeletedAt = Arc<BTreeMap<Vec<u8>, LogIndex>>;

/// A row of a batch.
pub(super) struct Row {
    batch: Arc<RecordBatch>,
    position: usize,
    /// Orders the rows of one key the same way on every node.
    hash: u128,
}

/// The visible rows that a later tombstone of the range names, by key.
pub(super) struct DoomedRows {
    deleted_at: DeletedAt,
    /// `None` if the range deletes nothing.
    keys: Option<KeyEncoder>,
    rows: BTreeMap<Vec<u8>, Vec<Row>>,
    memory: MemoryReservation,
}

impl DoomedRows {
    pub(super) fn new(
        schema: &Schema,
        deleted_at: DeletedAt,
        context: &TaskContext,
    ) -> Result<Self, Error> {
        let keys = (!deleted_at.is_empty()).then(|| KeyEncoder::new(schema));
        let memory = MemoryConsumer::new("ChangeScanExec").register(context.memory_pool());
        Ok(Self {
            deleted_at,
            keys: keys.transpose().map_err(Error::rows)?,
            rows: BTreeMap::new(),
            memory,
        })
    }

    /// Keeps those rows that a tombstone above `index` names.
    pub(super) fn add(&mut self, batch: &RecordBatch, index: LogIndex) -> PlanResult<()> {
        let Some(encoder) = &self.keys else { return Ok(()) };
        let (mut positions, mut keys) = (Vec::new(), Vec::new());
        let encoded = encoder.encode_rows(batch, |row, key| {
            if self.deleted_at.get(key).is_some_and(|last| index < *last) {
                positions.push(row as u64);
                keys.push(key.to_vec());
            }
            Ok(())
        });
        encoded.map_err(Error::rows)?;
        if keys.is_empty() {
            return Ok(());
        }
        // A copy: a slice would keep the whole batch in memory.
        let batch = Arc::new(take_record_batch(batch, &UInt64Array::from(positions))?);
        let key_bytes: usize = keys.iter().map(|key| ROW_BYTES + key.len()).sum();
        self.memory.try_grow(batch.get_array_memory_size() + key_bytes)?;
        let hashes = row_hashes(&batch).map_err(Error::rows)?;
        for (position, (key, hash)) in keys.into_iter().zip(hashes).enumerate() {
            self.rows.entry(key).or_default().push(Row {
                batch: Arc::clone(&batch),
                position,
                hash,
            });
        }
        Ok(())
    }

    /// Removes and returns the rows of some keys, in key order.
    pub(super) fn take(&mut self, keys: &KeyBlock) -> Vec<Row> {
        let mut taken = Vec::new();
        for mut rows in keys.iter().filter_map(|key| self.rows.remove(key)) {
            rows.sort_by_key(|row| row.hash);
            taken.append(&mut rows);
        }
        taken
    }

    /// Forgets rows that were deleted with their files.
    pub(super) fn remove(&mut self, batch: &RecordBatch) -> Result<(), Error> {
        let Some(encoder) = &self.keys else { return Ok(()) };
        let hashes = row_hashes(batch).map_err(Error::rows)?;
        let encoded = encoder.encode_rows(batch, |row, key| {
            if let Some(rows) = self.rows.get_mut(key)
                && let Some(nth) = rows.iter().position(|it| it.hash == hashes[row])
            {
                rows.swap_remove(nth);
            }
            Ok(())
        });
        encoded.map_err(Error::rows)
    }

    pub(super) fn clear(&mut self) {
        self.rows.clear();
    }
}

/// Copies at least one row into a batch.
pub(super) fn gather(rows: &[Row]) -> PlanResult<RecordBatch> {
    let (mut batches, mut numbers, mut places) = (Vec::new(), BTreeMap::new(), Vec::new());
    for row in rows {
        let number = *numbers.entry(Arc::as_ptr(&row.batch)).or_insert_with(|| {
            batches.push(row.batch.as_ref());
            batches.len() - 1
        });
        places.push((number, row.position));
    }
    Ok(interleave_record_batch(&batches, &places)?)
}
