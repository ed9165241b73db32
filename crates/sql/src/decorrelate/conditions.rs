//! Moves correlated conditions out of a subquery, so that they can be those of a join.
//!
//! Only an equality passes a group, a window or a limit: its inner side becomes a partition key.

use sqlparser::ast::BinaryOperator;

use super::Decorrelator;
use crate::columns::{ColumnId, ColumnSet};
use crate::expr::{Expr, Kind};
use crate::rel::{JoinKind, Op, Rel};

impl Decorrelator<'_> {
    /// Returns rows that read no `outer` column, and the conditions that select those of an outer
    /// row. Unless `is_forced`, nothing that may fail is evaluated for rows that none selects.
    pub(super) fn pull(
        &mut self,
        rel: Rel,
        outer: &ColumnSet,
        is_forced: bool,
    ) -> Option<(Rel, Vec<Expr>)> {
        if !rel.depends_on(outer) {
            return Some((rel, Vec::new()));
        }
        let Rel { mut op, mut inputs } = rel;
        let mut pulled = Vec::new();
        if let Op::Filter(conditions) | Op::Join(JoinKind::Inner, conditions) = &mut op {
            pulled.extend(conditions.extract_if(.., |it| it.reads(outer)));
        } else if op.reads(outer) || (!is_forced && op.exprs().into_iter().any(may_fail)) {
            return None;
        }
        for (nth, input) in inputs.iter_mut().enumerate() {
            let (rows, conditions) = self.pull(input.take(), outer, is_forced)?;
            if 0 < nth && !conditions.is_empty() && !matches!(op, Op::Join(JoinKind::Inner, _)) {
                return None;
            }
            *input = rows;
            pulled.extend(conditions);
        }
        let keys = match op {
            Op::Filter(rest) => return Some((inputs.remove(0).filter(rest), pulled)),
            Op::Join(JoinKind::Full, _) => return None,
            // Two copies of a `WITH` query now pass on the same columns.
            Op::Join(..) if !inputs[0].column_set().is_disjoint(&inputs[1].column_set()) => {
                return None;
            }
            Op::Join(..) | Op::Extend(_) | Op::Unnest(_) | Op::Sort(_) => {
                return Some((op.over(inputs), pulled));
            }
            Op::Project(_) => {
                let read = ColumnSet::from_iter(pulled.iter().flat_map(Expr::columns));
                Vec::from_iter(&read & &inputs[0].column_set())
            }
            Op::Aggregate(ref it) if it.is_total || !it.sets.is_empty() => return None,
            Op::Aggregate(_) | Op::Window(_) | Op::Limit { .. } => {
                self.keys(&mut pulled, &mut inputs[0])?
            }
            // The columns of a computed key would tell duplicates apart.
            Op::Distinct => self
                .keys(&mut pulled, &mut inputs[0])
                .filter(|_| !matches!(inputs[0].op, Op::Extend(_)))?,
            _ => return None,
        };
        Some((self.partitioned(op, inputs.remove(0), &keys), pulled))
    }

    /// Makes a column of the inner side of each condition, if all that have one are equalities.
    fn keys(&mut self, conditions: &mut [Expr], input: &mut Rel) -> Option<Vec<ColumnId>> {
        let (own, mut keys, mut computed) = (input.column_set(), Vec::new(), Vec::new());
        for condition in conditions.iter_mut().filter(|it| it.reads(&own)) {
            let (Kind::Binary(BinaryOperator::Eq), [one, other]) =
                (&condition.kind, &mut condition.args[..])
            else {
                return None;
            };
            let (inner, outer) = if one.reads(&own) { (one, other) } else { (other, one) };
            // After an implicit cast, several keys could be equal to one outer value.
            let [from, to] = [&*inner, outer].map(|it| self.type_of(it).data_type());
            let is_exact = (from == to && !from.is_null() && !from.is_nested())
                || (from.is_integer() && to.is_integer());
            if !is_exact || outer.reads(&own) || !inner.columns().is_subset(&own) {
                return None;
            }
            keys.push(inner.as_column().unwrap_or_else(|| {
                let key = self.columns.add("key", self.type_of(inner), 0);
                computed.push((key, std::mem::replace(inner, key.into())));
                key
            }));
        }
        input.add(Op::Extend, computed);
        Some(keys)
    }
}

/// Overflow is ignored: most aggregates could cause it.
pub(crate) fn may_fail(expr: &Expr) -> bool {
    expr.any(&mut |part| match &part.kind {
        Kind::Cast { .. } | Kind::Format { .. } | Kind::Call(_) | Kind::Internal(_) => {
            !part.is_constant()
        }
        Kind::Binary(BinaryOperator::Divide | BinaryOperator::Modulo) => {
            !part.args[1].is_constant()
        }
        _ => false,
    })
}
