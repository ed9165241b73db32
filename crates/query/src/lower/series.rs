//! The arguments of `generate_series`, in the types that DataFusion's functions take.

use crate::mode::SqlMode;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, ExprSchemable as _, cast};

use super::literals::INTERVAL;

#[derive(PartialEq, Eq)]
pub(super) enum Elements {
    Integers,
    Timestamps,
    /// DataFusion has no such series, so the arguments stay as they are.
    Fractions,
}

pub(super) fn unify(args: &mut [Expr], schema: &DFSchema, mode: &SqlMode) -> PlanResult<Elements> {
    let types = args.iter().map(|arg| arg.get_type(schema)).collect::<PlanResult<Vec<_>>>()?;
    let zone = types
        .iter()
        .find_map(|it| if let DataType::Timestamp(_, zone) = it { zone.clone() } else { None });
    let are_dates =
        mode.is_postgresql() && !types.iter().any(|it| matches!(it, DataType::Timestamp(..)));
    let zone = zone.or_else(|| are_dates.then(|| "UTC".into()));
    let zone = mode.zone_for(&DataType::Timestamp(TimeUnit::Nanosecond, zone.clone())).or(zone);
    let (elements, bound, step) = if types.iter().any(DataType::is_temporal) {
        (Elements::Timestamps, DataType::Timestamp(TimeUnit::Nanosecond, zone), INTERVAL)
    } else if types.iter().any(|it| it.is_floating() || it.is_decimal()) {
        return Ok(Elements::Fractions);
    } else {
        (Elements::Integers, DataType::Int64, DataType::Int64)
    };
    for ((arg, from), to) in args.iter_mut().zip(types).zip([bound.clone(), bound, step]) {
        let is_alike = if to.is_temporal() { from.is_temporal() } else { from.is_integer() };
        if from != to && (is_alike || from.is_null() || from.is_string()) {
            *arg = cast(std::mem::take(arg), to);
        }
    }
    Ok(elements)
}

/// Returns whether DataFusion's table function would step beyond the range of `bigint`. A series
/// that is too long to be read to its end does not count: it may be below a `LIMIT`.
pub(super) fn overflows(args: &[Expr]) -> bool {
    let number = |nth: usize| {
        if let ScalarValue::Int64(number) = args.get(nth)?.as_literal()? { *number } else { None }
    };
    let (Some(start), Some(end), step) = (number(0), number(1), number(2).unwrap_or(1)) else {
        return false;
    };
    end.checked_add(step).is_none() && end.abs_diff(start) / step.unsigned_abs() < 1 << 40
}
