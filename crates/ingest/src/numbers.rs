//! Integers, decimals and floats parsed from text.

use std::fmt::LowerExp;
use std::str::FromStr;

use crate::text::Fault;

/// The parts of a number in decimal notation, such as `-12.50e3`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Numeral<'a> {
    is_negative: bool,
    whole: &'a str,
    fraction: Option<&'a str>,
    exponent: Option<i32>,
}

impl<'a> Numeral<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (whole, rest) = split_digits(text.strip_prefix(['-', '+']).unwrap_or(text));
        let (fraction, rest) = match rest.strip_prefix('.').map(split_digits) {
            Some((fraction, rest)) => (Some(fraction), rest),
            None => (None, rest),
        };
        let exponent = match rest {
            "" => None,
            _ => Some(rest.strip_prefix(['e', 'E'])?.parse().ok()?),
        };
        let has_digits = !whole.is_empty() || fraction.is_some_and(|digits| !digits.is_empty());
        has_digits.then(|| Self { is_negative: text.starts_with('-'), whole, fraction, exponent })
    }

    /// Returns whether it is written without a point and an exponent.
    pub(crate) fn is_integer(self) -> bool {
        self.fraction.is_none() && self.exponent.is_none()
    }

    /// Returns whether it is written as `007` or `01.5` are.
    pub(crate) fn has_leading_zero(self) -> bool {
        1 < self.whole.len() && self.whole.starts_with('0')
    }

    /// Returns the digits before the point and the digits after it that a decimal type needs.
    pub(crate) fn size(self) -> (i64, i64) {
        let (count, power) = self.significant();
        ((count + power).max(0), (-power).max(0))
    }

    /// Returns whether `value`, the nearest float, has every digit of this number. That holds for
    /// `0.1`, and for all that a program prints for a float, with few digits or with many.
    pub(crate) fn is_kept_by(self, value: impl LowerExp) -> bool {
        let (count, power) = self.significant();
        let is_same = |printed: String| {
            Numeral::parse(&printed).is_some_and(|other| {
                other.significant() == (count, power) && other.digits().eq(self.digits())
            })
        };
        // A double has at most 767 significant digits.
        let places = usize::try_from((count - 1).min(800)).unwrap_or(0);
        is_same(format!("{value:e}")) || is_same(format!("{value:.places$e}"))
    }

    /// Returns the number of significant digits, and the power of ten of the last one.
    pub(crate) fn significant(self) -> (i64, i64) {
        let leading = self.written().take_while(|digit| *digit == b'0').count();
        let places = self.fraction.map_or(0, str::len);
        let written = self.whole.len() + places;
        if leading == written {
            return (0, 0);
        }
        let trailing = self.written().rev().take_while(|digit| *digit == b'0').count();
        let power = i64::from(self.exponent.unwrap_or(0)) - places as i64 + trailing as i64;
        ((written - leading - trailing) as i64, power)
    }

    fn written(self) -> impl DoubleEndedIterator<Item = u8> + 'a {
        self.whole.bytes().chain(self.fraction.unwrap_or_default().bytes())
    }

    /// Returns the significant digits.
    fn digits(self) -> impl Iterator<Item = u8> + 'a {
        let count = usize::try_from(self.significant().0).unwrap_or(0);
        self.written().skip_while(|digit| *digit == b'0').take(count)
    }
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().position(|byte| !byte.is_ascii_digit()).unwrap_or(text.len()))
}

pub(crate) fn parse_integer<T: TryFrom<i128>>(text: &str) -> Result<T, Fault> {
    let wide = text.parse::<i64>().map(i128::from).or_else(|_large| text.parse());
    wide.ok().and_then(|wide| T::try_from(wide).ok()).ok_or(Fault::Invalid)
}

/// Returns the unscaled value of a decimal that fits the precision and scale exactly.
pub(crate) fn parse_decimal(text: &str, precision: u8, scale: i8) -> Result<i128, Fault> {
    let numeral = Numeral::parse(text.trim()).ok_or(Fault::Invalid)?;
    let (count, power) = numeral.significant();
    if count == 0 {
        return Ok(0);
    }
    let zeros = u32::try_from(power + i64::from(scale)).map_err(|_negative| Fault::Inexact)?;
    if i64::from(precision.min(38)) < count + i64::from(zeros) {
        return Err(Fault::Inexact);
    }
    let digits = numeral.digits().fold(0, |sum, digit| sum * 10 + i128::from(digit - b'0'));
    Ok(digits * 10_i128.pow(zeros) * if numeral.is_negative { -1 } else { 1 })
}

/// Returns the nearest float with a mantissa of `BITS` bits.
///
/// A number is refused if it would become infinite or zero, or if it is written without an exponent
/// and would change before the point, as 2^53 + 1 does in a double.
pub(crate) fn parse_float<T, const BITS: u32>(text: &str) -> Result<T, Fault>
where
    T: FromStr + Into<f64> + LowerExp + Copy,
{
    let value: T = text.parse().map_err(|_invalid| Fault::Invalid)?;
    let size = value.into().abs();
    let is_ordinary = 0.0 < size && size < (1_u64 << BITS) as f64;
    // Without a digit it is NaN or infinity.
    if is_ordinary || !text.bytes().any(|byte| byte.is_ascii_digit()) {
        return Ok(value);
    }
    let numeral = Numeral::parse(text).ok_or(Fault::Inexact)?;
    let fits = match size == 0.0 {
        true => numeral.significant().0 == 0,
        false => size.is_finite() && (numeral.exponent.is_some() || numeral.is_kept_by(value)),
    };
    if fits { Ok(value) } else { Err(Fault::Inexact) }
}

pub(crate) fn parse_double(text: &str) -> Result<f64, Fault> {
    parse_float::<f64, { f64::MANTISSA_DIGITS }>(text)
}
