//! Numeric functions that the binder puts into a plan.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, AsArray as _, Decimal128Array, Decimal256Array, Float64Array,
};
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::compute::{binary, is_not_null, try_binary};
use datafusion::arrow::datatypes::{
    ArrowNativeTypeOp as _, DataType, Decimal128Type, Decimal256Type, DecimalType as _,
    Float64Type, Int32Type, i256,
};
use datafusion::arrow::error::ArrowError;
use datafusion::error::{DataFusionError, Result as PlanResult};

use alluvium_rows::cast::{Loss, cast, loss};
use alluvium_sql::{Rounding, UNROUNDED, Underflow};

use super::function::Function;
use crate::error::Error;

/// The double nearest to an integer or a decimal.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct AsDouble;

impl Function for AsDouble {
    const NAME: &'static str = "as_double";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Float64
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(cast(&args[0], &DataType::Float64)?)
    }
}

/// Rounds a double that stands for a decimal: 1.005 is a tie, though its double is just below.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct RoundNumeric;

impl Function for RoundNumeric {
    const NAME: &'static str = "round_numeric";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Float64
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let values = args[0].as_primitive::<Float64Type>();
        let rounded: Float64Array =
            binary(values, args[1].as_primitive::<Int32Type>(), |value, places| {
                let factor = 10_f64.powi(places.clamp(-308, 308).abs());
                let scaled = if places < 0 { value / factor } else { value * factor };
                let rounded = match scaled.abs() {
                    ..1e14 => (scaled * (1.0 + 2.0 * f64::EPSILON)).round(),
                    ..1e16 => scaled.round(),
                    _ => return value,
                };
                0.0 + if places < 0 { rounded * factor } else { rounded / factor }
            })?;
        Ok(Arc::new(rounded))
    }
}

/// Divides decimals, and rounds half away from zero. Arrow's division truncates after four places.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Quotient {
    pub(super) to: DataType,
    pub(super) underflow: Underflow,
}

impl Function for Quotient {
    const NAME: &'static str = "decimal_divide";

    fn result_type(&self, _first: &DataType) -> DataType {
        if self.underflow == Underflow::Deferred { UNROUNDED } else { self.to.clone() }
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let DataType::Decimal128(_, scale) = self.to else {
            unreachable!("a quotient is a decimal")
        };
        let shift = i32::from(scale) - scale_of(&args[0]) + scale_of(&args[1]);
        let [up, down] = [shift, -shift].map(|it| power_of_ten(it.max(0)));
        let (up, down) = (up?, down?);
        let wide = |left: i256, right: i256| {
            let (dividend, divisor) = (left.mul_checked(up)?, right.mul_checked(down)?);
            let quotient = divided(dividend, divisor, Rounding::Nearest)?.to_i128();
            let quotient =
                quotient.filter(|it| Decimal128Type::is_valid_decimal_precision(*it, 38));
            quotient.ok_or_else(|| {
                let name = alluvium_rows::schema::type_name(&self.to);
                ArrowError::ArithmeticOverflow(format!("quotient is out of range for {name}"))
            })
        };
        let factor = up.to_i128().filter(|_| 0 <= shift).map(i128::unsigned_abs);
        let narrow = |left: i128, right: i128| {
            let (dividend, divisor) = (left.unsigned_abs(), right.unsigned_abs());
            let size =
                dividend.checked_mul(factor?)?.checked_add(divisor / 2)?.checked_div(divisor)?;
            let size = i128::try_from(size).ok()?;
            Decimal128Type::is_valid_decimal_precision(size, 38)
                .then(|| size * left.signum() * right.signum())
        };
        let quotients: Decimal128Array =
            match [0, 1].map(|side| args[side].as_primitive_opt::<Decimal128Type>()) {
                [Some(left), Some(right)] => try_binary(left, right, |left, right| {
                    let exact = || wide(i256::from_i128(left), i256::from_i128(right));
                    narrow(left, right).map_or_else(exact, Ok)
                })?,
                _ => try_binary(&widened(&args[0])?, &widened(&args[1])?, wide)?,
            };
        self.guarded(quotients.with_data_type(self.to.clone()), args)
    }
}

impl Quotient {
    /// Handles the quotients that are zero although their dividends are not.
    fn guarded(&self, quotients: Decimal128Array, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        if self.underflow == Underflow::Zero {
            return Ok(Arc::new(quotients));
        }
        let [dividends, divisors] = [widened(&args[0])?, widened(&args[1])?];
        let is_lost = |row: usize| {
            quotients.is_valid(row)
                && quotients.value(row) == 0
                && dividends.value(row) != i256::ZERO
        };
        if self.underflow == Underflow::Refused {
            if (0..quotients.len()).any(is_lost) {
                return Err(underflow(&format!(
                    "the quotient has {} decimal places",
                    quotients.scale()
                )));
            }
            return Ok(Arc::new(quotients));
        }
        let wide = cast(&quotients, &UNROUNDED)?;
        let up = power_of_ten((scale_of(&wide) - scale_of(&args[0]) + scale_of(&args[1])).max(0));
        let tiny = |dividend: i256, divisor: i256| {
            let exact =
                up.as_ref().ok().and_then(|up| dividend.checked_mul(*up)?.checked_div(divisor));
            exact.filter(|it| *it != i256::ZERO).unwrap_or(dividend.signum() * divisor.signum())
        };
        let each = wide.as_primitive::<Decimal256Type>().iter().enumerate();
        let deferred = each.map(|(row, own)| match is_lost(row) {
            true => Some(tiny(dividends.value(row), divisors.value(row))),
            false => own,
        });
        Ok(Arc::new(deferred.collect::<Decimal256Array>().with_data_type(UNROUNDED)))
    }
}

/// Returns its argument, unless a cast would round one of the numbers to zero.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Nonzero {
    pub(super) to: DataType,
    pub(super) underflow: Underflow,
}

impl Function for Nonzero {
    const NAME: &'static str = "nonzero";
    const IS_NAMED_BY_ARGUMENT: bool = true;

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        match loss(&args[0], &self.to) {
            Loss::Zero if self.underflow == Underflow::Deferred => deferred(&args[0], &self.to),
            Loss::Zero => Err(underflow("a numeric without a size has too few decimal places")),
            Loss::Digits | Loss::Nothing => Ok(Arc::clone(&args[0])),
        }
    }
}

/// Replaces each number that a wide decimal type would round to zero by the smallest that it holds.
fn deferred(values: &ArrayRef, to: &DataType) -> PlanResult<ArrayRef> {
    let texts = cast(values, &DataType::Utf8)?;
    let signs = texts.as_string::<i32>().iter().enumerate().map(|(row, text)| {
        let sign = if text?.trim_start().starts_with('-') { i256::MINUS_ONE } else { i256::ONE };
        (loss(&values.slice(row, 1), to) == Loss::Zero).then_some(sign)
    });
    let smallest = signs.collect::<Decimal256Array>().with_data_type(to.clone());
    let own = cast(&cast(&smallest, &DataType::Utf8)?, values.data_type())?;
    Ok(zip(&is_not_null(&smallest)?, &own, values)?)
}

fn underflow(reason: &str) -> DataFusionError {
    let advice = "cast its operand to a numeric with a larger scale, or round the value";
    Error::refused("22003", format!("a value would be rounded to zero: {reason}; {advice}")).into()
}

/// Rounds a decimal to some places, in its own type.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Rounded(pub(super) Rounding);

impl Function for Rounded {
    const NAME: &'static str = "decimal_round";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let (values, scale) = (widened(&args[0])?, scale_of(&args[0]));
        let places = args[1].as_primitive::<Int32Type>();
        let rounded: Decimal256Array = try_binary(&values, places, |value, places| {
            let step = power_of_ten(scale.saturating_sub(places).clamp(0, 76))?;
            divided(value, step, self.0)?.mul_checked(step)
        })?;
        narrowed(rounded.with_data_type(values.data_type().clone()), args[0].data_type())
    }
}

/// A power of a decimal, in a type that holds all its digits.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Power {
    pub(super) exponent: u8,
    pub(super) to: DataType,
}

impl Function for Power {
    const NAME: &'static str = "decimal_power";

    fn result_type(&self, _first: &DataType) -> DataType {
        self.to.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let powers = widened(&args[0])?
            .try_unary::<_, Decimal256Type, _>(|base| base.pow_checked(self.exponent.into()))?;
        let scale = i8::try_from(scale_of(&args[0]) * i32::from(self.exponent));
        narrowed(powers.with_precision_and_scale(76, scale.expect("the digits fit"))?, &self.to)
    }
}

fn scale_of(decimals: &ArrayRef) -> i32 {
    match decimals.data_type() {
        DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale) => (*scale).into(),
        _ => 0,
    }
}

fn power_of_ten(exponent: i32) -> Result<i256, ArrowError> {
    i256::from_i128(10).pow_checked(exponent.unsigned_abs())
}

fn widened(decimals: &ArrayRef) -> Result<Decimal256Array, ArrowError> {
    let scale = i8::try_from(scale_of(decimals)).expect("it is the scale of a decimal");
    Ok(cast(decimals, &DataType::Decimal256(76, scale))?.as_primitive().clone())
}

fn narrowed(decimals: Decimal256Array, to: &DataType) -> PlanResult<ArrayRef> {
    decimals.validate_decimal_precision(76)?;
    Ok(cast(&decimals, to)?)
}

fn divided(dividend: i256, divisor: i256, rounding: Rounding) -> Result<i256, ArrowError> {
    let (quotient, rest) = (dividend.div_checked(divisor)?, dividend.mod_checked(divisor)?);
    let is_negative = dividend.is_negative() != divisor.is_negative();
    let is_away = match rounding {
        _ if rest == i256::ZERO => false,
        Rounding::Down => is_negative,
        Rounding::Up => !is_negative,
        Rounding::TowardZero => false,
        Rounding::Nearest => divisor.wrapping_abs() - rest.wrapping_abs() <= rest.wrapping_abs(),
    };
    let step = if is_negative { i256::MINUS_ONE } else { i256::ONE };
    if is_away { quotient.add_checked(step) } else { Ok(quotient) }
}
