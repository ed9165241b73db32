//! Functions of dates, times and timestamps.

use alluvium_rows::cast::Zone;
use arrow::datatypes::IntervalMonthDayNano as Interval;
use bigdecimal::ToPrimitive as _;
use chrono::{Datelike as _, Months, NaiveDate, NaiveDateTime, TimeDelta};

use super::Scalars;
use crate::call::Call;
use crate::error::{Error, Result, datetime_overflow, invalid_parameter};
use crate::value::{DAY, HOUR, MINUTE, SECOND, Value, time_of_day};

/// The Julian day before 0001-01-01.
pub(super) const JULIAN_OFFSET: i32 = 1_721_425;

pub(super) const FUNCTIONS: Scalars = &[
    ("make_time(int, int, float8) time", |call| {
        clock(call).filter(|nanos| *nanos < DAY).map(Value::Time).ok_or_else(datetime_overflow)
    }),
    ("make_timestamp(int, int, int, int, int, float8) timestamp", |call| {
        make(call).map(Value::Timestamp).ok_or_else(datetime_overflow)
    }),
    ("make_timestamptz(int, int, int, int, int, float8, text = UTC) timestamptz", |call| {
        let zone = Zone::of_offset(call[6].text()).map_or_else(|| zone(call, 6), Ok)?;
        instant(zone, make(call).ok_or_else(datetime_overflow)?)
    }),
    ("timezone(text, timestamptz) timestamp", to_local),
    ("timezone(text, date) timestamp", to_local),
    ("timezone(text, timestamp) timestamptz", |call| instant(zone(call, 0)?, call[1].local())),
    // No type here has an infinite value.
    ("isfinite(timestamptz) boolean", |_| Ok(true.into())),
    ("isfinite(interval) boolean", |_| Ok(true.into())),
    ("date_part(text, timestamp) float8", part),
    ("date_part(text, timestamptz) float8", part),
    ("date_part(text, interval) float8", interval_part),
    ("date_trunc(text, timestamp) timestamp", |call| {
        truncated(call[0].text(), call[1].local()).map(Value::Timestamp)
    }),
    ("date_trunc(text, timestamptz, text = UTC) timestamptz", truncate_in_zone),
    ("date_trunc(text, interval) interval", truncate_interval),
    // `OVERLAPS`.
    ("overlaps(timestamptz?, timestamptz?, timestamptz?, timestamptz?) boolean", overlaps),
    ("overlaps(timestamptz?, interval?, timestamptz?, interval?) boolean", overlaps),
    ("overlaps(timestamptz?, timestamptz?, timestamptz?, interval?) boolean", overlaps),
    ("overlaps(timestamptz?, interval?, timestamptz?, timestamptz?) boolean", overlaps),
    ("overlaps(time?, time?, time?, time?) boolean", overlaps),
];

#[derive(Clone, Copy)]
enum Unit {
    /// Up to an hour.
    Nanos(i64),
    Day,
    Week,
    Months(i32),
}

fn unit(name: &str) -> Result<Unit> {
    Ok(match name.to_ascii_lowercase().trim_end_matches('s') {
        "microsecond" => Unit::Nanos(1_000),
        "millisecond" => Unit::Nanos(1_000_000),
        "second" => Unit::Nanos(SECOND),
        "minute" => Unit::Nanos(MINUTE),
        "hour" => Unit::Nanos(HOUR),
        "day" => Unit::Day,
        "week" => Unit::Week,
        "month" => Unit::Months(1),
        "quarter" => Unit::Months(3),
        "year" => Unit::Months(12),
        "decade" => Unit::Months(120),
        "century" | "centurie" => Unit::Months(1_200),
        "millennium" | "millennia" => Unit::Months(12_000),
        _ => return Err(unknown_unit(name)),
    })
}

fn unknown_unit(name: &str) -> Error {
    invalid_parameter(format!("unit {name:?} is not supported for this type"))
}

/// After a colon, the name is that of a session's zone: an IANA name, or an offset east of Greenwich.
pub(super) fn zone(call: &Call<'_>, nth: usize) -> Result<Zone> {
    let name = call[nth].text();
    let unknown = || format!("unknown time zone {name:?}; use a name such as Europe/Berlin");
    let read = || match name.strip_prefix(':') {
        Some(own) => own.parse().ok().map(Zone::Named),
        None => Zone::named(name).or_else(|| Zone::of_posix(name)),
    };
    Ok(*call.cached([name, ""], || read().ok_or_else(|| invalid_parameter(unknown())))?)
}

pub(super) fn instant(zone: Zone, local: NaiveDateTime) -> Result<Value<'static>> {
    zone.instant(local).map(Value::Timestamptz).ok_or_else(datetime_overflow)
}

fn local(zone: Zone, utc: NaiveDateTime) -> Result<NaiveDateTime> {
    utc.checked_add_offset(zone.offset_at(utc)).ok_or_else(datetime_overflow)
}

fn to_local<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    local(zone(call, 0)?, call[1].utc()).map(Value::Timestamp)
}

/// Returns the nanoseconds of hours, minutes and seconds, up to `24:00:00`.
fn clock(parts: &[Value<'_>]) -> Option<i64> {
    let within = |value: i64, last| (0..=last).contains(&value).then_some(value);
    let micros = within((parts[2].double() * 1e6).round_ties_even().to_i64()?, 60_000_000)?;
    let (hour, minute) = (within(parts[0].integer(), 24)?, within(parts[1].integer(), 59)?);
    within(hour * HOUR + minute * MINUTE + micros * 1_000, DAY)
}

/// The year -1 is 1 BC.
fn make(call: &Call<'_>) -> Option<NaiveDateTime> {
    let year = call[0].integer().to_i32().filter(|year| *year != 0)?;
    let (month, day) = (call[1].integer().to_u32()?, call[2].integer().to_u32()?);
    let date = NaiveDate::from_ymd_opt(year + i32::from(year < 0), month, day)?;
    NaiveDateTime::from(date).checked_add_signed(TimeDelta::nanoseconds(clock(&call[3..])?))
}

/// Returns the number of a century or millennium. The first begins with the year 1, and none is 0.
pub(super) fn era(year: i32, length: i32) -> i32 {
    (year - 1).div_euclid(length) + i32::from(0 < year)
}

/// Seconds and smaller units include the whole seconds and their fraction.
fn clock_part(nanos: i64, unit: i64) -> f64 {
    match unit {
        HOUR => (nanos / HOUR) as f64,
        MINUTE => (nanos / MINUTE % 60) as f64,
        _ => (nanos % MINUTE) as f64 / unit as f64,
    }
}

fn part<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (time, utc) = (call[1].local(), call[1].utc().and_utc());
    let (year, nanos) = (time.year(), time_of_day(time));
    Ok(Value::Double(match (call[0].text().to_ascii_lowercase().as_str(), &call[1]) {
        // One division, so that the result is the double that is nearest to the decimal.
        ("epoch", _) => utc.timestamp_micros() as f64 / 1e6 + (nanos % 1_000) as f64 / 1e9,
        ("dow", _) => time.weekday().num_days_from_sunday().into(),
        ("isodow", _) => time.weekday().number_from_monday().into(),
        ("doy", _) => time.ordinal().into(),
        ("isoyear", _) => time.iso_week().year().into(),
        ("julian", _) => {
            f64::from(time.num_days_from_ce() + JULIAN_OFFSET) + nanos as f64 / DAY as f64
        }
        ("timezone", Value::Timestamptz(it)) => it.offset().local_minus_utc().into(),
        ("timezone_hour", Value::Timestamptz(it)) => (it.offset().local_minus_utc() / 3_600).into(),
        ("timezone_minute", Value::Timestamptz(it)) => {
            (it.offset().local_minus_utc() / 60 % 60).into()
        }
        (name, _) => match unit(name)? {
            Unit::Nanos(unit) => clock_part(nanos, unit),
            Unit::Day => time.day().into(),
            Unit::Week => time.iso_week().week().into(),
            Unit::Months(count @ ..12) => (time.month0().cast_signed() / count + 1).into(),
            Unit::Months(count @ ..1_200) => year.div_euclid(count / 12).into(),
            Unit::Months(count) => era(year, count / 12).into(),
        },
    }))
}

fn interval_part<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (name, Interval { months, days, nanoseconds }) = (call[0].text(), call[1].interval());
    if name.eq_ignore_ascii_case("epoch") {
        let days = f64::from(months / 12) * 365.25 + f64::from(months % 12 * 30) + f64::from(days);
        return Ok(Value::Double(days * 86_400.0 + nanoseconds as f64 / 1e9));
    }
    Ok(Value::Double(match unit(name)? {
        Unit::Nanos(unit) => clock_part(nanoseconds, unit),
        _ if matches!(call[1], Value::Time(_)) => return Err(unknown_unit(name)),
        Unit::Day => days.into(),
        Unit::Week => (days / 7).into(),
        Unit::Months(1) => (months % 12).into(),
        Unit::Months(3) => (months % 12 / 3 + 1).into(),
        Unit::Months(count) => (months / count).into(),
    }))
}

fn truncated(name: &str, time: NaiveDateTime) -> Result<NaiveDateTime> {
    let date = match unit(name)? {
        Unit::Nanos(unit) => return Ok(time - TimeDelta::nanoseconds(time_of_day(time) % unit)),
        Unit::Day => Some(time.date()),
        Unit::Week => time.date().week(chrono::Weekday::Mon).checked_first_day(),
        Unit::Months(count) => {
            let months = time.year() * 12 + time.month0().cast_signed();
            let first = months - (months - if count < 1_200 { 0 } else { 12 }).rem_euclid(count);
            NaiveDate::from_ymd_opt(
                first.div_euclid(12),
                first.rem_euclid(12).unsigned_abs() + 1,
                1,
            )
        }
    };
    Ok(date.ok_or_else(datetime_overflow)?.into())
}

/// Within a day, the offset stays: a repeated hour is truncated to its own start.
fn truncate_in_zone<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (name, utc, zone) = (call[0].text(), call[1].utc(), zone(call, 2)?);
    let start = truncated(name, local(zone, utc)?)?;
    let is_short = matches!(unit(name)?, Unit::Nanos(_));
    instant(if is_short { Zone::Fixed(zone.offset_at(utc)) } else { zone }, start)
}

fn truncate_interval<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let Interval { months, days, nanoseconds } = call[1].interval();
    Ok(Value::Interval(match unit(call[0].text())? {
        Unit::Nanos(unit) => Interval::new(months, days, nanoseconds / unit * unit),
        Unit::Day => Interval::new(months, days, 0),
        Unit::Week => return Err(unknown_unit("week")),
        Unit::Months(count) => Interval::new(months / count * count, 0, 0),
    }))
}

fn plus(time: NaiveDateTime, interval: Interval) -> Option<NaiveDateTime> {
    let months = Months::new(interval.months.unsigned_abs());
    let time = match interval.months < 0 {
        true => time.checked_sub_months(months),
        false => time.checked_add_months(months),
    };
    let rest = TimeDelta::days(interval.days.into()) + TimeDelta::nanoseconds(interval.nanoseconds);
    time?.checked_add_signed(rest)
}

/// Returns the ends of a period in their order. If only one is known, it is the start.
fn period<'a>(start: &Value<'a>, end: &Value<'a>) -> Result<[Value<'a>; 2]> {
    let end = match (start, end) {
        (Value::Null, Value::Interval(_) | Value::Time(_)) => Value::Null,
        (Value::Timestamptz(_), Value::Interval(_) | Value::Time(_)) => {
            Value::Timestamp(plus(start.utc(), end.interval()).ok_or_else(datetime_overflow)?)
        }
        _ => end.clone(),
    };
    let mut ends = [start.clone(), end];
    ends.sort_by(Value::compare);
    Ok(ends)
}

fn overlaps<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let mut periods = [period(&call[0], &call[1])?, period(&call[2], &call[3])?];
    periods.sort_by(|one, other| one[0].compare(&other[0]));
    let [[start, end], [later_start, later_end]] = periods;
    let start_together = start.compare(&later_start).is_eq();
    Ok(match end.non_null().map(|end| later_start.compare(end).is_lt()) {
        Some(true) if !start_together => true.into(),
        Some(_) if !later_end.is_null() => start_together.into(),
        _ => Value::Null,
    })
}
