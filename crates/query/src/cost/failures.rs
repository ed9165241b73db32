//! Which expressions can be evaluated on rows that the query as written would have removed.

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable as _, Operator};

use alluvium_semantics::corrections::is_comparison;

/// Ten billion decimals of this precision have a sum of 128 bits.
const SUMMED_DIGITS_MAX: u8 = 28;
/// Functions that fail for no value, or only by overflow.
const TOTAL_FUNCTIONS: [&str; 14] = [
    "as_double",
    "btrim",
    "checked_add",
    "checked_multiply",
    "checked_subtract",
    "coalesce",
    "instant",
    "interval_length",
    "lower",
    "normalized",
    "nullable",
    "row_key",
    "upper",
    "within_precision",
];

/// A query may rely on an earlier join to remove the rows on which a division or a cast fails.
pub(super) fn may_fail(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::BinaryExpr(it) => match it.op {
            Operator::Plus | Operator::Minus | Operator::Multiply => false,
            op if op.is_logic_operator() || is_comparison(op) => false,
            _ => it.right.as_literal().is_none(),
        },
        Expr::Cast(cast) => {
            let width = |it: &Expr| it.get_type(schema).ok()?.primitive_width();
            width(&cast.expr).zip(width(expr)).is_none_or(|(from, to)| to < from)
        }
        Expr::ScalarFunction(call) => !TOTAL_FUNCTIONS.contains(&call.name()),
        // Its own joins are ordered only where the condition stays in place.
        Expr::ScalarSubquery(_) => true,
        _ => false,
    }
}

/// Returns whether the first stage of an aggregate and its arguments cannot even overflow.
pub(super) fn never_fails(call: &Expr, schema: &DFSchema) -> bool {
    matches!(call.exists(|it| Ok(!is_total(it, schema))), Ok(false))
}

fn is_total(expr: &Expr, schema: &DFSchema) -> bool {
    let type_of = |it: &Expr| it.get_type(schema).unwrap_or(DataType::Null);
    // Below the limit, the type of a decimal result holds every value.
    let fits = || matches!(type_of(expr), DataType::Decimal128(..DECIMAL128_MAX_PRECISION, _));
    match expr {
        Expr::AggregateFunction(call) => {
            !matches!(type_of(&call.params.args[0]), DataType::Decimal128(digits, _) if SUMMED_DIGITS_MAX < digits)
        }
        Expr::BinaryExpr(it) => match it.op {
            Operator::Plus | Operator::Minus | Operator::Multiply => fits(),
            op => op.is_logic_operator() || is_comparison(op),
        },
        Expr::Cast(cast) => widens(&type_of(&cast.expr), &type_of(expr)),
        Expr::ScalarFunction(call) => match (call.name(), &call.args[..]) {
            ("as_double" | "coalesce" | "normalized" | "nullable", _) => true,
            ("convert", [value]) => widens(&type_of(value), &type_of(expr)),
            ("decimal_divide", [_, Expr::Literal(ScalarValue::Decimal128(Some(1..), ..), _)]) => {
                fits()
            }
            _ => false,
        },
        Expr::Alias(_)
        | Expr::Case(_)
        | Expr::Column(_)
        | Expr::InList(_)
        | Expr::IsNotNull(_)
        | Expr::IsNull(_)
        | Expr::Literal(..)
        | Expr::Not(_) => true,
        _ => false,
    }
}

fn widens(from: &DataType, to: &DataType) -> bool {
    // Those before and after the decimal point.
    let digits = |it: &DataType| match *it {
        DataType::Int8 | DataType::Int16 | DataType::Int32 => Some((10, 0)),
        DataType::Int64 => Some((19, 0)),
        DataType::Decimal128(all, scale) => Some((i16::from(all) - i16::from(scale), scale)),
        _ => None,
    };
    match to {
        DataType::Float64 => from.is_numeric(),
        DataType::Int64 => from.is_signed_integer(),
        DataType::Decimal128(..) => {
            digits(from).zip(digits(to)).is_some_and(|(a, b)| a.0 <= b.0 && a.1 <= b.1)
        }
        _ => false,
    }
}
