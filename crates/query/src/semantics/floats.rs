//! Arithmetic of floats in the PostgreSQL dialect, which fails in place of an infinity or a NaN.

use std::sync::Arc;

use alluvium_rows::cast::cast;
use arrow::array::{ArrayRef, AsArray as _, Float64Array};
use arrow::compute::try_binary;
use arrow::datatypes::{DataType, Float64Type};
use arrow::error::ArrowError;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, Operator};

use super::function::Function;
use super::operand::{Kind, Operand, Scope, has};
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

impl Scope<'_> {
    pub(super) fn check_floats(&self, expr: &mut Expr) -> bool {
        use Operator::{Divide, Minus, Multiply, Plus};
        let arguments = |operands: Vec<Operand<'_>>, to: DataType| {
            Vec::from_iter(operands.into_iter().map(|mut it| {
                it.cast_to(&to);
                std::mem::take(it.expr)
            }))
        };
        *expr = match expr {
            Expr::BinaryExpr(it) if matches!(it.op, Plus | Minus | Multiply | Divide) => {
                let sides = self.operands([it.left.as_mut(), it.right.as_mut()]);
                if !has(&sides, Kind::Float) || has(&sides, Kind::Other) {
                    return false;
                }
                let are_real = sides
                    .iter()
                    .all(|it| it.data_type == DataType::Float32 || !it.data_type.is_numeric());
                Arithmetic(it.op).call(arguments(
                    sides,
                    if are_real { DataType::Float32 } else { DataType::Float64 },
                ))
            }
            Expr::ScalarFunction(call) => {
                let name = call.func.name();
                let known = FUNCTIONS.iter().position(|it| it.0 == name && call.args.len() == 1);
                if known.is_none() && name != "power" {
                    return false;
                }
                let args = self.operands(&mut call.args);
                if has(&args, Kind::Other) || (name == "round" && !has(&args, Kind::Float)) {
                    return false;
                }
                let function = known.map_or_else(power_function, |nth| Checked(nth).into_udf());
                function.call(arguments(args, DataType::Float64))
            }
            _ => return false,
        };
        true
    }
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
