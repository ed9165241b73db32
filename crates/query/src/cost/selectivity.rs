//! The fraction of rows that a condition keeps.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};

use alluvium_semantics::corrections::without_key;

use super::estimate::Estimate;

/// Of a condition about which nothing is known.
pub(super) const UNKNOWN: f64 = 1.0 / 3.0;
/// Of a pattern, and of an equality or a test for NULL without statistics.
pub(super) const RARE: f64 = 0.1;

/// Lowers the estimate of the rows, and of the values of the columns that the condition compares.
pub(super) fn apply_filter(estimate: &mut Estimate, condition: &Expr) {
    let mut rows = estimate.rows;
    for part in split_conjunction(condition) {
        let kept = fraction(estimate, part);
        rows *= kept;
        if let [only] = Vec::from_iter(part.column_refs())[..]
            && let Some(column) = estimate.columns.get_mut(only)
        {
            column.distinct = column.distinct.map(|it| (it * kept).max(1.0));
            column.domain = (column.domain * kept).max(1.0);
            // The two halves of `BETWEEN` are not independent.
            column.range = column.range.map(|range| narrowed(range, part).unwrap_or(range));
        }
    }
    estimate.set_rows(rows);
}

fn fraction(input: &Estimate, condition: &Expr) -> f64 {
    let equal = |value: &Expr| {
        let value = input.value(value);
        value.distinct.map_or(RARE.max(1.0 / value.domain), |distinct| 1.0 / distinct)
    };
    let unless = |is_negated: bool, kept: f64| if is_negated { 1.0 - kept } else { kept };
    let kept = match condition {
        Expr::Alias(alias) => fraction(input, &alias.expr),
        Expr::Not(inner) => 1.0 - fraction(input, inner),
        Expr::IsNull(value) => input.value(value).nulls.unwrap_or(RARE),
        Expr::IsNotNull(value) => 1.0 - input.value(value).nulls.unwrap_or(RARE),
        Expr::InList(it) => unless(it.negated, equal(&it.expr) * it.list.len() as f64),
        Expr::Like(it) => unless(it.negated, RARE),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::And => fraction(input, left) * fraction(input, right),
            Operator::Or => fraction(input, left) + fraction(input, right),
            Operator::Eq | Operator::NotEq => {
                unless(*op == Operator::NotEq, equal(left).min(equal(right)))
            }
            _ => {
                let value = input.value(without_key(left));
                let part = |all: (f64, f64)| {
                    let (low, high) = narrowed(all, condition)?;
                    let step = (all.1 - all.0) / value.domain;
                    Some((high - low + step) / (all.1 - all.0 + step))
                };
                value.range.and_then(part).unwrap_or(UNKNOWN)
            }
        },
        _ => UNKNOWN,
    };
    if kept.is_nan() { 1.0 } else { kept.clamp(0.0, 1.0) }
}

/// Returns the part of a column's range that a comparison with a constant keeps.
fn narrowed((low, high): (f64, f64), condition: &Expr) -> Option<(f64, f64)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
    let bound = without_key(left).try_as_col().and(number(right.as_literal()?))?;
    match op {
        Operator::Lt | Operator::LtEq => Some((low, high.min(bound).max(low))),
        Operator::Gt | Operator::GtEq => Some((low.max(bound).min(high), high)),
        _ => None,
    }
}

/// Returns a value in the unit of its column's statistics.
fn number(value: &ScalarValue) -> Option<f64> {
    match (value, value.data_type()) {
        (ScalarValue::Float64(value), _) => *value,
        (ScalarValue::Decimal128(unscaled, ..), _) => unscaled.map(|it| it as f64),
        (_, of) if of.is_temporal() => number(&value.cast_to(&DataType::Int64).ok()?),
        (_, of) if of.is_numeric() => number(&value.cast_to(&DataType::Float64).ok()?),
        _ => None,
    }
}
