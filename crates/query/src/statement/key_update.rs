//! `UPDATE` of one key in its simplest form, which needs no query plan.
//!
//! It reports no errors. Whatever is not recognized, or might be read differently, is `None` and
//! left to the planner.

use crate::mode::SqlMode;
use crate::sql::Statement;
use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, Int64Array, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType as ArrowType, Int64Type};

use alluvium_sql::parser::keyed::{Assigned, UpdateOfKey};
use alluvium_types::Schema;

use super::cells::values;

/// An `UPDATE` of one key that assigns literals, or adds whole numbers to integer columns.
#[derive(Debug, Clone)]
pub struct KeyUpdate(pub(crate) UpdateOfKey);

impl KeyUpdate {
    /// Recognizes the statement.
    #[must_use]
    pub fn read(sql: &Statement) -> Option<Self> {
        UpdateOfKey::read(sql.written()?).map(Self)
    }

    /// Returns the table's name as it is written.
    #[must_use]
    pub fn table(&self) -> &str {
        self.0.table()
    }

    /// Returns the encoded key that it updates in a table with this schema.
    #[must_use]
    pub fn key(&self, schema: &Schema) -> Option<Vec<u8>> {
        self.0.key(schema)
    }

    /// Returns the new version of a whole row. Its values still have to be assigned to the columns'
    /// types.
    pub(crate) fn apply(
        &self,
        row: &RecordBatch,
        schema: &Schema,
        mode: &SqlMode,
    ) -> Option<RecordBatch> {
        let mut assigned: Vec<Option<ArrayRef>> = vec![None; schema.fields.len()];
        for (name, value) in &self.0.assignments {
            let at = schema.fields.iter().position(|field| field.name == *name)?;
            let to = row.column(at).data_type();
            let value = match value {
                Assigned::Literal(cell) => values(&[cell], to, mode)?,
                Assigned::Sum(column, addend) if to.is_signed_integer() => {
                    sum(row.column(self.0.filter.position(column, schema)?), *addend, to)?
                }
                Assigned::Sum(..) => return None,
            };
            if schema.key_columns.contains(name) || assigned[at].replace(value).is_some() {
                return None;
            }
        }
        let values = assigned.into_iter().zip(row.columns());
        let values = values.map(|(new, old)| new.unwrap_or_else(|| Arc::clone(old)));
        RecordBatch::try_from_iter(schema.fields.iter().map(|field| &field.name).zip(values)).ok()
    }
}

/// Adds to one value of the type that it is assigned to: that type's range then decides alone.
fn sum(value: &ArrayRef, addend: i64, to: &ArrowType) -> Option<ArrayRef> {
    let wide = cast(Some(value).filter(|it| it.data_type() == to)?, &ArrowType::Int64).ok()?;
    let sum = match wide.is_null(0) {
        true => None,
        false => Some(wide.as_primitive::<Int64Type>().value(0).checked_add(addend)?),
    };
    Some(Arc::new(Int64Array::from(vec![sum])))
}
