//! Keeps projections above filters.
//!
//! DataFusion's pushdown would compute a select list below a filter, where it fails for the rows that
//! the filter removes. While that rule runs, each filter is below an operator that it cannot pass.

use std::fmt;
use std::sync::Arc;

use datafusion::common::Statistics;
use datafusion::error::Result as PlanResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::{ProjectionExec, try_embed_projection};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};

type Plan = Arc<dyn ExecutionPlan>;

pub(super) fn shield(plan: &Plan) -> PlanResult<Option<Plan>> {
    Ok(plan.is::<FilterExec>().then(|| Arc::new(ShieldExec(Arc::clone(plan))) as Plan))
}

/// Removes a shield, and has a filter return only the columns that a projection above it reads.
pub(super) fn unshield(plan: &Plan) -> PlanResult<Option<Plan>> {
    if let Some(ShieldExec(filter)) = plan.downcast_ref() {
        return Ok(Some(Arc::clone(filter)));
    }
    let Some(projection) = plan.downcast_ref::<ProjectionExec>() else { return Ok(None) };
    let filter = projection.input().downcast_ref::<FilterExec>();
    filter.map_or(Ok(None), |it| try_embed_projection(projection, it))
}

/// Passes on its rows, and all that is known of them.
#[derive(Debug)]
struct ShieldExec(Plan);

impl DisplayAs for ShieldExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for ShieldExec {
    fn name(&self) -> &'static str {
        "ShieldExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.0.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.0]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Arc::new(Self(children.swap_remove(0))))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> PlanResult<SendableRecordBatchStream> {
        self.0.execute(partition, context)
    }

    fn partition_statistics(&self, partition: Option<usize>) -> PlanResult<Arc<Statistics>> {
        self.0.partition_statistics(partition)
    }
}
