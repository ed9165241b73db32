//! `column = ANY(ARRAY[...])` as an `IN` list.
//!
//! Each element is then typed by itself, so decimals and timestamps of another precision match, and
//! files are pruned as for `IN`.

use datafusion::arrow::array::Array as _;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::{InList, ScalarFunction};
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{Expr, ExprSchemable as _};

/// What DataFusion makes of `= ANY`.
const ARRAY_HAS: &str = "array_has";
/// What it makes of `ARRAY[..]`.
const MAKE_ARRAY: &str = "make_array";

/// Puts `IN` in the place of a function that looks into a list of plain values.
#[derive(Debug)]
pub struct AnyToInList;

impl FunctionRewrite for AnyToInList {
    fn name(&self) -> &'static str {
        "listed_values"
    }

    fn rewrite(
        &self,
        part: Expr,
        schema: &DFSchema,
        _config: &ConfigOptions,
    ) -> PlanResult<Transformed<Expr>> {
        let Expr::ScalarFunction(ScalarFunction { func, args }) = part else {
            return Ok(Transformed::no(part));
        };
        if func.name() == ARRAY_HAS
            && let [list, element] = args.as_slice()
            && let Some(list) = values_of(list, schema)?
        {
            if list.is_empty() {
                return Ok(Transformed::yes(Expr::Literal(ScalarValue::from(false), None)));
            }
            let listed = InList::new(Box::new(element.clone()), list, false);
            return Ok(Transformed::yes(Expr::InList(listed)));
        }
        Ok(Transformed::no(Expr::ScalarFunction(ScalarFunction { func, args })))
    }
}

/// Returns the plain values of a list that is written out, or that came as a value.
#[expect(clippy::wildcard_enum_match_arm, reason = "nothing else is a list whose values are known")]
fn values_of(list: &Expr, schema: &DFSchema) -> PlanResult<Option<Vec<Expr>>> {
    match list {
        Expr::Literal(ScalarValue::List(lists), _)
            if !lists.is_null(0) && !lists.value_type().is_nested() =>
        {
            let values = lists.value(0);
            let value = |at| Ok(Expr::Literal(ScalarValue::try_from_array(&values, at)?, None));
            (0..values.len()).map(value).collect::<PlanResult<Vec<_>>>().map(Some)
        }
        Expr::ScalarFunction(ScalarFunction { func, args }) if func.name() == MAKE_ARRAY => {
            let is_plain = |arg: &Expr| arg.get_type(schema).is_ok_and(|arg| !arg.is_nested());
            Ok(args.iter().all(is_plain).then(|| args.clone()))
        }
        _ => Ok(None),
    }
}
