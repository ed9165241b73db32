//! The size limit for `||` on strings. DataFusion plans `||` on lists as a function.

use std::sync::Arc;

use datafusion::arrow::compute::kernels::concat_elements::concat_elements_dyn;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::{BinaryExpr, ScalarFunction};
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::type_coercion::binary::BinaryTypeCoercer;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable as _, Operator, ReturnFieldArgs, ScalarFunctionArgs,
    ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::{Growth, check};

const NAME: &str = "||";

/// Puts [`Concat`] in the place of the operator.
#[derive(Debug)]
pub struct BoundConcat;

/// Two texts, one behind the other.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Concat {
    signature: Signature,
}

impl FunctionRewrite for BoundConcat {
    fn name(&self) -> &'static str {
        "bound_joints"
    }

    fn rewrite(
        &self,
        part: Expr,
        schema: &DFSchema,
        _config: &ConfigOptions,
    ) -> PlanResult<Transformed<Expr>> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = part else {
            return Ok(Transformed::no(part));
        };
        // The type of a parameter is not known yet.
        let is_text = op == Operator::StringConcat
            && left
                .get_type(schema)
                .and_then(|left| joined(&[left, right.get_type(schema)?]))
                .is_ok();
        if !is_text {
            return Ok(Transformed::no(Expr::BinaryExpr(BinaryExpr { left, op, right })));
        }
        let signature = Signature::user_defined(Volatility::Immutable);
        let func = Arc::new(ScalarUDF::from(Concat { signature }));
        let call = ScalarFunction { func, args: vec![*left, *right] };
        Ok(Transformed::yes(Expr::ScalarFunction(call)))
    }
}

/// Returns the type of two texts together, which both of them get.
fn joined(types: &[DataType]) -> PlanResult<DataType> {
    BinaryTypeCoercer::new(&types[0], &Operator::StringConcat, &types[1]).get_result_type()
}

impl ScalarUDFImpl for Concat {
    fn name(&self) -> &'static str {
        NAME
    }

    fn schema_name(&self, args: &[Expr]) -> PlanResult<String> {
        Ok(format!("{} {NAME} {}", args[0].schema_name(), args[1].schema_name()))
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        Ok(vec![joined(types)?; 2])
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        joined(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> PlanResult<FieldRef> {
        let types: Vec<_> = args.arg_fields.iter().map(|field| field.data_type().clone()).collect();
        let is_nullable = args.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(NAME, joined(&types)?, is_nullable)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        // The optimizer puts a NULL without a type where a subquery finds no row.
        if args.args.iter().any(|side| side.data_type().is_null()) {
            let nothing = ScalarValue::try_from(args.return_field.data_type())?;
            return Ok(ColumnarValue::Scalar(nothing));
        }
        check(NAME, Growth::Joined, &args)?;
        let sides = ColumnarValue::values_to_arrays(&args.args)?;
        let joined = concat_elements_dyn(sides[0].as_ref(), sides[1].as_ref())?;
        match args.args.iter().all(|side| matches!(side, ColumnarValue::Scalar(_))) {
            true => Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&joined, 0)?)),
            false => Ok(ColumnarValue::Array(joined)),
        }
    }
}
