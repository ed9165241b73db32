//! Dates, times and timestamps parsed from text.
//!
//! Arrow's parsers read the fields. They also truncate fractions, drop offsets, move leap seconds
//! and read a bare number as a time, so each of those is checked here.

use alluvium_rows::cast::{nanos_per, without_offset};
use arrow::array::timezone::Tz;
use arrow::compute::kernels::cast_utils::{
    Parser as _, string_to_datetime, string_to_time_nanoseconds,
};
use arrow::datatypes::{Date32Type, TimeUnit};

use crate::iso_time::IsoTime;
use crate::text::Fault;

pub(crate) const NANOS_PER_SECOND: i128 = 1_000_000_000;
pub(crate) const NANOS_PER_DAY: i128 = 86_400 * NANOS_PER_SECOND;
/// The Gregorian calendar repeats every 400 years.
const DAYS_PER_CYCLE: i128 = 146_097;

/// Returns the time zone with this name, if it is known.
pub(crate) fn zone(name: &str) -> Option<Tz> {
    if name == "UTC" { "+00:00" } else { name }.parse().ok()
}

pub(crate) fn utc() -> Tz {
    zone("UTC").expect("an offset of zero is a time zone")
}

/// Returns days since 1970. A time of day may follow the date if it is midnight.
pub(crate) fn parse_date(text: &str, utc: &Tz) -> Result<i32, Fault> {
    if let Some(IsoTime { days, unit: None, .. }) = IsoTime::parse(text) {
        return Ok(days);
    }
    if !text.contains(['T', 't', ' ']) {
        return Date32Type::parse(text).ok_or(Fault::Invalid);
    }
    let nanos = local_nanos(text, utc)?;
    match nanos % NANOS_PER_DAY {
        0 => i32::try_from(nanos / NANOS_PER_DAY).map_err(|_range| Fault::Inexact),
        _ => Err(Fault::Inexact),
    }
}

/// Returns microseconds since midnight.
pub(crate) fn parse_time(text: &str) -> Result<i64, Fault> {
    let nanos = string_to_time_nanoseconds(text).map_err(|_invalid| Fault::Invalid)?;
    let is_leap_second = text.split(':').nth(2).is_some_and(|seconds| seconds.starts_with("60"));
    if is_leap_second || 6 < fraction(text).trim_end_matches('0').len() {
        return Err(Fault::Inexact);
    }
    Ok(nanos / 1_000)
}

/// Parses a timestamp with a time zone. Text without an offset is a local time of `zone`.
pub(crate) fn parse_instant(text: &str, unit: TimeUnit, zone: &Tz) -> Result<i64, Fault> {
    match IsoTime::parse(text).filter(|it| it.offset.is_some()).and_then(|it| it.in_unit(unit)) {
        Some(value) => Ok(value),
        None => in_unit(instant_nanos(text, zone)?, unit).ok_or(Fault::Inexact),
    }
}

/// Parses a timestamp without a time zone.
pub(crate) fn parse_local(text: &str, unit: TimeUnit, utc: &Tz) -> Result<i64, Fault> {
    match IsoTime::parse(text).filter(|it| it.offset.is_none()).and_then(|it| it.in_unit(unit)) {
        Some(value) => Ok(value),
        None => in_unit(local_nanos(text, utc)?, unit).ok_or(Fault::Inexact),
    }
}

/// Converts nanoseconds to a unit, if it holds them exactly.
pub(crate) fn in_unit(nanos: i128, unit: TimeUnit) -> Option<i64> {
    let step = i128::from(nanos_per(unit));
    i64::try_from(nanos / step).ok().filter(|_| nanos % step == 0)
}

/// Returns the digits after the point.
pub(crate) fn fraction(text: &str) -> &str {
    let (_, rest) = text.split_once('.').unwrap_or_default();
    rest.split(|next: char| !next.is_ascii_digit()).next().unwrap_or_default()
}

/// Accepts an offset only if it is zero, where applying it and ignoring it give the same value.
fn local_nanos(text: &str, utc: &Tz) -> Result<i128, Fault> {
    let (text, shift) = with_short_year(text)?;
    let (nanos, local) = (instant_nanos(&text, utc)?, without_offset(&text));
    if local != text && instant_nanos(local, utc)? != nanos {
        return Err(Fault::Offset);
    }
    Ok(nanos + shift)
}

fn instant_nanos(text: &str, zone: &Tz) -> Result<i128, Fault> {
    let (text, shift) = with_short_year(text)?;
    let time = string_to_datetime(zone, &text).map_err(|_invalid| Fault::Invalid)?;
    let nanos = i128::from(time.timestamp_subsec_nanos());
    let is_leap_second = NANOS_PER_SECOND <= nanos;
    if is_leap_second || 9 < fraction(&text).trim_end_matches('0').len() {
        return Err(Fault::Inexact);
    }
    Ok(i128::from(time.timestamp()) * NANOS_PER_SECOND + nanos + shift)
}

/// Replaces a signed year, as in `+10000-01-01T00:00:00`, which Arrow writes but cannot read, with
/// a four-digit year that has the same calendar. Also returns the difference in nanoseconds.
fn with_short_year(text: &str) -> Result<(std::borrow::Cow<'_, str>, i128), Fault> {
    let Some(unsigned) = text.strip_prefix(['+', '-']) else { return Ok((text.into(), 0)) };
    let (digits, rest) = unsigned.split_once('-').ok_or(Fault::Invalid)?;
    if !(4..=6).contains(&digits.len()) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Fault::Invalid);
    }
    let year: i128 = digits.parse().map_err(|_invalid| Fault::Invalid)?;
    let (year, base) = if text.starts_with('-') { (-year, 400) } else { (year, 2_400) };
    let short = base + year.rem_euclid(400);
    let shift = (year - short) / 400 * DAYS_PER_CYCLE * NANOS_PER_DAY;
    Ok((format!("{short:04}-{rest}").into(), shift))
}

#[cfg(test)]
mod tests {
    use alluvium_stdx::Prng;

    use super::*;

    #[test]
    fn the_fast_parser_agrees_with_the_general_one() {
        let parts: [&[&str]; 7] = [
            &["0000", "1677", "1969", "2024", "2100", "2262", "9999", "20x4"],
            &["-01-01", "-02-29", "-09-21", "-12-31", "-04-31", "-13-01", "-00-10"],
            &[" ", "T", "_"],
            &["00:00", "23:59", "24:00", "07:60"],
            &[":00", ":59", ":60", ":/1"],
            &["", "", ".", ".5", ".120", ".000001", ".123456789", ".1234567891"],
            &["", "", "Z", "+00", "-03", "+05:30", "-23:59", "+24:00", "+05:60", " 05"],
        ];
        let (mut prng, mut parsed) = (Prng::from_seed(5), 0);
        for _ in 0..20_000 {
            let count = if prng.below(10) == 0 { 2 } else { parts.len() };
            let text: String =
                parts[..count].iter().map(|it| *prng.pick(it).expect("a part")).collect();
            let Some(time) = IsoTime::parse(&text) else { continue };
            let nanos = instant_nanos(&text, &utc()).expect(&text);
            for unit in [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Nanosecond] {
                assert_eq!(time.in_unit(unit), in_unit(nanos, unit), "{text}");
            }
            parsed += 1;
        }
        assert!(1_000 < parsed, "{parsed}");
    }
}
