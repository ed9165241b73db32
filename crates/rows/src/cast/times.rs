//! Casts between dates, timestamps, durations and their text.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::array::{
    Array, ArrayRef, AsArray as _, Date32Array, Int64Array, IntervalMonthDayNanoArray, StringArray,
    Time64NanosecondArray,
};
use arrow::compute::kernels::cast_utils::{Parser as _, string_to_datetime};
use arrow::datatypes::{
    ArrowNativeTypeOp as _, DataType, Date32Type, Int64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, IntervalUnit, Time64MicrosecondType, Time64NanosecondType, TimeUnit,
};
use arrow::error::ArrowError;
use chrono::Utc;

use super::{Zone, cast, datetime_text, interval_text, out_of_range, strict};

const NANOS_PER_SECOND: i64 = 1_000_000_000;
const NANOS_PER_DAY: i64 = 86_400 * NANOS_PER_SECOND;
/// 2000-01-01. PostgreSQL counts from there, so it rounds a tie away from there.
const POSTGRES_EPOCH_NANOS: i128 = 946_684_800_000_000_000;
/// The length of `2000-01-01`.
const DATE_BYTES: usize = 10;

/// Returns the length of a unit in nanoseconds.
#[must_use]
pub fn nanos_per(unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => NANOS_PER_SECOND,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1_000,
        TimeUnit::Nanosecond => 1,
    }
}

/// Returns the text of a timestamp up to its offset or time zone.
#[must_use]
pub fn without_offset(text: &str) -> &str {
    let time = text.get(DATE_BYTES + 1..).unwrap_or_default();
    let offset = time.trim_start_matches(|sign: char| sign.is_ascii_digit() || ":.".contains(sign));
    text.strip_suffix(offset).unwrap_or(text)
}

/// Takes the date as it is written, whatever time and offset follow.
pub(super) fn text_to_date(texts: &StringArray) -> Result<ArrayRef, ArrowError> {
    fn date(text: &str) -> &str {
        let has_time =
            text.len() > DATE_BYTES && string_to_datetime(&Utc, &with_seconds(text)).is_ok();
        text.get(..DATE_BYTES).filter(|_| has_time).unwrap_or(text)
    }
    let read = |text: &str| {
        let other = || datetime_text::parse(text).map(|it| Date32Type::from_naive_date(it.date));
        let invalid = || ArrowError::CastError(format!("'{text}' is not a valid date32"));
        Date32Type::parse(date(text)).or_else(other).ok_or_else(invalid)
    };
    let dates = texts.iter().map(|text| text.map(read).transpose());
    Ok(Arc::new(dates.collect::<Result<Date32Array, ArrowError>>()?))
}

/// Adds the seconds to a timestamp whose time has only hours and minutes.
fn with_seconds(text: &str) -> Cow<'_, str> {
    let local = without_offset(text);
    match (local.len() == "2000-01-01 00:00".len(), text.strip_prefix(local)) {
        (true, Some(offset)) => Cow::Owned(format!("{local}:00{offset}")),
        _ => Cow::Borrowed(text),
    }
}

/// Rounds to the unit. A timestamp without a zone ignores the offset that its text has.
pub(super) fn text_to_timestamp(
    texts: &StringArray,
    unit: TimeUnit,
    zone: &Option<Arc<str>>,
) -> Result<ArrayRef, ArrowError> {
    let to = DataType::Timestamp(unit, zone.clone());
    let local: Tz = zone.as_deref().unwrap_or("+00:00").parse()?;
    let iso = |text: &str| {
        let text = &*with_seconds(text);
        let mut read = string_to_datetime(&local, text)?;
        if zone.is_none() && without_offset(text) != text {
            read = string_to_datetime(&local, without_offset(text))?;
        }
        Ok::<_, ArrowError>(read.fixed_offset())
    };
    let other = |text: &str| {
        let written = datetime_text::parse(text)?;
        written.zone.filter(|_| zone.is_some()).unwrap_or(Zone::Named(local)).instant(written.local)
    };
    let read = |text: &str| {
        let suffix = text.rsplit(|it: char| !it.is_ascii_alphabetic()).next().unwrap_or_default();
        let read = match Zone::hides_other_zone(suffix).then(|| other(text)).flatten() {
            Some(read) => read,
            None => iso(text).or_else(|error| other(text).ok_or(error))?,
        };
        let nanos = i128::from(read.timestamp()) * i128::from(NANOS_PER_SECOND)
            + i128::from(read.timestamp_subsec_nanos());
        rounded(nanos, unit).ok_or_else(|| out_of_range(format!("'{text}'"), &to))
    };
    let counts = texts.iter().map(|text| text.map(read).transpose());
    strict(&counts.collect::<Result<Int64Array, ArrowError>>()?, &to)
}

/// Ignores a date and a zone. Arrow would take digits without colons for nanoseconds.
pub(super) fn text_to_time(texts: &StringArray) -> Result<ArrayRef, ArrowError> {
    let read = |text: &str| {
        let iso = text.contains(':').then(|| Time64NanosecondType::parse(text)).flatten();
        let other = || datetime_text::parse_time(text)?.num_nanoseconds();
        iso.or_else(|| other().filter(|it| *it < NANOS_PER_DAY))
            .ok_or_else(|| ArrowError::CastError(format!("'{text}' is not a valid time64(ns)")))
    };
    let times = texts.iter().map(|text| text.map(read).transpose());
    Ok(Arc::new(times.collect::<Result<Time64NanosecondArray, ArrowError>>()?))
}

/// Returns whether a cast is one between a time of day and an interval, which Arrow lacks.
#[must_use]
pub fn is_between_time_and_span(from: &DataType, to: &DataType) -> bool {
    use DataType::{Duration, Interval, Time32, Time64};
    [[from, to], [to, from]].iter().any(|pair| {
        matches!(pair, [Time32(_) | Time64(_), Duration(_) | Interval(IntervalUnit::MonthDayNano)])
    })
}

/// A time of day is the span since midnight. A span loses its months and its whole days.
pub(super) fn time_or_span(values: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    if let DataType::Time32(_) | DataType::Time64(_) = to {
        let spans = cast(values, &DataType::Interval(IntervalUnit::MonthDayNano))?;
        let time = |span: IntervalMonthDayNano| span.nanoseconds.rem_euclid(NANOS_PER_DAY);
        let spans = spans.as_primitive::<IntervalMonthDayNanoType>();
        return cast(&spans.unary::<_, Time64NanosecondType>(time), to);
    }
    let times = cast(values, &DataType::Time64(TimeUnit::Nanosecond))?;
    let span = |nanos| IntervalMonthDayNano::new(0, 0, nanos);
    cast(
        &times.as_primitive::<Time64NanosecondType>().unary::<_, IntervalMonthDayNanoType>(span),
        to,
    )
}

/// Rounds timestamps to a coarser unit, in their own zone.
pub(super) fn round_timestamp(
    values: &dyn Array,
    (from, unit): (TimeUnit, TimeUnit),
    zone: &Option<Arc<str>>,
) -> Result<ArrayRef, ArrowError> {
    let to = DataType::Timestamp(unit, zone.clone());
    let counts = strict(values, &DataType::Int64)?;
    let counts = counts.as_primitive::<Int64Type>().try_unary::<_, Int64Type, _>(|count| {
        let nanos = i128::from(count) * i128::from(nanos_per(from));
        rounded(nanos, unit).ok_or_else(|| out_of_range(count, &to))
    });
    strict(&counts?, &to)
}

fn rounded(nanos: i128, unit: TimeUnit) -> Option<i64> {
    let step = i128::from(nanos_per(unit));
    let half = if nanos < POSTGRES_EPOCH_NANOS { (step - 1) / 2 } else { step / 2 };
    i64::try_from((nanos + half).div_euclid(step)).ok()
}

/// Rounds times of day to microseconds. There is no 24:00:00 to round up to.
pub(super) fn round_time(values: &dyn Array) -> Result<ArrayRef, ArrowError> {
    let nanos = values.as_primitive::<Time64NanosecondType>();
    let micros = nanos.try_unary::<_, Time64MicrosecondType, _>(|nanos| {
        let half_up = nanos.saturating_add(500);
        let to = DataType::Time64(TimeUnit::Microsecond);
        match half_up < NANOS_PER_DAY {
            true => Ok(half_up / 1_000),
            false => Err(out_of_range("24:00:00", &to)),
        }
    });
    Ok(Arc::new(micros?))
}

/// Arrow multiplies without a check, and also what lies under a NULL.
pub(super) fn to_nanos(values: &dyn Array) -> Result<ArrayRef, ArrowError> {
    let micros = values.as_primitive::<Time64MicrosecondType>();
    Ok(Arc::new(
        micros.try_unary::<_, Time64NanosecondType, _>(|micros| micros.mul_checked(1_000))?,
    ))
}

/// Reads a number without a unit as seconds. Arrow's cast takes it for months.
pub(super) fn text_to_interval(texts: &StringArray) -> Result<ArrayRef, ArrowError> {
    let read = |text| {
        let invalid = || format!("invalid input syntax for type interval: {text:?}");
        interval_text::parse(text).ok_or_else(|| ArrowError::ParseError(invalid()))
    };
    let intervals = texts.iter().map(|text| text.map(read).transpose());
    Ok(Arc::new(intervals.collect::<Result<IntervalMonthDayNanoArray, ArrowError>>()?))
}

/// Splits durations into days and a time, as PostgreSQL gives a difference of timestamps.
pub(super) fn to_interval(values: &dyn Array, unit: TimeUnit) -> Result<ArrayRef, ArrowError> {
    let per_day = NANOS_PER_DAY / nanos_per(unit);
    let counts = strict(values, &DataType::Int64)?;
    let intervals = counts.as_primitive::<Int64Type>().try_unary(|count| {
        let days = i32::try_from(count / per_day).map_err(|_too_many| {
            out_of_range(count, &DataType::Interval(IntervalUnit::MonthDayNano))
        })?;
        Ok::<_, ArrowError>(IntervalMonthDayNano::new(0, days, count % per_day * nanos_per(unit)))
    });
    let intervals: IntervalMonthDayNanoArray = intervals?;
    Ok(Arc::new(intervals))
}

/// Counts a day as 24 hours. Refuses months, and digits beyond the unit.
pub(super) fn to_duration(values: &dyn Array, unit: TimeUnit) -> Result<ArrayRef, ArrowError> {
    let (to, per) = (DataType::Duration(unit), i128::from(nanos_per(unit)));
    let counts = values.as_primitive::<IntervalMonthDayNanoType>().try_unary(|it| {
        let nanos = i128::from(it.days) * i128::from(NANOS_PER_DAY) + i128::from(it.nanoseconds);
        let count = i64::try_from(nanos / per).ok().filter(|_| it.months == 0 && nanos % per == 0);
        count.ok_or_else(|| {
            let why = "cannot store an interval with months or years, which have no fixed length, \
                       or with more digits than its column; use days, or a number of months";
            ArrowError::CastError(why.to_owned())
        })
    });
    let counts: Int64Array = counts?;
    strict(&counts, &to)
}
