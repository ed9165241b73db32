//! `ANY` over an array. DataFusion ignores the NULL elements, and gives NULL for an empty array.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, ScalarUDF, cast, in_list, lit};

use super::function::Function;

/// `any_of(x = ANY(array), array)` is the comparison's right result.
pub(crate) const ANY_OF: &str = "any_of";

pub(super) fn any_of() -> ScalarUDF {
    AnyOf.into_udf()
}

/// Writes `x = ANY(ARRAY[..]::type[])` as an `IN` list, whose values are typed one by one.
pub(super) fn expand_cast_list(expr: &mut Expr) -> bool {
    let Expr::ScalarFunction(call) = &*expr else { return false };
    let [Expr::Cast(list), value] = call.args.as_slice() else { return false };
    let (Expr::ScalarFunction(array), DataType::List(element)) =
        (list.expr.as_ref(), list.field.data_type())
    else {
        return false;
    };
    if array.name() != "make_array" || element.data_type().is_nested() {
        return false;
    }
    let values = array.args.iter().map(|value| cast(value.clone(), element.data_type().clone()));
    *expr = match array.args.is_empty() {
        true => lit(false),
        false => in_list(value.clone(), values.collect(), false),
    };
    true
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AnyOf;

impl Function for AnyOf {
    const NAME: &'static str = ANY_OF;
    const IS_NAMED_BY_ARGUMENT: bool = true;

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let lists = args.get(1).and_then(|lists| lists.as_list_opt::<i32>());
        let (Some(found), Some(lists)) = (args[0].as_boolean_opt(), lists) else {
            return Ok(Arc::clone(&args[0]));
        };
        let results = found.iter().zip(lists.iter()).map(|row| match row {
            (_, Some(list)) if list.is_empty() => Some(false),
            (Some(false), Some(list)) if list.logical_null_count() > 0 => None,
            (found, _) => found,
        });
        Ok(Arc::new(results.collect::<BooleanArray>()))
    }

    fn is_always_nullable(&self) -> bool {
        true
    }
}
