//! The input formats of dates and timestamps beyond ISO 8601, such as `Jan 5, 2024 4:05 PM PST`.
//!
//! Ambiguous fields are in the order month, day, year: PostgreSQL's default `DateStyle`. Text in
//! another order is first rewritten by [`super::DateOrder`].

use chrono::{Month, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Weekday};

use super::zone::Zone;

/// No timestamp needs a longer text.
const TEXT_BYTES_MAX: usize = 128;

/// A date, with the time and zone that were written after it.
pub(super) struct Written {
    pub(super) date: NaiveDate,
    /// It is on the next day for `24:00`.
    pub(super) local: NaiveDateTime,
    pub(super) zone: Option<Zone>,
}

#[derive(Default)]
struct Fields<'a> {
    numbers: Vec<&'a str>,
    month: Option<Month>,
    clock: Option<&'a str>,
    is_afternoon: Option<bool>,
    is_before_christ: Option<bool>,
    zone: Option<Zone>,
    /// Whether the text has no date, so that its first digits are the time.
    is_time: bool,
}

pub(super) fn parse(text: &str) -> Option<Written> {
    let text = if text.trim().eq_ignore_ascii_case("epoch") { "1970-01-01 UTC" } else { text };
    let fields = Fields::of(text)?;
    let date = fields.date()?;
    let local = date.and_time(NaiveTime::MIN).checked_add_signed(fields.time()?)?;
    Some(Written { date, local, zone: fields.zone })
}

/// Returns the time of day in a text, which may also have a date and a zone.
pub(super) fn parse_time(text: &str) -> Option<TimeDelta> {
    let text = text.trim();
    if text.eq_ignore_ascii_case("allballs") {
        return Some(TimeDelta::zero());
    }
    let alone = Fields { is_time: true, ..Fields::default() };
    let alone = alone.with(text.strip_prefix(['T', 't']).unwrap_or(text));
    let alone = alone.filter(|it| it.numbers.is_empty() && it.month.is_none());
    let fields = alone.or_else(|| Fields::of(text).filter(|it| it.date().is_some()))?;
    fields.clock.and(fields.time())
}

/// Returns the numbers of the date in a text, as slices of it, and whether the month is a word and
/// the era is BC.
pub(super) fn numbers(text: &str) -> Option<(Vec<&str>, bool, bool)> {
    let fields = Fields::of(text)?;
    Some((fields.numbers, fields.month.is_some(), fields.is_before_christ == Some(true)))
}

/// Sets a field, which may be written only once.
fn set<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

fn is_digit(symbol: char) -> bool {
    symbol.is_ascii_digit()
}

impl<'a> Fields<'a> {
    fn of(text: &'a str) -> Option<Self> {
        Self::default().with(text)
    }

    fn with(mut self, text: &'a str) -> Option<Self> {
        if TEXT_BYTES_MAX < text.len() {
            return None;
        }
        for word in text.split(|it: char| it.is_ascii_whitespace() || it == ',') {
            self.add(word)?;
        }
        Some(self)
    }

    fn add(&mut self, word: &'a str) -> Option<()> {
        match word.to_ascii_lowercase().as_str() {
            "" | "at" | "on" => return Some(()),
            half @ ("am" | "pm") => return set(&mut self.is_afternoon, half == "pm"),
            era @ ("ad" | "bc") => return set(&mut self.is_before_christ, era == "bc"),
            day if day.parse::<Weekday>().is_ok() => return Some(()),
            _ => {}
        }
        if word.starts_with(['+', '-']) {
            return set(&mut self.zone, Zone::of_offset(word)?);
        }
        if let Some((half @ ("AM" | "PM" | "am" | "pm"), offset)) = word.split_at_checked(2)
            && offset.starts_with(['+', '-'])
        {
            return self.add(half).and_then(|()| self.add(offset));
        }
        if let Some(zone) = Zone::named(word) {
            return set(&mut self.zone, zone);
        }
        let has_date = self.is_time
            || 3 <= self.numbers.len() + usize::from(self.month.is_some())
            || self.numbers.first().is_some_and(|first| 6 <= first.len());
        let after_digits = word.trim_start_matches(is_digit);
        if word.starts_with(is_digit) && (has_date || after_digits.starts_with(':')) {
            let rest = word.trim_start_matches(|it| is_digit(it) || it == ':' || it == '.');
            set(&mut self.clock, word.strip_suffix(rest)?)?;
            return self.add(rest);
        }
        if let Some((date, time)) = word.split_once(['T', 't'])
            && date.ends_with(is_digit)
            && time.starts_with(is_digit)
        {
            return self.add(date).and_then(|()| self.add(time));
        }
        for part in word.split(['-', '/', '.']) {
            match !part.is_empty() && part.chars().all(is_digit) {
                true => self.numbers.push(part),
                false => set(&mut self.month, part.parse().ok()?)?,
            }
        }
        Some(())
    }

    fn date(&self) -> Option<NaiveDate> {
        let (year, month, day) = match (self.month.map(|it| it.number_from_month()), &*self.numbers)
        {
            (Some(month), &[year, day]) if 2 < year.len() => (year, month, day),
            (Some(month), &[day, year]) => (year, month, day),
            (None, &[year, month, day]) if 2 < year.len() => (year, month.parse().ok()?, day),
            (None, &[month, day, year]) => (year, month.parse().ok()?, day),
            (None, &[year, day]) if 2 < year.len() && day.len() == 3 => {
                return NaiveDate::from_yo_opt(self.year(year)?, day.parse().ok()?);
            }
            (None, &[all]) if matches!(all.len(), 6 | 8) => {
                let (year, rest) = all.split_at(all.len() - 4);
                let (month, day) = rest.split_at(2);
                (year, month.parse().ok()?, day)
            }
            _ => return None,
        };
        NaiveDate::from_ymd_opt(self.year(year)?, month, day.parse().ok()?)
    }

    fn year(&self, digits: &str) -> Option<i32> {
        let year: i32 = digits.parse().ok()?;
        match self.is_before_christ {
            Some(true) => (0 < year).then_some(1 - year),
            _ if digits.len() <= 2 => Some(year + if year < 70 { 2000 } else { 1900 }),
            _ => (0 < year).then_some(year),
        }
    }

    fn time(&self) -> Option<TimeDelta> {
        let Some(clock) = self.clock else {
            return self.is_afternoon.is_none().then(TimeDelta::zero);
        };
        let (whole, fraction) = clock.split_once('.').unwrap_or((clock, ""));
        let parts = match *Vec::from_iter(whole.split(':')) {
            [hour, minute, second] => [hour, minute, second],
            [hour, minute] if fraction.is_empty() => [hour, minute, "0"],
            [all] if all.len() == 4 && fraction.is_empty() => [all.get(..2)?, all.get(2..)?, "0"],
            [all] if all.len() == 6 => [all.get(..2)?, all.get(2..4)?, all.get(4..)?],
            _ => return None,
        };
        let [hour, minute, second] = parts.map(|part| part.parse::<u8>().ok().map(i64::from));
        let hour = match self.is_afternoon {
            Some(is_afternoon) => hour.filter(|it| *it <= 12)? % 12 + 12 * i64::from(is_afternoon),
            None => hour?,
        };
        let (minute, second) = (minute.filter(|it| *it < 60)?, second.filter(|it| *it <= 60)?);
        let nanos = format!("{fraction:0<9.9}").parse().ok()?;
        let time = TimeDelta::new((hour * 60 + minute) * 60 + second, nanos)?;
        (time <= TimeDelta::days(1)).then_some(time)
    }
}
