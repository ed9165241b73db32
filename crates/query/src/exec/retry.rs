//! Executes an optimized plan, and retries with smaller batches if it meets long values.
//!
//! A retry happens only before the first batch is returned; see `memory::long_values`.

use std::sync::{Arc, PoisonError};

use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::execute_stream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::context::{runtime_of, task_context};
use super::planning_thread::on_planning_thread;
use crate::cancellation::CancelFlag;
use crate::exec::slot::PoolCell;
use crate::memory::batch_split::{BATCH_ROWS, batch_rows, copies_bytes_max, split_batches};
use crate::memory::long_values::LongValues;
use crate::memory::memory_pool;
use crate::memory::output_size::rows_beside_constants;
use crate::vector;

/// What each attempt at a question begins with.
pub(crate) struct Execution {
    pub(crate) state: SessionState,
    pub(crate) plan: LogicalPlan,
    pub(crate) memory_bytes: usize,
    pub(crate) stop: CancelFlag,
    pub(crate) pool: PoolCell,
}

impl Execution {
    /// Starts the plan; no row is read before the answer is polled.
    pub(crate) async fn start(mut self) -> PlanResult<SendableRecordBatchStream> {
        let rows_max = rows_beside_constants(&self.plan, copies_bytes_max(self.memory_bytes))?;
        let rows_max = vector::batch_rows(&self.plan, rows_max.min(batch_rows(self.memory_bytes)))?;
        let (mut rows, mut repeats) = self.begin(rows_max).await?;
        let schema = rows.schema();
        let answer = async move {
            loop {
                let first = rows.next().await;
                let Some(first) = first else { return Ok(stream::empty().boxed()) };
                let Some(rows_max) = repeats.before_first_batch() else {
                    return Ok::<_, DataFusionError>(stream::iter([first]).chain(rows).boxed());
                };
                drop((first, rows));
                let begun;
                (begun, self) =
                    on_planning_thread(
                        move || async move { Ok((self.begin(rows_max).await, self)) },
                    )
                    .await?;
                (rows, repeats) = begun?;
            }
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema, stream::once(answer).try_flatten())))
    }

    async fn begin(
        &mut self,
        rows_max: usize,
    ) -> PlanResult<(SendableRecordBatchStream, Arc<LongValues>)> {
        if rows_max < BATCH_ROWS {
            self.state.config_mut().options_mut().execution.batch_size = rows_max;
        }
        let (state, repeats) = (&self.state, LongValues::new(rows_max, self.memory_bytes));
        let physical = state.query_planner().create_physical_plan(&self.plan, state).await?;
        let guarded = self.stop.guard(split_batches(physical, &repeats)?)?;
        let guarded = crate::join::prepare(guarded, self.memory_bytes, state.config_options())?;
        let mut runtime = runtime_of(state);
        // Tasks of the attempt before give back what they hold a moment later.
        runtime.memory_pool = memory_pool(self.memory_bytes);
        *self.pool.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(Arc::clone(&runtime.memory_pool));
        Ok((execute_stream(guarded, task_context(state, runtime))?, repeats))
    }
}
