//! Filters the rows of a shared `WITH` query before they are computed, by each column that all of
//! its readers compare with constants. The readers keep their own filters.

#![expect(clippy::wildcard_enum_match_arm, reason = "other plans and conditions stay as they are")]

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::utils::{conjunction, disjunction, split_conjunction};
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};

use alluvium_relations::lower::inlining::inline;
use alluvium_relations::lower::shared::{Id, Shared};
use alluvium_semantics::corrections::is_comparison;

#[derive(Default)]
struct Readers {
    count: usize,
    /// Of those that have one.
    filters: Vec<Expr>,
    /// The filtered query, once it is optimized.
    filtered: Option<LogicalPlan>,
}

/// Rewrites an optimized plan.
pub(crate) fn push_down(plan: LogicalPlan, state: &SessionState) -> PlanResult<LogicalPlan> {
    let mut all: BTreeMap<Id, Readers> = BTreeMap::new();
    plan.apply_with_subqueries(|node| {
        if let Some(shared) = Shared::of(node) {
            all.entry(shared.id).or_default().count += 1;
        } else if let LogicalPlan::Filter(filter) = node
            && let Some(shared) = Shared::of(below_selections(&filter.input))
        {
            all.entry(shared.id).or_default().filters.push(filter.predicate.clone());
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    all.retain(|_, readers| readers.count == readers.filters.len());
    if all.is_empty() {
        return Ok(plan);
    }
    let rewritten = plan.transform_up_with_subqueries(|node| {
        let found = Shared::of(&node).and_then(|it| Some((it, all.get_mut(&it.id)?)));
        let Some((Shared { id, sharing, input }, readers)) = found else {
            return Ok(Transformed::no(node));
        };
        let filters = std::mem::take(&mut readers.filters);
        let implied = input.schema().columns().into_iter().filter_map(|it| implied(&filters, &it));
        if let Some(condition) = conjunction(implied) {
            let input = inline(input.clone(), |_| true)?;
            let filter = LogicalPlan::Filter(Filter::try_new(condition, Arc::new(input))?);
            readers.filtered = Some(state.optimizer().optimize(filter, state, |_, _| {})?);
        }
        let filtered = readers.filtered.clone().map(|input| Shared::over(*id, *sharing, input));
        Ok(filtered.map_or(Transformed::no(node), Transformed::yes))
    });
    Ok(rewritten?.data)
}

fn below_selections(plan: &LogicalPlan) -> &LogicalPlan {
    match plan {
        LogicalPlan::Projection(it) if it.expr.iter().all(|it| matches!(it, Expr::Column(_))) => {
            below_selections(&it.input)
        }
        _ => plan,
    }
}

/// Returns a condition on a column that follows from each of the filters.
fn implied(filters: &[Expr], column: &Column) -> Option<Expr> {
    let of_column = |filter| {
        conjunction(
            split_conjunction(filter).into_iter().filter(|it| compares(it, column)).cloned(),
        )
    };
    disjunction(filters.iter().map(of_column).collect::<Option<Vec<_>>>()?)
}

fn compares(condition: &Expr, column: &Column) -> bool {
    let is_constant = |it: &Expr| it.as_literal().is_some();
    match condition {
        Expr::BinaryExpr(it) if it.op.is_logic_operator() => {
            compares(&it.left, column) && compares(&it.right, column)
        }
        Expr::BinaryExpr(it) => {
            is_comparison(it.op) && it.left.try_as_col() == Some(column) && is_constant(&it.right)
        }
        Expr::InList(it) => it.expr.try_as_col() == Some(column) && it.list.iter().all(is_constant),
        _ => false,
    }
}
