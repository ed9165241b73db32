//! Row hashes whose sum proves conservation: rows in, minus rows hidden, are the rows out.
//!
//! Must not: depend on row order, batching, dictionaries, views, offset widths or integer widths. NaNs are
//! one value; -0.0 and 0.0 are two, as they are in the file. Times count in their column's unit, so both sides
//! of a comparison must have one schema. Invariant INV-P3: the encoding of a row is prefix-free, so that
//! different rows have different encodings.

use std::ops::Range;
use std::slice;

use alluvium_stdx::spawn;
use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BinaryViewArray, BooleanArray, FixedSizeBinaryArray,
    FixedSizeListArray, GenericListArray, LargeBinaryArray, LargeListArray, LargeStringArray,
    ListArray, OffsetSizeTrait, PrimitiveArray, RecordBatch, StringArray, StringViewArray,
    StructArray,
};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Decimal128Type, Float32Type, Float64Type, Int64Type, ToByteSlice as _, UInt64Type,
};
use xxhash_rust::xxh3::xxh3_128;

use crate::error::{Error, Result};
use crate::schema::{ELEMENT, UnsupportedType};
use crate::vector;

const NULL: u8 = 0;
const PRESENT: u8 = 1;
const NAN_BITS: u64 = 0x7ff8_0000_0000_0000;
/// Rows that are encoded together, a column at a time, so that a type is matched once for all.
const BLOCK_ROWS: usize = 32;
/// Rows of a large batch that one thread hashes at a time.
const TASK_ROWS: usize = 8 * 1024;

/// Returns the hash of each row over all columns of `batch`.
///
/// # Errors
/// `Unsupported` for a type that a dataset cannot hold, `NullInRequired` for a NULL in a vector.
pub fn row_hashes(batch: &RecordBatch) -> Result<Vec<u128>> {
    let schema = batch.schema();
    let columns = schema
        .fields()
        .iter()
        .zip(batch.columns())
        .map(|(field, column)| Encoder::new(field.name(), column))
        .collect::<Result<Vec<_>>>()?;
    let rows = batch.num_rows();
    if rows < 2 * TASK_ROWS {
        return Ok(hash_range(&columns, 0..rows));
    }
    let tasks = (0..rows).step_by(TASK_ROWS).map(|first| first..rows.min(first + TASK_ROWS));
    let hash = |range| hash_range(&columns, range);
    Ok(spawn::side_by_side("row-hash", spawn::workers(), tasks.collect(), hash).concat())
}

fn hash_range(columns: &[Encoder], rows: Range<usize>) -> Vec<u128> {
    let mut hashes = Vec::with_capacity(rows.len());
    let mut block = vec![Vec::new(); rows.len().min(BLOCK_ROWS)];
    for first in rows.clone().step_by(BLOCK_ROWS) {
        block.truncate(rows.end - first);
        for column in columns {
            column.append(first, &mut block);
        }
        for encoded in &mut block {
            hashes.push(xxh3_128(encoded));
            encoded.clear();
        }
    }
    hashes
}

/// Returns the wrapping sum of the row hashes: equal for equal multisets of rows.
///
/// # Errors
/// As [`row_hashes`].
pub fn row_hash_sum(batch: &RecordBatch) -> Result<u128> {
    Ok(row_hashes(batch)?.into_iter().fold(0, u128::wrapping_add))
}

/// One column, with everything resolved that does not change from row to row.
enum Encoder {
    Boolean(BooleanArray),
    Signed(PrimitiveArray<Int64Type>),
    Unsigned(PrimitiveArray<UInt64Type>),
    Float(PrimitiveArray<Float64Type>),
    Decimal(PrimitiveArray<Decimal128Type>),
    Utf8(StringArray),
    LargeUtf8(LargeStringArray),
    Utf8View(StringViewArray),
    Binary(BinaryArray),
    LargeBinary(LargeBinaryArray),
    BinaryView(BinaryViewArray),
    FixedBinary(FixedSizeBinaryArray),
    List(ListArray, Box<Encoder>),
    LargeList(LargeListArray, Box<Encoder>),
    Struct(Option<NullBuffer>, Vec<Encoder>),
    /// The vectors, the elements of all of them, and their dimensions.
    Vector(FixedSizeListArray, ScalarBuffer<f32>, usize),
}

impl Encoder {
    fn new(column: &str, array: &ArrayRef) -> Result<Self> {
        let canonical = |source| Error::Canonical { column: column.to_owned(), source };
        let to = |target: &DataType| cast(array, target).map_err(canonical);
        let signed = |array: &ArrayRef| Self::Signed(array.as_primitive().clone());
        Ok(match array.data_type() {
            DataType::Boolean => Self::Boolean(array.as_boolean().clone()),
            DataType::Date32 | DataType::Time32(_) => {
                let narrow = to(&DataType::Int32)?;
                signed(&cast(&narrow, &DataType::Int64).map_err(canonical)?)
            }
            DataType::Int8
            | DataType::Int16
            | DataType::Int32
            | DataType::Int64
            | DataType::Date64
            | DataType::Time64(_)
            | DataType::Duration(_)
            | DataType::Timestamp(_, _) => signed(&to(&DataType::Int64)?),
            DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => {
                Self::Unsigned(to(&DataType::UInt64)?.as_primitive().clone())
            }
            DataType::Float32 | DataType::Float64 => {
                Self::Float(to(&DataType::Float64)?.as_primitive().clone())
            }
            DataType::Decimal128(_, _) => Self::Decimal(array.as_primitive().clone()),
            DataType::Utf8 => Self::Utf8(array.as_string().clone()),
            DataType::LargeUtf8 => Self::LargeUtf8(array.as_string().clone()),
            DataType::Utf8View => Self::Utf8View(array.as_string_view().clone()),
            DataType::Binary => Self::Binary(array.as_binary().clone()),
            DataType::LargeBinary => Self::LargeBinary(array.as_binary().clone()),
            DataType::BinaryView => Self::BinaryView(array.as_binary_view().clone()),
            DataType::FixedSizeBinary(_) => Self::FixedBinary(array.as_fixed_size_binary().clone()),
            DataType::Dictionary(_, value) => Self::new(column, &to(value)?)?,
            DataType::List(_) => {
                let list = array.as_list::<i32>();
                Self::List(list.clone(), Box::new(Self::new(column, list.values())?))
            }
            DataType::LargeList(_) => {
                let list = array.as_list::<i64>();
                Self::LargeList(list.clone(), Box::new(Self::new(column, list.values())?))
            }
            DataType::Struct(_) => Self::fields(column, array.as_struct())?,
            DataType::FixedSizeList(_, _) => Self::vectors(column, array.as_fixed_size_list())?,
            DataType::Null
            | DataType::Float16
            | DataType::Interval(_)
            | DataType::ListView(_)
            | DataType::LargeListView(_)
            | DataType::Union(_, _)
            | DataType::Decimal32(_, _)
            | DataType::Decimal64(_, _)
            | DataType::Decimal256(_, _)
            | DataType::Map(_, _)
            | DataType::RunEndEncoded(_, _) => {
                return Err(unsupported(column, array.data_type()));
            }
        })
    }

    fn fields(column: &str, array: &StructArray) -> Result<Self> {
        let fields = array.columns().iter().map(|field| Self::new(column, field));
        Ok(Self::Struct(array.nulls().cloned(), fields.collect::<Result<Vec<_>>>()?))
    }

    fn vectors(column: &str, array: &FixedSizeListArray) -> Result<Self> {
        let dimensions = vector::dimensions(array.data_type());
        let dimensions = dimensions.ok_or_else(|| unsupported(column, array.data_type()))?;
        // A NULL element would hash as whatever value is stored under it.
        if let Some(nulls) = array.values().nulls() {
            let has_null = |row: usize| 0 < nulls.slice(row * dimensions, dimensions).null_count();
            if (0..array.len()).any(|row| array.is_valid(row) && has_null(row)) {
                return Err(Error::NullInRequired { column: format!("{column}.{ELEMENT}") });
            }
        }
        let elements = array.values().as_primitive::<Float32Type>().values().clone();
        Ok(Self::Vector(array.clone(), elements, dimensions))
    }

    /// Appends the value of row `first + n` to `block[n]`.
    fn append(&self, first: usize, block: &mut [Vec<u8>]) {
        match self {
            Self::Boolean(a) => fixed(block, a, first, |row| [u8::from(a.value(row))]),
            Self::Signed(a) => fixed(block, a, first, |row| a.value(row).to_le_bytes()),
            Self::Unsigned(a) => fixed(block, a, first, |row| a.value(row).to_le_bytes()),
            Self::Float(a) => fixed(block, a, first, |row| {
                let value = a.value(row);
                if value.is_nan() { NAN_BITS.to_le_bytes() } else { value.to_bits().to_le_bytes() }
            }),
            Self::Decimal(a) => fixed(block, a, first, |row| a.value(row).to_le_bytes()),
            Self::Utf8(a) => sized(block, a, first, |row| a.value(row).as_bytes()),
            Self::LargeUtf8(a) => sized(block, a, first, |row| a.value(row).as_bytes()),
            Self::Utf8View(a) => sized(block, a, first, |row| a.value(row).as_bytes()),
            Self::Binary(a) => sized(block, a, first, |row| a.value(row)),
            Self::LargeBinary(a) => sized(block, a, first, |row| a.value(row)),
            Self::BinaryView(a) => sized(block, a, first, |row| a.value(row)),
            Self::FixedBinary(a) => sized(block, a, first, |row| a.value(row)),
            Self::Vector(a, elements, dimensions) => {
                sized(block, a, first, |row| {
                    elements[row * dimensions..][..*dimensions].to_byte_slice()
                });
            }
            Self::List(a, items) => lists(block, a, first, items),
            Self::LargeList(a, items) => lists(block, a, first, items),
            Self::Struct(nulls, fields) => values(block, nulls.as_ref(), first, |row, out| {
                fields.iter().for_each(|field| field.append(row, slice::from_mut(out)));
            }),
        }
    }
}

/// Marks each row as NULL or present, and calls `append` for the present ones.
fn values(
    block: &mut [Vec<u8>],
    nulls: Option<&NullBuffer>,
    first: usize,
    append: impl Fn(usize, &mut Vec<u8>),
) {
    for (row, out) in (first..).zip(block) {
        if nulls.is_some_and(|nulls| nulls.is_null(row)) {
            out.push(NULL);
        } else {
            out.push(PRESENT);
            append(row, out);
        }
    }
}

fn fixed<const N: usize>(
    block: &mut [Vec<u8>],
    array: &impl Array,
    first: usize,
    value: impl Fn(usize) -> [u8; N],
) {
    values(block, array.nulls(), first, |row, out| out.extend_from_slice(&value(row)));
}

fn sized<'a>(
    block: &mut [Vec<u8>],
    array: &impl Array,
    first: usize,
    value: impl Fn(usize) -> &'a [u8],
) {
    values(block, array.nulls(), first, |row, out| {
        let value = value(row);
        out.extend_from_slice(&(value.len() as u64).to_le_bytes());
        out.extend_from_slice(value);
    });
}

fn lists<O: OffsetSizeTrait>(
    block: &mut [Vec<u8>],
    array: &GenericListArray<O>,
    first: usize,
    items: &Encoder,
) {
    let offsets = array.value_offsets();
    values(block, array.nulls(), first, |row, out| {
        let range = offsets[row].as_usize()..offsets[row + 1].as_usize();
        out.extend_from_slice(&(range.len() as u64).to_le_bytes());
        range.for_each(|item| items.append(item, slice::from_mut(out)));
    });
}

fn unsupported(column: &str, data_type: &DataType) -> Error {
    UnsupportedType { column: column.to_owned(), data_type: data_type.clone() }.into()
}
