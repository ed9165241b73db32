//! Turns `regexp_like` with a constant pattern into the operator, by which a scan prunes files.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{Expr, Operator, binary_expr, lit};

use alluvium_functions::{POSTGRESQL_SYNTAX, linear_pattern};

/// The longest constant pattern of an operator, which no cancellation stops within a batch.
pub const SHORT_BYTES_MAX: usize = 1024;

/// Returns the operator, once a pattern in PostgreSQL's syntax has been folded to a short constant
/// that Rust's syntax can express.
pub(super) fn as_operator(args: &[Expr], info: &SimplifyContext) -> Option<Expr> {
    let constant = |nth: usize| args[nth].as_literal()?.try_as_str()?;
    let op = match constant(2)? {
        "" => Operator::RegexMatch,
        "i" => Operator::RegexIMatch,
        _ => return None,
    };
    let pattern = linear_pattern(constant(1)?.strip_prefix(POSTGRESQL_SYNTAX)?)?;
    let to = info.get_data_type(&args[0]).ok().filter(DataType::is_string)?;
    // The simplifier would make an escape of `LIKE` from a backslash.
    let is_safe = pattern.len() <= SHORT_BYTES_MAX && !pattern.contains(r"\\");
    let pattern = ScalarValue::from(pattern).cast_to(&to).ok().filter(|_| is_safe)?;
    Some(binary_expr(args[0].clone(), op, lit(pattern)))
}
