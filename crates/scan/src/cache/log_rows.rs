//! The cache of decoded log rows (deltas), with key statistics for pruning.
//!
//! It holds them before tombstones are applied. An applied entry never changes, so nothing goes
//! stale.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use datafusion::arrow::array::RecordBatch;
use datafusion::physical_plan::PhysicalExpr;

use alluvium_materialize::key_stats;
use alluvium_rows::slice_bytes;
use alluvium_state_machine::record::DeltaRecord;
use alluvium_types::{ColumnStats, DatasetKey, LogIndex, Schema};

use super::lru::{Cache, UNSEALED_PASSES};
use crate::snapshot::DatasetAt;
use crate::snapshot::pruning::{Part, PartStatistics};

/// What a kept delta takes besides its values: its batches, and the bounds of its keys.
const OVERHEAD_BYTES: u64 = 1_024;

/// Decoded deltas by dataset and index, within a number of bytes.
pub struct LogRowCache {
    limit_bytes: usize,
    cache: Mutex<Cache<(DatasetKey, LogIndex), Kept>>,
}

struct Kept {
    rows: Arc<Vec<RecordBatch>>,
    keys: Vec<ColumnStats>,
}

impl LogRowCache {
    pub fn new(limit_bytes: usize) -> Self {
        Self { limit_bytes, cache: Mutex::new(Cache::new(limit_bytes)) }
    }

    /// Says whether the rows of a whole scan fit; a longer one would push out what it needs again first.
    pub fn fits<'a>(&self, deltas: impl Iterator<Item = &'a DeltaRecord>) -> bool {
        let bytes = deltas.map(|delta| delta.bytes.saturating_add(OVERHEAD_BYTES));
        bytes.fold(0, u64::saturating_add) <= self.limit_bytes as u64
    }

    pub fn get(&self, dataset: DatasetKey, index: LogIndex) -> Option<Arc<Vec<RecordBatch>>> {
        self.lock().get(&(dataset, index)).map(|kept| Arc::clone(&kept.rows))
    }

    /// Keeps the rows of a delta, which have `schema`.
    pub fn put(
        &self,
        (dataset, index): (DatasetKey, LogIndex),
        rows: &Arc<Vec<RecordBatch>>,
        schema: &Schema,
    ) {
        let kept = Kept { rows: Arc::clone(rows), keys: key_stats(rows, schema) };
        let bytes = rows.iter().map(slice_bytes).fold(OVERHEAD_BYTES, u64::saturating_add);
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        self.lock().put((dataset, index), Arc::new(kept), bytes);
    }

    /// Leaves out deltas that are known to have no key that the predicate asks for.
    pub(crate) fn prune(
        &self,
        dataset: &DatasetAt,
        predicate: &Arc<dyn PhysicalExpr>,
        deltas: Vec<(LogIndex, DeltaRecord)>,
    ) -> Vec<(LogIndex, DeltaRecord)> {
        let known: Vec<Option<Arc<Kept>>> = {
            // One that is left out was of use, too.
            let mut cache = self.lock();
            deltas.iter().map(|(index, _)| cache.get(&(dataset.key(), *index))).collect()
        };
        if known.iter().all(Option::is_none) {
            return deltas;
        }
        let parts = deltas.iter().zip(&known).map(|((_, delta), kept)| {
            let stats = match kept {
                Some(kept) => kept.keys.as_slice(),
                None => &[],
            };
            Part { rows: delta.rows, stats }
        });
        let keep = PartStatistics::new(parts.collect(), dataset).keep(predicate);
        assert!(keep.len() == deltas.len(), "one verdict for each delta");
        deltas.into_iter().zip(keep).filter_map(|(delta, keep)| keep.then_some(delta)).collect()
    }

    pub fn clear(&self) {
        self.lock().clear();
    }

    pub fn evict_unused(&self) {
        self.lock().evict_unused(UNSEALED_PASSES);
    }

    fn lock(&self) -> MutexGuard<'_, Cache<(DatasetKey, LogIndex), Kept>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
