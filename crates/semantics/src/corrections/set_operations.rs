//! `EXCEPT ALL` and `INTERSECT ALL`.
//!
//! DataFusion plans them as anti and semi joins, in which one row on the right matches all its
//! duplicates on the left. Numbering the duplicates on both sides pairs them one to one.

use std::sync::Arc;

use datafusion::common::NullEquality;
use datafusion::error::Result as PlanResult;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::{
    Distinct, Expr, ExprFunctionExt as _, Join, JoinType, LogicalPlan, Window, ident,
};

use super::rewrite::{columns, project};

/// Returns whether a join is a set operation that keeps duplicates.
///
/// Before the optimizer, no other join matches NULLs, and the other set operations remove
/// duplicates on the left.
pub(super) fn keeps_duplicates(join: &Join) -> bool {
    join.null_equality == NullEquality::NullEqualsNull
        && matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
        && !matches!(*join.left, LogicalPlan::Distinct(Distinct::All(_)))
}

pub(super) fn pair_duplicates(mut join: Join) -> PlanResult<LogicalPlan> {
    let (left, right) = ("__left_duplicate", "__right_duplicate");
    let shown = columns(&join.left);
    let (left_keys, right_keys) = join.on.iter().cloned().unzip();
    join.left = numbered(join.left, left_keys, left)?;
    join.right = numbered(join.right, right_keys, right)?;
    join.on.push((ident(left), ident(right)));
    let paired = LogicalPlan::Join(join).recompute_schema()?;
    Ok(Arc::unwrap_or_clone(project(shown, Arc::new(paired))?))
}

fn numbered(input: Arc<LogicalPlan>, keys: Vec<Expr>, name: &str) -> PlanResult<Arc<LogicalPlan>> {
    let number = row_number().partition_by(keys).build()?.alias(name);
    Ok(Arc::new(LogicalPlan::Window(Window::try_new(vec![number], input)?)))
}
