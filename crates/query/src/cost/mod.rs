//! Cost-based planning: the order of joins, and the build side of each (ADR 0073).
//!
//! Estimates never decide a result. They stay out of DataFusion's statistics, from which its rules
//! draw conclusions.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "most of DataFusion's plans and expressions share a default estimate"
)]

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::{QueryPlanner, SessionState};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::PhysicalPlanner as _;

use crate::cancellation::check_cancelled;
use crate::lower::shared::physical_planner;
use estimate::Estimate;
use join_order::JoinGraph;
use tables::Tables;

mod distinct;
mod estimate;
mod join_order;
mod selectivity;
mod tables;

struct Estimated {
    plan: LogicalPlan,
    estimate: Estimate,
}

/// The physical planner of all queries, and of the views that are planned apart.
#[derive(Debug)]
pub(crate) struct CostPlanner;

#[async_trait]
impl QueryPlanner for CostPlanner {
    async fn create_physical_plan(
        &self,
        plan: &LogicalPlan,
        state: &SessionState,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let plan = order_joins(plan.clone(), state.config_options()).await?;
        physical_planner().create_physical_plan(&plan, state).await
    }
}

/// Reorders the joins of an optimized plan, and puts the smaller input of each on the left.
async fn order_joins(plan: LogicalPlan, config: &ConfigOptions) -> PlanResult<LogicalPlan> {
    let mut joins = 0;
    plan.apply_with_subqueries(|node| {
        joins += usize::from(matches!(node, LogicalPlan::Join(_)));
        Ok(TreeNodeRecursion::Continue)
    })?;
    if joins == 0 {
        return Ok(plan);
    }
    // Choosing the build side of a single join is not worth reading files.
    let tables = Tables::of(&plan, 1 < joins, config).await?;
    Ok(rewrite(plan, &tables, config)?.plan)
}

fn rewrite(plan: LogicalPlan, tables: &Tables, config: &ConfigOptions) -> PlanResult<Estimated> {
    check_cancelled(config)?;
    let below = |plan| rewrite(plan, tables, config);
    let plan = plan.map_subqueries(|it| Ok(Transformed::yes(below(it)?.plan)))?.data;
    if let Some(graph) = JoinGraph::of(&plan) {
        let leaves = graph.leaves.iter().map(|it| below(LogicalPlan::clone(it)));
        return graph.order(leaves.collect::<PlanResult<_>>()?);
    }
    let mut inputs = Vec::new();
    let plan = plan.map_children(|input| {
        let Estimated { plan, estimate } = below(input)?;
        inputs.push(estimate);
        Ok(Transformed::yes(plan))
    });
    let plan = plan?.data;
    match plan {
        LogicalPlan::TableScan(ref scan) => Ok(Estimated { estimate: tables.scan(scan), plan }),
        LogicalPlan::Join(join) => {
            let output = join.schema.columns();
            join_order::with_smaller_build(join, [&inputs[0], &inputs[1]], output)
        }
        _ => Ok(Estimated { estimate: Estimate::of(&plan, inputs), plan }),
    }
}
