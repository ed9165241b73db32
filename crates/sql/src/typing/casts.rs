//! Casts that are written, and what each needs done to its operand first.

use std::ops::RangeInclusive;

use alluvium_functions::Type;
use arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};

use super::printing::has_other_text;
use super::value::{Class, Value, cast_field};
use super::zones::{is_local, zone_named_by};
use super::{Types, library, times, vectors};
use crate::error::{Error, Result, unsupported};
use crate::expr::{Internal, Kind, Literal};
use crate::sql_type::{SqlType, any_vector, is_vector};
use crate::types::{NUMERIC_SCALE, UNSIZED_NUMERIC};

/// The numbers that look like `YYYYMMDD`. As counts of days they are beyond the year 29000.
const WRITTEN_DATES: RangeInclusive<i64> = 10_000_101..=99_991_231;

/// Has a conversion to a number or to text read the exact value of its operand.
pub(super) fn read_exactly(value: &mut Value, to: &DataType) {
    match value.class() {
        _ if *to == DataType::Float64 || !(to.is_numeric() || to.is_string()) => {}
        Class::Exact => value.make_exact(),
        // A `numeric` rounds half away from zero, and a float half to even.
        Class::Approximate if to.is_integer() => {
            let operands = [value.take(), Literal::Int(0).into()];
            *value = Value::internal(Internal::RoundNumeric, operands, DataType::Float64);
        }
        _ if to.is_string() => super::printing::trim(value),
        _ => {}
    }
}

/// Refuses `20200101::date`, which has the same effect as a comparison with the number.
fn check_date(value: &Value) -> Result<()> {
    let Some(number) = value.integer().filter(|it| WRITTEN_DATES.contains(it)) else {
        return Ok(());
    };
    let message =
        format!("cannot cast the number {number} to a date; use quotes, as in '{number}'");
    Err(Error::Refused { sqlstate: "42846", message })
}

impl Types<'_> {
    pub(super) fn cast(&self, mut value: Value, field: &FieldRef, is_try: bool) -> Result<Value> {
        let (mut to, is_unsized) = (field.data_type().clone(), field.name() == UNSIZED_NUMERIC);
        if !is_try {
            if is_unsized && matches!(value.class(), Class::Integer | Class::Decimal) {
                value.make_exact();
                return Ok(match value.class() {
                    Class::Integer => value.cast(&DataType::Decimal128(20, 0)),
                    _ => value,
                });
            }
            let is_decimal = |it: &SqlType| it.is(DataType::is_decimal);
            if is_unsized
                && self.is_revised()
                && 0 < value.own.depth()
                && is_decimal(value.own.innermost())
            {
                return Ok(Value { own: value.own.unsized_if(true), ..value });
            }
            if is_unsized && value.decimal().is_some() {
                value.make_exact();
                return Ok(value);
            }
            self.prepare(&mut value, &to)?;
            if let Some(function) = cast_function(&value, &to) {
                let own = SqlType::character(field.name()).unwrap_or_else(|| SqlType::of(&to));
                return Ok(Value { own, ..self.call_of(function, vec![value])? });
            }
        }
        read_exactly(&mut value, &to);
        if to == any_vector() {
            to = vectors::narrowest(&value);
        }
        let own = SqlType::character(field.name()).unwrap_or_else(|| SqlType::of(&to));
        let to = cast_field(&value.data_type(), field.as_ref().clone().with_data_type(to));
        let mut result = Value::of(
            Kind::Cast { to, is_try },
            [value],
            own.unsized_if(is_unsized && self.is_revised()),
        );
        if !is_try {
            times::widen_literal(&mut result);
        }
        Ok(result)
    }

    /// Types `trim_scale`: a `numeric` without a size is printed without its trailing zeros.
    pub(super) fn without_scale(&self, value: Value) -> Result<Value> {
        if !self.is_revised() {
            return unsupported("trim_scale outside the postgresql dialect");
        }
        let to = Field::new(UNSIZED_NUMERIC, DataType::Decimal128(38, NUMERIC_SCALE), true);
        let number = self.cast(value, &to.into(), false)?;
        Ok(Value { own: number.own.unsized_if(true), ..number })
    }

    fn prepare(&self, value: &mut Value, to: &DataType) -> Result<()> {
        let from = value.data_type();
        match to {
            _ if value.own.is_document() && (to.is_numeric() || *to == DataType::Boolean) => {
                *value = self.call_of("nullif", vec![value.take(), Value::text("null")])?;
                // A number in a document is rounded, and one in a text is not.
                if to.is_integer() {
                    value.cast_to(&DataType::Decimal128(38, 0));
                }
            }
            DataType::Date32 => check_date(value)?,
            DataType::Duration(_) if from.is_string() => value.cast_to(to),
            // An integer counts seconds.
            DataType::Timestamp(unit, zone)
                if match self.is_postgresql() {
                    true => from.is_integer(),
                    false => *unit == TimeUnit::Nanosecond && from == DataType::Int64,
                } =>
            {
                value.cast_to(&DataType::Timestamp(TimeUnit::Second, zone.clone()));
            }
            // `(t AT TIME ZONE zone)::timestamp` is the local time in that zone, and not in UTC.
            DataType::Timestamp(_, None)
                if value.is_moved() && zone_named_by(&from).is_some_and(is_local) =>
            {
                *value = self.declared(crate::Call::named("to_local_time", 1), vec![value.take()]);
            }
            _ if to.is_string() => {
                // The `numeric` of `extract` is made from the text of a double.
                if value.expr.function() != "date_part" {
                    self.round_floats(std::slice::from_mut(value), false);
                }
                self.print(value, has_other_text)?;
                self.name_zone(std::slice::from_mut(value));
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the function of the library that a cast is.
fn cast_function(value: &Value, to: &DataType) -> Option<&'static str> {
    match (Type::of(&value.data_type(), None), to) {
        (Type::Text, DataType::Binary) if value.string().is_none() => Some("byteain"),
        (Type::Array(_), DataType::Utf8) if !value.own.is(is_vector) => {
            library::overload("array_out", std::slice::from_ref(value)).map(|it| it.name())
        }
        _ => None,
    }
}
