//! The operators that are calls of the library, for the names of their results.

use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::functions_nested::array_has::array_has_all_udf;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable as _};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use alluvium_functions::Type;
use alluvium_sql::operator_function;

use super::call;
use super::scalar::Unresolved;

#[derive(Debug)]
pub(super) struct Operators;

impl ExprPlanner for Operators {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> PlanResult<PlannerResult<RawBinaryExpr>> {
        let type_of =
            |side: &Expr| side.get_type(schema).map_or(Type::Other, |it| Type::of(&it, None));
        let Some((name, is_swapped)) = function_of(&expr, &type_of) else {
            return Ok(PlannerResult::Original(expr));
        };
        let (left, right) =
            if is_swapped { (expr.right, expr.left) } else { (expr.left, expr.right) };
        Ok(PlannerResult::Planned(match name {
            "arraycontains" => {
                Unresolved::udf(name, Some(array_has_all_udf())).call(vec![left, right])
            }
            "overlaps" => call(name, [left, right].iter().filter_map(period).flatten().collect()),
            _ => call(name, vec![left, right]),
        }))
    }
}

/// Returns the function of an operator, and whether it takes the right operand first.
fn function_of(
    expr: &RawBinaryExpr,
    type_of: &dyn Fn(&Expr) -> Type,
) -> Option<(&'static str, bool)> {
    match expr.op {
        // A cast to `jsonb` is a call.
        BinaryOperator::Minus
            if matches!(expr.left, Expr::Literal(..) | Expr::Cast(_) | Expr::Placeholder(_)) =>
        {
            None
        }
        BinaryOperator::Overlaps => {
            period(&expr.left).and(period(&expr.right)).map(|_| ("overlaps", false))
        }
        _ => operator_function(&expr.op, &|| type_of(&expr.left), &|| type_of(&expr.right)),
    }
}

/// Returns the values of a row of two.
fn period(row: &Expr) -> Option<[Expr; 2]> {
    match row {
        Expr::Alias(alias) => period(&alias.expr),
        Expr::ScalarFunction(call) if call.name() == "struct" => call.args.clone().try_into().ok(),
        _ => None,
    }
}
