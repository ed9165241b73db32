//! An interval times, or divided by, a number.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray as _, IntervalMonthDayNanoArray};
use datafusion::arrow::compute::try_binary;
use datafusion::arrow::datatypes::{
    DataType, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit,
};
use datafusion::arrow::error::ArrowError;

use alluvium_rows::cast::cast;

use super::Plain;

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const MICROS_PER_DAY: f64 = 86_400e6;

pub(super) fn scale(divides: bool) -> Plain {
    let name = if divides { "interval_div" } else { "interval_mul" };
    Plain::new((name, 2..=2), INTERVAL, move |arguments, _| {
        let factors = &arguments[1];
        if factors.data_type().is_temporal() {
            return Err(super::bad_value("an interval can be multiplied only by a number"));
        }
        let (intervals, factors) =
            (cast(&arguments[0], &INTERVAL)?, cast(factors, &DataType::Float64)?);
        let (intervals, factors) = (
            intervals.as_primitive::<IntervalMonthDayNanoType>(),
            factors.as_primitive::<Float64Type>(),
        );
        let scaled: IntervalMonthDayNanoArray =
            try_binary(intervals, factors, |interval, factor| match divides {
                true if factor == 0.0 => Err(ArrowError::DivideByZero),
                true => scaled(interval, |part| part / factor),
                false => scaled(interval, |part| part * factor),
            })?;
        Ok(Arc::new(scaled))
    })
}

/// The fraction of a month becomes days, at 30 a month, and that of a day becomes time.
#[expect(clippy::cast_possible_truncation, reason = "the ranges are checked")]
fn scaled(
    interval: IntervalMonthDayNano,
    scale: impl Fn(f64) -> f64,
) -> Result<IntervalMonthDayNano, ArrowError> {
    let (months, days) = (scale(interval.months.into()), scale(interval.days.into()));
    let of_months = (months.fract() * 30e6).round() / 1e6;
    let rest = ((of_months.fract() + days.fract()) * MICROS_PER_DAY).round();
    let days = days.trunc() + of_months.trunc() + (rest / MICROS_PER_DAY).trunc();
    let micros =
        (scale((interval.nanoseconds / 1_000) as f64) + rest % MICROS_PER_DAY).round_ties_even();
    match months.abs() < i32::MAX.into() && days.abs() < i32::MAX.into() && micros.abs() < 9.2e15 {
        true => Ok(IntervalMonthDayNano::new(months as i32, days as i32, micros as i64 * 1_000)),
        false => Err(ArrowError::ArithmeticOverflow("interval out of range".to_owned())),
    }
}
