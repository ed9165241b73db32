//! Executes an optimized plan, here or on several nodes.
//!
//! Before its first batch is returned, a query is retried: with smaller batches if it meets long
//! values (`memory::long_values`), and with fewer nodes if a distributed attempt fails.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::timeout;

use alluvium_scan::memory::batch_split::{BATCH_ROWS, batch_rows, copies_bytes_max, split_batches};
use alluvium_scan::memory::feed::rows_of;
use alluvium_scan::memory::long_values::LongValues;
use alluvium_scan::memory::memory_pool;
use alluvium_scan::memory::output_size::rows_beside_constants;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::vector;

use crate::distributed::coordinator::Coordinator;
use crate::distributed::protocol::Terms;
use crate::exec::context::{runtime_of, task_context};
use crate::exec::planning_thread::on_planning_thread;
use crate::exec::slot::PoolCell;

type Plan = Arc<dyn ExecutionPlan>;
/// Shared: a caller reads the metrics of the plans that it has started.
pub(crate) type ExecutedPlans = Arc<Mutex<Vec<Plan>>>;

/// How much of a result is held back, and for how long after its first batch.
const READ_AHEAD: (usize, Duration) = (4 * 1024 * 1024, Duration::from_secs(1));

/// What each attempt at a query begins with.
pub(crate) struct Execution {
    pub(crate) state: SessionState,
    pub(crate) plan: LogicalPlan,
    pub(crate) memory_bytes: usize,
    pub(crate) scope: Arc<QueryScope>,
    /// Set until an attempt is local.
    pub(crate) coordinator: Option<Coordinator>,
    pub(crate) pool: PoolCell,
    /// Gets the plan of each local attempt, with its metrics.
    pub(crate) plans: Option<ExecutedPlans>,
}

impl Execution {
    /// Starts the plan; no row is read before the answer is polled.
    pub(crate) async fn start(mut self) -> PlanResult<SendableRecordBatchStream> {
        let rows_max = rows_beside_constants(&self.plan, copies_bytes_max(self.memory_bytes))?;
        let rows_max = vector::batch_rows(&self.plan, rows_max.min(batch_rows(self.memory_bytes)))?;
        let (mut rows, mut repeats) = self.begin(rows_max).await?;
        let (schema, is_distributed) = (rows.schema(), self.coordinator.is_some());
        let answer = async move {
            loop {
                if is_distributed {
                    rows = rows_of(rows.schema(), stream::once(read_ahead(rows)).try_flatten());
                }
                let first = rows.next().await;
                let Some(first) = first else { return Ok(stream::empty().boxed()) };
                let failed = first.as_ref().err().and_then(|error| {
                    Some((self.coordinator.take_if(|it| it.retries(error))?, error))
                });
                let again = failed.map(|(coordinator, error)| {
                    self.coordinator = coordinator.after(error);
                    repeats.rows_max
                });
                let Some(rows_max) = repeats.before_first_batch().or(again) else {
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
        let (context, repeats) = self.attempt(rows_max);
        let (state, threads) = (&self.state, self.state.config().target_partitions());
        let local = state.query_planner().create_physical_plan(&self.plan, state).await?;
        while let Some(coordinator) = self.coordinator.take()
            && coordinator.wants(&self.plan, &local, threads)?
        {
            let terms = Terms { threads, memory_bytes: self.memory_bytes, batch_rows: rows_max };
            match Box::pin(
                coordinator
                    .plan((&self.plan, state), terms, &context, |it| self.prepare(it, &repeats)),
            )
            .await
            {
                Ok(plan) => {
                    self.coordinator = Some(coordinator);
                    return Ok((execute_stream(plan, context)?, repeats));
                }
                Err(error) => self.coordinator = coordinator.after(&error),
            }
        }
        let local = self.prepare(local, &repeats)?;
        if let Some(plans) = &self.plans {
            plans.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::clone(&local));
        }
        Ok((execute_stream(local, context)?, repeats))
    }

    /// Returns the context of an attempt with batches of so many rows.
    pub(crate) fn attempt(&mut self, rows_max: usize) -> (Arc<TaskContext>, Arc<LongValues>) {
        if rows_max < BATCH_ROWS {
            self.state.config_mut().options_mut().execution.batch_size = rows_max;
        }
        let mut runtime = runtime_of(&self.state);
        // Tasks of the attempt before give back what they hold a moment later.
        runtime.memory_pool = memory_pool(self.memory_bytes);
        *self.pool.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(Arc::clone(&runtime.memory_pool));
        (task_context(&self.state, runtime), LongValues::new(rows_max, self.memory_bytes))
    }

    /// Adds the operators that bound memory, check for cancellation, and let joins spill.
    pub(crate) fn prepare(&self, plan: Plan, repeats: &Arc<LongValues>) -> PlanResult<Plan> {
        let guarded = self.scope.stop.guard(split_batches(plan, repeats)?)?;
        crate::join::prepare(guarded, self.memory_bytes, self.state.config_options())
    }
}

/// Holds back the start of a result, so that the first rows of a fast node do not rule out a retry.
async fn read_ahead(rows: SendableRecordBatchStream) -> PlanResult<SendableRecordBatchStream> {
    let (schema, mut rows) = (rows.schema(), rows.fuse());
    let (mut held, mut bytes) = (Vec::from_iter(rows.try_next().await?), 0);
    let fill = async {
        while bytes < READ_AHEAD.0
            && let Some(batch) = rows.try_next().await?
        {
            bytes += batch.get_array_memory_size();
            held.push(batch);
        }
        PlanResult::<()>::Ok(())
    };
    timeout(READ_AHEAD.1, fill).await.unwrap_or(Ok(()))?;
    Ok(rows_of(schema, stream::iter(held).map(Ok).chain(rows)))
}
