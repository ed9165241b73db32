//! Dates and timestamps that are not written in ISO 8601.
//!
//! A year of two digits needs a given order, because any of the three numbers could be the year.

use chrono::{Month, NaiveDate, NaiveTime, TimeDelta};

use crate::DateOrder;
use crate::workbook::DateSystem;

/// Returns whether a date starts with two numbers that could each be the day or the month.
pub(super) fn has_order(text: &str) -> bool {
    text.split_once(['/', '-']).is_some_and(|(first, rest)| {
        number(first, 1..=2).is_some() && rest.starts_with(|it: char| it.is_ascii_digit())
    })
}

/// Rewrites a date, with an optional time, in ISO 8601. With points, the day is first unless the
/// user has `given` the order.
pub(crate) fn iso_date(text: &str, order: DateOrder, given: Option<DateOrder>) -> Option<String> {
    let (date, time) = match text.find(':') {
        Some(colon) => text.split_at(text.get(..colon)?.rfind([' ', 'T'])?),
        None => (text, ""),
    };
    let parts = date.split(['/', '-', '.', ' ', ',']).filter(|part| !part.is_empty());
    let [first, second, third] = parts.take(4).collect::<Vec<_>>()[..] else { return None };
    let name = |text: &str| text.parse::<Month>().ok().map(|month| month.number_from_month());
    let small = |text| number(text, 1..=2);
    let (year, month, day) = match (name(first), name(second)) {
        (Some(month), _) => (third, month, small(second)?),
        (_, Some(month)) if first.len() == 4 => (first, month, small(third)?),
        (_, Some(month)) => (third, month, small(first)?),
        _ => {
            // Numbers have the same single separator twice, so `1, 2, 2024` is no date.
            let between =
                date.get(first.len()..)?.chars().next().filter(|it| "/-.".contains(*it))?;
            if date.trim_end_matches(',') != format!("{first}{between}{second}{between}{third}") {
                return None;
            }
            match (first.len(), order) {
                (4, _) => (first, small(second)?, small(third)?),
                (_, DateOrder::MonthFirst) if between != '.' || given.is_some() => {
                    (third, small(first)?, small(second)?)
                }
                _ => (third, small(second)?, small(first)?),
            }
        }
    };
    // From 1970 to 2069, as in SQL.
    let is_version = date.contains('.') && (first.len() < 2 || second.len() < 2);
    let short = || {
        number(year, 2..=2)
            .filter(|_| given.is_some() && !is_version)
            .map(|it| 1970 + (it + 30) % 100)
    };
    let year = number(year, 4..=4).or_else(short)?;
    let date = NaiveDate::from_ymd_opt(year.try_into().ok()?, month, day)?;
    match time.get(1..) {
        Some(time) => Some(format!("{date}T{}", iso_time(time)?)),
        None => Some(date.to_string()),
    }
}

/// Rewrites a spreadsheet's count of days, such as `45356.5`, in ISO 8601. It must have five digits
/// (1927 to 2173), because a shorter number may be a year and a longer one a Unix time.
pub(crate) fn serial_date(text: &str, system: DateSystem) -> Option<String> {
    let (days, fraction) = text.split_once(['.', ',']).unwrap_or((text, "0"));
    let days = number(days, 5..=5).filter(|days| 10_000 <= *days)?;
    if 20 < fraction.len() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let scale = 10_i128.pow(fraction.len().try_into().ok()?);
    let seconds = fraction.parse::<i128>().ok()? * 86_400;
    let rounded = |value: i128| (value + scale / 2) / scale;
    // A whole second, if that would be printed with the same digits.
    let is_whole = (rounded(seconds) * scale - seconds).abs() <= 86_400 / 2;
    let ms = if is_whole { rounded(seconds) * 1_000 } else { rounded(seconds * 1_000) };
    let epoch = match system {
        DateSystem::From1900 => NaiveDate::from_ymd_opt(1899, 12, 30),
        DateSystem::From1904 => NaiveDate::from_ymd_opt(1904, 1, 1),
    };
    let since = TimeDelta::days(days.into()) + TimeDelta::milliseconds(ms.try_into().ok()?);
    Some((epoch?.and_time(NaiveTime::MIN) + since).to_string())
}

/// Completes `9:05`, and replaces `PM` and `UTC`. A fraction and an offset stay as they are.
fn iso_time(text: &str) -> Option<String> {
    let end = text.find(|it: char| !it.is_ascii_digit() && it != ':' && it != '.');
    let (clock, rest) = text.split_at(end.unwrap_or(text.len()));
    let (hour, minutes) = clock.split_once(':')?;
    let (hour, rest) = (number(hour, 1..=2)?, rest.trim_start().to_ascii_uppercase());
    let (hour, zone) = match rest.split_at_checked(2) {
        Some(("AM" | "PM", _)) if !(1..=12).contains(&hour) => return None,
        Some(("AM", zone)) => (hour % 12, zone.trim_start()),
        Some(("PM", zone)) => (hour % 12 + 12, zone.trim_start()),
        _ => (hour, rest.as_str()),
    };
    let zone = match zone {
        "UTC" | "GMT" | "Z" => "Z",
        _ if zone.is_empty() || zone.starts_with(['+', '-']) => zone,
        _ => return None,
    };
    let seconds = if minutes.contains(':') { "" } else { ":00" };
    Some(format!("{hour:02}:{minutes}{seconds}{zone}"))
}

fn number(text: &str, digits: std::ops::RangeInclusive<usize>) -> Option<u32> {
    let is_valid = digits.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_valid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_become_iso() {
        for text in [
            "2024/3/5",
            "3/5/2024",
            "03-05-2024",
            "5.3.2024",
            "Mar 5 2024",
            "March 5, 2024",
            "05-MAR-2024",
        ] {
            let iso = |text: &str| iso_date(text, DateOrder::MonthFirst, None).expect(text);
            assert_eq!(iso(text), "2024-03-05");
            assert_eq!(iso(&format!("{text} 12:07 AM")), "2024-03-05T00:07:00");
            assert_eq!(iso(&format!("{text}, 9:07:01.5 UTC")), "2024-03-05T09:07:01.5Z");
        }
        for text in ["3/5/24", "2/30/2024", "1, 2, 2024", "1.2.3", "3/5/2024 13:00 PM", "é:é"] {
            assert_eq!(iso_date(text, DateOrder::MonthFirst, None), None, "{text}");
        }
    }
}
