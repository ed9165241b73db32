//! Batch sizes for what is copied for each row: constants, and the columns beside an `unnest`.
//!
//! A long constant makes batches smaller and is never rejected. `IN` lists are not copied, and do
//! not count.

use datafusion::arrow::array::RecordBatch;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::estimates::{VALUE_BYTES, extent, values_in};
use super::{growth_limit, too_long};

/// Returns how many rows a batch may have, so that the copies of all constants of an optimized plan take at most `bytes_max`; one row
/// can always be had.
pub fn rows_beside_constants(plan: &LogicalPlan, bytes_max: usize) -> PlanResult<usize> {
    let (mut bytes, mut is_unnested) = (0_usize, false);
    plan.apply_with_subqueries(|node| {
        // A list that becomes rows is there once; `to_unnest` sees to what stands beside it.
        if !(is_unnested && is_one_row(node)) {
            bytes = bytes.saturating_add(constants_of(node)?);
        }
        is_unnested = matches!(node, LogicalPlan::Unnest(_));
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(bytes_max.checked_div(bytes).map_or(usize::MAX, |rows| rows.max(1)))
}

fn is_one_row(node: &LogicalPlan) -> bool {
    let LogicalPlan::Projection(made) = node else { return false };
    matches!(made.input.as_ref(), LogicalPlan::EmptyRelation(_))
}

fn constants_of(node: &LogicalPlan) -> PlanResult<usize> {
    if let LogicalPlan::Values(values) = node {
        // One row of them at a time stands beside others.
        let each = |row: &Vec<Expr>| row.iter().map(constants_in).sum::<PlanResult<usize>>();
        return values.values.iter().try_fold(0, |longest: usize, row| Ok(longest.max(each(row)?)));
    }
    let mut bytes = 0_usize;
    node.apply_expressions(|expr| {
        bytes = bytes.saturating_add(constants_in(expr)?);
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(bytes)
}

/// Returns how many bytes the constants of an expression take, beyond what a number takes.
fn constants_in(expr: &Expr) -> PlanResult<usize> {
    let mut bytes = 0_usize;
    expr.apply(|part| {
        if let Expr::Literal(value, _) = part {
            let more = value.size().saturating_sub(size_of::<ScalarValue>());
            bytes = bytes.saturating_add(more);
        }
        if let Expr::InList(listed) = part
            && listed.list.iter().all(|value| matches!(value, Expr::Literal(..)))
        {
            // These are looked up.
            bytes = bytes.saturating_add(constants_in(&listed.expr)?);
            return Ok(TreeNodeRecursion::Jump);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(bytes)
}

/// Cuts rows whose lists become rows: the copies of what stands beside these take at most `bytes_max` for each part, or it has one row.
pub fn to_unnest(
    rows: &RecordBatch,
    lists: &[usize],
    bytes_max: usize,
) -> PlanResult<Vec<RecordBatch>> {
    let (mut parts, mut start, mut bytes) = (Vec::new(), 0, 0_u128);
    for at in 0..rows.num_rows() {
        let more = copied_beside(&rows.slice(at, 1), lists);
        if growth_limit() < more {
            return Err(too_long("the output of unnest for one row", growth_limit()));
        }
        bytes += more;
        if start < at && (bytes_max as u128) < bytes {
            parts.push(rows.slice(start, at - start));
            (start, bytes) = (at, more);
        }
    }
    parts.push(rows.slice(start, rows.num_rows() - start));
    Ok(parts)
}

/// Returns how many bytes one row takes when each value of its longest list has one.
fn copied_beside(row: &RecordBatch, lists: &[usize]) -> u128 {
    let values = lists.iter().map(|list| values_in(row.column(*list))).max().unwrap_or(0);
    let others = row.columns().iter().enumerate().filter(|(at, _)| !lists.contains(at));
    let each: u128 = others.map(|(_, column)| VALUE_BYTES + extent(column.as_ref())).sum();
    each.saturating_mul(values as u128)
}
