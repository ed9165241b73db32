//! Ranks and lengths, which PostgreSQL types as signed integers and DataFusion as `UInt64`.
//!
//! Beside a signed integer DataFusion makes decimals of them, so that `row_number() / 7` has a
//! fraction, and the difference of two of them cannot be negative.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Column;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::rewrite::type_of;
use crate::functions::QUALIFIER;

const COUNTING_FUNCTIONS: [&str; 10] = [
    "approx_distinct",
    "array_length",
    "array_ndims",
    "array_position",
    "cardinality",
    "dense_rank",
    "ntile",
    "rank",
    "regr_count",
    "row_number",
];

/// Returns whether a `UInt64` comes from counting functions alone. A stored one may not fit `Int64`.
pub(super) fn is_count(expr: &Expr, inputs: &[&LogicalPlan]) -> bool {
    let name = match expr {
        Expr::Column(column) => return is_count_column(column, inputs),
        Expr::ScalarSubquery(inner) => return is_count_output(&inner.subquery, 0),
        Expr::ScalarFunction(call) => call.name().trim_start_matches(QUALIFIER),
        Expr::AggregateFunction(call) => call.func.name(),
        Expr::WindowFunction(call) => call.fun.name(),
        _ => "",
    };
    if COUNTING_FUNCTIONS.contains(&name) {
        return true;
    }
    let schema = merge_schema(inputs);
    let mut unsigned = Vec::new();
    let visited = expr.apply_children(|child| {
        if type_of(child, &schema) == DataType::UInt64 {
            unsigned.push(child);
        }
        Ok(TreeNodeRecursion::Continue)
    });
    visited.is_ok() && !unsigned.is_empty() && unsigned.iter().all(|it| is_count(it, inputs))
}

fn is_count_column(column: &Column, inputs: &[&LogicalPlan]) -> bool {
    let found = |input: &&LogicalPlan| {
        Some(is_count_output(input, input.schema().maybe_index_of_column(column)?))
    };
    inputs.iter().find_map(found).unwrap_or(false)
}

fn is_count_output(plan: &LogicalPlan, index: usize) -> bool {
    let inputs = plan.inputs();
    let by_name = || is_count_column(&plan.schema().qualified_field(index).into(), &inputs);
    // Aggregates and window functions give the last columns.
    let computed = |exprs: &[Expr]| {
        let place = (index + exprs.len()).checked_sub(plan.schema().fields().len());
        place.map_or_else(by_name, |place| is_count(&exprs[place], &inputs))
    };
    match plan {
        LogicalPlan::Projection(projection) => is_count(&projection.expr[index], &inputs),
        LogicalPlan::Aggregate(aggregate) => computed(&aggregate.aggr_expr),
        LogicalPlan::Window(window) => computed(&window.window_expr),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            inputs.iter().all(|input| is_count_output(input, index))
        }
        _ => by_name(),
    }
}
