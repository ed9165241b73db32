//! The comparisons in which a scan's filters may read string views.

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Column, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};

/// Returns the condition with string views as the constants that such columns are compared with.
pub fn comparing_views(condition: Expr, is_view: impl Fn(&str) -> bool) -> PlanResult<Expr> {
    let as_view = |operand: Expr| {
        let Expr::Literal(ScalarValue::Utf8(text), metadata) = operand else {
            return Ok(Transformed::no(operand));
        };
        Ok(Transformed::yes(Expr::Literal(ScalarValue::Utf8View(text), metadata)))
    };
    let rewrite = |expr: Expr| match compared_column(&expr).is_some_and(|it| is_view(it.name())) {
        true => expr.map_children(as_view),
        false => Ok(Transformed::no(expr)),
    };
    Ok(condition.transform_up(rewrite)?.data)
}

/// Returns the column of `column = 'text'`, `column <> 'text'` or `column IN ('text', ..)`.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other expression is rewritten")]
pub fn compared_column(expr: &Expr) -> Option<&Column> {
    let is_text = |expr: &Expr| matches!(expr, Expr::Literal(ScalarValue::Utf8(Some(_)), _));
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq | Operator::NotEq, right }) => {
            left.try_as_col().filter(|_| is_text(right))
        }
        Expr::InList(it) => it.expr.try_as_col().filter(|_| it.list.iter().all(is_text)),
        _ => None,
    }
}
