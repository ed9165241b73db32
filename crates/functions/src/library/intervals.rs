//! Functions and operators of intervals. A month counts as 30 days, and a day as 24 hours.

use arrow::datatypes::IntervalMonthDayNano as Interval;
use arrow::error::ArrowError;
use bigdecimal::ToPrimitive as _;

use super::Scalars;
use crate::call::Call;
use crate::error::{Result, out_of_range};
use crate::value::{DAY, HOUR, MINUTE, Value, span};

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
    // `*` and `/`.
    ("interval_mul(interval, float8) interval", |call| {
        of_fields(scaled(fields(call[0].interval()), &|part| part * call[1].double())?)
    }),
    ("interval_div(interval, float8) interval", |call| match call[1].double() {
        0.0 => Err(ArrowError::DivideByZero.into()),
        divisor => of_fields(scaled(fields(call[0].interval()), &|part| part / divisor)?),
    }),
];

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
