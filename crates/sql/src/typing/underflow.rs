//! The guards that keep a number from becoming zero on its way into a `numeric` column without a
//! size.

use std::sync::Arc;

use arrow::datatypes::DataType;

use sqlparser::ast::BinaryOperator;

use super::numbers::Digits;
use super::value::Value;
use crate::expr::{Expr, Internal, Kind};
use crate::internal::{Underflow, Use};
use crate::sql_type::SqlType;
use crate::types::{UNROUNDED, UNSIZED_NUMERIC, unrounded_numeric};

/// The fewest places of a rounded factor. Its smallest number is too small for a column.
const DEFERRED_SCALE_MIN: i8 = 25;

/// Types [`Internal::Unrounded`]. With more places, the write finds those that it has to round.
pub(super) fn unrounded(mut value: Value, how: Use) -> Value {
    match &mut value.expr.kind {
        Kind::Internal(Internal::Quotient { underflow, .. })
            if how.may_widen && !how.is_certain =>
        {
            *underflow = Underflow::Deferred;
            value.own = SqlType::of(&UNROUNDED);
        }
        Kind::Internal(Internal::Quotient { underflow, .. }) => *underflow = Underflow::Refused,
        Kind::Cast { to, .. } if to.name() == UNSIZED_NUMERIC => {
            if how.may_widen {
                let wide = unrounded_numeric(to.data_type());
                value.own = SqlType::of(&wide);
                *to = Arc::new(to.as_ref().clone().with_name("").with_data_type(wide));
            }
            guard_cast(&mut value.expr);
        }
        // The factors of a product with many places are rounded.
        Kind::Binary(BinaryOperator::Multiply) => {
            value.expr.args.iter_mut().for_each(guard_cast);
        }
        _ => {}
    }
    value
}

/// Guards the operand of a cast to decimals, unless the statement gives them a size.
fn guard_cast(value: &mut Expr) {
    let Kind::Cast { to, .. } = &value.kind else { return };
    let has_size = to.name().ends_with(')');
    let (to, operand) = (to.data_type(), &mut value.args[0]);
    if !has_size
        && (to.is_decimal() || to.is_nested())
        && !matches!(operand.kind, Kind::Parameter(_) | Kind::Internal(Internal::Nonzero(..)))
    {
        let is_wide = matches!(to, DataType::Decimal256(_, scale) if DEFERRED_SCALE_MIN <= *scale);
        let underflow = if is_wide { Underflow::Deferred } else { Underflow::Refused };
        guard_cast(operand);
        *operand = Kind::Internal(Internal::Nonzero(to.clone(), underflow)).of([operand.take()]);
    }
}

/// Types [`Internal::Narrowed`].
pub(super) fn narrowed(mut value: Value, to: &SqlType, refuses_underflow: bool) -> Value {
    let [own, wanted] = [&value.own, to].map(|it| it.innermost().data_type());
    let is_widened = matches!(own, DataType::Decimal256(..))
        && wanted.is_decimal()
        && Digits::of(&wanted).scale < Digits::of(&own).scale;
    if !is_widened {
        return value;
    }
    if refuses_underflow {
        value.wrap(Internal::Nonzero(to.data_type(), Underflow::Refused), value.own.clone());
    }
    Value { own: to.clone(), ..value.cast(&to.data_type()) }
}

/// Guards a value that is converted to a type, if that stands for a `numeric` without a size.
pub(super) fn guard_assigned(value: &mut Value, to: &DataType) {
    if *to == unrounded_numeric(to) && value.expr.as_parameter().is_none() {
        value.wrap(Internal::Nonzero(to.clone(), Underflow::Refused), value.own.clone());
    }
}
