//! Which correlated subqueries can become joins.
//!
//! DataFusion moves a correlated condition up to the root of its subquery, also past operators
//! whose result depends on it. Those subqueries are refused.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, Filter, LogicalPlan, Operator, SkipType, ident,
};

use super::rewrite::{columns, edit_up, project};
use super::subqueries::nested;
use super::unsupported;

/// Refuses a subquery whose correlated condition is below an operator that it must not pass.
pub(super) fn check_subquery(expr: &Expr) -> PlanResult<()> {
    let Some(mut root) = nested(expr).map(AsRef::as_ref) else { return Ok(()) };
    while let LogicalPlan::Projection(projection) = root {
        root = &projection.input;
    }
    let below = match (expr, root) {
        (Expr::ScalarSubquery(_), LogicalPlan::Aggregate(top)) if top.group_expr.is_empty() => {
            &top.input
        }
        (Expr::Exists(_), LogicalPlan::Limit(top))
            if matches!(top.get_skip_type()?, SkipType::Literal(0)) =>
        {
            &top.input
        }
        _ => root,
    };
    let checked = below.apply(|plan| {
        if plan.inputs().iter().all(|input| input.all_out_ref_exprs().is_empty()) {
            return Ok(TreeNodeRecursion::Jump);
        }
        let construct = match plan {
            LogicalPlan::Window(_) => "a window function",
            LogicalPlan::Limit(_) => "LIMIT or OFFSET",
            LogicalPlan::Distinct(Distinct::On(_)) => "DISTINCT ON",
            LogicalPlan::Aggregate(inner) => match inner.group_expr.as_slice() {
                [] => "a nested aggregate without GROUP BY",
                [Expr::GroupingSet(_)] => "a grouping set",
                _ => return Ok(TreeNodeRecursion::Continue),
            },
            _ => return Ok(TreeNodeRecursion::Continue),
        };
        Err(unsupported(&format!("{construct} in a correlated subquery; use a join")))
    });
    checked.map(|_| ())
}

/// Computes the inner side of each correlated equality below the filter of an aggregate.
///
/// The aggregate is then grouped by that side, which DataFusion does for a plain column only.
pub(super) fn project_keys(aggregate: &mut Aggregate) -> PlanResult<bool> {
    let LogicalPlan::Filter(filter) = aggregate.input.as_ref() else { return Ok(false) };
    if !filter.predicate.contains_outer() {
        return Ok(false);
    }
    let mut conditions: Vec<Expr> =
        split_conjunction(&filter.predicate).into_iter().cloned().collect();
    let mut keys = Vec::new();
    for condition in &mut conditions {
        let Expr::BinaryExpr(equality) = condition else { continue };
        if equality.op != Operator::Eq {
            continue;
        }
        if equality.left.contains_outer() {
            std::mem::swap(&mut equality.left, &mut equality.right);
        }
        let (inner, outer) = (equality.left.as_mut(), &equality.right);
        let is_computed = inner.any_column_refs() && !matches!(inner, Expr::Column(_));
        if is_computed
            && !inner.contains_outer()
            && outer.contains_outer()
            && !outer.any_column_refs()
        {
            let name = format!("__key_{}", keys.len());
            keys.push(std::mem::replace(inner, ident(&name)).alias(name));
        }
    }
    if keys.is_empty() {
        return Ok(false);
    }
    // The keys are computed for the rows that pass the other conditions: a cast may fail on others.
    let (correlated, own): (Vec<_>, Vec<_>) =
        conditions.into_iter().partition(Expr::contains_outer);
    let input = filtered(own, Arc::clone(&filter.input))?;
    let input = project([columns(&input), keys].concat(), input)?;
    aggregate.input = filtered(correlated, input)?;
    Ok(true)
}

/// Gives a unique name to each column of a correlated condition that shares its name with another.
///
/// DataFusion joins on these columns without their table names, and would take the other column.
pub(super) fn rename_namesakes(mut filter: Filter) -> PlanResult<Transformed<LogicalPlan>> {
    let schema = Arc::clone(filter.input.schema());
    let mut renamed = BTreeMap::new();
    if filter.predicate.contains_outer() {
        edit_up(&mut filter.predicate, &mut |part| {
            let Expr::Column(column) = part else { return Ok(false) };
            if schema.fields_with_unqualified_name(&column.name).len() < 2 {
                return Ok(false);
            }
            let name = format!("__{}", column.flat_name());
            let original = std::mem::replace(part, ident(&name));
            renamed.insert(name.clone(), original.alias(name));
            Ok(true)
        })?;
    }
    let is_changed = !renamed.is_empty();
    if is_changed {
        let exprs = columns(&filter.input).into_iter().chain(renamed.into_values()).collect();
        filter.input = project(exprs, filter.input)?;
    }
    Ok(Transformed::new_transformed(LogicalPlan::Filter(filter), is_changed))
}

pub(super) fn filtered(
    conditions: Vec<Expr>,
    input: Arc<LogicalPlan>,
) -> PlanResult<Arc<LogicalPlan>> {
    match conjunction(conditions) {
        Some(all) => Ok(Arc::new(LogicalPlan::Filter(Filter::try_new(all, input)?))),
        None => Ok(input),
    }
}

/// Refuses an optimized plan that still has a subquery which cannot be executed.
pub(crate) fn check_decorrelated(plan: &LogicalPlan) -> PlanResult<()> {
    let check = |expr: &Expr| match (expr, nested(expr)) {
        (Expr::ScalarSubquery(scalar), _) if scalar.outer_ref_columns.is_empty() => {
            Ok(TreeNodeRecursion::Continue)
        }
        (_, None) => Ok(TreeNodeRecursion::Continue),
        (_, Some(_)) => Err(unsupported(
            "this subquery; use a join (a correlated subquery that returns a value must refer to the \
             outer query through equalities in its WHERE)",
        )),
    };
    let checked =
        plan.apply_with_subqueries(|node| node.apply_expressions(|expr| expr.apply(check)));
    checked.map(|_| ())
}
