//! Values that become text: PostgreSQL's output, `extra_float_digits`, and unpadded numerics.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};

use super::Types;
use super::casts::read_exactly;
use super::value::{Class, Value};
use crate::error::Result;
use crate::expr::Internal;
use crate::sql_type::{SqlType, is_vector};

/// Returns whether PostgreSQL prints the values of a type in another way than Arrow does.
#[must_use]
pub fn has_other_text(data_type: &DataType) -> bool {
    data_type.is_floating() || data_type.is_temporal() || data_type.is_binary()
}

/// Returns a type with text in the place of its floats, other than those of a vector.
#[must_use]
pub fn with_floats_as_text(data_type: &DataType) -> DataType {
    let field = |it: &FieldRef| {
        Arc::new(it.as_ref().clone().with_data_type(with_floats_as_text(it.data_type())))
    };
    match data_type {
        DataType::Float32 | DataType::Float64 => DataType::Utf8,
        DataType::List(element) if !is_vector(data_type) => DataType::List(field(element)),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        other => other.clone(),
    }
}

fn is_printed_element(data_type: &DataType) -> bool {
    has_other_text(data_type) || *data_type == DataType::Boolean
}

pub(super) fn is_json(function: &str) -> bool {
    function.starts_with("json") || function.contains("to_json")
}

/// Replaces a `numeric` without a size, or each in an array, by its text without trailing zeros.
pub(super) fn trim(value: &mut Value) {
    if value.own.is_unsized() {
        let own = (0..value.own.depth()).fold(SqlType::TEXT, |it, _| it.array());
        value.wrap(Internal::Trimmed, own);
    }
}

impl Types<'_> {
    /// Rounds floats as the session asks. With `keeps_type` they stay floats, as JSON needs them.
    pub(super) fn round_floats(&self, values: &mut [Value], keeps_type: bool) {
        // An exact double is a `numeric` in PostgreSQL.
        for value in values.iter_mut().filter(|it| self.rounds_floats && it.class() != Class::Exact)
        {
            let (from, own) = (value.data_type(), value.own.clone());
            let to = with_floats_as_text(&from);
            if to != from {
                let own = if keeps_type { own.settled() } else { SqlType::of(&to) };
                value.wrap(Internal::RoundedFloats { keeps_type }, own);
            }
        }
    }

    /// In the PostgreSQL dialect, replaces a value of some types by its text.
    pub(super) fn print(&self, value: &mut Value, is_printed: fn(&DataType) -> bool) -> Result<()> {
        if self.is_postgresql() && is_printed(&value.data_type()) {
            *value = self.call_of("array_out", vec![value.take()])?;
        }
        Ok(())
    }

    /// Prepares the operands of `||` that become text.
    pub(super) fn concatenated(&self, sides: &mut [Value; 2]) -> Result<()> {
        self.round_floats(sides, false);
        for side in sides {
            self.print(side, has_other_text)?;
            read_exactly(side, &DataType::Utf8);
        }
        Ok(())
    }

    /// Prepares the arguments of a function that writes them as text.
    pub(super) fn text_arguments(&self, function: &str, args: &mut [Value]) -> Result<()> {
        match function {
            "array_to_string" | "concat" | "concat_ws" | "format" | "quote_literal"
            | "quote_nullable" | "record_out" => self.round_floats(args, false),
            _ if is_json(function) => self.round_floats(args, true),
            _ => {}
        }
        match (function, args) {
            ("concat" | "concat_ws" | "format", all) => {
                for arg in all {
                    self.print(arg, is_printed_element)?;
                    if self.is_revised() && 0 < arg.own.depth() {
                        *arg = self.cast(
                            arg.take(),
                            &Field::new("", DataType::Utf8, true).into(),
                            false,
                        )?;
                    }
                    if function != "format" {
                        read_exactly(arg, &DataType::Utf8);
                    }
                }
            }
            _ if !self.is_postgresql() => {}
            ("array_to_string", [array, ..]) => {
                trim(array);
                if array.own.depth() == 1 && array.own.element().is(is_printed_element) {
                    array.wrap(Internal::PrintedElements, SqlType::TEXT.array());
                }
            }
            ("quote_literal" | "quote_nullable", [value]) => self.print(value, has_other_text)?,
            _ => {}
        }
        Ok(())
    }
}
