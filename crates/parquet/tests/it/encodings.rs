//! Test columns of every type, with value distributions that make the writer choose each encoding.

use std::sync::Arc;

use alluvium_parquet::{Codec, ParquetTableWriter, Recipe};
use alluvium_stdx::Prng;
use arrow::array::{ArrayRef, Int64Array, ListArray, RecordBatch, StructArray, UInt64Array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, TimeUnit};
use bytes::Bytes;

pub(crate) const CODECS: [Codec; 4] =
    [Codec::Uncompressed, Codec::Snappy, Codec::Zstd { level: 1 }, Codec::Lz4Raw];

/// More than one page.
pub(crate) const ROWS: usize = 5_000;

/// A column type, its name, and the number of bits that its test values use.
pub(crate) type ColumnType = (&'static str, DataType, u32);

/// A name, and the value for each row number.
type Distribution<'a> = (&'a str, &'a dyn Fn(usize) -> Option<u64>);

pub(crate) fn column_types() -> Vec<ColumnType> {
    let timestamp = |unit| DataType::Timestamp(unit, None);
    let zoned = |unit| DataType::Timestamp(unit, Some("+00:00".into()));
    let member = Field::new("x", DataType::Float64, true);
    vec![
        ("bool", DataType::Boolean, 1),
        ("int8", DataType::Int8, 8),
        ("int16", DataType::Int16, 16),
        ("int32", DataType::Int32, 32),
        ("int64", DataType::Int64, 64),
        ("uint8", DataType::UInt8, 8),
        ("uint16", DataType::UInt16, 16),
        ("uint32", DataType::UInt32, 32),
        ("uint64", DataType::UInt64, 64),
        ("float32", DataType::Float32, 64),
        ("float64", DataType::Float64, 64),
        ("decimal9", DataType::Decimal128(9, 2), 20),
        ("decimal18", DataType::Decimal128(18, 2), 50),
        ("decimal38", DataType::Decimal128(38, 10), 64),
        ("utf8", DataType::Utf8, 64),
        ("large_utf8", DataType::LargeUtf8, 64),
        ("binary", DataType::Binary, 64),
        ("large_binary", DataType::LargeBinary, 64),
        ("fixed_binary", DataType::FixedSizeBinary(8), 64),
        ("date32", DataType::Date32, 20),
        ("time_us", DataType::Time64(TimeUnit::Microsecond), 36),
        ("timestamp_s", timestamp(TimeUnit::Second), 36),
        ("timestamp_ms", timestamp(TimeUnit::Millisecond), 46),
        ("timestamp_us", timestamp(TimeUnit::Microsecond), 56),
        ("timestamp_ns", timestamp(TimeUnit::Nanosecond), 62),
        ("timestamptz_s", zoned(TimeUnit::Second), 36),
        ("timestamptz_ms", zoned(TimeUnit::Millisecond), 46),
        ("timestamptz_us", zoned(TimeUnit::Microsecond), 56),
        ("timestamptz_ns", zoned(TimeUnit::Nanosecond), 62),
        ("list", DataType::new_list(DataType::Float64, true), 64),
        ("struct", DataType::Struct(vec![member].into()), 64),
    ]
}

/// Returns one column of the type for each distribution. Every eleventh value is null.
pub(crate) fn columns(column_type: &ColumnType, rows: usize) -> Vec<(String, ArrayRef)> {
    let (name, data_type, bits) = column_type;
    let mut prng = Prng::from_seed(1);
    let random: Vec<u64> = (0..rows).map(|_| prng.next_u64()).collect();
    let distributions: [Distribution<'_>; 5] = [
        ("few", &|row| Some(random[row % 7])),
        // Too many values for a dictionary by default, but it can win the trial.
        ("repeated", &|row| Some(random[row % 1_000])),
        ("random", &|row| Some(random[row])),
        ("ascending", &|row| Some(row as u64 * 1_001 + random[row] % 1_000)),
        // The whole first page is null.
        ("late", &|row| (4_200 <= row).then_some(row as u64)),
    ];
    let column = |(distribution, value): Distribution<'_>| {
        let values = (0..rows).map(|row| value(row).filter(|_| row % 11 != 10)).collect();
        (format!("{name}_{distribution}"), convert(&values, data_type, *bits))
    };
    distributions.map(column).into()
}

/// Converts the low `bits` bits of each value to the type.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other types are cast from Int64")]
fn convert(values: &UInt64Array, data_type: &DataType, bits: u32) -> ArrayRef {
    let unused = 64 - bits;
    let unsigned: UInt64Array = values.unary(|value| value << unused >> unused);
    let signed: Int64Array = values.unary(|value| (value << unused).cast_signed() >> unused);
    let nulls = || Some((0..values.len()).map(|row| row % 13 != 12).collect::<NullBuffer>());
    let source: ArrayRef = match data_type {
        DataType::List(item) => {
            let offsets = OffsetBuffer::from_lengths((0..values.len()).map(|row| row % 3));
            let items = convert(values, item.data_type(), bits);
            Arc::new(ListArray::new(Arc::clone(item), offsets, items, nulls()))
        }
        DataType::Struct(fields) => {
            let members = fields.iter().map(|field| convert(values, field.data_type(), bits));
            Arc::new(StructArray::new(fields.clone(), members.collect(), nulls()))
        }
        DataType::Date32 => cast(&signed, &DataType::Int32).expect("cast"),
        DataType::Time64(_) => cast(&unsigned, &DataType::Int64).expect("cast"),
        DataType::FixedSizeBinary(_) => cast(&signed, &DataType::Binary).expect("cast"),
        _ if data_type.is_unsigned_integer() => Arc::new(unsigned),
        _ => Arc::new(signed),
    };
    cast(&source, data_type).expect("cast")
}

pub(crate) fn batch(columns: Vec<(String, ArrayRef)>) -> RecordBatch {
    let nullable = columns.into_iter().map(|(name, column)| (name, column, true));
    RecordBatch::try_from_iter_with_nullable(nullable).expect("batch")
}

pub(crate) fn write(batch: &RecordBatch, recipe: &Recipe) -> Bytes {
    ParquetTableWriter::write_all(&batch.schema(), recipe, [batch]).expect("write").bytes
}
