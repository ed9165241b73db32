//! Inputs for operators that are created while a query runs.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::internal_datafusion_err;
use datafusion::error::Result as PlanResult;
use datafusion::execution::memory_pool::UnboundedMemoryPool;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{Stream, stream};

type Plan = Arc<dyn ExecutionPlan>;

pub fn rows_of(
    schema: SchemaRef,
    batches: impl Stream<Item = PlanResult<RecordBatch>> + Send + 'static,
) -> Rows {
    Box::pin(RecordBatchStreamAdapter::new(schema, batches))
}

/// Returns the context for a join whose memory is already reserved.
pub fn prepaid(context: &TaskContext) -> Arc<TaskContext> {
    let memory_pool = Arc::new(UnboundedMemoryPool::default());
    let runtime = RuntimeEnv { memory_pool, ..RuntimeEnv::clone(&context.runtime_env()) };
    crate::memory::context_of(context.session_id(), context.session_config().clone(), runtime)
}

pub struct Feed {
    properties: Arc<PlanProperties>,
    open: Box<dyn Fn(usize) -> PlanResult<Rows> + Send + Sync>,
}

impl Feed {
    /// Runs a plan in its own context, instead of that of the operator above.
    pub fn plan(plan: Plan, context: Arc<TaskContext>) -> Plan {
        let properties = Arc::clone(plan.properties());
        let open = Box::new(move |partition| plan.execute(partition, Arc::clone(&context)));
        Arc::new(Self { properties, open })
    }

    /// Returns a plan that can run once.
    pub fn stream(rows: Rows) -> Plan {
        Self::stream_of(&EmptyExec::new(rows.schema()), rows)
    }

    /// The same for rows of one partition of a plan, in its order.
    pub(crate) fn stream_of(plan: &dyn ExecutionPlan, rows: Rows) -> Plan {
        let properties = Arc::clone(plan.properties());
        let rows = Mutex::new(Some(rows));
        let open = Box::new(move |_| {
            let rows = rows.lock().unwrap_or_else(PoisonError::into_inner).take();
            rows.ok_or_else(|| internal_datafusion_err!("the input of an operator was read twice"))
        });
        Arc::new(Self { properties, open })
    }

    pub fn batches(schema: SchemaRef, batches: Vec<RecordBatch>) -> Plan {
        Self::stream(rows_of(schema, stream::iter(batches.into_iter().map(Ok))))
    }
}

impl fmt::Debug for Feed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl DisplayAs for Feed {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for Feed {
    fn name(&self) -> &'static str {
        "Feed"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        Vec::new()
    }

    fn with_new_children(self: Arc<Self>, _children: Vec<Plan>) -> PlanResult<Plan> {
        Ok(self)
    }

    fn execute(&self, partition: usize, _context: Arc<TaskContext>) -> PlanResult<Rows> {
        (self.open)(partition)
    }
}
