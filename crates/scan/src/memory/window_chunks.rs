//! Runs a window that keeps all its input on a few whole `PARTITION BY` groups at a time, so that
//! only the largest group must fit in memory. The sort below it can spill.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::{concat, partition};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricBuilder, MetricsSet};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::lock::Mutex;
use futures::{TryStreamExt as _, stream};

use super::feed::{Feed, rows_of};

type Plan = Arc<dyn ExecutionPlan>;

#[derive(Debug, Clone)]
pub(super) struct ChunkedWindowExec {
    /// Each chunk gets a copy of it, and of its child, which reserves the memory.
    window: Plan,
    input: Plan,
    keys: Vec<PhysicalExprRef>,
    metrics: ExecutionPlanMetricsSet,
}

impl ChunkedWindowExec {
    pub(super) fn of(window: Plan, keys: Vec<PhysicalExprRef>) -> Plan {
        let input = Arc::clone(window.children()[0].children()[0]);
        Arc::new(Self { window, input, keys, metrics: Default::default() })
    }

    /// Returns the window over the next chunk.
    fn next_window(&self, chunks: &Arc<Mutex<Chunks>>) -> PlanResult<Plan> {
        let batches = stream::try_unfold(Arc::clone(chunks), |chunks| async move {
            let batch = chunks.lock().await.next_batch().await?;
            Ok(batch.map(|it| (it, chunks)))
        });
        let chunk = Feed::stream_of(self.input.as_ref(), rows_of(self.input.schema(), batches));
        let reserved = Arc::clone(self.window.children()[0]).with_new_children(vec![chunk])?;
        Arc::clone(&self.window).with_new_children(vec![reserved])
    }
}

/// A chunk ends before the last group that starts in a batch.
struct Chunks {
    /// `None` once it has ended.
    input: Option<Rows>,
    keys: Vec<PhysicalExprRef>,
    last_key: Vec<ArrayRef>,
    /// The next results, in reverse order.
    pending: Vec<Option<RecordBatch>>,
}

impl Chunks {
    /// Returns `None` at the end of each chunk.
    async fn next_batch(&mut self) -> PlanResult<Option<RecordBatch>> {
        if let Some(pending) = self.pending.pop() {
            return Ok(pending);
        }
        let Some(mut input) = self.input.take() else { return Ok(None) };
        let Some(batch) = input.try_next().await? else { return Ok(None) };
        self.input = Some(input);
        let Some(start) = self.last_group_start(&batch)? else { return Ok(Some(batch)) };
        self.pending = vec![Some(batch.slice(start, batch.num_rows() - start)), None];
        Ok(Some(batch.slice(0, start)))
    }

    fn last_group_start(&mut self, batch: &RecordBatch) -> PlanResult<Option<usize>> {
        let Some(last) = batch.num_rows().checked_sub(1) else { return Ok(None) };
        let keys = self.keys.iter().map(|key| key.evaluate(batch)?.into_array(batch.num_rows()));
        let keys = keys.collect::<PlanResult<Vec<_>>>()?;
        let before = std::mem::replace(
            &mut self.last_key,
            keys.iter().map(|it| it.slice(last, 1)).collect(),
        );
        // The window finds its groups with the same kernel.
        if let [_, .., group] = &partition(&keys)?.ranges()[..] {
            return Ok(Some(group.start));
        }
        let pairs = before.iter().zip(&self.last_key).map(|(a, b)| concat(&[a, b]));
        let pairs = pairs.collect::<Result<Vec<_>, _>>()?;
        Ok((!pairs.is_empty() && 1 < partition(&pairs)?.len()).then_some(0))
    }
}

impl DisplayAs for ChunkedWindowExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.window.fmt_as(format, f)
    }
}

impl ExecutionPlan for ChunkedWindowExec {
    fn name(&self) -> &str {
        self.window.name()
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.window.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Arc::new(Self {
            input: children.swap_remove(0),
            metrics: Default::default(),
            ..Self::clone(&self)
        }))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> PlanResult<Rows> {
        let input = Some(self.input.execute(partition, Arc::clone(&context))?);
        let chunks =
            Chunks { input, keys: self.keys.clone(), last_key: Vec::new(), pending: Vec::new() };
        let state = (self.clone(), Arc::new(Mutex::new(chunks)), context);
        let windows = stream::try_unfold(state, move |(this, chunks, context)| async move {
            if chunks.lock().await.input.is_none() {
                return Ok::<_, DataFusionError>(None);
            }
            let rows = this.next_window(&chunks)?.execute(partition, Arc::clone(&context))?;
            Ok(Some((rows, (this, chunks, context))))
        });
        let count = MetricBuilder::new(&self.metrics).output_rows(partition);
        Ok(rows_of(
            self.schema(),
            windows.try_flatten().inspect_ok(move |it| count.add(it.num_rows())),
        ))
    }
}
