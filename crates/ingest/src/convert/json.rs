//! Values of any type as JSON, with every digit of their numbers.

use std::sync::Arc;

use alluvium_rows::formatted::json_string;
use alluvium_rows::schema::type_name;
use arrow::array::{Array, ArrayRef, AsArray as _, LargeStringArray};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};

use super::{Failure, as_lists, field_values, map_elements};

/// Returns the text of each value, and NULL for NULL.
pub(super) fn encode(column: &ArrayRef) -> Result<ArrayRef, Failure> {
    if let Some(structs) = column.as_struct_opt() {
        let (fields, values) = (structs.fields(), field_values(structs)?);
        let keys = Vec::from_iter(fields.iter().map(|it| json_string(it.name())));
        let values = values.iter().map(encode).collect::<Result<Vec<_>, _>>()?;
        return each(column, |row| {
            let members =
                keys.iter().zip(&values).map(|(key, it)| format!("{key}:{}", at(it, row)));
            Ok(format!("{{{}}}", Vec::from_iter(members).join(",")))
        });
    }
    if let Some(lists) = as_lists(column)? {
        let is_object = column.as_map_opt().is_some_and(|it| it.key_type().is_string());
        let lists = map_elements(&lists, if is_object { members } else { encode })?;
        return each(column, |row| {
            let items = lists.value(row);
            let items = Vec::from_iter((0..items.len()).map(|nth| at(&items, nth))).join(",");
            Ok(if is_object { format!("{{{items}}}") } else { format!("[{items}]") })
        });
    }
    match column.data_type() {
        DataType::Dictionary(_, values) => encode(&arrow::compute::cast(column, values)?),
        _ => scalars(column),
    }
}

/// Returns the entries of maps as the members of objects.
fn members(entries: &ArrayRef) -> Result<ArrayRef, Failure> {
    let pair = entries.as_struct();
    let (keys, values) = (encode(pair.column(0))?, encode(pair.column(1))?);
    each(entries, |row| Ok(format!("{}:{}", at(&keys, row), at(&values, row))))
}

fn scalars(column: &ArrayRef) -> Result<ArrayRef, Failure> {
    let own = column.data_type();
    let is_bare = own.is_numeric() || *own == DataType::Boolean;
    if !(is_bare || own.is_string() || own.is_temporal() || own.is_null()) {
        return Err(ArrowError::CastError(format!("{} has no JSON form", type_name(own))).into());
    }
    let options = FormatOptions::new().with_display_error(false);
    let texts = ArrayFormatter::try_new(column, &options)?;
    each(column, |row| match texts.value(row).try_to_string()? {
        // JSON has neither NaN nor infinity.
        text if own.is_floating() && !text.parse().is_ok_and(f64::is_finite) => {
            Err(Failure::Changes { row })
        }
        text if is_bare => Ok(text),
        text => Ok(json_string(&text)),
    })
}

fn each(
    column: &ArrayRef,
    text: impl Fn(usize) -> Result<String, Failure>,
) -> Result<ArrayRef, Failure> {
    let nulls = column.logical_nulls();
    let is_valid = |row| nulls.as_ref().is_none_or(|it| it.is_valid(row));
    let texts = (0..column.len()).map(|row| is_valid(row).then(|| text(row)).transpose());
    Ok(Arc::new(texts.collect::<Result<LargeStringArray, _>>()?))
}

fn at(texts: &ArrayRef, row: usize) -> &str {
    if texts.is_null(row) { "null" } else { texts.as_string::<i64>().value(row) }
}
