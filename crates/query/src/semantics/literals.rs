//! The exact values of a statement's numeric literals, which the binder reads as doubles.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::DECIMAL128_MAX_PRECISION;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, lit};
use datafusion::sql::sqlparser::ast::{Value, ValueWithSpan, Visit, Visitor};

use alluvium_rows::cast::plain_decimal;

use crate::error::Error;
use alluvium_sql::syntax::walk::Walk as _;

/// The literals with a point or an exponent that fit a decimal, by the bits of their double.
#[derive(Debug, Default)]
pub(crate) struct Literals(BTreeMap<u64, Decimal>);

#[derive(Debug, Clone, Copy)]
pub(super) struct Decimal {
    pub(super) unscaled: i128,
    pub(super) scale: u8,
}

impl Literals {
    /// Collects the literals of a statement or an expression.
    ///
    /// # Errors
    /// For a literal beyond the range of a double.
    pub(crate) fn add(&mut self, syntax: &impl Visit) -> Result<(), Error> {
        match syntax.walk(self) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(text) => Err(Error::InvalidStatement {
                message: format!("{text:?} is out of range for type double precision"),
            }),
        }
    }

    pub(super) fn exact(&self, double: f64) -> Option<Decimal> {
        let found = *self.0.get(&double.abs().to_bits())?;
        match double.is_sign_negative() {
            true => Some(Decimal { unscaled: -found.unscaled, ..found }),
            false => Some(found),
        }
    }
}

impl Visitor for Literals {
    type Break = String;

    fn pre_visit_value(&mut self, value: &ValueWithSpan) -> ControlFlow<String> {
        let Value::Number(text, _) = &value.value else { return ControlFlow::Continue(()) };
        let Some(double) = alluvium_sql::double_of(text) else {
            return ControlFlow::Continue(());
        };
        let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
        let is_zero = mantissa.bytes().all(|digit| matches!(digit, b'0' | b'.'));
        if double.is_infinite() || (double == 0.0 && !is_zero) {
            return ControlFlow::Break(text.clone());
        }
        if let Some(decimal) = Decimal::parse(text) {
            // Where a statement has both 1.5 and 1.50, both get the longer scale.
            let known = self.0.entry(double.to_bits()).or_insert(decimal);
            if known.scale < decimal.scale {
                *known = decimal;
            }
        }
        ControlFlow::Continue(())
    }
}

/// Returns the decimal that a string literal spells.
pub(crate) fn decimal_literal(text: &Expr) -> Option<Expr> {
    Some(lit(Decimal::parse(text.as_literal()?.try_as_str()??)?.scalar()))
}

impl Decimal {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let plain = plain_decimal(text)?;
        let (whole, fraction) = plain.split_once('.').unwrap_or((&plain, ""));
        let unscaled = [whole, fraction].concat().parse().ok()?;
        let decimal = Self { unscaled, scale: u8::try_from(fraction.len()).ok()? };
        (decimal.precision() <= DECIMAL128_MAX_PRECISION).then_some(decimal)
    }

    pub(super) fn scalar(self) -> ScalarValue {
        ScalarValue::Decimal128(Some(self.unscaled), self.precision(), self.scale.cast_signed())
    }

    fn precision(self) -> u8 {
        let digits = self.unscaled.unsigned_abs().checked_ilog10().unwrap_or(0) + 1;
        u8::try_from(digits).expect("128 bits have 39 digits").max(self.scale)
    }
}
