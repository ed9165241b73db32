//! Casts between floats, decimals, integers and their text.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray as _, ListArray, StringArray};
use arrow::datatypes::{DataType, Decimal128Type, Field, Float32Type, Float64Type};
use arrow::error::ArrowError;

use super::{out_of_range, strict};
use crate::schema::type_name;

/// The largest exponent that is written out. It is beyond every double.
const EXPONENT_MAX: u32 = 400;

/// The powers of ten that a double holds exactly.
const EXACT_POWERS: std::ops::RangeInclusive<i8> = 0..=22;

/// Returns a number in decimal notation without its exponent: `-1.50e1` is `-15.0`.
///
/// Returns `None` for text that is not such a number.
#[must_use]
pub fn plain_decimal(text: &str) -> Option<String> {
    let text = text.trim_ascii();
    let (sign, unsigned) = match text.strip_prefix('-') {
        Some(unsigned) => ("-", unsigned),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
        None => (unsigned, 0),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    let is_number = !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit());
    if !is_number || exponent.unsigned_abs() > EXPONENT_MAX {
        return None;
    }
    let shift = usize::try_from(exponent.unsigned_abs()).ok()?;
    let (digits, point) = match exponent < 0 {
        true => (format!("{}{digits}", "0".repeat(shift)), whole.len()),
        false => (digits + &"0".repeat(shift.saturating_sub(fraction.len())), whole.len() + shift),
    };
    let (whole, fraction) = digits.split_at(point);
    let whole = Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty());
    let point = if fraction.is_empty() { "" } else { "." };
    Some(format!("{sign}{}{point}{fraction}", whole.unwrap_or("0")))
}

/// Returns the text of a decimal without the zeros at the end of its fraction.
#[must_use]
pub fn without_padding(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}

/// Returns the text of each decimal, also within lists, without the zeros at the end of its fraction.
///
/// # Errors
/// If the values have no text.
pub fn unpadded(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    if let Some(lists) = values.as_list_opt::<i32>() {
        let (_, offsets, elements, nulls) = lists.clone().into_parts();
        let texts = unpadded(&elements)?;
        let field = Field::new_list_field(texts.data_type().clone(), true);
        return Ok(Arc::new(ListArray::new(field.into(), offsets, texts, nulls)));
    }
    let texts = strict(values, &DataType::Utf8)?;
    let texts = texts.as_string::<i32>().iter().map(|it| it.map(without_padding));
    Ok(Arc::new(texts.collect::<StringArray>()))
}

/// What numbers lose when they are rounded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    /// All are exact.
    Nothing,
    /// Some have more places.
    Digits,
    /// Some become zero.
    Zero,
}

/// Returns the most that any of some values loses as a decimal, or as an array of decimals. One that
/// cannot be converted loses nothing.
#[must_use]
pub fn loss(values: &dyn Array, to: &DataType) -> Loss {
    let DataType::List(element) = to else {
        return if to.is_decimal() { loss_at(values, scale_of(to)) } else { Loss::Nothing };
    };
    let texts = with_texts(to).filter(|_| values.data_type().is_string());
    let parsed = texts.and_then(|it| super::cast(values, &it).ok());
    let lists = parsed.as_deref().unwrap_or(values).as_list_opt::<i32>();
    let each = lists.iter().flat_map(|it| it.iter()).flatten();
    each.map(|it| loss(&it, element.data_type())).max().unwrap_or(Loss::Nothing)
}

/// Returns a type with text in the place of its decimals, if it has any.
fn with_texts(own: &DataType) -> Option<DataType> {
    match own {
        DataType::List(element) => Some(DataType::new_list(with_texts(element.data_type())?, true)),
        _ => own.is_decimal().then_some(DataType::Utf8),
    }
}

fn loss_at(values: &dyn Array, places: i8) -> Loss {
    let from = values.data_type();
    let texts = match from {
        DataType::Float32 | DataType::Float64 => {
            significant_digits(values).ok().map(|it| Arc::new(it) as _)
        }
        _ if from.is_string() || places < scale_of(from) => strict(values, &DataType::Utf8).ok(),
        _ => None,
    };
    let places = usize::try_from(places).unwrap_or(0);
    let of_text = |text: &str| {
        let plain = (places < text.len() || text.contains(['e', 'E']))
            .then(|| plain_decimal(&text.replace('_', "")))??;
        let (whole, fraction) = without_padding(&plain).split_once('.')?;
        let (kept, rest) = fraction.split_at_checked(places).filter(|it| !it.1.is_empty())?;
        let is_zero = [whole, kept].concat().trim_matches(['-', '0']).is_empty() && rest < "5";
        Some(if is_zero { Loss::Zero } else { Loss::Digits })
    };
    let texts = texts.iter().flat_map(|it: &ArrayRef| it.as_string::<i32>()).flatten();
    texts.filter_map(of_text).max().unwrap_or(Loss::Nothing)
}

/// Rounds half to even.
pub(super) fn float_to_integer(values: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let doubles = strict(values, &DataType::Float64)?;
    strict(&doubles.as_primitive::<Float64Type>().unary::<_, Float64Type>(f64::round_ties_even), to)
}

pub(super) fn float_to_decimal(values: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    text_to_decimal(&significant_digits(values)?, to)
}

/// Keeps the 15 digits that every double holds, or the 6 of a real. The rest is binary noise.
fn significant_digits(floats: &dyn Array) -> Result<StringArray, ArrowError> {
    let fraction_digits = if *floats.data_type() == DataType::Float32 { 5 } else { 14 };
    let doubles = strict(floats, &DataType::Float64)?;
    let texts = doubles.as_primitive::<Float64Type>().iter();
    Ok(texts.map(|value| value.map(|value| format!("{value:.fraction_digits$e}"))).collect())
}

/// Returns the decimal digits of a number that has underscores between its digits, or a prefix such
/// as `0x`.
fn ungrouped(text: &str) -> Option<String> {
    let text = text.trim_ascii();
    let (sign, unsigned) = text.split_at(usize::from(text.starts_with(['+', '-'])));
    let (radix, digits) = match unsigned.as_bytes() {
        [b'0', b'b' | b'B', ..] => (2, &unsigned[2..]),
        [b'0', b'o' | b'O', ..] => (8, &unsigned[2..]),
        [b'0', b'x' | b'X', ..] => (16, &unsigned[2..]),
        _ => (10, unsigned),
    };
    let is_digit = |it: char| it.is_digit(radix);
    let separates = |(at, _)| {
        (digits[..at].ends_with(is_digit) || (at == 0 && radix != 10))
            && digits[at + 1..].starts_with(is_digit)
    };
    let plain = digits.match_indices('_').all(separates).then(|| digits.replace('_', ""))?;
    match radix {
        10 => Some(format!("{sign}{plain}")),
        _ if plain.starts_with('+') => None,
        _ => Some(format!("{sign}{}", u128::from_str_radix(&plain, radix).ok()?)),
    }
}

/// Reads integers or decimals from text that may have forms such as `1_000` and `0x1F`. Only a cast that
/// would fail otherwise tries this, so that `try_cast` keeps its NULLs.
#[must_use]
pub fn grouped_numbers(values: &dyn Array, to: &DataType) -> Option<ArrayRef> {
    let texts = values.as_string_opt::<i32>().filter(|_| to.is_integer() || to.is_decimal())?;
    let plain = |text: &str| ungrouped(text).unwrap_or_else(|| text.to_owned());
    super::cast(&texts.iter().map(|text| text.map(plain)).collect::<StringArray>(), to).ok()
}

/// Rounds half away from zero.
pub(super) fn text_to_decimal(texts: &StringArray, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let places = usize::try_from(scale_of(to)).unwrap_or(0);
    let plain = |text: &str| {
        let invalid =
            || ArrowError::CastError(format!("'{text}' is not a valid {}", type_name(to)));
        let mut plain = plain_decimal(text).ok_or_else(invalid)?;
        // One more digit decides the rounding, and Arrow cannot read hundreds.
        if let Some(point) = plain.find('.') {
            plain.truncate(point + places + 2);
        }
        Ok(plain)
    };
    let plain = texts.iter().map(|text| text.map(plain).transpose());
    strict(&plain.collect::<Result<StringArray, ArrowError>>()?, to)
}

/// Returns the nearest float.
pub(super) fn decimal_to_float(values: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let scale = scale_of(values.data_type());
    if let Some(decimals) = values.as_primitive_opt::<Decimal128Type>()
        && *to == DataType::Float64
        && EXACT_POWERS.contains(&scale)
        && decimals.values().iter().all(|value| value.unsigned_abs() < 1 << f64::MANTISSA_DIGITS)
    {
        // Both operands are exact, so the division is the only rounding.
        let divisor = 10_i128.pow(u32::from(scale.unsigned_abs())) as f64;
        #[expect(clippy::cast_possible_truncation, reason = "each value has at most 53 bits")]
        let quotients = decimals.unary::<_, Float64Type>(|value| value as i64 as f64 / divisor);
        return Ok(Arc::new(quotients));
    }
    text_to_float(strict(values, &DataType::Utf8)?.as_string(), to)
}

/// Refuses a number that would become infinite or zero.
pub(super) fn text_to_float(texts: &StringArray, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let floats = strict(texts, to)?;
    let doubles = strict(&floats, &DataType::Float64)?;
    for (text, double) in texts.iter().zip(doubles.as_primitive::<Float64Type>()) {
        let (Some(text), Some(double)) = (text, double) else { continue };
        if double == 0.0 || double.is_infinite() {
            let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
            if mantissa.bytes().any(|digit| matches!(digit, b'1'..=b'9')) {
                return Err(out_of_range(text, to));
            }
        }
    }
    Ok(floats)
}

/// Refuses a number that would become infinite or zero.
pub(super) fn double_to_real(values: &dyn Array) -> Result<ArrayRef, ArrowError> {
    let reals = values.as_primitive::<Float64Type>().try_unary::<_, Float32Type, _>(|double| {
        #[expect(clippy::cast_possible_truncation, reason = "the cast rounds to the nearest")]
        let real = double as f32;
        let is_lost = real.is_finite() != double.is_finite() || (real == 0.0) != (double == 0.0);
        match is_lost {
            true => Err(out_of_range(format!("{double:e}"), &DataType::Float32)),
            false => Ok(real),
        }
    });
    Ok(Arc::new(reals?))
}

fn scale_of(decimal: &DataType) -> i8 {
    match decimal {
        DataType::Decimal32(_, scale)
        | DataType::Decimal64(_, scale)
        | DataType::Decimal128(_, scale)
        | DataType::Decimal256(_, scale) => *scale,
        _ => 0,
    }
}
