//! The session's `extra_float_digits`, wherever a float becomes text.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, ListArray, StructArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, Operator};

use super::function::Function;
use super::operand::{Kind, Scope};
use super::rewrite::{replace, type_of};
use crate::mode::TextStyle;
use crate::vector::is_vector;

/// Returns a type with text in the place of its floats. Those of a vector are never rounded.
fn with_text(data_type: &DataType) -> DataType {
    let field =
        |it: &FieldRef| Arc::new(it.as_ref().clone().with_data_type(with_text(it.data_type())));
    match data_type {
        DataType::Float32 | DataType::Float64 => DataType::Utf8,
        DataType::List(element) if !is_vector(data_type) => DataType::List(field(element)),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        other => other.clone(),
    }
}

impl TextStyle {
    /// Replaces floats, also in lists and structs, by their rounded text, if the style rounds them.
    #[must_use]
    pub fn with_rounded_floats(self, values: &ArrayRef) -> ArrayRef {
        match with_text(values.data_type()) {
            to if self.extra_float_digits.is_none() || to == *values.data_type() => {
                Arc::clone(values)
            }
            DataType::List(field) => {
                let (_, offsets, elements, nulls) = values.as_list::<i32>().clone().into_parts();
                Arc::new(ListArray::new(field, offsets, self.with_rounded_floats(&elements), nulls))
            }
            DataType::Struct(fields) => {
                let rows = values.as_struct();
                let columns = rows.columns().iter().map(|it| self.with_rounded_floats(it));
                Arc::new(StructArray::new(fields, columns.collect(), rows.nulls().cloned()))
            }
            _ => self.rounded(values).unwrap_or_else(|| Arc::clone(values)),
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Rounded {
    style: TextStyle,
    /// Whether the result is a float again, as JSON needs it.
    keeps_type: bool,
}

impl Function for Rounded {
    const NAME: &'static str = "rounded_floats";

    fn result_type(&self, first: &DataType) -> DataType {
        if self.keeps_type { first.clone() } else { with_text(first) }
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let texts = self.style.with_rounded_floats(&args[0]);
        Ok(if self.keeps_type { cast(&texts, args[0].data_type())? } else { texts })
    }
}

impl Scope<'_> {
    /// Rounds the floats that a node writes as text.
    pub(super) fn round_floats(&self, expr: &mut Expr) -> bool {
        let is_json = |name: &str| name.starts_with("json") || name.contains("to_json");
        let (values, keeps_type): (Vec<&mut Expr>, bool) = match expr {
            _ if self.mode.style.extra_float_digits.is_none() => return false,
            // The binder makes the `numeric` of `extract` from the text of a double.
            Expr::Cast(it) if it.field.data_type().is_string() && !is_date_part(&it.expr) => {
                (vec![it.expr.as_mut()], false)
            }
            Expr::BinaryExpr(it) if it.op == Operator::StringConcat => {
                let sides = [it.left.as_mut(), it.right.as_mut()];
                if sides.iter().any(|side| type_of(side, &self.schema).is_nested()) {
                    return false;
                }
                (sides.into(), false)
            }
            Expr::ScalarFunction(call) => match call.func.name() {
                "array_to_string" | "concat" | "concat_ws" | "format" | "quote_literal"
                | "quote_nullable" | "record_out" => (call.args.iter_mut().collect(), false),
                name if is_json(name) => (call.args.iter_mut().collect(), true),
                _ => return false,
            },
            Expr::AggregateFunction(call) if is_json(call.func.name()) => {
                (call.params.args.iter_mut().collect(), true)
            }
            Expr::WindowFunction(call) if is_json(call.fun.name()) => {
                (call.params.args.iter_mut().collect(), true)
            }
            _ => return false,
        };
        let mut is_changed = false;
        for value in self.operands(values) {
            // An exact double is a `numeric` in PostgreSQL.
            if value.kind != Kind::Exact && with_text(&value.data_type) != value.data_type {
                let rounded = Rounded { style: self.mode.style, keeps_type };
                replace(value.expr, |it| rounded.call(vec![it]));
                is_changed = true;
            }
        }
        is_changed
    }
}

fn is_date_part(value: &Expr) -> bool {
    matches!(value, Expr::ScalarFunction(call) if call.name().ends_with("date_part"))
}
