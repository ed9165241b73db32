//! Casts that DataFusion neither evaluates nor sees through.
//!
//! Arrow truncates where PostgreSQL rounds. The optimizer also moves a cast to the other side of a
//! comparison, and pruning casts a file's bounds, whether or not the cast keeps values and order.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray as _, StringArray, new_null_array};
use datafusion::arrow::compute::{can_cast_types, concat};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Cast, Expr, TryCast};

use super::function::Function;
use super::rewrite::type_of;
use crate::mode::{SqlMode, zone_named_by};
use crate::vector;

/// Replaces a cast by [`Convert`], unless DataFusion's is right.
pub(super) fn guard(expr: &mut Expr, schema: &DFSchema, mode: &SqlMode) -> PlanResult<bool> {
    let is_try = matches!(expr, Expr::TryCast(_));
    let (Expr::Cast(Cast { expr: value, field }) | Expr::TryCast(TryCast { expr: value, field })) =
        expr
    else {
        return Ok(false);
    };
    let (from, to) = (type_of(value, schema), field.data_type().clone());
    let zone = mode.zone_for(if zone_named_by(&to).is_some() { &to } else { &from });
    if !is_ours(&from, &to) || (!is_try && zone.is_none() && keeps_values(&from, &to)) {
        return Ok(false);
    }
    *expr = std::mem::take(value.as_mut());
    Convert { to, is_try, zone }.apply(expr)?;
    Ok(true)
}

/// Hides the cast in `CAST(t AS DATE) < constant` if the constant is beyond the range of `t`.
///
/// Estimating the filter casts the constant back, without a check.
pub(super) fn hide_from_far_date(expr: &mut Expr) -> bool {
    /// The days on either side of 1970 that nanoseconds reach.
    const DAYS_MAX: u32 = 106_750;
    let Expr::BinaryExpr(binary) = expr else { return false };
    let (Expr::Cast(cast), Some(ScalarValue::Date32(Some(day)))) =
        (binary.left.as_mut(), binary.right.as_literal())
    else {
        return false;
    };
    let is_far = day.unsigned_abs() > DAYS_MAX;
    if is_far {
        let time = std::mem::take(cast.expr.as_mut());
        *binary.left = Convert { to: DataType::Date32, is_try: false, zone: None }.call(vec![time]);
    }
    is_far
}

/// DataFusion keeps the casts that are invalid, and those of structs, which it matches by name.
fn is_ours(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        _ if vector::is_cast(from, to) => from != to && !from.is_null(),
        // Arrow would make a list of one element.
        (_, DataType::List(_)) if !from.is_nested() => !from.is_null(),
        (DataType::List(from), DataType::List(to)) => is_ours(from.data_type(), to.data_type()),
        _ if alluvium_rows::cast::is_between_time_and_span(from, to) => true,
        (DataType::Utf8, DataType::Duration(_)) => true,
        _ if from.is_nested() || to.is_nested() => false,
        _ => from != to && !from.is_null() && can_cast_types(from, to),
    }
}

/// Returns whether a cast keeps the order of values, and either keeps each value or fails.
fn keeps_values(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Decimal128(_, from), DataType::Decimal128(_, to)) => 0 <= *from && from <= to,
        (_, DataType::Decimal128(_, 0..)) => from.is_integer(),
        // It drops the time, but the optimizer knows that, and pruning by date is common.
        (DataType::Timestamp(_, zone), DataType::Date32) => {
            zone.as_deref().is_none_or(|zone| zone == "UTC")
        }
        _ => {
            (from.is_integer() && to.is_integer())
                || (from.is_string() && (to.is_string() || to.is_binary()))
        }
    }
}

fn cast(values: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    match vector::is_cast(values.data_type(), to) {
        true => vector::cast(values, to),
        false => alluvium_rows::cast::cast(values, to),
    }
}

/// Removes the sign that Arrow writes before a year of five digits.
fn without_plus(texts: &ArrayRef) -> PlanResult<ArrayRef> {
    let plain = cast(texts, &DataType::Utf8)?;
    let unsigned = plain.as_string::<i32>().iter().map(|text| Some(text?.trim_start_matches('+')));
    Ok(cast(&unsigned.collect::<StringArray>(), texts.data_type())?)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Convert {
    to: DataType,
    /// Whether a value that cannot be converted becomes NULL.
    is_try: bool,
    /// The zone of local times, unless it is the one that the types name.
    zone: Option<Arc<str>>,
}

impl Convert {
    fn convert(&self, values: &dyn Array) -> Result<ArrayRef, ArrowError> {
        match &self.zone {
            Some(zone) => alluvium_rows::cast::cast_in(values, &self.to, zone),
            None if self.is_try => cast(values, &self.to),
            None => cast(values, &self.to).or_else(|error| {
                alluvium_rows::cast::grouped_numbers(values, &self.to).ok_or(error)
            }),
        }
    }

    fn or_null(&self, values: &dyn Array) -> PlanResult<ArrayRef> {
        let half = values.len() / 2;
        match self.convert(values) {
            Ok(converted) => Ok(converted),
            Err(_) if half == 0 => Ok(new_null_array(&self.to, values.len())),
            Err(_) => {
                let first = self.or_null(&values.slice(0, half))?;
                let second = self.or_null(&values.slice(half, values.len() - half))?;
                Ok(concat(&[&first, &second])?)
            }
        }
    }
}

impl Function for Convert {
    const NAME: &'static str = "convert";

    fn result_type(&self, _first: &DataType) -> DataType {
        self.to.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let converted = if self.is_try { self.or_null(&args[0])? } else { self.convert(&args[0])? };
        match args[0].data_type() {
            DataType::Date32 | DataType::Timestamp(..) if self.to.is_string() => {
                without_plus(&converted)
            }
            _ => Ok(converted),
        }
    }

    fn is_always_nullable(&self) -> bool {
        self.is_try
    }
}
