//! Connects the function library, `alluvium_functions`, to DataFusion.

#![expect(clippy::wildcard_enum_match_arm, reason = "few of Arrow's types need their own arm")]

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use datafusion::common::plan_datafusion_err;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::execution::{FunctionRegistry as _, SessionStateBuilder};
use datafusion::logical_expr::Expr;

use alluvium_functions::{Error, Function, Kind, Type};

pub mod aggregate;
pub mod clock;
mod column_names;
mod interval_total;
pub mod json;
mod operators;
pub mod patterns;
mod plain;
pub mod scalar;

use aggregate::Aggregate;
pub use plain::Plain;
use scalar::Unresolved;

/// Precedes the name of a resolved call, so that no rule takes it for DataFusion's function.
pub const QUALIFIER: &str = "pg_catalog.";

/// Adds the operators to a session.
pub fn with_operators(mut builder: SessionStateBuilder) -> SessionStateBuilder {
    builder.expr_planners().get_or_insert_default().insert(0, Arc::new(operators::Operators));
    builder
}

/// Adds the functions to a session. Building it again would restore those that have an alias.
pub fn install(state: &mut SessionState) -> PlanResult<()> {
    for cast in json::casts() {
        state.register_udf(Arc::new(cast.into()))?;
    }
    for (name, kind) in alluvium_functions::names() {
        if kind == Kind::Scalar {
            let built_in = state.scalar_functions().get(name).cloned();
            state.register_udf(Arc::new(Unresolved::udf(name, built_in)))?;
        } else {
            let built_in = state.aggregate_functions().get(name).cloned();
            state.register_udaf(Arc::new(Aggregate::udf(name, kind, built_in)))?;
        }
    }
    Ok(())
}

/// Returns a call of a function that only the library has.
pub fn call(name: &'static str, args: Vec<Expr>) -> Expr {
    Unresolved::udf(name, None).call(args)
}

pub fn resolved(name: &str, types: &[Type]) -> PlanResult<Function> {
    alluvium_functions::resolve(name, types).ok_or_else(|| {
        let types = Vec::from_iter(types.iter().map(Type::to_string)).join(", ");
        let hint = "you might need to add explicit type casts";
        plan_datafusion_err!("function {name}({types}) does not exist; {hint}")
    })
}

fn evaluate(
    function: &Function,
    args: &[ArrayRef],
    rows: usize,
    to: &DataType,
) -> PlanResult<ArrayRef> {
    function.evaluate(args, rows, to).map_err(|error| failure(function.name(), error))
}

fn failure(function: &str, error: Error) -> DataFusionError {
    match error {
        Error::TooLarge => {
            DataFusionError::ResourcesExhausted(format!("the result of {function} {error}"))
        }
        Error::Cancelled => DataFusionError::Execution(error.to_string()),
        Error::Arrow { source } => source.into(),
        Error::Argument { .. } => ArrowError::ExternalError(Box::new(error)).into(),
    }
}
