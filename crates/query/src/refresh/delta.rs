//! The change of a plan's rows between the view's position and the snapshot.
//!
//! A change is a plan with the needed columns and a weight. No operator has a state: the history of
//! the sources has what it has read before.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, Int64Array};
use datafusion::arrow::datatypes::Int64Type;
use datafusion::common::exec_err;
use datafusion::error::Result as PlanResult;

use alluvium_sql::{ColumnId, Expr, JoinKind, Op, Rel, pass_on};

use super::encoding::{batch_of, row_hashes};
use super::narrow::Side;
use super::rule::partition_of;
use super::run::{Rows, Run, joined};

/// Returns the last column of a change.
pub(super) fn weights(change: &Rows) -> &[i64] {
    change.batch.column(change.columns.len() - 1).as_primitive::<Int64Type>().values()
}

/// Adds up the weights of identical rows in some parts of a change, and drops the rows that cancel.
fn consolidated(parts: &[Rows]) -> PlanResult<Option<Rows>> {
    let Some(first) = parts.first() else { return Ok(None) };
    let batch = joined(&Vec::from_iter(parts.iter().map(|it| it.batch.clone())))?;
    let all = Rows { columns: first.columns.clone(), batch };
    let width = all.columns.len() - 1;
    let mut sums = BTreeMap::<u128, (usize, i64)>::new();
    let hashes = row_hashes(&all.batch.columns()[..width], all.len())?;
    for (position, (hash, weight)) in hashes.into_iter().zip(weights(&all)).enumerate() {
        sums.entry(hash).or_insert((position, 0)).1 += weight;
    }
    let mut kept = Vec::from_iter(sums.into_values().filter(|it| it.1 != 0));
    kept.sort_unstable();
    let rows = all.take(kept.iter().map(|it| it.0))?;
    let weights = Int64Array::from_iter_values(kept.iter().map(|it| it.1));
    Ok(Some(with_last(rows, Arc::new(weights))?).filter(|it| 0 < it.len()))
}

fn with_last(Rows { columns, batch }: Rows, last: ArrayRef) -> PlanResult<Rows> {
    let values = batch.columns()[..columns.len() - 1].iter().cloned().chain([last]);
    Ok(Rows { columns, batch: batch_of(values.collect())? })
}

impl Run<'_> {
    /// Returns the change of a plan, unless it is known to have none.
    pub(super) async fn delta(&mut self, rel: &Rel) -> PlanResult<Option<Rel>> {
        let parts = match &rel.op {
            Op::Project(_) | Op::Extend(_) | Op::Filter(_) | Op::Unnest(_) => {
                let mut op = rel.op.clone();
                if let Op::Project(list) = &mut op {
                    pass_on(list, [self.weight]);
                }
                return Ok(Box::pin(self.delta(&rel.inputs[0])).await?.map(|it| op.over([it])));
            }
            Op::Scan { table, columns, .. } => {
                Box::pin(self.of_table(rel, *table, columns)).await?
            }
            Op::UnionAll => Box::pin(self.of_union(rel)).await?,
            Op::Join(kind, on) => Box::pin(self.of_join(rel, *kind, on)).await?,
            _ => match partition_of(rel) {
                Some(keys) => Box::pin(self.of_groups(rel, &keys)).await?,
                // Constants.
                None => Vec::new(),
            },
        };
        consolidated(&parts)?.map(|it| self.scan(it)).transpose()
    }

    /// As [`Self::delta`], in memory.
    pub(super) async fn change(&mut self, rel: &Rel) -> PlanResult<Option<Rows>> {
        let Some(delta) = Box::pin(self.delta(rel)).await? else { return Ok(None) };
        consolidated(&[self.part(rel, delta).await?])
    }

    /// Evaluates a part of the change of `rel`.
    async fn part(&mut self, rel: &Rel, part: Rel) -> PlanResult<Rows> {
        self.collect(part, [self.needed_of(rel), vec![self.weight]].concat()).await
    }

    /// Evaluates rows of `rel` that were added, or at the position removed.
    async fn signed(&mut self, rel: &Rel, mut rows: Rel, side: Side) -> PlanResult<Rows> {
        let weight = if side == Side::Before { -1 } else { 1 };
        rows.add(Op::Extend, vec![(self.weight, Expr::integer(weight))]);
        self.part(rel, rows).await
    }

    async fn of_table(
        &mut self,
        rel: &Rel,
        table: usize,
        columns: &[ColumnId],
    ) -> PlanResult<Vec<Rows>> {
        let Some(table) = self.changed.get(&table).map(|it| it.changes) else {
            return Ok(Vec::new());
        };
        // The kind of each change takes the place of its weight.
        let columns = [&[self.columns.hidden("index"), self.weight], columns].concat();
        let changes = Op::Scan { table, columns, is_repeatable: true }.over([]);
        let changes = self.part(rel, changes).await?;
        self.rows_found += changes.len() as u64;
        let kinds = changes.batch.column(changes.columns.len() - 1).as_string::<i32>();
        let weights = kinds.iter().map(|kind| match kind {
            Some("insert") => Ok(1),
            Some("delete") => Ok(-1),
            other => exec_err!("a refresh cannot follow the change {other:?}"),
        });
        let weights = Int64Array::from(weights.collect::<PlanResult<Vec<i64>>>()?);
        Ok(vec![with_last(changes, Arc::new(weights))?])
    }

    async fn of_union(&mut self, rel: &Rel) -> PlanResult<Vec<Rows>> {
        let mut parts = Vec::new();
        for input in &rel.inputs {
            let Some(delta) = self.delta(input).await? else { continue };
            // The binder leaves the common type of some columns to the engine's union.
            let other = |it: &Rel| self.at(it, Side::After).filter(vec![Expr::FALSE]);
            let mut inputs = Vec::from_iter(rel.inputs.iter().map(other));
            inputs
                .iter_mut()
                .for_each(|it| it.add(Op::Extend, vec![(self.weight, Expr::integer(0))]));
            let own = rel.inputs.iter().position(|it| std::ptr::eq(it, input)).unwrap_or(0);
            inputs[own] = delta.keep(input.columns().into_iter().chain([self.weight]));
            parts.push(self.part(rel, Op::UnionAll.over(inputs)).await?);
        }
        Ok(parts)
    }

    /// The changes of the left side meet the right side as it is now, and those of the right side meet
    /// the left side as it was.
    async fn of_join(&mut self, rel: &Rel, kind: JoinKind, on: &[Expr]) -> PlanResult<Vec<Rows>> {
        let ([left, right], mut parts) = ([&rel.inputs[0], &rel.inputs[1]], Vec::new());
        let joined = |left: Rel, right: Rel| rel.op.clone().over([left, right]);
        if let Some(change) = self.change(left).await? {
            let partners = self.partners(&change, on, right, Side::After).await?;
            let change = self.scan(change)?;
            parts.push(self.part(rel, joined(change, partners)).await?);
        }
        let Some(change) = self.change(right).await? else { return Ok(parts) };
        let affected = self.partners(&change, on, left, Side::Before).await?;
        if kind == JoinKind::Inner {
            let change = self.scan(change)?;
            parts.push(self.part(rel, joined(affected, change)).await?);
            return Ok(parts);
        }
        // Whether a row has any partner also depends on the partners that have not changed.
        let affected = Op::Join(JoinKind::Semi, on.to_vec()).over([affected, self.scan(change)?]);
        let mut columns = self.needed_of(left);
        columns.extend(columns.is_empty().then(|| self.columns.hidden("one")));
        let constants = columns.iter().filter(|it| !self.needed.contains(it));
        let mut affected = affected;
        affected.add(Op::Extend, constants.map(|it| (*it, Expr::integer(1))).collect());
        let affected = self.collect(affected, columns).await?;
        for side in [Side::Before, Side::After].into_iter().filter(|_| 0 < affected.len()) {
            let partners = self.partners(&affected, on, right, side).await?;
            let rows = joined(self.scan(affected.clone())?, partners);
            parts.push(self.signed(rel, rows, side).await?);
        }
        Ok(parts)
    }

    /// The groups whose input has changed lose their old rows, and get new ones.
    async fn of_groups(&mut self, rel: &Rel, keys: &[Expr]) -> PlanResult<Vec<Rows>> {
        let (input, mut parts) = (&rel.inputs[0], Vec::new());
        let Some(delta) = self.delta(input).await? else { return Ok(parts) };
        let values = self.evaluate(delta, Vec::new(), keys).await?.1;
        for side in [Side::Before, Side::After] {
            let rows = self.matching(input, keys, &values, side).await?;
            parts.push(self.signed(rel, rel.op.clone().over([rows]), side).await?);
        }
        Ok(parts)
    }

    /// Returns some columns of a change with its weights, and the values of expressions in its rows.
    pub(super) async fn evaluate(
        &mut self,
        mut delta: Rel,
        mut columns: Vec<ColumnId>,
        exprs: &[Expr],
    ) -> PlanResult<(Rows, Vec<ArrayRef>)> {
        columns.push(self.weight);
        let added =
            Vec::from_iter(exprs.iter().map(|it| (self.columns.hidden("value"), it.clone())));
        let all = columns.iter().copied().chain(added.iter().map(|it| it.0)).collect();
        delta.add(Op::Extend, added);
        let mut own = self.collect(delta, all).await?.batch.columns().to_vec();
        let values = own.split_off(columns.len());
        Ok((Rows { columns, batch: batch_of(own)? }, values))
    }
}
