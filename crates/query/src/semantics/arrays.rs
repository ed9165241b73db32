//! Operators on arrays.
//!
//! DataFusion's `ANY` ignores NULL elements and gives NULL for an empty array, and its other
//! operators take an array literal for one element.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray};
use datafusion::arrow::compute;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, LogicalPlan, cast};

use super::function::Function;
use super::operand::Operand;
use super::rewrite::{project, replace, type_of};
use crate::vector::is_vector;

/// Corrects a comparison with `ANY` elements of an array for NULLs, and for an empty array.
pub(crate) fn any_of(is_found: Expr, array: Expr) -> Expr {
    AnyOf.call(vec![is_found, array])
}

/// Casts an array literal to the type of the array on the other side of an operator.
#[derive(Debug)]
pub(super) struct LiteralOperands;

impl ExprPlanner for LiteralOperands {
    fn plan_binary_op(
        &self,
        mut expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> PlanResult<PlannerResult<RawBinaryExpr>> {
        let convert = |text: &mut Expr, other: &Expr| {
            let literal = text.as_literal().and_then(|value| value.try_as_str()?);
            if literal.is_some_and(|text| text.trim_start().starts_with('{'))
                && let to @ DataType::List(_) = type_of(other, schema)
                && !is_vector(&to)
            {
                replace(text, |text| cast(text, to));
            }
        };
        convert(&mut expr.left, &expr.right);
        convert(&mut expr.right, &expr.left);
        Ok(PlannerResult::Original(expr))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AnyOf;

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

/// Removes the field ids from the types of stored arrays that meet other arrays. DataFusion takes
/// such types for equal in some places, and not in others.
pub(super) fn unify_elements(operands: &mut [Operand<'_>]) -> bool {
    operands.windows(2).any(|it| it[0].data_type != it[1].data_type) && remove_ids(operands)
}

/// Removes the field ids from the inputs of an operator that copies single values, which drops them.
pub(super) fn remove_input_ids(plan: LogicalPlan) -> PlanResult<Transformed<LogicalPlan>> {
    use LogicalPlan::{Aggregate, Join, Subquery, Window};
    let has_ids = |it: &FieldRef| WithoutIds.result_type(it.data_type()) != *it.data_type();
    let copies = matches!(plan, Aggregate(_) | Join(_) | Subquery(_) | Window(_));
    if !copies || !plan.inputs().iter().flat_map(|it| it.schema().fields()).any(has_ids) {
        return Ok(Transformed::no(plan));
    }
    plan.map_children(|input| {
        // A projection between two joins would keep them from being reordered.
        if !input.schema().fields().iter().any(has_ids) {
            return Ok(Transformed::no(input));
        }
        let columns = input.schema().iter().map(|column @ (table, field)| match has_ids(field) {
            true => {
                WithoutIds.call(vec![column.into()]).alias_qualified(table.cloned(), field.name())
            }
            false => column.into(),
        });
        project(columns.collect(), input.into()).map(Arc::unwrap_or_clone).map(Transformed::yes)
    })
}

pub(super) fn remove_ids(operands: &mut [Operand<'_>]) -> bool {
    let mut is_changed = false;
    for operand in operands {
        let plain = WithoutIds.result_type(&operand.data_type);
        if plain != operand.data_type {
            replace(operand.expr, |array| WithoutIds.call(vec![array]));
            (operand.data_type, is_changed) = (plain, true);
        }
    }
    is_changed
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
