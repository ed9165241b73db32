//! Casts to and from vectors: text, arrays of numbers, and vectors of other dimensions.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray as _, ListArray, StringArray};
use datafusion::arrow::compute::cast as arrow_cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;

use alluvium_rows::vector::{self, Fault};
use alluvium_types::limits::VECTOR_DIMENSIONS_MAX;

use super::column::{Vectors, build, invalid};
use super::types::{any_type, dimensions, is_vector, type_name};

/// Returns whether a cast is one for [`cast`]: of a vector, or to a vector or an array of them.
pub fn is_cast(from: &DataType, to: &DataType) -> bool {
    let is_array = matches!(to, DataType::List(element) if is_vector(element.data_type()));
    is_vector(from) || is_vector(to) || is_array
}

fn checked_length(length: usize) -> Result<u16, Fault> {
    match u16::try_from(length) {
        Ok(0) => Err(Fault::Empty),
        Ok(length @ ..=VECTOR_DIMENSIONS_MAX) => Ok(length),
        _ => Err(Fault::TooLong),
    }
}

/// Casts as pgvector does.
pub fn cast(values: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let from = values.data_type();
    match (from, to) {
        _ if dimensions(to).is_some() => alluvium_rows::cast::cast(values, to),
        _ if is_vector(to) && vector::is_convertible(from) => to_any_dimensions(values),
        _ if is_vector(from) && to.is_string() => {
            let vectors = Vectors::new(values)?;
            let texts = (0..values.len()).map(|row| Ok(vectors.get(row)?.map(vector::format)));
            arrow_cast(&texts.collect::<Result<StringArray, ArrowError>>()?, to)
        }
        _ if is_vector(from) && to.is_nested() && vector::is_convertible(to) => {
            let reals = arrow_cast(values, &DataType::new_list(DataType::Float32, true))?;
            alluvium_rows::cast::cast(&reals, to)
        }
        (DataType::List(_), DataType::List(element))
            if !is_vector(from) && is_vector(element.data_type()) =>
        {
            let lists = values.as_list::<i32>();
            let vectors = cast(lists.values(), element.data_type())?;
            let (offsets, nulls) = (lists.offsets().clone(), lists.nulls().cloned());
            Ok(Arc::new(ListArray::try_new(Arc::clone(element), offsets, vectors, nulls)?))
        }
        _ => {
            let (from, to) = (type_name(from), type_name(to));
            Err(ArrowError::CastError(format!("cannot cast type {from} to {to}")))
        }
    }
}

fn to_any_dimensions(values: &dyn Array) -> Result<ArrayRef, ArrowError> {
    let plain = match values.data_type() {
        DataType::Dictionary(_, plain) => return to_any_dimensions(&arrow_cast(values, plain)?),
        DataType::List(element)
        | DataType::LargeList(element)
        | DataType::FixedSizeList(element, _) => DataType::List(Arc::clone(element)),
        _ => DataType::Utf8,
    };
    let values = arrow_cast(values, &plain)?;
    build(&any_type(), values.len(), |row, out| {
        if values.is_null(row) {
            return Ok(());
        }
        match values.as_list_opt::<i32>() {
            Some(lists) => {
                let length = lists.value_length(row).unsigned_abs() as usize;
                let length = checked_length(length).map_err(invalid)?;
                let converted = vector::convert(&lists.slice(row, 1), length)?;
                out.extend_from_slice(vector::row(&converted, 0));
            }
            None => {
                out.extend(vector::parse(values.as_string::<i32>().value(row)).map_err(invalid)?);
            }
        }
        Ok(())
    })
}
