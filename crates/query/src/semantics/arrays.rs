//! Operators on arrays.
//!
//! DataFusion's `ANY` ignores NULL elements and gives NULL for an empty array, and its other
//! operators take an array literal for one element.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ScalarUDF, cast};

use super::function::Function;
use super::rewrite::{replace, type_of};
use crate::vector::is_vector;

/// `any_of(x = ANY(array), array)` is the comparison's right result.
pub(crate) const ANY_OF: &str = "any_of";

pub(super) fn any_of() -> ScalarUDF {
    AnyOf.into_udf()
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
    const NAME: &'static str = ANY_OF;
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
