//! Prepares SQL whose value the engine assigns to a column: a default, a generated column, a `USING`
//! or the query of `CREATE TABLE AS`.

use arrow::datatypes::Field;
use sqlparser::ast::{BinaryOperator, Expr, FormatClause, Query, Value};

use super::calls::call;
use super::walk::Walk as _;
use crate::bind::writes::{ASSIGN, keeps_digits};
use crate::bind::{SINGLE_VALUE, is_set_function};
use crate::markers::UNSIZED;
use crate::types::UNSIZED_NUMERIC;

/// Marks the value of one row, which is computed in a select list but must not add rows to that.
pub fn mark_single(value: &mut Expr, column: &Field) {
    if value.any_expr(returns_set) {
        *value = call(SINGLE_VALUE, vec![value.clone()]);
    }
    if keeps_digits(column.data_type()) && value.any_expr(is_fraction) {
        *value = call(ASSIGN, vec![value.clone()]);
    }
}

/// Marks the value for a column of a declared type, if that is a `numeric` without a size.
pub fn mark_unsized(value: &mut Expr, declared: Option<&String>) {
    if declared.is_some_and(|it| it == UNSIZED_NUMERIC) && value.any_expr(may_round) {
        *value = call(UNSIZED, vec![value.clone()]);
    }
}

/// Marks a query whose computed decimals are stored in columns without a size.
pub fn mark_unsized_columns(query: &mut Query) {
    query.format_clause = Some(FormatClause::Identifier(UNSIZED.into()));
}

/// Returns a query without the mark of [`mark_unsized_columns`], if it has that.
pub(crate) fn without_unsized_columns(query: &Query) -> Option<Query> {
    matches!(&query.format_clause, Some(FormatClause::Identifier(it)) if it.value == UNSIZED)
        .then(|| Query { format_clause: None, ..query.clone() })
}

fn may_round(value: &Expr) -> bool {
    matches!(value, Expr::Cast { .. } | Expr::BinaryOp { op: BinaryOperator::Divide, .. })
}

fn returns_set(value: &Expr) -> bool {
    let Expr::Function(call) = value else { return false };
    let name = call.name.0.last().and_then(|it| it.as_ident());
    name.is_some_and(|it| is_set_function(&it.value.to_lowercase()))
}

fn is_fraction(value: &Expr) -> bool {
    let Expr::Value(literal) = value else { return false };
    matches!(&literal.value, Value::Number(text, _) if text.parse::<i64>().is_err())
}
