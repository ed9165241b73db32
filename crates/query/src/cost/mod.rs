//! Cost-based planning: the order of joins, their build sides, and early aggregation (ADR 0073).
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
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::PhysicalPlanner as _;

use alluvium_relations::lower::inlining::optional;
use alluvium_relations::lower::shared::physical_planner;
use alluvium_semantics::cancellation::check_cancelled;
use estimate::Estimate;
use join_order::JoinGraph;
use tables::Tables;

mod distinct;
mod early_aggregation;
mod estimate;
mod failures;
mod join_order;
pub(crate) mod join_sizes;
mod selectivity;
mod stages;
mod tables;

/// More rows are streamed to each reader, whose joins can then filter the scans below.
const SHARED_ROWS_MAX: f64 = 1e6;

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
        let plan =
            by_cost(plan.clone(), state.config_options(), state.config().get_extension()).await?;
        let plan = alluvium_semantics::corrections::with_kernels(plan)?;
        physical_planner().create_physical_plan(&plan, state).await
    }
}

/// Rewrites an optimized plan. Each join gets its smaller input on the left.
async fn by_cost(
    plan: LogicalPlan,
    config: &ConfigOptions,
    sizes: Option<Arc<join_sizes::JoinSizes>>,
) -> PlanResult<LogicalPlan> {
    let (mut joins, mut has_sets) = (0, false);
    plan.apply_with_subqueries(|node| {
        joins += usize::from(matches!(node, LogicalPlan::Join(_)));
        has_sets |= matches!(node, LogicalPlan::Aggregate(it) if matches!(it.group_expr[..], [Expr::GroupingSet(_)]));
        Ok(TreeNodeRecursion::Continue)
    })?;
    if joins == 0 && !has_sets {
        return Ok(plan);
    }
    // Choosing the build side of a single join is not worth reading files.
    let tables = Tables::of(&plan, 1 < joins || has_sets, config).await?;
    let plan = rewrite(plan, &tables, config)?.plan;
    sizes.iter().try_for_each(|it| it.add(&plan, &tables))?;
    Ok(plan)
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
    if let Some(shared) = optional(&plan).filter(|_| SHARED_ROWS_MAX < inputs[0].rows) {
        return Ok(Estimated { plan: shared.input.clone(), estimate: inputs.remove(0) });
    }
    match plan {
        LogicalPlan::TableScan(ref scan) => Ok(Estimated { estimate: tables.scan(scan), plan }),
        LogicalPlan::Join(join) => {
            let output = join.schema.columns();
            join_order::with_smaller_build(join, [&inputs[0], &inputs[1]], output)
        }
        LogicalPlan::Aggregate(ref top) => {
            let estimate = Estimate::of(&plan, inputs);
            Ok(Estimated {
                estimate,
                plan: early_aggregation::rewrite(top, tables).unwrap_or(plan),
            })
        }
        _ => Ok(Estimated { estimate: Estimate::of(&plan, inputs), plan }),
    }
}
