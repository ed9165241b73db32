//! String literals take the type of their context, unless DataFusion accepts them as text there.

use datafusion::arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::type_coercion::binary::BinaryTypeCoercer;
use datafusion::logical_expr::{Expr, ExprSchemable as _, Operator, cast};

use super::expressions::Exprs;
use crate::semantics::{decimal_literal, provisional_date};

pub(super) const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

fn is_text_literal(expr: &Expr) -> bool {
    matches!(expr, Expr::Literal(ScalarValue::Utf8(Some(_)), _))
}

/// Reads an expression as a type, if it is a string literal. No digit of it is lost.
pub(super) fn literal_as(expr: Expr, to: DataType) -> Expr {
    match to {
        _ if !is_text_literal(&expr) => expr,
        DataType::Timestamp(_, zone) => cast(expr, DataType::Timestamp(TimeUnit::Nanosecond, zone)),
        DataType::Date32 => provisional_date(expr),
        _ if to.is_decimal() => decimal_literal(&expr).unwrap_or_else(|| cast(expr, to)),
        _ => cast(expr, to),
    }
}

impl Exprs<'_> {
    /// Types one operand of an operator.
    pub(super) fn beside(&self, operand: Expr, op: Operator, other: &Expr) -> Expr {
        let Some(Ok(to)) = is_text_literal(&operand).then(|| other.get_type(self.schema)) else {
            return operand;
        };
        match op {
            Operator::And | Operator::Or => cast(operand, DataType::Boolean),
            Operator::Plus if to.is_temporal() && to != DataType::Date32 => cast(operand, INTERVAL),
            _ if !(to.is_primitive() || to == DataType::Boolean) => operand,
            _ if BinaryTypeCoercer::new(&to, &op, &DataType::Utf8).get_result_type().is_ok() => {
                operand
            }
            _ if matches!(to, DataType::Duration(_)) => cast(operand, INTERVAL),
            _ => literal_as(operand, to),
        }
    }

    /// Types the alternatives for one value. `takes_text` tells whether a type and text can be mixed.
    pub(super) fn among(&self, values: Vec<&mut Expr>, takes_text: &dyn Fn(&[DataType]) -> bool) {
        let (literals, others): (Vec<_>, Vec<_>) =
            values.into_iter().partition(|it| is_text_literal(it));
        let types = others
            .iter()
            .filter(|_| !literals.is_empty())
            .filter_map(|it| it.get_type(self.schema).ok());
        let Some(to) = types.into_iter().find(|it| !it.is_null()) else { return };
        if !to.is_string() && !takes_text(&[to.clone(), DataType::Utf8]) {
            literals.into_iter().for_each(|it| *it = literal_as(std::mem::take(it), to.clone()));
        }
    }
}
