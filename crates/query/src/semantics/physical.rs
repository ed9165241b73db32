//! DataFusion's physical optimizer rules, each kept from the plans that it gets wrong.

use std::sync::Arc;

use datafusion::common::JoinType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::physical_expr::AcrossPartitions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties as _};

type Plan = Arc<dyn ExecutionPlan>;

pub(super) fn rules() -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let mut rules = PhysicalOptimizer::new().rules;
    // It moves a HAVING without columns below its aggregate. Scans have their filters already.
    rules.retain(|rule| rule.name() != "FilterPushdown");
    for (before, guard) in [
        ("ProjectionPushdown", Guard { name: "ProjectMarkJoins", replace: project_mark_join }),
        ("EnsureCooperative", Guard { name: "SeparateTopK", replace: separate_top_k }),
    ] {
        let place = rules.iter().position(|rule| rule.name() == before);
        rules.insert(place.expect("the optimizer has it"), Arc::new(guard));
    }
    rules
}

/// Gives a mark join a projection of all its columns, so that no other is pushed through it.
///
/// The pushdown takes the output of every join for the left columns followed by the right ones.
fn project_mark_join(plan: &Plan) -> PlanResult<Option<Plan>> {
    let is_mark = |kind: &JoinType| matches!(kind, JoinType::LeftMark | JoinType::RightMark);
    let all = || Some((0..plan.schema().fields().len()).collect());
    if let Some(join) = plan.downcast_ref::<HashJoinExec>()
        && is_mark(join.join_type())
        && !join.contains_projection()
    {
        return Ok(Some(Arc::new(join.with_projection(all())?)));
    }
    if let Some(join) = plan.downcast_ref::<NestedLoopJoinExec>()
        && is_mark(join.join_type())
        && !join.contains_projection()
    {
        return Ok(Some(Arc::new(join.with_projection(all())?)));
    }
    Ok(None)
}

/// Sorts and limits each partition by itself where a column has another constant in each.
///
/// A sort drops such a key. The partitions of a top-k share one bound on the remaining keys, which
/// then discards rows that the dropped key puts first.
fn separate_top_k(plan: &Plan) -> PlanResult<Option<Plan>> {
    let Some(sort) = plan.downcast_ref::<SortExec>() else { return Ok(None) };
    let (Some(fetch), true) = (sort.fetch(), sort.preserve_partitioning()) else { return Ok(None) };
    let constants = sort.input().equivalence_properties().constants();
    if constants.iter().all(|it| it.across_partitions != AcrossPartitions::Heterogeneous) {
        return Ok(None);
    }
    let whole = SortExec::new(sort.expr().clone(), Arc::clone(sort.input()));
    Ok(Some(Arc::new(LocalLimitExec::new(Arc::new(whole.with_preserve_partitioning(true)), fetch))))
}

/// A rule that replaces single operators.
#[derive(Debug)]
struct Guard {
    name: &'static str,
    replace: fn(&Plan) -> PlanResult<Option<Plan>>,
}

impl PhysicalOptimizerRule for Guard {
    fn name(&self) -> &str {
        self.name
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(&self, plan: Plan, _config: &ConfigOptions) -> PlanResult<Plan> {
        let guarded = plan.transform_up(|node| {
            Ok((self.replace)(&node)?.map_or(Transformed::no(node), Transformed::yes))
        });
        Ok(guarded?.data)
    }
}
