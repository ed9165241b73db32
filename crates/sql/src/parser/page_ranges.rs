//! Ranges of `ctid`, by which parallel readers of PostgreSQL divide a table.
//!
//! Rows have no `ctid`. But all count as being on page 0, so a comparison with the start of a page
//! has the same result for each.

use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr, Value, VisitorMut};

use crate::syntax::normalized;

/// Replaces each such comparison by its result.
pub(super) struct PageRanges;

impl VisitorMut for PageRanges {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Some(result) = result_of(expr) {
            *expr = Expr::Value(Value::Boolean(result).into());
        }
        ControlFlow::Continue(())
    }
}

fn result_of(condition: &Expr) -> Option<bool> {
    use BinaryOperator::{Gt, GtEq, Lt, LtEq};
    if let Expr::Between { expr, negated, low, high } = condition {
        let (low, high) = (is_before_rows(low)?, is_before_rows(high)?);
        return is_ctid(expr).then_some((low && !high) != *negated);
    }
    let Expr::BinaryOp { left, op: op @ (Gt | GtEq | Lt | LtEq), right } = condition else {
        return None;
    };
    is_ctid(left).then_some(is_before_rows(right)? == matches!(op, Gt | GtEq))
}

fn is_ctid(expr: &Expr) -> bool {
    let name = if let Expr::CompoundIdentifier(parts) = expr { parts.last() } else { None };
    let name = if let Expr::Identifier(name) = expr { Some(name) } else { name };
    name.is_some_and(|name| normalized(name) == "ctid")
}

/// Returns whether a `tid` literal is below all rows, or else above. `None` if it is among them.
fn is_before_rows(bound: &Expr) -> Option<bool> {
    let Expr::Cast { expr, data_type, .. } = bound else { return None };
    let Expr::Value(literal) = expr.as_ref() else { return None };
    let Value::SingleQuotedString(text) = &literal.value else { return None };
    let (page, item) = text.strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
    let (page, item): (u32, u16) = (page.trim().parse().ok()?, item.trim().parse().ok()?);
    let is_tid = data_type.to_string().eq_ignore_ascii_case("tid");
    (is_tid && (0 < page || item == 0)).then_some(page == 0)
}
