//! What a field looks like before its column has a type. This tells headers from data.

use super::{NULL_MARKERS, iso_date};
use crate::DateOrder;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Also a NULL marker, or a placeholder such as `-`.
    Empty,
    /// Digits without letters, in any spelling, or a float.
    Number,
    Date,
    Text,
}

impl Shape {
    pub(crate) fn of(text: &str) -> Self {
        let text = text.trim();
        let is_date = |order| iso_date(text, order, None).is_some();
        if text.chars().all(|it| "-–?.".contains(it)) || NULL_MARKERS.contains(&text) {
            Self::Empty
        } else if matches!(text, "NaN" | "nan" | "inf" | "-inf") {
            Self::Number
        } else if !text.contains(|it: char| it.is_ascii_digit()) {
            Self::Text
        } else if text.parse::<f64>().is_ok() {
            Self::Number
        } else if is_date(DateOrder::DayFirst) || is_date(DateOrder::MonthFirst) {
            Self::Date
        } else if text.contains(char::is_alphabetic) {
            Self::Text
        } else {
            Self::Number
        }
    }

    pub(crate) fn is_typed(self) -> bool {
        matches!(self, Self::Number | Self::Date)
    }
}
