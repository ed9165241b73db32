//! The side of an outer join that is padded with NULLs, and likewise the input of grouping sets.
//!
//! DataFusion carries what it knows about that side's columns through the join. A column that was
//! constant then still counts as constant, so a sort, a group or a window by it is dropped.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::{JoinType, Statistics};
use datafusion::error::Result as PlanResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, InputOrderMode,
    PlanProperties,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Returns an outer join whose padded sides claim nothing that NULLs would make false.
pub(super) fn forget_constants(plan: &Plan) -> PlanResult<Option<Plan>> {
    let kind = (plan.downcast_ref::<HashJoinExec>().map(|join| *join.join_type()))
        .or_else(|| plan.downcast_ref::<NestedLoopJoinExec>().map(|join| *join.join_type()))
        .or_else(|| plan.downcast_ref::<SortMergeJoinExec>().map(SortMergeJoinExec::join_type));
    let is_padded = match kind {
        Some(JoinType::Left) => [false, true],
        Some(JoinType::Right) => [true, false],
        Some(JoinType::Full) => [true, true],
        _ if plan
            .downcast_ref::<AggregateExec>()
            .is_some_and(|it| 1 < it.group_expr().groups().len()) =>
        {
            [true, false]
        }
        _ => return Ok(None),
    };
    let (mut sides, mut is_changed): (Vec<Plan>, _) =
        (plan.children().into_iter().cloned().collect(), false);
    for (side, is_padded) in sides.iter_mut().zip(is_padded) {
        if is_padded && has_constants(side) {
            (*side, is_changed) = (Arc::new(PaddedExec::new(Arc::clone(side))), true);
        }
    }
    is_changed.then(|| Arc::clone(plan).with_new_children(sides)).transpose()
}

/// Returns a hash join whose build side claims no order. DataFusion would append it to that of the
/// probe side, which is wrong if that has ties or the join spills.
pub(super) fn forget_build_order(plan: &Plan) -> PlanResult<Option<Plan>> {
    let Some(join) = plan.downcast_ref::<HashJoinExec>() else { return Ok(None) };
    let may_be_ordered = |node: &Plan| {
        Ok(node.output_ordering().is_some()
            || node.required_input_ordering().iter().any(Option::is_some))
    };
    if !join.left().exists(may_be_ordered)? {
        return Ok(None);
    }
    let build = Arc::new(PaddedExec::new(Arc::clone(join.left())));
    Arc::clone(plan).with_new_children(vec![build, Arc::clone(join.right())]).map(Some)
}

/// Returns a grouping that does not rely on the order of only some keys. DataFusion's first stage
/// frees memory only when those change, which a constant never does.
pub(super) fn forget_partial_order(plan: &Plan) -> PlanResult<Option<Plan>> {
    let grouping = plan.downcast_ref::<AggregateExec>().filter(|it| {
        *it.mode() == AggregateMode::Partial
            && matches!(it.input_order_mode(), InputOrderMode::PartiallySorted(_))
    });
    let Some(grouping) = grouping else { return Ok(None) };
    let input = Arc::new(PaddedExec::new(Arc::clone(grouping.input())));
    Arc::clone(plan).with_new_children(vec![input]).map(Some)
}

/// Two columns that are equal stay so when both become NULL. Other expressions need not.
fn has_constants(side: &Plan) -> bool {
    let known = side.equivalence_properties();
    let mut equal = known.eq_group().iter().flat_map(|class| class.iter());
    !known.constants().is_empty() || equal.any(|expr| expr.downcast_ref::<Column>().is_none())
}

/// Passes rows on, and nothing that is known about their values.
#[derive(Debug)]
struct PaddedExec {
    input: Plan,
    properties: Arc<PlanProperties>,
}

impl PaddedExec {
    fn new(input: Plan) -> Self {
        let nothing = EquivalenceProperties::new(input.schema());
        let partitioning = input.output_partitioning().clone();
        let properties = PlanProperties::new(
            nothing,
            partitioning,
            input.pipeline_behavior(),
            input.boundedness(),
        );
        Self { input, properties: Arc::new(properties) }
    }
}

impl DisplayAs for PaddedExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for PaddedExec {
    fn name(&self) -> &'static str {
        "PaddedExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Arc::new(Self::new(children.swap_remove(0))))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> PlanResult<SendableRecordBatchStream> {
        self.input.execute(partition, context)
    }

    fn partition_statistics(&self, partition: Option<usize>) -> PlanResult<Arc<Statistics>> {
        self.input.partition_statistics(partition)
    }
}
