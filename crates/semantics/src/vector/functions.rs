//! The scalar functions of vectors, which also implement the operators.
//!
//! A constant operand is read in place, and never repeated for each row.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, Int32Array};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, ScalarValue, plan_err};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable as _, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};

use alluvium_rows::vector::is_convertible;
use alluvium_types::Metric as IndexMetric;

use super::column::{Vectors, build};
use super::types::{any_type, dimensions, is_vector, type_name};
use super::{distance_to, kernels};

/// A measure of distance. In each, a smaller value is nearer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Metric {
    L2,
    Cosine,
    NegativeInnerProduct,
    L1,
}

impl Metric {
    pub(super) fn distance(self, left: &[f32], right: &[f32]) -> f64 {
        match self {
            Self::L2 => kernels::l2_distance(left, right),
            Self::Cosine => kernels::cosine_distance(left, right),
            Self::NegativeInnerProduct => -kernels::inner_product(left, right),
            Self::L1 => kernels::l1_distance(left, right),
        }
    }
}

impl From<IndexMetric> for Metric {
    fn from(metric: IndexMetric) -> Self {
        match metric {
            IndexMetric::L2 => Self::L2,
            IndexMetric::Cosine => Self::Cosine,
            IndexMetric::InnerProduct => Self::NegativeInnerProduct,
        }
    }
}

/// Returns the distance of two vectors of equal length, as the metric's operator computes it.
#[must_use]
pub fn distance(metric: IndexMetric, left: &[f32], right: &[f32]) -> f64 {
    Metric::from(metric).distance(left, right)
}

pub fn distance_call(metric: IndexMetric, left: Expr, right: Expr) -> Expr {
    Operation::Distance(metric.into()).operator(left, metric.operator().to_owned(), right)
}

/// What a function or an operator computes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Operation {
    Distance(Metric),
    InnerProduct,
    Dimensions,
    Norm,
    Normalize,
    Add,
    Subtract,
    Multiply,
}

impl Operation {
    fn name(self) -> &'static str {
        match self {
            Self::Distance(Metric::L2) => "l2_distance",
            Self::Distance(Metric::Cosine) => "cosine_distance",
            Self::Distance(Metric::NegativeInnerProduct) => "vector_negative_inner_product",
            Self::Distance(Metric::L1) => "l1_distance",
            Self::InnerProduct => "inner_product",
            Self::Dimensions => "vector_dims",
            Self::Norm => "vector_norm",
            Self::Normalize => "l2_normalize",
            Self::Add => "vector_add",
            Self::Subtract => "vector_sub",
            Self::Multiply => "vector_mul",
        }
    }

    fn arity(self) -> usize {
        if matches!(self, Self::Dimensions | Self::Norm | Self::Normalize) { 1 } else { 2 }
    }

    /// Returns a call that an unnamed result column shows as `left symbol right`.
    pub(super) fn operator(self, left: Expr, symbol: String, right: Expr) -> Expr {
        let function = VectorFunction { symbol: Some(symbol), ..VectorFunction::new(self) };
        ScalarUDF::from(function).call(vec![left, right])
    }
}

/// Returns the functions that a statement can call by name.
pub(super) fn all(state: &SessionState) -> [ScalarUDF; 7] {
    let operations = [
        Operation::Distance(Metric::L2),
        Operation::Distance(Metric::Cosine),
        Operation::Distance(Metric::L1),
        Operation::InnerProduct,
        Operation::Dimensions,
        Operation::Norm,
        Operation::Normalize,
    ];
    operations.map(|operation| {
        let of_lists = state.scalar_functions().get(operation.name()).cloned();
        ScalarUDF::from(VectorFunction { of_lists, ..VectorFunction::new(operation) })
    })
}

/// Returns whether the arguments of a call must be vectors.
pub fn takes_vectors(call: &ScalarFunction, schema: &DFSchema) -> bool {
    call.func.inner().downcast_ref::<VectorFunction>().is_some_and(|function| {
        let types = call.args.iter().filter_map(|arg| arg.get_type(schema).ok());
        function.of_lists(&types.collect::<Vec<_>>()).is_none()
    })
}

/// Returns the metric of a call that computes a distance.
pub(super) fn metric_of(call: &ScalarFunction) -> Option<Metric> {
    let function = call.func.inner().downcast_ref::<VectorFunction>()?;
    let Operation::Distance(metric) = function.operation else { return None };
    Some(metric)
}

/// A function of vectors. Typing casts its other arguments, such as string literals, to vectors.
#[derive(Debug, PartialEq, Eq, Hash)]
struct VectorFunction {
    operation: Operation,
    /// The operator, if it was written as one.
    symbol: Option<String>,
    /// DataFusion's function of the same name.
    of_lists: Option<Arc<ScalarUDF>>,
    signature: Signature,
}

impl VectorFunction {
    fn new(operation: Operation) -> Self {
        let signature = Signature::user_defined(Volatility::Immutable);
        Self { operation, symbol: None, of_lists: None, signature }
    }

    /// Returns DataFusion's function if the call is meant for it: no argument is a vector or text.
    fn of_lists(&self, types: &[DataType]) -> Option<&ScalarUDF> {
        self.of_lists.as_deref().filter(|_| !types.iter().any(|it| is_vector(it) || it.is_string()))
    }

    fn evaluate(&self, operands: &Operands<'_>, to: &DataType) -> Result<ArrayRef, ArrowError> {
        match self.operation {
            Operation::Distance(metric) => operands.doubles(|a, b| metric.distance(a, b)),
            Operation::InnerProduct => operands.doubles(kernels::inner_product),
            Operation::Norm => operands.doubles(|vector, _| kernels::norm(vector)),
            Operation::Dimensions => {
                let length = |[vector, _]: [&[f32]; 2]| i32::try_from(vector.len()).ok();
                let lengths = (0..operands.rows).map(|row| Ok(operands.get(row)?.and_then(length)));
                Ok(Arc::new(lengths.collect::<Result<Int32Array, ArrowError>>()?))
            }
            Operation::Normalize => build(to, operands.rows, |row, out| {
                if let Some([vector, _]) = operands.get(row)? {
                    kernels::normalize(vector, out);
                }
                Ok(())
            }),
            Operation::Add => operands.elementwise(to, |a, b| finite(a + b)),
            Operation::Subtract => operands.elementwise(to, |a, b| finite(a - b)),
            Operation::Multiply => operands.elementwise(to, |a, b| match a * b {
                0.0 if a != 0.0 && b != 0.0 => Err(out_of_range("underflow")),
                product => finite(product),
            }),
        }
    }
}

impl ScalarUDFImpl for VectorFunction {
    fn name(&self) -> &str {
        self.operation.name()
    }

    fn aliases(&self) -> &[String] {
        self.of_lists.as_ref().map_or(&[], |function| function.aliases())
    }

    fn schema_name(&self, args: &[Expr]) -> PlanResult<String> {
        let names: Vec<String> = args.iter().map(|arg| arg.schema_name().to_string()).collect();
        Ok(match &self.symbol {
            Some(symbol) => format!("({})", names.join(&format!(" {symbol} "))),
            None => format!("{}({})", self.name(), names.join(",")),
        })
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        if let Some(function) = self.of_lists(types) {
            return function.coerce_types(types);
        }
        if types.len() != self.operation.arity() || !types.iter().all(is_convertible) {
            let types: Vec<String> = types.iter().map(type_name).collect();
            return plan_err!("function {}({}) does not exist", self.name(), types.join(", "));
        }
        Ok(types.to_vec())
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        Ok(match self.operation {
            Operation::Distance(_) | Operation::InnerProduct | Operation::Norm => DataType::Float64,
            Operation::Dimensions => DataType::Int32,
            Operation::Normalize | Operation::Add | Operation::Subtract | Operation::Multiply => {
                types.iter().find(|it| dimensions(it).is_some()).cloned().unwrap_or_else(any_type)
            }
        })
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> PlanResult<ExprSimplifyResult> {
        let has_vectors =
            || args.iter().all(|arg| info.get_data_type(arg).is_ok_and(|it| is_vector(&it)));
        if let Operation::Distance(metric) = self.operation
            && has_vectors()
            && let Some(bound) = distance_to::bind(self.name(), metric, &args)
        {
            return Ok(ExprSimplifyResult::Simplified(bound));
        }
        Ok(ExprSimplifyResult::Original(args))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let types: Vec<DataType> = args.args.iter().map(ColumnarValue::data_type).collect();
        // The optimizer puts a NULL without a type where a subquery finds no row.
        if types.iter().any(DataType::is_null) {
            return Ok(ColumnarValue::Scalar(ScalarValue::try_from(args.return_type())?));
        }
        if let Some(function) = self.of_lists(&types) {
            return function.invoke_with_args(args);
        }
        let is_constant = |arg: &ColumnarValue| matches!(arg, ColumnarValue::Scalar(_));
        let array = |arg: &ColumnarValue| match arg {
            ColumnarValue::Array(array) => Ok(Arc::clone(array)),
            ColumnarValue::Scalar(value) => value.to_array(),
        };
        let (first, last) = (&args.args[0], &args.args[args.args.len() - 1]);
        let (left, right) = (array(first)?, array(last)?);
        let is_scalar = is_constant(first) && is_constant(last);
        let operands = Operands {
            vectors: [Vectors::new(&left)?, Vectors::new(&right)?],
            strides: [first, last].map(|arg| usize::from(!is_constant(arg))),
            rows: if is_constant(first) { right.len() } else { left.len() },
        };
        let result = self.evaluate(&operands, args.return_type())?;
        Ok(match is_scalar {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?),
            false => ColumnarValue::Array(result),
        })
    }
}

/// The arguments of a call. A single argument is there twice.
struct Operands<'a> {
    vectors: [Vectors<'a>; 2],
    /// 0 for a constant, and 1 for a column.
    strides: [usize; 2],
    rows: usize,
}

impl Operands<'_> {
    /// Returns the vectors of a row, which have the same length, or `None` if either is NULL.
    fn get(&self, row: usize) -> Result<Option<[&[f32]; 2]>, ArrowError> {
        let side = |side: usize| self.vectors[side].get(row * self.strides[side]);
        let (Some(left), Some(right)) = (side(0)?, side(1)?) else { return Ok(None) };
        check_dimensions(left.len(), right.len())?;
        Ok(Some([left, right]))
    }

    fn doubles(&self, of: impl Fn(&[f32], &[f32]) -> f64) -> Result<ArrayRef, ArrowError> {
        let doubles = (0..self.rows).map(|row| Ok(self.get(row)?.map(|[a, b]| of(a, b))));
        Ok(Arc::new(doubles.collect::<Result<Float64Array, ArrowError>>()?))
    }

    fn elementwise(
        &self,
        to: &DataType,
        of: impl Fn(f32, f32) -> Result<f32, ArrowError>,
    ) -> Result<ArrayRef, ArrowError> {
        build(to, self.rows, |row, out| {
            let [left, right] = self.get(row)?.unwrap_or_default();
            for (left, right) in left.iter().zip(right) {
                out.push(of(*left, *right)?);
            }
            Ok(())
        })
    }
}

pub(super) fn check_dimensions(left: usize, right: usize) -> Result<(), ArrowError> {
    let message = || format!("different vector dimensions {left} and {right}");
    if left == right { Ok(()) } else { Err(ArrowError::ComputeError(message())) }
}

pub(super) fn finite(element: f32) -> Result<f32, ArrowError> {
    if element.is_finite() { Ok(element) } else { Err(out_of_range("overflow")) }
}

fn out_of_range(how: &str) -> ArrowError {
    ArrowError::ComputeError(format!("value out of range: {how}"))
}
