//! A join whose build side does not fit in memory: a Grace hash join.
//!
//! Both sides are partitioned until one bucket of each pair fits. Where hashing does not help,
//! because keys repeat or there are none, one side is joined in blocks with all of the other.

use std::sync::{Arc, Mutex, PoisonError};

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions, UInt64Array, new_null_array};
use datafusion::arrow::datatypes::{DataType, Field, SchemaBuilder, SchemaRef};
use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::{JoinSide, JoinType};
use datafusion::error::Result as PlanResult;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit};
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::joins::utils::{ColumnIndex, build_join_schema};
use datafusion::physical_plan::limit::LimitStream;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, SpillMetrics};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan as _, ExecutionPlanProperties as _};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use alluvium_scan::memory::feed::{Feed, prepaid, rows_of};
use alluvium_scan::spill::threshold;

use super::buckets::{Bucket, groups, partition};
use super::spec::{JoinSpec, build_bytes};
use super::{BUILD_BYTES_MAX, Plan};

/// The blocks of all partitions of a join take this fraction of the query's memory.
const BLOCK_SHARE: usize = 8;
/// How often a row is partitioned at most.
const LEVELS_MAX: u64 = 4;
const POSITION: &str = "probe position";

type Batches = BoxStream<'static, PlanResult<RecordBatch>>;

pub(super) struct SpilledJoin {
    join: Plan,
    pass: Pass,
    build: Vec<Bucket>,
    /// The buckets of the partitions that have ended, if all must be joined together.
    probed: Mutex<Vec<Vec<Bucket>>>,
    metrics: ExecutionPlanMetricsSet,
}

/// Joins pairs of buckets.
#[derive(Clone)]
struct Pass {
    spec: JoinSpec,
    schema: SchemaRef,
    block_bytes: usize,
    context: Arc<TaskContext>,
    metrics: SpillMetrics,
}

impl SpilledJoin {
    pub(super) async fn new(
        join: Plan,
        spec: JoinSpec,
        build: Rows,
        context: Arc<TaskContext>,
        metrics: ExecutionPlanMetricsSet,
    ) -> PlanResult<Self> {
        let limit = match context.memory_pool().memory_limit() {
            MemoryLimit::Finite(bytes) => bytes,
            MemoryLimit::Infinite | MemoryLimit::Unknown => usize::MAX,
        };
        let partitions = join.output_partitioning().partition_count();
        let block_bytes = threshold(limit / BLOCK_SHARE / partitions).min(BUILD_BYTES_MAX / 2);
        let spills = SpillMetrics::new(&metrics, 0);
        let build = partition(build, &spec.build_keys, 0, &context, &spills).await?;
        let pass = Pass { spec, schema: join.schema(), block_bytes, context, metrics: spills };
        Ok(Self { join, pass, build, probed: Mutex::default(), metrics })
    }

    /// Returns one partition of the output, with the order and the partitioning that the join in
    /// memory promises.
    pub(super) async fn probe(&self, nth: usize) -> PlanResult<Rows> {
        let (input, context) = (self.join.children()[1], &self.pass.context);
        // A projection may have dropped the sort key, so the join's own properties do not tell.
        let is_ordered = self.join.maintains_input_order()[1]
            && input.exists(|it| Ok(it.output_ordering().is_some()))?;
        let (mut rows, mut pass) = (input.execute(nth, Arc::clone(context))?, self.pass.clone());
        if is_ordered {
            let index = input.schema().fields().len();
            pass.spec.output.push(ColumnIndex { index, side: JoinSide::Right });
            (pass.schema, rows) = (with_position(&pass.schema), numbered(rows));
        }
        let mut probe = partition(rows, &pass.spec.probe_keys, 0, context, &pass.metrics).await?;
        if pass.spec.tracks_matches(JoinSide::Left) {
            probe = self.gather(probe);
        }
        let mut rows = rows_of(Arc::clone(&pass.schema), pass.pairs(self.build.clone(), probe, 1));
        if is_ordered {
            rows = in_probe_order(rows, self.join.schema(), context)?;
        }
        let metrics = BaselineMetrics::new(&self.metrics, nth);
        Ok(Box::pin(LimitStream::new(rows, 0, self.join.fetch(), metrics)))
    }

    /// Returns the buckets of all partitions to the last one that calls it, and none to the others.
    fn gather(&self, mut own: Vec<Bucket>) -> Vec<Bucket> {
        let mut probed = self.probed.lock().unwrap_or_else(PoisonError::into_inner);
        if probed.len() + 1 < self.join.output_partitioning().partition_count() {
            probed.push(own);
            return Vec::new();
        }
        for other in probed.drain(..) {
            own.iter_mut().zip(other).for_each(|(own, other)| own.append(other));
        }
        own
    }
}

impl Pass {
    fn pairs(self, build: Vec<Bucket>, probe: Vec<Bucket>, level: u64) -> Batches {
        let total: usize = build.iter().chain(&probe).map(|it| it.bytes).sum();
        let join = move |(build, probe): (Bucket, Bucket)| {
            let has_shrunk = build.bytes + probe.bytes < total;
            let is_large = self.block_bytes < build.bytes.min(probe.bytes);
            match is_large && has_shrunk && level < threshold(LEVELS_MAX) {
                true => stream::once(self.clone().split(build, probe, level)).try_flatten().boxed(),
                false => self.clone().pair(build, probe),
            }
        };
        stream::iter(build.into_iter().zip(probe)).flat_map(join).boxed()
    }

    async fn split(self, build: Bucket, probe: Bucket, level: u64) -> PlanResult<Batches> {
        let Self { spec, context, metrics, .. } = &self;
        let build = partition(build.read(), &spec.build_keys, level, context, metrics).await?;
        let probe = partition(probe.read(), &spec.probe_keys, level, context, metrics).await?;
        Ok(self.pairs(build, probe, level + 1))
    }

    fn swapped(self) -> Self {
        Self { spec: self.spec.swapped(), ..self }
    }

    fn pair(mut self, build: Bucket, probe: Bucket) -> Batches {
        if probe.bytes < build.bytes {
            return self.swapped().pair(probe, build);
        }
        if (1..=self.block_bytes).contains(&build.bytes) {
            return Self { block_bytes: usize::MAX, ..self }.blocks(&build, probe);
        }
        if self.spec.kind == JoinType::Full {
            let mut unmatched = self.clone().swapped();
            (self.spec.kind, unmatched.spec.kind) = (JoinType::Left, JoinType::LeftAnti);
            return self
                .blocks(&build, probe.clone())
                .chain(unmatched.blocks(&probe, build))
                .boxed();
        }
        match self.spec.tracks_matches(JoinSide::Right) {
            true => self.swapped().blocks(&probe, build),
            false => self.blocks(&build, probe),
        }
    }

    fn blocks(self, build: &Bucket, probe: Bucket) -> Batches {
        let keys = self.spec.build_keys.clone();
        let blocks = groups(build.read(), self.block_bytes, move |it| build_bytes(it, &keys));
        blocks.map(move |block| self.block(block?, &probe)).try_flatten().boxed()
    }

    fn block(&self, block: Vec<RecordBatch>, probe: &Bucket) -> PlanResult<Batches> {
        // It cannot be refused: operators that have filled the pool spill in turn.
        let memory = MemoryConsumer::new("JoinBlock").register(self.context.memory_pool());
        memory.grow(block.iter().map(|it| build_bytes(it, &self.spec.build_keys)).sum());
        let (build, probe) = (Feed::batches(block[0].schema(), block), Feed::stream(probe.read()));
        let (_, found) = build_join_schema(&build.schema(), &probe.schema(), &self.spec.kind);
        let position = |wanted| found.iter().position(|it| it == wanted);
        let sources = Vec::from_iter(self.spec.output.iter().map(position));
        let schema = Arc::clone(&self.schema);
        let rows = self.spec.operator(build, probe)?.execute(0, prepaid(&self.context))?;
        let select = move |batch: PlanResult<RecordBatch>| {
            let _reserved_until_the_end = &memory;
            selected(&batch?, &sources, &schema)
        };
        Ok(rows.map(select).boxed())
    }
}

/// Returns some columns of a batch. One without a source is NULL.
fn selected(
    batch: &RecordBatch,
    sources: &[Option<usize>],
    schema: &SchemaRef,
) -> PlanResult<RecordBatch> {
    let columns = sources.iter().zip(schema.fields()).map(|(source, field)| match source {
        Some(at) => Arc::clone(batch.column(*at)),
        None => new_null_array(field.data_type(), batch.num_rows()),
    });
    let rows = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns.collect(), &rows)?)
}

fn with_position(schema: &SchemaRef) -> SchemaRef {
    let mut fields = SchemaBuilder::from(schema.as_ref());
    fields.push(Field::new(POSITION, DataType::UInt64, true));
    Arc::new(fields.finish())
}

fn numbered(rows: Rows) -> Rows {
    let (schema, mut positions) = (with_position(&rows.schema()), 0_u64..);
    let own = Arc::clone(&schema);
    let number = move |batch: PlanResult<RecordBatch>| {
        let (_, mut columns, count) = batch?.into_parts();
        columns.push(Arc::new(UInt64Array::from_iter_values(positions.by_ref().take(count))));
        Ok(RecordBatch::try_new(Arc::clone(&own), columns)?)
    };
    rows_of(schema, rows.map(number))
}

/// Sorts by the position, which follows the columns of `schema`, and drops it.
fn in_probe_order(rows: Rows, schema: SchemaRef, context: &Arc<TaskContext>) -> PlanResult<Rows> {
    let sources = Vec::from_iter((0..schema.fields().len()).map(Some));
    let key = PhysicalSortExpr::new_default(Arc::new(Column::new(POSITION, sources.len())));
    let sorted = SortExec::new([key].into(), Feed::stream(rows)).execute(0, Arc::clone(context))?;
    Ok(rows_of(Arc::clone(&schema), sorted.map(move |it| selected(&it?, &sources, &schema))))
}
