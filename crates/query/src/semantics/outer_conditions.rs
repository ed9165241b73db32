//! The conditions of a scalar subquery that refer to the outer query other than by an equality.
//!
//! DataFusion joins only on equalities, so these are moved out of the subquery or made independent
//! of the outer query.

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, LogicalPlan, Operator};

use super::correlation::filtered;
use super::rewrite::{edit_up, type_of};
use super::subqueries::nested;

/// Returns the rows of a subquery without the conditions that depend on the `outer` row alone, and
/// those conditions as an expression of the outer query.
pub(super) fn separate(
    rows: Arc<LogicalPlan>,
    outer: &DFSchema,
) -> PlanResult<(Arc<LogicalPlan>, Option<Expr>)> {
    let LogicalPlan::Filter(filter) = rows.as_ref() else { return Ok((rows, None)) };
    let conditions = split_conjunction(&filter.predicate);
    let key = |condition: &Expr| integer_key(condition, filter.input.schema());
    let keys: Vec<_> = conditions.iter().filter_map(|condition| key(condition)).collect();
    let is_local = |part: &Expr| match part {
        Expr::OuterReferenceColumn(_, column) => !outer.has_column(column),
        _ => matches!(part, Expr::Column(_)) || nested(part).is_some() || part.is_volatile_node(),
    };
    let (mut inside, mut outside) = (Vec::new(), Vec::new());
    for mut condition in conditions.into_iter().cloned() {
        let is_outer = condition.contains_outer() && !condition.exists(|it| Ok(is_local(it)))?;
        if key(&condition).is_none() {
            edit_up(&mut condition, &mut |part| {
                let Expr::OuterReferenceColumn(_, column) = &*part else { return Ok(false) };
                let equal = keys.iter().find(|(outer, _)| outer == part).map(|it| it.1.clone());
                let replacement = if is_outer { Some(column.clone().into()) } else { equal };
                Ok(replacement.map(|it| *part = it).is_some())
            })?;
        }
        if is_outer { &mut outside } else { &mut inside }.push(condition);
    }
    Ok((filtered(inside, Arc::clone(&filter.input))?, conjunction(outside)))
}

/// Returns the outer and the inner column of an equality of integers of one type. Either can then
/// stand for the other.
fn integer_key(condition: &Expr, schema: &DFSchema) -> Option<(Expr, Expr)> {
    let Expr::BinaryExpr(equality) = condition else { return None };
    let ((outer @ Expr::OuterReferenceColumn(field, _), inner @ Expr::Column(_))
    | (inner @ Expr::Column(_), outer @ Expr::OuterReferenceColumn(field, _))) =
        (equality.left.as_ref(), equality.right.as_ref())
    else {
        return None;
    };
    let is_same = field.data_type().is_integer() && *field.data_type() == type_of(inner, schema);
    (equality.op == Operator::Eq && is_same).then(|| (outer.clone(), inner.clone()))
}
