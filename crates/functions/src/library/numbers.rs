//! Mathematical functions.

use arrow::error::ArrowError;
use bigdecimal::{BigDecimal, ToPrimitive as _, Zero as _};

use super::Scalars;
use crate::call::Call;
use crate::error::{Result, invalid_parameter, out_of_range, with_state};
use crate::value::Value;

/// The scale of a `numeric` result.
const SERIES_SCALE_MAX: i64 = 10;

pub(super) const FUNCTIONS: Scalars = &[
    ("div(numeric, numeric) numeric(38)", |call| {
        quotient(&call[0].numeric()?, &call[1].numeric()?).map(Value::Numeric)
    }),
    // The rows of `generate_series` with fractions.
    ("numeric_series(numeric, numeric, numeric = 1) numeric[]", series),
    ("scale(numeric) int", |call| Ok(scale(&call[0].numeric()?))),
    ("min_scale(numeric) int", |call| Ok(scale(&call[0].numeric()?.normalized()))),
    // The binder keeps the digits of a decimal, and only changes how it is printed.
    ("trim_scale(numeric) numeric", |call| Ok(Value::Numeric(call[0].numeric()?))),
    ("to_hex(int) text", |call| Ok(format!("{:x}", call[0].integer() & 0xffff_ffff).into())),
    ("width_bucket(numeric, numeric, numeric, int) int", width_bucket),
    ("width_bucket(float8, float8, float8, int) int", width_bucket),
    ("width_bucket(T, T[]) int", |call| match call[1].elements() {
        bounds if bounds.iter().any(Value::is_null) => {
            Err(with_state("22004", "the bounds of width_bucket cannot be NULL"))
        }
        bounds => Ok(bounds.partition_point(|it| it.compare(&call[0]).is_le()).into()),
    }),
    ("sind(float8) float8", |call| checked(call, sine)),
    ("cosd(float8) float8", |call| checked(call, cosine)),
    ("tand(float8) float8", |call| checked(call, |it| sine(it) / cosine(it) + 0.0)),
    ("cotd(float8) float8", |call| checked(call, |it| cosine(it) / sine(it) + 0.0)),
    ("asind(float8) float8", |call| checked(call, |it| degrees(it, f64::asin))),
    ("acosd(float8) float8", |call| checked(call, |it| degrees(it, f64::acos))),
    ("atand(float8) float8", |call| checked(call, |it| it.atan().to_degrees())),
    ("atan2d(float8, float8) float8", |call| {
        Ok(Value::Double(call[0].double().atan2(call[1].double()).to_degrees()))
    }),
];

fn scale(number: &BigDecimal) -> Value<'static> {
    Value::Integer(number.fractional_digit_count().max(0))
}

fn series<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (first, last, step) = (call[0].numeric()?, call[1].numeric()?, call[2].numeric()?);
    if step.is_zero() {
        return Err(invalid_parameter("step size cannot equal zero"));
    }
    if [&first, &step].iter().any(|it| SERIES_SCALE_MAX < it.normalized().fractional_digit_count())
    {
        return Err(invalid_parameter(format!(
            "a series has at most {SERIES_SCALE_MAX} decimal places"
        )));
    }
    let count = quotient(&(last - &first + &step), &step)?.max(BigDecimal::zero());
    let count = count.to_usize().unwrap_or(usize::MAX);
    call.reserve(count.saturating_mul(2 * size_of::<Value<'_>>()))?;
    let numbers = std::iter::successors(Some(first), |previous| Some(previous + &step));
    Ok(Value::Array(numbers.take(count).map(Value::Numeric).collect()))
}

/// Divides, and truncates towards zero.
fn quotient(dividend: &BigDecimal, divisor: &BigDecimal) -> Result<BigDecimal> {
    if divisor.is_zero() {
        return Err(ArrowError::DivideByZero.into());
    }
    let scale = dividend.fractional_digit_count().max(divisor.fractional_digit_count());
    let whole = |number: &BigDecimal| number.with_scale(scale).into_bigint_and_exponent().0;
    Ok((whole(dividend) / whole(divisor)).into())
}

fn width_bucket<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let ([value, low, high], count) = ([&call[0], &call[1], &call[2]], call[3].integer());
    let (direction, width) = (low.compare(high), high.double() - low.double());
    if count < 1 || direction.is_eq() || !width.is_finite() || value.double().is_nan() {
        let why = "width_bucket needs a number, two different finite bounds and a positive count";
        return Err(with_state("2201G", why));
    }
    let below = match value {
        _ if value.compare(low) == direction => Some(-1),
        _ if value.compare(high) != direction => Some(count),
        Value::Numeric(value) => {
            let (low, high) = (low.numeric()?, high.numeric()?);
            quotient(&((value - &low) * BigDecimal::from(count)), &(high - low))?.to_i64()
        }
        // Rounding must not move a value into the bucket above the bounds.
        _ => {
            (count as f64 * ((value.double() - low.double()) / width)).to_i64().min(Some(count - 1))
        }
    };
    Ok(Value::Integer(below.ok_or_else(|| out_of_range("integer"))? + 1))
}

/// Applies a function, and refuses an argument outside of its domain.
fn checked<'a>(call: &Call<'a>, function: fn(f64) -> f64) -> Result<Value<'a>> {
    let (argument, result) = (call[0].double(), function(call[0].double()));
    match result.is_nan() && !argument.is_nan() {
        true => Err(out_of_range("argument")),
        false => Ok(Value::Double(result)),
    }
}

/// It is exact where the result is rational.
fn sine(degrees: f64) -> f64 {
    match degrees % 360.0 {
        turned if turned < 0.0 => -sine(-turned),
        turned if 180.0 < turned => -sine(turned - 180.0),
        turned if 90.0 < turned => sine(180.0 - turned),
        30.0 => 0.5,
        turned => turned.to_radians().sin(),
    }
}

fn cosine(degrees: f64) -> f64 {
    let turned = degrees.abs() % 360.0;
    sine(90.0 - turned.min(360.0 - turned))
}

/// It is exact for the multiples of a half.
fn degrees(ratio: f64, inverse: fn(f64) -> f64) -> f64 {
    let degrees = inverse(ratio).to_degrees();
    if ratio % 0.5 == 0.0 { degrees.round() } else { degrees }
}
