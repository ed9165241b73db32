//! The guards that keep a number from becoming zero on its way into a `numeric` column without a
//! size.

use std::sync::Arc;

use arrow::datatypes::DataType;

use super::value::Value;
use crate::expr::{Internal, Kind};
use crate::internal::Use;
use crate::sql_type::SqlType;
use crate::types::{UNSIZED_NUMERIC, unrounded_numeric};

/// Types [`Internal::Unrounded`]. With more places, the write finds those that it has to round.
pub(super) fn unrounded(mut value: Value, how: Use) -> Value {
    match &mut value.expr.kind {
        Kind::Internal(Internal::Quotient { refuses_underflow, .. }) => {
            *refuses_underflow = how.is_certain;
        }
        Kind::Cast { to, .. } if to.name() == UNSIZED_NUMERIC => {
            if how.may_widen {
                let wide = unrounded_numeric(to.data_type());
                value.own = SqlType::of(&wide);
                *to = Arc::new(to.as_ref().clone().with_name("").with_data_type(wide));
            }
            let operand = &mut value.expr.args[0];
            if how.is_certain && !matches!(operand.kind, Kind::Parameter(_)) {
                let guard = Internal::Nonzero(to.data_type().clone());
                *operand = Kind::Internal(guard).of([operand.take()]);
            }
        }
        _ => {}
    }
    value
}

/// Guards a value that is converted to a type, if that stands for a `numeric` without a size.
pub(super) fn guard_assigned(value: &mut Value, to: &DataType) {
    if *to == unrounded_numeric(to) && value.expr.as_parameter().is_none() {
        value.wrap(Internal::Nonzero(to.clone()), value.own.clone());
    }
}
