//! Numeric functions that typing puts into a plan.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, Decimal128Array, Float64Array};
use datafusion::arrow::compute::{binary, try_binary};
use datafusion::arrow::datatypes::{
    ArrowNativeTypeOp as _, DataType, Decimal128Type, DecimalType as _, Float64Type, Int32Type,
    i256,
};
use datafusion::arrow::error::ArrowError;
use datafusion::error::Result as PlanResult;

use super::function::Function;

/// The double nearest to an integer or a decimal.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct AsDouble;

impl Function for AsDouble {
    const NAME: &'static str = "as_double";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Float64
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(alluvium_rows::cast::cast(&args[0], &DataType::Float64)?)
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
}

impl Function for Quotient {
    const NAME: &'static str = "decimal_divide";

    fn result_type(&self, _first: &DataType) -> DataType {
        self.to.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let [left, right] = [0, 1].map(|side| args[side].as_primitive::<Decimal128Type>());
        let DataType::Decimal128(_, scale) = self.to else {
            unreachable!("a quotient is a decimal")
        };
        let shift = i32::from(scale) - i32::from(left.scale()) + i32::from(right.scale());
        let factor = i256::from_i128(10).pow_checked(shift.unsigned_abs())?;
        let overflow = || {
            ArrowError::ArithmeticOverflow(format!(
                "quotient is out of range for {}",
                alluvium_rows::schema::type_name(&self.to)
            ))
        };
        let narrow_factor = factor.to_i128().map(i128::unsigned_abs);
        let narrow = |left: u128, right: u128| {
            left.checked_mul(narrow_factor?)?.checked_add(right / 2)?.checked_div(right)
        };
        let quotients: Decimal128Array = try_binary(left, right, |left, right| {
            let size = match narrow(left.unsigned_abs(), right.unsigned_abs()) {
                Some(size) => i128::try_from(size).ok(),
                None => {
                    let dividend = i256::from_i128(left).wrapping_abs().mul_checked(factor)?;
                    let divisor = i256::from_i128(right).wrapping_abs();
                    dividend.add_checked(divisor >> 1)?.div_checked(divisor)?.to_i128()
                }
            };
            let size = size.filter(|size| Decimal128Type::is_valid_decimal_precision(*size, 38));
            Ok(size.ok_or_else(overflow)? * left.signum() * right.signum())
        })?;
        Ok(Arc::new(quotients.with_data_type(self.to.clone())))
    }
}
