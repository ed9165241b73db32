//! Builds the hash table of `.. IN (SELECT .. GROUP BY ..)` on the groups, if the other side is a
//! join.
//!
//! Without column statistics, DataFusion can underestimate a join by orders of magnitude and build
//! on it. The groups are a safe choice: the aggregate has just held all of them in memory.

use std::sync::Arc;

use datafusion::common::JoinType;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::error::Result as PlanResult;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::projection::ProjectionExec;

type Plan = Arc<dyn ExecutionPlan>;

/// Returns the join with its sides swapped, if it is such a join. It must run before the plan is
/// repartitioned.
pub(super) fn build_on_groups(plan: &Plan) -> PlanResult<Option<Plan>> {
    let Some(join) = plan.downcast_ref::<HashJoinExec>() else { return Ok(None) };
    let is_wanted = *join.join_type() == JoinType::LeftSemi
        && is_grouped(join.right())
        && join.left().exists(|node| Ok(node.downcast_ref::<HashJoinExec>().is_some()))?;
    is_wanted.then(|| join.swap_inputs(*join.partition_mode())).transpose()
}

fn is_grouped(plan: &Plan) -> bool {
    let only_passes_rows = plan.downcast_ref::<FilterExec>().is_some()
        || plan.downcast_ref::<ProjectionExec>().is_some();
    plan.downcast_ref::<AggregateExec>().is_some()
        || (only_passes_rows && plan.children().into_iter().all(is_grouped))
}
