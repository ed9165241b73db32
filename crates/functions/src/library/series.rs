//! A series of instants whose months and days are those of a time zone.

use alluvium_rows::cast::Zone;
use arrow::datatypes::IntervalMonthDayNano as Interval;
use chrono::{Months, NaiveDateTime, TimeDelta};

use super::Scalars;
use crate::call::Call;
use crate::error::{Result, datetime_overflow, invalid_parameter};
use crate::value::{Value, span};

pub(super) const FUNCTIONS: Scalars =
    &[("local_series(timestamptz, timestamptz, interval, text) timestamptz[]", series)];

/// Each element is the one before it plus the step, so a skipped hour moves all later ones.
fn series<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (mut time, last, step) = (call[0].utc(), call[1].utc(), call[2].interval());
    let zone = super::dates::zone(call, 3)?;
    let beyond = span(step).cmp(&0);
    if beyond.is_eq() {
        return Err(invalid_parameter("step size cannot equal zero"));
    }
    let mut all = Vec::new();
    while time.cmp(&last) != beyond {
        call.reserve(size_of_val(all.as_slice()))?;
        all.push(Value::Timestamp(time));
        time = added(time, step, zone).ok_or_else(datetime_overflow)?;
    }
    Ok(Value::Array(all))
}

fn added(mut utc: NaiveDateTime, step: Interval, zone: Zone) -> Option<NaiveDateTime> {
    let local = |utc: NaiveDateTime| utc.checked_add_offset(zone.offset_at(utc));
    if step.months != 0 {
        let (start, months) = (local(utc)?, Months::new(step.months.unsigned_abs()));
        let moved = match step.months {
            ..0 => start.checked_sub_months(months),
            _ => start.checked_add_months(months),
        };
        utc = zone.instant(moved?)?.naive_utc();
    }
    if step.days != 0 {
        let moved = local(utc)?.checked_add_signed(TimeDelta::days(step.days.into()));
        utc = zone.instant(moved?)?.naive_utc();
    }
    utc.checked_add_signed(TimeDelta::nanoseconds(step.nanoseconds))
}
