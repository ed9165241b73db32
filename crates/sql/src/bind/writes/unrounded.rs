//! The casts and quotients whose results are stored in a `numeric` column without a size.
//!
//! They have a fixed number of places, and could make a value zero before the write can report
//! that. So each is marked as [`Internal::Unrounded`], unless the statement rounds its result. Other
//! readers of such a value get it in its own type again, through [`Internal::Narrowed`].

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator;

use crate::bind::Binder;
use crate::columns::{ColumnId, ColumnSet, Columns};
use crate::expr::{Expr, Internal, Kind, Unary};
use crate::internal::Use;
use crate::rel::{Aggregate, Computed, Op, Rel};
use crate::types::{NUMERIC_SCALE, UNSIZED_NUMERIC};
use crate::typing::Types;

use super::ASSIGN;

/// The functions that keep the digits of their arguments.
const CARRIERS: [&str; 5] = [ASSIGN, "abs", "array_agg", "array_assign", crate::IN_DIALECT];

/// The functions that select among values or add them, so that a zero need not be their result.
const COMBINERS: [&str; 12] = [
    "avg",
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
    "sum",
];

/// The functions that ignore the last places of a number.
const ROUNDERS: [&str; 5] = ["count", "grouping", "round", "to_char", "trunc"];

/// The columns that stored values are computed from.
type Sources = BTreeMap<ColumnId, Use>;

impl Binder<'_> {
    /// Marks what the values of some columns of a plan are computed from. Another plan reads the
    /// columns in `shown` by their ids.
    pub(in crate::bind) fn mark_columns(
        &mut self,
        rel: &mut Rel,
        stored: Sources,
        shown: ColumnSet,
    ) {
        if stored.is_empty() {
            return;
        }
        let (mut marker, mut defined) = (Marker::new(self.types(), shown), ColumnSet::new());
        rel.each(&mut |it| {
            if let Op::Shared(id, _) = it.op {
                *marker.copies.entry(id).or_insert(0) += 1;
            }
            // Decorrelation copies operators with the ids of their columns.
            marker.fixed.extend(defined_by(&it.op).into_iter().filter(|id| !defined.insert(*id)));
        });
        marker.plan(rel, stored);
        rel.each_mut(&mut |it| marker.other_copy(it));
        let sources = marker.sources;
        sources.iter().for_each(|id| self.columns[*id].is_stored = true);
        rel.each_mut(&mut |it| narrow_reads(&mut it.op, &self.columns));
    }

    /// Marks what a value without subqueries is computed from.
    pub(in crate::bind) fn mark_value(&self, mut value: Expr) -> Expr {
        Marker::new(self.types(), ColumnSet::new()).value(&mut value, Use::STORED, &mut Vec::new());
        value
    }
}

fn defined_by(op: &Op) -> Vec<ColumnId> {
    let computed = |list: &[Computed]| {
        let own = list.iter().filter(|(id, value)| value.as_column() != Some(*id));
        Vec::from_iter(own.map(|it| it.0))
    };
    match op {
        Op::Project(list) | Op::Extend(list) | Op::Window(list) | Op::Unnest(list) => {
            computed(list)
        }
        Op::Aggregate(it) => [computed(&it.keys), computed(&it.calls)].concat(),
        Op::Values { columns, .. } | Op::Scan { columns, .. } => columns.clone(),
        _ => Vec::new(),
    }
}

struct Marker<'a> {
    types: Types<'a>,
    /// The columns that must keep their types.
    fixed: ColumnSet,
    /// The number of the copies of each [`Op::Shared`].
    copies: BTreeMap<usize, usize>,
    /// The positions of their stored columns, if there are several copies.
    shared: BTreeMap<usize, BTreeSet<usize>>,
    sources: ColumnSet,
}

impl<'a> Marker<'a> {
    fn new(types: Types<'a>, fixed: ColumnSet) -> Self {
        let (copies, shared, sources) = Default::default();
        Self { types, fixed, copies, shared, sources }
    }

    fn plan(&mut self, rel: &mut Rel, mut sources: Sources) {
        let own = rel.columns();
        let stored = Vec::from_iter((0..own.len()).filter(|it| sources.contains_key(&own[*it])));
        if stored.is_empty() {
            return;
        }
        self.sources.extend(stored.iter().map(|it| own[*it]));
        let (mut followed, is_union) = (Vec::new(), matches!(rel.op, Op::UnionAll));
        let mut follow = |marker: &mut Self, (id, value): (&ColumnId, &mut Expr)| {
            let Some(&how) = sources.get(id) else { return };
            let how = if marker.fixed.contains(id) { Use::FIXED } else { how };
            match value.as_column().filter(|it| it == id || is_union) {
                Some(same) => followed.push((same, how)),
                None => marker.value(value, how, &mut followed),
            }
        };
        match &mut rel.op {
            Op::Project(list) | Op::Extend(list) | Op::Window(list) | Op::Unnest(list) => {
                list.iter_mut().for_each(|(id, value)| follow(self, (id, value)));
            }
            Op::Aggregate(Aggregate { keys, calls, .. }) => {
                keys.iter_mut().chain(calls).for_each(|(id, value)| follow(self, (id, value)));
            }
            Op::Values { columns, rows } => {
                let cells = rows.iter_mut().flat_map(|row| columns.iter().zip(row));
                cells.for_each(|cell| follow(self, cell));
            }
            Op::UnionAll => {
                let others = rel.inputs[1..].iter().flat_map(|it| own.iter().zip(it.columns()));
                others.for_each(|(id, other)| follow(self, (id, &mut other.into())));
            }
            // Further places would change which values are equal.
            Op::Intersect { .. } | Op::Except { .. } => return self.inputs(rel, stored),
            Op::Recursive { id, .. } => {
                let id = *id;
                return self.recursive(rel, id, stored);
            }
            Op::Shared(id, _) if 1 < self.copies[id] => {
                self.shared.entry(*id).or_default().extend(&stored);
                return self.inputs(rel, stored);
            }
            Op::Filter(_) | Op::Join(..) | Op::Limit { .. } => {
                sources.values_mut().for_each(|it| it.is_certain = false);
            }
            _ => {}
        }
        for (id, how) in followed {
            let known = sources.entry(id).or_insert(how);
            known.may_widen &= how.may_widen;
            known.is_certain |= how.is_certain;
        }
        rel.inputs.iter_mut().for_each(|input| self.plan(input, sources.clone()));
    }

    /// Marks the columns at some positions of each input, which keep their types.
    fn inputs(&mut self, rel: &mut Rel, positions: impl IntoIterator<Item = usize> + Clone) {
        for input in &mut rel.inputs {
            let own = input.columns();
            self.plan(
                input,
                positions.clone().into_iter().map(|it| (own[it], Use::FIXED)).collect(),
            );
        }
    }

    /// A stored column may be computed from another of the step before.
    fn recursive(&mut self, rel: &mut Rel, table: usize, mut stored: Vec<usize>) {
        let mut known = 0;
        while known < stored.len() {
            known = stored.len();
            self.inputs(rel, stored.clone());
            rel.each(&mut |it| match &it.op {
                Op::WorkTable { id, columns } if *id == table => {
                    stored.extend(
                        (0..columns.len()).filter(|it| self.sources.contains(&columns[*it])),
                    );
                }
                _ => {}
            });
            stored.sort_unstable();
            stored.dedup();
        }
    }

    /// Any copy of shared rows may be the one that is evaluated.
    fn other_copy(&mut self, rel: &mut Rel) {
        if let Op::Shared(id, _) = rel.op
            && let Some(positions) = self.shared.get(&id).cloned()
        {
            self.inputs(rel, positions);
        }
    }

    /// Also adds the columns that a value is taken from.
    fn value(&mut self, value: &mut Expr, how: Use, followed: &mut Vec<(ColumnId, Use)>) {
        let is_marked = matches!(value.kind, Kind::Internal(Internal::Narrowed { .. }));
        let is_operator = matches!(value.kind, Kind::Aggregate(_) | Kind::Window(_) | Kind::Unnest);
        let own = (!how.may_widen && !is_operator && !is_marked).then(|| self.types.of(value));
        match own.filter(|it| it.innermost().is(DataType::is_decimal)) {
            // It fails only if all of it is too small, and not for one term.
            Some(to) => {
                self.parts(value, Use::STORED, followed);
                let narrowed = Internal::Narrowed { to, refuses_underflow: true };
                *value = Kind::Internal(narrowed).of([value.take()]);
            }
            None if is_marked => self.parts(value, Use::STORED, followed),
            None => self.parts(value, how, followed),
        }
    }

    fn parts(&mut self, value: &mut Expr, how: Use, followed: &mut Vec<(ColumnId, Use)>) {
        use BinaryOperator::{Divide, Minus, Modulo, Multiply, Plus, StringConcat};
        let [is_carrier, is_combiner, is_rounder] =
            [&CARRIERS[..], &COMBINERS, &ROUNDERS].map(|names| names.contains(&value.function()));
        let mut all = |operands: &mut [Expr], how| {
            operands.iter_mut().for_each(|it| self.value(it, how, followed));
        };
        let combined = Use { is_certain: false, ..how };
        match &mut value.kind {
            Kind::Cast { to, .. } if to.name() == UNSIZED_NUMERIC => all(&mut value.args, how),
            Kind::Cast { to, .. } if rounds(to.data_type()) => return,
            Kind::Cast { to, .. } if to.data_type().is_decimal() => {
                return all(&mut value.args, combined);
            }
            // A quotient of a wide decimal would have fewer integer digits.
            Kind::Binary(Divide) => all(&mut value.args[..1], Use::FIXED),
            Kind::Binary(Multiply) => all(&mut value.args, how),
            Kind::Binary(Plus | Minus) => return all(&mut value.args, combined),
            Kind::Internal(Internal::Unrounded(_)) => return,
            Kind::Unary(Unary::Minus | Unary::Plus)
            | Kind::Array
            | Kind::Coerced
            | Kind::Internal(_)
            | Kind::Named(_)
            | Kind::Unnest => return all(&mut value.args, how),
            Kind::Subscript => return all(&mut value.args[..1], combined),
            Kind::Call(call) if call.name == "coalesce" => {
                return self.branches(value.args.iter_mut().collect(), how, followed);
            }
            _ if is_rounder => return,
            _ if is_carrier => return all(&mut value.args, how),
            // The other operands are a filter and keys.
            Kind::Call(call) | Kind::Aggregate(call) | Kind::Window(call) => {
                let how = if is_combiner { combined } else { Use::FIXED };
                return all(&mut value.args[..call.arguments.len()], how);
            }
            Kind::Binary(Modulo | StringConcat) | Kind::Cast { .. } => {
                return all(&mut value.args, Use::FIXED);
            }
            Kind::Column(id) => followed.push((*id, how)),
            // It is evaluated also if the statement has no rows.
            Kind::Subquery(crate::SubqueryKind::Scalar, rel) => {
                let columns = rel.columns().into_iter().map(|it| (it, combined)).collect();
                return self.plan(rel, columns);
            }
            Kind::Case { .. } => return self.branches(value.case_operands().0, how, followed),
            _ => return,
        }
        *value = Kind::Internal(Internal::Unrounded(how)).of([value.take()]);
    }

    /// A branch is evaluated only for the rows that take it, but its columns are computed for all.
    fn branches(&mut self, all: Vec<&mut Expr>, how: Use, followed: &mut Vec<(ColumnId, Use)>) {
        let first = followed.len();
        all.into_iter().for_each(|it| self.value(it, how, followed));
        followed[first..].iter_mut().for_each(|it| it.1.is_certain = false);
    }
}

/// Returns whether a cast to a type keeps no more places than one to `numeric`.
fn rounds(to: &DataType) -> bool {
    match to {
        DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale) => *scale <= NUMERIC_SCALE,
        DataType::List(element) => rounds(element.data_type()),
        _ => to.is_integer(),
    }
}

/// Removes the marks of columns, and narrows each other read of a column that may be widened.
fn narrow_reads(op: &mut Op, columns: &Columns) {
    let mut passed = Vec::new();
    let is_exempt = match op {
        Op::Project(list) => {
            passed.extend(list.iter().map(|(id, value)| value.as_column() == Some(*id)));
            false
        }
        Op::Aggregate(it) => {
            let is_passed = |(id, value): &(_, Expr)| value.as_column() == Some(*id);
            passed.extend(it.keys.iter().map(|key| !it.sets.is_empty() || is_passed(key)));
            false
        }
        _ => matches!(op, Op::Sort(_)),
    };
    for (nth, value) in op.exprs_mut().into_iter().enumerate() {
        let is_exempt = is_exempt || passed.get(nth) == Some(&true);
        value.replace(&mut |part| match &part.kind {
            Kind::Internal(Internal::Unrounded(_)) => part.args[0].as_column().map(Expr::from),
            // It takes the keys of the groups themselves.
            _ if part.function() == "grouping" => Some(part.clone()),
            Kind::Column(id) if columns[*id].is_stored && !is_exempt => {
                let (to, refuses_underflow) = (columns[*id].sql_type.clone(), false);
                Some(
                    Kind::Internal(Internal::Narrowed { to, refuses_underflow }).of([(*id).into()]),
                )
            }
            _ => None,
        });
    }
}
