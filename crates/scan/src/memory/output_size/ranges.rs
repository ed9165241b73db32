//! An upper bound for the number of elements of `range` and `generate_series`.

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNanoType, TimeUnit};
use datafusion::error::Result as PlanResult;

use super::estimates::{number, place};

const HOUR_NS: i128 = 3_600_000_000_000;

/// Returns how many steps a range has; none where the function itself finds a fault, or nothing to do.
pub(super) fn steps(values: &[ArrayRef], row: usize) -> PlanResult<u128> {
    let bounds = match values {
        [stop] => (Some(0), moment(stop, row)?),
        [start, stop, ..] => (moment(start, row)?, moment(stop, row)?),
        [] => (None, None),
    };
    let step = values
        .get(2)
        .map_or(Some(1), |step| number(step, row).map(i128::from).or_else(|| interval(step, row)));
    let (Some(start), Some(stop), Some(step)) = (bounds.0, bounds.1, step) else { return Ok(0) };
    let distance = (stop - start) * step.signum();
    match distance < 0 || step == 0 {
        true => Ok(0),
        false => Ok(distance.unsigned_abs() / step.unsigned_abs() + 1),
    }
}

/// Returns a bound of a range: a number, or nanoseconds.
#[expect(clippy::wildcard_enum_match_arm, reason = "what is no time is a number")]
fn moment(values: &ArrayRef, row: usize) -> PlanResult<Option<i128>> {
    let unit: i128 = match values.data_type() {
        DataType::Date32 => 24 * HOUR_NS,
        DataType::Date64 | DataType::Timestamp(TimeUnit::Millisecond, _) => 1_000_000,
        DataType::Timestamp(TimeUnit::Second, _) => 1_000_000_000,
        DataType::Timestamp(TimeUnit::Microsecond, _) => 1_000,
        _ => 1,
    };
    let value = cast(&values.slice(place(values, row), 1), &DataType::Int64)?;
    Ok(number(&value, 0).map(|value| i128::from(value) * unit))
}

/// Returns the nanoseconds that an interval has at least.
fn interval(values: &ArrayRef, row: usize) -> Option<i128> {
    let intervals = values.as_primitive_opt::<IntervalMonthDayNanoType>()?;
    let row = place(values, row);
    let step = intervals.is_valid(row).then(|| intervals.value(row))?;
    let (months, days) = (i128::from(step.months), i128::from(step.days));
    // A day on which clocks are changed has 23 hours.
    let parts = [months * 28 * 23 * HOUR_NS, days * 23 * HOUR_NS, i128::from(step.nanoseconds)];
    let is_mixed = parts.iter().any(|part| *part < 0) && parts.iter().any(|part| 0 < *part);
    // A month less 28 days may be nothing: then there is no end.
    if is_mixed { Some(1) } else { Some(parts.iter().sum()) }
}
