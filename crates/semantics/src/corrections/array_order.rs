//! The order of arrays, in which a NULL element is greater than every value.
//!
//! Arrow's comparisons put it first, and its sorts put it wherever a NULL array goes.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BinaryArray};
use datafusion::arrow::compute::kernels::{cmp, zip::zip};
use datafusion::arrow::compute::{SortOptions, cast, is_null, or_kleene};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, Operator, SortExpr};

use super::function::Function;
use super::rewrite::{replace, type_of};
use crate::vector::is_vector;

fn is_array(expr: &Expr, schema: &DFSchema) -> bool {
    let own = type_of(expr, schema);
    own.is_list() && !is_vector(&own)
}

fn wrap(array: &mut Expr) {
    replace(array, |array| ArrayKey.call(vec![array.unalias()]));
}

/// Has `<` and its relatives, `greatest` and `least` compare keys.
pub(super) fn guard(expr: &mut Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::BinaryExpr(it)
            if matches!(it.op, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq)
                && is_array(&it.left, schema)
                && is_array(&it.right, schema) =>
        {
            [&mut it.left, &mut it.right].into_iter().for_each(|side| wrap(side));
        }
        Expr::ScalarFunction(call)
            if matches!(call.name(), "greatest" | "least")
                && call.args.iter().all(|it| is_array(it, schema)) =>
        {
            let is_greatest = call.name() == "greatest";
            *expr = ExtremeArray { is_greatest }.call(std::mem::take(&mut call.args));
        }
        _ => return false,
    }
    true
}

/// Sorts arrays by their keys where NULLs are the least.
pub(super) fn guard_order(keys: &mut [SortExpr], schema: &DFSchema) -> bool {
    let is_wrong = |key: &&mut SortExpr| key.asc == key.nulls_first && is_array(&key.expr, schema);
    0 < keys.iter_mut().filter(is_wrong).map(|key| wrap(&mut key.expr)).count()
}

/// Bytes that have the order of their arrays.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ArrayKey;

impl Function for ArrayKey {
    const NAME: &'static str = "array_key";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Binary
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let order = SortOptions { descending: false, nulls_first: false };
        let field = SortField::new_with_options(args[0].data_type().clone(), order);
        let rows = RowConverter::new(vec![field])?.convert_columns(&args[..1])?;
        let (offsets, bytes, _) = rows.try_into_binary()?.into_parts();
        Ok(Arc::new(BinaryArray::new(offsets, bytes, args[0].logical_nulls())))
    }
}

/// `greatest` or `least` of arrays.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ExtremeArray {
    is_greatest: bool,
}

impl Function for ExtremeArray {
    const NAME: &'static str = "extreme_array";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let beats = if self.is_greatest { cmp::gt } else { cmp::lt };
        args[1..].iter().try_fold(Arc::clone(&args[0]), |best, next| {
            let next = cast(next, best.data_type())?;
            let [new, old] = [&next, &best].map(|it| ArrayKey.evaluate(std::slice::from_ref(it)));
            let is_better = or_kleene(&beats(&new?, &old?)?, &is_null(&best)?)?;
            Ok(zip(&is_better, &next, &best)?)
        })
    }
}
