//! Durations parsed from text: ISO 8601 (`P1DT2H`), a clock (`-26:00:00.5`), and the form of pandas
//! and Python (`1 days 02:00:00`). Months and years are refused, because their length varies.

use arrow::datatypes::TimeUnit;

use crate::numbers::parse_decimal;
use crate::text::Fault;
use crate::times::in_unit;

pub(crate) fn parse_duration(text: &str, unit: TimeUnit) -> Result<i64, Fault> {
    let nanos = match text.split_once('P') {
        Some(("", parts)) => iso(parts)?,
        Some(("-", parts)) => -iso(parts)?,
        _ => match text.split_once(" day") {
            Some((days, rest)) => {
                let rest = rest.trim_start_matches(['s', ',', ' ', '+']);
                86_400 * amount(days)? + if rest.is_empty() { 0 } else { clock(rest)? }
            }
            None => clock(text)?,
        },
    };
    in_unit(nanos, unit).ok_or(Fault::Inexact)
}

/// Returns a number in billionths.
fn amount(text: &str) -> Result<i128, Fault> {
    parse_decimal(text, 28, 9)
}

fn iso(text: &str) -> Result<i128, Fault> {
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let date = (date, &[('W', 604_800), ('D', 86_400)][..]);
    let time = (time, &[('H', 3_600), ('M', 60), ('S', 1)][..]);
    let mut nanos = None;
    for (mut rest, units) in [date, time] {
        for (letter, seconds) in units {
            if let Some((number, after)) = rest.split_once(*letter) {
                (nanos, rest) = (Some(nanos.unwrap_or(0) + amount(number)? * seconds), after);
            }
        }
        if !rest.is_empty() {
            return Err(Fault::Invalid);
        }
    }
    nanos.ok_or(Fault::Invalid)
}

fn clock(text: &str) -> Result<i128, Fault> {
    let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
    let is_plain = digits.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte));
    match digits.split(':').collect::<Vec<_>>()[..] {
        [hours, minutes, seconds] if is_plain => {
            Ok(sign * (3_600 * amount(hours)? + 60 * amount(minutes)? + amount(seconds)?))
        }
        _ => Err(Fault::Invalid),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_gives_the_same_length() {
        let parsed = |text| parse_duration(text, TimeUnit::Millisecond);
        for text in ["PT93600.5S", "P1DT2H0.5S", "26:00:00.5", "1 days 02:00:00.500"] {
            assert_eq!(parsed(text), Ok(93_600_500), "{text}");
        }
        for text in ["-PT1H", "PT-1H", "-01:00:00", "-1 days +23:00:00", "-1 day, 23:00:00"] {
            assert_eq!(parsed(text), Ok(-3_600_000), "{text}");
        }
        for text in ["P1M", "P1Y2D", "P", "5", "1:2", "1:-2:3", "é days"] {
            assert_eq!(parsed(text), Err(Fault::Invalid), "{text}");
        }
        assert_eq!(parsed("PT0.0001S"), Err(Fault::Inexact));
    }
}
