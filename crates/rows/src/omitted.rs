//! Values that single rows omit, so that they get their column's default and not NULL.
//!
//! A batch omits a value for all of its rows by lacking the column. For some rows, it has a mask:
//! a further boolean column, which is true for those rows.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::{DataType, Field, Schema};

use crate::Error;

/// No column of a table can have this prefix.
const MASK_PREFIX: &str = "_alluvium_default_";

/// Columns, each with the rows that omit its value.
pub type Masks = Vec<(String, BooleanBuffer)>;

/// Returns the name of a column's mask.
#[must_use]
pub fn mask_name(column: &str) -> String {
    format!("{MASK_PREFIX}{column}")
}

/// Returns whether a column has the name of a mask.
#[must_use]
pub fn is_mask(name: &str) -> bool {
    name.starts_with(MASK_PREFIX)
}

/// Returns whether a batch may have a mask.
#[must_use]
pub fn has_masks(rows: &RecordBatch) -> bool {
    rows.schema_ref().fields().iter().any(|it| is_mask(it.name()))
}

/// Takes the masks out of a batch. A malformed one stays, and is refused as an unknown column.
#[must_use]
pub fn split(mut rows: RecordBatch) -> (RecordBatch, Masks) {
    let (schema, mut masks) = (rows.schema(), Masks::new());
    for (nth, field) in schema.fields().iter().enumerate().rev() {
        if let Some(column) = field.name().strip_prefix(MASK_PREFIX)
            && schema.column_with_name(column).is_some()
            && masks.iter().all(|it| it.0 != column)
            && rows.column(nth).null_count() == 0
            && let Some(mask) = rows.column(nth).as_boolean_opt()
        {
            masks.insert(0, (column.to_owned(), mask.values().clone()));
            rows.remove_column(nth);
        }
    }
    (rows, masks)
}

/// Adds masks to a batch, where one is needed: a column that all rows omit is removed instead.
///
/// # Errors
/// If a mask has another length than the batch.
pub fn join(mut rows: RecordBatch, masks: Masks) -> Result<RecordBatch, Error> {
    for (column, mask) in masks.into_iter().filter(|it| 0 < it.1.count_set_bits()) {
        if mask.count_set_bits() == mask.len() && 1 < rows.num_columns() {
            rows.remove_column(rows.schema_ref().index_of(&column)?);
            continue;
        }
        let (mut fields, mut columns) =
            (rows.schema_ref().fields().to_vec(), rows.columns().to_vec());
        fields.push(Arc::new(Field::new(mask_name(&column), DataType::Boolean, false)));
        columns.push(Arc::new(BooleanArray::from(mask)));
        rows = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)?;
    }
    Ok(rows)
}
