//! The functions by which dates, timestamps and intervals are compared and taken apart.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Int32Type, Int64Type, IntervalMonthDayNanoType, TimeUnit,
};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::Expr;

use alluvium_rows::cast::{cast as cast_values, nanos_per};

use super::function::Function;
use super::keys::length;

pub(super) const NANOS_PER_DAY: i128 = 86_400_000_000_000;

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

/// Returns an operand of a comparison without the conversion that the binder puts around a time.
pub fn compared_time(operand: &Expr) -> &Expr {
    Instant::argument_of(operand).unwrap_or(operand)
}

/// The seconds of an interval, with 365.25 days to a year and 30 to each further month.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Seconds {
    /// Whether whole minutes and more count.
    pub(super) is_total: bool,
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

/// A year as PostgreSQL counts it: that before 1 is -1.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct WithoutYearZero;

impl Function for WithoutYearZero {
    const NAME: &'static str = "without_year_zero";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Int32
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let years = cast_values(&args[0], &DataType::Int32)?;
        let years = years.as_primitive::<Int32Type>();
        Ok(Arc::new(years.unary::<_, Int32Type>(|year| year.wrapping_sub(i32::from(year < 1)))))
    }
}
