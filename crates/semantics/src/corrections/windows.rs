//! Aggregates over moving window frames.
//!
//! DataFusion subtracts the rows that leave a frame. That cannot undo a NaN or a rounding error,
//! `min` and `max` get it wrong for NULL, and it is skipped when a frame is empty.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, FieldRef, Schema, TimeUnit,
};
use datafusion::common::{DFSchema, ScalarValue, internal_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction};
use datafusion::logical_expr::function::{AccumulatorArgs, PartitionEvaluatorArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, ExprSchemable as _, WindowFrame, WindowFrameBound, WindowFrameUnits,
    WindowFunctionDefinition,
};
use datafusion::physical_expr::PhysicalExpr;

use alluvium_rows::cast::plain_decimal;

use super::aggregates::{Guarded, guard_arguments};
use super::rewrite::{replace, type_of};
use super::{frames, keys};
use crate::vector::is_vector;

/// Adapts the frame of a call, and its sort key, to what DataFusion's `RANGE` can do.
pub fn adapt_frame(call: &mut WindowFunction, schema: &DFSchema) {
    use_groups(call, schema);
    refine_range_key(call, schema);
}

/// Gives a frame of peers the unit `GROUPS` where DataFusion has no `RANGE` for its sort key.
fn use_groups(call: &mut WindowFunction, schema: &DFSchema) {
    let (frame, keys) = (&mut call.params.window_frame, &call.params.order_by);
    let has_no_offset =
        |bound: &WindowFrameBound| bound.is_unbounded() || *bound == WindowFrameBound::CurrentRow;
    let has_no_range = |key: DataType| {
        key.is_binary()
            || is_vector(&key)
            || matches!(key, DataType::Time64(_) | DataType::Interval(_) | DataType::Duration(_))
    };
    let is_changed = frame.units == WindowFrameUnits::Range
        && has_no_offset(&frame.start_bound)
        && has_no_offset(&frame.end_bound)
        && keys.first().is_some_and(|key| has_no_range(type_of(&key.expr, schema)));
    if is_changed {
        let (start, end) = (frame.start_bound.clone(), frame.end_bound.clone());
        *frame = WindowFrame::new_bounds(WindowFrameUnits::Groups, start, end);
    }
}

/// Gives the sort key of a `RANGE` frame a type that holds its offsets, which DataFusion would
/// round to the type of the key.
fn refine_range_key(call: &mut WindowFunction, schema: &DFSchema) {
    let (frame, keys) = (&call.params.window_frame, call.params.order_by.as_mut_slice());
    let offset = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => {
            offset.try_as_str().flatten().map(str::to_owned)
        }
        WindowFrameBound::CurrentRow => None,
    };
    let offsets: Vec<String> =
        [&frame.start_bound, &frame.end_bound].into_iter().filter_map(offset).collect();
    let ([key], WindowFrameUnits::Range, false) = (keys, frame.units, offsets.is_empty()) else {
        return;
    };
    let places = offsets.iter().filter_map(|text| plain_decimal(text));
    let places = places.filter_map(|plain| Some(plain.split_once('.')?.1.len())).max().unwrap_or(0);
    let places = u8::try_from(places).unwrap_or(u8::MAX).min(DECIMAL128_MAX_PRECISION);
    let to = match type_of(&key.expr, schema) {
        DataType::Decimal128(_, scale) if scale < places.cast_signed() => {
            DataType::Decimal128(DECIMAL128_MAX_PRECISION, places.cast_signed())
        }
        // A bound that overflows the key's type would become unbounded, and take in the NULLs.
        integer if integer.is_integer() => {
            DataType::Decimal128(DECIMAL128_MAX_PRECISION, places.cast_signed())
        }
        DataType::Float32 => DataType::Float64,
        DataType::Date32 => DataType::Timestamp(TimeUnit::Microsecond, None),
        DataType::Timestamp(TimeUnit::Second | TimeUnit::Millisecond, zone) => {
            DataType::Timestamp(TimeUnit::Microsecond, zone)
        }
        _ => return,
    };
    replace(&mut key.expr, |key| datafusion::logical_expr::cast(key, to));
}

pub(super) fn guard(call: &mut WindowFunction, schema: &DFSchema) -> PlanResult<bool> {
    let params = &mut call.params;
    let exclusion = frames::take_exclusion(&mut params.partition_by);
    let sorted = params.order_by.iter_mut().map(|key| &mut key.expr);
    let is_changed = keys::keys(params.partition_by.iter_mut().chain(sorted), schema)?
        | super::array_order::guard_order(&mut params.order_by, schema);
    let WindowFunctionDefinition::AggregateUDF(aggregate) = &call.fun else {
        // DataFusion takes only a constant position, and reads an offset of NULL as zero.
        let skips_nulls = params.null_treatment == Some(NullTreatment::IgnoreNulls);
        let is_computed = params.args.get(1).is_some_and(|it| {
            it.any_column_refs()
                || it.as_literal().is_some_and(ScalarValue::is_null)
                || (!skips_nulls && it.nullable(schema).unwrap_or(true))
        });
        if is_computed || (exclusion.is_some() && call.fun.name().ends_with("_value")) {
            frames::evaluate_each(call, exclusion);
        }
        return Ok(is_changed || is_computed || exclusion.is_some());
    };
    let name = aggregate.name();
    guard_arguments(name, &mut params.args, params.distinct, schema)?;
    let mut types = params.args.iter().map(|arg| type_of(arg, schema));
    let is_float = types.any(|data_type| data_type.is_floating() || is_vector(&data_type));
    let cannot_slide = name == "string_agg" && !params.window_frame.start_bound.is_unbounded();
    if cannot_slide || exclusion.is_some() || may_be_empty_between_rows(&params.window_frame) {
        frames::evaluate_each(call, exclusion);
    } else if name != "count" && (name != "sum" || is_float) {
        // The states of these grow with the frame.
        let keeps_rows =
            params.distinct || ["_agg", "median", "percentile"].iter().any(|it| name.contains(it));
        call.fun = WindowFunctionDefinition::AggregateUDF(Guarded::around(aggregate, !keeps_rows));
    } else if !params.window_frame.start_bound.is_unbounded() {
        // DataFusion would take the results for ascending, and drop a sort by them.
        call.fun = WindowFunctionDefinition::AggregateUDF(Guarded::around(aggregate, false));
    }
    Ok(true)
}

/// Returns whether a frame is a range of values that excludes the current row.
fn may_be_empty_between_rows(frame: &WindowFrame) -> bool {
    use WindowFrameBound::{Following, Preceding};
    frame.units == WindowFrameUnits::Range
        && !frame.start_bound.is_unbounded()
        && matches!(
            (&frame.start_bound, &frame.end_bound),
            (Preceding(_), Preceding(_)) | (Following(_), Following(_))
        )
        && !frame.end_bound.is_unbounded()
}

/// One call of an aggregate, with what it takes to make further accumulators.
#[derive(Debug)]
pub(super) struct AggregateCall {
    aggregate: Arc<AggregateUDF>,
    result: FieldRef,
    schema: Schema,
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    fields: Vec<FieldRef>,
    is_distinct: bool,
}

impl AggregateCall {
    /// Takes the first `count` arguments of a window function.
    pub(super) fn new(
        aggregate: &Arc<AggregateUDF>,
        args: &PartitionEvaluatorArgs<'_>,
        count: usize,
        is_distinct: bool,
    ) -> PlanResult<Self> {
        let fields = args.input_fields()[..count].to_vec();
        Ok(Self {
            aggregate: Guarded::around(aggregate, false),
            result: aggregate.return_field(&fields)?,
            schema: Schema::empty(),
            exprs: args.input_exprs()[..count].to_vec(),
            fields,
            is_distinct,
        })
    }

    pub(super) fn accumulator(&self) -> PlanResult<Box<dyn Accumulator>> {
        self.aggregate.accumulator(AccumulatorArgs {
            return_field: Arc::clone(&self.result),
            schema: &self.schema,
            ignore_nulls: false,
            order_bys: &[],
            is_reversed: false,
            name: self.result.name(),
            is_distinct: self.is_distinct,
            exprs: &self.exprs,
            expr_fields: &self.fields,
        })
    }
}

/// A frame as a queue of two stacks, so that each row is aggregated a constant number of times.
#[derive(Debug)]
pub(super) struct Sliding {
    call: AggregateCall,
    /// For each older row, oldest last, the state of the older rows from that one on.
    older: Vec<Vec<ArrayRef>>,
    newer_rows: Vec<Vec<ArrayRef>>,
    newer: Box<dyn Accumulator>,
}

impl Sliding {
    pub(super) fn new(
        aggregate: Arc<AggregateUDF>,
        args: &AccumulatorArgs<'_>,
    ) -> PlanResult<Self> {
        let call = AggregateCall {
            aggregate,
            result: Arc::clone(&args.return_field),
            schema: args.schema.clone(),
            exprs: args.exprs.to_vec(),
            fields: args.expr_fields.to_vec(),
            is_distinct: args.is_distinct,
        };
        Ok(Self { newer: call.accumulator()?, call, older: Vec::new(), newer_rows: Vec::new() })
    }

    fn age_rows(&mut self) -> PlanResult<()> {
        let mut suffix = self.call.accumulator()?;
        for batch in std::mem::take(&mut self.newer_rows).iter().rev() {
            for row in (0..batch[0].len()).rev() {
                suffix
                    .update_batch(&batch.iter().map(|it| it.slice(row, 1)).collect::<Vec<_>>())?;
                self.older.push(state_of(suffix.as_mut())?);
            }
        }
        self.newer = self.call.accumulator()?;
        Ok(())
    }
}

fn state_of(accumulator: &mut dyn Accumulator) -> PlanResult<Vec<ArrayRef>> {
    accumulator.state()?.iter().map(ScalarValue::to_array).collect()
}

impl Accumulator for Sliding {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        self.newer_rows.push(values.to_vec());
        self.newer.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        for _ in 0..values[0].len() {
            if self.older.is_empty() {
                self.age_rows()?;
            }
            self.older.pop();
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        let Some(older) = self.older.last() else { return self.newer.evaluate() };
        let mut frame = self.call.accumulator()?;
        frame.merge_batch(older)?;
        frame.merge_batch(&state_of(self.newer.as_mut())?)?;
        frame.evaluate()
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        internal_err!("a window frame has no partial state")
    }

    fn merge_batch(&mut self, _states: &[ArrayRef]) -> PlanResult<()> {
        internal_err!("a window frame has no partial state")
    }

    fn size(&self) -> usize {
        size_of_val(self) + (self.older.len() + self.newer_rows.len()) * self.newer.size()
    }
}
