//! A fast parser for the form that most dates and timestamps have: `2024-05-01`, or
//! `2024-05-01 10:00:00` with an optional fraction and offset. `times` parses all other forms.

use arrow::datatypes::TimeUnit;
use chrono::NaiveDate;

const SECONDS_PER_DAY: i64 = 86_400;

/// A date, or a date and a time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IsoTime {
    /// Since 1970.
    pub(crate) days: i32,
    /// Since midnight.
    seconds: u32,
    nanos: u32,
    /// The coarsest unit for the digits that were written; `None` for a date.
    pub(crate) unit: Option<TimeUnit>,
    /// In seconds east of UTC.
    pub(crate) offset: Option<i64>,
}

impl IsoTime {
    #[inline]
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (&[y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2], rest) =
            text.as_bytes().split_first_chunk()?
        else {
            return None;
        };
        let year = number(&[y1, y2, y3, y4])?.cast_signed();
        let date = NaiveDate::from_ymd_opt(year, number(&[m1, m2])?, number(&[d1, d2])?)?;
        let days = date.to_epoch_days();
        let (seconds, rest) = match *rest {
            [] => return Some(Self { days, seconds: 0, nanos: 0, unit: None, offset: None }),
            [b' ' | b'T', h1, h2, b':', m1, m2, b':', s1 @ ..=b'5', s2, ref rest @ ..] => {
                (hours_and_minutes([h1, h2], [m1, m2])? + number(&[s1, s2])?, rest)
            }
            _ => return None,
        };
        let (fraction, rest) = match rest {
            [b'.', rest @ ..] if rest.first().is_some_and(u8::is_ascii_digit) => {
                rest.split_at(rest.iter().take_while(|it| it.is_ascii_digit()).count())
            }
            _ => (&[][..], rest),
        };
        let unit = match fraction.len() {
            0 => TimeUnit::Second,
            1..=3 => TimeUnit::Millisecond,
            4..=6 => TimeUnit::Microsecond,
            7..=9 => TimeUnit::Nanosecond,
            _ => return None,
        };
        let nanos = (fraction.len()..9).fold(number(fraction)?, |nanos, _| nanos * 10);
        let offset = match *rest {
            [] => None,
            [b'Z'] => Some(0),
            [sign, h1, h2] => Some(signed(sign, hours_and_minutes([h1, h2], *b"00")?)?),
            [sign, h1, h2, b':', m1, m2] => {
                Some(signed(sign, hours_and_minutes([h1, h2], [m1, m2])?)?)
            }
            _ => return None,
        };
        Some(Self { days, seconds, nanos, unit: Some(unit), offset })
    }

    /// Returns the time since 1970, if the unit holds it exactly. No offset counts as zero.
    #[inline]
    pub(crate) fn in_unit(self, unit: TimeUnit) -> Option<i64> {
        let seconds = i64::from(self.days) * SECONDS_PER_DAY + i64::from(self.seconds);
        let (seconds, nanos) = (seconds - self.offset.unwrap_or(0), i64::from(self.nanos));
        let scaled = |per_second: i64| {
            let step = 1_000_000_000 / per_second;
            seconds.checked_mul(per_second)?.checked_add(nanos / step).filter(|_| nanos % step == 0)
        };
        match unit {
            TimeUnit::Second => scaled(1),
            TimeUnit::Millisecond => scaled(1_000),
            TimeUnit::Microsecond => scaled(1_000_000),
            TimeUnit::Nanosecond => scaled(1_000_000_000),
        }
    }
}

/// Parses up to nine digits.
fn number(digits: &[u8]) -> Option<u32> {
    digits.iter().try_fold(0, |sum, digit| Some(sum * 10 + char::from(*digit).to_digit(10)?))
}

/// Returns them as seconds.
fn hours_and_minutes(hours: [u8; 2], minutes: [u8; 2]) -> Option<u32> {
    let (hours, minutes) = (number(&hours)?, number(&minutes)?);
    (hours < 24 && minutes < 60).then_some((hours * 60 + minutes) * 60)
}

fn signed(sign: u8, seconds: u32) -> Option<i64> {
    match sign {
        b'+' => Some(seconds.into()),
        b'-' => Some(-i64::from(seconds)),
        _ => None,
    }
}
