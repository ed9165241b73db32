//! The library's scalar functions in a plan.
//!
//! A session has an [`Unresolved`] function for each name, which gives a result column its name. A
//! plan has the [`Resolved`] overload that the binder chose, or DataFusion's function of that name.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use alluvium_functions::{Function, Type};

use super::patterns::as_operator;
use super::{QUALIFIER, column_names, failure, resolved};
use crate::cancellation::check_cancelled;

#[derive(Debug, PartialEq, Eq, Hash)]
pub struct Unresolved {
    /// The name in the library.
    pub function: &'static str,
    /// DataFusion's function. Where it takes the arguments, it gives the result its name and type.
    pub built_in: Option<Arc<ScalarUDF>>,
    signature: Signature,
}

impl Unresolved {
    pub fn udf(function: &'static str, built_in: Option<Arc<ScalarUDF>>) -> ScalarUDF {
        let mut signature = Signature::user_defined(Volatility::Immutable);
        if let Some(other) = built_in.as_ref().map(|it| it.signature()) {
            signature.volatility = other.volatility;
            signature.parameter_names.clone_from(&other.parameter_names);
        }
        Self { function, built_in, signature }.into()
    }

    pub fn of(udf: &ScalarUDF) -> Option<&Self> {
        udf.inner().downcast_ref()
    }

    /// Returns the result of DataFusion's function, if that takes the arguments.
    pub(crate) fn built_in_field(&self, args: &ReturnFieldArgs<'_>) -> Option<FieldRef> {
        let built_in = self.built_in.as_deref()?;
        let arg_fields = &fields_with_udf(args.arg_fields, built_in).ok()?;
        built_in.return_field_from_args(ReturnFieldArgs { arg_fields, ..*args }).ok()
    }
}

impl ScalarUDFImpl for Unresolved {
    fn name(&self) -> &str {
        self.built_in.as_ref().map_or(self.function, |it| it.name())
    }

    /// DataFusion's own aliases, such as `list_remove`, keep its function.
    fn aliases(&self) -> &[String] {
        let renamed = self.built_in.as_ref().filter(|it| it.name() != self.function);
        renamed.map_or(&[], |it| it.aliases())
    }

    fn schema_name(&self, args: &[Expr]) -> PlanResult<String> {
        match (column_names::with_template(self.function, args), &self.built_in) {
            (Some(name), _) => Ok(name),
            (None, Some(built_in)) => built_in.schema_name(args),
            (None, None) => Ok(column_names::of_call(self.function, args)),
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        Ok(types.to_vec())
    }

    fn return_type(&self, _types: &[DataType]) -> PlanResult<DataType> {
        internal_err!("the type of {} depends on its literals", self.function)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> PlanResult<FieldRef> {
        if let Some(field) = self.built_in_field(&args) {
            return Ok(field);
        }
        let types = args.arg_fields.iter().zip(args.scalar_arguments).map(|it| match it {
            (_, Some(ScalarValue::Utf8(_))) => Type::Unknown,
            (field, _) => Type::of(field.data_type(), None),
        });
        let first = args.arg_fields.first().map_or(&DataType::Null, |field| field.data_type());
        let to = resolved(self.function, &Vec::from_iter(types))?.data_type(first);
        Ok(Arc::new(Field::new(self.function, to, true)))
    }

    fn invoke_with_args(&self, _args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        internal_err!("a call of {} was not resolved", self.function)
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub struct Resolved {
    name: String,
    function: Function,
    to: DataType,
    signature: Signature,
}

impl Resolved {
    pub fn udf(function: Function, to: DataType) -> ScalarUDF {
        let name = format!("{QUALIFIER}{}", function.name());
        Self { name, function, to, signature: Signature::user_defined(Volatility::Immutable) }
            .into()
    }
}

impl ScalarUDFImpl for Resolved {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        Ok(types.to_vec())
    }

    fn return_type(&self, _types: &[DataType]) -> PlanResult<DataType> {
        Ok(self.to.clone())
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> PlanResult<ExprSimplifyResult> {
        let operator = (self.function.name() == "regexp_like").then(|| as_operator(&args, info));
        Ok(operator
            .flatten()
            .map_or(ExprSimplifyResult::Original(args), ExprSimplifyResult::Simplified))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let is_constant = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let arrays = args.args.into_iter().map(|arg| arg.into_array(1));
        let rows = if is_constant { 1 } else { args.number_rows };
        let arrays = arrays.collect::<PlanResult<Vec<_>>>()?;
        let is_cancelled = || check_cancelled(&args.config_options).is_err();
        let result = self.function.evaluate_until(&arrays, rows, &self.to, &is_cancelled);
        let result = result.map_err(|error| failure(self.function.name(), error))?;
        Ok(match is_constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?),
            false => ColumnarValue::Array(result),
        })
    }
}
