//! The ordered index: finds the visible rows of some ranges of keys without a scan (ADR 0099).
//!
//! Everything here is derived, bounded and optional. A lookup reports no errors: where it
//! fails or would be too large, the caller scans, and the scan says what is wrong.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use history::History;
use key_index::KeyIndex;
use layout::Layout;
use parts::Parts;
use probe::Probe;
use runs::Runs;

use alluvium_materialize::read_table_delta;
use alluvium_rows::adapt;
use alluvium_semantics::error::Error;
use alluvium_state_machine::record::DeltaRecord;
use alluvium_state_machine::{Key, Table, View, record_at};
use alluvium_stdx::Spawner;
use alluvium_stdx::memory::scaled;
use alluvium_types::{DatasetKey, FileId, LogIndex, Schema, SchemaVersion};

use crate::cache::lru::{Cache, FILE_PASSES, UNSEALED_PASSES};
use crate::snapshot::DatasetAt;
use crate::sources::Sources;
use crate::stats::QueryStats;
use crate::stores::QueryStores;

mod checksummed;
mod files;
mod history;
pub mod key_index;
pub mod layout;
mod merged;
mod parts;
pub mod probe;
mod run;
mod run_directory;
mod runs;
mod search;
mod union;

pub use union::Counter;

/// The most keys of one lookup.
pub const KEYS_MAX: usize = crate::snapshot::uncommitted::Part::KEYS_MAX;
/// The most unsealed rows that a key lookup indexes in one step. With more, it scans.
pub const LOOKUP_UNSEALED_ROWS_MAX: u64 = 128 * 1024;
/// The most rows and bytes that one lookup returns: no memory pool accounts for them.
pub const ROWS_MAX: usize = 1_024;
pub const BYTES_MAX: u64 = 8 * MIB as u64;
/// The most rows, deleted ones included, that a lookup checks against the tombstones.
const EXAMINED_MAX: usize = 64 * 1_024;

const MIB: usize = 1024 * 1024;
const PARTS_CACHE_BYTES: usize = 64 * MIB;
const HISTORY_CACHE_BYTES: usize = 64 * MIB;
const DELTA_CACHE_BYTES: usize = 32 * MIB;
const LAYOUT_CACHE_BYTES: usize = 32 * MIB;
const INDEX_CACHE_BYTES: usize = 96 * MIB;
const COLUMN_CACHE_BYTES: usize = 96 * MIB;
/// What a cached value takes beside its contents.
const ENTRY_BYTES: usize = 512;
/// A lookup that must not block still reads this much of the log, which is in the page cache.
const INLINE_LOG_BYTES: u64 = 64 * 1024;

/// Why a lookup has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Miss {
    /// It needs to read more than a lookup may on a client's thread.
    WouldBlock,
    /// Only a scan can tell.
    NeedsScan,
}

impl<E: std::error::Error> From<E> for Miss {
    fn from(error: E) -> Self {
        tracing::debug!(target: "alluvium_query", %error, "a key lookup failed; scanning instead");
        Self::NeedsScan
    }
}

/// With the generation, which an erasure changes.
type FileKey = (DatasetKey, FileId, u32);
/// With the index, and whether it is the one for lookups that are too old for the other.
type HistoryKey = (DatasetKey, SchemaVersion, u128, bool);
/// The rows of a delta, and their schema.
type DecodedDelta = (Schema, Vec<RecordBatch>);

/// What the lookups of an engine share. No lock is held across a read.
pub struct KeyCaches {
    /// At the newest index that was asked for.
    parts: Mutex<Cache<DatasetKey, Parts>>,
    histories: Mutex<Cache<HistoryKey, Mutex<History>>>,
    deltas: Mutex<Cache<(DatasetKey, LogIndex), DecodedDelta>>,
    /// By index.
    layouts: Mutex<Cache<(FileKey, u128), Layout>>,
    /// By index and first row.
    indexes: Mutex<Cache<(FileKey, u128, usize), KeyIndex>>,
    runs: Runs,
    /// By row group, column and first row.
    columns: Mutex<Cache<(FileKey, usize, usize, usize), ArrayRef>>,
}

impl KeyCaches {
    /// No other process may write to `directory`. Runs are built in tasks of `spawner`.
    pub fn new(directory: PathBuf, spawner: Arc<dyn Spawner>) -> Self {
        Self {
            parts: Mutex::new(Cache::new(scaled(PARTS_CACHE_BYTES))),
            histories: Mutex::new(Cache::new(scaled(HISTORY_CACHE_BYTES))),
            deltas: Mutex::new(Cache::new(scaled(DELTA_CACHE_BYTES))),
            layouts: Mutex::new(Cache::new(scaled(LAYOUT_CACHE_BYTES))),
            indexes: Mutex::new(Cache::new(scaled(INDEX_CACHE_BYTES))),
            runs: Runs::new(directory, spawner),
            columns: Mutex::new(Cache::new(scaled(COLUMN_CACHE_BYTES))),
        }
    }

    pub fn clear(&self) -> Result<(), Error> {
        lock(&self.parts).clear();
        lock(&self.histories).clear();
        lock(&self.deltas).clear();
        lock(&self.layouts).clear();
        lock(&self.indexes).clear();
        lock(&self.columns).clear();
        self.runs.clear()
    }

    pub fn evict_unused(&self, view: &dyn View) -> Result<(), Error> {
        lock(&self.parts).evict_unused(UNSEALED_PASSES);
        lock(&self.histories).evict_unused(FILE_PASSES);
        lock(&self.deltas).evict_unused(UNSEALED_PASSES);
        lock(&self.layouts).evict_unused(UNSEALED_PASSES);
        // Updates replace files quickly, and a page costs little to decode again.
        lock(&self.indexes).evict_unused(UNSEALED_PASSES);
        lock(&self.columns).evict_unused(UNSEALED_PASSES);
        self.runs.evict_unused(view)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A lookup in one table at one index.
pub struct Lookup<'a> {
    pub caches: &'a Arc<KeyCaches>,
    pub sources: &'a Sources,
    pub stores: &'a QueryStores,
    pub stats: &'a QueryStats,
    pub dataset: &'a DatasetAt,
    /// The positions of the columns to return, without repeats.
    pub columns: &'a [usize],
    /// Whether it may read data files, or much of the log.
    pub may_block: bool,
}

impl Lookup<'_> {
    /// Returns the visible rows of distinct encoded keys, one in each batch.
    pub async fn rows(&self, keys: &[Vec<u8>]) -> Result<Vec<RecordBatch>, Miss> {
        let probe = Probe::of_keys(&self.dataset.schema, keys).ok_or(Miss::NeedsScan)?;
        let batches = self.search(&*self.parts()?, &probe).await?.batches;
        if batches.iter().all(|it| it.num_rows() == 1) {
            return Ok(batches);
        }
        Ok(batches.iter().flat_map(|it| (0..it.num_rows()).map(|row| it.slice(row, 1))).collect())
    }

    fn allow_blocking(&self) -> Result<(), Miss> {
        if self.may_block { Ok(()) } else { Err(Miss::WouldBlock) }
    }

    /// Returns a row of a delta, unless a file has taken the delta's place.
    fn read_log(&self, index: LogIndex, mut row: usize) -> Result<Option<RecordBatch>, Miss> {
        let (dataset, view) = (self.dataset, &self.sources.view);
        let key = Key::delta(dataset.key(), index);
        let delta: Option<DeltaRecord> =
            dataset.guard(view, |view| Ok(record_at(view, Table::Delta, &key, dataset.at)?))?;
        let Some(delta) = delta else { return Ok(None) };
        if delta.entries.is_empty() {
            return Err(Miss::NeedsScan);
        }
        let cached = lock(&self.caches.deltas).get(&(dataset.key(), index));
        let decoded = match cached {
            Some(decoded) => decoded,
            None => {
                let decoded = Arc::new(self.decode(index, &delta)?);
                let bytes = usize::try_from(delta.bytes)? + 4 * ENTRY_BYTES;
                lock(&self.caches.deltas).put((dataset.key(), index), Arc::clone(&decoded), bytes);
                self.stats.note_bytes(delta.bytes);
                decoded
            }
        };
        let (schema, batches) = decoded.as_ref();
        for batch in batches {
            if row < batch.num_rows() {
                // A slice would keep the whole delta in memory.
                let (rows, taken) =
                    (self.adapted(&batch.slice(row, 1), schema)?, UInt32Array::from(vec![0]));
                return Ok(Some(take_record_batch(&rows, &taken)?));
            }
            row -= batch.num_rows();
        }
        Err(Miss::NeedsScan)
    }

    fn decode(&self, index: LogIndex, delta: &DeltaRecord) -> Result<DecodedDelta, Miss> {
        if INLINE_LOG_BYTES < delta.bytes {
            self.allow_blocking()?;
        }
        let schema = self.dataset.schema_version(&self.sources.view, delta.schema_version)?;
        let (log, view) = (self.sources.log.as_ref(), self.sources.view.as_ref());
        let batches = read_table_delta(log, view, self.dataset.key(), delta, index, &schema)?;
        Ok((schema, batches))
    }

    /// Returns the wanted columns of rows that were written under `schema`.
    fn adapted(&self, rows: &RecordBatch, schema: &Schema) -> Result<RecordBatch, Miss> {
        let fields = self.columns.iter().map(|at| self.dataset.schema.fields[*at].clone());
        let wanted = Schema { fields: fields.collect(), key_columns: Vec::new() };
        self.result(adapt(rows, schema, &wanted)?.columns()[..self.columns.len()].to_vec())
    }

    fn result(&self, columns: Vec<ArrayRef>) -> Result<RecordBatch, Miss> {
        Ok(RecordBatch::try_new(Arc::new(self.dataset.arrow.project(self.columns)?), columns)?)
    }
}
