//! Long values that joins copy for every match, without reserving memory.
//!
//! Their length is unknown until they are read. So they are measured as they enter such an
//! operator, and a query that meets long ones is retried with smaller batches: a batch of copies of
//! each input's longest row must fit the query's memory. Splitting the output would not do, nor
//! would copies that share their bytes: a join evaluates its condition on whole batches, and the
//! operators above it gather whole batches again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use datafusion::arrow::array::{Array, AsArray as _, RecordBatch};
use datafusion::arrow::datatypes::DataType;
use datafusion::error::{DataFusionError, Result as PlanResult};

use super::batch_split::copies_bytes_max;
use super::output_size::{extent, values_in};

pub mod windows;

/// Bytes of a row that count as little as its numbers do: most questions never begin again.
const SHORT_BYTES: usize = 256;
/// How many times as long rows may become before a question begins once more. So it begins six times at most.
const GROWTH: usize = 8;

/// What the operators of one run of a plan may repeat.
#[derive(Debug)]
pub struct LongValues {
    /// Rows of a batch.
    pub rows_max: usize,
    pub memory_bytes: usize,
    /// The sum of the longest row of each input.
    row_bytes: AtomicUsize,
    /// Whether it is too late to begin again.
    has_returned_rows: AtomicBool,
}

impl LongValues {
    pub fn new(rows_max: usize, memory_bytes: usize) -> Arc<Self> {
        let (row_bytes, has_returned_rows) = (AtomicUsize::new(0), AtomicBool::new(false));
        Arc::new(Self { rows_max, memory_bytes, row_bytes, has_returned_rows })
    }

    /// Takes note that the longest row of an input has grown, or refuses that.
    pub fn grow(&self, bytes: usize) -> PlanResult<()> {
        // In this order, and in the other one below: whoever is refused for smaller batches gets them.
        let row_bytes = self.row_bytes.fetch_add(bytes, Ordering::SeqCst) + bytes;
        let begins_again = !self.has_returned_rows.load(Ordering::SeqCst) && self.fewer().is_some();
        if begins_again || self.memory_bytes < row_bytes.saturating_mul(self.rows_max) {
            let reason =
                "a join, subquery or unnest would copy long values for every row".to_owned();
            return Err(DataFusionError::ResourcesExhausted(reason));
        }
        Ok(())
    }

    /// Lets the answer begin, unless the question is to begin again: returns the rows of a batch for that.
    pub fn before_first_batch(&self) -> Option<usize> {
        self.has_returned_rows.store(true, Ordering::SeqCst);
        self.fewer()
    }

    fn fewer(&self) -> Option<usize> {
        let row_bytes = self.row_bytes.load(Ordering::SeqCst);
        let fitting = copies_bytes_max(self.memory_bytes).checked_div(row_bytes)?;
        (fitting.max(1) < self.rows_max).then(|| (fitting / GROWTH).max(1))
    }
}

/// Says whether a value of a type can be longer than a number.
pub fn may_be_long(data_type: &DataType) -> bool {
    !data_type.is_primitive() && !matches!(data_type, DataType::Boolean | DataType::Null)
}

/// Returns by how much some columns of a row are longer than short ones, at most.
pub(crate) fn longest_row(rows: &RecordBatch, columns: &[usize]) -> usize {
    let bytes: usize = columns.iter().map(|at| longest(rows.column(*at))).sum();
    bytes.saturating_sub(SHORT_BYTES)
}

/// Returns the bytes of the longest value.
fn longest(values: &dyn Array) -> usize {
    let found = if let Some(texts) = values.as_string_opt::<i32>() {
        texts.offsets().lengths().max()
    } else if let Some(bytes) = values.as_binary_opt::<i32>() {
        bytes.offsets().lengths().max()
    } else if let Some(structs) = values.as_struct_opt() {
        Some(structs.columns().iter().map(|column| longest(column)).sum())
    } else if let Some(coded) = values.as_any_dictionary_opt() {
        Some(longest(coded.values()))
    } else if may_be_long(values.data_type()) {
        let bytes = |at| {
            let one = values.slice(at, 1);
            // An empty text in a list takes its offset.
            usize::try_from(extent(&one)).expect("it is in memory") + 4 * values_in(&one)
        };
        (0..values.len()).map(bytes).max()
    } else {
        Some(values.data_type().primitive_width().unwrap_or(1))
    };
    found.unwrap_or(0)
}
