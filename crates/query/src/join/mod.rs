//! The execution of joins: DataFusion's operators, with spilling and runtime filters (ADR 0073).
//!
//! The left input of a join is its build side, and the right one its probe side.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryPool};
use datafusion::physical_plan::ExecutionPlan;
use exec::JoinExec;

use alluvium_scan::spill::threshold;
pub(crate) use spec::{JoinSpec, TABLE_ROW_BYTES};

mod buckets;
mod exec;
mod filter_placement;
mod runtime_filter;
mod spec;
mod spilled;

type Plan = Arc<dyn ExecutionPlan>;

/// The build sides of a query together keep at most this fraction of its memory. They cannot give
/// it back, and sorts and aggregations need the rest.
const MEMORY_SHARE: usize = 2;
/// A join makes one batch of its build side, whose text columns have 32-bit offsets.
const BUILD_BYTES_MAX: usize = i32::MAX as usize;

/// Replaces the joins of an optimized plan. No rule that looks for joins may follow.
pub(crate) fn prepare(plan: Plan, memory_bytes: usize, config: &ConfigOptions) -> PlanResult<Plan> {
    let quota: Arc<dyn MemoryPool> =
        Arc::new(GreedyMemoryPool::new(threshold(memory_bytes / MEMORY_SHARE)));
    let replaced = plan.transform_up(|node| {
        let Some(spec) = JoinSpec::of(&node) else { return Ok(Transformed::no(node)) };
        let (join, filters) = filter_placement::place(node, &spec, config)?;
        Ok(Transformed::yes(Arc::new(JoinExec::new(join, spec, filters, &quota)) as Plan))
    });
    Ok(replaced?.data)
}
