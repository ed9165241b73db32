//! `UPDATE` of one key in its simplest form, which needs no query plan.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, Int64Array, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType as ArrowType, Int64Type};
use datafusion::sql::sqlparser::ast::{Assignment, AssignmentTarget, BinaryOperator, Expr, Update};

use alluvium_semantics::mode::SqlMode;
use alluvium_sql::parser::{Constant, Template};
use alluvium_sql::syntax::is_main;
use alluvium_types::Schema;

use super::filter::KeyFilter;
use super::names::{self, Name};
use super::values::values;

/// An `UPDATE` of one key that assigns constants, or adds whole numbers to integer columns.
#[derive(Debug, Clone)]
pub struct KeyUpdate {
    pattern: Arc<UpdatePattern>,
    constants: Vec<Constant>,
}

#[derive(Debug)]
pub(super) struct UpdatePattern {
    assignments: Vec<(String, Assigned)>,
    filter: KeyFilter,
}

/// The new value of a column: the constant of a slot, which may be added to a column.
#[derive(Debug)]
enum Assigned {
    Constant(usize),
    Sum { column: Name, slot: usize, subtracts: bool },
}

impl UpdatePattern {
    pub(super) fn of(update: Update) -> Option<Self> {
        let Update {
            update_token: _,
            optimizer_hints: _,
            table,
            assignments,
            from: None,
            selection: Some(condition),
            returning: None,
            output: None,
            or: None,
            order_by,
            limit: None,
        } = update
        else {
            return None;
        };
        let filter = KeyFilter::of(&table, condition).filter(|_| order_by.is_empty())?;
        let assignments = assignments.iter().map(assignment).collect::<Option<_>>()?;
        let is_main = filter.table.qualifier.as_deref().is_none_or(is_main);
        is_main.then_some(Self { assignments, filter })
    }
}

fn assignment(Assignment { target, value }: &Assignment) -> Option<(String, Assigned)> {
    use BinaryOperator::{Minus, Plus};
    let AssignmentTarget::ColumnName(target) = target else { return None };
    let value = match value {
        Expr::BinaryOp { left, op: op @ (Plus | Minus), right } => Assigned::Sum {
            column: names::column(left)?,
            slot: Template::slot(right)?,
            subtracts: *op == Minus,
        },
        other => Assigned::Constant(Template::slot(other)?),
    };
    Some((names::assigned(target)?, value))
}

impl KeyUpdate {
    /// Returns `None` if it adds anything but a whole number.
    pub(super) fn new(pattern: Arc<UpdatePattern>, constants: Vec<Constant>) -> Option<Self> {
        let is_whole = |(_, value): &(String, Assigned)| match value {
            Assigned::Constant(_) => true,
            Assigned::Sum { slot, .. } => constants[*slot].integer().is_some(),
        };
        pattern.assignments.iter().all(is_whole).then_some(Self { pattern, constants })
    }

    pub(crate) fn filter(&self) -> &KeyFilter {
        &self.pattern.filter
    }

    /// Returns the table's name as it is written.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.filter().table.name
    }

    /// Returns the encoded key that it updates in a table with this schema, if that is all that its
    /// `WHERE` clause has.
    #[must_use]
    pub fn key(&self, schema: &Schema) -> Option<Vec<u8>> {
        let key = self.filter().key(schema, &self.constants)?;
        (schema.key_columns.len() == self.filter().conditions).then_some(key)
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
        for (name, value) in &self.pattern.assignments {
            let at = schema.fields.iter().position(|field| field.name == *name)?;
            let to = row.column(at).data_type();
            let value = match value {
                Assigned::Constant(slot) => values(&[&self.constants[*slot]], to, mode)?,
                Assigned::Sum { column, slot, subtracts } if to.is_signed_integer() => {
                    let addend = self.constants[*slot].integer()?;
                    let addend = if *subtracts { addend.checked_neg()? } else { addend };
                    sum(row.column(self.filter().position(column, schema)?), addend, to)?
                }
                Assigned::Sum { .. } => return None,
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
