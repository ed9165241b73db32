//! The number of distinct values in a column, from cached sketches of the first rows of its files.

use std::cmp::Reverse;
use std::sync::Arc;

use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::error::Result as PlanResult;
use datafusion::parquet::arrow::ProjectionMask;
use datafusion::parquet::arrow::async_reader::{
    ParquetObjectReader, ParquetRecordBatchStreamBuilder,
};
use futures::TryStreamExt as _;
use xxhash_rust::xxh3::xxh3_64;

use alluvium_scan::cache::footers::FOOTER_HINT_BYTES;
use alluvium_scan::cache::sketches::{HASHES, Sample};
use alluvium_scan::table::DatasetTable;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::Field;

/// The files of a table that are sampled, and the rows of each.
const FILES_MAX: usize = 4;
const ROWS_MAX: usize = 128 * 1024;
/// No memory pool accounts for a sample, so a column whose first row group is larger has none.
const COLUMN_BYTES_MAX: i64 = 32 * 1024 * 1024;

/// Estimates the distinct values among `rows` rows. Beyond the sample, their number is assumed to
/// grow with the same power of the row count as in its second half.
pub(super) async fn distinct_values(
    table: &DatasetTable,
    files: &[&FileRecord],
    field: &Field,
    rows: f64,
) -> PlanResult<Option<f64>> {
    let (mut files, mut merged) = (files.to_vec(), Sample::default());
    files.sort_by_key(|file| Reverse(file.attested().map(|it| it.rows)));
    files.truncate(FILES_MAX);
    let cache = &table.scope().sketches;
    for file in files {
        let key = (table.dataset().key(), file.file, file.generation, field.id);
        let cached = cache.lock().get(&key);
        let sample = match cached {
            Some(sample) => sample,
            None => Arc::new(read(table, file, field).await?),
        };
        for (all, one) in merged.iter_mut().zip(sample.iter()) {
            all.add(one.hashes.iter().copied(), one.rows);
        }
        cache.lock().put(key, sample, 2 * HASHES * size_of::<u64>());
    }
    let [half, all] = merged;
    let power = (all.distinct() / half.distinct()).log(all.rows as f64 / half.rows as f64);
    let power = if power.is_nan() { 1.0 } else { power.clamp(0.0, 1.0) };
    Ok((0 < all.rows).then(|| (all.distinct() * (rows / all.rows as f64).powf(power)).max(1.0)))
}

async fn read(table: &DatasetTable, file: &FileRecord, field: &Field) -> PlanResult<Sample> {
    let (dataset, scope) = (table.dataset(), table.scope());
    let Some(file) = &dataset.records(&scope.sources.view, [file.file])?.pop() else {
        return Ok(Sample::default());
    };
    let schema = dataset.schema_version(&scope.sources.view, file.schema_version)?;
    let column = schema.fields.iter().position(|it| it.id == field.id);
    let (Some(column), Some(attested)) = (column, file.attested()) else {
        return Ok(Sample::default());
    };
    let open = scope.stores.admit(&dataset.record.bucket, dataset.key(), file, attested)?;
    if scope.pins.wants(scope.sources.view.as_ref(), dataset.key())? {
        scope.pin(dataset.key(), file, &open)?;
    }
    let reader = ParquetObjectReader::new(open.store, open.path)
        .with_file_size(open.len_bytes)
        .with_footer_size_hint(FOOTER_HINT_BYTES);
    let builder = ParquetRecordBatchStreamBuilder::new(reader).await?;
    let mask = ProjectionMask::roots(builder.parquet_schema(), [column]);
    let Some(group) = builder.metadata().row_groups().first() else { return Ok(Sample::default()) };
    let chunks = group.columns().iter().enumerate().filter(|(leaf, _)| mask.leaf_included(*leaf));
    let bytes = chunks
        .map(|(_, it)| it.unencoded_byte_array_data_bytes().unwrap_or(it.uncompressed_size()));
    if COLUMN_BYTES_MAX < bytes.sum() || builder.schema().field(column).data_type().is_nested() {
        return Ok(Sample::default());
    }
    let rows = usize::try_from(group.num_rows()).unwrap_or(0).clamp(1, ROWS_MAX);
    let builder = builder.with_projection(mask).with_row_groups(vec![0]).with_limit(rows);
    let mut batches = builder.with_batch_size(rows.div_ceil(16)).build()?;
    let [mut half, mut all] = Sample::default();
    while let Some(batch) = batches.try_next().await? {
        let mut hashes = vec![0; batch.num_rows()];
        create_hashes(batch.columns(), &RandomState::default(), &mut hashes)?;
        // DataFusion's hashes of similar values are not uniform enough.
        all.add(hashes.iter().map(|it| xxh3_64(&it.to_le_bytes())), batch.num_rows());
        if 2 * half.rows < rows {
            half = all.clone();
        }
    }
    all.hashes.shrink_to_fit();
    Ok([half, all])
}
