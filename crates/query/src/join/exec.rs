//! The operator around each join. It collects the build side, and then runs DataFusion's join if
//! that side fits in memory, or else a spilled one. The probe side starts only after that.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use datafusion::common::Statistics;
use datafusion::error::{DataFusionError, Result as PlanResult, SharedResult};
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation,
};
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};

use alluvium_scan::exchange::Link;
use alluvium_scan::memory::feed::{Feed, prepaid, rows_of};

use super::runtime_filter::RuntimeFilter;
use super::spec::{JoinSpec, build_bytes};
use super::spilled::SpilledJoin;
use super::{BUILD_BYTES_MAX, Plan};

/// A build side below this fraction of the quota may exceed it: spilling would save no memory.
const SMALL_SHARE: usize = 8;

/// Any partition advances it, so none waits for another that is no longer polled.
type Building = Shared<BoxFuture<'static, SharedResult<Arc<Built>>>>;

enum Built {
    InMemory { join: Plan, _memory: [MemoryReservation; 2] },
    Spilled(Box<SpilledJoin>),
}

#[derive(Debug, Clone)]
pub(super) struct JoinExec {
    /// It never runs itself, so that it holds no hash table.
    join: Plan,
    pub(super) spec: JoinSpec,
    filters: Vec<Arc<RuntimeFilter>>,
    /// Shared by the joins of the query.
    quota: Arc<dyn MemoryPool>,
    /// A handle for each partition that has not started. The last to end frees the build side.
    waiting: Arc<Mutex<Vec<Building>>>,
    /// Of the join in memory, which is gone by the time they are shown.
    memory_metrics: Arc<Mutex<Option<MetricsSet>>>,
    spill_metrics: ExecutionPlanMetricsSet,
}

impl JoinExec {
    pub(super) fn new(
        join: Plan,
        spec: JoinSpec,
        filters: Vec<Arc<RuntimeFilter>>,
        quota: &Arc<dyn MemoryPool>,
    ) -> Self {
        let (waiting, memory_metrics, spill_metrics) = Default::default();
        Self {
            join,
            spec,
            filters,
            quota: Arc::clone(quota),
            waiting,
            memory_metrics,
            spill_metrics,
        }
    }

    fn with_join(&self, join: Plan) -> Self {
        Self::new(join, self.spec.clone(), self.filters.clone(), &self.quota)
    }

    fn building(&self, context: &Arc<TaskContext>) -> Building {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.pop().unwrap_or_else(|| {
            // With `waiting`, the future would own itself.
            let copy = Self { waiting: Arc::default(), ..self.clone() };
            let built = copy.build(Arc::clone(context));
            let built = built.map(|it| it.map(Arc::new).map_err(Arc::new)).boxed().shared();
            let others = self.properties().partitioning.partition_count().saturating_sub(1);
            waiting.resize(others, built.clone());
            built
        })
    }

    fn is_within_quota(&self, held: &MemoryReservation, more: usize) -> bool {
        held.grow(more);
        let MemoryLimit::Finite(limit) = self.quota.memory_limit() else { return true };
        held.size() <= BUILD_BYTES_MAX
            && (self.quota.reserved() <= limit || held.size() <= limit / SMALL_SHARE)
    }

    async fn build(self, context: Arc<TaskContext>) -> PlanResult<Built> {
        let [build, probe] = [0, 1].map(|side| Arc::clone(self.join.children()[side]));
        let [memory, quota] = [context.memory_pool(), &self.quota]
            .map(|pool| MemoryConsumer::new("JoinInput").register(pool));
        let has_disk = context.runtime_env().disk_manager.tmp_files_enabled();
        let link = Link::of_build(&self.join).cloned();
        let trim = move |batch| match &link {
            Some(link) => link.trim(batch),
            None => Ok(batch),
        };
        let (mut rows, mut batches) = (build.execute(0, Arc::clone(&context))?, Vec::new());
        while let Some(batch) = rows.try_next().await? {
            let bytes = build_bytes(&batch, &self.spec.build_keys);
            batches.push(batch);
            if !has_disk {
                memory.try_grow(bytes)?;
            } else if !self.is_within_quota(&quota, bytes) || memory.try_grow(bytes).is_err() {
                drop((memory, quota));
                // A recursive query has set them in its previous step.
                self.filters.iter().try_for_each(|filter| filter.clear())?;
                let rows = rows_of(
                    build.schema(),
                    stream::iter(batches).map(Ok).chain(rows).map(move |it| trim(it?)),
                );
                let spilled =
                    SpilledJoin::new(self.join, self.spec, rows, context, self.spill_metrics);
                return Box::pin(spilled).await.map(Box::new).map(Built::Spilled);
            }
        }
        self.filters.iter().try_for_each(|filter| filter.fill(&batches))?;
        let batches = batches.into_iter().map(trim).collect::<PlanResult<_>>()?;
        let inputs = vec![Feed::batches(build.schema(), batches), Feed::plan(probe, context)];
        let join = self.join.with_new_children(inputs)?.reset_state()?;
        Ok(Built::InMemory { join, _memory: [memory, quota] })
    }
}

impl DisplayAs for JoinExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.join.fmt_as(format, f)
    }
}

impl ExecutionPlan for JoinExec {
    fn name(&self) -> &str {
        self.join.name()
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.join.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        self.join.children()
    }

    fn fetch(&self) -> Option<usize> {
        self.join.fetch()
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Arc::new(self.with_join(Arc::clone(&self.join).with_new_children(children)?)))
    }

    fn partition_statistics(&self, partition: Option<usize>) -> PlanResult<Arc<Statistics>> {
        self.join.partition_statistics(partition)
    }

    fn metrics(&self) -> Option<MetricsSet> {
        let in_memory = self.memory_metrics.lock().unwrap_or_else(PoisonError::into_inner).clone();
        in_memory.or_else(|| Some(self.spill_metrics.clone_inner()))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> PlanResult<Rows> {
        let (building, metrics) = (self.building(&context), Arc::clone(&self.memory_metrics));
        let start = async move {
            let built = building.await.map_err(DataFusionError::Shared)?;
            let rows = match built.as_ref() {
                Built::InMemory { join, .. } => {
                    let rows = join.execute(partition, prepaid(&context))?;
                    let mut metrics = metrics.lock().unwrap_or_else(PoisonError::into_inner);
                    *metrics = join.metrics();
                    rows
                }
                Built::Spilled(join) => Box::pin(join.probe(partition)).await?,
            };
            Ok::<_, DataFusionError>(rows.inspect(move |_| {
                let _reserved_until_the_end = &built;
            }))
        };
        Ok(rows_of(self.schema(), stream::once(start).try_flatten()))
    }
}
