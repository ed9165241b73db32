//! Aggregates whose DataFusion accumulators give wrong results in some plans.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _};
use datafusion::arrow::datatypes::{
    ArrowNativeTypeOp as _, ArrowPrimitiveType, DataType, FieldRef, Float32Type, Float64Type,
    IntervalMonthDayNano, IntervalMonthDayNanoType,
};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Expr, GroupsAccumulator, Signature,
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::prim_op::PrimitiveGroupsAccumulator;

use super::keys;
use super::keys::INTERVAL;
use super::rewrite::type_of;
use super::windows::Sliding;

pub(super) fn guard(call: &mut AggregateFunction, schema: &DFSchema) -> PlanResult<bool> {
    let params = &mut call.params;
    let mut is_changed =
        guard_arguments(call.func.name(), &mut params.args, params.distinct, schema)?;
    // WITHIN GROUP repeats its argument as the sort key.
    if !call.func.supports_within_group_clause() {
        is_changed |= keys::keys(params.order_by.iter_mut().map(|key| &mut key.expr), schema)?;
        if !params.distinct {
            is_changed |= super::array_order::guard_order(&mut params.order_by, schema);
        }
    }
    // PostgreSQL sorts to find duplicates, and queries rely on that order. DataFusion can sort only by
    // the argument itself, which an interval's key is not.
    if let ("array_agg" | "string_agg", true, [value, ..], []) =
        (call.func.name(), params.distinct, &params.args[..], &params.order_by[..])
        && let data_type = type_of(value, schema)
        && !(data_type.is_nested() || data_type == INTERVAL)
        && value.any_column_refs()
        && !value.is_volatile()
    {
        params.order_by.push(value.clone().sort(true, false));
    }
    let is_wrapped = match call.func.name() {
        _ if call.func.inner().is::<Guarded>() => false,
        "array_agg" | "string_agg" => !params.order_by.is_empty(),
        "regr_r2" | "stddev_pop" | "var_pop" => !params.distinct,
        "min" | "max" => params.args.iter().any(|arg| keys::needs_key(&type_of(arg, schema))),
        _ => false,
    };
    if is_wrapped {
        call.func = Guarded::around(&call.func, false);
    }
    Ok(is_changed || is_wrapped)
}

/// Has an aggregate that compares its arguments compare their keys.
pub(super) fn guard_arguments(
    name: &str,
    args: &mut [Expr],
    is_distinct: bool,
    schema: &DFSchema,
) -> PlanResult<bool> {
    match (name, args) {
        // DataFusion cannot compare such elements, and keeps the first value.
        ("min" | "max", [value]) if matches!(type_of(value, schema), DataType::List(of) if of.data_type().is_nested()) => {
            Err(super::unsupported("min or max of nested arrays; use ORDER BY with LIMIT 1"))
        }
        ("count", args) if is_distinct => keys::keys(args, schema),
        (_, [value, ..]) if is_distinct || matches!(name, "min" | "max") => {
            keys::normalize(value, schema)
        }
        _ => Ok(false),
    }
}

/// An aggregate that is never reversed, and never told that its input is sorted.
///
/// DataFusion reverses an aggregate to share a sort with another, and then emits some of them
/// backwards. `min` and `max` also get accumulators that order NaN and intervals.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Guarded {
    inner: Arc<AggregateUDF>,
    /// Whether a moving window frame is computed by merging states, not by retracting rows.
    merges_frames: bool,
}

impl Guarded {
    pub(super) fn around(inner: &Arc<AggregateUDF>, merges_frames: bool) -> Arc<AggregateUDF> {
        Arc::new(Self { inner: Arc::clone(inner), merges_frames }.into())
    }

    fn is_of_population(&self) -> bool {
        matches!(self.inner.name(), "stddev_pop" | "var_pop")
    }

    /// Returns how a better value compares to the best so far, for `min` and `max`.
    fn better(&self) -> Option<Ordering> {
        match self.inner.name() {
            "min" => Some(Ordering::Less),
            "max" => Some(Ordering::Greater),
            _ => None,
        }
    }
}

impl AggregateUDFImpl for Guarded {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        self.inner.return_type(types)
    }

    fn return_field(&self, fields: &[FieldRef]) -> PlanResult<FieldRef> {
        self.inner.return_field(fields)
    }

    fn is_nullable(&self) -> bool {
        self.inner.is_nullable()
    }

    fn default_value(&self, data_type: &DataType) -> PlanResult<ScalarValue> {
        self.inner.default_value(data_type)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> PlanResult<Vec<FieldRef>> {
        self.inner.state_fields(args)
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        match self.better() {
            Some(_) => AggregateOrderSensitivity::Insensitive,
            None if self.is_of_population() => self.inner.order_sensitivity(),
            None => AggregateOrderSensitivity::Beneficial,
        }
    }

    fn with_beneficial_ordering(
        self: Arc<Self>,
        _is_sorted: bool,
    ) -> PlanResult<Option<Arc<dyn AggregateUDFImpl>>> {
        Ok(Some(self))
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> PlanResult<Box<dyn Accumulator>> {
        match self.better().filter(|_| *args.return_type() == INTERVAL) {
            Some(better) => Ok(Box::new(BestInterval { better, best: None })),
            None if self.name() == "regr_r2" => {
                Ok(Box::new(Determination(self.inner.accumulator(args)?)))
            }
            None if self.is_of_population() && !args.is_distinct => {
                Ok(Box::new(Population(self.inner.accumulator(args)?)))
            }
            None => self.inner.accumulator(args),
        }
    }

    fn create_sliding_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn Accumulator>> {
        match self.merges_frames {
            true => Ok(Box::new(Sliding::new(Self::around(&self.inner, false), &args)?)),
            false => self.inner.create_sliding_accumulator(args),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        if self.is_of_population() {
            return self.inner.groups_accumulator_supported(args);
        }
        self.better().is_some()
            && matches!(args.return_type(), DataType::Float32 | DataType::Float64)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn GroupsAccumulator>> {
        Ok(match (args.return_type(), self.better() == Some(Ordering::Less)) {
            _ if self.is_of_population() => self.inner.create_groups_accumulator(args)?,
            (DataType::Float32, true) => best_floats::<Float32Type>(Ordering::Less, f32::NAN),
            (DataType::Float32, false) => {
                best_floats::<Float32Type>(Ordering::Greater, f32::NEG_INFINITY)
            }
            (_, true) => best_floats::<Float64Type>(Ordering::Less, f64::NAN),
            (_, false) => best_floats::<Float64Type>(Ordering::Greater, f64::NEG_INFINITY),
        })
    }
}

fn best_floats<T: ArrowPrimitiveType + Send>(
    better: Ordering,
    worst: T::Native,
) -> Box<dyn GroupsAccumulator> {
    let keep_best = move |best: &mut T::Native, value: T::Native| {
        if value.compare(*best) == better {
            *best = value;
        }
    };
    let groups = PrimitiveGroupsAccumulator::<T, _>::new(&T::DATA_TYPE, keep_best);
    Box::new(groups.with_starting_value(worst))
}

#[derive(Debug)]
struct BestInterval {
    better: Ordering,
    best: Option<IntervalMonthDayNano>,
}

impl Accumulator for BestInterval {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        for value in values[0].as_primitive::<IntervalMonthDayNanoType>().iter().flatten() {
            let is_better = |best| keys::length(value).cmp(&keys::length(best)) == self.better;
            if self.best.is_none_or(is_better) {
                self.best = Some(value);
            }
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        self.update_batch(states)
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        Ok(ScalarValue::IntervalMonthDayNano(self.best))
    }

    fn size(&self) -> usize {
        size_of_val(self)
    }
}

/// The variance or deviation of a population. DataFusion's is zero for one value, even for NaN.
#[derive(Debug)]
struct Population(Box<dyn Accumulator>);

impl Accumulator for Population {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        self.0.update_batch(values)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        self.0.merge_batch(states)
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        self.0.state()
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        match self.0.state()?.last() {
            Some(ScalarValue::Float64(Some(squares))) if squares.is_nan() => Ok(f64::NAN.into()),
            _ => self.0.evaluate(),
        }
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}

/// `regr_r2`. DataFusion's is NULL for a constant, which a horizontal line fits perfectly.
#[derive(Debug)]
struct Determination(Box<dyn Accumulator>);

impl Accumulator for Determination {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        self.0.update_batch(values)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        self.0.merge_batch(states)
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        self.0.state()
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        use ScalarValue::Float64;
        // The count and the two means precede the sums of squares.
        match self.0.state()?[..] {
            [_, _, _, Float64(Some(x)), Float64(Some(0.0)), _] if x != 0.0 => Ok(1.0.into()),
            _ => self.0.evaluate(),
        }
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}
