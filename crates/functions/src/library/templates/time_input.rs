//! `to_date` and `to_timestamp`.
//!
//! As in PostgreSQL, any separator matches any other, extra spaces are skipped, and either the text
//! or the template may end early.

use std::collections::BTreeMap;

use alluvium_rows::cast::Zone;
use chrono::{FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Weekday};

use super::{Field, MONTHS, TIME_PATTERNS, Token, WEEKDAYS, roman, template};
use crate::call::Call;
use crate::error::{Error, Result, datetime_overflow, with_state};
use crate::library::dates::{JULIAN_OFFSET, instant};
use crate::value::Value;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    BeforeChrist,
    Year,
    IsoYear,
    Month,
    Day,
    DayOfYear,
    IsoDayOfYear,
    /// Monday is 1.
    Weekday,
    Week,
    IsoWeek,
    WeekOfMonth,
    Quarter,
    Julian,
    Afternoon,
    Hour,
    Hour12,
    Minute,
    Second,
    SecondOfDay,
    /// Both fractions are in microseconds.
    Millis,
    Fraction,
    West,
    OffsetHours,
    OffsetMinutes,
}

struct Reader<'t> {
    rest: &'t str,
    /// Whether a `-` was taken for a separator that the template does not have.
    has_skipped_minus: bool,
    slots: BTreeMap<Slot, i32>,
}

pub(super) fn to_date<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    Ok(Value::Date(read(call)?.0.date()))
}

pub(super) fn to_timestamp<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (local, offset) = read(call)?;
    let is_offset = |token: &Token| matches!(token, Token::Field(it) if it.pattern.starts_with("TZ") || it.pattern == "OF");
    match call.len() == 2 || template(call, TIME_PATTERNS)?.iter().any(is_offset) {
        true => instant(Zone::Fixed(offset), local),
        false => instant(crate::library::dates::zone(call, 2)?, local),
    }
}

fn invalid(message: String) -> Error {
    with_state("22007", message)
}

fn is_separator(symbol: char) -> bool {
    symbol.is_ascii_punctuation() || symbol.is_ascii_whitespace()
}

/// Returns the slot of a numeric pattern, and its digits where no separator follows.
fn numeric(pattern: &str) -> Option<(Slot, usize)> {
    Some(match pattern {
        "YYYY" | "YYY" | "YY" | "Y" => (Slot::Year, pattern.len()),
        "IYYY" | "IYY" | "IY" | "I" => (Slot::IsoYear, pattern.len()),
        "MM" => (Slot::Month, 2),
        "DD" => (Slot::Day, 2),
        "DDD" => (Slot::DayOfYear, 3),
        "IDDD" => (Slot::IsoDayOfYear, 3),
        "D" | "ID" => (Slot::Weekday, 1),
        "WW" => (Slot::Week, 2),
        "IW" => (Slot::IsoWeek, 2),
        "W" => (Slot::WeekOfMonth, 1),
        "Q" => (Slot::Quarter, 1),
        "J" => (Slot::Julian, 7),
        "HH24" => (Slot::Hour, 2),
        "HH" | "HH12" => (Slot::Hour12, 2),
        "MI" => (Slot::Minute, 2),
        "SS" => (Slot::Second, 2),
        "SSSS" | "SSSSS" => (Slot::SecondOfDay, pattern.len()),
        "MS" => (Slot::Millis, 3),
        "US" => (Slot::Fraction, 6),
        "TZM" => (Slot::OffsetMinutes, 2),
        _ => (Slot::Fraction, pattern.strip_prefix("FF")?.parse().ok()?),
    })
}

fn read(call: &Call<'_>) -> Result<(NaiveDateTime, FixedOffset)> {
    let tokens = template(call, TIME_PATTERNS)?;
    let mut reader =
        Reader { rest: call[0].text(), has_skipped_minus: false, slots: BTreeMap::new() };
    // By how many characters the text is ahead of the template.
    let mut ahead = reader.skip_spaces();
    for (nth, token) in tokens.iter().enumerate() {
        match token {
            _ if reader.rest.is_empty() => break,
            Token::Field(Field { pattern: "FM" | "FX" | "TM", .. }) => {}
            Token::Text(text) => text.chars().for_each(|it| ahead = reader.skip(it, ahead)),
            Token::Field(field) => {
                let has_digits_next = match tokens.get(nth + 1) {
                    Some(Token::Field(next)) => numeric(next.pattern).is_some(),
                    Some(Token::Text(text)) => text.starts_with(|it: char| it.is_ascii_digit()),
                    None => false,
                };
                reader.skip_spaces();
                reader
                    .field(*field, has_digits_next && !field.is_tight && field.ordinal.is_none())?;
                (ahead, reader.has_skipped_minus) = (reader.skip_spaces(), false);
            }
        }
    }
    let local = reader.date().zip(reader.time()).map(|(date, time)| date.and_time(time));
    local.zip(reader.offset()).ok_or_else(datetime_overflow)
}

impl Reader<'_> {
    fn skip_spaces(&mut self) -> isize {
        let before = self.rest.len();
        self.rest = self.rest.trim_ascii_start();
        (before - self.rest.len()).cast_signed()
    }

    /// Skips what stands for one character of the template's text.
    fn skip(&mut self, expected: char, ahead: isize) -> isize {
        let matches = |it| if is_separator(expected) { is_separator(it) } else { ahead <= 0 };
        let Some(rest) = self.rest.strip_prefix(matches) else { return ahead - 1 };
        (self.has_skipped_minus, self.rest) = (0 < ahead && self.rest.starts_with('-'), rest);
        ahead
    }

    /// Reads a number, and returns it with its length.
    fn number(&mut self, width: Option<usize>) -> Option<(i32, u32)> {
        let unsigned = self.rest.strip_prefix(['+', '-']).unwrap_or(self.rest);
        let after = unsigned.trim_start_matches(|it: char| it.is_ascii_digit());
        let (digits, rest) =
            self.rest.split_at_checked(width.unwrap_or(self.rest.len() - after.len()))?;
        self.rest = rest;
        Some((digits.parse().ok()?, digits.len().try_into().ok()?))
    }

    /// Reads the longest of some words, and returns its index.
    fn word(&mut self, words: impl IntoIterator<Item = impl AsRef<str>>) -> Option<i32> {
        let found = words.into_iter().zip(0..).filter_map(|(word, index)| {
            let (start, rest) = self.rest.split_at_checked(word.as_ref().len())?;
            start.eq_ignore_ascii_case(word.as_ref()).then_some((rest, index))
        });
        let (rest, index) = found.min_by_key(|(rest, _)| rest.len())?;
        self.rest = rest;
        Some(index)
    }

    fn field(&mut self, field: Field, has_width: bool) -> Result<()> {
        let (pattern, start) = (field.pattern, self.rest);
        if matches!(pattern, "CC" | "TZ" | "OF") {
            return Err(invalid(format!("the pattern {pattern} is supported only in to_char")));
        }
        let (slot, value) = self
            .value(pattern, has_width)
            .ok_or_else(|| invalid(format!("invalid value \"{start:.20}\" for {pattern}")))?;
        if field.ordinal.is_some() {
            let mut after_suffix = self.rest.chars();
            after_suffix.nth(1);
            self.rest = after_suffix.as_str();
        }
        match self.slots.insert(slot, value) {
            Some(other) if other != value => Err(invalid(format!("{pattern} has two values"))),
            _ => Ok(()),
        }
    }

    fn value(&mut self, pattern: &str, has_width: bool) -> Option<(Slot, i32)> {
        // A full name also matches the pattern of an abbreviation, and the reverse.
        let names = |all: &'static str| all.split(' ').flat_map(|name| [name, &name[..3]]);
        Some(match pattern {
            "AM" | "PM" => (Slot::Afternoon, self.word(["am", "pm"])?),
            "A.M." | "P.M." => (Slot::Afternoon, self.word(["a.m.", "p.m."])?),
            "AD" | "BC" => (Slot::BeforeChrist, self.word(["ad", "bc"])?),
            "A.D." | "B.C." => (Slot::BeforeChrist, self.word(["a.d.", "b.c."])?),
            "MONTH" | "MON" => (Slot::Month, self.word(names(MONTHS))? / 2 + 1),
            "RM" => (Slot::Month, self.word((1..=12).map(roman))? + 1),
            "DAY" | "DY" => (Slot::Weekday, (self.word(names(WEEKDAYS))? / 2 + 6) % 7 + 1),
            "Y,YYY" => {
                let thousands = self.number(None)?.0.checked_mul(1_000)?;
                self.word([","])?;
                (Slot::Year, thousands.checked_add(self.number(Some(3))?.0)?)
            }
            "TZH" => {
                let west = self.word(["+", "-"]).unwrap_or(self.has_skipped_minus.into());
                self.slots.insert(Slot::West, west);
                (Slot::OffsetHours, self.number(Some(2)).or_else(|| self.number(None))?.0)
            }
            _ => {
                let (slot, width) = numeric(pattern)?;
                let (number, length) = self.number(has_width.then_some(width))?;
                (slot, scaled(slot, u32::try_from(width).ok()?, number, length)?)
            }
        })
    }

    fn get(&self, slot: Slot) -> Option<i32> {
        self.slots.get(&slot).copied()
    }

    /// A field of zero counts as missing, and a missing year is 1 BC.
    fn date(&self) -> Option<NaiveDate> {
        let given = |slot| self.get(slot).filter(|value| *value != 0).map(i64::from);
        if let Some(day) = self.get(Slot::Julian) {
            return NaiveDate::from_num_days_from_ce_opt(day.checked_sub(JULIAN_OFFSET)?);
        }
        let year = given(Slot::Year).or(given(Slot::IsoYear)).unwrap_or(0);
        let year = if given(Slot::BeforeChrist).is_some() { -year } else { year };
        let year = i32::try_from(year + i64::from(year < 0)).ok()?;
        let first_day = |week| given(week).map(|week| (week - 1) * 7 + 1);
        let in_week = first_day(Slot::IsoWeek).map(|it| it + given(Slot::Weekday).unwrap_or(1) - 1);
        if let Some(day) = in_week.or(given(Slot::IsoDayOfYear)) {
            let first = NaiveDate::from_isoywd_opt(year, 1, Weekday::Mon)?;
            return first.checked_add_signed(TimeDelta::days(day - 1));
        }
        let day = first_day(Slot::WeekOfMonth).or(given(Slot::Day));
        match (first_day(Slot::Week).or(given(Slot::DayOfYear)), given(Slot::Month).and(day)) {
            (Some(day), None) => NaiveDate::from_yo_opt(year, day.try_into().ok()?),
            _ => {
                let month = given(Slot::Month).unwrap_or(1).try_into().ok()?;
                NaiveDate::from_ymd_opt(year, month, day.unwrap_or(1).try_into().ok()?)
            }
        }
    }

    fn time(&self) -> Option<NaiveTime> {
        let part =
            |slot, default| self.get(slot).map_or(Some(default), |it| u32::try_from(it).ok());
        let seconds = part(Slot::SecondOfDay, 0)?;
        let mut hour = part(Slot::Hour12, part(Slot::Hour, seconds / 3_600)?)?;
        if self.get(Slot::Hour12).or(self.get(Slot::Afternoon)).is_some() {
            hour = (1..=12).contains(&hour).then_some(hour % 12)? + 12 * part(Slot::Afternoon, 0)?;
        }
        let micros =
            Some(part(Slot::Millis, 0)? + part(Slot::Fraction, 0)?).filter(|it| *it < 1_000_000);
        let (minute, second) =
            (part(Slot::Minute, seconds / 60 % 60)?, part(Slot::Second, seconds % 60)?);
        NaiveTime::from_hms_micro_opt(hour, minute, second, micros?)
    }

    fn offset(&self) -> Option<FixedOffset> {
        let part = |slot, end| Some(self.get(slot).unwrap_or(0)).filter(|it| (0..end).contains(it));
        let seconds = (part(Slot::OffsetHours, 16)? * 60 + part(Slot::OffsetMinutes, 60)?) * 60;
        FixedOffset::east_opt(if self.get(Slot::West) == Some(1) { -seconds } else { seconds })
    }
}

/// Completes a short year to the one that is nearest to 2020, and a fraction to microseconds.
fn scaled(slot: Slot, width: u32, number: i32, length: u32) -> Option<i32> {
    match slot {
        Slot::Year | Slot::IsoYear if width < 4 && length < 4 => Some(match number {
            70..100 => number + 1_900,
            520.. => number + 1_000,
            _ => number + 2_000,
        }),
        Slot::Millis => number.checked_mul(10_i32.pow(6 - length.min(3))),
        Slot::Fraction => {
            let (micros, step) =
                (number.checked_mul(10_i32.pow(6 - length.min(6)))?, 10_i32.pow(6 - width));
            Some(micros.checked_add(step / 2)? / step * step)
        }
        _ => Some(number),
    }
}
