//! Restricts a plan to the rows that have some values, so that it looks them up or prunes its scans.
//!
//! Invariant: a narrowed plan returns every row of the plan that has the values, and no row that the
//! plan does not have. It may return others of its rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, BooleanArray};
use datafusion::arrow::compute::{cast, filter, sort};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, ScalarValue};
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{self as logical, LogicalPlanBuilder, lit};

use alluvium_scan::table::DatasetTable;
use alluvium_sql::{ColumnId, Computed, Expr, JoinKind, Op, Rel};

use super::encoding::group_hashes;
use super::rule::{equated, partition_of, plain_column};
use super::run::{Rows, Run, joined, plain};
use super::sources::unwrapped;

/// The most values that a scan gets as a list. With more, it only gets their bounds.
const LIST_MAX: usize = 1_024;

/// The index at which the sources are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// The view's position.
    Before,
    /// The snapshot.
    After,
}

/// Combinations of values, by column. Each array has the type of its column.
type Wanted = Vec<(ColumnId, ArrayRef)>;

/// Returns whether two values of a type are equal only if they are identical.
fn is_exact(data_type: &DataType) -> bool {
    data_type.is_integer()
        || matches!(
            data_type,
            DataType::Utf8
                | DataType::Binary
                | DataType::FixedSizeBinary(_)
                | DataType::Boolean
                | DataType::Date32
                | DataType::Timestamp(..)
                | DataType::Decimal128(..)
        )
}

/// Returns a condition that holds at least for some values of a column.
fn bounds(column: &str, values: &ArrayRef) -> PlanResult<logical::Expr> {
    let (column, sorted) = (logical::Expr::Column(Column::from_name(column)), sort(values, None)?);
    let present = (0..sorted.len()).filter(|it| sorted.is_valid(*it));
    let mut all = present
        .map(|it| ScalarValue::try_from_array(&sorted, it))
        .collect::<PlanResult<Vec<_>>>()?;
    all.dedup();
    let mut condition = match &all[..] {
        [] => lit(false),
        [only] => column.clone().eq(lit(only.clone())),
        [first, .., last] => column.clone().between(lit(first.clone()), lit(last.clone())),
    };
    if (2..=LIST_MAX).contains(&all.len()) {
        condition =
            condition.and(column.clone().in_list(all.into_iter().map(lit).collect(), false));
    }
    Ok(if 0 < values.null_count() { condition.or(column.is_null()) } else { condition })
}

impl Run<'_> {
    /// Returns a plan that reads its tables at one side.
    pub(super) fn at(&self, rel: &Rel, side: Side) -> Rel {
        let mut rel = rel.clone();
        rel.each_mut(&mut |it| {
            if let (Op::Scan { table, .. }, Side::Before) = (&mut it.op, side) {
                *table = self.changed.get(table).map_or(*table, |it| it.before);
            }
        });
        rel
    }

    /// Returns exactly the rows of a plan whose keys have the hash of a row of `values`.
    pub(super) async fn matching(
        &mut self,
        rel: &Rel,
        keys: &[Expr],
        values: &[ArrayRef],
        side: Side,
    ) -> PlanResult<Rel> {
        let Some(first) = values.first() else { return Ok(self.at(rel, side)) };
        let wanted = keys.iter().zip(values).filter_map(|(key, values)| self.resolved(key, values));
        let rows = Box::pin(self.narrow(rel, wanted.collect(), side)).await?;
        let hashes = BTreeSet::from_iter(group_hashes(values, first.len())?);
        Ok(rows.filter(vec![self.sets.condition(keys, hashes)]))
    }

    /// Returns at least the rows of a plan that a join with these conditions pairs with known rows.
    pub(super) async fn partners(
        &mut self,
        known: &Rows,
        on: &[Expr],
        rel: &Rel,
        side: Side,
    ) -> PlanResult<Rel> {
        let (own, mut wanted) = (rel.column_set(), Wanted::new());
        for [one, other] in on.iter().filter_map(equated).flat_map(|[a, b]| [[a, b], [b, a]]) {
            let values = plain_column(one).and_then(|it| known.column(it));
            let values =
                values.filter(|it| one.as_column().is_some() || it.data_type().is_integer());
            let found = values.and_then(|values| self.resolved(other, values));
            wanted.extend(found.filter(|it| own.contains(&it.0)));
        }
        let is_present = |row| Some(wanted.iter().all(|it| it.1.is_valid(row)));
        let are_present = BooleanArray::from_iter((0..known.len()).map(is_present));
        for (_, values) in &mut wanted {
            *values = filter(values, &are_present)?;
        }
        Box::pin(self.narrow(rel, wanted, side)).await
    }

    /// Returns the values that a column has where an expression has these, if it tells them.
    fn resolved(&self, key: &Expr, values: &ArrayRef) -> Option<(ColumnId, ArrayRef)> {
        let id = plain_column(key)?;
        let to = plain(&self.columns[id].sql_type.data_type());
        let is_same = key.as_column().is_some() && to == *values.data_type() && is_exact(&to);
        // A value that is out of range becomes NULL, which only adds rows.
        (is_same || (to.is_integer() && values.data_type().is_integer()))
            .then(|| Some((id, cast(values, &to).ok()?)))?
    }

    /// Returns what the input of an operator must have, given the columns that it computes.
    fn below(&self, wanted: Wanted, computed: &[Computed], input: &Rel) -> Wanted {
        let own = input.column_set();
        let source =
            |(id, values): (ColumnId, ArrayRef)| match computed.iter().find(|it| it.0 == id) {
                Some((_, value)) => self.resolved(value, &values),
                None => own.contains(&id).then_some((id, values)),
            };
        wanted.into_iter().filter_map(source).collect()
    }

    async fn narrow(&mut self, rel: &Rel, wanted: Wanted, side: Side) -> PlanResult<Rel> {
        let input = match &rel.op {
            _ if wanted.is_empty() => return Ok(self.at(rel, side)),
            Op::Scan { .. } => {
                return Box::pin(self.narrow_scan(&self.at(rel, side), &wanted)).await;
            }
            Op::Join(kind, on) => {
                return Box::pin(self.narrow_join(rel, *kind, on, wanted, side)).await;
            }
            Op::UnionAll => return Box::pin(self.narrow_union(rel, &wanted, side)).await,
            Op::Aggregate(_) | Op::Window(_) => {
                let key_of = |id: ColumnId| match &rel.op {
                    Op::Aggregate(it) => {
                        it.keys.iter().find(|it| it.0 == id).map(|it| it.1.clone())
                    }
                    _ => partition_of(rel)?.into_iter().find(|it| it.as_column() == Some(id)),
                };
                let keys =
                    wanted.into_iter().filter_map(|(id, values)| Some((key_of(id)?, values)));
                let (keys, values): (Vec<_>, Vec<_>) = keys.unzip();
                // A part of a group would give a row that the plan does not have.
                Box::pin(self.matching(&rel.inputs[0], &keys, &values, side)).await?
            }
            Op::Project(list) | Op::Extend(list) => {
                let wanted = self.below(wanted, list, &rel.inputs[0]);
                Box::pin(self.narrow(&rel.inputs[0], wanted, side)).await?
            }
            Op::Filter(_) | Op::Unnest(_) | Op::Distinct => {
                let wanted = self.below(wanted, &[], &rel.inputs[0]);
                Box::pin(self.narrow(&rel.inputs[0], wanted, side)).await?
            }
            _ => return Ok(self.at(rel, side)),
        };
        Ok(rel.op.clone().over([input]))
    }

    async fn narrow_union(&mut self, rel: &Rel, wanted: &Wanted, side: Side) -> PlanResult<Rel> {
        let (result, mut inputs) = (rel.columns(), Vec::new());
        for input in &rel.inputs {
            let own = result.iter().zip(input.columns()).filter_map(|(id, own)| {
                self.resolved(&own.into(), &wanted.iter().find(|it| it.0 == *id)?.1)
            });
            inputs.push(Box::pin(self.narrow(input, own.collect(), side)).await?);
        }
        Ok(Op::UnionAll.over(inputs))
    }

    /// Evaluates the side that has the wanted columns, and narrows the other to its partners. The
    /// right side of an outer join never comes first: the rows that it loses would be missing partners.
    async fn narrow_join(
        &mut self,
        rel: &Rel,
        kind: JoinKind,
        on: &[Expr],
        wanted: Wanted,
        side: Side,
    ) -> PlanResult<Rel> {
        let sides = if kind == JoinKind::Inner { 0..2 } else { 0..1 };
        let own = sides.map(|nth| (nth, self.below(wanted.clone(), &[], &rel.inputs[nth])));
        let Some((nth, own)) = own.rev().max_by_key(|it| it.1.len()).filter(|it| !it.1.is_empty())
        else {
            return Ok(self.at(rel, side));
        };
        let (keys, values): (Vec<Expr>, Vec<_>) =
            own.into_iter().map(|it| (Expr::from(it.0), it.1)).unzip();
        let first = Box::pin(self.matching(&rel.inputs[nth], &keys, &values, side)).await?;
        let first = self.collect(first, self.needed_of(&rel.inputs[nth])).await?;
        let partners = self.partners(&first, on, &rel.inputs[1 - nth], side).await?;
        let mut inputs = [self.scan(first)?, partners];
        inputs.rotate_left(nth);
        Ok(rel.op.clone().over(inputs))
    }

    async fn narrow_scan(&mut self, scan: &Rel, wanted: &Wanted) -> PlanResult<Rel> {
        let Op::Scan { table, columns, .. } = &scan.op else { return Ok(scan.clone()) };
        let provider = Arc::clone(self.catalog.provider(*table));
        let (schema, needed) = (provider.schema(), self.needed_of(scan));
        let field = |id: &ColumnId| Some(schema.field(columns.iter().position(|it| it == id)?));
        let named = wanted.iter().filter_map(|(id, values)| {
            let field = field(id).filter(|it| it.data_type() == values.data_type())?;
            Some((field.name().as_str(), Arc::clone(values)))
        });
        let named = Vec::from_iter(named);
        let read = Vec::from_iter(needed.iter().filter_map(field).map(|it| it.name().as_str()));
        if let Some(stored) = unwrapped(&provider).downcast_ref::<DatasetTable>()
            && let Some(found) = stored.look_up(&named, &read, self.free_bytes()).await?
        {
            let batch = joined(&found)?;
            self.reserve(batch.get_array_memory_size())?;
            self.rows_found += batch.num_rows() as u64;
            return self.scan(Rows { columns: needed, batch });
        }
        let mut plan = LogicalPlanBuilder::scan("narrowed", provider_as_source(provider), None)?;
        for (name, values) in &named {
            plan = plan.filter(bounds(name, values)?)?;
        }
        let table = self.add_table(Arc::new(ViewTable::new(plan.build()?, None)))?;
        Ok(Op::Scan { table, columns: columns.clone(), is_repeatable: true }.over([]))
    }
}
