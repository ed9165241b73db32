//! Reading a whole file back: to verify it after it was written, and for those who are not DataFusion.
//!
//! Must not: trust a length, a count or a page. Damaged bytes are a typed error, never a panic or fewer rows.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use alluvium_stdx::spawn;
use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::Schema;
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReader,
    ParquetRecordBatchReaderBuilder,
};

use crate::error::{Error, Result};
use crate::limits::{OPEN_COLUMNS, READ_BATCH_ROWS, VECTOR_CHUNK_BYTES};
use crate::rowhash::row_hash_sum;
use crate::stats::{ColumnStats, StatsCollector};
use crate::vector;

/// Which top-level columns to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Projection {
    /// Every column.
    All,
    /// These, in file order.
    Columns(Vec<String>),
}

/// What a whole read found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verified {
    /// Rows decoded, not rows claimed.
    pub rows: u64,
    /// The order-independent sum of row hashes over all columns.
    pub hash_sum: u128,
}

/// Opens a file and returns its batches one by one.
///
/// # Errors
/// `Decode` when the bytes are no whole file, `NoSuchColumn` for a wrong projection.
pub fn open(
    bytes: Bytes,
    projection: &Projection,
) -> Result<impl Iterator<Item = Result<RecordBatch>> + use<>> {
    let footer = load_footer(&bytes)?;
    let groups: Vec<usize> = (0..footer.metadata().num_row_groups()).collect();
    guarded(move || open_groups(&bytes, &footer, &groups, projection))
}

/// Reads a file's batches.
///
/// # Errors
/// As [`open`], and `Page` when a page is damaged.
pub fn read_file(bytes: Bytes, projection: &Projection) -> Result<Vec<RecordBatch>> {
    open(bytes, projection)?.collect()
}

/// Decodes every row of a file, its row groups side by side, and checks how many there are.
///
/// # Errors
/// `Rows` when there are more or fewer than `expected_rows`; else as [`read_file`].
pub fn verify(bytes: Bytes, expected_rows: u64) -> Result<Verified> {
    Ok(verify_groups(&bytes, expected_rows, false)?.0)
}

/// Like [`verify`], and also returns the statistics that a writer computes of the same rows.
///
/// # Errors
/// As [`verify`].
pub fn verify_with_stats(
    bytes: &Bytes,
    expected_rows: u64,
) -> Result<(Verified, Vec<ColumnStats>)> {
    verify_groups(bytes, expected_rows, true)
}

fn verify_groups(
    bytes: &Bytes,
    expected_rows: u64,
    with_stats: bool,
) -> Result<(Verified, Vec<ColumnStats>)> {
    let footer = load_footer(bytes)?;
    let collector = || with_stats.then(|| StatsCollector::new(footer.schema()));
    let groups = (0..footer.metadata().num_row_groups()).collect();
    let found = spawn::side_by_side("verify", spawn::workers(), groups, |group| {
        let mut stats = collector();
        verify_group(bytes, &footer, group, &mut stats).map(|verified| (verified, stats))
    });
    let (mut verified, mut stats) = (Verified { rows: 0, hash_sum: 0 }, collector());
    for group in found {
        let (group, group_stats) = group?;
        verified.rows += group.rows;
        verified.hash_sum = verified.hash_sum.wrapping_add(group.hash_sum);
        if let Some((stats, group_stats)) = stats.as_mut().zip(group_stats) {
            stats.merge(group_stats);
        }
    }
    if verified.rows == expected_rows {
        return Ok((verified, stats.map(StatsCollector::finish).unwrap_or_default()));
    }
    Err(Error::Rows { expected: expected_rows, found: verified.rows })
}

fn load_footer(bytes: &Bytes) -> Result<ArrowReaderMetadata> {
    guarded(|| crate::schema_hint::load(bytes, ArrowReaderOptions::new()).map_err(Error::Decode))
}

fn verify_group(
    bytes: &Bytes,
    footer: &ArrowReaderMetadata,
    group: usize,
    stats: &mut Option<StatsCollector>,
) -> Result<Verified> {
    let mut verified = Verified { rows: 0, hash_sum: 0 };
    for batch in guarded(|| open_groups(bytes, footer, &[group], &Projection::All))? {
        let batch = batch?;
        verified.rows += batch.num_rows() as u64;
        verified.hash_sum = verified.hash_sum.wrapping_add(row_hash_sum(&batch)?);
        if let Some(stats) = stats {
            stats.observe(&batch);
        }
    }
    Ok(verified)
}

pub(crate) fn open_groups(
    bytes: &Bytes,
    footer: &ArrowReaderMetadata,
    groups: &[usize],
    projection: &Projection,
) -> Result<Batches> {
    let columns = positions(footer, projection)?;
    let schema_of = |columns: &[usize]| {
        let projected = footer.schema().project(columns).map_err(Error::Page)?;
        Ok::<_, Error>(Arc::new(Schema::new(projected.fields)))
    };
    let schema = schema_of(&columns)?;
    let batch_rows = vector::rows_within(&schema, VECTOR_CHUNK_BYTES, READ_BATCH_ROWS);
    let read = |columns: &[usize]| {
        let mask = ProjectionMask::roots(footer.parquet_schema(), columns.iter().copied());
        let reader =
            ParquetRecordBatchReaderBuilder::new_with_metadata(bytes.clone(), footer.clone())
                .with_row_groups(groups.to_vec())
                .with_projection(mask)
                .with_batch_size(batch_rows)
                .build();
        Ok(Batches { decoded: None, reader: Some(reader.map_err(Error::Decode)?) })
    };
    let rows = groups.iter().map(|group| footer.metadata().row_group(*group).num_rows());
    let rows = usize::try_from(rows.fold(0, i64::saturating_add));
    let is_one_batch = rows.is_ok_and(|rows| (1..=batch_rows).contains(&rows));
    if columns.len() <= OPEN_COLUMNS || !is_one_batch {
        return read(&columns);
    }
    // Each open column has a decompressor, which takes more memory than one batch of its values.
    let mut arrays = Vec::with_capacity(columns.len());
    for some in columns.chunks(OPEN_COLUMNS) {
        let batches = read(some)?.collect::<Result<Vec<_>>>()?;
        let batch = concat_batches(&schema_of(some)?, &batches).map_err(Error::Page)?;
        arrays.extend_from_slice(batch.columns());
    }
    let batch = RecordBatch::try_new(schema, arrays).map_err(Error::Page)?;
    Ok(Batches { decoded: Some(batch), reader: None })
}

/// Returns the positions of the projected top-level columns, in file order.
fn positions(footer: &ArrowReaderMetadata, projection: &Projection) -> Result<Vec<usize>> {
    let fields = footer.parquet_schema().root_schema().get_fields();
    let Projection::Columns(names) = projection else { return Ok((0..fields.len()).collect()) };
    let position = |name: &String| {
        let found = fields.iter().position(|field| field.name() == name);
        found.ok_or_else(|| Error::NoSuchColumn { column: name.clone() })
    };
    Ok(Vec::from_iter(names.iter().map(position).collect::<Result<BTreeSet<_>>>()?))
}

/// One batch that is already decoded, or a reader.
pub(crate) struct Batches {
    decoded: Option<RecordBatch>,
    reader: Option<ParquetRecordBatchReader>,
}

impl Iterator for Batches {
    type Item = Result<RecordBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(batch) = self.decoded.take() {
            return Some(Ok(batch));
        }
        let reader = self.reader.as_mut()?;
        let next = guarded(|| reader.next().transpose().map_err(Error::Page)).transpose();
        if next.as_ref().is_none_or(Result::is_err) {
            self.reader = None;
        }
        next
    }
}

/// Turns a decoder's panic on damaged bytes into an error.
///
/// The decoder indexes by lengths that the file claims. Its state is dropped after a panic and never used.
pub(crate) fn guarded<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or(Err(Error::DecoderPanicked))
}
