//! Integer `+`, `-`, `*` and negation that fail on overflow. DataFusion's wrap around.

use std::sync::Arc;

use datafusion::arrow::compute::kernels::numeric;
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
    ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
use datafusion::physical_expr_common::datum::apply;

/// Puts [`Checked`] in the place of the operators.
#[derive(Debug)]
pub struct CheckIntegers;

/// An operator between integers.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Checked {
    operator: Operator,
    signature: Signature,
}

impl FunctionRewrite for CheckIntegers {
    fn name(&self) -> &'static str {
        "check_integers"
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "nothing else wraps around")]
    fn rewrite(
        &self,
        part: Expr,
        schema: &DFSchema,
        _config: &ConfigOptions,
    ) -> PlanResult<Transformed<Expr>> {
        let part = match part {
            Expr::Negative(value) => match value.get_type(schema) {
                Ok(of) if of.is_signed_integer() => lit(ScalarValue::new_zero(&of)?) - *value,
                Ok(_) | Err(_) => Expr::Negative(value),
            },
            other => other,
        };
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = part else {
            return Ok(Transformed::no(part));
        };
        let wraps = matches!(op, Operator::Plus | Operator::Minus | Operator::Multiply);
        // The type of a parameter is not known yet.
        let is_integer = |side: &Expr| side.get_type(schema).is_ok_and(|side| side.is_integer());
        if !wraps || !is_integer(&left) || !is_integer(&right) {
            return Ok(Transformed::no(Expr::BinaryExpr(BinaryExpr { left, op, right })));
        }
        let signature = Signature::user_defined(Volatility::Immutable);
        let func = Arc::new(ScalarUDF::from(Checked { operator: op, signature }));
        let call = ScalarFunction { func, args: vec![*left, *right] };
        Ok(Transformed::yes(Expr::ScalarFunction(call)))
    }
}

impl ScalarUDFImpl for Checked {
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other operator comes here")]
    fn name(&self) -> &'static str {
        match self.operator {
            Operator::Plus => "checked_add",
            Operator::Minus => "checked_subtract",
            _ => "checked_multiply",
        }
    }

    fn schema_name(&self, args: &[Expr]) -> PlanResult<String> {
        Ok(format!("{} {} {}", args[0].schema_name(), self.operator, args[1].schema_name()))
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        // A difference may be below zero, such as that of two ranks.
        if self.operator == Operator::Minus && types.iter().all(DataType::is_unsigned_integer) {
            return Ok(vec![DataType::Int64; 2]);
        }
        let sides = BinaryTypeCoercer::new(&types[0], &self.operator, &types[1]);
        let (left, right) = sides.get_input_types()?;
        Ok(vec![left, right])
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        BinaryTypeCoercer::new(&types[0], &self.operator, &types[1]).get_result_type()
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> PlanResult<FieldRef> {
        let types: Vec<_> = args.arg_fields.iter().map(|field| field.data_type().clone()).collect();
        let is_nullable = args.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(self.name(), self.return_type(&types)?, is_nullable)))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "no other operator comes here")]
    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        // The optimizer puts a NULL without a type where a subquery finds no row.
        if args.args.iter().any(|side| side.data_type().is_null()) {
            let nothing = ScalarValue::try_from(args.return_field.data_type())?;
            return Ok(ColumnarValue::Scalar(nothing));
        }
        let kernel = match self.operator {
            Operator::Plus => numeric::add,
            Operator::Minus => numeric::sub,
            _ => numeric::mul,
        };
        apply(&args.args[0], &args.args[1], kernel)
    }
}
