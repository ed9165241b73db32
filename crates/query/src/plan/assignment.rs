//! Marks a value of a query that the engine assigns to a column: a default, or that of a `USING`.

use datafusion::arrow::datatypes::Field;
use datafusion::sql::sqlparser::ast::{Expr, Value};

use alluvium_sql::{ASSIGN, SINGLE_VALUE, is_set_function, keeps_digits};

use alluvium_sql::syntax::calls::call;
use alluvium_sql::syntax::walk::Walk as _;

/// Marks the value of one row, which is computed in a select list but must not add rows to that.
pub(crate) fn mark_single(value: &mut Expr, column: &Field) {
    if value.any_expr(returns_set) {
        *value = call(SINGLE_VALUE, vec![value.clone()]);
    }
    if keeps_digits(column.data_type()) && value.any_expr(is_fraction) {
        *value = call(ASSIGN, vec![value.clone()]);
    }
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
