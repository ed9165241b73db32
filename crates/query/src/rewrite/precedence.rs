//! The precedence of `IS DISTINCT FROM`.
//!
//! The parser takes all that follows it for its right operand, so `a IS DISTINCT FROM b AND c`
//! compares `a` with `b AND c`. Parentheses are nodes of the tree, so rotating it is safe.

#![expect(clippy::wildcard_enum_match_arm, reason = "all other operators bind tighter")]

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, UnaryOperator, Value, VisitMut, VisitorMut,
};

use crate::parse::walk::WalkMut as _;

/// Has `IS DISTINCT FROM` bind tighter than `NOT`, `AND` and `OR`.
pub(crate) fn restore(part: &mut impl VisitMut) {
    part.walk_all(&mut Rotate);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Or,
    And,
    Not,
    Is,
}

struct Rotate;

impl VisitorMut for Rotate {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        rotate(expr);
        ControlFlow::Continue(())
    }
}

/// Moves an operator below its right operand, as long as that binds less tightly.
fn rotate(expr: &mut Expr) {
    let Some((level, right)) = right_operand(expr) else { return };
    let Some((below, first)) = left_operand(right) else { return };
    if below > level || (below == level && level != Level::Is) {
        return;
    }
    let first = std::mem::replace(first, Expr::value(Value::Null));
    let looser = std::mem::replace(right, first);
    let mut tighter = std::mem::replace(expr, looser);
    rotate(&mut tighter);
    *left_operand(expr).expect("it was just found").1 = tighter;
}

fn right_operand(expr: &mut Expr) -> Option<(Level, &mut Expr)> {
    match expr {
        Expr::BinaryOp { op: BinaryOperator::And, right, .. } => Some((Level::And, right)),
        Expr::UnaryOp { op: UnaryOperator::Not, expr } => Some((Level::Not, expr)),
        Expr::IsDistinctFrom(_, right) | Expr::IsNotDistinctFrom(_, right) => {
            Some((Level::Is, right))
        }
        _ => None,
    }
}

fn left_operand(expr: &mut Expr) -> Option<(Level, &mut Expr)> {
    match expr {
        Expr::BinaryOp { left, op: BinaryOperator::Or, .. } => Some((Level::Or, left)),
        Expr::BinaryOp { left, op: BinaryOperator::And, .. } => Some((Level::And, left)),
        Expr::IsDistinctFrom(left, _)
        | Expr::IsNotDistinctFrom(left, _)
        | Expr::IsNull(left)
        | Expr::IsNotNull(left)
        | Expr::IsTrue(left)
        | Expr::IsNotTrue(left)
        | Expr::IsFalse(left)
        | Expr::IsNotFalse(left)
        | Expr::IsUnknown(left)
        | Expr::IsNotUnknown(left) => Some((Level::Is, left)),
        _ => None,
    }
}
