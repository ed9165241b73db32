//! The casts and quotients whose results are stored in a `numeric` column without a size.
//!
//! They have a fixed number of places, and would round a value before the write can report that. So
//! each is marked as [`Internal::Unrounded`]. The marks must change nothing else that the statement
//! computes, and must not fail for a value that it discards.

use std::collections::BTreeMap;

use sqlparser::ast::BinaryOperator;

use crate::columns::ColumnId;
use crate::expr::{Expr, Internal, Kind, Unary};
use crate::internal::Use;
use crate::rel::{Aggregate, Op, Rel};
use crate::types::UNSIZED_NUMERIC;

use super::ASSIGN;

/// The functions that keep the digits of their arguments.
const CARRIERS: [&str; 5] = [ASSIGN, "abs", "array_agg", "array_assign", crate::IN_DIALECT];

/// The functions that return some of the values of their arguments, and discard the others.
const SELECTORS: [&str; 10] = [
    "first_value",
    "greatest",
    "lag",
    "last_value",
    "lead",
    "least",
    "max",
    "min",
    "nth_value",
    "nullif",
];

const STORED: Use = Use { may_widen: true, is_certain: true };

/// The columns that stored values are computed from.
type Sources = BTreeMap<ColumnId, Use>;

/// Marks what the values of some columns of a plan are computed from.
pub(in crate::bind) fn mark_columns(rel: &mut Rel, stored: impl IntoIterator<Item = ColumnId>) {
    mark_plan(rel, stored.into_iter().map(|it| (it, STORED)).collect());
}

/// Marks what a value without subqueries is computed from.
pub(in crate::bind) fn mark_value(mut value: Expr) -> Expr {
    mark(&mut value, STORED, &mut Vec::new());
    value
}

fn mark_plan(rel: &mut Rel, stored: Sources) {
    if stored.is_empty() {
        return;
    }
    let mut copies = BTreeMap::new();
    rel.each(&mut |it| {
        if let Op::Shared(id, _) = it.op {
            *copies.entry(id).or_insert(0) += 1;
        }
    });
    mark_sources(rel, stored, &[], &copies);
}

/// `read_above` has the columns that the operators above read for other purposes.
fn mark_sources(
    rel: &mut Rel,
    mut sources: Sources,
    read_above: &[ColumnId],
    copies: &BTreeMap<usize, usize>,
) {
    let (own, mut followed) = (rel.columns(), Vec::new());
    let mut follow = |id: &ColumnId, value: &mut Expr| {
        if let Some(how) = sources.get(id) {
            let may_widen = how.may_widen && !read_above.contains(id);
            mark(value, Use { may_widen, ..*how }, &mut followed);
        }
    };
    let mut discards_rows = false;
    match &mut rel.op {
        Op::Project(list) | Op::Extend(list) | Op::Window(list) | Op::Unnest(list) => {
            list.iter_mut().for_each(|(id, value)| follow(id, value));
        }
        Op::Aggregate(Aggregate { keys, calls, .. }) => {
            keys.iter_mut().chain(calls).for_each(|(id, value)| follow(id, value));
        }
        Op::Values { columns, rows } => {
            let cells = rows.iter_mut().flat_map(|row| columns.iter().zip(row));
            cells.for_each(|(id, value)| follow(id, value));
        }
        Op::UnionAll => {
            let others = rel.inputs[1..].iter().flat_map(|it| own.iter().zip(it.columns()));
            others.for_each(|(id, other)| follow(id, &mut other.into()));
        }
        // The copies must stay equal, and the others compare their values.
        Op::Shared(id, _) if 1 < copies[id] => return,
        Op::Recursive { .. } | Op::Intersect { .. } | Op::Except { .. } => return,
        Op::Filter(_) | Op::Join(..) | Op::Limit { .. } => discards_rows = true,
        _ => {}
    }
    let mut read = Vec::new();
    for value in rel.op.exprs().into_iter().filter(|_| !matches!(rel.op, Op::Sort(_))) {
        value.each(&mut |it| read.extend(it.as_column()));
    }
    for (id, how) in followed {
        if let Some(nth) = read.iter().position(|it| *it == id) {
            read.swap_remove(nth);
        }
        let known = sources.entry(id).or_insert(how);
        known.may_widen &= how.may_widen;
        known.is_certain |= how.is_certain;
    }
    read.extend(read_above);
    sources.values_mut().for_each(|it| it.is_certain &= !discards_rows);
    rel.inputs.iter_mut().for_each(|input| mark_sources(input, sources.clone(), &read, copies));
}

/// Also adds the columns that a value is taken from.
fn mark(value: &mut Expr, how: Use, followed: &mut Vec<(ColumnId, Use)>) {
    let [is_carrier, is_selector] =
        [&CARRIERS[..], &SELECTORS].map(|names| names.contains(&value.function()));
    let mut mark_all = |operands: &mut [Expr], how| {
        operands.iter_mut().for_each(|it| mark(it, how, followed));
    };
    let selected = Use { is_certain: false, ..how };
    match &mut value.kind {
        Kind::Cast { to, .. } if to.name() == UNSIZED_NUMERIC => mark_all(&mut value.args, how),
        // A quotient of a wide decimal would have fewer integer digits.
        Kind::Binary(BinaryOperator::Divide) => {
            mark_all(&mut value.args[..1], Use { may_widen: false, ..how });
        }
        Kind::Internal(Internal::Unrounded(_)) => return,
        Kind::Binary(BinaryOperator::Multiply)
        | Kind::Unary(Unary::Minus | Unary::Plus)
        | Kind::Array
        | Kind::Coerced
        | Kind::Internal(_)
        | Kind::Named(_)
        | Kind::Unnest => return mark_all(&mut value.args, how),
        Kind::Subscript => return mark_all(&mut value.args[..1], selected),
        Kind::Call(call) if call.name == "coalesce" => {
            return mark_branches(value.args.iter_mut().collect(), how, followed);
        }
        _ if is_carrier => return mark_all(&mut value.args, how),
        _ if is_selector => return mark_all(&mut value.args, selected),
        Kind::Column(id) => return followed.push((*id, how)),
        // It is evaluated also if the statement has no rows.
        Kind::Subquery(crate::SubqueryKind::Scalar, rel) => {
            let columns = rel.columns().into_iter().map(|it| (it, selected)).collect();
            return mark_plan(rel, columns);
        }
        Kind::Case { .. } => return mark_branches(value.case_operands().0, how, followed),
        _ => return,
    }
    *value = Kind::Internal(Internal::Unrounded(how)).of([value.take()]);
}

/// A branch is evaluated only for the rows that take it, but its columns are computed for all.
fn mark_branches(branches: Vec<&mut Expr>, how: Use, followed: &mut Vec<(ColumnId, Use)>) {
    let first = followed.len();
    branches.into_iter().for_each(|it| mark(it, how, followed));
    followed[first..].iter_mut().for_each(|it| it.1.is_certain = false);
}
