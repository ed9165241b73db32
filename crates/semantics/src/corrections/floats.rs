//! Arithmetic of floats in the PostgreSQL dialect, which fails in place of an infinity or a NaN.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, Float64Array};
use arrow::compute::try_binary;
use arrow::datatypes::{DataType, Float64Type};
use arrow::error::ArrowError;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, Operator};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use alluvium_rows::cast::cast;

use super::function::Function;
use super::power_and_age::power_function;

type Kernel = fn(f64) -> f64;

const FUNCTIONS: [(&str, Kernel); 13] = [
    ("acos", f64::acos),
    ("acosh", f64::acosh),
    ("asin", f64::asin),
    ("cos", f64::cos),
    ("degrees", f64::to_degrees),
    ("exp", f64::exp),
    ("ln", f64::ln),
    ("log", f64::log10),
    ("log10", f64::log10),
    ("round", f64::round_ties_even),
    ("sin", f64::sin),
    ("sqrt", f64::sqrt),
    ("tan", f64::tan),
];

pub(super) fn arithmetic(op: &BinaryOperator, sides: Vec<Expr>) -> Expr {
    let op = match op {
        BinaryOperator::Plus => Operator::Plus,
        BinaryOperator::Minus => Operator::Minus,
        BinaryOperator::Multiply => Operator::Multiply,
        _ => Operator::Divide,
    };
    Arithmetic(op).call(sides)
}

/// Calls one of [`FUNCTIONS`], or `power`.
pub(super) fn function(name: &str, args: Vec<Expr>) -> Expr {
    let known = FUNCTIONS.iter().position(|it| it.0 == name);
    known.map_or_else(power_function, |nth| Checked(nth).into_udf()).call(args)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Arithmetic(Operator);

impl Function for Arithmetic {
    const NAME: &'static str = "float_arithmetic";

    fn name(&self) -> &'static str {
        match self.0 {
            Operator::Plus => "float_add",
            Operator::Minus => "float_subtract",
            Operator::Multiply => "float_multiply",
            _ => "float_divide",
        }
    }

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let (left, right) =
            (cast(&args[0], &DataType::Float64)?, cast(&args[1], &DataType::Float64)?);
        let [left, right] = [&left, &right].map(|it| it.as_primitive::<Float64Type>());
        let results: Float64Array = try_binary(left, right, |left, right| {
            let (result, may_be_zero) = match self.0 {
                Operator::Plus => (left + right, true),
                Operator::Minus => (left - right, true),
                Operator::Multiply => (left * right, left == 0.0 || right == 0.0),
                _ if right == 0.0 && !left.is_nan() => return Err(ArrowError::DivideByZero),
                _ => (left / right, left == 0.0),
            };
            let fits = result.is_finite() && (result != 0.0 || may_be_zero);
            match fits || !left.is_finite() || !right.is_finite() {
                true => Ok(result),
                false => Err(ArrowError::ArithmeticOverflow(format!(
                    "{left:e} {} {right:e} is out of range",
                    self.0
                ))),
            }
        })?;
        Ok(cast(&results, args[0].data_type())?)
    }
}

/// A function by its position in [`FUNCTIONS`].
#[derive(Debug, PartialEq, Eq, Hash)]
struct Checked(usize);

impl Function for Checked {
    const NAME: &'static str = "float_function";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Float64
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let (name, kernel) = FUNCTIONS[self.0];
        let results =
            args[0].as_primitive::<Float64Type>().try_unary::<_, Float64Type, _>(|value| {
                let result = kernel(value);
                match result.is_nan() == value.is_nan()
                    && (result.is_finite() || !value.is_finite())
                {
                    true => Ok(result),
                    false => Err(ArrowError::ArithmeticOverflow(format!(
                        "{name}({value}) is undefined or out of range"
                    ))),
                }
            });
        Ok(Arc::new(results?))
    }
}
