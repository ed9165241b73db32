//! The casts and quotients whose results are stored in a `numeric` column without a size.
//!
//! They have a fixed number of places, and would round a value before the write can report that. So
//! each is marked as [`Internal::Unrounded`].

use std::collections::BTreeMap;

use sqlparser::ast::BinaryOperator;

use crate::columns::ColumnId;
use crate::expr::{Expr, Internal, Kind, Unary};
use crate::rel::{Aggregate, Op, Rel};
use crate::types::UNSIZED_NUMERIC;

use super::ASSIGN;

/// The functions that return their arguments, or elements of them, as they are.
const SELECTORS: [&str; 10] = [
    ASSIGN,
    "array_agg",
    "array_assign",
    "coalesce",
    "greatest",
    "least",
    "max",
    "min",
    "nullif",
    crate::IN_DIALECT,
];

/// The columns that a stored value is computed from. Each is that whole value, or else a factor.
type Sources = BTreeMap<ColumnId, bool>;

/// Marks what the values of some columns of a plan are computed from.
pub(in crate::bind) fn mark_columns(rel: &mut Rel, stored: impl IntoIterator<Item = ColumnId>) {
    mark_sources(rel, stored.into_iter().map(|it| (it, true)).collect());
}

/// Marks what a value without subqueries is computed from.
pub(in crate::bind) fn mark_value(mut value: Expr) -> Expr {
    mark(&mut value, true, &mut Sources::new());
    value
}

fn mark_sources(rel: &mut Rel, mut sources: Sources) {
    if sources.is_empty() {
        return;
    }
    let own = rel.columns();
    let mut follow = |id: &ColumnId, value: &mut Expr| {
        if let Some(is_whole_value) = sources.get(id).copied() {
            mark(value, is_whole_value, &mut sources);
        }
    };
    match &mut rel.op {
        Op::Project(list) | Op::Extend(list) => {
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
            let others = rel.inputs.iter().flat_map(|it| own.iter().zip(it.columns()));
            others.for_each(|(id, other)| follow(id, &mut other.into()));
        }
        // Its uses must stay equal, and the others keep no value of a cast.
        Op::Shared(..) | Op::Recursive { .. } | Op::Intersect { .. } | Op::Except { .. } => return,
        _ => {}
    }
    rel.inputs.iter_mut().for_each(|input| mark_sources(input, sources.clone()));
}

/// Also adds the columns that a value is taken from.
fn mark(value: &mut Expr, is_whole_value: bool, sources: &mut Sources) {
    let (is_selector, is_abs) = (SELECTORS.contains(&value.function()), value.function() == "abs");
    let mut mark_all = |operands: &mut [Expr], is_whole_value| {
        operands.iter_mut().for_each(|it| mark(it, is_whole_value, sources));
    };
    match &mut value.kind {
        Kind::Cast { to, .. } if to.name() == UNSIZED_NUMERIC => mark_all(&mut value.args, false),
        Kind::Binary(BinaryOperator::Divide) => mark_all(&mut value.args[..1], false),
        Kind::Binary(BinaryOperator::Multiply) => return mark_all(&mut value.args, false),
        Kind::Unary(Unary::Minus | Unary::Plus) | Kind::Array | Kind::Coerced | Kind::Named(_) => {
            return mark_all(&mut value.args, is_whole_value);
        }
        Kind::Internal(Internal::Unrounded { .. }) => return,
        Kind::Internal(_) => return mark_all(&mut value.args, is_whole_value),
        _ if is_selector || is_abs => return mark_all(&mut value.args, is_whole_value),
        Kind::Column(id) => return *sources.entry(*id).or_insert(true) &= is_whole_value,
        Kind::Subquery(crate::SubqueryKind::Scalar, rel) => {
            let columns = rel.columns().into_iter().map(|it| (it, is_whole_value)).collect();
            return mark_sources(rel, columns);
        }
        Kind::Case { .. } => {
            let results = value.case_operands().0.into_iter();
            return results.for_each(|it| mark(it, is_whole_value, sources));
        }
        _ => return,
    }
    *value = Kind::Internal(Internal::Unrounded { is_whole_value }).of([value.take()]);
}
