//! Decorrelation: turns subqueries and `LATERAL` into joins, innermost first.
//!
//! Each becomes a join whose right input reads columns of the left. Three methods remove that
//! dependency, and the first that applies is used:
//!
//! 1. An operator that works row by row moves above the join.
//! 2. [`conditions`] moves correlated conditions up into the join.
//! 3. [`domain`] evaluates the right input for each distinct value that it reads.

mod conditions;
mod domain;
mod subqueries;

pub(crate) use self::conditions::may_fail;
use crate::bind::Options;
use crate::catalog::Catalog;
use crate::columns::{ColumnId, ColumnSet, Columns};
use crate::error::{Result, unsupported};
use crate::expr::{Expr, Internal, Kind};
use crate::rel::{Aggregate, Computed, Copies, JoinKind, Op, Rel, pass_on};
use crate::sql_type::SqlType;
use crate::typing::Types;

/// The aggregates that return zero for no rows. All others return NULL.
const COUNTS: [&str; 3] = ["approx_distinct", "count", "regr_count"];

pub(crate) struct Decorrelator<'a> {
    pub(crate) catalog: &'a dyn Catalog,
    pub(crate) options: &'a Options,
    pub(crate) columns: &'a mut Columns,
    pub(crate) copies: &'a mut Copies,
}

impl Decorrelator<'_> {
    fn type_of(&self, value: &Expr) -> SqlType {
        Types::new(self.catalog, self.columns, self.options).of_value(value)
    }

    /// The result may have more columns, unless its root is a projection.
    pub(crate) fn rel(&mut self, Rel { mut op, mut inputs }: Rel) -> Result<Rel> {
        match op {
            Op::Filter(conditions) => return self.filter(inputs.remove(0), conditions),
            Op::Join(kind, on) => {
                return self.written_join(kind, [inputs.remove(0), inputs.remove(0)], on);
            }
            _ => {}
        }
        for input in &mut inputs {
            *input = self.rel(input.take())?;
        }
        if let [input] = inputs.as_mut_slice() {
            op.exprs_mut().into_iter().try_for_each(|expr| self.value(expr, input, &[]))?;
        }
        Ok(op.over(inputs))
    }

    fn filter(&mut self, mut input: Rel, conditions: Vec<Expr>) -> Result<Rel> {
        let (nested, plain): (Vec<_>, Vec<_>) =
            conditions.into_iter().partition(Expr::has_subquery);
        let plain = below_lateral(&mut input, plain);
        let (mut rows, mut rest) = (self.rel(input)?.filter(plain), Vec::new());
        for condition in nested {
            rest.extend(self.semi_join(condition, &mut rows)?);
        }
        rest.iter_mut().try_for_each(|condition| self.condition(condition, &mut rows))?;
        Ok(rows.filter(rest))
    }

    fn written_join(
        &mut self,
        kind: JoinKind,
        [left, mut right]: [Rel; 2],
        on: Vec<Expr>,
    ) -> Result<Rel> {
        let (mut nested, mut on): (Vec<_>, Vec<_>) = on.into_iter().partition(Expr::has_subquery);
        if kind == JoinKind::Inner && !nested.is_empty() {
            return self.filter(Op::Join(kind, on).over([left, right]), nested);
        }
        let mut left = self.rel(left)?;
        // A subquery that reads one input is joined to that.
        let reads = |condition: &Expr, side: &Rel| {
            let columns = side.column_set();
            condition.any(&mut |it| matches!(it.kind, Kind::Subquery(..)) && it.reads(&columns))
        };
        let both =
            Vec::from_iter(nested.extract_if(.., |it| reads(it, &left) && reads(it, &right)));
        if !both.is_empty() {
            if kind == JoinKind::Full {
                return unsupported("a subquery that reads both sides of a FULL JOIN");
            }
            right = right.filter([std::mem::take(&mut on), both].concat());
        }
        let mut right = self.rel(right)?;
        for mut condition in nested {
            let side = if reads(&condition, &right) { &mut right } else { &mut left };
            self.condition(&mut condition, side)?;
            on.push(condition);
        }
        self.join(kind, [left, right], on, &[])
    }

    /// Joins inputs without subqueries, of which the right may read the left. The columns of the
    /// right are needed only for rows that satisfy `guard`.
    fn join(
        &mut self,
        kind: JoinKind,
        [mut left, mut right]: [Rel; 2],
        mut on: Vec<Expr>,
        guard: &[Expr],
    ) -> Result<Rel> {
        let is_inner = kind == JoinKind::Inner
            || (kind == JoinKind::Left && on.is_empty() && has_one_row(&right));
        if is_inner && right.op == Op::Unit {
            return Ok(left.filter(on));
        }
        let outer = &right.outer_columns() & &left.column_set();
        if outer.is_empty() {
            return Ok(Op::Join(kind, on).over([left, right]));
        }
        match &mut right.op {
            Op::Aggregate(aggregate) if is_inner && aggregate.is_total => {
                let counts = self.without_empty_group(aggregate);
                let mut joined = self.join(JoinKind::Left, [left, right], Vec::new(), guard)?;
                joined.add(Op::Extend, counts);
                return Ok(joined.filter(on));
            }
            Op::Project(_) | Op::Extend(_) | Op::Filter(_) | Op::Unnest(_)
                if is_inner && guard.is_empty() =>
            {
                if let Op::Project(list) = &mut right.op {
                    pass_on(list, left.columns());
                }
                let below =
                    self.join(JoinKind::Inner, [left, right.inputs.remove(0)], Vec::new(), guard)?;
                return Ok(right.op.over([below]).filter(on));
            }
            _ => {}
        }
        let is_volatile = is_volatile_for_each(&right, &outer);
        // A work table can be read only once, so it has no domain.
        let is_forced = left.reads_work_table();
        let pulled = (!is_volatile).then(|| self.pull(right.clone(), &outer, is_forced));
        let is_safe = |it: &Expr| is_forced || guard.is_empty() || !may_fail(it);
        let (right, conditions) = match pulled.flatten().filter(|it| it.1.iter().all(is_safe)) {
            Some(pulled) => pulled,
            None if is_forced => {
                return unsupported(
                    "this subquery on the rows of a recursive query; correlate it by equalities in its WHERE",
                );
            }
            None => self.for_each_value(&mut left, right, (outer, is_volatile), guard)?,
        };
        on.extend(conditions);
        Ok(Op::Join(kind, on).over([left, right]))
    }

    /// Lets a total have no row for no input. Returns its counts, to add after an outer join.
    fn without_empty_group(&mut self, aggregate: &mut Aggregate) -> Vec<Computed> {
        aggregate.is_total = false;
        let counts =
            aggregate.calls.iter_mut().filter(|(_, call)| COUNTS.contains(&call.function()));
        let restored = counts.map(|(id, _)| {
            let partial = self.columns.like(*id);
            (std::mem::replace(id, partial), Kind::Internal(Internal::OrEmpty).of([partial.into()]))
        });
        restored.collect()
    }

    /// Applies an operator to each partition of its input, and passes the keys on.
    fn partitioned(&mut self, mut op: Op, mut input: Rel, keys: &[ColumnId]) -> Rel {
        let values = || keys.iter().copied().map(Expr::from);
        match &mut op {
            Op::Project(list) => pass_on(list, keys.iter().copied()),
            Op::Aggregate(aggregate) => {
                pass_on(&mut aggregate.keys, keys.iter().copied());
                aggregate.sets.iter_mut().for_each(|set| set.extend(keys));
            }
            Op::Window(calls) => {
                calls.iter_mut().for_each(|(_, call)| call.add_partition(keys.iter().copied()));
            }
            Op::Limit { offset, count } => {
                let order = take_order(&mut input);
                let number = Expr::ranking("row_number", values().collect(), &order);
                return input.ranked(
                    (self.columns.hidden("number"), number),
                    offset.take(),
                    count.take(),
                );
            }
            _ => {}
        }
        op.over([input])
    }
}

/// Removes the sort below a limit, and returns its keys. Decorrelation may have added columns to
/// the sorted rows.
fn take_order(rel: &mut Rel) -> Vec<crate::expr::SortKey> {
    match &mut rel.op {
        Op::Sort(keys) => {
            let keys = std::mem::take(keys);
            *rel = rel.inputs.remove(0);
            keys
        }
        Op::Extend(_) => take_order(&mut rel.inputs[0]),
        _ => Vec::new(),
    }
}

/// Tests the number that a `CASE` gives. An optimizer would turn a `CASE` of truth values into `AND`
/// and `OR`, which evaluate all their operands.
fn is_one(case: Expr) -> Expr {
    Kind::Internal(Internal::RowCount).of([case]).equals(Expr::integer(1))
}

fn has_one_row(rel: &Rel) -> bool {
    match &rel.op {
        Op::Unit => true,
        Op::Aggregate(aggregate) => aggregate.is_total,
        Op::Project(_) | Op::Extend(_) => has_one_row(&rel.inputs[0]),
        _ => false,
    }
}

/// Returns whether outer rows with equal values may get different rows.
fn is_volatile_for_each(rel: &Rel, outer: &ColumnSet) -> bool {
    rel.any(&mut |part| part.op.is_volatile() && part.depends_on(outer))
}

/// Moves conditions to the left input of a lateral join, where they reduce its domain. Returns the
/// others.
fn below_lateral(rel: &mut Rel, mut conditions: Vec<Expr>) -> Vec<Expr> {
    let (Op::Join(JoinKind::Inner | JoinKind::Left, _), [left, right]) =
        (&rel.op, &mut rel.inputs[..])
    else {
        return conditions;
    };
    let later = right.column_set();
    let is_early = |it: &mut Expr| !it.is_volatile() && !it.reads(&later);
    let early = Vec::from_iter(conditions.extract_if(.., is_early));
    match right.depends_on(&left.column_set()) {
        true => left.add(Op::Filter, early),
        false => drop(conditions.splice(..0, below_lateral(left, early))),
    }
    conditions
}
