//! The order of day, month and year in ambiguous dates such as `03/04/05`, as `DateStyle` sets it.
//!
//! Such text is rewritten so that it means the same in every order, and then cast as any other.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, ListArray, StringArray};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use chrono::NaiveDate;

use super::{ArrayLiteral, datetime_text, strict};

/// The order of the fields of a date that does not begin with a year of three or more digits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum DateOrder {
    /// Month, day, year.
    #[default]
    Mdy,
    /// Day, month, year.
    Dmy,
    /// Year, month, day.
    Ymd,
}

/// Returns whether a type is a date, a timestamp, or a list of those.
#[must_use]
pub fn holds_dates(data_type: &DataType) -> bool {
    match data_type {
        DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => true,
        DataType::List(element) => holds_dates(element.data_type()),
        _ => false,
    }
}

impl DateOrder {
    /// Returns its name in a value of `DateStyle`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Mdy => "MDY",
            Self::Dmy => "DMY",
            Self::Ymd => "YMD",
        }
    }

    /// Rewrites a date, a timestamp or an array literal of them, if its meaning depends on the
    /// order. A date that is invalid in this order stays invalid, and recognizable in its error.
    #[must_use]
    pub fn unambiguous(self, text: &str) -> Option<String> {
        if !text.trim_start().starts_with('{') {
            return self.scalar(text);
        }
        let ArrayLiteral { dimensions, elements } = ArrayLiteral::parse(text).ok()?;
        elements.iter().flatten().find_map(|it| self.scalar(it))?;
        let quoted = elements.into_iter().map(|element| {
            let Some(text) = element else { return "NULL".to_owned() };
            let text = self.scalar(&text).unwrap_or(text);
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
        });
        Some(ArrayLiteral::nest(&dimensions, quoted.collect(), |it| {
            format!("{{{}}}", it.join(","))
        }))
    }

    /// Applies [`Self::unambiguous`] to text, also within lists. Other values stay as they are.
    ///
    /// # Errors
    /// If the text no longer fits its array.
    pub fn unambiguous_values(self, values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
        match values.data_type() {
            DataType::List(_) => {
                let (field, offsets, elements, nulls) =
                    values.as_list::<i32>().clone().into_parts();
                let elements = self.unambiguous_values(&elements)?;
                Ok(Arc::new(ListArray::try_new(field, offsets, elements, nulls)?))
            }
            own if own.is_string() => {
                let texts = strict(values, &DataType::Utf8)?;
                let rewritten = texts.as_string::<i32>().iter().map(|text| {
                    text.map(|it| self.unambiguous(it).map_or(Cow::Borrowed(it), Cow::Owned))
                });
                strict(&rewritten.collect::<StringArray>(), own)
            }
            _ => Ok(Arc::clone(values)),
        }
    }

    fn scalar(self, text: &str) -> Option<String> {
        // ISO 8601 needs no parsing.
        if text.as_bytes().get(..3)?.iter().all(u8::is_ascii_digit) {
            return None;
        }
        let (numbers, has_month_name, is_before_christ) = datetime_text::numbers(text)?;
        let full = |year: &str| match year.parse::<u8>() {
            Ok(short) if year.len() <= 2 && !is_before_christ => {
                format!("{}{short:02}", if short < 70 { 20 } else { 19 })
            }
            _ => format!("{year:0>4}"),
        };
        let fields = match (self, has_month_name, &numbers[..]) {
            (_, _, [first, ..]) if 2 < first.len() => return None,
            (_, true, [_, year]) if 2 < year.len() => return None,
            (Self::Ymd, true, &[year, day]) | (_, true, &[day, year]) => {
                vec![full(year), day.to_owned()]
            }
            (Self::Mdy, false, &[month, day, year])
            | (Self::Dmy, false, &[day, month, year])
            | (Self::Ymd, false, &[year, month, day]) => {
                vec![full(year), month.to_owned(), day.to_owned()]
            }
            _ => return None,
        };
        if let [year, month, day] = &fields[..] {
            let date = || {
                NaiveDate::from_ymd_opt(year.parse().ok()?, month.parse().ok()?, day.parse().ok()?)
            };
            if !is_before_christ && date().is_none() {
                return Some(format!("{text} ({})", self.name()));
            }
        }
        let (mut rewritten, mut end) = (String::new(), 0);
        for (number, field) in numbers.iter().zip(fields) {
            let start = number.as_ptr().addr() - text.as_ptr().addr();
            let between = &text[end..start];
            let is_separator = 0 < end && matches!(between, "/" | ".");
            rewritten.extend([if is_separator { "-" } else { between }, &field]);
            end = start + number.len();
        }
        Some(rewritten + &text[end..])
    }
}

#[cfg(test)]
mod tests {
    use super::DateOrder::{Dmy, Mdy, Ymd};

    #[test]
    fn an_ambiguous_date_gets_its_year_first() {
        for (order, text, expected) in [
            (Dmy, "03/04/2024", Some("2024-04-03")),
            (Mdy, "03/04/2024", Some("2024-03-04")),
            (Ymd, "03.04.05", Some("2003-04-05")),
            (Dmy, "3-4-99 4:05 PM +02", Some("1999-4-3 4:05 PM +02")),
            (Dmy, "03/04/44 BC", Some("0044-04-03 BC")),
            (Ymd, "99-Jan-08", Some("1999-Jan-08")),
            (Dmy, "08-Jan-99", Some("1999-Jan-08")),
            (Dmy, "{03/04/2024,NULL}", Some("{\"2024-04-03\",NULL}")),
            (Dmy, "04/13/24", Some("04/13/24 (DMY)")),
            (Dmy, "04/13/24 (DMY)", None),
            (Dmy, "2024-03-04", None),
            (Ymd, "Jan 8, 2024", None),
            (Dmy, "today", None),
            (Dmy, "{}", None),
        ] {
            assert_eq!(order.unambiguous(text).as_deref(), expected, "{text}");
        }
    }
}
