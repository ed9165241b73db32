//! The expressions of a kept plan, and its slots.
//!
//! In a logical plan a slot is a placeholder. The first slots are those of the statement. Each
//! further one is computed once for a run: `now()`, a subquery, or a function of other slots.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::{ColumnarValue, Expr, ident, lit};
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_expr::{PhysicalExpr, create_physical_expr};

use alluvium_semantics::corrections::{slot_name, slot_of};

/// An expression over the rows of a step.
#[derive(Debug)]
pub(super) enum Value {
    Column(usize),
    Slot(usize),
    /// The columns after the first `width` stand for `slots`.
    Computed {
        expr: Arc<dyn PhysicalExpr>,
        width: usize,
        slots: Vec<usize>,
    },
}

pub(super) fn placeholder(slot: usize, data_type: DataType, is_nullable: bool) -> Expr {
    let field = Arc::new(Field::new("", data_type, is_nullable));
    Expr::Placeholder(Placeholder::new_with_field(slot_name(slot), Some(field)))
}

/// Returns an expression with a literal for each slot.
pub(super) fn filled(
    expr: &Expr,
    value: impl Fn(usize, &FieldRef) -> PlanResult<ScalarValue>,
) -> PlanResult<Expr> {
    let filled = expr.clone().transform_up(|part| match slot_of(&part) {
        Some((slot, field)) => Ok(Transformed::yes(lit(value(slot, field)?))),
        None => Ok(Transformed::no(part)),
    });
    Ok(filled?.data)
}

/// An expression whose slots are further columns of its input.
pub(super) struct Widened {
    pub(super) expr: Expr,
    pub(super) schema: DFSchema,
    width: usize,
    slots: Vec<usize>,
}

impl Widened {
    pub(super) fn of(expr: Expr, input: &DFSchema) -> PlanResult<Self> {
        let mut fields =
            Vec::from_iter(input.iter().map(|(table, it)| (table.cloned(), Arc::clone(it))));
        let (width, mut slots) = (fields.len(), Vec::new());
        let expr = expr.transform_up(|part| {
            let Some((slot, field)) = slot_of(&part) else { return Ok(Transformed::no(part)) };
            if !slots.contains(&slot) {
                slots.push(slot);
                fields.push((None, Arc::new(Field::clone(field).with_name(slot_name(slot)))));
            }
            Ok(Transformed::yes(ident(slot_name(slot))))
        })?;
        let schema = DFSchema::new_with_metadata(fields, input.metadata().clone())?;
        Ok(Self { expr: expr.data, schema, width, slots })
    }

    /// Returns the value of a physical expression over its schema.
    pub(super) fn value(&self, expr: Arc<dyn PhysicalExpr>) -> Value {
        match expr.downcast_ref::<Column>().map(Column::index) {
            Some(column) if column < self.width => Value::Column(column),
            Some(column) => Value::Slot(self.slots[column - self.width]),
            None => Value::Computed { expr, width: self.width, slots: self.slots.clone() },
        }
    }
}

impl Value {
    pub(super) fn of(expr: Expr, input: &DFSchema, state: &SessionState) -> PlanResult<Self> {
        let widened = Widened::of(expr, input)?;
        let physical =
            create_physical_expr(&widened.expr, &widened.schema, state.execution_props());
        Ok(widened.value(physical?))
    }

    pub(super) fn evaluate(
        &self,
        rows: &RecordBatch,
        values: &[ScalarValue],
    ) -> PlanResult<ColumnarValue> {
        let (expr, width, slots) = match self {
            Self::Column(column) => return Ok(Arc::clone(rows.column(*column)).into()),
            Self::Slot(slot) => return Ok(values[*slot].clone().into()),
            Self::Computed { expr, slots, .. } if slots.is_empty() => return expr.evaluate(rows),
            Self::Computed { expr, width, slots } => (expr, width, slots),
        };
        let filled = Arc::clone(expr).transform_up(|part| {
            let nth = part.downcast_ref::<Column>().and_then(|it| it.index().checked_sub(*width));
            Ok(match nth {
                Some(nth) => {
                    Transformed::yes(Arc::new(Literal::new(values[slots[nth]].clone())) as _)
                }
                None => Transformed::no(part),
            })
        });
        filled?.data.evaluate(rows)
    }

    pub(super) fn array(&self, rows: &RecordBatch, values: &[ScalarValue]) -> PlanResult<ArrayRef> {
        self.evaluate(rows, values)?.into_array(rows.num_rows())
    }
}
