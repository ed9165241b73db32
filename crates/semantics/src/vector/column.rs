//! Reading and building Arrow arrays of either vector type.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray as _, Float32Array, ListArray, NullBufferBuilder,
};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::datatypes::{ArrowNativeType as _, DataType, Float32Type};
use datafusion::arrow::error::ArrowError;

use alluvium_rows::vector::{Fault, from_values};

use super::types::{any_element, dimensions, is_vector, type_name};

/// An array of vectors, whose elements are borrowed.
#[derive(Debug, Clone, Copy)]
pub struct Vectors<'a> {
    elements: &'a Float32Array,
    nulls: Option<&'a NullBuffer>,
    layout: Layout<'a>,
}

#[derive(Debug, Clone, Copy)]
enum Layout<'a> {
    Fixed(usize),
    Offsets(&'a [i32]),
}

impl<'a> Vectors<'a> {
    /// Borrows the vectors of an array.
    ///
    /// # Errors
    /// If the array has another type.
    pub fn new(array: &'a dyn Array) -> Result<Self, ArrowError> {
        if !is_vector(array.data_type()) {
            let from = type_name(array.data_type());
            return Err(ArrowError::CastError(format!("cannot cast type {from} to vector")));
        }
        let (elements, layout) = match dimensions(array.data_type()) {
            Some(length) => (array.as_fixed_size_list().values(), Layout::Fixed(length.into())),
            None => {
                let lists = array.as_list::<i32>();
                (lists.values(), Layout::Offsets(lists.value_offsets()))
            }
        };
        Ok(Self { elements: elements.as_primitive::<Float32Type>(), nulls: array.nulls(), layout })
    }

    /// Returns the vector of a row, or `None` for NULL.
    ///
    /// # Errors
    /// If an element is NULL, which only a list that `arrow_cast` made can have.
    pub fn get(&self, row: usize) -> Result<Option<&'a [f32]>, ArrowError> {
        if self.nulls.is_some_and(|nulls| nulls.is_null(row)) {
            return Ok(None);
        }
        let range = self.range(row);
        if let Some(nulls) = self.elements.nulls().map(|it| it.slice(range.start, range.len()))
            && 0 < nulls.null_count()
        {
            let element = nulls.iter().take_while(|is_valid| *is_valid).count();
            return Err(invalid(Fault::Null { element }));
        }
        Ok(Some(&self.elements.values()[range]))
    }

    fn range(&self, row: usize) -> Range<usize> {
        match self.layout {
            Layout::Fixed(length) => row * length..(row + 1) * length,
            Layout::Offsets(offsets) => offsets[row].as_usize()..offsets[row + 1].as_usize(),
        }
    }
}

pub(super) fn invalid(fault: Fault) -> ArrowError {
    ArrowError::CastError(fault.to_string())
}

/// Builds an array of a vector type. `write` appends the elements of a row, or nothing for NULL.
pub fn build(
    data_type: &DataType,
    rows: usize,
    mut write: impl FnMut(usize, &mut Vec<f32>) -> Result<(), ArrowError>,
) -> Result<ArrayRef, ArrowError> {
    let fixed = dimensions(data_type);
    let mut elements = Vec::with_capacity(rows * usize::from(fixed.unwrap_or(0)));
    let (mut offsets, mut nulls) = (vec![0], NullBufferBuilder::new(rows));
    for row in 0..rows {
        let start = elements.len();
        write(row, &mut elements)?;
        let found = elements.len() - start;
        nulls.append(0 < found);
        match fixed {
            Some(length) if found == 0 => elements.resize(start + usize::from(length), 0.0),
            Some(expected) if found != usize::from(expected) => {
                return Err(invalid(Fault::Dimensions { expected, found }));
            }
            Some(_) => {}
            None => {
                let too_many = |_overflow| ArrowError::OffsetOverflowError(elements.len());
                offsets.push(i32::try_from(elements.len()).map_err(too_many)?);
            }
        }
    }
    Ok(match fixed {
        Some(length) => Arc::new(from_values(elements, length, nulls.finish())),
        None => {
            let offsets = OffsetBuffer::new(offsets.into());
            let elements = Arc::new(Float32Array::from(elements));
            Arc::new(ListArray::try_new(any_element(), offsets, elements, nulls.finish())?)
        }
    })
}

/// Returns equal vectors that Arrow also compares as equal: it tells -0 from 0.
pub(crate) fn without_negative_zeros(array: &dyn Array) -> Result<ArrayRef, ArrowError> {
    let vectors = Vectors::new(array)?;
    build(array.data_type(), array.len(), |row, out| {
        out.extend(vectors.get(row)?.unwrap_or_default().iter().map(|element| element + 0.0));
        Ok(())
    })
}
