//! Array literals, as in `name = ANY('{a,b}')` and `'{1,2}'::int[]`.
//!
//! They are expanded so that each element is typed as if it stood alone.

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions are arrays")]

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Array, ArrayElemTypeDef, BinaryOperator, CastKind, DataType, Expr, Value, VisitMut, VisitorMut,
};

use alluvium_rows::cast::ArrayLiteral;

use super::library::cast;
use super::syntax::{call, template};
use crate::error::{Error, invalid};
use crate::parse::walk::{Walk as _, WalkMut as _};
use crate::semantics::ANY_OF;

/// Expands array literals, `ANY` and `ALL` element by element.
pub(super) fn expand(part: &mut impl VisitMut) -> Result<(), Error> {
    part.walk_mut(&mut Lists).break_value().map_or(Ok(()), |why| Err(invalid(why)))
}

struct Lists;

impl VisitorMut for Lists {
    type Break = String;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<String> {
        let listed = match expr {
            Expr::Cast { expr: value, data_type: to @ DataType::Array(_), .. } => {
                // As in PostgreSQL, the value decides how many dimensions the type has.
                expand_literal(value)?;
                for _ in element_type(to).1..dimensions(value) {
                    let element = Box::new(to.clone());
                    *to = DataType::Array(ArrayElemTypeDef::SquareBracket(element, None));
                }
                None
            }
            // An array of arrays that is written out is compared with an array.
            Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } if 1 < dimensions(right) => None,
            Expr::AnyOp { left, compare_op, right, .. } => {
                expand_literal(right)?;
                quantified(left, compare_op, right, false)
            }
            Expr::AllOp { left, compare_op, right } => {
                expand_literal(right)?;
                quantified(left, compare_op, right, true)
            }
            _ => None,
        };
        if let Some(listed) = listed {
            *expr = listed;
        }
        if let Expr::AnyOp { right, .. } = &*expr
            && is_computed_list(right)
        {
            *expr = call(ANY_OF, vec![expr.clone(), right.as_ref().clone()]);
        }
        ControlFlow::Continue(())
    }
}

/// Replaces a string by the `ARRAY[..]` that it stands for.
fn expand_literal(expr: &mut Expr) -> ControlFlow<String> {
    let Expr::Value(value) = expr else { return ControlFlow::Continue(()) };
    let text = match &value.value {
        Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) => text,
        Value::DollarQuotedString(text) => &text.value,
        _ => return ControlFlow::Continue(()),
    };
    let ArrayLiteral { dimensions, elements } = match ArrayLiteral::parse(text) {
        Ok(literal) => literal,
        Err(why) => return ControlFlow::Break(why),
    };
    let element =
        |it: Option<String>| Expr::value(it.map_or(Value::Null, Value::SingleQuotedString));
    let elements = elements.into_iter().map(element).collect();
    *expr =
        ArrayLiteral::nest(&dimensions, elements, |elem| Expr::Array(Array { elem, named: true }));
    ControlFlow::Continue(())
}

/// Returns the type of the innermost elements of an array type, and its number of dimensions.
pub(super) fn element_type(data_type: &DataType) -> (&DataType, usize) {
    match data_type {
        DataType::Array(
            ArrayElemTypeDef::SquareBracket(element, _)
            | ArrayElemTypeDef::AngleBracket(element)
            | ArrayElemTypeDef::Parenthesis(element),
        ) => {
            let (element, dimensions) = element_type(element);
            (element, dimensions + 1)
        }
        element => (element, 0),
    }
}

/// Returns how many dimensions an expression visibly has.
fn dimensions(array: &Expr) -> usize {
    match array {
        Expr::Array(Array { elem, .. }) => 1 + elem.first().map_or(0, dimensions),
        _ => 0,
    }
}

/// Returns the innermost elements of an array that is written out, each with the array's casts.
fn elements(array: &Expr) -> Option<Vec<Expr>> {
    match array {
        Expr::Array(Array { elem, .. }) => Some(
            elem.iter().flat_map(|it| elements(it).unwrap_or_else(|| vec![it.clone()])).collect(),
        ),
        Expr::Nested(inner) => elements(inner),
        Expr::Cast {
            kind: CastKind::Cast | CastKind::DoubleColon,
            expr,
            data_type: to @ DataType::Array(_),
            ..
        } => {
            let to = element_type(to).0;
            Some(elements(expr)?.into_iter().map(|it| cast(it, to.clone())).collect())
        }
        _ => None,
    }
}

/// Returns the value that an expression is, whatever it is cast to.
fn constant(expr: &Expr) -> Option<&Value> {
    match expr {
        Expr::Value(value) => Some(&value.value),
        Expr::Cast { expr, .. } | Expr::Nested(expr) => constant(expr),
        _ => None,
    }
}

/// Writes `ANY` or `ALL` over an array that is written out as comparisons with its elements.
///
/// DataFusion would give the elements a common type first, and compare with the least or greatest.
fn quantified(left: &Expr, op: &BinaryOperator, array: &Expr, is_all: bool) -> Option<Expr> {
    let list = match constant(array) {
        Some(Value::Null) => return Some(cast(Expr::value(Value::Null), DataType::Boolean)),
        // The statement is only described, so one element of the parameter stands for all.
        Some(Value::Placeholder(_))
            if matches!(array, Expr::Cast { data_type: DataType::Array(_), .. }) =>
        {
            vec![template("array_element($1, 1)", array)]
        }
        _ => elements(array)?,
    };
    match (op, is_all) {
        _ if list.is_empty() => Some(Expr::value(Value::Boolean(is_all))),
        (BinaryOperator::Eq, false) | (BinaryOperator::NotEq, true) => {
            Some(Expr::InList { expr: Box::new(left.clone()), list, negated: is_all })
        }
        (_, true) => compare_each(left, op, list, &BinaryOperator::And),
        (_, false) => compare_each(left, op, list, &BinaryOperator::Or),
    }
}

/// Returns whether a list is no subquery or parameter, and may be evaluated twice.
fn is_computed_list(list: &Expr) -> bool {
    matches!(
        list,
        Expr::Identifier(_)
            | Expr::CompoundIdentifier(_)
            | Expr::Function(_)
            | Expr::Array(_)
            | Expr::Cast { .. }
            | Expr::BinaryOp { .. }
    ) && !list.any_expr(|part| matches!(part, Expr::AnyOp { .. }))
}

/// Joins the comparisons with each element of a short list.
fn compare_each(
    left: &Expr,
    op: &BinaryOperator,
    list: Vec<Expr>,
    join: &BinaryOperator,
) -> Option<Expr> {
    const VALUES_MAX: usize = 32;
    const VOLATILE: [&str; 2] = ["random", "uuid"];
    let is_nested = left.any_expr(|part| {
        matches!(part, Expr::BinaryOp { op: BinaryOperator::And | BinaryOperator::Or, .. })
    });
    // It would be evaluated once for each element.
    let is_volatile = left.any_expr(|part| {
        matches!(part, Expr::Function(call)
            if VOLATILE.iter().any(|name| call.name.to_string().ends_with(name)))
    });
    if list.len() > VALUES_MAX || is_nested || is_volatile {
        return None;
    }
    let binary = |left, op: &BinaryOperator, right| Expr::BinaryOp {
        left: Box::new(left),
        op: op.clone(),
        right: Box::new(right),
    };
    let each = list.into_iter().map(|value| binary(left.clone(), op, value));
    each.reduce(|all, next| binary(all, join, next))
}

/// Parses the text of an array of at most one dimension, in which `None` is NULL.
#[must_use]
pub fn list_of(text: &str) -> Option<Vec<Option<String>>> {
    let literal = ArrayLiteral::parse(text).ok()?;
    (literal.dimensions.len() <= 1).then_some(literal.elements)
}
