//! The operators of vectors: distances, arithmetic, and comparisons with other types.
//!
//! On other types, `<=>` means `IS NOT DISTINCT FROM` and has the precedence of `=`. The parser
//! knows no types, so a cosine distance is regrouped here to bind as tightly as in PostgreSQL.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, plan_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable as _, Operator, cast};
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
            Spaceship => return cosine_distance(raw, schema),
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

/// Plans `<=>` if it stands beside a vector, as in `1 > a <=> b` and `a <=> b BETWEEN 0 AND 1`.
fn cosine_distance(
    mut raw: RawBinaryExpr,
    schema: &DFSchema,
) -> PlanResult<PlannerResult<RawBinaryExpr>> {
    let (left, right) = (last_operand(&mut raw.left), first_operand(&mut raw.right));
    if !yields_vector(left, schema) && !yields_vector(right, schema) {
        return Ok(PlannerResult::Original(raw));
    }
    let operands = RawBinaryExpr {
        op: BinaryOperator::Spaceship,
        left: std::mem::take(left),
        right: std::mem::take(right),
    };
    *right = call(Operation::Distance(Metric::Cosine), operands, schema)?;
    *left = raw.right;
    // What is compared with the distance was cast for a comparison with its left operand.
    if let Expr::BinaryExpr(comparison) = &mut raw.left
        && let Expr::Cast(bound) = comparison.left.as_mut()
        && matches!(bound.field.data_type(), list @ DataType::List(_) if is_vector(list))
    {
        *comparison.left = std::mem::take(bound.expr.as_mut());
    }
    Ok(PlannerResult::Planned(raw.left))
}

/// Returns the part of an expression that stands right before a following `<=>`.
fn last_operand(expr: &mut Expr) -> &mut Expr {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    let is_comparison = |op| matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq);
    if matches!(expr, Expr::BinaryExpr(binary) if !is_comparison(binary.op)) {
        return expr;
    }
    match expr {
        Expr::BinaryExpr(comparison) => &mut comparison.right,
        Expr::Between(between) => &mut between.high,
        other => other,
    }
}

/// Returns the part of an expression that stands right after a preceding `<=>`.
fn first_operand(expr: &mut Expr) -> &mut Expr {
    match expr {
        Expr::Between(between) => &mut between.expr,
        Expr::InList(list) => &mut list.expr,
        other => other,
    }
}
