//! The distance of a column to a constant vector, as a function of the column alone.
//!
//! DataFusion formats and hashes a literal many times while it plans. For a vector that would take
//! longer than an indexed search.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::Float64Array;
use datafusion::arrow::datatypes::{DataType, ToByteSlice as _};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable as _, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};

use alluvium_types::Metric as IndexMetric;

use super::column::Vectors;
use super::functions::{Metric, check_dimensions, metric_of};
use super::types::{any_type, dimensions};

#[derive(Debug, PartialEq, Eq)]
struct DistanceTo {
    /// It has a hash of the vector, so that different calls have different names.
    name: String,
    metric: Metric,
    vector: Finite,
    signature: Signature,
}

#[derive(Debug, PartialEq)]
struct Finite(Vec<f32>);

impl Eq for Finite {}

impl Hash for DistanceTo {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

/// Returns the call of `function` on a column and a constant that is not NULL, in this form.
pub(super) fn bind(function: &str, metric: Metric, args: &[Expr]) -> Option<Expr> {
    let ([column @ Expr::Column(_), Expr::Literal(constant, _)]
    | [Expr::Literal(constant, _), column @ Expr::Column(_)]) = args
    else {
        return None;
    };
    let array = constant.to_array().ok()?;
    let vector = Vectors::new(&array).ok()?.get(0).ok()??.to_vec();
    Some(call_with(function, metric, vector, column))
}

fn call_with(function: &str, metric: Metric, vector: Vec<f32>, operand: &Expr) -> Expr {
    let hash = xxhash_rust::xxh3::xxh3_64(vector.to_byte_slice());
    DistanceTo::call(format!("{function}_to_{hash:016x}"), metric, vector, operand)
}

impl DistanceTo {
    fn call(name: String, metric: Metric, vector: Vec<f32>, operand: &Expr) -> Expr {
        let signature = Signature::any(1, Volatility::Immutable);
        let function = Self { name, metric, vector: Finite(vector), signature };
        ScalarUDF::from(function).call(vec![operand.clone()])
    }
}

/// The distinct constant vectors that were taken out of a plan, with their texts.
#[derive(Default)]
pub struct VectorParameters(Vec<(String, Vec<f32>)>);

impl VectorParameters {
    pub fn texts(&self) -> Vec<&str> {
        self.0.iter().map(|it| it.0.as_str()).collect()
    }

    /// Replaces the constant in an untyped distance from a column by its number, if it is a valid
    /// vector for that column. The call cannot be evaluated before [`Self::bind`].
    pub fn extract(&mut self, expr: &Expr, input: &DFSchema) -> Option<Expr> {
        let Expr::ScalarFunction(call) = expr else { return None };
        let metric = metric_of(call)?;
        let ([column @ Expr::Column(_), constant] | [constant, column @ Expr::Column(_)]) =
            call.args.as_slice()
        else {
            return None;
        };
        let (data_type, mut constant) = (column.get_type(input).ok()?, constant);
        while let Expr::Cast(cast) = constant
            && [&data_type, &any_type()].contains(&cast.field.data_type())
        {
            constant = &cast.expr;
        }
        let (text, length) = (constant.as_literal()?.try_as_str()??, dimensions(&data_type)?);
        let number = self.0.iter().position(|it| it.0 == text).unwrap_or(self.0.len());
        if number == self.0.len() {
            self.0.push((text.to_owned(), alluvium_rows::vector::parse(text).ok()?));
        }
        let name = format!("{}${number}", call.name());
        (self.0[number].1.len() == usize::from(length))
            .then(|| DistanceTo::call(name, metric, Vec::new(), column))
    }

    /// Returns a call from [`Self::extract`] with its vector.
    pub fn bind(&self, expr: &Expr) -> Option<Expr> {
        let Expr::ScalarFunction(call) = expr else { return None };
        let to = call.func.inner().downcast_ref::<DistanceTo>()?;
        let (function, number) = to.name.split_once('$')?;
        let (_, vector) = self.0.get(number.parse::<usize>().ok()?)?;
        Some(call_with(function, to.metric, vector.clone(), call.args.first()?))
    }
}

/// The vector that a search measures from.
#[derive(Debug, Clone)]
pub enum QueryVector {
    Constant(Vec<f32>),
    /// An expression without columns, such as a subquery. It has a value once the scan starts.
    Computed(Box<Expr>),
}

/// Returns the metric, the operand and the vector, if an index can order by an expression.
pub fn as_distance(expr: &Expr) -> Option<(IndexMetric, &Expr, QueryVector)> {
    let Expr::ScalarFunction(call) = expr else { return None };
    let (metric, operand, vector) = match call.func.inner().downcast_ref::<DistanceTo>() {
        Some(to) => (to.metric, call.args.first()?, QueryVector::Constant(to.vector.0.clone())),
        None => {
            let [left, right] = call.args.as_slice() else { return None };
            let is_fixed = |it: &Expr| !it.any_column_refs() && !it.is_volatile();
            let (operand, vector) =
                [(left, right), (right, left)].into_iter().find(|it| is_fixed(it.1))?;
            (metric_of(call)?, operand, QueryVector::Computed(Box::new(vector.clone())))
        }
    };
    Some((IndexMetric::ALL.into_iter().find(|it| Metric::from(*it) == metric)?, operand, vector))
}

impl ScalarUDFImpl for DistanceTo {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _types: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Float64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        // The optimizer puts a NULL without a type where a subquery finds no row.
        if args.args[0].data_type().is_null() {
            return Ok(ColumnarValue::Scalar(ScalarValue::Float64(None)));
        }
        let (array, constant) = (args.args[0].to_array(args.number_rows)?, &self.vector.0);
        let vectors = Vectors::new(&array)?;
        let distance = |row| {
            let Some(vector) = vectors.get(row)? else { return Ok(None) };
            check_dimensions(vector.len(), constant.len())?;
            Ok(Some(self.metric.distance(vector, constant)))
        };
        let distances: Result<Float64Array, ArrowError> = (0..array.len()).map(distance).collect();
        Ok(ColumnarValue::Array(Arc::new(distances?)))
    }
}
