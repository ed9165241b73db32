//! The arithmetic of a path, and its methods that convert one item.

use bigdecimal::num_bigint::BigInt;
use bigdecimal::{BigDecimal, Num as _, RoundingMode, ToPrimitive as _, Zero as _};

use super::item::Item;
use super::syntax::{Method, Operator};
use crate::error::{Result, invalid_parameter, with_state};

/// The longest text of a number, and the most zeros that its exponent may stand for.
const DIGITS_MAX: usize = 1_000;
/// The significant digits of a quotient, at least.
const QUOTIENT_DIGITS: i64 = 16;
/// The most decimal places of a quotient, and the most digits of `decimal()`.
const SCALE_MAX: i64 = 1_000;

/// Reads a number in any base, with single underscores between its digits.
pub(super) fn number_of(text: &str) -> Option<BigDecimal> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase();
    let mut bases = [("0x", 16), ("0o", 8), ("0b", 2)].into_iter();
    let based = bases.find_map(|(prefix, radix)| Some((unsigned.strip_prefix(prefix)?, radix)));
    let (digits, radix) = based.unwrap_or((&unsigned, 10));
    let is_digit = |it: char| it.is_digit(radix);
    let is_between_digits =
        |at: usize| digits[..at].ends_with(is_digit) && digits[at + 1..].starts_with(is_digit);
    if DIGITS_MAX < text.len()
        || !digits.trim_start_matches('.').starts_with(is_digit)
        || !digits.match_indices('_').all(|it| is_between_digits(it.0))
    {
        return None;
    }
    let digits = digits.replace('_', "");
    let number: BigDecimal = match radix {
        10 => alluvium_rows::cast::plain_decimal(&digits)?.parse().ok()?,
        _ => BigInt::from_str_radix(&digits, radix).ok()?.into(),
    };
    Some(if text.starts_with('-') { -number } else { number })
}

pub(super) fn arithmetic(
    operator: Operator,
    left: &BigDecimal,
    right: &BigDecimal,
) -> Result<Item> {
    let scales = [left, right].map(BigDecimal::fractional_digit_count);
    let scale = scales[0].max(scales[1]);
    let result = match operator {
        Operator::Add => (left + right).with_scale(scale),
        Operator::Subtract => (left - right).with_scale(scale),
        Operator::Multiply => (left * right).with_scale(scales[0] + scales[1]),
        _ if right.is_zero() => return Err(with_state("22012", "division by zero")),
        Operator::Modulo => (left % right).with_scale(scale),
        _ => {
            let places = quotient_scale(left, right).max(scale).min(SCALE_MAX);
            let whole = |it: &BigDecimal, scale| it.with_scale(scale).into_bigint_and_exponent().0;
            let truncated = whole(left, scale + places + 1) / whole(right, scale);
            BigDecimal::new(truncated, places + 1).with_scale_round(places, RoundingMode::HalfUp)
        }
    };
    Ok(result.into())
}

/// PostgreSQL estimates the size of a quotient from the first group of four digits of each side.
fn quotient_scale(dividend: &BigDecimal, divisor: &BigDecimal) -> i64 {
    let [above, below] = [dividend, divisor].map(|number| {
        let weight = if number.is_zero() { 0 } else { number.order_of_magnitude().div_euclid(4) };
        let (digits, scale) = number.abs().into_bigint_and_exponent();
        (weight, BigDecimal::new(digits, scale + 4 * weight).with_scale(0))
    });
    QUOTIENT_DIGITS - 4 * (above.0 - below.0 - i64::from(above.1 <= below.1))
}

/// Applies a method other than `size()` and `keyvalue()`.
pub(super) fn converted(method: Method, arguments: &[i64], item: &Item) -> Result<Item> {
    let rounded = |number: &BigDecimal, mode| Item::from(number.with_scale_round(0, mode));
    let result = match (method, item) {
        (Method::Type, _) => Some(Item::Text(type_name(item).into())),
        (Method::Abs, Item::Number(it)) => Some(it.abs().into()),
        (Method::Ceiling, Item::Number(it)) => Some(rounded(it, RoundingMode::Ceiling)),
        (Method::Floor, Item::Number(it)) => Some(rounded(it, RoundingMode::Floor)),
        (Method::Double, Item::Number(it)) => double(&it.to_string()).map(|_| item.clone()),
        (Method::Double, Item::Text(it)) => double(it.trim_ascii()).map(Item::from),
        (Method::Bigint | Method::Integer, _) => integer(item)
            .filter(|it| method == Method::Bigint || i32::try_from(*it).is_ok())
            .map(|it| BigDecimal::from(it).into()),
        (Method::Decimal | Method::Number, Item::Number(it)) => sized(it, arguments)?,
        (Method::Decimal | Method::Number, Item::Text(it)) => {
            number_of(it.trim_ascii()).map_or(Ok(None), |it| sized(&it, arguments))?
        }
        (Method::Boolean, _) => boolean(item).map(Item::Boolean),
        (Method::String, Item::Text(_)) => Some(item.clone()),
        (Method::String, Item::Number(_) | Item::Boolean(_)) => {
            let mut text = String::new();
            item.write(&mut text)?;
            Some(Item::Text(text.into()))
        }
        _ => None,
    };
    result.ok_or_else(|| {
        let (method, own) = (method.name(), type_name(item));
        with_state("22036", format!("jsonpath item method .{method}() cannot convert this {own}"))
    })
}

fn type_name(item: &Item) -> &'static str {
    match item {
        Item::Null => "null",
        Item::Boolean(_) => "boolean",
        Item::Number(_) | Item::ObjectId => "number",
        Item::Text(_) => "string",
        Item::Array(_) => "array",
        Item::Object(_) => "object",
    }
}

/// A double becomes a number with 15 digits.
fn double(text: &str) -> Option<BigDecimal> {
    let double = text.parse::<f64>().ok().filter(|it| it.is_finite())?;
    let is_lost = double == 0.0 && number_of(text).is_none_or(|it| !it.is_zero());
    Some(format!("{double:.14e}").parse::<BigDecimal>().ok().filter(|_| !is_lost)?.normalized())
}

fn integer(item: &Item) -> Option<i64> {
    match item {
        Item::Number(it) => it.with_scale_round(0, RoundingMode::HalfUp).to_i64(),
        Item::Text(it) if it.contains(['x', 'X']) || !it.contains(['.', 'e', 'E']) => {
            number_of(it.trim_ascii())?.to_i64()
        }
        _ => None,
    }
}

fn boolean(item: &Item) -> Option<bool> {
    match item {
        Item::Boolean(it) => Some(*it),
        Item::Number(it) => it.to_plain_string().parse::<i32>().ok().map(|it| it != 0),
        Item::Text(it) => match it.to_ascii_lowercase().as_str() {
            "" => None,
            "1" | "on" => Some(true),
            "0" | "of" | "off" => Some(false),
            word if "true".starts_with(word) || "yes".starts_with(word) => Some(true),
            word => ("false".starts_with(word) || "no".starts_with(word)).then_some(false),
        },
        _ => None,
    }
}

/// Rounds a number to a precision and a scale. Returns `None` if it has too many digits.
fn sized(number: &BigDecimal, arguments: &[i64]) -> Result<Option<Item>> {
    let Some(&precision) = arguments.first() else { return Ok(Some(number.clone().into())) };
    let scale = arguments.get(1).copied().unwrap_or(0);
    if !(1..=SCALE_MAX).contains(&precision) || SCALE_MAX < scale.abs() {
        return Err(invalid_parameter(format!("decimal({precision},{scale}) is not a valid type")));
    }
    let rounded = number.with_scale_round(scale, RoundingMode::HalfUp);
    let fits = rounded.is_zero() || rounded.order_of_magnitude() < precision - scale;
    Ok(fits.then(|| rounded.into()))
}
