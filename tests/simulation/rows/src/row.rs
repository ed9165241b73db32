//! A row: who wrote it, its number there, its key, and some filling.
//!
//! An entry has one row, which is its whole body, or several events of a stream table. An event has
//! no key: once it has a position, that takes the key's place.

use std::sync::Arc;

use alluvium_types::{KeyValue, POSITION_COLUMN, Schema, encode_key};
use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3;

use crate::Error;
use crate::array::{AsArray as _, Column, RecordBatch};
use crate::datatypes::{self, SchemaRef, UInt64Type};

/// The hidden column of indexes.
pub const INDEX_COLUMN: &str = "__alluvium_index";
/// Bytes of the name of a row's writer, of its number, and of its key.
const WORD_BYTES: usize = 8;
/// The length of a row of a stream table.
pub const EVENT_BYTES: usize = 3 * WORD_BYTES;

/// What a row says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// Who wrote it.
    pub client: u64,
    /// Which of that one's.
    pub number: u64,
    /// Its key, or the position of an event; zero where the dataset has none.
    pub key: u64,
}

impl Row {
    /// Reads a row.
    #[must_use]
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let (client, rest) = bytes.split_first_chunk::<WORD_BYTES>()?;
        let (number, rest) = rest.split_first_chunk::<WORD_BYTES>()?;
        let key = rest.first_chunk::<WORD_BYTES>().copied().unwrap_or_default();
        let word = u64::from_le_bytes;
        Some(Self { client: word(*client), number: word(*number), key: word(key) })
    }

    /// Writes a row of `length` bytes, or as many as it needs.
    #[must_use]
    pub fn to_bytes(self, length: usize) -> Vec<u8> {
        let words = [self.client, self.number, self.key];
        let mut bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
        bytes.resize(length.max(bytes.len()), 7);
        bytes
    }

    /// Returns its key as tombstones name it.
    #[must_use]
    pub fn encoded_key(self) -> Vec<u8> {
        let mut key = Vec::new();
        encode_key([KeyValue::UInt(self.key)], &mut key);
        key
    }
}

/// Returns an event with its position.
#[must_use]
pub fn with_position(event: &[u8], position: u64) -> Bytes {
    [&event[..2 * WORD_BYTES], &position.to_le_bytes()].concat().into()
}

/// Returns the schema of batches of a dataset. The first column has the whole rows. A stream table
/// also has its other columns, because positions are filled in by their column number.
#[must_use]
pub fn to_arrow(schema: &Schema) -> SchemaRef {
    let others = schema.fields.iter().skip(1).filter(|_| schema.field(POSITION_COLUMN).is_some());
    let names = ["row".to_owned()].into_iter().chain(others.map(|it| it.name.clone()));
    Arc::new(datatypes::Schema(names.collect()))
}

/// Returns a schema with the hidden column behind.
#[must_use]
pub fn with_index(schema: &SchemaRef) -> SchemaRef {
    let columns = schema.0.iter().cloned().chain([INDEX_COLUMN.to_owned()]);
    Arc::new(datatypes::Schema(columns.collect()))
}

/// Returns the part of a body that has its rows.
///
/// # Errors
/// [`Error::Truncated`].
pub fn rows_part(body: &Bytes, rows_bytes: u32) -> Result<Bytes, Error> {
    let end = usize::try_from(rows_bytes).map_err(|_none| Error::Truncated)?;
    if body.len() < end { Err(Error::Truncated) } else { Ok(body.slice(..end)) }
}

/// Reads the rows of an entry.
///
/// # Errors
/// [`Error::Truncated`].
pub fn decode_body(body: &Bytes, schema: &SchemaRef) -> Result<RecordBatch, Error> {
    Row::parse(body).ok_or(Error::Truncated)?;
    let row_bytes = if schema.0.len() == 1 { body.len() } else { EVENT_BYTES };
    let rows = Vec::from_iter(body.chunks(row_bytes).map(|row| body.slice_ref(row)));
    let zeros = Arc::new(Column::from_value(0, rows.len()));
    let mut columns = vec![zeros; schema.0.len()];
    columns[0] = Arc::new(Column::Rows(rows));
    RecordBatch::try_new(Arc::clone(schema), columns)
}

/// Brings rows of one schema under another one.
///
/// # Errors
/// None: a row is the same under all of them.
pub fn adapt(rows: &RecordBatch, _from: &Schema, _to: &Schema) -> Result<RecordBatch, Error> {
    Ok(rows.clone())
}

/// Returns a hash of each row, with its index.
///
/// # Errors
/// [`Error::Missing`] without a column of indexes.
pub fn row_hashes(rows: &RecordBatch) -> Result<Vec<u128>, Error> {
    Ok(indexed(rows)?.map(|(row, index)| row_hash(&row, index)).collect())
}

/// Returns the hash of a row with its index.
#[must_use]
pub fn row_hash(row: &[u8], index: u64) -> u128 {
    let mut hasher = Xxh3::new();
    hasher.update(&index.to_le_bytes());
    hasher.update(row);
    hasher.digest128()
}

/// Returns what each row says, with its index.
///
/// # Errors
/// As [`row_hashes`]; [`Error::Truncated`].
pub fn rows_in(rows: &RecordBatch) -> Result<Vec<(u64, Row)>, Error> {
    let row = |(row, index): (Bytes, u64)| Ok((index, Row::parse(&row).ok_or(Error::Truncated)?));
    indexed(rows)?.map(row).collect()
}

/// Returns each row as a file stores it, with its index.
pub(crate) fn indexed(rows: &RecordBatch) -> Result<impl Iterator<Item = (Bytes, u64)>, Error> {
    let missing = || Error::Missing { column: INDEX_COLUMN.to_owned() };
    let indexes = rows.column_by_name(INDEX_COLUMN).ok_or_else(missing)?;
    let indexes = indexes.as_primitive::<UInt64Type>().values();
    let content = rows.columns().first().map_or(&[][..], |column| column.rows());
    let positions = rows.column_by_name(POSITION_COLUMN);
    let stored = content.iter().enumerate().map(move |(nth, row)| match positions {
        Some(positions) => with_position(row, positions.values()[nth]),
        None => row.clone(),
    });
    Ok(stored.zip(indexes.iter().copied()))
}

/// Encodes the keys of rows.
#[derive(Debug, Clone)]
pub struct KeyEncoder(());

impl KeyEncoder {
    /// Returns the encoder of a dataset.
    ///
    /// # Errors
    /// [`Error::Keyless`].
    pub fn new(schema: &Schema) -> Result<Self, Error> {
        if schema.key_columns.is_empty() { Err(Error::Keyless) } else { Ok(Self(())) }
    }

    /// Gives each row's place and key to a function.
    ///
    /// # Errors
    /// That of the function; [`Error::Truncated`].
    pub fn encode_rows(
        &self,
        rows: &RecordBatch,
        mut f: impl FnMut(usize, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        for (place, (row, _)) in indexed(rows)?.enumerate() {
            let row = Row::parse(&row).ok_or(Error::Truncated)?;
            f(place, &row.encoded_key())?;
        }
        Ok(())
    }

    /// As [`KeyEncoder::encode_rows`]: no simulated key is NULL.
    ///
    /// # Errors
    /// [`Error::Truncated`].
    pub fn encode_present_rows(
        &self,
        rows: &RecordBatch,
        mut f: impl FnMut(usize, &[u8]),
    ) -> Result<(), Error> {
        self.encode_rows(rows, |place, key| {
            f(place, key);
            Ok(())
        })
    }
}
