//! The operator that index scans and search functions run in: one partition, fed by a function.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::error::Result as PlanResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
};
use futures::stream::BoxStream;

pub type Plan = Arc<dyn ExecutionPlan>;
pub type Batches = BoxStream<'static, PlanResult<RecordBatch>>;

/// The work of a [`SearchExec`]. It is displayed as the operator's details in `EXPLAIN`.
pub trait Search: fmt::Display + Send + Sync {
    fn name(&self) -> &'static str;

    /// Returns the number of its rows, if that is known. It decides the sides of a join.
    fn rows(&self) -> Option<usize> {
        None
    }

    /// Runs it. An input may have any partitioning and order.
    fn run(self: Arc<Self>, inputs: Vec<Plan>, context: Arc<TaskContext>) -> Batches;
}

pub struct SearchExec {
    search: Arc<dyn Search>,
    inputs: Vec<Plan>,
    properties: Arc<PlanProperties>,
}

impl SearchExec {
    pub fn plan(search: impl Search + 'static, schema: SchemaRef, inputs: Vec<Plan>) -> Plan {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Incremental,
            Boundedness::Bounded,
        ));
        Arc::new(Self { search: Arc::new(search), inputs, properties })
    }
}

impl fmt::Debug for SearchExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.search.name(), self.search)
    }
}

impl DisplayAs for SearchExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl ExecutionPlan for SearchExec {
    fn name(&self) -> &'static str {
        self.search.name()
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        self.inputs.iter().collect()
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false; self.inputs.len()]
    }

    fn partition_statistics(&self, _partition: Option<usize>) -> PlanResult<Arc<Statistics>> {
        let rows = self.search.rows().map_or(Precision::Absent, Precision::Exact);
        Ok(Arc::new(Statistics::new_unknown(&self.schema()).with_num_rows(rows)))
    }

    fn with_new_children(self: Arc<Self>, inputs: Vec<Plan>) -> PlanResult<Plan> {
        let (search, properties) = (Arc::clone(&self.search), Arc::clone(&self.properties));
        Ok(Arc::new(Self { search, inputs, properties }))
    }

    fn execute(
        &self,
        _partition: usize,
        context: Arc<TaskContext>,
    ) -> PlanResult<SendableRecordBatchStream> {
        let batches = Arc::clone(&self.search).run(self.inputs.clone(), context);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}
