//! `to_char` of dates, timestamps and intervals.

use chrono::{Datelike as _, NaiveDate};

use super::{Field, MONTHS, TIME_PATTERNS, Token, WEEKDAYS, ordinal_suffix, roman, template};
use crate::call::Call;
use crate::error::{Result, with_state};
use crate::library::dates::{JULIAN_OFFSET, era};
use crate::value::{HOUR, MINUTE, SECOND, Value, time_of_day};

/// The fields of a value. Those of an interval can be negative, and its hours exceed a day.
struct Parts {
    /// An interval has none.
    date: Option<NaiveDate>,
    year: i64,
    month: i64,
    day: i64,
    nanos: i64,
    /// Seconds east of UTC.
    offset: Option<i32>,
}

pub(super) fn to_char<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (parts, mut out) = (Parts::of(&call[0]), String::new());
    for token in template(call, TIME_PATTERNS)?.iter() {
        match token {
            Token::Text(text) => out.push_str(text),
            Token::Field(field) => out.push_str(&parts.field(*field).ok_or_else(|| {
                with_state("22007", format!("the pattern {} needs a date", field.pattern))
            })?),
        }
    }
    Ok((!call[1].text().is_empty()).then_some(out).into())
}

impl Parts {
    fn of(value: &Value<'_>) -> Self {
        if let Value::Interval(_) | Value::Time(_) = value {
            let interval = value.interval();
            let [year, month, day] =
                [interval.months / 12, interval.months % 12, interval.days].map(i64::from);
            return Self {
                date: None,
                year,
                month,
                day,
                nanos: interval.nanoseconds,
                offset: None,
            };
        }
        let offset = match value {
            Value::Timestamptz(time) => Some(time.offset().local_minus_utc()),
            Value::Date(_) => Some(0),
            _ => None,
        };
        let time = value.local();
        let [year, month, day] = [time.year_ce().1, time.month(), time.day()].map(i64::from);
        Self { date: Some(time.date()), year, month, day, nanos: time_of_day(time), offset }
    }

    fn field(&self, field: Field) -> Option<String> {
        let Some((number, digits)) = self.number(field.pattern) else {
            let (word, width) = self.word(field)?;
            let width = if field.is_tight { 0 } else { width };
            return Some(format!("{:width$}", field.case.apply(&word)));
        };
        let width = match field.pattern {
            "MS" | "US" | "FF1" | "FF2" | "FF3" | "FF4" | "FF5" | "FF6" => digits,
            _ if field.is_tight => 0,
            "DD" | "DDD" => digits,
            _ => digits + usize::from(number < 0),
        };
        let text = match field.pattern {
            "Y,YYY" => format!("{},{:03}", number / 1_000, number % 1_000),
            _ => format!("{number:0width$}"),
        };
        let suffix = field.ordinal.map(|case| ordinal_suffix(&text, case));
        Some(text + &suffix.unwrap_or_default())
    }

    /// Returns the value of a numeric pattern, and the digits that it is padded to.
    fn number(&self, pattern: &str) -> Option<(i64, usize)> {
        let fraction =
            |digits: u8| (self.nanos % SECOND / 10_i64.pow((9 - digits).into()), digits.into());
        let year =
            |year: i64| (year % [10, 100, 1_000, i64::MAX][pattern.len() - 1], pattern.len());
        Some(match pattern {
            "HH24" => (self.nanos / HOUR, 2),
            "HH" | "HH12" => match self.nanos / HOUR {
                hour if hour % 12 == 0 => (12, 2 + usize::from(hour < 0)),
                hour => (hour % 12, 2),
            },
            "MI" => (self.nanos / MINUTE % 60, 2),
            "SS" => (self.nanos / SECOND % 60, 2),
            "SSSS" | "SSSSS" => (self.nanos / SECOND, 0),
            "MS" => fraction(3),
            "US" => fraction(6),
            _ if pattern.starts_with("FF") => fraction(pattern.as_bytes()[2] - b'0'),
            "Y,YYY" => (self.year, 0),
            "YYYY" | "YYY" | "YY" | "Y" => year(self.year),
            "IYYY" | "IYY" | "IY" | "I" => {
                let iso = i64::from(self.date?.iso_week().year());
                year(iso.max(1 - iso))
            }
            "MM" => (self.month, 2),
            "DD" => (self.day, 2),
            "DDD" => {
                let days = (self.year * 12 + self.month) * 30 + self.day;
                (self.date.map_or(days, |date| date.ordinal().into()), 3)
            }
            "IDDD" => ((self.number("IW")?.0 - 1) * 7 + self.number("ID")?.0, 3),
            "D" => (self.date?.weekday().number_from_sunday().into(), 0),
            "ID" => (self.date?.weekday().number_from_monday().into(), 0),
            "W" => ((self.day - 1) / 7 + 1, 0),
            "WW" => ((self.number("DDD")?.0 - 1) / 7 + 1, 2),
            "IW" => (self.date?.iso_week().week().into(), 2),
            "Q" => (self.date?.quarter().into(), 0),
            "CC" => (era(self.date?.year(), 100).into(), 2),
            "J" => ((self.date?.num_days_from_ce() + JULIAN_OFFSET).into(), 0),
            _ => return None,
        })
    }

    /// Returns the text of any other pattern, and the width that it is padded to.
    fn word(&self, field: Field) -> Option<(String, usize)> {
        let month = || MONTHS.split(' ').nth(self.date?.month0() as usize);
        let weekday =
            || WEEKDAYS.split(' ').nth(self.date?.weekday().num_days_from_sunday() as usize);
        let dotted = |word: &str| match field.pattern.contains('.') {
            true => word.to_owned(),
            false => word.replace('.', ""),
        };
        let offset = self.offset.unwrap_or(0);
        let (sign, minutes) = (if offset < 0 { '-' } else { '+' }, offset.abs() / 60);
        let word = match field.pattern {
            "FM" | "FX" | "TM" => String::new(),
            "MONTH" => return Some((month()?.to_owned(), 9)),
            "DAY" => return Some((weekday()?.to_owned(), 9)),
            "RM" if self.year == 0 && self.month == 0 => String::new(),
            "RM" if self.month < 0 || self.year < 0 => {
                return Some((roman((12 + self.month) % 12 + 1), 4));
            }
            "RM" => return Some((roman((self.month + 11) % 12 + 1), 4)),
            "MON" => month()?[..3].to_owned(),
            "DY" => weekday()?[..3].to_owned(),
            "AM" | "PM" | "A.M." | "P.M." => {
                dotted(if self.nanos / HOUR % 24 < 12 { "A.M." } else { "P.M." })
            }
            "AD" | "BC" | "A.D." | "B.C." => {
                dotted(if self.date?.year_ce().0 { "A.D." } else { "B.C." })
            }
            "TZH" => format!("{sign}{:02}", minutes / 60),
            "TZM" => format!("{:02}", minutes % 60),
            "TZ" if offset == 0 => self.offset.map_or("", |_| "UTC").to_owned(),
            "TZ" | "OF" => {
                let width = if field.is_tight { 0 } else { 2 };
                format!("{sign}{:0width$}:{:02}", minutes / 60, minutes % 60).replace(":00", "")
            }
            _ => return None,
        };
        Some((word, 0))
    }
}
