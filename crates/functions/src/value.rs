//! A single SQL value, with PostgreSQL's order and text output.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt::{self, Write as _};

use arrow::datatypes::IntervalMonthDayNano as Interval;
use bigdecimal::BigDecimal;
use chrono::{DateTime, Datelike as _, FixedOffset, NaiveDate, NaiveDateTime, Timelike as _};

use crate::error::{Result, out_of_range};

/// Lengths of time, in nanoseconds.
pub(crate) const SECOND: i64 = 1_000_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;

#[derive(Debug, Clone)]
pub(crate) enum Value<'a> {
    Null,
    Boolean(bool),
    Integer(i64),
    Numeric(BigDecimal),
    Real(f32),
    Double(f64),
    Text(Cow<'a, str>),
    Json(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
    Date(NaiveDate),
    /// Nanoseconds since midnight.
    Time(i64),
    Timestamp(NaiveDateTime),
    Timestamptz(DateTime<FixedOffset>),
    Interval(Interval),
    Array(Vec<Value<'a>>),
}

/// An accessor panics for a type that the declaration of the function excludes.
impl Value<'_> {
    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    pub(crate) fn non_null(&self) -> Option<&Self> {
        (!self.is_null()).then_some(self)
    }

    pub(crate) fn is_true(&self) -> bool {
        matches!(self, Self::Boolean(true))
    }

    pub(crate) fn integer(&self) -> i64 {
        let Self::Integer(value) = self else { unreachable!("not an integer") };
        *value
    }

    pub(crate) fn double(&self) -> f64 {
        match self {
            Self::Real(value) => (*value).into(),
            Self::Double(value) => *value,
            _ => self.to_string().parse().expect("a number"),
        }
    }

    /// Fails for NaN and infinity.
    pub(crate) fn numeric(&self) -> Result<BigDecimal> {
        match self {
            Self::Integer(value) => Ok((*value).into()),
            Self::Numeric(value) => Ok(value.clone()),
            _ => self.to_string().parse().map_err(|_not_finite| out_of_range("numeric")),
        }
    }

    pub(crate) fn text(&self) -> &str {
        let (Self::Text(text) | Self::Json(text)) = self else { unreachable!("not a text") };
        text
    }

    pub(crate) fn optional_text(&self) -> Option<&str> {
        self.non_null().map(Self::text)
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        if let Self::Bytes(bytes) = self { bytes } else { self.text().as_bytes() }
    }

    /// Returns the date and time in the value's own zone.
    pub(crate) fn local(&self) -> NaiveDateTime {
        match self {
            Self::Date(date) => (*date).into(),
            Self::Timestamp(time) => *time,
            Self::Timestamptz(time) => time.naive_local(),
            _ => unreachable!("not a timestamp"),
        }
    }

    pub(crate) fn utc(&self) -> NaiveDateTime {
        if let Self::Timestamptz(time) = self { time.naive_utc() } else { self.local() }
    }

    pub(crate) fn interval(&self) -> Interval {
        match self {
            Self::Interval(interval) => *interval,
            Self::Time(nanos) => Interval::new(0, 0, *nanos),
            _ => unreachable!("not an interval"),
        }
    }

    pub(crate) fn elements(&self) -> &[Self] {
        let Self::Array(elements) = self else { unreachable!("not an array") };
        elements
    }

    /// Returns about how much memory it takes in Arrow.
    pub(crate) fn len_bytes(&self) -> usize {
        8 + match self {
            Self::Text(text) | Self::Json(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            Self::Array(elements) => elements.iter().map(Self::len_bytes).sum(),
            _ => 0,
        }
    }

    /// Orders two values of one type. NULL comes last, and NaN before it.
    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Null, _) | (_, Self::Null) => self.is_null().cmp(&other.is_null()),
            (Self::Integer(one), Self::Integer(other)) => one.cmp(other),
            (Self::Array(one), Self::Array(other)) => {
                let mut pairs = one.iter().zip(other).map(|(one, other)| one.compare(other));
                pairs.find(|it| it.is_ne()).unwrap_or(one.len().cmp(&other.len()))
            }
            (Self::Real(_) | Self::Double(_), _) | (_, Self::Real(_) | Self::Double(_)) => {
                let (one, other) = (self.double(), other.double());
                one.partial_cmp(&other).unwrap_or_else(|| one.is_nan().cmp(&other.is_nan()))
            }
            (Self::Integer(_) | Self::Numeric(_), _) => {
                self.numeric().ok().cmp(&other.numeric().ok())
            }
            (Self::Boolean(one), _) => one.cmp(&other.is_true()),
            (Self::Text(_) | Self::Json(_) | Self::Bytes(_), _) => self.bytes().cmp(other.bytes()),
            (Self::Time(_) | Self::Interval(_), _) => {
                span(self.interval()).cmp(&span(other.interval()))
            }
            _ => self.utc().cmp(&other.utc()),
        }
    }
}

/// Returns the nanoseconds of an interval, with 30 days to a month.
pub(crate) fn span(interval: Interval) -> i128 {
    let days = i128::from(interval.months) * 30 + i128::from(interval.days);
    days * i128::from(DAY) + i128::from(interval.nanoseconds)
}

pub(crate) fn time_of_day(time: NaiveDateTime) -> i64 {
    i64::from(time.num_seconds_from_midnight()) * SECOND + i64::from(time.nanosecond())
}

impl From<bool> for Value<'_> {
    fn from(value: bool) -> Self {
        Self::Boolean(value)
    }
}

impl From<usize> for Value<'_> {
    fn from(count: usize) -> Self {
        Self::Integer(i64::try_from(count).expect("it counts what is in memory"))
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl From<&str> for Value<'_> {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Vec<u8>> for Value<'_> {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Bytes(bytes.into())
    }
}

impl<T: Into<Self>> From<Option<T>> for Value<'_> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, T::into)
    }
}

/// The alternate form writes a timestamp as ISO 8601 does.
impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Boolean(value) => f.write_str(if *value { "t" } else { "f" }),
            Self::Integer(value) => write!(f, "{value}"),
            Self::Numeric(value) => value.write_plain_string(f),
            Self::Real(value) => write_float(f, value, 6),
            Self::Double(value) => write_float(f, value, 15),
            Self::Text(text) | Self::Json(text) => f.write_str(text),
            Self::Bytes(bytes) => {
                f.write_str("\\x")?;
                bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
            Self::Time(nanos) => write_clock(f, *nanos),
            Self::Date(_) | Self::Timestamp(_) | Self::Timestamptz(_) => write_datetime(f, self),
            Self::Interval(interval) => write_interval(f, *interval),
            Self::Array(elements) => write_array(f, elements),
        }
    }
}

fn write_float(
    f: &mut fmt::Formatter<'_>,
    value: impl fmt::Display + fmt::LowerExp,
    digits: i32,
) -> fmt::Result {
    let text = format!("{value:e}");
    match text.split_once('e').and_then(|(front, back)| Some((front, back.parse::<i32>().ok()?))) {
        Some((_, exponent)) if (-4..digits).contains(&exponent) => write!(f, "{value}"),
        Some((mantissa, exponent)) => write!(f, "{mantissa}e{exponent:+03}"),
        None => f.write_str(&text.replace("inf", "Infinity")),
    }
}

/// Writes the absolute value.
fn write_clock(f: &mut fmt::Formatter<'_>, nanos: i64) -> fmt::Result {
    let [hour, minute, second, fraction] =
        [nanos / HOUR, nanos / MINUTE % 60, nanos / SECOND % 60, nanos % SECOND].map(i64::abs);
    write!(f, "{hour:02}:{minute:02}:{second:02}")?;
    f.write_str(format!(".{fraction:09}").trim_end_matches(['0', '.']))
}

fn write_datetime(f: &mut fmt::Formatter<'_>, value: &Value<'_>) -> fmt::Result {
    let (time, is_iso) = (value.local(), f.alternate());
    let (is_common_era, year) = time.year_ce();
    write!(f, "{year:04}-{:02}-{:02}", time.month(), time.day())?;
    if !matches!(value, Value::Date(_)) {
        f.write_char(if is_iso { 'T' } else { ' ' })?;
        write_clock(f, time_of_day(time))?;
    }
    if let Value::Timestamptz(time) = value {
        let offset = time.offset().to_string();
        f.write_str(if is_iso { &offset } else { offset.trim_end_matches(":00") })?;
    }
    f.write_str(if is_common_era { "" } else { " BC" })
}

fn write_interval(f: &mut fmt::Formatter<'_>, interval: Interval) -> fmt::Result {
    let Interval { months, days, nanoseconds } = interval;
    // A positive part gets a sign after a negative one.
    let mut previous: Option<i64> = None;
    let mut lead = |next: i64| match previous.replace(next) {
        None => "",
        Some(..0) if 0 < next => " +",
        Some(_) => " ",
    };
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            write!(f, "{}{count} {unit}{}", lead(count.into()), if count == 1 { "" } else { "s" })?;
        }
    }
    if nanoseconds != 0 || (months, days) == (0, 0) {
        write!(f, "{}{}", lead(nanoseconds), if nanoseconds < 0 { "-" } else { "" })?;
        write_clock(f, nanoseconds)?;
    }
    Ok(())
}

fn write_array(f: &mut fmt::Formatter<'_>, elements: &[Value<'_>]) -> fmt::Result {
    f.write_char('{')?;
    for (nth, element) in elements.iter().enumerate() {
        f.write_str(if nth == 0 { "" } else { "," })?;
        let text = element.to_string();
        let is_ambiguous = text.is_empty()
            || text.eq_ignore_ascii_case("null")
            || text.contains(|it: char| it.is_ascii_whitespace() || "{},\"\\\x0b".contains(it));
        match is_ambiguous && !matches!(element, Value::Null | Value::Array(_)) {
            true => write!(f, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))?,
            false => f.write_str(&text)?,
        }
    }
    f.write_char('}')
}
