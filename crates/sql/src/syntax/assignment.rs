//! Prepares SQL whose value the engine assigns to a column: a default, a generated column or a `USING`.

use arrow::datatypes::Field;
use sqlparser::ast::{ArrayElemTypeDef, DataType as Name, ExactNumberInfo, Expr, Value};

use super::calls::call;
use super::walk::Walk as _;
use crate::bind::writes::{ASSIGN, keeps_digits};
use crate::bind::{SINGLE_VALUE, is_set_function};
use crate::types::{UNROUNDED_SIZE, UNSIZED_NUMERIC, declared_type};

/// Marks the value of one row, which is computed in a select list but must not add rows to that.
pub fn mark_single(value: &mut Expr, column: &Field) {
    if value.any_expr(returns_set) {
        *value = call(SINGLE_VALUE, vec![value.clone()]);
    }
    if keeps_digits(column.data_type()) && value.any_expr(is_fraction) {
        *value = call(ASSIGN, vec![value.clone()]);
    }
}

/// Has a cast to `numeric` keep the places that a column of a declared type will have to round.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are no casts")]
pub fn postpone_rounding(value: &mut Expr, declared: Option<&String>) {
    match value {
        _ if declared.is_none_or(|it| it != UNSIZED_NUMERIC) => {}
        Expr::Nested(inner) => postpone_rounding(inner, declared),
        Expr::Cast { data_type, .. }
            if declared_type(data_type).ok().flatten().as_ref() == declared =>
        {
            let size = ExactNumberInfo::PrecisionAndScale(
                UNROUNDED_SIZE.0.into(),
                UNROUNDED_SIZE.1.into(),
            );
            let mut innermost = data_type;
            while let Name::Array(ArrayElemTypeDef::SquareBracket(element, _)) = innermost {
                innermost = element;
            }
            *innermost = Name::Numeric(size);
        }
        _ => {}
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
