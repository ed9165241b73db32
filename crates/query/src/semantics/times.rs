//! Types of comparisons and arithmetic between dates, timestamps and intervals.
//!
//! DataFusion takes the coarser of two units, and nanoseconds for every literal. The first
//! truncates, and the second ends in the year 2262.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Field, Int64Type, IntervalMonthDayNanoType, TimeUnit,
};
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::functions::datetime::expr_fn::to_local_time;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Cast, Expr, Operator, cast, lit};

use alluvium_rows::cast::{cast as cast_values, nanos_per};

use super::arithmetic::AsDouble;
use super::function::Function;
use super::keys::{INTERVAL, length};
use super::operand::{Kind, Operand, Scope};
use super::rewrite::{replace, type_of};

pub(super) const NANOS_PER_DAY: i128 = 86_400_000_000_000;
const UNITS: [TimeUnit; 4] =
    [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond];

type Zone = Option<Arc<str>>;

/// Nanoseconds since 1970, in a type that holds every date and timestamp.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Instant;

impl Function for Instant {
    const NAME: &'static str = "instant";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Decimal128(38, 0)
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let step = nanos_per_step(args[0].data_type());
        let counts = cast_values(&args[0], &DataType::Int64)?;
        let counts = counts.as_primitive::<Int64Type>();
        let nanos = counts.unary::<_, Decimal128Type>(|count| i128::from(count) * step);
        Ok(Arc::new(nanos.with_precision_and_scale(38, 0)?))
    }
}

/// Returns an operand of a comparison without the conversion that typing puts around a time.
pub(crate) fn compared_time(operand: &Expr) -> &Expr {
    Instant::argument_of(operand).unwrap_or(operand)
}

/// The seconds of an interval, with 365.25 days to a year and 30 to each further month.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Seconds {
    /// Whether whole minutes and more count.
    is_total: bool,
}

impl Function for Seconds {
    const NAME: &'static str = "interval_seconds";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Decimal128(26, 9)
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let intervals = args[0].as_primitive::<IntervalMonthDayNanoType>();
        let nanos = intervals.unary::<_, Decimal128Type>(|interval| {
            if !self.is_total {
                return (interval.nanoseconds % 60_000_000_000).into();
            }
            // Twelve months of 30 days are 5.25 days short of a year.
            length(interval) + i128::from(interval.months / 12) * (NANOS_PER_DAY * 21 / 4)
        });
        Ok(Arc::new(nanos.with_precision_and_scale(26, 9)?))
    }
}

/// Returns the distance between neighbouring values of a date or timestamp type.
pub(super) fn nanos_per_step(data_type: &DataType) -> i128 {
    match data_type {
        DataType::Timestamp(unit, _) => nanos_per(*unit).into(),
        DataType::Date64 => nanos_per(TimeUnit::Millisecond).into(),
        _ => NANOS_PER_DAY,
    }
}

/// Reads a timestamp literal in microseconds if it is out of the range of nanoseconds.
pub(super) fn widen_literal(expr: &mut Expr) -> bool {
    let Expr::Cast(literal) = &*expr else { return false };
    let DataType::Timestamp(TimeUnit::Nanosecond, zone) = literal.field.data_type() else {
        return false;
    };
    if constant(&literal.expr).is_none() || constant(expr).is_some() {
        return false;
    }
    let to = DataType::Timestamp(TimeUnit::Microsecond, zone.clone());
    *expr = cast(literal.expr.as_ref().clone(), to);
    true
}

/// Returns the value of a literal, or of casts of one.
fn constant(expr: &Expr) -> Option<ScalarValue> {
    match expr {
        Expr::Literal(value, _) => Some(value.clone()),
        Expr::Cast(cast) => {
            let values = constant(&cast.expr)?.to_array().ok()?;
            ScalarValue::try_from_array(&cast_values(&values, cast.field.data_type()).ok()?, 0).ok()
        }
        _ => None,
    }
}

/// Returns the coarsest unit that holds a constant timestamp, or the time of a constant interval.
fn unit_needed(expr: &Expr) -> Option<TimeUnit> {
    let nanos = match constant(expr)? {
        ScalarValue::IntervalMonthDayNano(interval) => interval?.nanoseconds.into(),
        value if matches!(value.data_type(), DataType::Timestamp(..)) => {
            let nanos = Instant.evaluate(&[value.to_array().ok()?]).ok()?;
            nanos.as_primitive::<Decimal128Type>().iter().next()?.unwrap_or(0)
        }
        _ => return None,
    };
    UNITS.into_iter().find(|unit| nanos % i128::from(nanos_per(*unit)) == 0)
}

fn exceeds_nanoseconds(expr: &Expr) -> bool {
    let to = DataType::Timestamp(TimeUnit::Nanosecond, None);
    let values = constant(expr).and_then(|value| value.to_array().ok());
    values.is_some_and(|values| cast_values(&values, &to).is_err())
}

fn unit_of(operand: &Operand<'_>) -> Option<TimeUnit> {
    match operand.data_type {
        DataType::Timestamp(unit, _) | DataType::Duration(unit) | DataType::Time64(unit) => {
            Some(unit)
        }
        _ => None,
    }
}

fn zone_of(operand: &Operand<'_>) -> Zone {
    match &operand.data_type {
        DataType::Timestamp(_, zone) => zone.clone(),
        _ => None,
    }
}

fn is_date(operand: &Operand<'_>) -> bool {
    matches!(operand.data_type, DataType::Date32 | DataType::Date64)
}

fn is_timestamp(operand: &Operand<'_>) -> bool {
    matches!(operand.data_type, DataType::Timestamp(..))
}

/// Returns whether there is a timestamp, and the other operands can be read as one but differ.
fn are_mixed(operands: &[Operand<'_>]) -> bool {
    let Some(first) = operands.iter().find(|operand| is_timestamp(operand)) else { return false };
    let mut typed = operands.iter().filter(|operand| operand.kind != Kind::Null);
    typed.clone().all(|it| is_timestamp(it) || is_date(it) || it.kind == Kind::Text)
        && typed.any(|operand| operand.data_type != first.data_type)
}

fn read_text(operand: &mut Operand<'_>, zone: &Zone) {
    operand.cast_to(&DataType::Timestamp(TimeUnit::Nanosecond, zone.clone()));
    if widen_literal(operand.expr) {
        operand.data_type = DataType::Timestamp(TimeUnit::Microsecond, zone.clone());
    }
}

/// Gives times of day, or durations, the finest of their units.
fn unify_units(operands: &mut [Operand<'_>]) -> bool {
    let Some(unit) = operands.iter().filter_map(unit_of).max() else { return false };
    let mut is_changed = false;
    for operand in operands {
        is_changed |= match operand.data_type {
            DataType::Time64(_) if unit >= TimeUnit::Microsecond => {
                operand.cast_to(&DataType::Time64(unit))
            }
            DataType::Duration(_) => operand.cast_to(&DataType::Duration(unit)),
            _ => false,
        };
    }
    is_changed
}

/// The name of the field in a cast of [`provisional_date`].
const PROVISIONAL: &str = "provisional";

/// Reads a string literal as a date, unless one of its alternatives turns out to be a timestamp.
pub(crate) fn provisional_date(literal: Expr) -> Expr {
    let field = Field::new(PROVISIONAL, DataType::Date32, true);
    Expr::Cast(Cast::new_from_field(Box::new(literal), Arc::new(field)))
}

/// Gives alternatives for one value their common type: the finest unit that any of them needs.
pub(super) fn unify_times(operands: &mut [Operand<'_>]) -> bool {
    if !are_mixed(operands) {
        return unify_units(operands);
    }
    for operand in operands.iter_mut() {
        if let Expr::Cast(date) = operand.expr
            && date.field.name() == PROVISIONAL
        {
            *operand.expr = std::mem::take(&mut date.expr);
            (operand.kind, operand.data_type) = (Kind::Text, DataType::Utf8);
        }
    }
    let zone = operands.iter().find_map(zone_of);
    for text in operands.iter_mut().filter(|operand| operand.kind == Kind::Text) {
        read_text(text, &zone);
    }
    let needed = operands.iter().filter_map(|it| unit_needed(it.expr).or_else(|| unit_of(it)));
    let coarsest = operands.iter().filter_map(unit_of).min();
    let mut unit = needed.chain(coarsest).max().expect("there is a timestamp");
    // A bound such as the year 9999 has no nanoseconds. PostgreSQL's timestamps have none either.
    if operands.iter().any(|operand| exceeds_nanoseconds(operand.expr)) {
        unit = unit.min(TimeUnit::Microsecond);
    }
    for operand in operands {
        operand.cast_to(&DataType::Timestamp(unit, zone.clone()));
    }
    true
}

impl Scope<'_> {
    /// Has dates and timestamps of different types compared as instants.
    ///
    /// Text and a timestamp without a zone are read in the zone of the other side, as `INSERT`
    /// reads them. A date is midnight UTC, unless the other side was moved with `AT TIME ZONE`.
    pub(super) fn compare_times(&self, operands: &mut [Operand<'_>]) -> bool {
        if !are_mixed(operands) {
            return unify_units(operands);
        }
        if operands.iter().any(|it| self.mode.zone_for(&it.data_type).is_some()) {
            operands
                .iter_mut()
                .filter(|it| it.kind != Kind::Text)
                .for_each(|it| _ = super::zones::to_instant(it));
        }
        let zoned = operands.iter().find(|operand| zone_of(operand).is_some());
        let zone = zoned.and_then(zone_of);
        let (zone, date_zone) = match zoned.map(|zoned| &*zoned.expr) {
            Some(Expr::Cast(moved)) => match type_of(&moved.expr, &self.schema) {
                DataType::Timestamp(_, Some(_)) => (zone.clone(), zone),
                _ => (zone.map(|_| "UTC".into()), None),
            },
            _ => (zone, None),
        };
        for operand in operands {
            match operand.data_type {
                DataType::Utf8 => read_text(operand, &zone),
                DataType::Timestamp(unit, None) if is_local(&zone) => {
                    operand.cast_to(&DataType::Timestamp(unit, zone.clone()));
                }
                DataType::Date32 if is_local(&date_zone) => {
                    operand.cast_to(&DataType::Timestamp(TimeUnit::Second, date_zone.clone()));
                }
                _ => {}
            }
            replace(operand.expr, |time| Instant.call(vec![time]));
        }
        true
    }

    /// Has `(t AT TIME ZONE zone)::timestamp` give the local time in that zone, and not in UTC.
    pub(super) fn keep_local_time(&self, expr: &mut Expr) -> bool {
        let Expr::Cast(outer) = expr else { return false };
        let Expr::Cast(moved) = outer.expr.as_ref() else { return false };
        let is_moved = matches!(outer.field.data_type(), DataType::Timestamp(_, None))
            && matches!(moved.field.data_type(), DataType::Timestamp(_, zone) if is_local(zone))
            && matches!(type_of(&moved.expr, &self.schema), DataType::Timestamp(_, Some(_)));
        if is_moved {
            replace(&mut outer.expr, |zoned| to_local_time(vec![zoned]));
        }
        is_moved
    }

    /// Truncates a date in microseconds where nanoseconds would overflow, or a cast hides the unit.
    pub(super) fn widen_truncated_date(&self, expr: &mut Expr) -> bool {
        let (inner, is_cast) = match expr {
            Expr::Cast(it) => (it.expr.as_mut(), true),
            other => (other, false),
        };
        let Expr::ScalarFunction(call) = inner else { return false };
        let ("date_trunc", [_, day], false) =
            (call.func.name(), &mut call.args[..], self.mode.is_postgresql())
        else {
            return false;
        };
        let mut day = self.operand(day);
        is_date(&day)
            && (is_cast || exceeds_nanoseconds(day.expr))
            && day.cast_to(&DataType::Timestamp(TimeUnit::Microsecond, None))
    }

    /// Types `+` and `-` so that no part of either side is cut off.
    pub(super) fn type_time_arithmetic(&self, expr: &mut Expr) -> bool {
        let Expr::BinaryExpr(binary) = expr else { return false };
        let is_sum = binary.op == Operator::Plus;
        if !is_sum && binary.op != Operator::Minus {
            return false;
        }
        let mut sides = [self.operand(&mut binary.left), self.operand(&mut binary.right)];
        let is_span = |side: &Operand<'_>| {
            matches!(side.data_type, DataType::Interval(_) | DataType::Duration(_))
        };
        if is_sum && is_span(&sides[0]) {
            sides.reverse();
        }
        if !is_span(&sides[1]) || is_span(&sides[0]) {
            return unify_times(&mut sides);
        }
        let [time, span] = &mut sides;
        let needed = unit_of(span).or_else(|| unit_needed(span.expr));
        let needed = needed.unwrap_or(TimeUnit::Microsecond);
        let to = match &time.data_type {
            DataType::Date32 | DataType::Date64 => match constant(span.expr) {
                Some(ScalarValue::IntervalMonthDayNano(Some(days)))
                    if days.nanoseconds == 0 && !self.mode.is_postgresql() =>
                {
                    return false;
                }
                _ => DataType::Timestamp(needed.max(TimeUnit::Microsecond), None),
            },
            DataType::Timestamp(unit, zone) => DataType::Timestamp(needed.max(*unit), zone.clone()),
            // A time of day wraps around at midnight. DataFusion would give an interval.
            DataType::Time64(unit) => {
                let to = DataType::Time64(needed.max(*unit));
                replace(time.expr, |time| lit(ScalarValue::Date32(Some(0))) + time);
                span.cast_to(&INTERVAL);
                replace(expr, |sum| cast(sum, to));
                return true;
            }
            _ => return false,
        };
        time.cast_to(&to)
    }

    /// Has `extract` keep the fraction of a second, and read a duration as days and hours.
    pub(super) fn type_extract(&self, expr: &mut Expr) -> bool {
        let Expr::ScalarFunction(ScalarFunction { func, args }) = expr else { return false };
        let ("date_part", [field, source]) = (func.name(), args.as_mut_slice()) else {
            return false;
        };
        let Some(name) = field.as_literal().and_then(|name| name.try_as_str().flatten()) else {
            return false;
        };
        let name = name.trim_matches(['\'', '"']).to_lowercase();
        let mut source = self.operand(source);
        let is_duration = matches!(source.data_type, DataType::Duration(_));
        let is_changed = is_duration && source.cast_to(&INTERVAL);
        if name == "epoch" && source.data_type == INTERVAL {
            *expr = AsDouble
                .call(vec![Seconds { is_total: true }.call(vec![std::mem::take(source.expr)])]);
            return true;
        }
        let unit = match name.as_str() {
            "s" | "sec" | "secs" | "second" | "seconds" => TimeUnit::Second,
            "ms" | "msec" | "msecs" | "millisecond" | "milliseconds" => TimeUnit::Millisecond,
            "us" | "usec" | "usecs" | "microsecond" | "microseconds" => TimeUnit::Microsecond,
            _ => return is_changed,
        };
        let decimal =
            |unscaled: i64, scale| lit(ScalarValue::Decimal128(Some(unscaled.into()), 10, scale));
        let seconds = if source.data_type == INTERVAL {
            Seconds { is_total: false }.call(vec![std::mem::take(source.expr)])
        } else if unit < TimeUnit::Microsecond
            && unit_of(&source).is_some_and(|finest| finest > unit)
        {
            *field = lit("nanosecond");
            cast(std::mem::take(expr), DataType::Decimal128(11, 0)) * decimal(1, 9)
        } else {
            return false;
        };
        let units = cast(seconds, DataType::Decimal128(11, 9))
            * decimal(nanos_per(TimeUnit::Second) / nanos_per(unit), 0);
        *expr = match unit {
            TimeUnit::Microsecond => cast(units, DataType::Int32),
            _ => AsDouble.call(vec![units]),
        };
        true
    }
}

fn is_local(zone: &Zone) -> bool {
    zone.as_deref().is_some_and(|zone| !matches!(zone, "UTC" | "+00:00"))
}
