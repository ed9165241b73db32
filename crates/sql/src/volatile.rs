//! Has a volatile call evaluated once for a row, at the operator that reads it.
//!
//! The call becomes a column. An engine that copies an expression, or moves a condition towards its
//! tables, then copies or moves no call.

use sqlparser::ast::BinaryOperator::{And, Or};

use crate::columns::Columns;
use crate::expr::{Expr, Kind};
use crate::rel::{Computed, JoinKind, Op, Rel};

/// The volatile functions without an effect. They may be called for a row that does not need them.
const DRAWS: [&str; 3] = ["rand", "random", "uuid"];

fn is_draw(expr: &Expr) -> bool {
    expr.args.is_empty() && DRAWS.contains(&expr.function())
}

/// Returns how many of the first operands of an expression are evaluated for every row.
fn certain_operands(expr: &Expr) -> usize {
    let is_lazy = matches!(expr.kind, Kind::Case { .. } | Kind::Binary(And | Or))
        || expr.function() == "coalesce";
    expr.args.len().min(if is_lazy { 1 } else { usize::MAX })
}

/// Returns whether an engine may evaluate a volatile operand in an expression twice.
fn may_repeat(expr: &Expr) -> bool {
    let copies =
        matches!(expr.kind, Kind::Between { .. } | Kind::InList { .. } | Kind::Quantified { .. })
            || matches!(expr.function(), "coalesce" | "row" | "struct");
    expr.args[..certain_operands(expr)]
        .iter()
        .any(|it| if copies { it.is_volatile() } else { may_repeat(it) })
}

/// Replaces the draws in an expression by columns, and with `is_certain` the other volatile calls
/// that every row makes. They keep their order.
fn extract(expr: &mut Expr, is_certain: bool, columns: &mut Columns, calls: &mut Vec<Computed>) {
    if is_draw(expr) || (is_certain && matches!(&expr.kind, Kind::Call(it) if it.is_volatile)) {
        let id = columns.hidden(expr.function());
        return calls.push((id, std::mem::replace(expr, id.into())));
    }
    let count = certain_operands(expr);
    for (nth, operand) in expr.args.iter_mut().enumerate() {
        extract(operand, is_certain && nth < count, columns, calls);
    }
}

fn in_subqueries(expr: &mut Expr, columns: &mut Columns) {
    if let Kind::Subquery(_, rel) = &mut expr.kind {
        evaluate_once(rel, columns);
    }
    expr.args.iter_mut().for_each(|arg| in_subqueries(arg, columns));
}

pub(crate) fn evaluate_once(rel: &mut Rel, columns: &mut Columns) {
    // The other conditions stay where they can narrow a join or a scan.
    let draws = |it: &Expr| it.any(&mut is_draw);
    let is_join = matches!(rel.op, Op::Join(JoinKind::Inner, _));
    if let Op::Join(JoinKind::Inner, all) | Op::Filter(all) = &mut rel.op
        && (is_join || !all.iter().all(draws))
    {
        let later = all.extract_if(.., |it| draws(it)).collect();
        rel.add(Op::Filter, later);
    }
    rel.inputs.iter_mut().for_each(|input| evaluate_once(input, columns));
    rel.op.exprs_mut().into_iter().for_each(|expr| in_subqueries(expr, columns));
    if rel.inputs.len() != 1 {
        return;
    }
    // A condition may keep a row from a call with an effect, such as a lock.
    let is_list = matches!(rel.op, Op::Project(_) | Op::Extend(_));
    let (takes_all, mut calls) =
        (is_list && rel.op.exprs().into_iter().any(may_repeat), Vec::new());
    // The sort keys of an aggregate may have to be equal to its arguments.
    let stays = |it: &Expr| match &it.kind {
        Kind::Aggregate(call) => !call.order.is_empty(),
        _ => is_list && is_draw(it),
    };
    for expr in rel.op.exprs_mut().into_iter().filter(|it| !stays(it)) {
        extract(expr, takes_all, columns, &mut calls);
    }
    if !calls.is_empty() {
        let shown = rel.columns();
        rel.inputs[0].add(Op::Extend, calls);
        if !matches!(rel.op, Op::Project(_)) {
            *rel = rel.take().keep(shown);
        }
    }
}
