//! The statistics of a table's live files as arrays, so that pruning does not visit each record.
//!
//! The files are cut into segments at ids that a hash selects. A seal or a compaction thus changes
//! few segments, and the others keep their arrays.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use datafusion::arrow::array::{ArrayRef, BooleanArray};
use datafusion::arrow::compute::concat;
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::{Column, ScalarValue};
use datafusion::physical_expr::PhysicalExprRef;
use xxhash_rust::xxh3::xxh3_64;

use alluvium_state_machine::record::FileRecord;
use alluvium_stdx::memory::scaled;
use alluvium_types::{DatasetKey, FileId, LogIndex, Schema};

use super::lru::{Cache, FILE_PASSES};
use crate::snapshot::DatasetAt;
use crate::snapshot::pruning::{Part, PartStatistics, keep};

const CACHE_BYTES: usize = 256 * 1024 * 1024;
/// The mean number of files in a segment.
const SEGMENT_FILES: u64 = 512;

pub struct FileStatistics(Mutex<Cache<DatasetKey, Table>>);

struct Table {
    at: LogIndex,
    schema: Schema,
    segments: Vec<Arc<Segment>>,
}

struct Segment {
    files: Vec<Arc<FileRecord>>,
    /// By statistic and column. Each is made when a predicate first needs it.
    arrays: Mutex<BTreeMap<(&'static str, String), Option<ArrayRef>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn ends_segment(file: &Arc<FileRecord>) -> bool {
    xxh3_64(&file.file.0.to_le_bytes()).is_multiple_of(SEGMENT_FILES)
}

impl Segment {
    /// Returns whether it is the first segment of `files`.
    fn begins(&self, files: &[Arc<FileRecord>]) -> bool {
        let is_whole = self.files.len() == files.len()
            || (self.files.len() < files.len() && self.files.last().is_some_and(ends_segment));
        is_whole && self.files.iter().zip(files).all(|(own, other)| Arc::ptr_eq(own, other))
    }

    fn bytes(&self) -> usize {
        let arrays: usize =
            lock(&self.arrays).values().flatten().map(|it| it.get_array_memory_size()).sum();
        size_of_val(&self.files[..]) + arrays
    }
}

impl Default for FileStatistics {
    fn default() -> Self {
        Self(Mutex::new(Cache::new(scaled(CACHE_BYTES))))
    }
}

impl FileStatistics {
    pub fn evict_unused(&self) {
        lock(&self.0).evict_unused(FILE_PASSES);
    }

    pub fn clear(&self) {
        lock(&self.0).clear();
    }

    /// Returns the live files that may hold a row that matches.
    pub fn matching(
        &self,
        dataset: &DatasetAt,
        files: &[Arc<FileRecord>],
        predicate: Option<&PhysicalExprRef>,
    ) -> Vec<FileId> {
        let Some(predicate) = predicate.filter(|_| !files.is_empty()) else {
            return files.iter().map(|it| it.file).collect();
        };
        let cached = lock(&self.0).get(&dataset.key()).filter(|it| it.schema == dataset.schema);
        let known = cached.as_ref().map_or(&[][..], |it| &it.segments);
        let (mut segments, mut rest) = (Vec::new(), files);
        while let Some(first) = rest.first() {
            let found = known.get(known.partition_point(|it| it.files[0].file < first.file));
            let segment = found.filter(|it| it.begins(rest)).cloned().unwrap_or_else(|| {
                let len = rest.iter().position(ends_segment).map_or(rest.len(), |last| last + 1);
                Arc::new(Segment { files: rest[..len].to_vec(), arrays: Mutex::default() })
            });
            rest = &rest[segment.files.len()..];
            segments.push(segment);
        }
        let kept =
            keep(&Arrays { segments: &segments, dataset }, &dataset.arrow_with_index, predicate);
        assert!(kept.len() == files.len(), "one verdict for each file");
        let bytes = segments.iter().map(|it| it.bytes()).sum();
        if cached.is_none_or(|it| it.at <= dataset.at) {
            lock(&self.0).put(
                dataset.key(),
                Arc::new(Table { at: dataset.at, schema: dataset.schema.clone(), segments }),
                bytes,
            );
        }
        files.iter().zip(kept).filter(|(_, is_kept)| *is_kept).map(|(it, _)| it.file).collect()
    }
}

struct Arrays<'a> {
    segments: &'a [Arc<Segment>],
    dataset: &'a DatasetAt,
}

impl Arrays<'_> {
    fn get(
        &self,
        (statistic, column): (&'static str, &str),
        make: &dyn Fn(PartStatistics<'_>) -> Option<ArrayRef>,
    ) -> Option<ArrayRef> {
        let array = |segment: &Arc<Segment>| {
            let parts = segment.files.iter().filter_map(|it| it.attested()).map(Part::of_file);
            let make = || make(PartStatistics::new(parts.collect(), self.dataset));
            lock(&segment.arrays).entry((statistic, column.to_owned())).or_insert_with(make).clone()
        };
        let arrays: Vec<ArrayRef> = self.segments.iter().map(array).collect::<Option<_>>()?;
        concat(&Vec::from_iter(arrays.iter().map(AsRef::as_ref))).ok()
    }
}

impl PruningStatistics for Arrays<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.get(("min", column.name()), &|it| it.min_values(column))
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.get(("max", column.name()), &|it| it.max_values(column))
    }

    fn num_containers(&self) -> usize {
        self.segments.iter().map(|it| it.files.len()).sum()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        self.get(("nulls", column.name()), &|it| it.null_counts(column))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        self.get(("rows", ""), &|it| it.row_counts())
    }

    #[expect(clippy::disallowed_types, reason = "the signature is DataFusion's")]
    fn contained(
        &self,
        _column: &Column,
        _values: &std::collections::HashSet<ScalarValue>,
    ) -> Option<BooleanArray> {
        None
    }
}
