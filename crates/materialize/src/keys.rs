//! Where keys are: their bounds in unsealed rows and in files, and their rows in a file.

use std::collections::BTreeMap;

use alluvium_parquet::Projection;
use alluvium_parquet::stats::StatsCollector;
use alluvium_rows::{INDEX_COLUMN, KeyEncoder};
use alluvium_state_machine::catalog::RowSelector;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{
    Attested, ColumnStats, FieldId, KeyValue, LogIndex, Schema, StatValue, encode_key,
};
use arrow::array::RecordBatch;
use bytes::Bytes;

use crate::context::{FileContext, yield_now};
use crate::error::Error;
use crate::projection::attested;
use crate::publish::{column_stats, parquet, read_attested};
use crate::tombstones::row_indexes;

/// Returns the bounds of the keys in a delta's rows, which have `schema`: whoever keeps the rows need not look through them for
/// a key that is none of theirs.
#[must_use]
pub fn key_stats(rows: &[RecordBatch], schema: &Schema) -> Vec<ColumnStats> {
    let Some(first) = rows.first().filter(|_| !schema.key_columns.is_empty()) else {
        return Vec::new();
    };
    let arrow = first.schema();
    let place = |name: &String| arrow.index_of(name).expect("a delta has its key columns");
    let places: Vec<usize> = schema.key_columns.iter().map(place).collect();
    let keys = |batch: &RecordBatch| batch.project(&places).expect("a delta has one schema");
    let mut stats = StatsCollector::new(&keys(first).schema());
    rows.iter().for_each(|batch| stats.observe(&keys(batch)));
    column_stats(schema, &stats.finish())
}

/// Encoded bounds of the first key column. Encodings sort as their values do.
#[derive(Debug, Clone)]
pub struct KeyBounds {
    /// The lowest value.
    pub min: Vec<u8>,
    /// The highest value.
    pub max: Vec<u8>,
}

impl KeyBounds {
    /// Returns the bounds of a file whose first key column is `field`, if it has statistics.
    #[must_use]
    pub fn of(attested: &Attested, field: FieldId) -> Option<Self> {
        let stats = attested.stats.iter().find(|stats| stats.field == field)?;
        Some(Self { min: encoded(stats.min.as_ref()?)?, max: encoded(stats.max.as_ref()?)? })
    }

    /// Returns whether an encoded key is above them.
    #[must_use]
    pub fn is_below(&self, key: &[u8]) -> bool {
        *self.max < *key && !key.starts_with(&self.max)
    }

    /// Returns whether an encoded key is within them.
    #[must_use]
    pub fn may_have(&self, key: &[u8]) -> bool {
        *self.min <= *key && !self.is_below(key)
    }
}

fn encoded(bound: &StatValue) -> Option<Vec<u8>> {
    let value = match bound {
        StatValue::Bool(value) => KeyValue::Bool(*value),
        StatValue::Int(value) => KeyValue::Int(*value),
        StatValue::UInt(value) => KeyValue::UInt(*value),
        StatValue::Utf8(text) => KeyValue::Utf8(text),
        StatValue::Binary(bytes) => KeyValue::Bytes(bytes),
        StatValue::Decimal(value) => KeyValue::Decimal(*value),
        StatValue::Float(_) => return None,
    };
    let mut key = Vec::new();
    encode_key([value], &mut key);
    Some(key)
}

/// Passes some columns of an attested file, and its index column, to `visit`.
///
/// # Errors
/// If the file is missing or corrupt, or what `visit` returns.
pub async fn scan_file(
    context: &FileContext,
    record: &FileRecord,
    columns: &[String],
    visit: &mut (dyn FnMut(&RecordBatch) -> Result<(), alluvium_rows::Error> + Send),
) -> Result<(), Error> {
    let wanted = columns.iter().cloned().chain([INDEX_COLUMN.to_owned()]).collect();
    let bytes = read_attested(context, record, attested(record)).await?;
    let batches = alluvium_parquet::open(bytes, &Projection::Columns(wanted));
    for batch in batches.map_err(|source| parquet(record, source))? {
        visit(&batch.map_err(|source| parquet(record, source))?)?;
        yield_now().await;
    }
    Ok(())
}

/// Reads an attested file, and counts the rows that a selector of its schema matches, by their
/// index.
///
/// # Errors
/// If the file is missing or corrupt.
pub async fn count_keys(
    context: &FileContext,
    record: &FileRecord,
    selector: &RowSelector<'_>,
) -> Result<BTreeMap<LogIndex, u64>, Error> {
    let (encoder, mut counts) = (KeyEncoder::new(&selector.schema)?, BTreeMap::new());
    let mut count = |batch: &RecordBatch| {
        let indexes = row_indexes(batch)?;
        encoder.encode_present_rows(batch, |row, key| {
            if selector.matches(key) {
                *counts.entry(LogIndex(indexes[row])).or_default() += 1;
            }
        })
    };
    scan_file(context, record, &selector.schema.key_columns, &mut count).await?;
    Ok(counts)
}

/// Returns whether a data file without a record has a row from before `index` whose encoded key
/// matches; `None` if it cannot be read with the key of `schema`.
#[must_use]
pub fn has_key_before(
    file: Bytes,
    schema: &Schema,
    index: LogIndex,
    matches: &(dyn Fn(&[u8]) -> bool + Sync),
) -> Option<bool> {
    let (encoder, mut is_found) = (KeyEncoder::new(schema).ok()?, false);
    let wanted = schema.key_columns.iter().cloned().chain([INDEX_COLUMN.to_owned()]).collect();
    for batch in alluvium_parquet::open(file, &Projection::Columns(wanted)).ok()? {
        let batch = batch.ok()?;
        let indexes = row_indexes(&batch).ok()?;
        let search = |row, key: &[u8]| is_found |= indexes[row] < index.0 && matches(key);
        encoder.encode_present_rows(&batch, search).ok()?;
    }
    Some(is_found)
}
