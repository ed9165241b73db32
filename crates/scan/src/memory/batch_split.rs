//! Splits the batches that enter operators which copy or keep more than they reserve.
//!
//! DataFusion copies a constant for each row of a batch, and the other columns for each element of
//! an unnested list. An unbounded window keeps all rows, and a join copies each row for every match
//! (see `long_values`). Splitting keeps the rows and their order.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::error::ArrowError;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec,
};
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, PlanProperties,
    with_new_children_if_necessary,
};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use alluvium_rows::slice_bytes;

use super::budget::fits_all;
use super::long_values::windows::Results;
use super::long_values::{LongValues, longest_row, may_be_long};
use super::output_size::to_unnest;
use super::window_chunks::ChunkedWindowExec;

/// Rows of a batch between operators.
pub const BATCH_ROWS: usize = 8_192;
/// Batches are smaller below 16 MiB.
const MEMORY_PER_BATCH_ROW: usize = 2_048;
/// The part of a query's memory that copies for one batch take.
const COPIES_SHARE: usize = 16;
/// A window has its rows and results as they came, and then as one batch.
const COPIES_OF_WINDOW: usize = 2;
/// Chunks of windows may exceed a query's memory by this fraction of it. A sort above them takes
/// what the previous chunk has freed, and spills only when it gets more rows.
const OVERDRAFT_SHARE: usize = 4;

/// Returns rows in batches that have memory of their own.
///
/// All columns of an entry of the log lie in one piece of memory, which operators count for each batch that has a part of it: a join of
/// 16 MB would need 500.
pub fn cut(rows: &RecordBatch, rows_max: usize) -> Result<Vec<RecordBatch>, ArrowError> {
    let starts = (0..rows.num_rows()).step_by(rows_max);
    let part = |start: usize| {
        let part = rows.slice(start, rows_max.min(rows.num_rows() - start));
        // Two batches are copied into one, where one alone would be handed on as it is.
        concat_batches(part.schema_ref(), [&part, &part.slice(0, 0)])
    };
    starts.map(part).collect()
}

/// Returns the rows of a batch for a memory limit. A merge of spill files needs several batches.
pub fn batch_rows(memory_bytes: usize) -> usize {
    (memory_bytes / MEMORY_PER_BATCH_ROW).clamp(BATCH_ROWS / 64, BATCH_ROWS)
}

/// A query's memory for each partition. With less, the partitions hold what their merge needs, and the
/// query fails where fewer would have spilled.
pub const PARTITION_BYTES: usize = 64 * 1024 * 1024;

/// Returns what copies for one batch may take.
pub fn copies_bytes_max(memory_bytes: usize) -> usize {
    memory_bytes / COPIES_SHARE
}

/// Returns a plan in which no operator copies or keeps more than the query's memory holds.
pub fn split_batches(
    plan: Arc<dyn ExecutionPlan>,
    repeats: &Arc<LongValues>,
) -> PlanResult<Arc<dyn ExecutionPlan>> {
    let is_few = repeats.rows_max < BATCH_ROWS;
    let done = plan.transform_up(|node| {
        // These make batches of any size, a join for the rows that it has kept until the end.
        let is_wide = node.downcast_ref::<WindowAggExec>().is_some()
            || node.downcast_ref::<BoundedWindowAggExec>().is_some()
            || node.downcast_ref::<UnnestExec>().is_some()
            || node.downcast_ref::<HashJoinExec>().is_some_and(|it| !it.maintains_input_order()[1])
            || (is_few && node.children().is_empty());
        let mut inputs = Vec::new();
        for (nth, input) in node.children().into_iter().enumerate() {
            let portions = repeated(&node, nth, repeats).into_iter();
            let portions = portions.chain(below(&node, repeats.memory_bytes)?);
            inputs.push(portions.fold(Arc::clone(input), PortionsExec::of));
        }
        let mut node = with_new_children_if_necessary(node, inputs)?;
        if let Some(window) = node.downcast_ref::<WindowAggExec>()
            && let keys @ [_, ..] = window.window_expr()[0].partition_by()
        {
            node = ChunkedWindowExec::of(Arc::clone(&node), keys.to_vec());
        }
        Ok(Transformed::yes(match is_wide {
            true => PortionsExec::of(node, Split::Rows(repeats.rows_max)),
            false => node,
        }))
    });
    Ok(done?.data)
}

/// Returns how an input of an operator is measured, if that repeats its rows and may meet long values.
fn repeated(node: &Arc<dyn ExecutionPlan>, nth: usize, repeats: &Arc<LongValues>) -> Option<Split> {
    let lists = lists_of(node);
    let is_join = node.downcast_ref::<HashJoinExec>().is_some()
        || node.downcast_ref::<NestedLoopJoinExec>().is_some()
        || node.downcast_ref::<CrossJoinExec>().is_some()
        || node.downcast_ref::<SortMergeJoinExec>().is_some();
    // The value of a subquery is a constant to the first input.
    let is_value = 0 < nth && node.downcast_ref::<ScalarSubqueryExec>().is_some();
    if !is_join && !is_value && lists.is_empty() {
        return None;
    }
    let long = |input: &Arc<dyn ExecutionPlan>| -> Vec<usize> {
        let schema = input.schema();
        let is_long =
            |at: &usize| !lists.contains(at) && may_be_long(schema.field(*at).data_type());
        (0..schema.fields().len()).filter(is_long).collect()
    };
    let inputs = node.children();
    // A cross join copies a row of the one for a whole batch of the other, which is cut here.
    let has_long = inputs.iter().any(|input| !long(input).is_empty());
    let parts = |plan: &Arc<dyn ExecutionPlan>| plan.output_partitioning().partition_count().max(1);
    let readers = parts(node).div_ceil(parts(inputs[nth]));
    let (columns, repeats) = (long(inputs[nth]), Arc::clone(repeats));
    let longest = (0..parts(inputs[nth])).map(|_| AtomicUsize::new(0)).collect();
    has_long.then_some(Split::Repeated { columns, readers, longest, repeats })
}

/// Returns the columns whose lists an operator makes rows of.
fn lists_of(node: &Arc<dyn ExecutionPlan>) -> Vec<usize> {
    let lists = node.downcast_ref::<UnnestExec>().map_or(&[][..], UnnestExec::list_column_indices);
    lists.iter().map(|list| list.index_in_input_schema).collect()
}

/// Returns how an operator gets its rows, if not as they come.
fn below(node: &Arc<dyn ExecutionPlan>, memory_bytes: usize) -> PlanResult<Option<Split>> {
    let whole = node.downcast_ref::<WindowAggExec>().map(WindowAggExec::window_expr);
    let bounded = node.downcast_ref::<BoundedWindowAggExec>();
    if let Some(functions) = whole.or(bounded.map(BoundedWindowAggExec::window_expr)) {
        let are_kept = whole.is_some();
        let results = functions.iter().filter_map(|it| Results::of(it, are_kept).transpose());
        let results: Vec<Results> = results.collect::<PlanResult<_>>()?;
        let counts = are_kept || !results.is_empty();
        let is_chunked = are_kept && !functions[0].partition_by().is_empty();
        let overdraft = if is_chunked { memory_bytes / OVERDRAFT_SHARE } else { 0 };
        return Ok(counts.then_some(Split::Window { are_kept, results, overdraft }));
    }
    let (lists, bytes_max) = (lists_of(node), copies_bytes_max(memory_bytes));
    Ok((!lists.is_empty()).then_some(Split::Unnested { lists, bytes_max }))
}

/// How rows are handed on.
#[derive(Debug, Clone)]
enum Split {
    /// At most so many at once.
    Rows(usize),
    /// So few at once that the copies of what stands beside their lists take so many bytes.
    Unnested { lists: Vec<usize>, bytes_max: usize },
    /// At most a batch at once, and measured: so many parts of the plan repeat these columns. The longest row of each part
    /// counts once, however often a recursion runs it.
    Repeated {
        columns: Vec<usize>,
        readers: usize,
        longest: Arc<[AtomicUsize]>,
        repeats: Arc<LongValues>,
    },
    /// As they come. What a window makes of them counts as memory of the query, and so do they if they are kept.
    Window { are_kept: bool, results: Vec<Results>, overdraft: usize },
}

/// Hands on the rows of an operator.
#[derive(Debug)]
struct PortionsExec {
    input: Arc<dyn ExecutionPlan>,
    portion: Split,
}

impl PortionsExec {
    fn of(input: Arc<dyn ExecutionPlan>, portion: Split) -> Arc<dyn ExecutionPlan> {
        Arc::new(Self { input, portion })
    }
}

impl DisplayAs for PortionsExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.portion {
            Split::Rows(rows_max) => write!(f, "PortionsExec: rows={rows_max}"),
            Split::Unnested { bytes_max, .. } => write!(f, "PortionsExec: bytes={bytes_max}"),
            Split::Repeated { .. } => write!(f, "PortionsExec: repeated"),
            Split::Window { .. } => write!(f, "PortionsExec: kept"),
        }
    }
}

impl ExecutionPlan for PortionsExec {
    fn name(&self) -> &'static str {
        "PortionsExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let input = children.pop().expect("an operator with one child gets one");
        Ok(Self::of(input, self.portion.clone()))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> PlanResult<SendableRecordBatchStream> {
        let rows = self.input.execute(partition, Arc::clone(&context))?;
        let schema = rows.schema();
        let batches = match self.portion.clone() {
            Split::Rows(rows_max) => in_parts(rows, move |batch| {
                let is_small = batch.num_rows() <= rows_max;
                Ok(if is_small { vec![batch] } else { cut(&batch, rows_max)? })
            }),
            Split::Unnested { lists, bytes_max } => {
                in_parts(rows, move |batch| to_unnest(&batch, &lists, bytes_max))
            }
            Split::Repeated { columns, readers, longest, repeats } => {
                in_parts(rows, move |batch| {
                    let bytes = longest_row(&batch, &columns);
                    let more = bytes
                        .saturating_sub(longest[partition].fetch_max(bytes, Ordering::Relaxed));
                    if 0 < more {
                        repeats.grow(more * readers)?;
                    }
                    // Small batches are often parts of a large one, all of which a join would count for each.
                    let is_whole = repeats.rows_max == BATCH_ROWS && batch.num_rows() <= BATCH_ROWS;
                    Ok(if is_whole { vec![batch] } else { cut(&batch, repeats.rows_max)? })
                })
            }
            Split::Window { are_kept, mut results, overdraft } => {
                // Given back when the operator above lets go of its input, at its end.
                let held = MemoryConsumer::new("WindowInput").register(context.memory_pool());
                let mut kept = 0;
                in_parts(rows, move |batch| {
                    kept += if are_kept { slice_bytes(&batch) } else { 0 };
                    let mut bytes = usize::try_from(kept).unwrap_or(usize::MAX);
                    for results in &mut results {
                        bytes = bytes.saturating_add(results.bytes_with(&batch)?);
                    }
                    // The pool adds to what it is asked for.
                    let bytes = bytes.saturating_mul(COPIES_OF_WINDOW).min(usize::MAX / 2);
                    if let Err(refusal) = held.try_resize(bytes) {
                        let more = bytes - held.size();
                        let total = context.memory_pool().reserved() + more;
                        if overdraft < bytes.max(total / (OVERDRAFT_SHARE + 1)) || !fits_all(more) {
                            return Err(refusal);
                        }
                        held.resize(bytes);
                    }
                    Ok(vec![batch])
                })
            }
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
    }
}

/// Hands on each batch in parts.
fn in_parts(
    rows: SendableRecordBatchStream,
    mut parts: impl FnMut(RecordBatch) -> PlanResult<Vec<RecordBatch>> + Send + 'static,
) -> BoxStream<'static, PlanResult<RecordBatch>> {
    let parts = move |batch: PlanResult<RecordBatch>| {
        let parts = batch.and_then(&mut parts)?;
        let parts = stream::iter(parts.into_iter().map(Ok::<_, DataFusionError>));
        Ok::<_, DataFusionError>(parts)
    };
    rows.map(parts).try_flatten().boxed()
}
