//! The time zone of a session in arithmetic, and in views. [`super::casts`] applies it to casts.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, BooleanArray};
use arrow::compute::kernels::{numeric, zip::zip};
use arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalMonthDayNanoType};
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan, lit};

use alluvium_rows::cast::{cast, cast_in};

use super::function::Function;
use super::keys::INTERVAL;
use super::rewrite::{edit_expressions, edit_up};
use super::unsupported;
use crate::mode::SqlMode;

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct LocalSum {
    pub(super) zone: Arc<str>,
    pub(super) is_difference: bool,
}

impl Function for LocalSum {
    const NAME: &'static str = "local_sum";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let own @ DataType::Timestamp(unit, _) = args[0].data_type() else {
            return Err(unsupported("adding an interval to an array"));
        };
        let (spans, mut times) = (cast(&args[1], &INTERVAL)?, Arc::clone(&args[0]));
        let part = |of: fn(IntervalMonthDayNano) -> IntervalMonthDayNano| {
            spans
                .as_primitive::<IntervalMonthDayNanoType>()
                .unary::<_, IntervalMonthDayNanoType>(of)
        };
        let add = if self.is_difference { numeric::sub } else { numeric::add };
        for step in [
            part(|it| IntervalMonthDayNano::new(it.months, 0, 0)),
            part(|it| IntervalMonthDayNano::new(0, it.days, 0)),
        ] {
            // A time in a repeated hour would not survive the way through its local time.
            let moves = BooleanArray::from_unary(&step, |it| it != IntervalMonthDayNano::ZERO);
            if 0 < moves.true_count() {
                let local = cast_in(&times, &DataType::Timestamp(*unit, None), &self.zone)?;
                times = zip(&moves, &cast_in(&add(&local, &step)?, own, &self.zone)?, &times)?;
            }
        }
        Ok(add(&times, &part(|it| IntervalMonthDayNano::new(0, 0, it.nanoseconds)))?)
    }
}

/// Reads the `timestamptz` literals of a view in UTC, so that a reader's zone cannot move them. In a
/// new view, it refuses one that would then mean another instant than its author intends.
pub fn fix_instants(plan: LogicalPlan, mode: &SqlMode, is_new: bool) -> PlanResult<LogicalPlan> {
    if mode.zone.is_none() {
        return Ok(plan);
    }
    let mut fix = |expr: &mut Expr| {
        let Expr::Cast(it) = &*expr else { return Ok(false) };
        let to = it.field.data_type();
        let (Some(text @ ScalarValue::Utf8(_)), Some(zone)) =
            (it.expr.as_literal(), mode.zone_for(to))
        else {
            return Ok(false);
        };
        let instant = cast_in(&text.to_array()?, to, &"UTC".into())?;
        if is_new && *instant != *cast_in(&text.to_array()?, to, &zone)? {
            return Err(unsupported(&format!("the local time '{text}' in a view; add its offset")));
        }
        *expr = lit(ScalarValue::try_from_array(&instant, 0)?);
        Ok(true)
    };
    Ok(plan
        .transform_up_with_subqueries(|node| {
            edit_expressions(node, &mut |it| edit_up(it, &mut fix))
        })?
        .data)
}
