//! Scalar functions that the corrections put into a plan.

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

/// A function of arrays of equal length. Its arguments are not coerced.
pub(super) trait Function: Debug + Eq + Hash + Send + Sync + Sized + 'static {
    const NAME: &'static str;
    /// Whether an unnamed result column is named as if it were the first argument.
    const IS_NAMED_BY_ARGUMENT: bool = false;

    fn name(&self) -> &'static str {
        Self::NAME
    }

    fn result_type(&self, first: &DataType) -> DataType;

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef>;

    /// Whether the result is declared nullable even if no argument is.
    fn is_always_nullable(&self) -> bool {
        false
    }

    fn volatility(&self) -> Volatility {
        Volatility::Immutable
    }

    fn into_udf(self) -> ScalarUDF {
        let signature = Signature::variadic_any(self.volatility());
        ScalarUDF::from(Udf { function: self, signature })
    }

    fn call(self, args: Vec<Expr>) -> Expr {
        self.into_udf().call(args)
    }

    /// Returns the first argument, if `expr` is a call of this function.
    fn argument_of(expr: &Expr) -> Option<&Expr> {
        let Expr::ScalarFunction(call) = expr else { return None };
        call.args.first().filter(|_| call.func.inner().is::<Udf<Self>>())
    }

    /// Replaces a call of this function by its first argument.
    fn unwrap_call(expr: &mut Expr) -> bool {
        let is_call = Self::argument_of(expr).is_some();
        if is_call && let Expr::ScalarFunction(call) = expr {
            *expr = call.args.swap_remove(0);
        }
        is_call
    }

    /// Wraps an expression in a call. A literal is evaluated at once.
    fn apply(self, expr: &mut Expr) -> PlanResult<()> {
        *expr = match std::mem::take(expr) {
            Expr::Literal(value, _) => {
                let result = self.evaluate(&[value.to_array()?])?;
                Expr::Literal(ScalarValue::try_from_array(&result, 0)?, None)
            }
            other => self.call(vec![other]),
        };
        Ok(())
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Udf<F> {
    function: F,
    signature: Signature,
}

impl<F: Function> ScalarUDFImpl for Udf<F> {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn schema_name(&self, args: &[Expr]) -> PlanResult<String> {
        let names: Vec<String> = args.iter().map(|arg| arg.schema_name().to_string()).collect();
        Ok(match names.first().filter(|_| F::IS_NAMED_BY_ARGUMENT) {
            Some(first) => first.clone(),
            None => format!("{}({})", self.name(), names.join(",")),
        })
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        Ok(self.function.result_type(types.first().unwrap_or(&DataType::Null)))
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> PlanResult<FieldRef> {
        let first = args.arg_fields.first().map_or(&DataType::Null, |field| field.data_type());
        let is_nullable = self.function.is_always_nullable()
            || args.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(F::NAME, self.function.result_type(first), is_nullable)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        // The optimizer puts a NULL without a type where a subquery finds no row.
        if args.args.iter().any(|arg| arg.data_type().is_null()) {
            return Ok(ColumnarValue::Scalar(ScalarValue::try_from(args.return_type())?));
        }
        let result = self.function.evaluate(&ColumnarValue::values_to_arrays(&args.args)?)?;
        Ok(match args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_))) {
            true if args.number_rows == 0 => ColumnarValue::Array(result.slice(0, 0)),
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?),
            false => ColumnarValue::Array(result),
        })
    }
}
