//! `ANY` over an array, and the field ids in the types of stored arrays.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray};
use datafusion::arrow::compute;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};

use super::function::Function;
use super::rewrite::{replace, type_of};
use crate::vector::is_vector;

/// DataFusion's `ANY` ignores NULL elements, and gives NULL for an empty array.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct AnyOf;

impl Function for AnyOf {
    const NAME: &'static str = "any_of";
    const IS_NAMED_BY_ARGUMENT: bool = true;

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let lists = args.get(1).and_then(|lists| lists.as_list_opt::<i32>());
        let (Some(found), Some(lists)) = (args[0].as_boolean_opt(), lists) else {
            return Ok(Arc::clone(&args[0]));
        };
        let results = found.iter().zip(lists.iter()).map(|row| match row {
            (_, Some(list)) if list.is_empty() => Some(false),
            (Some(false), Some(list)) if list.logical_null_count() > 0 => None,
            (found, _) => found,
        });
        Ok(Arc::new(results.collect::<BooleanArray>()))
    }

    fn is_always_nullable(&self) -> bool {
        true
    }
}

fn has_ids(data_type: &DataType) -> bool {
    matches!(data_type, DataType::List(_)) && WithoutIds.result_type(data_type) != *data_type
}

/// Removes the field ids from the columns of a plan. An operator that copies single values drops
/// them, and DataFusion takes types with and without them for equal only in some places.
pub fn without_ids(input: LogicalPlan) -> PlanResult<LogicalPlan> {
    let has_ids = |it: &FieldRef| has_ids(it.data_type());
    // A projection between two joins would keep them from being reordered.
    if !input.schema().fields().iter().any(has_ids) {
        return Ok(input);
    }
    let columns = input.schema().iter().map(|column @ (table, field)| match has_ids(field) {
        true => WithoutIds.call(vec![column.into()]).alias_qualified(table.cloned(), field.name()),
        false => column.into(),
    });
    Projection::try_new(columns.collect(), input.into()).map(LogicalPlan::Projection)
}

/// Removes the field ids from an array that is an alternative to others.
pub fn remove_ids(value: &mut Expr, schema: &DFSchema) {
    // The type of a long chain of operators is slow to compute, and they return no stored array.
    let is_plain = matches!(value, Expr::BinaryExpr(_) | Expr::Case(_) | Expr::Literal(..));
    if !is_plain && has_ids(&type_of(value, schema)) {
        replace(value, |array| WithoutIds.call(vec![array]));
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct WithoutIds;

impl Function for WithoutIds {
    const NAME: &'static str = "without_ids";

    fn result_type(&self, first: &DataType) -> DataType {
        match first {
            DataType::List(of) if !is_vector(first) => {
                DataType::new_list(self.result_type(of.data_type()), true)
            }
            other => other.clone(),
        }
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(compute::cast(&args[0], &self.result_type(args[0].data_type()))?)
    }
}
