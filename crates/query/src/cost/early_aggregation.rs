//! Early aggregation: rows are grouped before the joins or grouping sets of a `GROUP BY`, by the
//! columns that those need. The `GROUP BY` then merges the groups' states.
//!
//! A join treats all rows of such a group alike. So it drops or repeats the group's state exactly
//! as it would each of its rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, ExprSchema as _, JoinType};
use datafusion::logical_expr::{Aggregate, Expr, GroupingSet, Join, LogicalPlan, Projection};

use alluvium_scan::spill::is_forced;

use super::estimate::Estimate;
use super::failures::never_fails;
use super::stages::split;
use super::tables::Tables;

/// Costs are multiples of that of hashing or copying one number.
const TEXT_COST: f64 = 3.0;
const GROUP_COST: f64 = 8.0;
/// A smaller saving does not pay for the operators.
const SAVING_MIN: f64 = 20_000.0;
/// Each projection that an argument moves through may double it.
const NODES_MAX: usize = 4_096;

/// Returns the aggregation in two stages, if that is cheaper.
pub(super) fn rewrite(top: &Aggregate, tables: &Tables) -> Option<LogicalPlan> {
    let keys = columns_of(&top.group_expr);
    // Without a call, it is a `DISTINCT`, which a `LIMIT` can stop early.
    if keys.is_empty()
        || top.aggr_expr.is_empty()
        || top.group_expr.iter().chain(&top.aggr_expr).any(Expr::is_volatile)
    {
        return None;
    }
    let input = top.input.schema();
    let states = Vec::from_iter(
        (0..top.aggr_expr.len()).map(|nth| Column::from_name(format!("state#{nth}"))),
    );
    let stages = top.aggr_expr.iter().zip(&states).map(|(call, to)| split(call, &to.name, input));
    let (calls, merges) =
        stages.map(|it| it.map(<(Expr, Expr)>::from)).collect::<Option<(Vec<_>, Vec<_>)>>()?;
    let sets = match &top.group_expr[..] {
        [Expr::GroupingSet(GroupingSet::GroupingSets(sets))] => sets.len(),
        _ => 1,
    };
    let mut first = FirstStage { keys, calls, states: &states, tables, cost_above: 0.0 };
    first.cost_above =
        Estimate::of_tree(&top.input, tables).rows * first.row_cost(input) * sets as f64;
    let input = Arc::new(first.best(&top.input)?.plan);
    let second = Aggregate::try_new_with_schema(
        input,
        top.group_expr.clone(),
        merges,
        Arc::clone(&top.schema),
    );
    second.ok().map(LogicalPlan::Aggregate)
}

fn columns_of<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> BTreeSet<Column> {
    exprs.into_iter().flat_map(Expr::column_refs).cloned().collect()
}

fn node_count(expr: &Expr) -> usize {
    let mut count = 0;
    let counted = expr.apply(|_| {
        count += 1;
        Ok(TreeNodeRecursion::Continue)
    });
    counted.map_or(NODES_MAX, |_| count)
}

/// The first stage, on its way down a plan.
struct FirstStage<'a> {
    /// The columns that the operators above it read.
    keys: BTreeSet<Column>,
    calls: Vec<Expr>,
    /// The results of the calls.
    states: &'a [Column],
    tables: &'a Tables,
    /// Of the operators above it, if it removed no row.
    cost_above: f64,
}

/// A plan that has the keys and the states.
struct Placed {
    plan: LogicalPlan,
    saving: f64,
}

impl FirstStage<'_> {
    fn best(&self, plan: &Arc<LogicalPlan>) -> Option<Placed> {
        let below = match plan.as_ref() {
            LogicalPlan::Projection(projection) => self.below_projection(projection),
            LogicalPlan::Join(join) => self.below_join(join, plan),
            _ => None,
        };
        below.into_iter().chain(self.above(plan)).max_by(|a, b| a.saving.total_cmp(&b.saving))
    }

    fn row_cost(&self, schema: &DFSchema) -> f64 {
        let is_number = |key| schema.data_type(key).is_ok_and(DataType::is_primitive);
        let keys = self.keys.iter().map(|key| if is_number(key) { 1.0 } else { TEXT_COST });
        keys.sum::<f64>() + self.calls.len() as f64
    }

    fn above(&self, plan: &Arc<LogicalPlan>) -> Option<Placed> {
        // Values of these types are equal only if nothing can tell them apart.
        let is_exact = |it: &DataType| {
            it.is_integer()
                || it.is_decimal()
                || it.is_string()
                || it.is_binary()
                || matches!(it, DataType::Boolean | DataType::Date32 | DataType::Timestamp(..))
        };
        // Without keys, an empty input would give a row.
        if self.keys.is_empty()
            || !self.keys.iter().all(|it| plan.schema().data_type(it).is_ok_and(is_exact))
        {
            return None;
        }
        let keys = self.keys.iter().cloned().map(Expr::Column).collect();
        let grouped = LogicalPlan::Aggregate(
            Aggregate::try_new(Arc::clone(plan), keys, self.calls.clone()).ok()?,
        );
        let input = Estimate::of_tree(plan, self.tables);
        let (rows, groups) = (input.rows, Estimate::of(&grouped, vec![input]).rows);
        let cost = (rows + groups * GROUP_COST) * self.row_cost(plan.schema());
        let saving = match is_forced() {
            true => SAVING_MIN + self.cost_above,
            false => self.cost_above * (1.0 - groups / rows) - cost,
        };
        (SAVING_MIN <= saving).then_some(Placed { plan: grouped, saving })
    }

    fn below_projection(
        &self,
        Projection { expr, input, schema, .. }: &Projection,
    ) -> Option<Placed> {
        if expr.iter().any(Expr::is_volatile) {
            return None;
        }
        let source = |column: &Column| schema.index_of_column(column).map(|nth| expr[nth].clone());
        let mut nodes = self.calls.iter().map(node_count).sum::<usize>();
        for (column, uses) in self.calls.iter().flat_map(Expr::column_refs_counts) {
            nodes += uses * node_count(&expr[schema.index_of_column(column).ok()?]);
            if NODES_MAX < nodes {
                return None;
            }
        }
        let inline = |part: Expr| match &part {
            Expr::Column(column) => Ok(Transformed::yes(source(column)?.unalias())),
            _ => Ok(Transformed::no(part)),
        };
        let calls = self.calls.iter().map(|it| Some(it.clone().transform_up(inline).ok()?.data));
        let mut kept: Vec<Expr> =
            self.keys.iter().map(|it| source(it).ok()).collect::<Option<_>>()?;
        let below = Self { keys: columns_of(&kept), calls: calls.collect::<Option<_>>()?, ..*self };
        let Placed { plan, saving } = below.best(input)?;
        kept.extend(self.states.iter().cloned().map(Expr::Column));
        Some(Placed {
            plan: LogicalPlan::Projection(Projection::try_new(kept, Arc::new(plan)).ok()?),
            saving,
        })
    }

    fn below_join(&self, join: &Join, whole: &LogicalPlan) -> Option<Placed> {
        let conditions =
            || join.on.iter().flat_map(|(left, right)| [left, right]).chain(&join.filter);
        // The calls would also see the rows that the join removes.
        if conditions().any(Expr::is_volatile)
            || !self.calls.iter().all(|it| never_fails(it, &join.schema))
        {
            return None;
        }
        // Not a side that is padded with NULLs, which are no states.
        let sides: &[usize] = match join.join_type {
            JoinType::Inner => &[1, 0],
            JoinType::Left => &[0],
            JoinType::Right => &[1],
            _ => &[],
        };
        let (mut inputs, read) =
            ([&join.left, &join.right].map(Arc::clone), columns_of(&self.calls));
        let side = *sides
            .iter()
            .find(|side| read.iter().all(|it| inputs[**side].schema().has_column(it)))?;
        let mut keys = &self.keys | &columns_of(conditions());
        keys.retain(|it| inputs[side].schema().has_column(it));
        let cost = Estimate::of_tree(whole, self.tables).rows * self.row_cost(&join.schema);
        let below =
            Self { keys, calls: self.calls.clone(), cost_above: self.cost_above + cost, ..*self };
        let Placed { plan, saving } = below.best(&inputs[side])?;
        inputs[side] = Arc::new(plan);
        let ([left, right], Join { on, filter, join_type, join_constraint, null_equality, .. }) =
            (inputs, join.clone());
        let join = Join::try_new(
            left,
            right,
            on,
            filter,
            join_type,
            join_constraint,
            null_equality,
            false,
        );
        Some(Placed { plan: LogicalPlan::Join(join.ok()?), saving })
    }
}
