//! The time zone of a session in calls and in arithmetic. [`super::casts`] applies it to casts.
//!
//! Values stay instants. Only an operand whose local time is read gets a type that names the zone.

use std::sync::Arc;

use alluvium_functions::{Type, resolve};
use alluvium_rows::cast::{cast, cast_in, with_zone};
use arrow::array::{ArrayRef, AsArray as _, BooleanArray};
use arrow::compute::kernels::{numeric, zip::zip};
use arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalMonthDayNanoType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, lit};

use super::function::Function;
use super::keys::INTERVAL;
use super::library_calls::sql_types;
use super::operand::{Operand, Scope};
use super::rewrite::{edit_expressions, edit_up};
use super::unsupported;
use crate::functions::call;
use crate::functions::scalar::Unresolved;
use crate::mode::{SqlMode, zone_named_by};

/// Casts a date, a local time or text to an instant.
pub(super) fn to_instant(operand: &mut Operand<'_>) -> bool {
    let unit = match operand.data_type {
        DataType::Timestamp(unit, None) => unit,
        DataType::Date32 | DataType::Date64 | DataType::Utf8 => TimeUnit::Microsecond,
        _ => return false,
    };
    operand.cast_to(&DataType::Timestamp(unit, Some("UTC".into())))
}

impl Scope<'_> {
    /// Has a node read the local times of its operands in the session's zone.
    pub(super) fn localize_operands(&self, expr: &mut Expr) -> bool {
        match (&mut *expr, &self.mode.zone) {
            // This dialect ignores the zone that the type of a column names.
            (Expr::Column(_) | Expr::ScalarSubquery(_), _) if self.mode.is_postgresql() => {
                let own = super::rewrite::type_of(expr, &self.schema);
                zone_named_by(&own).is_some_and(|it| !matches!(it, "UTC" | "+00:00"))
                    && self.operand(expr).cast_to(&with_zone(&own, &"UTC".into()))
            }
            (_, None) => false,
            (Expr::Cast(it), _) if it.field.data_type().is_string() => {
                self.name_zone([it.expr.as_mut()])
            }
            (Expr::AggregateFunction(it), _) if it.func.name().starts_with("json") => {
                self.name_zone(&mut it.params.args)
            }
            (Expr::WindowFunction(it), _) if it.fun.name().starts_with("json") => {
                self.name_zone(&mut it.params.args)
            }
            (_, Some(zone)) => self.localize_call(expr, zone),
        }
    }

    fn name_zone<'e>(&self, values: impl IntoIterator<Item = &'e mut Expr>) -> bool {
        self.operands(values).iter_mut().fold(false, |is_changed, it| {
            let zone = self.mode.zone_for(&it.data_type);
            zone.is_some_and(|zone| it.cast_to(&with_zone(&it.data_type, &zone))) | is_changed
        })
    }

    fn localize_call(&self, expr: &mut Expr, zone: &str) -> bool {
        let Expr::ScalarFunction(ScalarFunction { func, args }) = expr else { return false };
        let library = Unresolved::of(func).map(|it| it.function);
        let (mut operands, named) = (self.operands(args.iter_mut()), lit(format!(":{zone}")));
        let is_local = |it: &Operand<'_>| self.mode.zone_for(&it.data_type).is_some();
        let is_strftime =
            |it: &Operand<'_>| it.expr.as_literal().is_some_and(|it| it.to_string().contains('%'));
        match (library.unwrap_or(func.name()), &mut operands[..]) {
            ("date_trunc", [_, time]) if is_local(time) => args.push(named),
            ("make_timestamptz", [_, _, _, _, _, _]) => args.push(named),
            ("to_timestamp", [_, format]) if self.mode.is_postgresql() || !is_strftime(format) => {
                *expr = call("to_timestamp_in", [std::mem::take(args), vec![named]].concat());
            }
            ("age", all) => {
                for time in all.iter_mut().filter(|it| is_local(it)) {
                    time.cast_to(&DataType::Timestamp(TimeUnit::Microsecond, None));
                }
            }
            ("date_bin", [_, time, origin]) if is_local(time) => _ = to_instant(origin),
            ("timezone", [_, day]) if day.data_type == DataType::Date32 => _ = to_instant(day),
            ("array_to_string" | "to_local_time", _) => return self.name_zone(args),
            (_, _) if library.is_none() => return false,
            (name, all) => {
                let function = resolve(name, &sql_types(all));
                let each = all.iter_mut().zip(function.iter().flat_map(|it| it.parameters()));
                each.filter(|(_, to)| **to == Type::Timestamptz)
                    .for_each(|(it, _)| _ = to_instant(it));
                self.name_zone(args);
            }
        }
        true
    }

    /// Has the months and days of an interval added to an instant in the session's calendar.
    pub(super) fn localize_arithmetic(&self, expr: &mut Expr) -> bool {
        let (Expr::BinaryExpr(binary), Some(_)) = (&mut *expr, &self.mode.zone) else {
            return false;
        };
        let is_span = |it: &Operand<'_>| {
            matches!(it.data_type, DataType::Interval(_) | DataType::Duration(_))
        };
        let (time, span) =
            match (self.operand(&mut binary.left), binary.op, self.operand(&mut binary.right)) {
                (time, Operator::Plus | Operator::Minus, span) if is_span(&span) => (time, span),
                (span, Operator::Plus, time) if is_span(&span) => (time, span),
                _ => return false,
            };
        let Some(zone) = self.mode.zone_for(&time.data_type) else { return false };
        let sum = LocalSum { zone, is_difference: binary.op == Operator::Minus };
        *expr = sum.call(vec![std::mem::take(time.expr), std::mem::take(span.expr)]);
        true
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct LocalSum {
    zone: Arc<str>,
    is_difference: bool,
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
pub(crate) fn fix_instants(
    plan: LogicalPlan,
    mode: &SqlMode,
    is_new: bool,
) -> PlanResult<LogicalPlan> {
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
