//! Fast conversion of a column whose values are all plainly written, as nearly all are.
//!
//! Invariant: a value that is accepted here has the same value in `Spellings::push`, and would not
//! make inference choose another type than its column has.

use std::sync::Arc;

use alluvium_types::Field;
use arrow::array::{ArrayRef, NullBufferBuilder, PrimitiveArray, StringBuilder};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Float64Type, Int32Type, Int64Type,
};

use crate::DecimalMark;
use crate::csv_records::Block;
use crate::csv_values::Spellings;
use crate::iso_time::IsoTime;

/// A column of a block, and the column of the table that it is for.
pub(super) struct Column<'a> {
    pub(super) block: &'a Block,
    pub(super) position: usize,
    pub(super) field: &'a Field,
    pub(super) spellings: &'a Spellings,
}

impl Column<'_> {
    /// Returns `None` if a value or the type needs the general parser.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other types have no fast parser")]
    pub(super) fn convert(&self, data_type: &DataType) -> Option<ArrayRef> {
        match data_type {
            DataType::Utf8 => self.text(),
            DataType::Int32 => self.values::<Int32Type>(|text| integer(text)?.try_into().ok()),
            DataType::Int64 => self.values::<Int64Type>(integer),
            DataType::Float64 => {
                let spelling = self.spellings.columns[self.position];
                let has_points =
                    spelling.mark != Some(DecimalMark::Comma) && !spelling.doubts_point;
                has_points.then(|| self.values::<Float64Type>(double))?
            }
            DataType::Date32 => self.values::<Date32Type>(|text| {
                IsoTime::parse(text).filter(|it| it.unit.is_none()).map(|it| it.days)
            }),
            DataType::Timestamp(unit, zone) => {
                let fits =
                    |it: &IsoTime| it.unit <= Some(*unit) && it.offset.is_some() == zone.is_some();
                let counts = self.values::<Int64Type>(|text| {
                    IsoTime::parse(text).filter(fits)?.in_unit(*unit)
                })?;
                arrow::compute::cast(&counts, data_type).ok()
            }
            _ => None,
        }
    }

    fn text(&self) -> Option<ArrayRef> {
        let rows = self.block.rows.len();
        let mut values = StringBuilder::with_capacity(rows, 4 * rows);
        for (_, cell) in self.block.column(self.position) {
            match self.spellings.is_null_text(cell, self.field) {
                true if self.field.nullable => values.append_null(),
                true => return None,
                false => values.append_value(cell.text),
            }
        }
        Some(Arc::new(values.finish()))
    }

    fn values<T: ArrowPrimitiveType>(
        &self,
        parse: impl Fn(&str) -> Option<T::Native>,
    ) -> Option<ArrayRef> {
        let rows = self.block.rows.len();
        let (mut values, mut nulls) = (Vec::with_capacity(rows), NullBufferBuilder::new(rows));
        for (_, cell) in self.block.column(self.position) {
            let is_null =
                cell.text.is_empty() || self.spellings.nulls.iter().any(|it| it == cell.text);
            if is_null {
                nulls.append_n_non_nulls(values.len() - nulls.len());
                nulls.append_null();
            }
            values.push(if is_null {
                self.field.nullable.then(T::Native::default)?
            } else {
                parse(cell.text)?
            });
        }
        nulls.append_n_non_nulls(rows - nulls.len());
        Some(Arc::new(PrimitiveArray::<T>::new(values.into(), nulls.finish())))
    }
}

/// Parses up to 18 digits without a leading zero.
#[inline]
fn integer(text: &str) -> Option<i64> {
    let is_negative = text.as_bytes().first() == Some(&b'-');
    let digits = &text.as_bytes()[usize::from(is_negative)..];
    if 18 < digits.len() || matches!(digits, [] | [b'0', _, ..]) {
        return None;
    }
    let value = digits.iter().try_fold(0_i64, |sum, byte| {
        let digit = byte.wrapping_sub(b'0');
        (digit < 10).then(|| sum.wrapping_mul(10).wrapping_add(digit.into()))
    })?;
    Some(if is_negative { value.wrapping_neg() } else { value })
}

/// Parses a number without an exponent, with at most the 17 digits that a double is printed with.
#[inline]
fn double(text: &str) -> Option<f64> {
    let digits = text.strip_prefix('-').unwrap_or(text).as_bytes();
    let whole = digits.iter().take_while(|it| it.is_ascii_digit()).count();
    let zeros = digits.iter().take_while(|it| matches!(it, b'0' | b'.')).count();
    let is_short = digits.len() - zeros.min(16) <= 17 + usize::from(zeros == 0);
    let is_plain = match digits.split_at(whole) {
        ([] | [b'0', _, ..], _) => false,
        (_, [b'.', fraction @ ..]) => fraction.iter().all(u8::is_ascii_digit),
        (_, rest) => rest.is_empty(),
    };
    (is_plain && is_short && whole <= 15).then(|| text.parse().ok())?
}
