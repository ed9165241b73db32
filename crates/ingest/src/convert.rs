//! Lossless conversions of Parquet and Arrow columns.
//!
//! A value is converted only if converting it back gives the same value.

#![expect(clippy::wildcard_enum_match_arm, reason = "few of Arrow's types are converted")]

use std::sync::Arc;

use alluvium_rows::{Error, vector};
use alluvium_types as types;
use arrow::array::{Array, ArrayRef, AsArray as _, ListArray, StructArray, new_null_array};
use arrow::compute::cast;
use arrow::compute::kernels::cmp::distinct;
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, Fields};
use arrow::error::ArrowError;

/// Returns the type in which a table stores a column. One that has none stays as it is.
pub(crate) fn storable(data_type: &DataType, is_nested: bool) -> DataType {
    match data_type {
        DataType::Null => DataType::Utf8,
        DataType::Float16 => DataType::Float32,
        DataType::Decimal256(digits, scale) if *digits <= DECIMAL128_MAX_PRECISION => {
            DataType::Decimal128(*digits, *scale)
        }
        DataType::Dictionary(_, values) => storable(values, is_nested),
        DataType::RunEndEncoded(_, values) => storable(values.data_type(), is_nested),
        _ if !is_nested && vector::dimensions(data_type).is_some() => data_type.clone(),
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::ListView(item)
        | DataType::LargeListView(item) => DataType::List(storable_field(item, true)),
        DataType::Map(entries, _) => match entries.data_type() {
            DataType::Struct(pair) => {
                let pair = DataType::Struct(key_and_value(pair));
                DataType::new_list(storable(&pair, true), false)
            }
            _ => data_type.clone(),
        },
        DataType::Struct(fields) if !fields.is_empty() => {
            DataType::Struct(fields.iter().map(|field| storable_field(field, true)).collect())
        }
        _ => data_type.clone(),
    }
}

pub(crate) fn storable_field(field: &Field, is_nested: bool) -> FieldRef {
    // These types can have NULLs that their field does not declare.
    let hides_nulls = matches!(field.data_type(), DataType::Null | DataType::RunEndEncoded(..));
    let nullable = field.is_nullable() || hides_nulls;
    Arc::new(Field::new(field.name(), storable(field.data_type(), is_nested), nullable))
}

fn key_and_value(pair: &Fields) -> Fields {
    pair.iter().zip(["key", "value"]).map(|(it, name)| Field::clone(it).with_name(name)).collect()
}

/// Converts a column for a table's field. What cannot be converted is left for `conform` to refuse.
pub(crate) fn convert(
    column: &ArrayRef,
    field: &types::Field,
    target: &DataType,
) -> Result<ArrayRef, Error> {
    converted(column, target).map_err(|failure| match failure {
        Failure::Changes { row } => {
            let expected = Box::new(field.data_type.clone());
            Error::Inexact { column: field.name.clone(), row, expected }
        }
        Failure::Arrow(source) => Error::Arrow { operation: "convert a column", source },
    })
}

enum Failure {
    Changes { row: usize },
    Arrow(ArrowError),
}

impl From<ArrowError> for Failure {
    fn from(error: ArrowError) -> Self {
        Self::Arrow(error)
    }
}

fn converted(column: &ArrayRef, target: &DataType) -> Result<ArrayRef, Failure> {
    let own = column.data_type();
    let through = |step: &DataType| converted(&cast(column, step)?, target);
    match (own, target) {
        _ if own == target => Ok(Arc::clone(column)),
        // A writer that had no values has chosen any type.
        _ if column.logical_null_count() == column.len() => {
            Ok(new_null_array(target, column.len()))
        }
        // `conform` converts to a vector, and expands dictionaries within its limits.
        (_, DataType::FixedSizeList(..)) => Ok(Arc::clone(column)),
        (DataType::Dictionary(_, values), _) if values.is_nested() || values.is_primitive() => {
            through(values)
        }
        (DataType::RunEndEncoded(_, values), _) => through(values.data_type()),
        (DataType::List(_), DataType::List(item)) => list(column.as_list(), item.data_type()),
        (
            DataType::LargeList(item)
            | DataType::FixedSizeList(item, _)
            | DataType::ListView(item)
            | DataType::LargeListView(item),
            DataType::List(_),
        ) => through(&DataType::List(Arc::new(Field::clone(item).with_nullable(true)))),
        (DataType::Map(..), DataType::List(item)) => {
            let map = column.as_map();
            let (pair, columns, nulls) = map.entries().clone().into_parts();
            let entries = StructArray::try_new(key_and_value(&pair), columns, nulls)?;
            list(&list_of(map.offsets().clone(), Arc::new(entries), map)?, item.data_type())
        }
        (DataType::Struct(fields), DataType::Struct(wanted)) if fields.len() == wanted.len() => {
            structs(column.as_struct(), wanted)
        }
        (DataType::Timestamp(_, zone), DataType::Timestamp(_, wanted))
            if zone.is_some() == wanted.is_some() =>
        {
            checked_cast(column, target)
        }
        (DataType::Duration(_), DataType::Duration(_)) => checked_cast(column, target),
        _ if own.is_numeric() && target.is_numeric() => checked_cast(column, target),
        _ => Ok(Arc::clone(column)),
    }
}

fn checked_cast(column: &ArrayRef, target: &DataType) -> Result<ArrayRef, Failure> {
    let own = column.data_type();
    if !arrow::compute::can_cast_types(own, target) || !arrow::compute::can_cast_types(target, own)
    {
        return Ok(Arc::clone(column));
    }
    // A value that does not fit becomes NULL, and so differs too.
    let values = cast(column, target)?;
    if own.is_floating() && target.is_floating() && own.primitive_width() < target.primitive_width()
    {
        return Ok(values);
    }
    let differs = distinct(column, &cast(&values, own)?)?;
    let first = differs.values().set_indices().next();
    first.map_or(Ok(values), |row| Err(Failure::Changes { row }))
}

fn list(lists: &ListArray, item: &DataType) -> Result<ArrayRef, Failure> {
    // A slice of a list array keeps all elements, also those of other rows.
    let (offsets, count) = (lists.offsets(), lists.len());
    let place = |row: usize| usize::try_from(offsets[row]).unwrap_or(0);
    let own = lists.values().slice(place(0), place(count) - place(0));
    let offsets = arrow::buffer::OffsetBuffer::<i32>::from_lengths(offsets.lengths());
    let values = converted(&own, item).map_err(|failure| match failure {
        Failure::Changes { row: element } => {
            let is_before = |start: &i32| usize::try_from(*start).is_ok_and(|it| it <= element);
            Failure::Changes { row: offsets.partition_point(is_before) - 1 }
        }
        other => other,
    })?;
    Ok(Arc::new(list_of(offsets, values, lists)?))
}

fn list_of(
    offsets: arrow::buffer::OffsetBuffer<i32>,
    values: ArrayRef,
    nulls_of: &dyn Array,
) -> Result<ListArray, ArrowError> {
    let item = Arc::new(Field::new_list_field(values.data_type().clone(), true));
    ListArray::try_new(item, offsets, values, nulls_of.nulls().cloned())
}

/// Converts the fields of a struct, and puts them in the wanted order if their names are the same.
fn structs(structs: &StructArray, wanted: &Fields) -> Result<ArrayRef, Failure> {
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for field in wanted {
        let Some(column) = structs.column_by_name(field.name()) else {
            return Ok(Arc::new(structs.clone()));
        };
        let column = converted(column, field.data_type())?;
        fields.push(Field::new(field.name(), column.data_type().clone(), true));
        columns.push(column);
    }
    Ok(Arc::new(StructArray::try_new(fields.into(), columns, structs.nulls().cloned())?))
}
