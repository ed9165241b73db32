//! Rows that several parts of a plan read, and that are computed once.
//!
//! Each reader has a copy of the plan below it. The first to start runs its copy, and keeps the
//! rows in the query's memory, or in a spill file once all shared rows take a quarter of that.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use async_trait::async_trait;
use datafusion::arrow::array::RecordBatch;
use datafusion::common::{DFSchemaRef, Statistics};
use datafusion::error::{DataFusionError, Result as PlanResult, SharedResult};
use datafusion::execution::context::SessionState;
use datafusion::execution::disk_manager::RefCountedTempFile;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{
    Expr, Extension, LogicalPlan, UserDefinedLogicalNode, UserDefinedLogicalNodeCore,
};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, SpillMetrics};
use datafusion::physical_plan::spill::get_record_batch_memory_size;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties, SpillManager,
    execute_stream,
};
use datafusion::physical_planner::{DefaultPhysicalPlanner, ExtensionPlanner, PhysicalPlanner};
use futures::future::{self, BoxFuture};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};

use alluvium_sql::Sharing;

/// Rows are spilled once those of a plan together take this fraction of a query's memory.
const MEMORY_SHARE: usize = 4;

type Plan = Arc<dyn ExecutionPlan>;
/// The number of a query, and of the operator in it.
pub type Id = (usize, usize);

/// What the readers of the same rows have in common.
#[derive(Debug)]
struct Cell {
    /// Any reader advances the future, so none waits for another that is no longer polled.
    rows: OnceLock<future::Shared<BoxFuture<'static, SharedResult<Arc<Rows>>>>>,
    /// The bytes that all cells of the plan keep in memory.
    kept: Arc<AtomicUsize>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Hash)]
pub struct Shared {
    pub id: Id,
    pub sharing: Sharing,
    pub input: LogicalPlan,
}

impl Shared {
    pub fn of(plan: &LogicalPlan) -> Option<&Self> {
        let LogicalPlan::Extension(extension) = plan else { return None };
        extension.node.as_any().downcast_ref()
    }

    pub fn over(id: Id, sharing: Sharing, input: LogicalPlan) -> LogicalPlan {
        LogicalPlan::Extension(Extension { node: Arc::new(Self { id, sharing, input }) })
    }
}

impl UserDefinedLogicalNodeCore for Shared {
    fn name(&self) -> &'static str {
        "Shared"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Shared: {}", self.id.1)
    }

    fn with_exprs_and_inputs(
        &self,
        _exprs: Vec<Expr>,
        mut inputs: Vec<LogicalPlan>,
    ) -> PlanResult<Self> {
        Ok(Self { input: inputs.remove(0), ..*self })
    }

    /// All copies must keep the same columns.
    fn necessary_children_exprs(&self, _read: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![(0..self.input.schema().fields().len()).collect()])
    }
}

/// Returns DataFusion's planner for one plan, whose readers share their rows.
pub fn physical_planner() -> DefaultPhysicalPlanner {
    DefaultPhysicalPlanner::with_extension_planners(vec![Arc::new(Cells::default())])
}

/// Returns a plan that computes its input once, however often it runs. `kept` is as in [`Cell`].
pub fn once(input: &Plan, kept: &Arc<AtomicUsize>) -> Plan {
    SharedExec::over(input, &Arc::new(Cell { rows: OnceLock::new(), kept: Arc::clone(kept) }))
}

#[derive(Default)]
struct Cells {
    by_id: Mutex<BTreeMap<Id, Arc<Cell>>>,
    kept: Arc<AtomicUsize>,
}

#[async_trait]
impl ExtensionPlanner for Cells {
    async fn plan_extension(
        &self,
        _planner: &dyn PhysicalPlanner,
        node: &dyn UserDefinedLogicalNode,
        _logical_inputs: &[&LogicalPlan],
        inputs: &[Plan],
        _state: &SessionState,
    ) -> PlanResult<Option<Plan>> {
        let mut cells = self.by_id.lock().unwrap_or_else(PoisonError::into_inner);
        let shared = node.as_any().downcast_ref::<Shared>();
        let empty = || Arc::new(Cell { rows: OnceLock::new(), kept: Arc::clone(&self.kept) });
        Ok(shared.map(|it| SharedExec::over(&inputs[0], cells.entry(it.id).or_insert_with(empty))))
    }
}

struct Rows {
    batches: Vec<RecordBatch>,
    memory: MemoryReservation,
    kept: Arc<AtomicUsize>,
    spills: SpillManager,
    /// The rows after `batches`.
    file: Option<RefCountedTempFile>,
}

impl Rows {
    async fn collect(
        input: Plan,
        kept: Arc<AtomicUsize>,
        context: Arc<TaskContext>,
    ) -> PlanResult<Self> {
        let memory = MemoryConsumer::new("SharedRows").register(context.memory_pool());
        let (runtime, metrics) =
            (context.runtime_env(), SpillMetrics::new(&ExecutionPlanMetricsSet::new(), 0));
        let bytes_max = match context.memory_pool().memory_limit() {
            MemoryLimit::Finite(bytes) if runtime.disk_manager.tmp_files_enabled() => {
                bytes / MEMORY_SHARE
            }
            _ => usize::MAX,
        };
        let spills = SpillManager::new(runtime, metrics, input.schema());
        let (mut rows, mut batches, mut file) = (execute_stream(input, context)?, Vec::new(), None);
        while let Some(batch) = rows.try_next().await? {
            let bytes = get_record_batch_memory_size(&batch);
            if file.is_none()
                && (bytes_max < kept.fetch_add(bytes, Ordering::Relaxed) + bytes
                    || memory.try_grow(bytes).is_err())
            {
                kept.fetch_sub(bytes, Ordering::Relaxed);
                file = Some(spills.create_in_progress_file("shared rows")?);
            }
            match &mut file {
                Some(file) => drop(file.append_batch(&batch)?),
                None => batches.push(batch),
            }
        }
        let file = file.map_or(Ok(None), |mut it| it.finish())?;
        Ok(Self { batches, memory, kept, spills, file })
    }

    fn read(self: Arc<Self>) -> PlanResult<stream::BoxStream<'static, PlanResult<RecordBatch>>> {
        let spilled =
            self.file.clone().map(|it| self.spills.read_spill_as_stream_unbuffered(it, None));
        let kept =
            stream::iter(0..self.batches.len()).map(move |nth| Ok(self.batches[nth].clone()));
        Ok(kept.chain(stream::iter(spilled.transpose()?).flatten()).boxed())
    }
}

impl Drop for Rows {
    fn drop(&mut self) {
        self.kept.fetch_sub(self.memory.size(), Ordering::Relaxed);
    }
}

#[derive(Debug)]
struct SharedExec {
    input: Plan,
    cell: Arc<Cell>,
    properties: Arc<PlanProperties>,
}

impl SharedExec {
    fn over(input: &Plan, cell: &Arc<Cell>) -> Plan {
        let (known, parts) =
            (EquivalenceProperties::new(input.schema()), Partitioning::UnknownPartitioning(1));
        let properties =
            Arc::new(PlanProperties::new(known, parts, EmissionType::Final, Boundedness::Bounded));
        Arc::new(Self { input: Arc::clone(input), cell: Arc::clone(cell), properties })
    }
}

impl DisplayAs for SharedExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for SharedExec {
    fn name(&self) -> &'static str {
        "SharedExec"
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

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Self::over(&children[0], &self.cell))
    }

    fn execute(
        &self,
        _partition: usize,
        context: Arc<TaskContext>,
    ) -> PlanResult<SendableRecordBatchStream> {
        let rows = self.cell.rows.get_or_init(|| {
            let collected =
                Rows::collect(Arc::clone(&self.input), Arc::clone(&self.cell.kept), context);
            collected.map(|it| it.map(Arc::new).map_err(Arc::new)).boxed().shared()
        });
        let batches =
            stream::once(rows.clone()).map(|it| it.map_err(DataFusionError::Shared)?.read());
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches.try_flatten())))
    }

    fn partition_statistics(&self, _partition: Option<usize>) -> PlanResult<Arc<Statistics>> {
        Ok(Arc::new(Arc::unwrap_or_clone(self.input.partition_statistics(None)?).to_inexact()))
    }
}
