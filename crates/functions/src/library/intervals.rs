//! Functions and operators of intervals. A month counts as 30 days, and a day as 24 hours.

use alluvium_rows::cast::cast;
use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{IntervalMonthDayNano as Interval, IntervalMonthDayNanoType};
use arrow::error::ArrowError;
use bigdecimal::ToPrimitive as _;
use chrono::{Datelike as _, NaiveDateTime, TimeDelta, Timelike as _};

use super::Scalars;
use crate::call::{Call, Group};
use crate::error::{Result, datetime_overflow, invalid_parameter, out_of_range};
use crate::function::Aggregate;
use crate::types::Type;
use crate::value::{DAY, HOUR, MINUTE, SECOND, Value, span};

const MICROS_PER_DAY: f64 = 86_400e6;

pub(super) const FUNCTIONS: Scalars = &[
    (
        "make_interval(years int = 0, months int = 0, weeks int = 0, days int = 0, hours int = 0, \
         mins int = 0, secs float8 = 0) interval",
        make,
    ),
    ("justify_days(interval) interval", |call| {
        let [months, days, nanos] = fields(call[0].interval());
        of_fields([(30 * months + days) / 30, (30 * months + days) % 30, nanos])
    }),
    ("justify_hours(interval) interval", |call| {
        let ([months, days, nanos], day) = (fields(call[0].interval()), i128::from(DAY));
        of_fields([months, (days * day + nanos) / day, (days * day + nanos) % day])
    }),
    ("justify_interval(interval) interval", |call| {
        let (nanos, day) = (span(call[0].interval()), i128::from(DAY));
        of_fields([nanos / day / 30, nanos / day % 30, nanos % day])
    }),
    ("timezone(interval, timestamptz) timestamp", |call| shifted(call[1].utc(), offset(&call[0])?)),
    ("timezone(interval, timestamp) timestamptz", |call| {
        shifted(call[1].utc(), -offset(&call[0])?)
    }),
    // Casts to `INTERVAL DAY TO SECOND(2)`, `TIMESTAMP(2)` and the like.
    ("interval_to_field(interval, text, int) interval", to_field),
    ("round_seconds(timestamp, int) timestamp", round_timestamp),
    ("round_seconds(timestamptz, int) timestamptz", round_timestamp),
    ("round_seconds(time, int) time", |call| {
        let nanos = i64::try_from(rounded(span(call[0].interval()), &call[1]));
        nanos.ok().filter(|it| *it < DAY).map(Value::Time).ok_or_else(datetime_overflow)
    }),
    // The year of `make_date`, where -1 is the one before 1.
    ("iso_year(int) int", |call| match call[0].integer() {
        0 => Err(datetime_overflow()),
        year => Ok(Value::Integer(year + i64::from(year < 0))),
    }),
    // `*` and `/`.
    ("interval_mul(interval, float8) interval", |call| {
        of_fields(scaled(fields(call[0].interval()), &|part| part * call[1].double())?)
    }),
    ("interval_div(interval, float8) interval", |call| match call[1].double() {
        0.0 => Err(ArrowError::DivideByZero.into()),
        divisor => of_fields(scaled(fields(call[0].interval()), &|part| part / divisor)?),
    }),
];

/// `sum` and `avg`.
pub(super) const AGGREGATES: [(&str, Aggregate); 2] = [
    ("interval_sum(interval) interval", |group| total(group, false)),
    ("interval_avg(interval) interval", |group| total(group, true)),
];

/// The months, days and nanoseconds of some intervals, and their number.
#[derive(Debug, Default)]
pub struct IntervalTotal(pub [i128; 4]);

impl IntervalTotal {
    /// Adds intervals or durations, or with a `sign` of -1 removes them.
    ///
    /// # Errors
    /// If a duration is too long for an interval.
    pub fn add_all(&mut self, values: &ArrayRef, sign: i128) -> Result<()> {
        let values = cast(values, &Type::Interval.data_type())?;
        let all = values.as_primitive::<IntervalMonthDayNanoType>().iter().flatten();
        all.for_each(|it| self.add(it, sign));
        Ok(())
    }

    fn add(&mut self, interval: Interval, sign: i128) {
        let parts = fields(interval).into_iter().chain([1]);
        self.0.iter_mut().zip(parts).for_each(|(sum, part)| *sum += sign * part);
    }

    /// Returns their sum or their average, unless there are none. The hours of a sum become days
    /// only beyond the 292 years that an interval holds as time.
    ///
    /// # Errors
    /// If an interval cannot hold the result.
    pub fn result(&self, is_average: bool) -> Result<Option<Interval>> {
        let ([months, days, nanos, count], day) = (self.0, i128::from(DAY));
        let total = match count {
            0 => return Ok(None),
            _ if is_average => scaled([months, days, nanos], &|part| part / count as f64)?,
            _ if i64::try_from(nanos).is_err() => [months, days + nanos / day, nanos % day],
            _ => [months, days, nanos],
        };
        Ok(Some(of_fields(total)?.interval()))
    }
}

/// Months, days and nanoseconds, in a type in which their arithmetic does not overflow.
pub(super) type Fields = [i128; 3];

pub(super) fn fields(interval: Interval) -> Fields {
    [interval.months.into(), interval.days.into(), interval.nanoseconds.into()]
}

pub(super) fn of_fields([months, days, nanos]: Fields) -> Result<Value<'static>> {
    match (months.try_into(), days.try_into(), nanos.try_into()) {
        (Ok(months), Ok(days), Ok(nanos)) => {
            Ok(Value::Interval(Interval::new(months, days, nanos)))
        }
        _ => Err(out_of_range("interval")),
    }
}

fn whole(number: f64) -> Result<i128> {
    Ok(number.to_i64().ok_or_else(|| out_of_range("interval"))?.into())
}

fn make<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let part = |nth: usize, unit: i64| i128::from(call[nth].integer()) * i128::from(unit);
    let micros = whole((call[6].double() * 1e6).round_ties_even())?;
    let nanos = part(4, HOUR) + part(5, MINUTE) + micros * 1_000;
    of_fields([part(0, 12) + part(1, 1), part(2, 7) + part(3, 1), nanos])
}

/// The fraction of a month becomes days, and that of a day becomes time.
pub(super) fn scaled([months, days, nanos]: Fields, scale: &dyn Fn(f64) -> f64) -> Result<Fields> {
    let (months, days) = (scale(months as f64), scale(days as f64));
    let of_months = (months.fract() * 30e6).round() / 1e6;
    let rest = ((of_months.fract() + days.fract()) * MICROS_PER_DAY).round();
    let days = days.trunc() + of_months.trunc() + (rest / MICROS_PER_DAY).trunc();
    let micros = (scale((nanos / 1_000) as f64) + rest % MICROS_PER_DAY).round_ties_even();
    Ok([whole(months)?, whole(days)?, whole(micros)? * 1_000])
}

fn total<'a>(group: &Group<'a>, is_average: bool) -> Result<Value<'a>> {
    let mut total = IntervalTotal::default();
    for nth in 0..group.rows.len() {
        total.add(group.value(0, nth)?.interval(), 1);
    }
    Ok(total.result(is_average)?.map(Value::Interval).into())
}

/// Rounds to some decimal places of a second, half away from zero.
fn rounded(nanos: i128, places: &Value<'_>) -> i128 {
    let step = 10_i128.pow(u32::try_from(9 - places.integer().max(0)).unwrap_or(0));
    (nanos + nanos.signum() * step / 2) / step * step
}

fn to_field<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let [months, days, nanos] = fields(call[0].interval());
    of_fields(match call[1].text() {
        "YEAR" => [months / 12 * 12, 0, 0],
        "MONTH" => [months, 0, 0],
        "DAY" => [months, days, 0],
        "HOUR" => [months, days, nanos - nanos % i128::from(HOUR)],
        "MINUTE" => [months, days, nanos - nanos % i128::from(MINUTE)],
        _ => [months, days, rounded(nanos, &call[2])],
    })
}

/// PostgreSQL rounds half away from the year 2000.
fn round_timestamp<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let time = call[0].utc();
    let nanos =
        i128::from(time.nanosecond()) - i128::from(if time.year() < 2000 { SECOND } else { 0 });
    shifted(time, rounded(nanos, &call[1]) - nanos)
}

fn offset(zone: &Value<'_>) -> Result<i128> {
    match fields(zone.interval()) {
        [0, 0, nanos] => Ok(nanos - nanos % i128::from(SECOND)),
        _ => Err(invalid_parameter(format!("the time zone {zone} cannot have months or days"))),
    }
}

fn shifted(time: NaiveDateTime, nanos: i128) -> Result<Value<'static>> {
    let moved = i64::try_from(nanos)
        .ok()
        .and_then(|it| time.checked_add_signed(TimeDelta::nanoseconds(it)));
    moved.map(Value::Timestamp).ok_or_else(datetime_overflow)
}
