//! General decorrelation, after Neumann and Kemper, "Unnesting Arbitrary Queries" (2015).
//!
//! The domain is the set of distinct values of the outer columns that a subquery reads. It is
//! joined to the leaves of the subquery, and every operator above is partitioned by it.
//!
//! A row of the domain is identified by one [`Internal::RowKey`]. Unlike `=`, that matches NULLs,
//! and tells `-0` from `0` and `1 day` from `24 hours`.

use std::collections::BTreeMap;

use sqlparser::ast::BinaryOperator;

use super::Decorrelator;
use crate::columns::{ColumnId, ColumnSet};
use crate::error::Result;
use crate::expr::{Expr, Internal, Kind, Unary};
use crate::rel::{Aggregate, JoinKind, Op, Rel, Sharing, pass_on};

/// The most operators that are copied to make a domain exact. Beyond it, a domain is taken before
/// filters and joins: a chain of subqueries would otherwise double in size with each.
const EXACT_OPERATORS_MAX: usize = 100;

struct Domain {
    rows: Rel,
    outer: ColumnSet,
    /// The new id of each shared operator that it has been pushed into.
    shared: BTreeMap<usize, usize>,
    /// The recursive queries that it has been pushed into. Their work tables have its key.
    recursions: Vec<usize>,
}

impl Domain {
    /// Returns whether some rows differ between its values.
    fn affects(&self, rel: &Rel) -> bool {
        rel.depends_on(&self.outer)
            || rel.any(&mut |it| matches!(&it.op, Op::WorkTable { id, .. } if self.recursions.contains(id)))
    }
}

/// The rows of a subquery for all of a domain.
struct Partitioned {
    rel: Rel,
    key: ColumnId,
    /// The column with the value of each outer one. Empty above an operator that compares rows.
    values: BTreeMap<ColumnId, ColumnId>,
}

impl Partitioned {
    fn without_values(rel: Rel, key: ColumnId) -> Self {
        Self { rel, key, values: BTreeMap::new() }
    }
}

fn key_of(outer: &ColumnSet) -> Expr {
    Kind::Internal(Internal::RowKey).of(Vec::from_iter(outer.iter().copied().map(Expr::from)))
}

/// Returns the lowest operator that has all values of some columns.
fn source<'r>(rel: &'r mut Rel, columns: &ColumnSet) -> &'r mut Rel {
    match input_with(rel, columns) {
        Some(nth) => source(&mut rel.inputs[nth], columns),
        None => rel,
    }
}

fn input_with(rel: &Rel, columns: &ColumnSet) -> Option<usize> {
    let nth = rel.inputs.iter().position(|input| columns.is_subset(&input.column_set()))?;
    let below = &rel.inputs[nth];
    let descends = match rel.op {
        Op::Project(_) | Op::Extend(_) | Op::Window(_) | Op::Join(JoinKind::Left, _) => nth == 0,
        // The conditions of an inner join may be above it, and without them it is a cross product.
        Op::Join(JoinKind::Inner | JoinKind::Semi | JoinKind::Anti, _) | Op::Filter(_) => {
            EXACT_OPERATORS_MAX < rel.size()
                && (!matches!(below.op, Op::Join(JoinKind::Inner, _))
                    || input_with(below, columns).is_some())
        }
        _ => false,
    };
    descends.then_some(nth)
}

impl Decorrelator<'_> {
    /// Returns the rows of `right` for all rows of `left`, and the condition that pairs them.
    pub(super) fn for_each_value(
        &mut self,
        left: &mut Rel,
        right: Rel,
        (mut outer, is_volatile): (ColumnSet, bool),
        guard: &[Expr],
    ) -> Result<(Rel, Vec<Expr>)> {
        if is_volatile {
            let number = self.columns.hidden("number");
            left.add(Op::Window, vec![(number, Expr::ranking("row_number", Vec::new(), &[]))]);
            outer.insert(number);
        }
        let own = left.column_set();
        let guard = guard.iter().take_while(|it| it.columns().is_subset(&own)).cloned();
        let guard = Vec::from_iter(guard.reduce(|first, next| {
            super::is_one(Expr::case([first, Expr::case([next, Expr::integer(1)])]))
        }));
        let source = source(left, &(&outer | &guard.iter().flat_map(Expr::columns).collect()));
        if !source.is_repeatable() {
            *source = source.take().shared(self.copies.new_id(), Sharing::Required);
        }
        let rows = self.copies.of(source)?.filter(guard).keep(outer.iter().copied());
        let has_exact_equality = outer
            .iter()
            .map(|id| self.columns[*id].sql_type.data_type())
            .all(|it| it.is_integer() || it.is_decimal() || it.is_string());
        let rows = if has_exact_equality {
            Op::Distinct.over([rows])
        } else {
            let number = Expr::ranking("row_number", vec![key_of(&outer)], &[]);
            rows.ranked((self.columns.hidden("number"), number), None, Some(Expr::integer(1)))
        };
        let mut domain = Domain { rows, outer, shared: BTreeMap::new(), recursions: Vec::new() };
        let pushed = self.push_exactly(right, &mut domain)?;
        Ok((pushed.rel, vec![key_of(&domain.outer).equals(pushed.key)]))
    }

    /// Returns a copy of the domain with new columns.
    fn scan(&mut self, domain: &Domain) -> Result<Partitioned> {
        let key = self.columns.hidden("domain");
        let values =
            BTreeMap::from_iter(domain.outer.iter().map(|id| (*id, self.columns.like(*id))));
        let list = values.iter().map(|(old, new)| (*new, Expr::from(*old)));
        let list = list.chain([(key, key_of(&domain.outer))]).collect();
        Ok(Partitioned {
            rel: Op::Project(list).over([self.copies.of(&domain.rows)?]),
            key,
            values,
        })
    }

    /// Makes an operator read the outer columns from its input.
    fn localize(&mut self, op: &mut Op, input: &mut Partitioned, domain: &Domain) -> Result<()> {
        if input.values.is_empty() && op.reads(&domain.outer) {
            let Partitioned { rel, key, values } = self.scan(domain)?;
            let on = vec![Expr::from(key).equals(input.key)];
            (input.rel, input.values) =
                (Op::Join(JoinKind::Inner, on).over([rel, input.rel.take()]), values);
        }
        op.exprs_mut().into_iter().for_each(|expr| expr.rename(&input.values));
        Ok(())
    }

    /// As [`Self::push`], with the key as the only new column, and the last.
    fn push_exactly(&mut self, rel: Rel, domain: &mut Domain) -> Result<Partitioned> {
        let columns = rel.columns();
        let Partitioned { rel, key, .. } = self.push(rel, domain)?;
        Ok(Partitioned::without_values(rel.keep(columns.into_iter().chain([key])), key))
    }

    fn push(&mut self, rel: Rel, domain: &mut Domain) -> Result<Partitioned> {
        if !domain.affects(&rel) {
            let mut each = self.scan(domain)?;
            if rel.op != Op::Unit {
                each.rel = Op::Join(JoinKind::Inner, Vec::new()).over([each.rel, rel]);
            }
            return Ok(each);
        }
        let Rel { mut op, mut inputs } = rel;
        match &mut op {
            Op::WorkTable { columns, .. } => {
                let key = self.columns.hidden("domain");
                columns.push(key);
                Ok(Partitioned::without_values(op.over([]), key))
            }
            Op::Aggregate(it) if it.sets.iter().any(Vec::is_empty) => {
                self.push_into_totals(it.clone(), inputs.remove(0), domain)
            }
            Op::Aggregate(aggregate) if aggregate.is_total => {
                let counts = self.without_empty_group(aggregate);
                let (mut each, groups) = (self.scan(domain)?, self.push(op.over(inputs), domain)?);
                let on = vec![Expr::from(each.key).equals(groups.key)];
                each.rel = Op::Join(JoinKind::Left, on).over([each.rel, groups.rel]);
                each.rel.add(Op::Extend, counts);
                Ok(each)
            }
            &mut Op::Join(kind, _) => {
                self.push_into_join(kind, op, [inputs.remove(0), inputs.remove(0)], domain)
            }
            Op::Distinct
            | Op::UnionAll
            | Op::Intersect { .. }
            | Op::Except { .. }
            | Op::Recursive { .. }
            | Op::Shared(..) => {
                if let Op::Recursive { id, .. } = op {
                    domain.recursions.push(id);
                }
                if let Op::Shared(id, _) = &mut op {
                    *id = *domain.shared.entry(*id).or_insert_with(|| self.copies.new_id());
                }
                let pushed = inputs.into_iter().map(|input| self.push_exactly(input, domain));
                let pushed = pushed.collect::<Result<Vec<_>>>()?;
                let key = pushed[0].key;
                let inputs = Vec::from_iter(pushed.into_iter().map(|it| it.rel));
                Ok(Partitioned::without_values(op.over(inputs), key))
            }
            _ => {
                let mut input = self.push(inputs.remove(0), domain)?;
                self.localize(&mut op, &mut input, domain)?;
                let mut keys = vec![input.key];
                match op {
                    Op::Project(_) => keys.extend(input.values.values()),
                    Op::Aggregate(_) => input.values.clear(),
                    _ => {}
                }
                Ok(Partitioned { rel: self.partitioned(op, input.rel, &keys), ..input })
            }
        }
    }

    /// An empty grouping set has a row even for no input. So each value of the domain without rows gets
    /// one of NULLs, which no aggregate reads and no other set returns.
    fn push_into_totals(
        &mut self,
        mut aggregate: Aggregate,
        input: Rel,
        domain: &mut Domain,
    ) -> Result<Partitioned> {
        let (mut each, rows) = (self.scan(domain)?, self.push(input, domain)?);
        let is_real = Expr::from(rows.key).unary(Unary::IsNotNull);
        for (_, Expr { kind, args }) in
            aggregate.calls.iter_mut().filter(|it| it.1.function() != "grouping")
        {
            let Kind::Aggregate(call) = kind else { continue };
            let at = call.arguments.len();
            let own = std::mem::replace(&mut call.has_filter, true).then(|| args.remove(at));
            args.insert(at, own.into_iter().fold(is_real.clone(), Expr::and));
        }
        let is_total = self.columns.hidden("total");
        aggregate.calls.push((is_total, Expr::aggregate("grouping", rows.key.into())));
        aggregate.sets.iter_mut().filter(|set| !set.is_empty()).for_each(|set| set.push(rows.key));
        pass_on(&mut aggregate.keys, [rows.key]);
        let mut op = Op::Aggregate(aggregate);
        self.localize(&mut op, &mut each, domain)?;
        let padded = Op::Join(JoinKind::Left, vec![Expr::from(each.key).equals(rows.key)])
            .over([each.rel, rows.rel]);
        let is_kept =
            is_real.binary(BinaryOperator::Or, Expr::from(is_total).equals(Expr::integer(1)));
        Ok(Partitioned::without_values(
            self.partitioned(op, padded, &[each.key]).filter(vec![is_kept]),
            each.key,
        ))
    }

    fn push_into_join(
        &mut self,
        kind: JoinKind,
        mut op: Op,
        mut sides: [Rel; 2],
        domain: &mut Domain,
    ) -> Result<Partitioned> {
        if kind == JoinKind::Inner && domain.affects(&sides[1]) {
            sides.reverse();
        }
        let [left, right] = sides;
        let mut left = self.push(left, domain)?;
        self.localize(&mut op, &mut left, domain)?;
        if kind != JoinKind::Full && !domain.affects(&right) {
            return Ok(Partitioned { rel: op.over([left.rel, right]), ..left });
        }
        let right = self.push(right, domain)?;
        if let Op::Join(_, on) = &mut op {
            on.push(Expr::from(left.key).equals(right.key));
        }
        let mut rel = op.over([left.rel, right.rel]);
        if kind != JoinKind::Full {
            return Ok(Partitioned { rel, ..left });
        }
        let key = self.columns.hidden("domain");
        rel.add(
            Op::Extend,
            vec![(key, Expr::call("coalesce", [left.key.into(), right.key.into()]))],
        );
        Ok(Partitioned::without_values(rel, key))
    }
}
