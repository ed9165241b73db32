//! The conversion of a column of a file or frame for a column of a table.
//!
//! It uses SQL's casts, and refuses a value that one would change. Only floats are rounded.

#![expect(clippy::wildcard_enum_match_arm, reason = "few of Arrow's types are converted")]

use std::sync::Arc;

use alluvium_types::{self as types, Field, TextFormat};
use arrow::array::{Array, ArrayRef, AsArray as _, ListArray, StructArray, new_null_array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field as ArrowField, Fields};
use arrow::error::ArrowError;

use crate::storable::key_and_value;
use crate::text::Fault;

mod json;
mod scalar;

/// Why a column cannot be converted.
pub(crate) enum Failure {
    /// A cast would change a value.
    Changes {
        row: usize,
    },
    /// The text of a value is not one of the column.
    Value {
        row: usize,
        fault: Fault,
        text: String,
    },
    Arrow(ArrowError),
}

impl From<ArrowError> for Failure {
    fn from(error: ArrowError) -> Self {
        Self::Arrow(error)
    }
}

/// Converts a column for a field, whose Arrow type is `target`. A pair of types without a
/// conversion is left for `conform` to refuse.
pub(crate) fn convert(
    column: &ArrayRef,
    field: &Field,
    target: &DataType,
) -> Result<ArrayRef, Failure> {
    let own = column.data_type();
    let through = |step: &DataType| convert(&cast(column, step)?, field, target);
    let is_json =
        matches!(field.data_type, types::DataType::Formatted(TextFormat::Json | TextFormat::Jsonb));
    let children = field.data_type.children();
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
        _ if is_json && (own.is_nested() || own.is_numeric() || *own == DataType::Boolean) => {
            json::encode(column)
        }
        (_, DataType::List(item)) if let Some(lists) = as_lists(column)? => {
            let converted = |values: &ArrayRef| convert(values, &children[0], item.data_type());
            Ok(Arc::new(map_elements(&lists, converted)?))
        }
        (DataType::Struct(_), DataType::Struct(wanted)) => {
            structs(column.as_struct(), children, wanted)
        }
        _ => scalar::convert(column, field, target),
    }
}

/// Returns whether a column converts, and its floats keep their digits.
pub(crate) fn is_exact(column: &ArrayRef, field: &Field, target: &DataType) -> bool {
    convert(column, field, target).is_ok_and(|values| {
        !(column.data_type().is_floating() && target.is_floating())
            || scalar::casts_back(&values, column)
            || cast(&values, &DataType::Utf8).is_ok_and(|texts| scalar::casts_back(&texts, column))
    })
}

/// Returns any kind of list, or a map, as plain lists.
fn as_lists(column: &ArrayRef) -> Result<Option<ListArray>, ArrowError> {
    Ok(match column.data_type() {
        DataType::List(_) => Some(column.as_list().clone()),
        DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::ListView(item)
        | DataType::LargeListView(item) => {
            let plain = DataType::List(Arc::new(ArrowField::clone(item).with_nullable(true)));
            Some(cast(column, &plain)?.as_list().clone())
        }
        DataType::Map(..) => {
            let map = column.as_map();
            let (pair, columns, nulls) = map.entries().clone().into_parts();
            let entries = StructArray::try_new(key_and_value(&pair), columns, nulls)?;
            Some(list_of(map.offsets().clone(), Arc::new(entries), map)?)
        }
        _ => None,
    })
}

fn map_elements(
    lists: &ListArray,
    map: impl FnOnce(&ArrayRef) -> Result<ArrayRef, Failure>,
) -> Result<ListArray, Failure> {
    // A slice of a list array keeps all elements, also those of other rows.
    let (offsets, count) = (lists.offsets(), lists.len());
    let place = |row: usize| usize::try_from(offsets[row]).unwrap_or(0);
    let own = lists.values().slice(place(0), place(count) - place(0));
    let offsets = OffsetBuffer::<i32>::from_lengths(offsets.lengths());
    let values = map(&own).map_err(|mut failure| {
        if let Failure::Changes { row } | Failure::Value { row, .. } = &mut failure {
            let is_before = |start: &i32| usize::try_from(*start).is_ok_and(|it| it <= *row);
            *row = offsets.partition_point(is_before) - 1;
        }
        failure
    })?;
    Ok(list_of(offsets, values, lists)?)
}

fn list_of(
    offsets: OffsetBuffer<i32>,
    values: ArrayRef,
    nulls_of: &dyn Array,
) -> Result<ListArray, ArrowError> {
    let item = Arc::new(ArrowField::new_list_field(values.data_type().clone(), true));
    ListArray::try_new(item, offsets, values, nulls_of.nulls().cloned())
}

/// Returns the values of each field, with NULL where the struct is NULL.
fn field_values(structs: &StructArray) -> Result<Vec<ArrayRef>, ArrowError> {
    let is_null = arrow::compute::is_null(structs)?;
    let masked = |values: &ArrayRef| match values.data_type() {
        // These cannot have a mask.
        DataType::Null | DataType::RunEndEncoded(..) | DataType::Union(..) => {
            Ok(Arc::clone(values))
        }
        _ if structs.null_count() == 0 => Ok(Arc::clone(values)),
        _ => arrow::compute::nullif(values, &is_null),
    };
    structs.columns().iter().map(masked).collect()
}

/// Matches the fields of structs by name. A missing one is NULL, and an unknown one must be.
fn structs(structs: &StructArray, fields: &[Field], wanted: &Fields) -> Result<ArrayRef, Failure> {
    let (own, values) = (structs.fields(), field_values(structs)?);
    for (nth, (field, values)) in own.iter().zip(&values).enumerate() {
        let name = field.name();
        let is_first = own.find(name).is_some_and(|(first, _)| first == nth);
        if !(is_first && wanted.find(name).is_some()) {
            let nulls = values.logical_nulls();
            let is_valid = |row: &usize| nulls.as_ref().is_none_or(|it| it.is_valid(*row));
            if let Some(row) = (0..values.len()).find(is_valid) {
                let text = format!("{{{name}: ...}}");
                return Err(Failure::Value { row, fault: Fault::NestedKey, text });
            }
        }
    }
    let (mut names, mut columns) = (Vec::new(), Vec::new());
    for (field, arrow) in fields.iter().zip(wanted) {
        let column = match own.find(&field.name) {
            Some((nth, _)) => convert(&values[nth], field, arrow.data_type())?,
            None => new_null_array(arrow.data_type(), structs.len()),
        };
        names.push(ArrowField::new(&field.name, column.data_type().clone(), true));
        columns.push(column);
    }
    Ok(Arc::new(StructArray::try_new(names.into(), columns, structs.nulls().cloned())?))
}
