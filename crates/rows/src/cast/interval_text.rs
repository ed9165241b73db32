//! The input formats of intervals: with units, of the SQL standard, and of ISO 8601.

use arrow::datatypes::IntervalMonthDayNano;

const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;
/// Amounts are fixed-point numbers with 15 decimal places.
const ONE: i128 = 10_i128.pow(15);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Unit {
    Years(i128),
    Month,
    Days(i128),
    Nanos(i128),
}

const HOURS: Unit = Unit::Nanos(3_600 * SECOND);
const MINUTES: Unit = Unit::Nanos(60 * SECOND);
const SECONDS: Unit = Unit::Nanos(SECOND);

fn unit(name: &str) -> Option<Unit> {
    Some(match name.strip_suffix('s').filter(|it| 1 < it.len()).unwrap_or(name) {
        "millennium" | "millennia" | "mil" => Unit::Years(1_000),
        "century" | "centurie" | "cent" | "c" => Unit::Years(100),
        "decade" | "dec" => Unit::Years(10),
        "year" | "yr" | "y" => Unit::Years(1),
        "month" | "mon" => Unit::Month,
        "week" | "w" => Unit::Days(7),
        "day" | "d" => Unit::Days(1),
        "hour" | "hr" | "h" => HOURS,
        "minute" | "min" | "m" => MINUTES,
        "second" | "sec" | "s" => SECONDS,
        "millisecond" | "msecond" | "msec" | "ms" => Unit::Nanos(1_000_000),
        "microsecond" | "usecond" | "usec" | "us" => Unit::Nanos(1_000),
        "nanosecond" => Unit::Nanos(1),
        _ => return None,
    })
}

#[derive(Default)]
struct Sum {
    months: i128,
    days: i128,
    nanos: i128,
    /// Each unit may be written once.
    seen: Vec<Unit>,
}

/// Reads an interval. A number without a unit is seconds.
#[must_use]
pub fn parse(text: &str) -> Option<IntervalMonthDayNano> {
    let (mut sum, mut sign) = (Sum::default(), 1);
    if let Some(period) = text.strip_prefix('P') {
        sum.add_period(period)?;
    } else {
        let text = text.trim().trim_start_matches('@').to_ascii_lowercase();
        sign = if text.ends_with(" ago") { -1 } else { 1 };
        sum.add_fields(text.strip_suffix(" ago").unwrap_or(&text))?;
    }
    sum.seen.first()?;
    Some(IntervalMonthDayNano::new(
        (sign * sum.months).try_into().ok()?,
        (sign * sum.days).try_into().ok()?,
        (sign * sum.nanos).try_into().ok()?,
    ))
}

/// Removes the characters that match from the start of a text, and returns them.
fn take<'a>(text: &mut &'a str, matches: impl Fn(char) -> bool) -> &'a str {
    let (taken, rest) = text.split_at(text.find(|it| !matches(it)).unwrap_or(text.len()));
    *text = rest;
    taken
}

fn take_sign(text: &mut &str) -> Option<i128> {
    match take(text, |it| it.is_ascii_whitespace() || "+-".contains(it)).trim() {
        "" | "+" => Some(1),
        "-" => Some(-1),
        _ => None,
    }
}

/// Reads a number without a sign.
fn amount(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let mut digits = whole.bytes().chain(fraction.bytes()).peekable();
    let is_number = digits.peek().is_some() && digits.all(|it| it.is_ascii_digit());
    format!("{whole}{fraction:0<15.15}").parse().ok().filter(|_| is_number && whole.len() < 20)
}

/// Rounds a fixed-point number, half to even.
fn rounded(amount: i128) -> i128 {
    let (whole, twice) = (amount / ONE, 2 * (amount % ONE).abs());
    whole + amount.signum() * i128::from(ONE < twice || (ONE == twice && whole % 2 != 0))
}

impl Sum {
    /// The fraction of a year becomes whole months, that of a month days, and that of a day time.
    fn add(&mut self, amount: i128, unit: Unit) -> Option<()> {
        (!self.seen.contains(&unit)).then(|| self.seen.push(unit))?;
        let mut days = 0;
        match unit {
            Unit::Years(count) => self.months += rounded(amount.checked_mul(count * 12)?),
            Unit::Month => (self.months, days) = (self.months + amount / ONE, amount % ONE * 30),
            Unit::Days(count) => days = amount * count,
            Unit::Nanos(count) => self.nanos += rounded(amount.checked_mul(count)?),
        }
        self.days += days / ONE;
        self.nanos += rounded(days % ONE * DAY);
        Some(())
    }

    /// Adds `h:m:s` or `h:m`. Two parts with a fraction are minutes and seconds.
    fn add_clock(&mut self, sign: i128, clock: &str) -> Option<()> {
        let skipped = usize::from(clock.split(':').count() == 2 && clock.contains('.'));
        let mut parts = clock.splitn(3, ':').zip(&[HOURS, MINUTES, SECONDS][skipped..]);
        parts.try_for_each(|(part, unit)| self.add(sign * amount(part)?, *unit))
    }

    /// Adds `y-m` or `y-m-d`.
    fn add_date(&mut self, sign: i128, date: &str) -> Option<()> {
        let mut parts = date.splitn(3, '-').zip([Unit::Years(1), Unit::Month, Unit::Days(1)]);
        parts.try_for_each(|(part, unit)| self.add(sign * amount(part)?, unit))
    }

    fn add_fields(&mut self, mut text: &str) -> Option<()> {
        let is_gap = |it: char| it.is_ascii_whitespace() || it == ',';
        while !text.is_empty() {
            let sign = take_sign(&mut text)?;
            let number = take(&mut text, |it| it.is_ascii_digit() || ".:-".contains(it));
            take(&mut text, is_gap);
            let name = take(&mut text, |it| it.is_ascii_alphabetic());
            take(&mut text, is_gap);
            match (name, number.split_once('-')) {
                ("", _) if number.contains(':') => self.add_clock(sign, number),
                ("", Some((_, months))) if amount(months)? < 12 * ONE => {
                    self.add_date(sign, number)
                }
                ("", _) if text.is_empty() => self.add(sign * amount(number)?, SECONDS),
                ("", _) if text.split(' ').next()?.contains(':') => {
                    self.add(sign * amount(number)?, Unit::Days(1))
                }
                _ => self.add(sign * amount(number)?, unit(name)?),
            }?;
        }
        Some(())
    }

    /// Adds what follows the `P` of ISO 8601.
    fn add_period(&mut self, text: &str) -> Option<()> {
        let (date, time) = text.split_once('T').unwrap_or((text, ""));
        let units =
            [("Y", Unit::Years(1)), ("M", Unit::Month), ("W", Unit::Days(7)), ("D", Unit::Days(1))];
        match date.contains('-') && !date.contains(char::is_alphabetic) {
            true => self.add_date(1, date)?,
            false => self.add_designated(date, &units)?,
        }
        match time.matches(':').count() {
            2 => self.add_clock(1, time),
            _ => self.add_designated(time, &[("H", HOURS), ("M", MINUTES), ("S", SECONDS)]),
        }
    }

    fn add_designated(&mut self, mut text: &str, units: &[(&str, Unit)]) -> Option<()> {
        while !text.is_empty() {
            let count = take_sign(&mut text)? * amount(take(&mut text, |it| !it.is_alphabetic()))?;
            let name = take(&mut text, char::is_alphabetic);
            self.add(count, units.iter().find(|(letter, _)| *letter == name)?.1)?;
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::{IntervalMonthDayNano, parse};

    #[test]
    fn the_time_of_an_interval_gets_units() {
        let of = |days, ms: i64| Some(IntervalMonthDayNano::new(0, days, ms * 1_000_000));
        assert_eq!(parse("1 day 12:00:00.5"), of(1, 43_200_500));
        assert_eq!(parse("-1 days -2:03"), of(-1, -7_380_000));
        assert_eq!(parse("+2:03.5"), of(0, 123_500));
    }

    #[test]
    fn malformed_and_huge_intervals_are_refused() {
        for text in "|P|ago|é|--1 day|1:2:3:4|2024-01-05|9999999999999999999 hours".split('|') {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
