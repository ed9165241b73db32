//! Writing a twin, and comparing it with its data file.
//!
//! The attested hash sum covers the file's own schema and the index column, and ignores order. So
//! the data file is checked against the attest, and the twin against an ordered hash of the same
//! rows in the twin's schema. Memory is bounded by one compressed data file and a batch.

use alluvium_parquet::Projection;
use alluvium_rows::{KeyEncoder, adapt, to_arrow};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{LogIndex, Schema, SchemaVersion};
use xxhash_rust::xxh3::xxh3_128;

use super::backend::{LanceTable, Twin, TwinWriter};
use crate::context::{FileContext, yield_now};
use crate::projection::attested;
use crate::publish::{hashes, parquet, read_attested, slices};
use crate::{Error, Sums};

/// A row count, and a hash that depends on the order of the rows but not on their batches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct OrderedHash {
    rows: u64,
    hash: u128,
}

impl OrderedHash {
    fn add(&mut self, row_hashes: &[u128]) {
        self.rows += row_hashes.len() as u64;
        for row in row_hashes {
            self.hash = xxh3_128([self.hash.to_le_bytes(), row.to_le_bytes()].as_flattened());
        }
    }
}

/// Writes the twin of a data file, and returns it after it has been read back.
pub(super) async fn write(
    context: &FileContext,
    table: &dyn LanceTable,
    record: &FileRecord,
    schema_version: SchemaVersion,
    schema: &Schema,
) -> Result<Twin, Error> {
    let mut writer = table.create_twin(record.file, schema_version, to_arrow(schema)).await?;
    let expected = read_data_file(context, record, schema, Some(&mut writer)).await?;
    let twin = writer.finish().await?;
    match read_twin(table, record, &twin, schema).await? == expected {
        true => Ok(twin),
        false => Err(Error::TwinDiffers { file: record.file }),
    }
}

/// Reads a data file in `schema`, checks it against its attest, and passes its rows to `writer`.
pub(super) async fn read_data_file(
    context: &FileContext,
    record: &FileRecord,
    schema: &Schema,
    mut writer: Option<&mut Box<dyn TwinWriter>>,
) -> Result<OrderedHash, Error> {
    let (view, attested) = (context.view.as_ref(), attested(record));
    let own = catalog::schema(view, context.key(), record.schema_version, LogIndex::MAX)?;
    let user_columns: Vec<usize> = (0..schema.fields.len()).collect();
    let bytes = read_attested(context, record, attested).await?;
    let batches = alluvium_parquet::open(bytes, &Projection::All);
    let (mut found, mut ordered) = (Sums::default(), OrderedHash::default());
    for batch in batches.map_err(|source| parquet(record, source))? {
        let batch = batch.map_err(|source| parquet(record, source))?;
        found.add(&hashes(record, &batch)?);
        for batch in slices(&batch, schema) {
            let rows = adapt(&batch, &own, schema)?.project(&user_columns);
            let rows = rows.map_err(alluvium_rows::Error::from)?;
            ordered.add(&hashes(record, &rows)?);
            if let Some(writer) = &mut writer {
                writer.write(rows).await?;
            }
            yield_now().await;
        }
    }
    let expected = Sums { rows: attested.rows, hash_sum: attested.row_hash_sum };
    match found == expected {
        true => Ok(ordered),
        false => Err(Error::Differs { file: record.file, expected, found }),
    }
}

/// Reads the twin of `record` from the bucket.
pub(super) async fn read_twin(
    table: &dyn LanceTable,
    record: &FileRecord,
    twin: &Twin,
    schema: &Schema,
) -> Result<OrderedHash, Error> {
    let mut reader = table.read_twin(twin, to_arrow(schema)).await?;
    let mut ordered = OrderedHash::default();
    while let Some(rows) = reader.next().await? {
        ordered.add(&hashes(record, &rows)?);
        yield_now().await;
    }
    Ok(ordered)
}

/// Reads a twin that has `schema`. Returns the number of its rows, hidden ones included, and of
/// those whose encoded keys match.
///
/// # Errors
/// The twin is missing or corrupt, or the bucket failed.
pub async fn count_twin_keys(
    table: &dyn LanceTable,
    twin: &Twin,
    schema: &Schema,
    matches: &(dyn Fn(&[u8]) -> bool + Sync),
) -> Result<(u64, u64), Error> {
    let (encoder, mut rows, mut matching) = (KeyEncoder::new(schema)?, 0, 0);
    let mut reader = table.read_twin(twin, to_arrow(schema)).await?;
    while let Some(batch) = reader.next().await? {
        rows += batch.num_rows() as u64;
        encoder.encode_present_rows(&batch, |_, key| matching += u64::from(matches(key)))?;
        yield_now().await;
    }
    Ok((rows, matching))
}
