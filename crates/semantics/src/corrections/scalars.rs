//! Scalar functions and operators that DataFusion gets wrong for some arguments.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::numeric::neg;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, DecimalType as _, Int64Type};
use datafusion::arrow::error::ArrowError;
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, ExprSchemable as _, lit, when};

use super::function::Function;
use super::rewrite::type_of;

pub(super) fn guard(expr: &mut Expr, schema: &DFSchema) -> PlanResult<bool> {
    match expr {
        Expr::Negative(value) => {
            let data_type = type_of(value, schema);
            if !data_type.is_decimal() && !matches!(data_type, DataType::Interval(_)) {
                return Ok(false);
            }
            *expr = std::mem::take(value.as_mut());
            Negated.apply(expr).map(|()| true)
        }
        Expr::BinaryExpr(binary) if binary.op.is_numerical_operators() => {
            let may_overflow = matches!(type_of(expr, schema), DataType::Decimal128(38, _));
            if may_overflow {
                WithinPrecision.apply(expr)?;
            }
            Ok(may_overflow)
        }
        // They panic on a constant in a batch without rows, for which a `Function` gives an array.
        Expr::ScalarFunction(call) if matches!(call.name(), "ceil" | "floor") => {
            match &mut call.args[..] {
                [value] if type_of(value, schema).is_decimal() => {
                    WithinPrecision.apply(value).map(|()| true)
                }
                _ => Ok(false),
            }
        }
        // An empty string is found between all characters. Replacing it by itself changes nothing.
        Expr::ScalarFunction(call) if call.name() == "replace" => {
            let [_, from, to] = call.args.as_mut_slice() else { return Ok(false) };
            let empty = lit("").cast_to(&type_of(from, schema), schema)?;
            let is_empty = from.clone().eq(empty).and(to.clone().is_not_null());
            let empty = lit("").cast_to(&type_of(to, schema), schema)?;
            *to = when(is_empty, empty).otherwise(to.clone())?;
            Ok(true)
        }
        Expr::ScalarFunction(call) if call.name() == "date_trunc" => match &mut call.args[..] {
            [_, time] if matches!(type_of(time, schema), DataType::Timestamp(..)) => {
                Cleared.apply(time).map(|()| true)
            }
            _ => Ok(false),
        },
        _ => Ok(false),
    }
}

/// Timestamps with zero under each NULL. `date_trunc` overflows on what `min` and `max` leave there.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Cleared;

impl Function for Cleared {
    const NAME: &'static str = "cleared";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        if args[0].null_count() == 0 {
            return Ok(Arc::clone(&args[0]));
        }
        let counts = cast(&args[0], &DataType::Int64)?;
        let cleared = counts.as_primitive::<Int64Type>().unary_opt::<_, Int64Type>(Some);
        Ok(cast(&cleared, args[0].data_type())?)
    }
}

/// Refuses a decimal with 39 digits. It fits 128 bits, and Arrow prints it without the last one.
#[derive(Debug, PartialEq, Eq, Hash)]
struct WithinPrecision;

impl Function for WithinPrecision {
    const NAME: &'static str = "within_precision";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let fits = |value: i128| Decimal128Type::is_valid_decimal_precision(value, 38);
        if let Some(decimals) = args[0].as_primitive_opt::<Decimal128Type>()
            && !decimals.values().iter().copied().all(fits)
            && !decimals.iter().flatten().all(fits)
        {
            let name = alluvium_rows::schema::type_name(args[0].data_type());
            let message = format!("result is out of range for {name}");
            return Err(ArrowError::ArithmeticOverflow(message).into());
        }
        Ok(Arc::clone(&args[0]))
    }
}

/// Negation. DataFusion's fails on a constant NULL.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Negated;

impl Function for Negated {
    const NAME: &'static str = "negated";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(neg(&args[0])?)
    }
}
