//! `sum` and `avg` of vectors, element by element. Sums are kept in double precision.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, ListArray};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type};
use datafusion::common::{ScalarValue, not_impl_err};
use datafusion::error::Result as PlanResult;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, GroupsAccumulator, ReversedUDAF,
    SetMonotonicity, Signature, Volatility,
};

use super::column::{Vectors, build};
use super::functions::{check_dimensions, finite};
use super::kernels::rounded;
use super::types::is_vector;

/// Returns the aggregates that replace those of a session.
pub(super) fn all(known: &dyn FunctionRegistry) -> PlanResult<[AggregateUDF; 2]> {
    let extended = |name, is_average| -> PlanResult<AggregateUDF> {
        let signature = Signature::user_defined(Volatility::Immutable);
        Ok(WithVectors { of_numbers: known.udaf(name)?, is_average, signature }.into())
    };
    Ok([extended("sum", false)?, extended("avg", true)?])
}

/// An aggregate of numbers that also takes vectors.
#[derive(Debug, PartialEq, Eq, Hash)]
struct WithVectors {
    of_numbers: Arc<AggregateUDF>,
    is_average: bool,
    signature: Signature,
}

impl AggregateUDFImpl for WithVectors {
    fn name(&self) -> &str {
        self.of_numbers.name()
    }

    fn aliases(&self) -> &[String] {
        self.of_numbers.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        if matches!(types, [only] if is_vector(only)) {
            return Ok(types.to_vec());
        }
        let fields = types.iter().map(|it| Arc::new(Field::new("", it.clone(), true)));
        let coerced = fields_with_udf(&fields.collect::<Vec<_>>(), self.of_numbers.as_ref())?;
        Ok(coerced.iter().map(|field| field.data_type().clone()).collect())
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        match types {
            [only] if is_vector(only) => Ok(only.clone()),
            _ => self.of_numbers.return_type(types),
        }
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> PlanResult<Vec<FieldRef>> {
        if !is_vector(args.return_type()) {
            return self.of_numbers.state_fields(args);
        }
        let field = |name, data_type| {
            Arc::new(Field::new(format_state_name(args.name, name), data_type, true))
        };
        let sums = DataType::new_list(DataType::Float64, true);
        Ok(vec![field("sums", sums), field("count", DataType::Float64)])
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> PlanResult<Box<dyn Accumulator>> {
        if !is_vector(args.return_type()) {
            return self.of_numbers.accumulator(args);
        }
        if args.is_distinct {
            return not_impl_err!("{}(DISTINCT ..) of vectors is not supported", self.name());
        }
        let (data_type, is_average) = (args.return_type().clone(), self.is_average);
        Ok(Box::new(Sums { data_type, is_average, sums: Vec::new(), count: 0.0 }))
    }

    fn create_sliding_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn Accumulator>> {
        match is_vector(args.return_type()) {
            true => self.accumulator(args),
            false => self.of_numbers.create_sliding_accumulator(args),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        !is_vector(args.return_type()) && self.of_numbers.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn GroupsAccumulator>> {
        self.of_numbers.create_groups_accumulator(args)
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        self.of_numbers.reverse_udf()
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.of_numbers.order_sensitivity()
    }

    fn set_monotonicity(&self, data_type: &DataType) -> SetMonotonicity {
        self.of_numbers.inner().set_monotonicity(data_type)
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.of_numbers.documentation()
    }
}

#[derive(Debug)]
struct Sums {
    data_type: DataType,
    is_average: bool,
    /// One for each dimension. Empty before the first vector.
    sums: Vec<f64>,
    count: f64,
}

impl Sums {
    fn add<T: Copy + Into<f64>>(&mut self, elements: &[T], count: f64) -> PlanResult<()> {
        if self.sums.is_empty() {
            self.sums.resize(elements.len(), 0.0);
        }
        check_dimensions(self.sums.len(), elements.len())?;
        self.sums.iter_mut().zip(elements).for_each(|(sum, element)| *sum += (*element).into());
        self.count += count;
        Ok(())
    }
}

impl Accumulator for Sums {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        let vectors = Vectors::new(&values[0])?;
        (0..values[0].len())
            .try_for_each(|row| vectors.get(row)?.map_or(Ok(()), |vector| self.add(vector, 1.0)))
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        let counts = states[1].as_primitive::<Float64Type>();
        for state in states[0].as_list::<i32>().iter().zip(counts) {
            if let (Some(sums), Some(count @ 1.0..)) = state {
                self.add::<f64>(sums.as_primitive::<Float64Type>().values(), count)?;
            }
        }
        Ok(())
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        let sums = [Some(self.sums.iter().copied().map(Some))];
        let sums = ListArray::from_iter_primitive::<Float64Type, _, _>(sums);
        Ok(vec![ScalarValue::List(Arc::new(sums)), ScalarValue::Float64(Some(self.count))])
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        let divisor = if self.is_average { self.count } else { 1.0 };
        let result = build(&self.data_type, 1, |_, out| {
            for sum in &self.sums {
                out.push(finite(rounded(sum / divisor))?);
            }
            Ok(())
        })?;
        ScalarValue::try_from_array(&result, 0)
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.sums.capacity() * size_of::<f64>()
    }
}
