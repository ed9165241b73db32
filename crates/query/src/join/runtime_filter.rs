//! Runtime filters: the values of a key on a join's build side, for operators on its probe side.
//!
//! A filter may pass any row, and must pass those that have a match.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use datafusion::arrow::array::{ArrayRef, BooleanBufferBuilder, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::filter_record_batch;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::error::Result as PlanResult;
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::logical_expr::{Accumulator as _, Operator};
use datafusion::physical_expr::expressions::{BinaryExpr, DynamicFilterPhysicalExpr, lit};
use datafusion::physical_expr::{PhysicalExprRef, conjunction};
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricBuilder, MetricsSet};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use datafusion_functions_aggregate_common::min_max::{MaxAccumulator, MinAccumulator};
use futures::{StreamExt as _, TryStreamExt as _, future};

use alluvium_scan::memory::feed::rows_of;

use super::Plan;

/// With one hash function, at most 6% of the other keys pass.
const BITS_PER_KEY: usize = 16;
/// A larger build side gets no Bloom filter, which no memory pool accounts for.
const KEYS_MAX: usize = 1 << 20;
/// After a batch of which most rows pass, so many batches are not checked.
const PAUSE_BATCHES: usize = 7;

/// A Bloom filter. `None` passes all rows.
pub(super) type KeySet = Arc<Mutex<Option<BooleanBuffer>>>;

#[derive(Debug)]
pub(super) struct RuntimeFilter {
    pub(super) build_key: PhysicalExprRef,
    /// The predicates of the scans that prune by the range of the keys, each on one column.
    pub(super) ranges: Vec<Arc<DynamicFilterPhysicalExpr>>,
    /// `None` if no operator checks rows.
    pub(super) keys: Option<KeySet>,
}

impl RuntimeFilter {
    /// Lets all rows pass.
    pub(super) fn clear(&self) -> PlanResult<()> {
        if let Some(keys) = &self.keys {
            *keys.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
        self.ranges.iter().try_for_each(|range| range.update(lit(true)))
    }

    pub(super) fn fill(&self, build: &[RecordBatch]) -> PlanResult<()> {
        self.clear()?;
        let key =
            |batch: &RecordBatch| self.build_key.evaluate(batch)?.into_array(batch.num_rows());
        let values = build.iter().map(key).collect::<PlanResult<Vec<_>>>()?;
        let rows: usize = build.iter().map(RecordBatch::num_rows).sum();
        if let Some(keys) = self.keys.as_ref().filter(|_| rows <= KEYS_MAX) {
            let len = (rows * BITS_PER_KEY).next_power_of_two();
            let mut bits = BooleanBufferBuilder::new(len);
            bits.append_n(len, false);
            for values in &values {
                slots(values, len)?.for_each(|slot| bits.set_bit(slot, true));
            }
            *keys.lock().unwrap_or_else(PoisonError::into_inner) = Some(bits.finish());
        }
        if self.ranges.is_empty() || rows == 0 { Ok(()) } else { self.set_ranges(&values) }
    }

    fn set_ranges(&self, values: &[ArrayRef]) -> PlanResult<()> {
        let data_type = values[0].data_type();
        let (mut min, mut max) =
            (MinAccumulator::try_new(data_type)?, MaxAccumulator::try_new(data_type)?);
        for values in values.chunks(1) {
            min.update_batch(values)?;
            max.update_batch(values)?;
        }
        let bounds = [(Operator::GtEq, min.evaluate()?), (Operator::LtEq, max.evaluate()?)];
        self.ranges.iter().try_for_each(|range| {
            let column = &range.original_children()[0];
            let known = bounds.iter().filter(|(_, bound)| !bound.is_null());
            range.update(conjunction(known.map(|(operator, bound)| {
                Arc::new(BinaryExpr::new(Arc::clone(column), *operator, lit(bound.clone()))) as _
            })))
        })
    }
}

/// Returns the bit of each value in a filter whose length is a power of two.
fn slots(values: &ArrayRef, len: usize) -> PlanResult<impl Iterator<Item = usize>> {
    let mut hashes = vec![0; values.len()];
    create_hashes([values], &RandomState::default(), &mut hashes)?;
    Ok(hashes.into_iter().map(move |hash| (hash >> 32) as usize & (len - 1)))
}

/// Drops rows whose key is not on the build side of a join above it.
#[derive(Debug)]
pub(super) struct RuntimeFilterExec {
    input: Plan,
    column: usize,
    keys: KeySet,
    metrics: ExecutionPlanMetricsSet,
}

impl RuntimeFilterExec {
    pub(super) fn over(input: Plan, column: usize, keys: &KeySet) -> Plan {
        Arc::new(Self { input, column, keys: Arc::clone(keys), metrics: Default::default() })
    }
}

impl DisplayAs for RuntimeFilterExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name(), self.schema().field(self.column).name())
    }
}

impl ExecutionPlan for RuntimeFilterExec {
    fn name(&self) -> &'static str {
        "RuntimeFilterExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Self::over(children.swap_remove(0), self.column, &self.keys))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> PlanResult<Rows> {
        let rows = self.input.execute(partition, context)?;
        let keys = Arc::clone(&self.keys);
        let dropped = MetricBuilder::new(&self.metrics).counter("rows_dropped", partition);
        let (column, mut paused) = (self.column, 0);
        let filter = move |batch: PlanResult<RecordBatch>| {
            if 0 < paused {
                paused -= 1;
                return batch;
            }
            // Another node may have started this stage before the filter was filled here.
            let bits = keys.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let Some(bits) = bits else { return batch };
            let batch = batch?;
            let slots = slots(batch.column(column), bits.len())?;
            let passes = BooleanBuffer::from_iter(slots.map(|slot| bits.value(slot)));
            let misses = passes.len() - passes.count_set_bits();
            if misses < passes.len() / 4 {
                paused = PAUSE_BATCHES;
                return Ok(batch);
            }
            dropped.add(misses);
            Ok(filter_record_batch(&batch, &passes.into())?)
        };
        let rows = rows.map(filter).try_filter(|batch| future::ready(0 < batch.num_rows()));
        Ok(rows_of(self.schema(), rows))
    }
}
