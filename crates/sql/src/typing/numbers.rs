//! The types of arithmetic on numbers, and the common type of two.

use alluvium_types::Dialect;
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use sqlparser::ast::BinaryOperator;

use super::Typed;
use crate::expr::{Kind, Literal};

/// The decimal places of a quotient or an average.
pub(super) const QUOTIENT_SCALE: i16 = 16;

/// The digits of an integer or a decimal, before and after the point.
#[derive(Clone, Copy)]
pub(super) struct Digits {
    pub(super) whole: i16,
    pub(super) scale: i16,
}

impl Digits {
    pub(super) fn of(data_type: &DataType) -> Self {
        let (precision, scale) = match (data_type, data_type.primitive_width()) {
            (DataType::Decimal128(all, scale) | DataType::Decimal256(all, scale), _) => {
                (i16::from(*all), i16::from(*scale))
            }
            (_, Some(1)) => (3, 0),
            (_, Some(2)) => (5, 0),
            (_, Some(4)) => (10, 0),
            _ => (20, 0),
        };
        Self { whole: precision - scale, scale }
    }

    fn max(self, other: Self) -> Self {
        Self { whole: self.whole.max(other.whole), scale: self.scale.max(other.scale) }
    }

    pub(super) fn decimal(self) -> DataType {
        let limit = i16::from(DECIMAL128_MAX_PRECISION);
        let precision =
            (self.whole + self.scale).clamp(1, limit).try_into().expect("it is clamped");
        DataType::Decimal128(
            precision,
            self.scale.clamp(-limit, limit).try_into().expect("it is clamped"),
        )
    }
}

/// Returns the type of a number that is an alternative to another. Beside a decimal, a literal is exact.
pub(super) fn beside((value, own): Typed<'_>, other: &DataType) -> DataType {
    let Kind::Literal(Literal::Double(double)) = value.kind else { return own.data_type() };
    if !other.is_decimal() {
        return DataType::Float64;
    }
    let text = double.abs().to_string();
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let [whole, scale] = [whole, fraction].map(|it| it.len().try_into().unwrap_or(i16::MAX / 4));
    Digits { whole, scale }.decimal()
}

/// Returns the type that holds the values of two.
pub(super) fn wider(one: &DataType, other: &DataType) -> DataType {
    let (both, width) = ([one, other], |it: &DataType| it.primitive_width().unwrap_or(0));
    if both.iter().any(|it| it.is_floating()) {
        let is_double = both.iter().any(|it| it.is_decimal() || **it == DataType::Float64);
        return if is_double { DataType::Float64 } else { DataType::Float32 };
    }
    if one.is_integer() && other.is_integer() {
        if one.is_signed_integer() == other.is_signed_integer() {
            return if width(one) < width(other) { other } else { one }.clone();
        }
        let needed = |it: &DataType| width(it) * if it.is_signed_integer() { 1 } else { 2 };
        match needed(one).max(needed(other)) {
            2 => return DataType::Int16,
            4 => return DataType::Int32,
            8 => return DataType::Int64,
            _ => {}
        }
    }
    Digits::of(one).max(Digits::of(other)).decimal()
}

/// Returns the type of `+`, `-`, `*`, `/` or `%`.
pub(super) fn arithmetic(op: &BinaryOperator, sides: [DataType; 2], dialect: Dialect) -> DataType {
    let common = wider(&sides[0], &sides[1]);
    if !common.is_decimal() {
        return common;
    }
    let [left, right] = sides.each_ref().map(Digits::of);
    let digits = match op {
        BinaryOperator::Multiply => {
            Digits { whole: left.whole + right.whole + 1, scale: left.scale + right.scale }
        }
        BinaryOperator::Divide => {
            let whole = left.whole + right.scale;
            let free = i16::from(DECIMAL128_MAX_PRECISION) - whole;
            let scale = match dialect == Dialect::Postgresql {
                true => QUOTIENT_SCALE.max(left.max(right).scale),
                false => QUOTIENT_SCALE.min(free).max(left.scale + 4),
            };
            Digits { whole, scale }
        }
        _ => Digits { whole: left.max(right).whole + 1, ..left.max(right) },
    };
    digits.decimal()
}
