//! Values that `INSERT` and `UPDATE` assign to a column.
//!
//! `assign_to_column(value)` keeps a number exact, for the engine to convert.
//! `assign_to_column(value, 'column', 'type')` converts it at once, so that the rows of a `VALUES`
//! list need no common type of their own.

use crate::mode::SqlMode;
use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{ScalarValue, plan_datafusion_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use alluvium_sql::ASSIGN;

use super::function::Function;
use super::operand::{Kind, Scope};

pub(crate) fn marker() -> ScalarUDF {
    ScalarUDF::from(Marker { signature: Signature::variadic_any(Volatility::Immutable) })
}

impl Scope<'_> {
    pub(super) fn type_assignment(&self, expr: &mut Expr) -> PlanResult<bool> {
        let Expr::ScalarFunction(call) = expr else { return Ok(false) };
        let (ASSIGN, [value, target @ ..]) = (call.func.name(), call.args.as_mut_slice()) else {
            return Ok(false);
        };
        let target = Assigned::of(&target.iter().map(Expr::as_literal).collect::<Vec<_>>())?;
        let mut operand = self.operand(value);
        let is_double = target.as_ref().is_some_and(|target| target.to == DataType::Float64);
        if operand.kind == Kind::Exact && !is_double {
            operand.make_exact();
        }
        *expr = std::mem::take(value);
        target
            .map_or(Ok(()), |target| Assigned { mode: self.mode.clone(), ..target }.apply(expr))?;
        Ok(true)
    }
}

/// The call as it is lowered. Typing replaces it.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Marker {
    signature: Signature,
}

impl ScalarUDFImpl for Marker {
    fn name(&self) -> &str {
        ASSIGN
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _types: &[DataType]) -> PlanResult<DataType> {
        Err(invalid())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> PlanResult<FieldRef> {
        let value = args.arg_fields.first().ok_or_else(invalid)?;
        let target = Assigned::of(args.scalar_arguments.get(1..).unwrap_or_default())?;
        let to = target.map_or_else(|| value.data_type().clone(), |target| target.to);
        Ok(Arc::new(Field::new(ASSIGN, to, true)))
    }

    fn invoke_with_args(&self, _args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        Err(invalid())
    }
}

fn invalid() -> datafusion::error::DataFusionError {
    plan_datafusion_err!("{ASSIGN} takes a value, and optionally a column's name and type")
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Assigned {
    column: String,
    to: DataType,
    mode: SqlMode,
}

impl Assigned {
    fn of(target: &[Option<&ScalarValue>]) -> PlanResult<Option<Self>> {
        match target {
            [] => Ok(None),
            [Some(ScalarValue::Utf8(Some(column))), Some(ScalarValue::Utf8(Some(to)))] => {
                Ok(Some(Self { column: column.clone(), to: to.parse()?, mode: SqlMode::default() }))
            }
            _ => Err(invalid()),
        }
    }
}

impl Function for Assigned {
    const NAME: &'static str = "assigned";

    fn result_type(&self, _first: &DataType) -> DataType {
        self.to.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        self.mode.assign(&args[0], &self.to).map_err(|reason| {
            let message = format!("invalid value for column {:?}: {reason}", self.column);
            ArrowError::CastError(message).into()
        })
    }
}
