//! The columns of an export: which types a format takes, and lossless conversions to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{Array, AsArray as _, RecordBatch, make_array};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{
    DataType, Decimal128Type, Decimal256Type, DurationMillisecondType, DurationSecondType, Field,
    FieldRef, Schema, SchemaRef, TimeUnit,
};
use arrow::error::ArrowError;

use crate::error::{CAST, Error};
use crate::format::Format;

/// Returns the schema that is written for rows of `schema`.
pub(crate) fn output_schema(schema: &Schema, format: Format) -> Result<SchemaRef, Error> {
    if schema.fields().is_empty() {
        return Err(Error::NoColumns);
    }
    let fields: Vec<FieldRef> = schema.fields().iter().map(|f| output_field(f, format)).collect();
    let mut names = BTreeSet::new();
    for field in &fields {
        let refuse =
            |reason, hint| Error::Column { format, column: field.name().clone(), reason, hint };
        let is_positional = matches!(format, Format::Csv | Format::Arrow);
        if !names.insert(field.name()) && !is_positional {
            let reason = "the name appears more than once".to_owned();
            return Err(refuse(reason, "rename it in the query, with AS"));
        }
        if let Some(part) = unsupported(field.data_type(), format) {
            return Err(refuse(format!("the type {part} is not supported"), CAST));
        }
    }
    Ok(Arc::new(Schema::new(fields)))
}

/// Converts a batch to the schema that [`output_schema`] returned.
pub(crate) fn convert(
    batch: &RecordBatch,
    schema: &SchemaRef,
    format: Format,
) -> Result<RecordBatch, Error> {
    // An error instead of NULL for a value that does not fit.
    let options = CastOptions { safe: false, ..CastOptions::default() };
    let columns = schema.fields().iter().zip(batch.columns()).map(|(field, column)| {
        cast_with_options(column, field.data_type(), &options)
            .and_then(|column| check_values(column.as_ref(), format).map(|()| column))
            .map_err(|error| Error::value(format, field.name(), &error))
    });
    RecordBatch::try_new(SchemaRef::clone(schema), columns.collect::<Result<_, _>>()?)
        .map_err(|error| Error::encode(format, error))
}

/// Refuses values that an encoder would change without an error.
#[expect(clippy::wildcard_enum_match_arm, reason = "Arrow has forty types")]
fn check_values(values: &dyn Array, format: Format) -> Result<(), ArrowError> {
    let is_text = matches!(format, Format::Csv | Format::Jsonl);
    let is_too_long = match values.data_type() {
        // Arithmetic can exceed the declared precision, and encoders cut such a value to it.
        DataType::Decimal128(digits, _) => {
            return values.as_primitive::<Decimal128Type>().validate_decimal_precision(*digits);
        }
        DataType::Decimal256(digits, _) => {
            return values.as_primitive::<Decimal256Type>().validate_decimal_precision(*digits);
        }
        // Arrow prints these as `<invalid>`.
        DataType::Duration(TimeUnit::Second) if is_text => {
            let mut seconds = values.as_primitive::<DurationSecondType>().iter().flatten();
            seconds.any(|seconds| seconds.checked_mul(1_000).is_none())
        }
        DataType::Duration(TimeUnit::Millisecond) if is_text => {
            values.as_primitive::<DurationMillisecondType>().iter().any(|ms| ms == Some(i64::MIN))
        }
        _ => false,
    };
    if is_too_long {
        return Err(ArrowError::CastError("a duration is out of range".to_owned()));
    }
    let data = values.to_data();
    data.child_data().iter().try_for_each(|child| check_values(&make_array(child.clone()), format))
}

/// Leaves the metadata out: field ids mean nothing outside the node.
fn output_field(field: &Field, format: Format) -> FieldRef {
    let data_type = output_type(field.data_type(), format);
    Arc::new(Field::new(field.name(), data_type, field.is_nullable()))
}

fn output_type(data_type: &DataType, format: Format) -> DataType {
    use DataType as T;
    let inner = |field: &FieldRef| output_field(field, format);
    match (data_type, format) {
        // Layouts that the query engine chose, and that many readers lack.
        (T::Utf8View, _) => T::Utf8,
        (T::BinaryView, _) => T::Binary,
        (T::Dictionary(_, values), _) => output_type(values, format),
        (T::RunEndEncoded(_, values), _) => output_type(values.data_type(), format),
        (T::List(item) | T::ListView(item), _) => T::List(inner(item)),
        (T::LargeList(item) | T::LargeListView(item), _) => T::LargeList(inner(item)),
        (T::FixedSizeList(item, length), _) => T::FixedSizeList(inner(item), *length),
        (T::Struct(fields), _) => T::Struct(fields.iter().map(inner).collect()),
        (T::Map(entries, is_sorted), _) => T::Map(inner(entries), *is_sorted),
        (T::Decimal32(digits, scale) | T::Decimal64(digits, scale), _) => {
            T::Decimal128(*digits, *scale)
        }
        // Parquet has no such units: other readers would see plain integers.
        (T::Timestamp(TimeUnit::Second, zone), Format::Parquet) => {
            T::Timestamp(TimeUnit::Millisecond, zone.clone())
        }
        (T::Time32(TimeUnit::Second), Format::Parquet) => T::Time32(TimeUnit::Millisecond),
        (T::Date64, Format::Parquet) => T::Timestamp(TimeUnit::Millisecond, None),
        // Lance takes zones by name only.
        (T::Timestamp(unit, Some(zone)), Format::Lance) if &**zone == "+00:00" => {
            T::Timestamp(*unit, Some("UTC".into()))
        }
        (other, _) => other.clone(),
    }
}

/// Returns the part of a type that the format cannot hold. Lance's rules are in its own crate.
fn unsupported(data_type: &DataType, format: Format) -> Option<&DataType> {
    use DataType as T;
    match (data_type, format) {
        (_, Format::Arrow | Format::Lance) => None,
        // Parquet's own intervals are unsigned and end at milliseconds.
        (T::Union(..), _) | (T::Interval(_) | T::FixedSizeBinary(0), Format::Parquet) => {
            Some(data_type)
        }
        (T::Decimal128(_, ..0) | T::Decimal256(_, ..0), Format::Parquet) => Some(data_type),
        (T::Struct(fields), Format::Parquet) if fields.is_empty() => Some(data_type),
        (T::Struct(fields), _) => fields.iter().find_map(|f| unsupported(f.data_type(), format)),
        (T::Map(entries, _), Format::Csv | Format::Jsonl) if !has_text_keys(entries) => {
            Some(data_type)
        }
        (T::List(item) | T::LargeList(item) | T::FixedSizeList(item, _) | T::Map(item, _), _) => {
            unsupported(item.data_type(), format)
        }
        _ => None,
    }
}

fn has_text_keys(entries: &Field) -> bool {
    let DataType::Struct(parts) = entries.data_type() else { return false };
    parts.first().is_some_and(|key| matches!(key.data_type(), DataType::Utf8 | DataType::LargeUtf8))
}
