//! The signatures of DataFusion's functions, by which the binder types their calls.

use datafusion::arrow::datatypes::DataType;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{Expr, ExprSchemable as _};

use alluvium_semantics::functions::aggregate::Aggregate;
use alluvium_semantics::functions::scalar::Unresolved;
use alluvium_semantics::vector::takes_vectors;
use alluvium_sql::{Argument, Call, Callee, Signature, any_vector};

use super::expressions::{Exprs, literal, variable};

/// Returns the functions that a name stands for in a session.
pub(super) fn callee(written: &str, state: &SessionState) -> Callee {
    let (name, shared) = if let Some(it) = state.scalar_functions().get(written) {
        (it.name(), Unresolved::of(it).map(|it| (it.function, it.built_in.is_some())))
    } else if let Some(it) = state.window_functions().get(written) {
        (it.name(), None)
    } else if let Some(it) = state.aggregate_functions().get(written) {
        (it.name(), Aggregate::unresolved(it).map(|it| (it.name, it.built_in.is_some())))
    } else {
        (written, None)
    };
    Callee {
        name: name.to_owned(),
        library: shared.map(|it| it.0),
        is_own: shared.is_none_or(|it| it.1),
    }
}

impl Exprs<'_> {
    pub(super) fn signature(&self, call: &Call, arguments: Vec<Argument<'_>>) -> Option<Signature> {
        let (state, name) = (self.state, call.name.as_str());
        if !callee(name, state).is_own {
            return None;
        }
        let has_null = arguments.iter().any(|it| matches!(it, Argument::Of(DataType::Null)));
        let args = Vec::from_iter(arguments.into_iter().map(|it| match it {
            Argument::Constant(value) => literal(value),
            Argument::Of(data_type) => variable(String::new(), data_type),
        }));
        let call = call.without_clauses();
        let lowered = match state.scalar_functions().contains_key(name) {
            false if state.window_functions().contains_key(name) => self.window(&call, args),
            false if state.aggregate_functions().contains_key(name) => self.aggregate(&call, args),
            _ => self.scalar(&call, args),
        };
        let lowered = lowered.ok()?;
        let (name, parameters) = match &lowered {
            // The library's function of that name would take the call too.
            Expr::ScalarFunction(it)
                if has_null
                    || Unresolved::of(&it.func).is_some()
                    || takes_vectors(it, self.schema) =>
            {
                (it.name(), self.parameters(it)?)
            }
            Expr::ScalarFunction(it) => (it.name(), Vec::new()),
            Expr::AggregateFunction(it) => (it.func.name(), Vec::new()),
            _ => (name, Vec::new()),
        };
        let result = lowered.get_type(self.schema).ok()?;
        Some(Signature { name: name.to_owned(), parameters, result })
    }

    fn parameters(&self, call: &ScalarFunction) -> Option<Vec<DataType>> {
        if takes_vectors(call, self.schema) {
            return Some(vec![any_vector(); call.args.len()]);
        }
        let function = match Unresolved::of(&call.func) {
            Some(shared) => shared.built_in.as_ref().unwrap_or(&call.func),
            None => &call.func,
        };
        let fields = call.args.iter().map(|it| Some(it.to_field(self.schema).ok()?.1));
        let fields =
            fields_with_udf(&fields.collect::<Option<Vec<_>>>()?, function.as_ref()).ok()?;
        Some(fields.iter().map(|it| it.data_type().clone()).collect())
    }
}
