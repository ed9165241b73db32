//! The range check for dates and timestamps in results.
//!
//! Arrow can hold values that have no calendar date. They fail in both the text and the binary
//! format.

use arrow::array::{Array as _, ArrayRef, AsArray as _};
use arrow::compute::{cast, max, min};
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use arrow::error::ArrowError;
use arrow::temporal_conversions::timestamp_s_to_datetime;

use crate::failure::{Failure, state};

/// Seconds per day.
const DAY: i64 = 24 * 60 * 60;

/// Fails if a date or timestamp is outside the calendar's range, including within lists and
/// structs.
#[expect(clippy::wildcard_enum_match_arm, reason = "nothing else has a place there")]
pub(crate) fn check(values: &ArrayRef) -> Result<(), Failure> {
    // Seconds per unit, and units per second.
    let (seconds, per_second) = match values.data_type() {
        DataType::Date32 => (DAY, 1),
        DataType::Timestamp(TimeUnit::Second, _) => (1, 1),
        DataType::Timestamp(TimeUnit::Millisecond, _) => (1, 1_000),
        DataType::Timestamp(TimeUnit::Microsecond, _) => (1, 1_000_000),
        // Nanosecond timestamps end in the year 2262, so they are always in range.
        DataType::Timestamp(TimeUnit::Nanosecond, _) => return Ok(()),
        DataType::List(_) => return check(values.as_list::<i32>().values()),
        DataType::LargeList(_) => return check(values.as_list::<i64>().values()),
        DataType::Struct(_) => return values.as_struct().columns().iter().try_for_each(check),
        _ => return Ok(()),
    };
    let numbers = cast(values, &DataType::Int64).map_err(internal)?;
    let numbers = numbers.as_primitive::<Int64Type>();
    let has_place = |number: i64| {
        let second = number.div_euclid(per_second).checked_mul(seconds);
        second.and_then(timestamp_s_to_datetime).is_some()
    };
    // The range is contiguous, so checking the minimum and the maximum is enough.
    match min(numbers).into_iter().chain(max(numbers)).all(has_place) {
        true => Ok(()),
        false => {
            let message = "date or timestamp is out of range";
            Err(Failure::new(state::BAD_TIME, message)
                .with_hint("cast it to BIGINT to see the raw value"))
        }
    }
}

fn internal(error: ArrowError) -> Failure {
    Failure::new(state::INTERNAL, error.to_string())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{
        Date32Array, ListArray, TimestampMicrosecondArray, TimestampNanosecondArray,
        TimestampSecondArray,
    };
    use arrow::buffer::OffsetBuffer;
    use arrow::datatypes::Field;

    use super::*;

    #[test]
    fn a_time_beyond_the_calendar_is_refused_wherever_it_stands() {
        let code = |values: &ArrayRef| check(values).err().map(|failure| failure.into_info().code);
        let micros = |value| -> ArrayRef {
            Arc::new(TimestampMicrosecondArray::from(vec![None, Some(0), Some(value)]))
        };
        let seconds = |value| -> ArrayRef { Arc::new(TimestampSecondArray::from(vec![value])) };
        let days = |value| -> ArrayRef { Arc::new(Date32Array::from(vec![Some(value), None])) };
        let nanos: ArrayRef = Arc::new(TimestampNanosecondArray::from(vec![i64::MIN, i64::MAX]));
        // The year 200000 is in range, and so are years before 1.
        let far = 6_250_000_000_000;
        let good = [micros(1), micros(far * 1_000_000), seconds(-far), days(-73_000_000), nanos];
        for values in good {
            assert_eq!(code(&values), None, "{values:?}");
        }
        let item = Arc::new(Field::new("item", DataType::Date32, true));
        let list = ListArray::new(item, OffsetBuffer::from_lengths([2]), days(i32::MAX), None);
        let bad = [
            micros(i64::MAX),
            micros(i64::MIN),
            seconds(i64::MAX),
            seconds(i64::MIN),
            days(i32::MAX),
            days(i32::MIN),
            Arc::new(list),
        ];
        for values in bad {
            assert_eq!(code(&values).as_deref(), Some(state::BAD_TIME), "{values:?}");
        }
    }
}
