//! The text of a syntax tree, for what is stored as SQL: views, row filters and defaults.
//!
//! The printer takes two quotes in a string for one that is escaped, so each is doubled first.

use std::fmt::Display;
use std::ops::ControlFlow;

use sqlparser::ast::{Expr, UnaryOperator, Value, ValueWithSpan, VisitMut, VisitorMut};

use super::walk::WalkMut as _;

/// Returns a text that parses to the same tree, unless a name in it has a double quote.
pub fn printed<T: Clone + Display + VisitMut>(tree: &T) -> String {
    let mut copy = tree.clone();
    copy.walk_all(&mut Printable);
    copy.to_string()
}

/// Writes a text as a string literal.
#[must_use]
pub fn quoted_string(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

struct Printable;

impl VisitorMut for Printable {
    type Break = ();

    /// Two minus signs would begin a comment.
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::UnaryOp { op: UnaryOperator::Minus | UnaryOperator::Plus, expr: operand } =
            expr
            && matches!(**operand, Expr::UnaryOp { .. })
        {
            **operand = Expr::Nested(operand.clone());
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_value(&mut self, node: &mut ValueWithSpan) -> ControlFlow<()> {
        if let Value::SingleQuotedString(text) | Value::NationalStringLiteral(text) =
            &mut node.value
        {
            *text = text.replace('\'', "''");
        } else if let Value::Number(_, is_long) = &mut node.value {
            *is_long = false;
        }
        ControlFlow::Continue(())
    }
}
