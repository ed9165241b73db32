//! Rows in spill files, partitioned by the hash of their join keys.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::compute::{concat_batches, take_record_batch};
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::disk_manager::RefCountedTempFile;
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::SpillManager;
use datafusion::physical_plan::metrics::SpillMetrics;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use alluvium_scan::memory::feed::rows_of;
use alluvium_scan::spill::threshold;

use super::spec::build_bytes;

/// The buckets of one pass. Each holds a file open.
const FAN_OUT: usize = 16;

#[derive(Clone)]
pub(super) struct Bucket {
    spills: SpillManager,
    files: Vec<RefCountedTempFile>,
    batch_rows: usize,
    /// What its rows would take as a build side; zero only without rows.
    pub(super) bytes: usize,
}

impl Bucket {
    pub(super) fn append(&mut self, other: Self) {
        self.files.extend(other.files);
        self.bytes += other.bytes;
    }

    pub(super) fn read(&self) -> Rows {
        let (spills, schema) = (self.spills.clone(), Arc::clone(self.spills.schema()));
        let open = move |file| spills.read_spill_as_stream_unbuffered(file, None);
        let parts = stream::iter(self.files.clone()).map(open).try_flatten();
        let parts = rows_of(Arc::clone(&schema), parts);
        let batches = groups(parts, self.batch_rows / 2, RecordBatch::num_rows)
            .map(|parts| parts.and_then(|it| Ok(concat_batches(it[0].schema_ref(), &it)?)));
        rows_of(schema, batches)
    }
}

/// Returns nonempty groups of consecutive batches. A group ends once its size exceeds `limit`.
pub(super) fn groups(
    rows: Rows,
    limit: usize,
    size: impl Fn(&RecordBatch) -> usize + Send + 'static,
) -> impl Stream<Item = PlanResult<Vec<RecordBatch>>> + Send + 'static {
    stream::try_unfold((rows.fuse(), size), move |(mut rows, size)| async move {
        let (mut group, mut total) = (Vec::new(), 0);
        while total <= limit
            && let Some(batch) = rows.try_next().await?
        {
            total += size(&batch);
            group.push(batch);
        }
        Ok::<_, DataFusionError>((!group.is_empty()).then_some((group, (rows, size))))
    })
}

/// Writes rows to buckets; without keys, to one. Each `level` has another hash function.
pub(super) async fn partition(
    mut rows: Rows,
    keys: &[PhysicalExprRef],
    level: u64,
    context: &TaskContext,
    metrics: &SpillMetrics,
) -> PlanResult<Vec<Bucket>> {
    let spills = SpillManager::new(context.runtime_env(), metrics.clone(), rows.schema());
    let count = if keys.is_empty() { 1 } else { threshold(FAN_OUT) };
    let batch_rows = context.session_config().batch_size();
    let mut buckets = vec![Bucket { spills, files: Vec::new(), batch_rows, bytes: 0 }; count];
    let mut writers = Vec::from_iter(buckets.iter().map(|_| None));
    while let Some(batch) = rows.try_next().await? {
        let parts = split(batch, keys, level, count)?.into_iter().enumerate();
        for (nth, part) in parts.filter(|(_, part)| 0 < part.num_rows()) {
            let writer = match writers[nth].take() {
                Some(writer) => writer,
                None => buckets[nth].spills.create_in_progress_file("join")?,
            };
            writers[nth].insert(writer).append_batch(&part)?;
            buckets[nth].bytes += build_bytes(&part, keys);
        }
    }
    for (bucket, writer) in buckets.iter_mut().zip(writers) {
        bucket.files.extend(writer.map_or(Ok(None), |mut it| it.finish())?);
    }
    Ok(buckets)
}

fn split(
    batch: RecordBatch,
    keys: &[PhysicalExprRef],
    level: u64,
    count: usize,
) -> PlanResult<Vec<RecordBatch>> {
    if keys.is_empty() {
        return Ok(vec![batch]);
    }
    let (mut hashes, mut parts) = (vec![0; batch.num_rows()], vec![Vec::new(); count]);
    let keys = evaluate_expressions_to_arrays(keys, &batch)?;
    create_hashes(&keys, &RandomState::default(), &mut hashes)?;
    for (row, hash) in (0_u32..).zip(hashes) {
        let [byte, ..] = xxh3_64_with_seed(&hash.to_le_bytes(), level).to_le_bytes();
        parts[usize::from(byte) % count].push(row);
    }
    parts.into_iter().map(|rows| Ok(take_record_batch(&batch, &UInt32Array::from(rows))?)).collect()
}
