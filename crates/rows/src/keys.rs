//! The encoding of keys, by which tombstones and upserts name rows.
//!
//! It refuses NULL, and gives different keys different bytes. Those depend on the values alone, never
//! on the representation of a column.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "Arrow has forty types; those without a place in a dataset share one arm"
)]

use alluvium_types as types;
use alluvium_types::limits::KEY_BYTES_MAX;
use alluvium_types::{KeyBlock, KeyBlockBuilder, KeyValue, encode_key};
use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, Decimal128Array, FixedSizeBinaryArray,
    Int64Array, RecordBatch, StringArray, UInt64Array,
};
use arrow::buffer::NullBuffer;
use arrow::compute::{cast, filter_record_batch};
use arrow::datatypes::{DataType, Float64Type};

use crate::Error;
use crate::conform::conform_column;
use crate::key_text;

/// The most bytes that a number or a boolean takes in an encoded key.
const NUMBER_BYTES_MAX: usize = 17;

/// Returns the rows whose keys are too long for a tombstone, each with its error. The rows must be
/// conformed, and their keys are encoded only if a value is long enough to matter.
///
/// # Errors
/// As [`KeyEncoder::encode_rows`].
pub fn long_keys(schema: &types::Schema, rows: &RecordBatch) -> Result<Vec<(usize, Error)>, Error> {
    let bytes_max = |column: &ArrayRef| {
        let longest = match column.data_type() {
            DataType::Utf8 => column.as_string::<i32>().offsets().lengths().max(),
            DataType::Binary => column.as_binary::<i32>().offsets().lengths().max(),
            DataType::FixedSizeBinary(width) => usize::try_from(*width).ok(),
            _ => return NUMBER_BYTES_MAX,
        };
        // A tag and a terminator, and each byte may be escaped.
        2 + 2 * longest.unwrap_or(0)
    };
    let (columns, mut found) = (schema.key_columns.iter(), Vec::new());
    if KEY_BYTES_MAX < columns.filter_map(|it| rows.column_by_name(it)).map(bytes_max).sum() {
        KeyEncoder::new(schema)?.encode_rows(rows, |row, key| {
            if KEY_BYTES_MAX < key.len() {
                let error = types::Error::KeyTooLong { limit: KEY_BYTES_MAX, length: key.len() };
                found.push((row, error.into()));
            }
            Ok(())
        })?;
    }
    Ok(found)
}

/// Stands for NULL in the key of an index. It is above the first byte of every value.
pub const NULL_KEY: u8 = 0xfe;

/// Passes the key of each row in an index to `f`, with the offset at which column `split` begins in
/// it. The columns must be floats or have types that a key can have. Keys sort as their values do,
/// with one zero, and one NaN above all numbers.
///
/// # Errors
/// If Arrow fails.
pub fn encode_index_keys(
    columns: &[ArrayRef],
    split: usize,
    mut f: impl FnMut(&[u8], usize),
) -> Result<(), Error> {
    let values = columns.iter().map(KeyColumn::new).collect::<Result<Vec<_>, _>>()?;
    let mut key = Vec::new();
    for row in 0..columns.first().map_or(0, Array::len) {
        let mut offset = 0;
        key.clear();
        for (nth, (column, values)) in columns.iter().zip(&values).enumerate() {
            match column.is_null(row) {
                true => key.push(NULL_KEY),
                false => encode_key([values.value(row)], &mut key),
            }
            if nth < split {
                offset = key.len();
            }
        }
        f(&key, offset);
    }
    Ok(())
}

/// Encodes the keys of one schema's rows.
#[derive(Debug, Clone)]
pub struct KeyEncoder {
    columns: Vec<types::Field>,
}

impl KeyEncoder {
    /// Returns the encoder of a dataset's keys.
    ///
    /// # Errors
    /// [`Error::Keyless`].
    pub fn new(schema: &types::Schema) -> Result<Self, Error> {
        let columns: Vec<types::Field> = schema.key_fields().into_iter().cloned().collect();
        if columns.is_empty() { Err(Error::Keyless) } else { Ok(Self { columns }) }
    }

    /// Returns the key columns, in key order.
    #[must_use]
    pub fn columns(&self) -> &[types::Field] {
        &self.columns
    }

    /// Gives each row's number and encoded key to `f`, in order. The batch may have other columns too.
    ///
    /// # Errors
    /// [`Error::Missing`], [`Error::Type`], [`Error::Null`] for the first bad key column, or what `f` returns.
    pub fn encode_rows(
        &self,
        batch: &RecordBatch,
        mut f: impl FnMut(usize, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let columns = self.columns.iter().map(|field| resolve(batch, field));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let mut key = Vec::new();
        for row in 0..batch.num_rows() {
            key.clear();
            encode_key(columns.iter().map(|column| column.value(row)), &mut key);
            f(row, &key)?;
        }
        Ok(())
    }

    /// As [`KeyEncoder::encode_rows`], and skips the rows with a NULL in a key column. An erasure
    /// also reads columns that became the key only later.
    ///
    /// # Errors
    /// [`Error::Missing`] or [`Error::Type`] for the first bad key column.
    pub fn encode_present_rows(
        &self,
        batch: &RecordBatch,
        mut f: impl FnMut(usize, &[u8]),
    ) -> Result<(), Error> {
        let schema = batch.schema();
        let places = self.columns.iter().filter_map(|field| schema.index_of(&field.name).ok());
        let mut keys = batch.project(&Vec::from_iter(places))?;
        let masks = keys.columns().iter().map(|column| column.nulls());
        let present =
            masks.fold(None::<NullBuffer>, |all, own| NullBuffer::union(all.as_ref(), own));
        let rows = present.as_ref().map(|it| Vec::from_iter(it.valid_indices()));
        if let Some(present) = present {
            keys = filter_record_batch(&keys, &BooleanArray::from(present.into_inner()))?;
        }
        self.encode_rows(&keys, |row, key| {
            f(rows.as_ref().map_or(row, |rows| rows[row]), key);
            Ok(())
        })
    }

    /// Returns the distinct keys of a batch, as a tombstone wants them.
    ///
    /// # Errors
    /// As [`KeyEncoder::encode_rows`]; too many or too long keys.
    pub fn key_block(&self, batch: &RecordBatch) -> Result<KeyBlock, Error> {
        Ok(self.collect(batch, 0)?.build_set()?)
    }

    /// Returns the keys of a batch, one for each row, as an upsert wants them.
    ///
    /// # Errors
    /// As [`KeyEncoder::key_block`]; the same key in two rows.
    pub fn unique_key_block(&self, batch: &RecordBatch) -> Result<KeyBlock, Error> {
        self.unique_block_from(batch, 0)
    }

    /// As [`KeyEncoder::unique_key_block`], for a slice whose first row is number `first_row`.
    pub(crate) fn unique_block_from(
        &self,
        batch: &RecordBatch,
        first_row: u64,
    ) -> Result<KeyBlock, Error> {
        Ok(self.collect(batch, first_row)?.build_unique()?)
    }

    /// Returns the distinct keys of a batch of exactly the key columns, in any order.
    ///
    /// # Errors
    /// As [`KeyEncoder::key_block`], and [`Error::Unexpected`] for another column.
    pub fn from_key_batch(&self, batch: &RecordBatch) -> Result<KeyBlock, Error> {
        let schema = batch.schema();
        let is_foreign = |name: &str| self.columns.iter().all(|column| column.name != name);
        if let Some(foreign) = schema.fields().iter().find(|field| is_foreign(field.name())) {
            return Err(Error::Unexpected { column: foreign.name().clone() });
        }
        self.key_block(batch)
    }

    fn collect(&self, batch: &RecordBatch, first_row: u64) -> Result<KeyBlockBuilder, Error> {
        let mut builder = KeyBlockBuilder::default();
        self.encode_rows(
            batch,
            |row, key| Ok(builder.push(key.to_vec(), first_row + row as u64)?),
        )?;
        Ok(builder)
    }

    /// Returns the key that a person typed, one text for each key column: numbers and dates as usual,
    /// timestamps in ISO 8601 (UTC unless they say otherwise), bytes in hexadecimal after `0x`.
    ///
    /// # Errors
    /// [`Error::KeyParts`], or [`Error::KeyText`] naming the column.
    pub fn parse_texts(&self, texts: &[&str]) -> Result<Vec<u8>, Error> {
        let (expected, found) = (self.columns.len(), texts.len());
        if expected != found {
            return Err(Error::KeyParts { expected, found });
        }
        let mut key = Vec::new();
        for (field, text) in self.columns.iter().zip(texts) {
            let array = key_text::parse(field, text)?;
            encode_key([KeyColumn::new(&array)?.value(0)], &mut key);
        }
        Ok(key)
    }

    /// Returns the values of an encoded key as [`KeyEncoder::parse_texts`] takes them.
    ///
    /// # Errors
    /// [`Error::KeyBytes`] when the bytes are no key of these columns.
    pub fn describe(&self, key: &[u8]) -> Result<Vec<String>, Error> {
        let mut rest = key;
        let texts = self.columns.iter().map(|field| key_text::describe(field, &mut rest));
        let texts = texts.collect::<Result<Vec<_>, _>>()?;
        if rest.is_empty() { Ok(texts) } else { Err(Error::KeyBytes) }
    }
}

fn resolve(batch: &RecordBatch, field: &types::Field) -> Result<KeyColumn, Error> {
    let missing = || Error::Missing { column: field.name.clone() };
    let column = batch.column_by_name(&field.name).ok_or_else(missing)?;
    // Files of before a key column was widened are adapted first, so the type is the schema's.
    KeyColumn::new(&conform_column(column, &types::Field { nullable: false, ..field.clone() })?)
}

/// A key column at the width in which keys are encoded.
enum KeyColumn {
    Bool(BooleanArray),
    Int(Int64Array),
    UInt(UInt64Array),
    Utf8(StringArray),
    Binary(BinaryArray),
    Fixed(FixedSizeBinaryArray),
    Decimal(Decimal128Array),
}

impl KeyColumn {
    fn new(array: &ArrayRef) -> Result<Self, Error> {
        let wide = |array: &ArrayRef, to: &DataType| {
            cast(array, to).map_err(Error::arrow("widen a key column"))
        };
        Ok(match array.data_type() {
            DataType::Boolean => Self::Bool(array.as_boolean().clone()),
            DataType::Utf8 => Self::Utf8(array.as_string().clone()),
            DataType::Binary => Self::Binary(array.as_binary().clone()),
            DataType::FixedSizeBinary(_) => Self::Fixed(array.as_fixed_size_binary().clone()),
            DataType::Decimal128(_, _) => Self::Decimal(array.as_primitive().clone()),
            DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => {
                Self::UInt(wide(array, &DataType::UInt64)?.as_primitive().clone())
            }
            DataType::Float32 | DataType::Float64 => {
                let doubles = wide(array, &DataType::Float64)?;
                Self::Int(doubles.as_primitive::<Float64Type>().unary(ordered_bits))
            }
            DataType::Date32 => {
                let days = wide(array, &DataType::Int32)?;
                Self::Int(wide(&days, &DataType::Int64)?.as_primitive().clone())
            }
            _ => Self::Int(wide(array, &DataType::Int64)?.as_primitive().clone()),
        })
    }

    fn value(&self, row: usize) -> KeyValue<'_> {
        match self {
            Self::Bool(array) => KeyValue::Bool(array.value(row)),
            Self::Int(array) => KeyValue::Int(array.value(row)),
            Self::UInt(array) => KeyValue::UInt(array.value(row)),
            Self::Utf8(array) => KeyValue::Utf8(array.value(row)),
            Self::Binary(array) => KeyValue::Bytes(array.value(row)),
            Self::Fixed(array) => KeyValue::Bytes(array.value(row)),
            Self::Decimal(array) => KeyValue::Decimal(array.value(row)),
        }
    }
}

/// Returns an integer that sorts as a float does in SQL. Only an index has such keys.
fn ordered_bits(number: f64) -> i64 {
    let magnitude = if number.is_nan() { i64::MAX } else { number.abs().to_bits().cast_signed() };
    if number < 0.0 { -magnitude } else { magnitude }
}

#[cfg(test)]
mod tests;
