//! Inlines the optionally shared `WITH` queries of which a reader needs only some rows.

use std::collections::BTreeSet;

use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::LogicalPlan;

use alluvium_sql::Sharing;

use super::shared::{Id, Shared};

/// Optimizes a lowered plan. Only the optimized plan shows which filters and limits reach shared
/// rows, so it is optimized again if any do.
pub fn optimize(plan: LogicalPlan, state: &SessionState) -> PlanResult<LogicalPlan> {
    let optimized = state.optimize(&plan)?;
    let ids = not_worth_sharing(&optimized)?;
    if ids.is_empty() {
        return Ok(optimized);
    }
    let plan = inline(plan, |id| ids.contains(id))?;
    let optimized = state.optimize(&plan)?;
    match not_worth_sharing(&optimized)?.is_empty() {
        true => Ok(optimized),
        // A chain of queries would otherwise take a pass for each.
        false => state.optimize(&inline(plan, |_| true)?),
    }
}

pub fn optional(plan: &LogicalPlan) -> Option<&Shared> {
    Shared::of(plan).filter(|it| it.sharing == Sharing::Optional)
}

/// Returns those with a single reader, or with one that filters their rows or may stop early.
fn not_worth_sharing(plan: &LogicalPlan) -> PlanResult<BTreeSet<Id>> {
    let (mut ids, mut seen, mut read_once) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    plan.apply_with_subqueries(|node| {
        if let Some(shared) = Shared::of(node) {
            // Only one copy runs.
            if !seen.insert(shared.id) {
                read_once.remove(&shared.id);
                return Ok(TreeNodeRecursion::Jump);
            }
            read_once.extend(optional(node).map(|it| it.id));
        } else if let LogicalPlan::Filter(filter) = node {
            add_reached(&filter.input, &mut ids, |it| {
                matches!(it, LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_))
            })?;
        } else if let LogicalPlan::Limit(limit) = node {
            add_reached(&limit.input, &mut ids, |it| {
                !matches!(it, LogicalPlan::Sort(_) | LogicalPlan::Aggregate(_))
            })?;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(&ids | &read_once)
}

fn add_reached(
    plan: &LogicalPlan,
    ids: &mut BTreeSet<Id>,
    passes: fn(&LogicalPlan) -> bool,
) -> PlanResult<TreeNodeRecursion> {
    plan.apply(|node| {
        ids.extend(optional(node).map(|it| it.id));
        Ok(if passes(node) { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Jump })
    })
}

pub fn inline(plan: LogicalPlan, is_chosen: impl Fn(&Id) -> bool) -> PlanResult<LogicalPlan> {
    let inlined = plan.transform_up_with_subqueries(|node| {
        let input = optional(&node).filter(|it| is_chosen(&it.id)).map(|it| it.input.clone());
        Ok(input.map_or(Transformed::no(node), Transformed::yes))
    });
    Ok(inlined?.data)
}
