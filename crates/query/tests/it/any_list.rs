//! The rewrite of `= ANY` to `IN`.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::functions_nested::array_has::array_has_udf;
use datafusion::functions_nested::make_array::make_array_udf;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite as _;
use datafusion::logical_expr::{Expr, col, lit};

use alluvium_query::internals::AnyToInList;

fn rewritten(list: Expr) -> Expr {
    let call = ScalarFunction::new_udf(array_has_udf(), vec![list, col("price")]);
    let (schema, config) = (DFSchema::empty(), ConfigOptions::new());
    let done = AnyToInList.rewrite(Expr::ScalarFunction(call), &schema, &config);
    done.expect("it is rewritten").data
}

fn list_of(values: &[ScalarValue]) -> Expr {
    let list = ScalarValue::new_list_nullable(values, &DataType::Int64);
    Expr::Literal(ScalarValue::List(list), None)
}

#[test]
fn a_list_that_is_a_value_is_compared_value_by_value() {
    let values = [ScalarValue::from(1_i64), ScalarValue::Int64(None)];
    let expected = col("price").in_list(vec![lit(1_i64), lit(ScalarValue::Int64(None))], false);
    assert_eq!(rewritten(list_of(&values)), expected);
    assert_eq!(rewritten(list_of(&[])), lit(false));
}

#[test]
fn a_list_that_is_written_out_is_compared_value_by_value() {
    let list = ScalarFunction::new_udf(make_array_udf(), vec![lit(1_i64), lit(2.5)]);
    let expected = col("price").in_list(vec![lit(1_i64), lit(2.5)], false);
    assert_eq!(rewritten(Expr::ScalarFunction(list)), expected);
}

#[test]
fn a_list_that_is_a_column_is_looked_into() {
    assert!(matches!(rewritten(col("prices")), Expr::ScalarFunction(_)));
}
