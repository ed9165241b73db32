//! Types of the columns that unions, joins, `VALUES` lists and recursive queries bring together.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr_rewriter::{NamePreserver, coerce_plan_expr_for_schema};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Union, Values};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use super::numbers::{to_doubles, unify_numbers};
use super::operand::{Kind, Operand, Scope, has};
use super::rewrite::{outputs, project, replace, type_of};
use super::times::unify_times;
use super::typing::Typing;
use super::unsupported;
use super::vectors::unify_vectors;

/// Types one plan node, after its inputs and its expressions.
///
/// `planned` has the columns that lowering gave it, and `is_changed` whether they may differ.
pub(super) fn type_node(
    plan: LogicalPlan,
    planned: &DFSchema,
    mut is_changed: bool,
    typing: &Typing,
) -> PlanResult<Transformed<LogicalPlan>> {
    let plan = match plan {
        LogicalPlan::Union(union) if is_changed || !has_one_schema(&union) => {
            return type_union(&union, typing).map(Transformed::yes);
        }
        LogicalPlan::Values(values) if is_changed => type_values(values, typing)?,
        LogicalPlan::Join(mut join) if !join.on.is_empty() => {
            let [left, right] =
                [&join.left, &join.right].map(|side| Scope::over(vec![Arc::clone(side)], typing));
            for (one, other) in &mut join.on {
                is_changed |= left.compare(&mut [left.operand(one), right.operand(other)])?;
            }
            LogicalPlan::Join(join)
        }
        LogicalPlan::RecursiveQuery(mut query) if is_changed => {
            // The recursive term reads the previous rows in the types that were planned.
            query.static_term = as_planned(&query.static_term, planned)?;
            query.recursive_term = as_planned(&query.recursive_term, planned)?;
            LogicalPlan::RecursiveQuery(query)
        }
        other => other,
    };
    match is_changed {
        true => plan.recompute_schema().map(Transformed::yes),
        false => Ok(Transformed::no(plan)),
    }
}

fn has_one_schema(union: &Union) -> bool {
    let types = |input: &Arc<LogicalPlan>| -> Vec<DataType> {
        input.schema().fields().iter().map(|field| field.data_type().clone()).collect()
    };
    union.inputs.windows(2).all(|pair| types(&pair[0]) == types(&pair[1]))
}

/// Gives the values of one column their common type. Without a decimal, a number is a double.
pub(super) fn unify(column: &mut [Operand<'_>]) -> bool {
    let is_double = has(column, Kind::Exact) || has(column, Kind::Approximate);
    if is_double && [Kind::Decimal, Kind::Other, Kind::Text].iter().all(|it| !has(column, *it)) {
        return to_doubles(column);
    }
    unify_numbers(column).0
        || unify_times(column)
        || unify_vectors(column)
        || super::arrays::unify_elements(column)
}

fn type_union(union: &Union, typing: &Typing) -> PlanResult<LogicalPlan> {
    let (mut exprs, inputs): (Vec<_>, Vec<_>) = union.inputs.iter().map(outputs).unzip();
    let scopes: Vec<_> =
        inputs.iter().map(|it| Scope::over(vec![Arc::clone(it)], typing)).collect();
    for index in 0..union.schema.fields().len() {
        let mut column: Vec<&mut Expr> = exprs.iter_mut().map(|row| &mut row[index]).collect();
        let names: Vec<_> =
            column.iter().map(|it| NamePreserver::new_for_projection().save(it)).collect();
        column.iter_mut().for_each(|expr| replace(expr, Expr::unalias));
        let operands = column.iter_mut().zip(&scopes).map(|(expr, scope)| scope.operand(expr));
        let mut operands = Vec::from_iter(operands);
        super::comparability::check_alternatives(&operands)?;
        unify(&mut operands);
        for (expr, name) in column.into_iter().zip(names) {
            replace(expr, |expr| name.restore(expr));
        }
    }
    let inputs = exprs.into_iter().zip(inputs).map(|(exprs, input)| project(exprs, input));
    let union = Union::try_new_with_loose_types(inputs.collect::<PlanResult<_>>()?)?;
    TypeCoercionRewriter::coerce_union(union)
}

fn type_values(mut values: Values, typing: &Typing) -> PlanResult<LogicalPlan> {
    let scope = Scope::over(Vec::new(), typing);
    let mut is_retyped = false;
    for (index, field) in values.schema.fields().iter().enumerate() {
        let is_planned =
            |row: &Vec<Expr>| type_of(&row[index], &scope.schema) == *field.data_type();
        if !values.values.iter().all(is_planned) {
            unify(&mut scope.operands(values.values.iter_mut().map(|row| &mut row[index])));
            is_retyped = true;
        }
    }
    match is_retyped {
        true => LogicalPlanBuilder::values(values.values)?.build(),
        false => Ok(LogicalPlan::Values(values)),
    }
}

fn as_planned(term: &Arc<LogicalPlan>, planned: &DFSchema) -> PlanResult<Arc<LogicalPlan>> {
    let mut types = term.schema().fields().iter().zip(planned.fields());
    if types.any(|(now, planned)| {
        now.data_type() != planned.data_type() && planned.data_type().is_temporal()
    }) {
        return Err(unsupported(
            "a recursive query whose date or timestamp column changes its type; \
             cast the column to TIMESTAMP in both terms",
        ));
    }
    Ok(Arc::new(coerce_plan_expr_for_schema(term.as_ref().clone(), planned)?))
}
