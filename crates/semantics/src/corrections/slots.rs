//! The slots of a kept plan, which are placeholders to DataFusion (ADR 0100).

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::tree_node::TreeNode as _;
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::{Expr, cast};

/// No parameter of a statement begins with it.
const PREFIX: &str = "?slot ";

#[must_use]
pub fn slot_name(slot: usize) -> String {
    format!("{PREFIX}{slot}")
}

/// Returns the number and the field of the slot that an expression is.
#[must_use]
pub fn slot_of(expr: &Expr) -> Option<(usize, &FieldRef)> {
    let Expr::Placeholder(Placeholder { id, field }) = expr else { return None };
    id.strip_prefix(PREFIX)?.parse().ok().zip(field.as_ref())
}

/// Returns whether an expression depends on slots, and has one value for all rows.
#[must_use]
pub fn is_slotted(expr: &Expr) -> bool {
    let has = |test: fn(&Expr) -> bool| matches!(expr.exists(|it| Ok(test(it))), Ok(true));
    has(|it| slot_of(it).is_some())
        && !has(|it| {
            matches!(it, Expr::Column(_) | Expr::AggregateFunction(_) | Expr::WindowFunction(_))
        })
        && !expr.is_volatile()
}

/// Returns a slot of a statement in the type of its literal. Its value is a `bigint` or text.
pub(super) fn given(slot: usize, to: DataType) -> Expr {
    let own = if to.is_integer() { DataType::Int64 } else { DataType::Utf8 };
    let (is_converted, field) = (own != to, Arc::new(Field::new("", own, false)));
    let value = Expr::Placeholder(Placeholder::new_with_field(slot_name(slot), Some(field)));
    if is_converted { cast(value, to) } else { value }
}
