//! Comparisons and arithmetic between dates, timestamps and intervals.
//!
//! A result has the finest unit that its operands need. A literal has nanoseconds unless it is
//! beyond their range, which ends in the year 2262.

use std::sync::Arc;

use alluvium_rows::cast::{cast, nanos_per};
use arrow::array::{
    ArrayRef, AsArray as _, Int64Array, IntervalMonthDayNanoArray, NullArray, StringArray,
};
use arrow::datatypes::{
    DataType, Field, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, TimeUnit,
};
use sqlparser::ast::BinaryOperator as Op;

use super::value::{Class, Value};
use super::zones::{is_local, to_instant};
use super::{Types, numbers};
use crate::expr::{Call, Expr, Internal, Kind, Literal};
use crate::sql_type::SqlType;
use crate::types::INTERVAL;

const UNITS: [TimeUnit; 4] =
    [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond];

type Zone = Option<Arc<str>>;

pub(super) fn is_span(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_) | DataType::Duration(_))
}

pub(super) fn is_date(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Date32 | DataType::Date64)
}

pub(super) fn is_timestamp(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(..))
}

pub(super) fn is_time(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Time32(_) | DataType::Time64(_))
}

/// Returns the value of a literal, or of casts of one.
fn constant(expr: &Expr) -> Option<ArrayRef> {
    Some(match &expr.kind {
        Kind::Literal(Literal::Null) => Arc::new(NullArray::new(1)),
        Kind::Literal(Literal::Text(text)) => Arc::new(StringArray::from(vec![text.as_str()])),
        Kind::Literal(Literal::Integer(it)) => Arc::new(Int64Array::from(vec![*it])),
        Kind::Literal(Literal::Int(it)) => Arc::new(Int64Array::from(vec![i64::from(*it)])),
        Kind::Literal(Literal::Interval(it)) => {
            Arc::new(IntervalMonthDayNanoArray::from(vec![*it]))
        }
        Kind::Cast { to, is_try: false } => cast(&constant(&expr.args[0])?, to.data_type()).ok()?,
        _ => return None,
    })
}

pub(super) fn constant_interval(expr: &Expr) -> Option<IntervalMonthDayNano> {
    constant(expr)?.as_primitive_opt::<IntervalMonthDayNanoType>()?.iter().next()?
}

/// Reads a timestamp literal in microseconds if it is out of the range of nanoseconds.
pub(super) fn widen_literal(value: &mut Value) {
    let DataType::Timestamp(TimeUnit::Nanosecond, zone) = value.data_type() else { return };
    if matches!(value.expr.kind, Kind::Cast { .. })
        && constant(&value.expr.args[0]).is_some()
        && constant(&value.expr).is_none()
        && let Kind::Cast { to, .. } = &mut value.expr.kind
    {
        let own = DataType::Timestamp(TimeUnit::Microsecond, zone);
        value.own = SqlType::of(&own);
        *to = Arc::new(Field::new(to.name(), own, true));
    }
}

/// Returns the coarsest unit that holds a constant timestamp, or the time of a constant interval.
fn unit_needed(value: &Value) -> Option<TimeUnit> {
    let nanos = match value.data_type() {
        DataType::Timestamp(unit, _) => {
            let counts = cast(&constant(&value.expr)?, &DataType::Int64).ok()?;
            let count = counts.as_primitive::<Int64Type>().iter().next()?.unwrap_or(0);
            i128::from(count) * i128::from(nanos_per(unit))
        }
        _ => constant_interval(&value.expr)?.nanoseconds.into(),
    };
    UNITS.into_iter().find(|unit| nanos % i128::from(nanos_per(*unit)) == 0)
}

fn exceeds_nanoseconds(value: &Value) -> bool {
    let to = DataType::Timestamp(TimeUnit::Nanosecond, None);
    constant(&value.expr).is_some_and(|values| cast(&values, &to).is_err())
}

fn unit_of(value: &Value) -> Option<TimeUnit> {
    match value.data_type() {
        DataType::Timestamp(unit, _) | DataType::Duration(unit) | DataType::Time64(unit) => {
            Some(unit)
        }
        _ => None,
    }
}

fn zone_of(value: &Value) -> Zone {
    if let DataType::Timestamp(_, zone) = value.data_type() { zone } else { None }
}

/// Returns whether there is a timestamp, and the other values can be read as one but differ.
fn are_mixed(values: &[Value]) -> bool {
    let Some(first) = values.iter().find(|it| it.own.is(is_timestamp)) else { return false };
    let mut typed = values.iter().filter(|it| it.class() != Class::Null);
    typed.clone().all(|it| it.own.is(is_timestamp) || it.own.is(is_date) || it.string().is_some())
        && typed.any(|it| it.own != first.own)
}

/// Gives times of day, or durations, the finest of their units.
fn unify_units(values: &mut [Value]) {
    let Some(unit) = values.iter().filter_map(unit_of).max() else { return };
    for value in values {
        match value.data_type() {
            DataType::Time64(_) if TimeUnit::Microsecond <= unit => {
                value.cast_to(&DataType::Time64(unit));
            }
            DataType::Duration(_) => value.cast_to(&DataType::Duration(unit)),
            _ => {}
        }
    }
}

/// Gives alternatives for one value the finest unit that any of them needs.
pub(super) fn unify(values: &mut [Value]) {
    if !are_mixed(values) {
        return unify_units(values);
    }
    let zone = values.iter().find_map(zone_of);
    let finest = DataType::Timestamp(TimeUnit::Nanosecond, zone.clone());
    values.iter_mut().for_each(|it| it.read_as(&finest));
    let needed = values.iter().filter_map(|it| unit_needed(it).or_else(|| unit_of(it)));
    let coarsest = values.iter().filter_map(unit_of).min();
    let mut unit = needed.chain(coarsest).max().expect("there is a timestamp");
    // A bound such as the year 9999 has no nanoseconds. PostgreSQL's timestamps have none either.
    if values.iter().any(exceeds_nanoseconds) {
        unit = unit.min(TimeUnit::Microsecond);
    }
    values.iter_mut().for_each(|it| it.cast_to(&DataType::Timestamp(unit, zone.clone())));
}

/// Returns the instant some seconds after the start of 1970.
pub(super) fn since_epoch(mut seconds: Value) -> Value {
    seconds.make_exact();
    let per_second =
        Literal::Integer(nanos_per(TimeUnit::Second) / nanos_per(TimeUnit::Microsecond));
    let seconds =
        if seconds.class() == Class::Float { seconds.cast(&DataType::Float64) } else { seconds };
    let micros = numbers::apply(&Op::Multiply, [seconds, per_second.into()]).cast(&DataType::Int64);
    micros.cast(&DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())))
}

/// Makes a time of day the span since midnight.
pub(super) fn time_to_span(value: &mut Value) {
    if value.own.is(is_time) {
        let midnight = Value::text("00:00:00").cast(&value.data_type());
        *value =
            Value::of(Kind::Binary(Op::Minus), [value.take(), midnight], SqlType::Plain(INTERVAL));
    }
}

/// Returns the type of a sum or a difference in which no span is added to a point in time.
fn of_plain(op: &Op, [left, right]: &[DataType; 2]) -> DataType {
    use DataType::{Duration, Timestamp};
    let is_clock = |it| is_time(it) || is_span(it);
    match (left, right) {
        (Timestamp(unit, _), Timestamp(..)) if *op == Op::Minus => Duration(*unit),
        (Duration(_), Duration(_)) => left.clone(),
        _ if is_clock(left) && is_clock(right) => INTERVAL,
        _ if is_date(left) && is_date(right) => DataType::Int64,
        _ if is_date(left) && right.is_integer() => left.clone(),
        _ if left.is_integer() && is_date(right) => right.clone(),
        _ if (is_date(left) && is_time(right)) || (is_time(left) && is_date(right)) => {
            Timestamp(TimeUnit::Nanosecond, None)
        }
        _ => DataType::Null,
    }
}

impl Types<'_> {
    /// Has dates and timestamps of different types compared as instants.
    ///
    /// Text and a timestamp without a zone are read in the zone of the other side, as `INSERT`
    /// reads them. A date is midnight UTC, unless the other side was moved with `AT TIME ZONE`.
    pub(super) fn compare_times(&self, values: &mut [Value]) {
        if values.iter().any(|it| it.own.is(is_span)) {
            values.iter_mut().for_each(time_to_span);
            let is_string = |it: &Value| it.data_type().is_string() && it.expr.is_constant();
            values.iter_mut().filter(|it| is_string(it)).for_each(|it| it.cast_to(&INTERVAL));
        }
        if !are_mixed(values) {
            return unify_units(values);
        }
        if values.iter().any(|it| self.zone_for(&it.data_type()).is_some()) {
            values.iter_mut().filter(|it| it.string().is_none()).for_each(to_instant);
        }
        let (zone, date_zone) = match values.iter().find(|it| zone_of(it).is_some()) {
            Some(zoned) if zoned.is_moved() => (zone_of(zoned), zone_of(zoned)),
            Some(zoned) if matches!(zoned.expr.kind, Kind::Cast { is_try: false, .. }) => {
                (Some("UTC".into()), None)
            }
            other => (other.and_then(zone_of), None),
        };
        // PostgreSQL rounds a string to the microseconds of the other side.
        let is_rounded =
            self.is_revised() && values.iter().all(|it| unit_of(it) != Some(TimeUnit::Nanosecond));
        for value in &mut *values {
            match value.data_type() {
                DataType::Utf8 if is_rounded => {
                    value.cast_to(&DataType::Timestamp(TimeUnit::Microsecond, zone.clone()));
                }
                DataType::Utf8 => {
                    value.read_as(&DataType::Timestamp(TimeUnit::Second, zone.clone()))
                }
                DataType::Timestamp(unit, None) if zone.as_deref().is_some_and(is_local) => {
                    value.cast_to(&DataType::Timestamp(unit, zone.clone()));
                }
                DataType::Date32 if date_zone.as_deref().is_some_and(is_local) => {
                    value.cast_to(&DataType::Timestamp(TimeUnit::Second, date_zone.clone()));
                }
                _ => {}
            }
        }
        if !is_rounded || are_mixed(values) {
            let instant = SqlType::Plain(DataType::Decimal128(38, 0));
            values.iter_mut().for_each(|it| it.wrap(Internal::Instant, instant.clone()));
        }
    }

    /// Truncates a date in microseconds where nanoseconds would overflow, or a cast hides the unit.
    pub(super) fn widen_truncated_date(&self, kind: &Kind, args: &mut [Value], is_cast: bool) {
        if let (Kind::Call(call), [_, day]) = (kind, args)
            && matches!(call.name.as_str(), "date_trunc" | "datetrunc")
            && day.own.is(is_date)
            && (self.is_postgresql() || is_cast || exceeds_nanoseconds(day))
        {
            let zone = self.is_postgresql().then(|| "UTC".into());
            day.cast_to(&DataType::Timestamp(TimeUnit::Microsecond, zone));
        }
    }

    /// Types `+` or `-` so that no part of either side is cut off.
    pub(super) fn time_arithmetic(&self, op: &Op, mut sides: [Value; 2]) -> Value {
        if sides.iter().any(|it| it.own.is(is_timestamp))
            || (*op == Op::Minus && sides[0].own.is(is_span))
        {
            sides.iter_mut().for_each(time_to_span);
        }
        if *op == Op::Plus && sides[0].own.is(is_span) && !sides[1].own.is(is_span) {
            sides.reverse();
        }
        if sides[1].own.is(is_span) && !sides[0].own.is(is_span) {
            return self.shifted(op, sides);
        }
        if self.is_revised() && sides.iter().all(|it| it.own.is(is_span)) {
            sides.iter_mut().for_each(|it| it.cast_to(&INTERVAL));
        }
        unify(&mut sides);
        let to = of_plain(op, &sides.each_ref().map(Value::data_type));
        let result = Value::of(Kind::Binary(op.clone()), sides, SqlType::of(&to));
        match to == DataType::Int64 && self.is_postgresql() {
            true => result.cast(&DataType::Int32),
            false => result,
        }
    }

    /// Adds a span to a date, a timestamp or a time of day, or subtracts it.
    fn shifted(&self, op: &Op, [mut time, mut span]: [Value; 2]) -> Value {
        // A stored interval is a duration, which can be added only to a timestamp.
        if !time.own.is(is_timestamp) && unit_of(&span).is_some() {
            span.cast_to(&INTERVAL);
        }
        let needed = unit_of(&span).or_else(|| unit_needed(&span)).unwrap_or(TimeUnit::Microsecond);
        let is_days = || constant_interval(&span.expr).is_some_and(|it| it.nanoseconds == 0);
        let to = match time.data_type() {
            date if is_date(&date) && !self.is_postgresql() && is_days() => date,
            date if is_date(&date) => DataType::Timestamp(needed.max(TimeUnit::Microsecond), None),
            DataType::Timestamp(unit, zone) => DataType::Timestamp(needed.max(unit), zone),
            // A time of day wraps around at midnight.
            DataType::Time64(unit) => {
                let epoch = Expr::text("1970-01-01").cast(DataType::Date32);
                let sum = epoch.binary(Op::Plus, time.expr).binary(op.clone(), span.expr);
                let to = DataType::Time64(needed.max(unit));
                return Value { own: SqlType::of(&to), expr: sum.cast(to) };
            }
            _ => return Value::of(Kind::Binary(op.clone()), [time, span], SqlType::Unknown),
        };
        time.cast_to(&to);
        let kind = match self.zone.and(self.zone_for(&to)) {
            Some(zone) => {
                Kind::Internal(Internal::LocalSum { zone, is_difference: *op == Op::Minus })
            }
            None => Kind::Binary(op.clone()),
        };
        Value::of(kind, [time, span], SqlType::of(&to))
    }

    /// Has the catalog's `date_part` keep the fraction of a second, and read a duration as days and
    /// hours.
    pub(super) fn date_part(&self, call: Call, [mut field, mut source]: [Value; 2]) -> Value {
        let name = field.string().unwrap_or_default().trim_matches(['\'', '"']).to_lowercase();
        if matches!(source.data_type(), DataType::Duration(_)) && !name.is_empty() {
            source.cast_to(&INTERVAL);
        }
        let is_interval = source.data_type() == INTERVAL;
        let seconds = |is_total, source| {
            Value::internal(Internal::Seconds { is_total }, [source], DataType::Decimal128(26, 9))
        };
        let decimal = |unscaled: i64, scale| {
            Value::from(Literal::Decimal { unscaled: unscaled.into(), precision: 10, scale })
        };
        let unit = match name.as_str() {
            "epoch" if is_interval => return seconds(true, source).into_double(),
            "s" | "sec" | "secs" | "second" | "seconds" => Some(TimeUnit::Second),
            "ms" | "msec" | "msecs" | "millisecond" | "milliseconds" => Some(TimeUnit::Millisecond),
            "us" | "usec" | "usecs" | "microsecond" | "microseconds" => Some(TimeUnit::Microsecond),
            _ => None,
        };
        let (unit, seconds) = match unit {
            Some(unit) if is_interval => (unit, seconds(false, source)),
            Some(unit) if unit < TimeUnit::Microsecond && Some(unit) < unit_of(&source) => {
                field = Value::text("nanosecond");
                let nanos = self.declared(call, vec![field, source]);
                let nanos = nanos.cast(&DataType::Decimal128(11, 0));
                (unit, numbers::apply(&Op::Multiply, [nanos, decimal(1, 9)]))
            }
            _ => {
                let has_era = source.own.is(is_date) || source.own.is(is_timestamp);
                let mut part = self.declared(call, vec![field, source]);
                if self.is_postgresql() && has_era && name.contains("year") {
                    part.wrap(Internal::WithoutYearZero, SqlType::INTEGER);
                }
                return part;
            }
        };
        let factor = decimal(nanos_per(TimeUnit::Second) / nanos_per(unit), 0);
        let units =
            numbers::apply(&Op::Multiply, [seconds.cast(&DataType::Decimal128(11, 9)), factor]);
        if unit == TimeUnit::Microsecond {
            units.cast(&DataType::Int32)
        } else {
            units.into_double()
        }
    }

    /// Gives the bounds and the step of a series their types. Returns whether they are fractions,
    /// of which the catalog has no series.
    pub(super) fn series(&self, args: &mut [Value]) -> bool {
        let are_dates = self.is_postgresql() && !args.iter().any(|it| it.own.is(is_timestamp));
        let zone = args.iter().find_map(zone_of).or_else(|| are_dates.then(|| "UTC".into()));
        let zone = self.zone_for(&DataType::Timestamp(TimeUnit::Nanosecond, zone.clone())).or(zone);
        let (bound, step) = if args.iter().any(|it| it.own.is(DataType::is_temporal)) {
            (DataType::Timestamp(TimeUnit::Nanosecond, zone), INTERVAL)
        } else if args.iter().any(|it| it.own.is(|it| it.is_floating() || it.is_decimal())) {
            return true;
        } else {
            (DataType::Int64, DataType::Int64)
        };
        for (arg, to) in args.iter_mut().zip([&bound, &bound, &step]) {
            let from = arg.data_type();
            let is_alike = if to.is_temporal() { from.is_temporal() } else { from.is_integer() };
            if is_alike || from.is_null() || from.is_string() {
                arg.cast_to(to);
                widen_literal(arg);
            }
        }
        false
    }
}
