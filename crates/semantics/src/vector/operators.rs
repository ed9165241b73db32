//! The operators of vectors: distances, arithmetic, and comparisons with other types.
//!
//! On other types, `<=>` means `IS NOT DISTINCT FROM`.

use datafusion::common::{DFSchema, plan_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable as _, cast};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use alluvium_rows::vector::is_convertible;

use super::functions::{Metric, Operation};
use super::types::{any_type, is_vector, type_name};

#[derive(Debug)]
pub(super) struct Operators;

impl ExprPlanner for Operators {
    fn plan_binary_op(
        &self,
        mut raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> PlanResult<PlannerResult<RawBinaryExpr>> {
        use BinaryOperator::{Custom, Eq, Gt, GtEq, Lt, LtDashGt, LtEq, NotEq, Spaceship};
        let has_vector = || yields_vector(&raw.left, schema) || yields_vector(&raw.right, schema);
        let operation = match &raw.op {
            LtDashGt => Operation::Distance(Metric::L2),
            Custom(symbol) if symbol == "<#>" => Operation::Distance(Metric::NegativeInnerProduct),
            Custom(symbol) if symbol == "<+>" => Operation::Distance(Metric::L1),
            Spaceship if has_vector() => Operation::Distance(Metric::Cosine),
            BinaryOperator::Plus if has_vector() => Operation::Add,
            BinaryOperator::Minus if has_vector() => Operation::Subtract,
            BinaryOperator::Multiply if has_vector() => Operation::Multiply,
            BinaryOperator::StringConcat if has_vector() => return no_operator(&raw, schema),
            Eq | NotEq | Lt | LtEq | Gt | GtEq if has_vector() => {
                cast_operands(&mut raw, schema);
                return Ok(PlannerResult::Original(raw));
            }
            _ => return Ok(PlannerResult::Original(raw)),
        };
        call(operation, raw, schema).map(PlannerResult::Planned)
    }
}

/// Returns whether an expression is a vector once it is typed.
fn yields_vector(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        // Operators on vectors have become calls, and the type of a long chain is slow to compute.
        Expr::BinaryExpr(_) => false,
        // DataFusion takes a list for the common type of `vector` and `vector(n)`.
        Expr::ScalarFunction(call) if call.name() == "coalesce" => {
            call.args.iter().any(|arg| yields_vector(arg, schema))
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then);
            results.chain(&case.else_expr).any(|result| yields_vector(result, schema))
        }
        _ => expr.get_type(schema).is_ok_and(|data_type| is_vector(&data_type)),
    }
}

fn can_be_vector(expr: &Expr, schema: &DFSchema) -> bool {
    yields_vector(expr, schema) || expr.get_type(schema).is_ok_and(|it| is_convertible(&it))
}

/// Casts both operands to vectors, if both can be. The cast also gives a parameter its type.
fn cast_operands(raw: &mut RawBinaryExpr, schema: &DFSchema) -> bool {
    let is_possible = can_be_vector(&raw.left, schema) && can_be_vector(&raw.right, schema);
    for operand in [&mut raw.left, &mut raw.right] {
        if is_possible && !yields_vector(operand, schema) {
            *operand = cast(std::mem::take(operand), any_type());
        }
    }
    is_possible
}

fn call(operation: Operation, mut raw: RawBinaryExpr, schema: &DFSchema) -> PlanResult<Expr> {
    match cast_operands(&mut raw, schema) {
        true => Ok(operation.operator(raw.left, raw.op.to_string(), raw.right)),
        false => no_operator(&raw, schema),
    }
}

fn no_operator<T>(raw: &RawBinaryExpr, schema: &DFSchema) -> PlanResult<T> {
    // An unknown column is the better error.
    let (left, right) = (raw.left.get_type(schema)?, raw.right.get_type(schema)?);
    plan_err!("operator does not exist: {} {} {}", type_name(&left), raw.op, type_name(&right))
}
