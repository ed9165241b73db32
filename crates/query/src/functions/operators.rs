//! The operators that are calls of the library.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::functions_nested::array_has::array_has_all_udf;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable as _, cast};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use alluvium_functions::Type;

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
            "interval_mul" | "interval_div" if type_of(&right) == Type::Text => {
                call(name, vec![left, cast(right, DataType::Float64)])
            }
            _ => call(name, vec![left, right]),
        }))
    }
}

/// Returns the function of an operator, and whether it takes the right operand first.
fn function_of(
    expr: &RawBinaryExpr,
    type_of: &dyn Fn(&Expr) -> Type,
) -> Option<(&'static str, bool)> {
    use BinaryOperator::{ArrowAt, AtArrow, Divide, Minus, Multiply};
    let (left, right) = (|| type_of(&expr.left), || type_of(&expr.right));
    let is_text = |it: Type| matches!(it, Type::Text | Type::Unknown);
    let is_flat =
        |it| matches!(it, Type::Array(of) if !matches!(*of, Type::Array(_) | Type::Other));
    let name = match expr.op {
        Multiply if left() == Type::Interval => "interval_mul",
        Multiply if right() == Type::Interval => return Some(("interval_mul", true)),
        Divide if left() == Type::Interval && right() != Type::Interval => "interval_div",
        // A cast to `jsonb` is a call.
        Minus if matches!(expr.left, Expr::Literal(..) | Expr::Cast(_) | Expr::Placeholder(_)) => {
            return None;
        }
        Minus => match right() {
            Type::Text | Type::Unknown | Type::Integer | Type::Bigint | Type::Array(_)
                if left() == Type::Text =>
            {
                "jsonb_delete"
            }
            _ => return None,
        },
        BinaryOperator::HashMinus => "jsonb_delete_path",
        BinaryOperator::Arrow => "json_member",
        BinaryOperator::LongArrow => "json_member_text",
        BinaryOperator::HashArrow => "json_at_path",
        BinaryOperator::HashLongArrow => "json_at_path_text",
        BinaryOperator::Question => "json_has_key",
        BinaryOperator::QuestionPipe => "jsonb_exists_any",
        BinaryOperator::QuestionAnd => "jsonb_exists_all",
        AtArrow | ArrowAt if is_text(left()) && is_text(right()) => "json_contains",
        AtArrow | ArrowAt if is_flat(left()) || is_flat(right()) => "arraycontains",
        BinaryOperator::PGOverlap => "arrayoverlap",
        BinaryOperator::Overlaps => {
            period(&expr.left).and(period(&expr.right)).map(|_| "overlaps")?
        }
        _ => return None,
    };
    Some((name, expr.op == ArrowAt))
}

/// Returns the values of a row of two.
fn period(row: &Expr) -> Option<[Expr; 2]> {
    match row {
        Expr::Alias(alias) => period(&alias.expr),
        Expr::ScalarFunction(call) if call.name() == "struct" => call.args.clone().try_into().ok(),
        _ => None,
    }
}
