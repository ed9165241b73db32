//! Casts to `numeric` whose results are stored in a column without a size.
//!
//! Such a cast has the places of the column, and would round a value before the write can report
//! that. So it gets more.

use arrow::datatypes::Field;

use crate::columns::ColumnSet;
use crate::expr::{Expr, Kind};
use crate::rel::{Aggregate, Op, Rel};
use crate::types::{UNSIZED_NUMERIC, unrounded_numeric};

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

/// Widens the casts whose values become those of some columns of a plan.
pub(in crate::bind) fn widen_casts(rel: &mut Rel, mut stored: ColumnSet) {
    if stored.is_empty() {
        return;
    }
    let own = rel.columns();
    match &mut rel.op {
        Op::Project(list) | Op::Extend(list) | Op::Aggregate(Aggregate { calls: list, .. }) => {
            for (id, value) in list {
                if stored.contains(id) {
                    widen(value, &mut stored);
                }
            }
        }
        Op::Values { columns, rows } => {
            for (value, id) in rows.iter_mut().flat_map(|row| row.iter_mut().zip(&*columns)) {
                if stored.contains(id) {
                    widen(value, &mut stored);
                }
            }
        }
        Op::UnionAll => {
            let others = rel.inputs.iter().flat_map(|it| it.columns().into_iter().zip(&own));
            let others = Vec::from_iter(others.filter(|it| stored.contains(it.1)).map(|it| it.0));
            stored.extend(others);
        }
        // Its uses must stay equal, and the others keep no value of a cast.
        Op::Shared(..) | Op::Recursive { .. } | Op::Intersect { .. } | Op::Except { .. } => return,
        _ => {}
    }
    rel.inputs.iter_mut().for_each(|input| widen_casts(input, stored.clone()));
}

/// Adds the columns that a value is taken from.
fn widen(value: &mut Expr, stored: &mut ColumnSet) {
    let is_selector = SELECTORS.contains(&value.function());
    match &mut value.kind {
        Kind::Cast { to, .. } if to.name() == UNSIZED_NUMERIC => {
            *to = Field::new("", unrounded_numeric(to.data_type()), true).into();
        }
        Kind::Column(id) => drop(stored.insert(*id)),
        Kind::Subquery(crate::SubqueryKind::Scalar, rel) => {
            let columns = rel.column_set();
            widen_casts(rel, columns);
        }
        Kind::Case { .. } => value.case_operands().0.into_iter().for_each(|it| widen(it, stored)),
        Kind::Array | Kind::Coerced | Kind::Internal(_) | Kind::Named(_) => {
            value.args.iter_mut().for_each(|it| widen(it, stored));
        }
        _ if is_selector => value.args.iter_mut().for_each(|it| widen(it, stored)),
        _ => {}
    }
}
