//! `avg` of decimals that is exact to its last place, or fails. DataFusion's sum wraps around.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, AsArray as _, BooleanArray, Decimal256Array, PrimitiveArray, UInt64Array,
};
use datafusion::arrow::compute::sum_checked;
use datafusion::arrow::datatypes::{
    ArrowNativeTypeOp as _, DataType, Decimal128Type, Decimal256Type, DecimalType, FieldRef,
    UInt64Type, i256,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::ScalarValue;
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::functions_aggregate::average::Avg;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF, Signature,
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::accumulate::accumulate;
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::nulls::{
    filtered_null_mask, set_nulls,
};

/// The least decimal places of `wide_avg`.
const WIDE_SCALE: i8 = 16;

/// Returns the function that takes the place of DataFusion's, and one whose result has 256 bits.
pub fn checked_averages() -> [AggregateUDF; 2] {
    [false, true].map(|is_wide| CheckedAverage { any: Avg::new(), is_wide }.into())
}

/// `avg`, with the types, rules and states of DataFusion's.
#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedAverage {
    any: Avg,
    is_wide: bool,
}

impl AggregateUDFImpl for CheckedAverage {
    fn name(&self) -> &'static str {
        if self.is_wide { "wide_avg" } else { "avg" }
    }

    fn aliases(&self) -> &[String] {
        if self.is_wide { &[] } else { self.any.aliases() }
    }

    fn signature(&self) -> &Signature {
        self.any.signature()
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        match *types {
            [DataType::Decimal128(precision, own @ 0..)] if self.is_wide => {
                let scale = WIDE_SCALE.max(own + 4);
                Ok(DataType::Decimal256(precision + scale.abs_diff(own), scale))
            }
            _ => self.any.return_type(types),
        }
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> PlanResult<Vec<FieldRef>> {
        self.any.state_fields(args)
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> PlanResult<Box<dyn Accumulator>> {
        match args.expr_fields[0].data_type() {
            DataType::Decimal128(..) => Ok(Box::new(Average::<Decimal128Type>::new(&args))),
            DataType::Decimal256(..) => Ok(Box::new(Average::<Decimal256Type>::new(&args))),
            _ => self.any.accumulator(args),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        self.any.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn GroupsAccumulator>> {
        match args.expr_fields[0].data_type() {
            DataType::Decimal128(..) => Ok(Box::new(Averages::<Decimal128Type>::new(&args))),
            DataType::Decimal256(..) => Ok(Box::new(Averages::<Decimal256Type>::new(&args))),
            _ => self.any.create_groups_accumulator(args),
        }
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}

trait Decimal: DecimalType<Native: Ord> + Send + Sync + std::fmt::Debug {
    fn widened(value: Self::Native) -> i256;
}

impl Decimal for Decimal128Type {
    fn widened(value: i128) -> i256 {
        i256::from_i128(value)
    }
}

impl Decimal for Decimal256Type {
    fn widened(value: i256) -> i256 {
        value
    }
}

/// The types of the argument and of the result.
#[derive(Debug)]
struct Types {
    from: DataType,
    to: DataType,
}

fn digits(data_type: &DataType) -> (u8, i8) {
    match *data_type {
        DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale) => {
            (precision, scale)
        }
        _ => unreachable!("it is a decimal"),
    }
}

impl Types {
    fn of(args: &AccumulatorArgs<'_>) -> Self {
        Self { from: args.expr_fields[0].data_type().clone(), to: args.return_type().clone() }
    }

    fn too_large(&self) -> DataFusionError {
        let name = alluvium_rows::schema::type_name(&self.to);
        ArrowError::ArithmeticOverflow(format!("avg is out of range for {name}")).into()
    }

    fn array<T: Decimal>(&self, values: Vec<T::Native>) -> ArrayRef {
        Arc::new(PrimitiveArray::<T>::new(values.into(), None).with_data_type(self.from.clone()))
    }

    /// Divides each sum by its count, and truncates.
    fn quotients<T: Decimal>(&self, sums: &[T::Native], counts: &[u64]) -> PlanResult<ArrayRef> {
        let (precision, scale) = digits(&self.to);
        let factor = i256::from(10).wrapping_pow(scale.abs_diff(digits(&self.from).1).into());
        let quotient = |sum: i256, count: i128| {
            let narrow = || sum.to_i128()?.checked_mul(factor.to_i128()?);
            let quotient = match narrow() {
                Some(scaled) => i256::from_i128(scaled / count),
                None => sum.checked_mul(factor)? / i256::from_i128(count),
            };
            Decimal256Type::is_valid_decimal_precision(quotient, precision).then_some(quotient)
        };
        let each = sums.iter().zip(counts).map(|(sum, count)| match *count {
            0 => Ok(None),
            _ => quotient(T::widened(*sum), (*count).into())
                .map(Some)
                .ok_or_else(|| self.too_large()),
        });
        let wide = each.collect::<PlanResult<Decimal256Array>>()?;
        Ok(match self.to {
            DataType::Decimal256(..) => Arc::new(wide.with_data_type(self.to.clone())),
            _ => Arc::new(
                wide.unary::<_, Decimal128Type>(i256::as_i128).with_data_type(self.to.clone()),
            ),
        })
    }
}

/// One average, which rows may leave again.
#[derive(Debug)]
struct Average<T: Decimal> {
    types: Types,
    sum: T::Native,
    count: u64,
    /// For `DISTINCT`, how many rows have each value.
    rows: Option<BTreeMap<T::Native, usize>>,
}

impl<T: Decimal> Average<T> {
    fn new(args: &AccumulatorArgs<'_>) -> Self {
        let rows = args.is_distinct.then(BTreeMap::new);
        Self { types: Types::of(args), sum: T::Native::ZERO, count: 0, rows }
    }

    /// Adds values to the sum or subtracts them, and returns their number.
    fn change(&mut self, values: &ArrayRef, is_added: bool) -> PlanResult<u64> {
        let mut values = values.as_primitive::<T>().clone();
        if let Some(rows) = &mut self.rows {
            let counts = |value: &T::Native| {
                let count = rows.entry(*value).or_insert(0);
                *count = if is_added { *count + 1 } else { *count - 1 };
                if *count == 0 { rows.remove(value).is_some() } else { is_added && *count == 1 }
            };
            values = PrimitiveArray::from_iter_values(values.iter().flatten().filter(counts));
        }
        let sum = sum_checked(&values).and_then(|part| match part.unwrap_or_default() {
            part if is_added => self.sum.add_checked(part),
            part => self.sum.sub_checked(part),
        });
        self.sum = sum.map_err(|_overflow| self.types.too_large())?;
        Ok((values.len() - values.null_count()) as u64)
    }
}

impl<T: Decimal> Accumulator for Average<T> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        self.change(&values[0], true).map(|count| self.count += count)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        self.change(&values[0], false).map(|count| self.count -= count)
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        ScalarValue::try_from_array(&self.types.quotients::<T>(&[self.sum], &[self.count])?, 0)
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        let Some(rows) = &self.rows else {
            let sum = ScalarValue::new_primitive::<T>(Some(self.sum), &self.types.from)?;
            return Ok(vec![self.count.into(), sum]);
        };
        let widest = T::TYPE_CONSTRUCTOR(T::MAX_PRECISION, digits(&self.types.from).1);
        let values = PrimitiveArray::<T>::from_iter_values(rows.keys().copied());
        let list = SingleRowListArrayBuilder::new(Arc::new(values.with_data_type(widest)));
        Ok(vec![list.build_list_scalar()])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        if self.rows.is_some() {
            let parts = states[0].as_list::<i32>();
            return parts.iter().flatten().try_for_each(|values| self.update_batch(&[values]));
        }
        self.count += states[0].as_primitive::<UInt64Type>().iter().flatten().sum::<u64>();
        self.change(&states[1], true).map(drop)
    }

    fn size(&self) -> usize {
        // The nodes of such a map are two thirds full.
        let rows = self.rows.as_ref().map_or(0, BTreeMap::len);
        size_of_val(self) + rows * size_of::<(T::Native, usize)>() * 3 / 2
    }
}

/// An average for each group.
struct Averages<T: Decimal> {
    types: Types,
    sums: Vec<T::Native>,
    counts: Vec<u64>,
}

impl<T: Decimal> Averages<T> {
    fn new(args: &AccumulatorArgs<'_>) -> Self {
        Self { types: Types::of(args), sums: Vec::new(), counts: Vec::new() }
    }

    /// Adds values, each of which counts as `weight` rows.
    fn add(
        &mut self,
        values: &ArrayRef,
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
        weight: u64,
    ) -> PlanResult<()> {
        self.sums.resize(count, T::Native::ZERO);
        self.counts.resize(count, 0);
        let (sums, counts, mut is_too_large) = (&mut self.sums, &mut self.counts, false);
        accumulate(groups, values.as_primitive::<T>(), filter, |group, value| {
            let sum = sums[group].add_wrapping(value);
            is_too_large |= (sum < sums[group]) != (value < T::Native::ZERO);
            sums[group] = sum;
            counts[group] += weight;
        });
        if is_too_large { Err(self.types.too_large()) } else { Ok(()) }
    }
}

impl<T: Decimal> GroupsAccumulator for Averages<T> {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
    ) -> PlanResult<()> {
        self.add(&values[0], groups, filter, count, 1)
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
    ) -> PlanResult<()> {
        self.add(&states[1], groups, filter, count, 0)?;
        let counts = states[0].as_primitive::<UInt64Type>();
        accumulate(groups, counts, filter, |group, rows| self.counts[group] += rows);
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> PlanResult<ArrayRef> {
        let sums = emit_to.take_needed(&mut self.sums);
        self.types.quotients::<T>(&sums, &emit_to.take_needed(&mut self.counts))
    }

    fn state(&mut self, emit_to: EmitTo) -> PlanResult<Vec<ArrayRef>> {
        let counts = UInt64Array::from(emit_to.take_needed(&mut self.counts));
        Ok(vec![Arc::new(counts), self.types.array::<T>(emit_to.take_needed(&mut self.sums))])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> PlanResult<Vec<ArrayRef>> {
        let sums = values[0].as_primitive::<T>().clone().with_data_type(self.types.from.clone());
        let nulls = filtered_null_mask(filter, &sums);
        let counts = set_nulls(UInt64Array::from_value(1, sums.len()), nulls.clone());
        Ok(vec![Arc::new(counts), Arc::new(set_nulls(sums, nulls))])
    }

    fn supports_convert_to_state(&self) -> bool {
        true
    }

    fn size(&self) -> usize {
        self.sums.capacity() * size_of::<T::Native>() + self.counts.capacity() * size_of::<u64>()
    }
}
