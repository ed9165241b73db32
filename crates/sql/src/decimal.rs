//! The exact value of a numeric literal.

use alluvium_rows::cast::plain_decimal;
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};

use crate::expr::Literal;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Decimal {
    pub(crate) unscaled: i128,
    pub(crate) scale: u8,
}

impl Decimal {
    /// Reads a number of at most 38 digits.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let plain = plain_decimal(text)?;
        let (whole, fraction) = plain.split_once('.').unwrap_or((&plain, ""));
        let unscaled = [whole, fraction].concat().parse().ok()?;
        let decimal = Self { unscaled, scale: u8::try_from(fraction.len()).ok()? };
        (decimal.precision() <= DECIMAL128_MAX_PRECISION).then_some(decimal)
    }

    pub(crate) fn whole(value: i64) -> Self {
        Self { unscaled: value.into(), scale: 0 }
    }

    pub(crate) fn literal(self) -> Literal {
        let (precision, scale) = (self.precision(), self.scale.cast_signed());
        Literal::Decimal { unscaled: self.unscaled, precision, scale }
    }

    pub(crate) fn data_type(self) -> DataType {
        DataType::Decimal128(self.precision(), self.scale.cast_signed())
    }

    fn precision(self) -> u8 {
        let digits = self.unscaled.unsigned_abs().checked_ilog10().unwrap_or(0) + 1;
        u8::try_from(digits).expect("128 bits have 39 digits").max(self.scale)
    }
}
