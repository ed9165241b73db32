//! The order of adjacent inner joins. The pair of inputs with the smallest estimated result is
//! joined first, and so on. The written order stays unless that one is cheaper.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::{Column, DFSchema, JoinConstraint, JoinType, NullEquality};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, Join, LogicalPlan, Projection};

use super::Estimated;
use super::estimate::Estimate;
use super::failures::may_fail;

/// A set of leaves, with one bit for each.
type Leaves = u32;
/// The pairs of sets that are joined, in order.
type Order = Vec<[Leaves; 2]>;

/// What a row of a build side costs beside its values, in columns.
const ROW_COLUMNS: f64 = 4.0;

pub(super) struct JoinGraph<'a> {
    pub(super) leaves: Vec<&'a LogicalPlan>,
    conditions: Vec<Condition<'a>>,
    written: Order,
    output: Vec<Column>,
    /// The projection above the joins, if it computes or renames columns.
    top: Option<&'a Projection>,
}

struct Condition<'a> {
    expr: Expr,
    /// The leaves that it needs.
    reads: Leaves,
    /// The operands of a key, and the leaves that each needs.
    key: Option<[(&'a Expr, Leaves); 2]>,
}

impl<'a> JoinGraph<'a> {
    /// Returns the inner joins at the top of a plan, if they have several orders.
    pub(super) fn of(plan: &'a LogicalPlan) -> Option<Self> {
        let (top, plan) = match plan {
            LogicalPlan::Projection(top) if movable(plan).is_none() => {
                (Some(top), top.input.as_ref())
            }
            _ => (None, plan),
        };
        movable(plan)?;
        let mut output = plan.schema().columns();
        if let Some(top) = top {
            let read = BTreeSet::from_iter(top.expr.iter().flat_map(Expr::column_refs));
            output.retain(|it| read.contains(it));
        }
        let (leaves, conditions, written) = Default::default();
        let mut graph = Self { leaves, conditions, written, output, top };
        graph.add(plan)?;
        // A projection between the joins may have hidden a second column of the same name.
        graph.leaves.iter().try_fold(DFSchema::empty(), |all, it| all.join(it.schema())).ok()?;
        (2 < graph.leaves.len()).then_some(graph)
    }

    fn add(&mut self, plan: &'a LogicalPlan) -> Option<Leaves> {
        let Some(join) = movable(plan) else {
            let bit = Leaves::checked_shl(1, self.leaves.len().try_into().ok()?);
            self.leaves.push(plan);
            return bit;
        };
        let sides = [self.add(&join.left)?, self.add(&join.right)?];
        self.written.push(sides);
        for (left, right) in &join.on {
            let key = [(left, self.reads(left, sides[0])?), (right, self.reads(right, sides[1])?)];
            let (expr, reads) = (left.clone().eq(right.clone()), key[0].1 | key[1].1);
            self.conditions.push(Condition { expr, reads, key: Some(key) });
        }
        let both = sides[0] | sides[1];
        for expr in join.filter.iter().flat_map(split_conjunction) {
            // No join would apply a condition on one leaf.
            let reads =
                Some(self.reads(expr, both)?).filter(|it| 1 < it.count_ones()).unwrap_or(both);
            self.conditions.push(Condition { expr: expr.clone(), reads, key: None });
        }
        Some(both)
    }

    /// Returns the leaves that an expression reads, or `otherwise` for a constant.
    fn reads(&self, expr: &Expr, otherwise: Leaves) -> Option<Leaves> {
        let leaf = |column| self.leaves.iter().position(|it| it.schema().has_column(column));
        let found =
            expr.column_refs().into_iter().try_fold(0, |all, it| Some(all | 1 << leaf(it)?))?;
        Some(if found == 0 { otherwise } else { found })
    }

    /// Returns the keys and the other conditions that the join of two sets is the first to apply.
    fn between(&self, [left, right]: [Leaves; 2]) -> (Vec<(Expr, Expr)>, Vec<&Expr>) {
        let (mut on, mut others) = (Vec::new(), Vec::new());
        for Condition { expr, reads, key } in &self.conditions {
            if !within(*reads, left | right) || within(*reads, left) || within(*reads, right) {
                continue;
            }
            let mut directions = key.iter().flat_map(|[a, b]| [(a, b), (b, a)]);
            match directions.find(|(a, b)| within(a.1, left) && within(b.1, right)) {
                Some((a, b)) => on.push((a.0.clone(), b.0.clone())),
                None => others.push(expr),
            }
        }
        (on, others)
    }

    /// Returns an order, and the number of rows that its joins make or compare. `next` gets the
    /// number of a step and the sets that are left.
    fn simulate(
        &self,
        leaves: &[Estimated],
        next: impl Fn(usize, &BTreeMap<Leaves, Estimate>) -> [Leaves; 2],
    ) -> (Order, f64) {
        let mut sets = by_bit(leaves.iter().map(|it| it.estimate.clone()));
        let (mut order, mut cost) = (Order::new(), 0.0);
        while 1 < sets.len() {
            let pair = next(order.len(), &sets);
            let [left, right] = pair.map(|it| sets.remove(&it).expect("a set is joined once"));
            let (on, others) = self.between(pair);
            let joined =
                Estimate::joined([&left, &right], JoinType::Inner, &on, !others.is_empty());
            cost += Estimate::matches([&left, &right], &on, false) + left.rows.min(right.rows);
            sets.insert(pair[0] | pair[1], joined);
            order.push(pair);
        }
        (order, cost)
    }

    /// Pairs without a key come last: a wrong estimate costs the most there.
    fn smallest_pair(&self, sets: &BTreeMap<Leaves, Estimate>) -> [Leaves; 2] {
        let pairs = sets.keys().flat_map(|b| sets.range(..b).map(|(a, _)| [*a, *b]));
        let ranked = pairs.map(|pair| {
            let (on, others) = self.between(pair);
            let rows = Estimate::matches(pair.map(|it| &sets[&it]), &on, !others.is_empty());
            (on.is_empty(), rows, pair)
        });
        ranked.min_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1))).expect("two sets are left").2
    }

    /// Joins the plans that replace [`Self::leaves`].
    pub(super) fn order(&self, leaves: Vec<Estimated>) -> PlanResult<Estimated> {
        let written = self.simulate(&leaves, |step, _| self.written[step]);
        let greedy = self.simulate(&leaves, |_, sets| self.smallest_pair(sets));
        let mut sets = by_bit(leaves);
        for pair in if greedy.1 < written.1 { greedy.0 } else { written.0 } {
            let [left, right] = pair.map(|it| sets.remove(&it).expect("a set is joined once"));
            let ((on, others), both) = (self.between(pair), pair[0] | pair[1]);
            let join = Join::try_new(
                Arc::new(left.plan),
                Arc::new(right.plan),
                on,
                conjunction(others.into_iter().cloned()),
                JoinType::Inner,
                JoinConstraint::On,
                NullEquality::NullEqualsNothing,
                false,
            )?;
            let later = self.conditions.iter().filter(|it| !within(it.reads, both));
            let needed: BTreeSet<&Column> =
                later.flat_map(|it| it.expr.column_refs()).chain(&self.output).collect();
            let output = match sets.is_empty() {
                true => self.output.clone(),
                false => {
                    join.schema.columns().into_iter().filter(|it| needed.contains(it)).collect()
                }
            };
            sets.insert(both, with_smaller_build(join, [&left.estimate, &right.estimate], output)?);
        }
        let joined = sets.into_values().next().expect("the last join is left");
        let Some(mut top) = self.top.cloned() else { return Ok(joined) };
        top.input = Arc::new(joined.plan);
        let plan = LogicalPlan::Projection(top);
        Ok(Estimated { estimate: Estimate::of(&plan, vec![joined.estimate]), plan })
    }
}

fn within(part: Leaves, all: Leaves) -> bool {
    part & !all == 0
}

fn by_bit<T>(leaves: impl IntoIterator<Item = T>) -> BTreeMap<Leaves, T> {
    leaves.into_iter().enumerate().map(|(nth, it)| (1 << nth, it)).collect()
}

/// Returns the inner join at the top of a plan, below projections that only select columns, if its
/// conditions may be evaluated on other rows.
fn movable(plan: &LogicalPlan) -> Option<&Join> {
    match plan {
        LogicalPlan::Projection(it) if it.expr.iter().all(|it| matches!(it, Expr::Column(_))) => {
            movable(&it.input)
        }
        LogicalPlan::Join(join) => {
            let mut exprs =
                join.on.iter().flat_map(|(left, right)| [left, right]).chain(&join.filter);
            let is_movable = join.join_type == JoinType::Inner
                && join.null_equality == NullEquality::NullEqualsNothing
                && exprs
                    .all(|it| matches!(it.exists(|it| Ok(may_fail(it, &join.schema))), Ok(false)));
            is_movable.then_some(join)
        }
        _ => None,
    }
}

/// Returns the columns `output` of a join that builds on its smaller input.
pub(super) fn with_smaller_build(
    mut join: Join,
    sides: [&Estimate; 2],
    output: Vec<Column>,
) -> PlanResult<Estimated> {
    let estimate = Estimate::joined(sides, join.join_type, &join.on, join.filter.is_some());
    let width = |side: &LogicalPlan| ROW_COLUMNS + side.schema().fields().len() as f64;
    if sides[1].rows * width(&join.right) < sides[0].rows * width(&join.left) && !join.null_aware {
        let Join { left, right, on, filter, join_type, join_constraint, null_equality, .. } = join;
        let (on, kind) = (on.into_iter().map(|(a, b)| (b, a)).collect(), join_type.swap());
        join = Join::try_new(right, left, on, filter, kind, join_constraint, null_equality, false)?;
    }
    let mut plan = LogicalPlan::Join(join);
    if plan.schema().columns() != output {
        let columns = output.into_iter().map(Expr::Column).collect();
        plan = LogicalPlan::Projection(Projection::try_new(columns, Arc::new(plan))?);
    }
    Ok(Estimated { plan, estimate })
}
