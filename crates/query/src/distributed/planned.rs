//! The physical plan that every node of a query makes, and its fingerprint.

use std::sync::Arc;

use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::analyze::AnalyzeExec;
use datafusion::physical_plan::displayable;

use alluvium_scan::exchange::Nodes;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::table::shares::{Divisible, sources_of};

use super::Plan;
use super::eligibility::tables_of;
use super::placement::Placement;
use super::protocol::Terms;
use crate::cost::join_sizes::JoinSizes;

pub(crate) struct Planned {
    /// The operator of `EXPLAIN ANALYZE` above the query, if there is one.
    pub(super) analyze: Option<Plan>,
    query: Plan,
    sizes: Arc<JoinSizes>,
    /// Covers the plans, the files and deltas, the definitions of tables and views, and the estimates.
    pub(crate) fingerprint: [u8; 32],
}

impl Planned {
    pub(crate) async fn new(
        logical: &LogicalPlan,
        state: &SessionState,
        scope: &QueryScope,
        terms: Terms,
    ) -> PlanResult<Self> {
        let (mut state, sizes) = (state.clone(), Arc::<JoinSizes>::default());
        let config = state.config_mut();
        config.options_mut().execution.target_partitions = terms.threads.max(2);
        // The shares of the nodes are cut from whole files.
        config.options_mut().optimizer.repartition_file_scans = false;
        config.set_extension(Arc::new(Divisible));
        config.set_extension(Arc::clone(&sizes));
        scope.stats.forget_files();
        let plan = state.query_planner().create_physical_plan(logical, &state).await?;
        let mut hasher = blake3::Hasher::new();
        let inputs =
            (&scope.mode, tables_of(logical)?, scope.stats.views().clone(), sizes.all().clone());
        hasher.update(format!("{inputs:?}{}", logical.display_indent()).as_bytes());
        plan.apply(|node| {
            let line = displayable(node.as_ref()).set_show_schema(true).one_line();
            hasher.update(
                format!("{} {line}{:?}", node.children().len(), sources_of(node)).as_bytes(),
            );
            Ok(TreeNodeRecursion::Continue)
        })?;
        let (query, analyze) = match plan.downcast_ref::<AnalyzeExec>() {
            Some(analyze) => (Arc::clone(analyze.input()), Some(plan)),
            None => (plan, None),
        };
        Ok(Self { analyze, query, sizes, fingerprint: hasher.finalize().into() })
    }

    /// Returns this node's version of the plan, with exchanges and its share of each scan.
    pub(crate) fn place(
        &self,
        nodes: &Nodes,
        scope: &QueryScope,
        terms: Terms,
    ) -> PlanResult<Plan> {
        let Terms { threads, memory_bytes, .. } = terms;
        Placement { nodes, sizes: &self.sizes, stats: &scope.stats, threads, memory_bytes }
            .root(&self.query)
    }
}
