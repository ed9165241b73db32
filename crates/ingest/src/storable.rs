//! The types in which a new table stores the columns of a file or frame.

#![expect(clippy::wildcard_enum_match_arm, reason = "most of Arrow's types stay as they are")]

use std::sync::Arc;

use alluvium_rows::{Error, formatted, vector};
use alluvium_types::{self as types, TextFormat};
use arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, Fields, IntervalUnit, Schema, TimeUnit,
};

/// Returns the column of a new table. It is JSON if no struct can have its keys or its depth.
pub(crate) fn storable_column(field: &Field) -> FieldRef {
    let field = storable_field(field, false);
    let alone = || Schema::new([Arc::new(Field::clone(&field).with_name("column"))]);
    match field.data_type().is_nested().then(|| alluvium_rows::from_arrow(&alone(), &[])) {
        Some(Err(Error::Illegal(
            types::Error::ColumnName { .. }
            | types::Error::ColumnReserved { .. }
            | types::Error::DuplicateColumn { .. }
            | types::Error::NestedTooDeep { .. }
            | types::Error::TooManyColumns { .. },
        ))) => {
            let text = Field::new(field.name(), DataType::Utf8, field.is_nullable());
            Arc::new(formatted::marked(text, TextFormat::Json))
        }
        _ => field,
    }
}

/// Returns the type in which a table stores a column. One that has none stays as it is.
fn storable(data_type: &DataType, is_nested: bool) -> DataType {
    match data_type {
        DataType::Null => DataType::Utf8,
        DataType::Float16 => DataType::Float32,
        DataType::Interval(IntervalUnit::MonthDayNano) => DataType::Duration(TimeUnit::Microsecond),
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

pub(crate) fn key_and_value(pair: &Fields) -> Fields {
    pair.iter().zip(["key", "value"]).map(|(it, name)| Field::clone(it).with_name(name)).collect()
}
