//! An estimate of the memory that the results of a window function take.
//!
//! `max(text) OVER ()` copies one value for each row, and `array_agg(id) OVER ()` all of them. The
//! rows are counted before the window gets them.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::partition;
use datafusion::common::ScalarValue;
use datafusion::common::utils::get_row_at_idx;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{WindowFrame, WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::window::{
    PlainAggregateWindowExpr, SlidingAggregateWindowExpr, StandardWindowExpr,
};
use datafusion::physical_plan::{PhysicalExpr, WindowExpr};

use super::{SHORT_BYTES, longest, may_be_long};

/// Aggregates whose result is one of their values.
const PICKING: [&str; 5] = ["min", "max", "first_value", "last_value", "nth_value"];

/// The results of one function of a window, whose rows come partition by partition.
#[derive(Debug, Clone)]
pub(crate) struct Results {
    function: Arc<dyn WindowExpr>,
    /// How many values one result is made of, at most.
    values_max: usize,
    /// Whether nothing is handed on before all rows have come.
    are_kept: bool,
    partition: Run,
    /// Rows that wait for each other.
    peers: Run,
    /// The longest value of the partition.
    value_bytes: usize,
    /// Results of the partition, and of those before.
    open_bytes: usize,
    ended_bytes: usize,
}

/// The last rows that came, as far back as they are equal.
#[derive(Debug, Clone, Default)]
struct Run {
    key: Vec<ScalarValue>,
    rows: usize,
}

impl Results {
    /// Returns nothing for a function that repeats nothing long.
    pub(crate) fn of(function: &Arc<dyn WindowExpr>, are_kept: bool) -> PlanResult<Option<Self>> {
        if !may_be_long(function.field()?.data_type()) {
            return Ok(None);
        }
        let any = function.as_any();
        if let Some(standard) = any.downcast_ref::<StandardWindowExpr>()
            && !standard.get_standard_func_expr().create_evaluator()?.uses_window_frame()
        {
            // `lag` and `lead` give each value to one row.
            return Ok(None);
        }
        let plain = any.downcast_ref().map(PlainAggregateWindowExpr::get_aggregate_expr);
        let sliding = any.downcast_ref().map(SlidingAggregateWindowExpr::get_aggregate_expr);
        let picks = plain.or(sliding).is_none_or(|it| PICKING.contains(&it.fun().name()));
        Ok(Some(Self {
            function: Arc::clone(function),
            values_max: if picks { 1 } else { rows_in(function.get_window_frame()) },
            are_kept,
            partition: Run::default(),
            peers: Run::default(),
            value_bytes: 0,
            open_bytes: 0,
            ended_bytes: 0,
        }))
    }

    /// Returns the bytes of the results that may be there at once when these rows have come.
    pub(crate) fn bytes_with(&mut self, rows: &RecordBatch) -> PlanResult<usize> {
        let frame = self.function.get_window_frame();
        let mut at_once = usize::MAX;
        if !self.are_kept {
            self.ended_bytes = 0;
            if frame.units == WindowFrameUnits::Rows {
                at_once = rows.num_rows().saturating_add(reach(&frame.end_bound));
            } else if !matches!(frame.end_bound, WindowFrameBound::Following(_)) {
                at_once = self.peers.rows + rows.num_rows();
                let order = self.function.order_by().iter().map(|by| Arc::clone(&by.expr));
                self.peers.go_on(&order.collect::<Vec<_>>(), rows)?;
            }
        }
        let values = self.function.evaluate_args(rows)?;
        for (part, count) in self.partition.go_on(self.function.partition_by(), rows)? {
            if count == part.len() {
                self.ended_bytes = self.ended_bytes.saturating_add(self.open_bytes);
                self.value_bytes = 0;
            }
            let each = values.iter().map(|all| longest(&all.slice(part.start, part.len())));
            self.value_bytes = self.value_bytes.max(each.sum()).max(size_of::<i32>());
            let one = self.value_bytes.saturating_mul(count.min(self.values_max));
            self.open_bytes = one.saturating_sub(SHORT_BYTES).saturating_mul(count.min(at_once));
        }
        Ok(self.ended_bytes.saturating_add(self.open_bytes))
    }
}

impl Run {
    /// Returns the runs of equal rows in a batch, each with the number of its rows, those of earlier batches included.
    fn go_on(
        &mut self,
        by: &[Arc<dyn PhysicalExpr>],
        rows: &RecordBatch,
    ) -> PlanResult<Vec<(Range<usize>, usize)>> {
        let Some(last) = rows.num_rows().checked_sub(1) else { return Ok(Vec::new()) };
        let keys = by.iter().map(|key| key.evaluate(rows)?.into_array(rows.num_rows()));
        let keys = keys.collect::<PlanResult<Vec<_>>>()?;
        let parts = match keys.is_empty() {
            true => std::iter::once(0..rows.num_rows()).collect(),
            false => partition(&keys)?.ranges(),
        };
        let mut runs: Vec<_> = parts.into_iter().map(|part| (part.clone(), part.len())).collect();
        if get_row_at_idx(&keys, 0)? == self.key {
            runs[0].1 += self.rows;
        }
        *self = Self { key: get_row_at_idx(&keys, last)?, rows: runs[runs.len() - 1].1 };
        Ok(runs)
    }
}

/// Returns how many rows a frame has at most.
fn rows_in(frame: &WindowFrame) -> usize {
    match frame.units == WindowFrameUnits::Rows {
        true => reach(&frame.start_bound).saturating_add(reach(&frame.end_bound)).saturating_add(1),
        false => usize::MAX,
    }
}

/// Returns how many rows away an end of a frame is.
fn reach(bound: &WindowFrameBound) -> usize {
    let (WindowFrameBound::Preceding(rows) | WindowFrameBound::Following(rows)) = bound else {
        return 0;
    };
    let ScalarValue::UInt64(Some(rows)) = rows else { return usize::MAX };
    usize::try_from(*rows).unwrap_or(usize::MAX)
}
