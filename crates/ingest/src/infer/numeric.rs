//! The choice of a numeric type that keeps every digit of a column.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};

use crate::numbers::{Numeral, parse_double};

/// Any number with at most this many significant digits survives a double of normal size.
const DOUBLE_DIGITS: i64 = 15;

/// Returns whether a number looks like a double that a program printed: `%.17g` and `%.18e` write
/// more digits than the double needs.
fn is_printed_double(text: &str) -> bool {
    const PRINTED_DIGITS: usize = 17;
    let digits = text.trim_start_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit);
    text.contains(['e', 'E']) || digits.count() <= PRINTED_DIGITS
}

/// A summary of the numbers of a column.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Numeric {
    has_fractions: bool,
    has_non_finite: bool,
    exceeds_double: bool,
    exceeds_int64: bool,
    exceeds_uint64: bool,
    /// A double would lose digits of a number that is written as an integer.
    rounds_integer: bool,
    /// A double would lose digits of another number.
    rounds_fraction: bool,
    whole_digits: i64,
    scale: i64,
}

impl Numeric {
    pub(super) fn observe(&mut self, text: &str, numeral: Numeral<'_>) {
        let (whole_digits, scale) = numeral.size();
        self.whole_digits = self.whole_digits.max(whole_digits);
        self.scale = self.scale.max(scale);
        let is_small = whole_digits + scale <= DOUBLE_DIGITS;
        let rounds = !is_small && !parse_double(text).is_ok_and(|value| numeral.is_kept_by(value));
        if numeral.is_integer() {
            self.exceeds_int64 |= !is_small && text.parse::<i64>().is_err();
            self.exceeds_uint64 |= text.parse::<u64>().is_err();
            self.rounds_integer |= rounds;
        } else {
            self.has_fractions = true;
            self.exceeds_double |= rounds && parse_double(text).is_err();
            self.rounds_fraction |= rounds && !is_printed_double(text);
        }
    }

    /// Observes the digits of a number that a double holds. CSV has no unsigned type, so the sign
    /// does not matter.
    #[inline]
    pub(super) fn observe_short(&mut self, whole: &[u8], fraction: &[u8]) {
        let whole_digits = if whole == b"0" { 0 } else { whole.len() };
        let scale = fraction.iter().rposition(|digit| *digit != b'0').map_or(0, |last| last + 1);
        self.whole_digits = self.whole_digits.max(whole_digits as i64);
        self.scale = self.scale.max(scale as i64);
        self.has_fractions |= !fraction.is_empty();
    }

    pub(super) fn observe_non_finite(&mut self) {
        self.has_fractions = true;
        self.has_non_finite = true;
    }

    /// Returns the type of a CSV column. Long integers are mostly identifiers, and stay text.
    pub(super) fn csv_type(self) -> DataType {
        match self.exceeds_int64 {
            true => DataType::Utf8,
            false => self.exact_type().unwrap_or(DataType::Utf8),
        }
    }

    /// Returns the type of a JSON column, which is text if no numeric type is exact.
    pub(super) fn json_type(self) -> DataType {
        self.exact_type().unwrap_or(DataType::Utf8)
    }

    fn exact_type(self) -> Option<DataType> {
        match self {
            Self { has_fractions: false, exceeds_int64: false, .. } => Some(DataType::Int64),
            Self { has_fractions: false, exceeds_uint64: false, .. } => Some(DataType::UInt64),
            Self { has_fractions: false, .. } => self.decimal(),
            Self { rounds_fraction: true, .. } if self.decimal().is_some() => self.decimal(),
            Self { exceeds_double: true, .. } => None,
            Self { rounds_integer, .. } => (!rounds_integer).then_some(DataType::Float64),
        }
    }

    fn decimal(self) -> Option<DataType> {
        let fits = self.whole_digits + self.scale <= i64::from(DECIMAL128_MAX_PRECISION);
        let scale = i8::try_from(self.scale).ok().filter(|_| fits && !self.has_non_finite)?;
        Some(DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale))
    }
}
