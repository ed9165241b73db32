//! The session's order of day, month and year, wherever text becomes a date (ADR 0091).
//!
//! The text is made unambiguous before its cast, so no later stage needs to know the order.

use std::collections::BTreeSet;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion, TreeNodeRewriter as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Cast, Expr, LogicalPlan, TryCast};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use alluvium_rows::cast::{ArrayLiteral, DateOrder, holds_dates};

use super::function::Function;
use super::rewrite::{edit_children, edit_expressions, edit_up, type_of};
use crate::error::{Error, unsupported};

#[derive(Debug, PartialEq, Eq, Hash)]
struct Unambiguous(DateOrder);

impl Function for Unambiguous {
    const NAME: &'static str = "unambiguous_date";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(self.0.unambiguous_values(&args[0])?)
    }
}

/// Has a typed plan read its dates in an order.
pub fn apply_to_plan(plan: LogicalPlan, order: DateOrder) -> PlanResult<LogicalPlan> {
    if order == DateOrder::Mdy {
        return Ok(plan);
    }
    let edited = plan.transform_up_with_subqueries(|mut node| {
        let schema = merge_schema(&node.inputs());
        if let LogicalPlan::Join(join) = &mut node {
            let (left, right) = (join.left.schema(), join.right.schema());
            for (one, other) in &mut join.on {
                if holds_dates(&type_of(one, left)) || holds_dates(&type_of(other, right)) {
                    read_as_date(one, left, order)?;
                    read_as_date(other, right, order)?;
                }
            }
        }
        edit_expressions(node, &mut |expr| apply(expr, &schema, order))
    });
    Ok(edited?.data)
}

/// Has a typed expression read its dates in an order, unless a part already has one.
pub fn apply(expr: &mut Expr, schema: &DFSchema, order: DateOrder) -> PlanResult<bool> {
    edit_up(expr, &mut |node| match node {
        Expr::Cast(Cast { expr: value, field }) | Expr::TryCast(TryCast { expr: value, field }) => {
            Ok(holds_dates(field.data_type()) && read_as_date(value, schema, order)?)
        }
        _ => apply_to_operands(node, schema, order),
    })
}

/// Finds the casts that type coercion is going to add.
fn apply_to_operands(expr: &mut Expr, schema: &DFSchema, order: DateOrder) -> PlanResult<bool> {
    if !operand_types(expr, schema)?.iter().any(holds_text) {
        return Ok(false);
    }
    // Type coercion reports its error later.
    let Ok(coerced) = TypeCoercionRewriter::new(schema).f_up(expr.clone()) else {
        return Ok(false);
    };
    let mut types = operand_types(&coerced.data, schema)?.into_iter();
    edit_children(expr, &mut |operand| {
        Ok(types.next().is_some_and(|it| holds_dates(&it)) && read_as_date(operand, schema, order)?)
    })
}

fn operand_types(expr: &Expr, schema: &DFSchema) -> PlanResult<Vec<DataType>> {
    let mut types = Vec::new();
    expr.apply_children(|operand| {
        types.push(type_of(operand, schema));
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(types)
}

fn holds_text(data_type: &DataType) -> bool {
    match data_type {
        DataType::List(element) => holds_text(element.data_type()),
        other => other.is_string(),
    }
}

/// Makes a value that is about to become a date unambiguous, if it is text.
pub fn read_as_date(value: &mut Expr, schema: &DFSchema, order: DateOrder) -> PlanResult<bool> {
    if !holds_text(&type_of(value, schema)) || Unambiguous::argument_of(value).is_some() {
        return Ok(false);
    }
    // Literals stay literals, which stored SQL can be rewritten for.
    let has_literals = match &*value {
        Expr::Cast(cast) => holds_text(&type_of(&cast.expr, schema)),
        Expr::ScalarFunction(call) => call.name() == "make_array",
        _ => false,
    };
    match has_literals {
        true => edit_children(value, &mut |part| read_as_date(part, schema, order)),
        false => Unambiguous(order).apply(value).map(|()| true),
    }
}

/// The string literals of a plan that was typed in a date order, which show the literals of its
/// SQL that are dates.
pub struct TypedLiterals {
    order: DateOrder,
    texts: BTreeSet<String>,
}

impl TypedLiterals {
    /// Collects the literals of SQL that is to be stored.
    ///
    /// # Errors
    /// If it reads dates from text that is no literal.
    pub fn of(typed: &LogicalPlan, order: DateOrder) -> PlanResult<Self> {
        let mut texts = BTreeSet::new();
        let mut note = |part: &Expr| {
            if Unambiguous::argument_of(part).is_some() {
                return Err(unsupported(format!(
                    "storing a cast of computed text to a date or timestamp while DateStyle is {}; \
                     use to_date or to_timestamp with a format",
                    order.name()
                ))
                .into());
            }
            texts.extend(part.as_literal().and_then(|it| it.try_as_str()?).map(str::to_owned));
            Ok(TreeNodeRecursion::Continue)
        };
        typed.apply_with_subqueries(|node| node.apply_expressions(|it| it.apply(&mut note)))?;
        Ok(Self { order, texts })
    }

    /// Rewrites a literal of the SQL if it is an ambiguous date.
    ///
    /// # Errors
    /// If it is not always a date, nor always text.
    pub fn rewrite(&self, literal: &mut String) -> Result<(), Error> {
        let Some(unambiguous) = self.order.unambiguous(literal) else { return Ok(()) };
        // The binder takes some array literals apart.
        let elements = ArrayLiteral::parse(literal).map(|it| it.elements).unwrap_or_default();
        let (mut is_text, mut is_date) = (false, false);
        for part in elements.iter().flatten().chain([&*literal]) {
            let Some(rewritten) = self.order.unambiguous(part) else { continue };
            is_text |= self.texts.contains(part);
            is_date |= self.texts.contains(&rewritten);
        }
        if is_text == is_date {
            return Err(ambiguous_literal(literal, self.order));
        }
        if is_date {
            *literal = unambiguous;
        }
        Ok(())
    }
}

/// Returns the error for a literal of stored SQL that may or may not be a date.
fn ambiguous_literal(literal: &str, order: DateOrder) -> Error {
    unsupported(format!(
        "storing the ambiguous date '{literal}' while DateStyle is {}; write it as YYYY-MM-DD",
        order.name()
    ))
}
