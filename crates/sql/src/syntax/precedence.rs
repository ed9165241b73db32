//! The precedence of `IS DISTINCT FROM` and `^`, which the parser gets wrong.
//!
//! It reads `a IS DISTINCT FROM b AND c` as a comparison with `b AND c`. Parentheses are nodes of
//! the tree, so rotating it is safe.

#![expect(clippy::wildcard_enum_match_arm, reason = "all other operators bind tighter")]

use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr, UnaryOperator, Value, VisitMut, VisitorMut};

use crate::syntax::walk::WalkMut as _;

/// Restores PostgreSQL's precedence.
pub fn restore(part: &mut impl VisitMut) {
    part.walk_all(&mut Rotate);
    part.walk_all(&mut PowerPrecedence);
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

/// Makes `^` associate to the left, and bind less tightly than a sign: `-2 ^ 2` is 4.
struct PowerPrecedence;

impl VisitorMut for PowerPrecedence {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let ordered = match &*expr {
            Expr::UnaryOp { op, expr: powers }
                if matches!(op, UnaryOperator::Minus | UnaryOperator::Plus) && is_power(powers) =>
            {
                signed(*op, powers.as_ref().clone())
            }
            Expr::BinaryOp { left, op: BinaryOperator::PGExp, right } if is_power(right) => {
                raised(left.as_ref().clone(), right.as_ref().clone())
            }
            _ => return ControlFlow::Continue(()),
        };
        *expr = ordered;
        ControlFlow::Continue(())
    }
}

/// Says whether it is a power that is not in parentheses.
fn is_power(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryOp { op: BinaryOperator::PGExp, .. })
}

/// Puts a sign before the first of some powers.
fn signed(op: UnaryOperator, powers: Expr) -> Expr {
    if let Expr::BinaryOp { left, op: BinaryOperator::PGExp, right } = powers {
        let left = Box::new(signed(op, *left));
        return Expr::BinaryOp { left, op: BinaryOperator::PGExp, right };
    }
    Expr::UnaryOp { op, expr: Box::new(powers) }
}

/// Puts a base before the first of some powers.
fn raised(base: Expr, powers: Expr) -> Expr {
    let (left, right) = match powers {
        Expr::BinaryOp { left, op: BinaryOperator::PGExp, right } => {
            (Box::new(raised(base, *left)), right)
        }
        exponent => (Box::new(base), Box::new(exponent)),
    };
    Expr::BinaryOp { left, op: BinaryOperator::PGExp, right }
}
