//! Helpers that edit expressions and plans in place. An edit returns whether it changed anything.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, ExprSchemable as _, LogicalPlan, Operator, Projection};

pub(crate) type Edit<'a> = dyn FnMut(&mut Expr) -> PlanResult<bool> + 'a;

pub(super) fn replace(expr: &mut Expr, with: impl FnOnce(Expr) -> Expr) {
    *expr = with(std::mem::take(expr));
}

/// Edits the direct children of an expression.
pub(super) fn edit_children(expr: &mut Expr, edit: &mut Edit<'_>) -> PlanResult<bool> {
    if matches!(expr, Expr::Column(_) | Expr::Literal(..)) {
        return Ok(false);
    }
    let edited = std::mem::take(expr).map_children(|mut child| {
        let is_changed = edit(&mut child)?;
        Ok(Transformed::new_transformed(child, is_changed))
    })?;
    *expr = edited.data;
    Ok(edited.transformed)
}

/// Edits every node of an expression, children first.
pub fn edit_up(expr: &mut Expr, edit: &mut Edit<'_>) -> PlanResult<bool> {
    Ok(edit_children(expr, &mut |child| edit_up(child, edit))? | edit(expr)?)
}

/// Edits an expression that gives a column, which keeps its name.
pub(super) fn edit_named(expr: &mut Expr, edit: &mut Edit<'_>) -> PlanResult<bool> {
    match expr {
        Expr::GroupingSet(_) => edit_children(expr, &mut |key| edit_named(key, edit)),
        Expr::Alias(alias) => edit(&mut alias.expr),
        _ => {
            let name = NamePreserver::new_for_projection().save(expr);
            let is_changed = edit(expr)?;
            if is_changed {
                replace(expr, |expr| name.restore(expr));
            }
            Ok(is_changed)
        }
    }
}

/// Edits the expressions of one plan node, other than plain columns and literals.
pub fn edit_expressions(
    plan: LogicalPlan,
    edit: &mut Edit<'_>,
) -> PlanResult<Transformed<LogicalPlan>> {
    let is_named = matches!(
        plan,
        LogicalPlan::Projection(_)
            | LogicalPlan::Aggregate(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Distinct(_)
    );
    plan.map_expressions(|mut expr| {
        let is_changed = match expr {
            Expr::Column(_) | Expr::Literal(..) => false,
            _ if is_named => edit_named(&mut expr, edit)?,
            _ => edit(&mut expr)?,
        };
        Ok(Transformed::new_transformed(expr, is_changed))
    })
}

pub(super) fn columns(plan: &LogicalPlan) -> Vec<Expr> {
    plan.schema().columns().into_iter().map(Expr::Column).collect()
}

pub(super) fn project(exprs: Vec<Expr>, input: Arc<LogicalPlan>) -> PlanResult<Arc<LogicalPlan>> {
    Ok(Arc::new(LogicalPlan::Projection(Projection::try_new(exprs, input)?)))
}

/// Returns `Null` for an expression without a valid type. Type coercion reports it later.
pub(super) fn type_of(expr: &Expr, schema: &DFSchema) -> DataType {
    expr.get_type(schema).unwrap_or(DataType::Null)
}

pub fn is_comparison(op: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom)
}

/// Returns the values that an expression compares with one another.
pub(super) fn compared(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::BinaryExpr(binary) if is_comparison(binary.op) => {
            vec![&mut binary.left, &mut binary.right]
        }
        Expr::InList(list) => [list.expr.as_mut()].into_iter().chain(&mut list.list).collect(),
        Expr::Case(case) => match &mut case.expr {
            Some(value) => {
                let whens = case.when_then_expr.iter_mut().map(|(when, _)| when.as_mut());
                [value.as_mut()].into_iter().chain(whens).collect()
            }
            None => Vec::new(),
        },
        _ => Vec::new(),
    }
}
