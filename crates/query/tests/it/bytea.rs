//! String literals that stand for `bytea` values.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::expr_rewriter::FunctionRewrite as _;
use datafusion::logical_expr::{Expr, cast, col, lit};

use alluvium_query::internals::ByteaLiterals;

fn check(part: Expr, expect: Expr) {
    let done = ByteaLiterals.rewrite(part, &DFSchema::empty(), &ConfigOptions::new());
    assert_eq!(done.expect("it is rewritten").data, expect);
}

#[test]
fn a_text_that_stands_for_bytes_is_them() {
    let written = || lit("\\x01fF");
    let bytes = || Expr::Literal(ScalarValue::Binary(Some(vec![1, 255])), None);
    check(cast(written(), DataType::Binary), cast(bytes(), DataType::Binary));
    check(bytes().eq(written()), bytes().eq(bytes()));
    check(written().eq(bytes()), bytes().eq(bytes()));
    check(
        bytes().in_list(vec![written(), lit("x")], false),
        bytes().in_list(vec![bytes(), lit("x")], false),
    );
}

#[test]
fn any_other_text_stays_what_it_is() {
    let same = |part: Expr| check(part.clone(), part);
    same(cast(lit("\\x01fF"), DataType::Utf8));
    same(lit("a").eq(lit("\\x01")));
    same(col("unknown").eq(lit("\\x01")));
    for text in ["\\x1", "\\xzz", "\\xé1", "x01", ""] {
        same(cast(lit(text), DataType::Binary));
    }
}
