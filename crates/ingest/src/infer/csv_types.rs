//! The types of CSV columns. A column is text unless another type keeps all its values.

use alluvium_rows::cast::without_offset;
use arrow::array::timezone::Tz;
use arrow::datatypes::{DataType, Field, Schema, TimeUnit};

use super::numeric::Numeric;
use crate::numbers::Numeral;
use crate::times::{fraction, parse_instant, utc};

/// The types that the fields seen so far allow.
pub(super) struct CsvTypes {
    columns: Vec<(String, Guess)>,
    utc: Tz,
}

#[derive(Debug, Clone, Copy)]
enum Guess {
    /// Only NULLs.
    Unknown,
    /// Only NULLs and `""`, which is NULL too in any column but text.
    Empty,
    Boolean,
    Number(Numeric),
    Time(Temporal),
    Text,
}

#[derive(Debug, Clone, Copy)]
struct Temporal {
    /// `None` for dates.
    unit: Option<TimeUnit>,
    has_offset: bool,
    /// Whether all values are between the years 1677 and 2262.
    fits_nanoseconds: bool,
}

impl CsvTypes {
    pub(super) fn new(header: &[String]) -> Self {
        let columns = header.iter().map(|name| (name.clone(), Guess::Unknown)).collect();
        Self { columns, utc: utc() }
    }

    pub(super) fn observe(&mut self, column: usize, text: &str, is_quoted: bool) {
        let guess = &mut self.columns[column].1;
        let new = match *guess {
            Guess::Unknown if text.is_empty() && is_quoted => Some(Guess::Empty),
            same if text.is_empty() => Some(same),
            Guess::Unknown | Guess::Empty => boolean(text)
                .or_else(|| number(Numeric::default(), text))
                .or_else(|| temporal(text, &self.utc).map(Guess::Time)),
            Guess::Boolean => boolean(text),
            Guess::Number(numeric) => number(numeric, text),
            Guess::Time(seen) => temporal(text, &self.utc).and_then(|new| seen.merge(new)),
            Guess::Text => None,
        };
        *guess = new.unwrap_or(Guess::Text);
    }

    /// Observes a field after the sample. Only a value that the load would accept and misread
    /// changes the type: a number in a numeric column, or a local time among instants.
    pub(super) fn observe_late<'a>(&mut self, column: usize, text: impl FnOnce() -> &'a str) {
        let Some((_, guess)) = self.columns.get_mut(column) else { return };
        if let Guess::Number(numeric) = *guess {
            *guess = number(numeric, text()).unwrap_or(*guess);
        } else if guess.has_offset() {
            let text = text();
            if without_offset(text) == text && temporal(text, &self.utc).is_some() {
                *guess = Guess::Text;
            }
        }
    }

    /// Returns whether [`Self::observe_late`] can change a type.
    pub(super) fn needs_late_values(&self) -> bool {
        self.columns
            .iter()
            .any(|(_, guess)| matches!(guess, Guess::Number(_)) || guess.has_offset())
    }

    pub(super) fn schema(&self) -> Schema {
        let field = |(name, guess): &(String, Guess)| Field::new(name, guess.data_type(), true);
        Schema::new(self.columns.iter().map(field).collect::<Vec<_>>())
    }
}

impl Guess {
    fn has_offset(self) -> bool {
        matches!(self, Self::Time(Temporal { has_offset: true, .. }))
    }

    fn data_type(self) -> DataType {
        match self {
            Self::Unknown => DataType::Null,
            Self::Boolean => DataType::Boolean,
            Self::Number(numeric) => numeric.csv_type(),
            Self::Time(Temporal { unit: None, .. }) => DataType::Date32,
            Self::Time(Temporal { unit: Some(unit), has_offset, .. }) => {
                DataType::Timestamp(unit, has_offset.then(|| "UTC".into()))
            }
            Self::Empty | Self::Text => DataType::Utf8,
        }
    }
}

impl Temporal {
    /// No type holds both instants and local times.
    fn merge(self, other: Self) -> Option<Guess> {
        let unit = self.unit.max(other.unit);
        let fits_nanoseconds = self.fits_nanoseconds && other.fits_nanoseconds;
        let fits = fits_nanoseconds || unit != Some(TimeUnit::Nanosecond);
        let merged = Guess::Time(Self { unit, fits_nanoseconds, ..self });
        (fits && self.has_offset == other.has_offset).then_some(merged)
    }
}

fn boolean(text: &str) -> Option<Guess> {
    let is_boolean = text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false");
    is_boolean.then_some(Guess::Boolean)
}

/// Postal codes and telephone numbers start with a zero or a plus sign that a number would lose.
fn number(mut numeric: Numeric, text: &str) -> Option<Guess> {
    if matches!(text, "NaN" | "nan" | "inf" | "-inf") {
        numeric.observe_non_finite();
        return Some(Guess::Number(numeric));
    }
    let numeral = Numeral::parse(text)?;
    if numeral.has_leading_zero() || text.starts_with('+') {
        return Some(Guess::Text);
    }
    numeric.observe(text, numeral);
    Some(Guess::Number(numeric))
}

/// Recognizes `2024-05-01`, and `2024-05-01T10:00:00` with an optional fraction and offset.
fn temporal(text: &str, utc: &Tz) -> Option<Temporal> {
    let unit = match (text.as_bytes().get(10..), fraction(text).len()) {
        (Some([]), _) => None,
        (Some([b'T' | b' ', _, _, b':', ..]), 0) => Some(TimeUnit::Second),
        (Some([b'T' | b' ', _, _, b':', ..]), 1..=3) => Some(TimeUnit::Millisecond),
        (Some([b'T' | b' ', _, _, b':', ..]), 4..=6) => Some(TimeUnit::Microsecond),
        (Some([b'T' | b' ', _, _, b':', ..]), 7..=9) => Some(TimeUnit::Nanosecond),
        _ => return None,
    };
    parse_instant(text, unit.unwrap_or(TimeUnit::Second), utc).ok()?;
    let fits_nanoseconds = parse_instant(text, TimeUnit::Nanosecond, utc).is_ok();
    Some(Temporal { unit, has_offset: without_offset(text) != text, fits_nanoseconds })
}
