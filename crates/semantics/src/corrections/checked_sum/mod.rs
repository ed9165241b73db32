//! `sum` of integers and decimals that is exact or fails. DataFusion's wraps around.
//!
//! Partial sums have 128 bits, so an integer sum that fits its type never fails on the way.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, ArrowNumericType, AsArray as _, BooleanArray, PrimitiveArray,
};
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, Field, FieldRef, Int64Type, UInt64Type,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::ScalarValue;
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::functions_aggregate::sum::Sum;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF,
    SetMonotonicity, Signature,
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::accumulate::NullState;
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::nulls::{
    filtered_null_mask, set_nulls,
};

mod average;

pub use average::checked_averages;

/// Returns the function that takes the place of DataFusion's.
pub fn checked_sum() -> AggregateUDF {
    AggregateUDF::from(CheckedSum { any: Sum::new() })
}

/// `sum`, with the types and rules of DataFusion's.
#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedSum {
    any: Sum,
}

impl AggregateUDFImpl for CheckedSum {
    fn name(&self) -> &'static str {
        "sum"
    }

    fn signature(&self) -> &Signature {
        self.any.signature()
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        self.any.return_type(types)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> PlanResult<Vec<FieldRef>> {
        if args.is_distinct || !is_counted(args.return_type()) {
            return self.any.state_fields(args);
        }
        let name = format_state_name(args.name, "sum");
        Ok(vec![Arc::new(Field::new(name, of_parts(args.return_type()), true))])
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other types do not wrap around")]
    fn accumulator(&self, args: AccumulatorArgs<'_>) -> PlanResult<Box<dyn Accumulator>> {
        match args.return_field.data_type() {
            DataType::Int64 => Ok(one_sum::<Int64Type>(&args)),
            DataType::UInt64 => Ok(one_sum::<UInt64Type>(&args)),
            DataType::Decimal128(..) => Ok(one_sum::<Decimal128Type>(&args)),
            _ => self.any.accumulator(args),
        }
    }

    fn create_sliding_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn Accumulator>> {
        match is_counted(args.return_field.data_type()) {
            true => self.accumulator(args),
            false => self.any.create_sliding_accumulator(args),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        self.any.groups_accumulator_supported(args)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other types do not wrap around")]
    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn GroupsAccumulator>> {
        let data_type = args.return_field.data_type().clone();
        match data_type {
            DataType::Int64 => Ok(Box::new(Groups::<Int64Type>::new(data_type))),
            DataType::UInt64 => Ok(Box::new(Groups::<UInt64Type>::new(data_type))),
            DataType::Decimal128(..) => Ok(Box::new(Groups::<Decimal128Type>::new(data_type))),
            _ => self.any.create_groups_accumulator(args),
        }
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        self.any.reverse_expr()
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.any.order_sensitivity()
    }

    fn set_monotonicity(&self, data_type: &DataType) -> SetMonotonicity {
        self.any.set_monotonicity(data_type)
    }
}

/// Returns whether sums of a type are made here.
fn is_counted(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Int64 | DataType::UInt64 | DataType::Decimal128(..))
}

/// Returns the type of a part of a sum, which may not fit that of the sum.
fn of_parts(data_type: &DataType) -> DataType {
    let scale = if let DataType::Decimal128(_, scale) = data_type { *scale } else { 0 };
    DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale)
}

fn one_sum<T: Number>(args: &AccumulatorArgs<'_>) -> Box<dyn Accumulator> {
    let data_type = args.return_field.data_type().clone();
    match args.is_distinct {
        true => Box::new(DistinctSumAccumulator::<T>::new(data_type)),
        false => Box::new(SumAccumulator::<T>::new(data_type)),
    }
}

fn too_large(data_type: &DataType) -> DataFusionError {
    let name = alluvium_rows::schema::type_name(data_type);
    ArrowError::ArithmeticOverflow(format!("sum is out of range for {name}")).into()
}

/// Returns what makes a sum a value of its type.
fn fitting<T: Number>(data_type: &DataType) -> impl Fn(i128) -> PlanResult<T::Native> {
    let digits = if let DataType::Decimal128(digits, _) = data_type {
        *digits
    } else {
        DECIMAL128_MAX_PRECISION
    };
    let end = 10_u128.pow(u32::from(digits));
    move |sum| {
        let value = if sum.unsigned_abs() < end { T::Native::try_from(sum).ok() } else { None };
        value.ok_or_else(|| too_large(data_type))
    }
}

/// A number that 128 bits hold.
pub trait Number:
    ArrowNumericType<Native: Into<i128> + TryFrom<i128>> + Send + std::fmt::Debug
{
    /// Returns a number with as many bits as the value has beside its sign, or with 64 when it has more.
    fn magnitude(value: Self::Native) -> u64;
}

impl Number for Int64Type {
    fn magnitude(value: i64) -> u64 {
        (value ^ (value >> 63)).cast_unsigned()
    }
}

impl Number for UInt64Type {
    fn magnitude(value: u64) -> u64 {
        value
    }
}

impl Number for Decimal128Type {
    fn magnitude(value: i128) -> u64 {
        u64::try_from(value ^ (value >> 127)).unwrap_or(u64::MAX)
    }
}

/// Returns the sum of values, or nothing when it leaves 128 bits; nulls count nothing.
pub fn sum_of<T: Number>(values: &PrimitiveArray<T>) -> Option<i128> {
    // What lies under a null is looked at, too: at worst it costs the fast way.
    let bits = values.values().iter().fold(0, |bits, value| bits | T::magnitude(*value));
    let count_bits = usize::BITS - values.len().leading_zeros();
    if count_bits + 2 <= bits.leading_zeros() {
        return Some(arrow::compute::sum(values).map_or(0, Into::into));
    }
    values.iter().flatten().try_fold(0_i128, |sum, value| sum.checked_add(value.into()))
}

/// One sum, which rows may leave again.
#[derive(Debug)]
pub struct SumAccumulator<T> {
    sum: i128,
    values: usize,
    data_type: DataType,
    of: PhantomData<fn() -> T>,
}

impl<T: Number> SumAccumulator<T> {
    /// Returns an empty sum of a type.
    pub fn new(data_type: DataType) -> Self {
        Self { sum: 0, values: 0, data_type, of: PhantomData }
    }

    fn add<V: Number>(&mut self, values: &PrimitiveArray<V>) -> PlanResult<()> {
        let sum = sum_of(values).and_then(|sum| self.sum.checked_add(sum));
        self.sum = sum.ok_or_else(|| too_large(&self.data_type))?;
        self.values += values.len() - values.null_count();
        Ok(())
    }
}

impl<T: Number> Accumulator for SumAccumulator<T> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        self.add(values[0].as_primitive::<T>())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        let values = values[0].as_primitive::<T>();
        let sum = sum_of(values).and_then(|sum| self.sum.checked_sub(sum));
        self.sum = sum.ok_or_else(|| too_large(&self.data_type))?;
        self.values -= values.len() - values.null_count();
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        let sum = match self.values {
            0 => None,
            _ => Some(fitting::<T>(&self.data_type)(self.sum)?),
        };
        ScalarValue::new_primitive::<T>(sum, &self.data_type)
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        let sum = (self.values > 0).then_some(self.sum);
        Ok(vec![ScalarValue::new_primitive::<Decimal128Type>(sum, &of_parts(&self.data_type))?])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        self.add(states[0].as_primitive::<Decimal128Type>())
    }

    fn size(&self) -> usize {
        size_of_val(self)
    }
}

/// The sum of values that differ, which rows may leave again.
#[derive(Debug)]
pub struct DistinctSumAccumulator<T> {
    sum: i128,
    /// How many rows have each value.
    rows: BTreeMap<i128, usize>,
    data_type: DataType,
    of: PhantomData<fn() -> T>,
}

impl<T: Number> DistinctSumAccumulator<T> {
    /// Returns an empty sum of a type.
    pub fn new(data_type: DataType) -> Self {
        Self { sum: 0, rows: BTreeMap::new(), data_type, of: PhantomData }
    }

    fn add(&mut self, value: i128) -> PlanResult<()> {
        let sum = self.sum.checked_add(value);
        self.sum = sum.ok_or_else(|| too_large(&self.data_type))?;
        Ok(())
    }
}

impl<T: Number> Accumulator for DistinctSumAccumulator<T> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        for value in values[0].as_primitive::<T>().iter().flatten() {
            let value: i128 = value.into();
            let rows = self.rows.entry(value).or_insert(0);
            *rows += 1;
            if *rows == 1 {
                self.add(value)?;
            }
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        for value in values[0].as_primitive::<T>().iter().flatten() {
            let value: i128 = value.into();
            let rows = self.rows.get_mut(&value).expect("a row that leaves was there");
            *rows -= 1;
            if *rows == 0 {
                self.rows.remove(&value);
                self.add(-value)?;
            }
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        let sum = match self.rows.is_empty() {
            true => None,
            false => Some(fitting::<T>(&self.data_type)(self.sum)?),
        };
        ScalarValue::new_primitive::<T>(sum, &self.data_type)
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        let fit = fitting::<T>(&self.data_type);
        let values = self.rows.keys().map(|value| fit(*value)).collect::<PlanResult<Vec<_>>>()?;
        let values = PrimitiveArray::<T>::from_iter_values(values);
        let values = Arc::new(values.with_data_type(self.data_type.clone()));
        Ok(vec![SingleRowListArrayBuilder::new(values).build_list_scalar()])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        let parts = states[0].as_list::<i32>();
        parts.iter().flatten().try_for_each(|values| self.update_batch(&[values]))
    }

    fn size(&self) -> usize {
        // The nodes of such a map are two thirds full.
        size_of_val(self) + self.rows.len() * size_of::<(i128, usize)>() * 3 / 2
    }
}

/// A sum for each group.
pub struct Groups<T> {
    sums: Vec<i128>,
    /// Which of them have a value.
    seen: NullState,
    data_type: DataType,
    of: PhantomData<fn() -> T>,
}

impl<T: Number> Groups<T> {
    /// Returns sums of a type, without groups.
    pub fn new(data_type: DataType) -> Self {
        Self { sums: Vec::new(), seen: NullState::new(), data_type, of: PhantomData }
    }

    fn add<V: Number>(
        &mut self,
        values: &PrimitiveArray<V>,
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
    ) -> PlanResult<()> {
        self.sums.resize(count, 0);
        let sums = &mut self.sums;
        let mut is_too_large = false;
        self.seen.accumulate(groups, values, filter, count, |group, value| {
            let (sum, wraps) = sums[group].overflowing_add(value.into());
            sums[group] = sum;
            is_too_large |= wraps;
        });
        match is_too_large {
            true => Err(too_large(&self.data_type)),
            false => Ok(()),
        }
    }
}

impl<T: Number> GroupsAccumulator for Groups<T> {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
    ) -> PlanResult<()> {
        self.add(values[0].as_primitive::<T>(), groups, filter, count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> PlanResult<ArrayRef> {
        let sums = emit_to.take_needed(&mut self.sums);
        let seen = self.seen.build(emit_to);
        let sums = sums.into_iter().map(fitting::<T>(&self.data_type));
        let sums = sums.collect::<PlanResult<Vec<_>>>()?;
        let sums = PrimitiveArray::<T>::new(sums.into(), seen);
        Ok(Arc::new(sums.with_data_type(self.data_type.clone())))
    }

    fn state(&mut self, emit_to: EmitTo) -> PlanResult<Vec<ArrayRef>> {
        let sums = emit_to.take_needed(&mut self.sums);
        let seen = self.seen.build(emit_to);
        let sums = PrimitiveArray::<Decimal128Type>::new(sums.into(), seen);
        Ok(vec![Arc::new(sums.with_data_type(of_parts(&self.data_type)))])
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
    ) -> PlanResult<()> {
        self.add(states[0].as_primitive::<Decimal128Type>(), groups, filter, count)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> PlanResult<Vec<ArrayRef>> {
        let values = values[0].as_primitive::<T>();
        let parts = values.unary::<_, Decimal128Type>(Into::into);
        let parts = set_nulls(parts, filtered_null_mask(filter, values));
        Ok(vec![Arc::new(parts.with_data_type(of_parts(&self.data_type)))])
    }

    fn supports_convert_to_state(&self) -> bool {
        true
    }

    fn size(&self) -> usize {
        self.sums.capacity() * size_of::<i128>() + self.seen.size()
    }
}
