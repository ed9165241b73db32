//! The first stage: replaces what DataFusion would evaluate wrongly. It changes no type.

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Aggregate, Distinct, Expr, LogicalPlan};
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use super::rewrite::{columns, edit_expressions, edit_up};
use super::{aggregates, array_order, casts, keys, scalars, set_operations, simplifier, windows};
use crate::mode::SqlMode;

pub const GUARDS: &str = "guards";

#[derive(Debug)]
pub(super) struct Guards;

impl AnalyzerRule for Guards {
    fn name(&self) -> &'static str {
        GUARDS
    }

    fn analyze(&self, plan: LogicalPlan, config: &ConfigOptions) -> PlanResult<LogicalPlan> {
        // The binder has applied the dialect, which differs between the views of one plan.
        let zone = config.execution.time_zone.as_deref().filter(|it| *it != "UTC").map(Arc::from);
        let mode = SqlMode { zone, ..SqlMode::default() };
        Ok(plan.transform_up_with_subqueries(|node| guard_plan(node, &mode))?.data)
    }
}

/// Takes a typed condition that is part of no plan through both stages.
pub fn guarded_filter(
    mut expr: Expr,
    schema: DFSchema,
    state: &SessionState,
    mode: &SqlMode,
) -> PlanResult<Expr> {
    for rewrite in state.analyzer().function_rewrites() {
        let rewrite = |part| rewrite.rewrite(part, &schema, state.config_options());
        expr = expr.transform_up(rewrite)?.data;
    }
    expr = expr.rewrite(&mut TypeCoercionRewriter::new(&schema))?.data;
    guard_tree(&mut expr, &schema, mode)?;
    simplifier::simplified(expr, schema, state)
}

fn guard_plan(mut plan: LogicalPlan, mode: &SqlMode) -> PlanResult<Transformed<LogicalPlan>> {
    let schema = merge_schema(&plan.inputs());
    let mut is_changed = false;
    if let LogicalPlan::Join(join) = &mut plan {
        // A column of one side may be ambiguous among those of both.
        for (left, right) in &mut join.on {
            for (key, schema) in [(left, join.left.schema()), (right, join.right.schema())] {
                is_changed |= guard_tree(key, schema, mode)? | keys::key(key, schema)?;
            }
        }
    }
    let edited = edit_expressions(plan, &mut |expr| guard_tree(expr, &schema, mode))?;
    let mut guarded = edited.transform_data(|plan| guard_node(plan, &schema))?;
    guarded.transformed |= is_changed;
    Ok(guarded)
}

fn guard_node(plan: LogicalPlan, schema: &DFSchema) -> PlanResult<Transformed<LogicalPlan>> {
    let has_keys = || schema.fields().iter().any(|field| keys::needs_key(field.data_type()));
    match plan {
        LogicalPlan::Sort(mut sort) => {
            // Type coercion names a sort key after the column that it casts, which is no name here.
            let exprs = sort.expr.iter_mut().map(|key| &mut key.expr);
            let is_changed = keys::keys(exprs.map(unaliased), schema)?
                | array_order::guard_order(&mut sort.expr, schema);
            Ok(Transformed::new_transformed(LogicalPlan::Sort(sort), is_changed))
        }
        LogicalPlan::Aggregate(aggregate) => keys::guard_groups(aggregate),
        LogicalPlan::Distinct(Distinct::All(input)) if has_keys() => {
            let groups = Aggregate::try_new(Arc::clone(&input), columns(&input), Vec::new())?;
            Ok(Transformed::yes(keys::guard_groups(groups)?.data))
        }
        LogicalPlan::Join(join) if set_operations::keeps_duplicates(&join) => {
            set_operations::pair_duplicates(join).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    }
}

fn unaliased(expr: &mut Expr) -> &mut Expr {
    super::rewrite::replace(expr, Expr::unalias);
    expr
}

fn guard_tree(expr: &mut Expr, schema: &DFSchema, mode: &SqlMode) -> PlanResult<bool> {
    edit_up(expr, &mut |node| match node {
        Expr::Cast(_) | Expr::TryCast(_) => casts::guard(node, schema, mode),
        Expr::AggregateFunction(call) => aggregates::guard(call, schema),
        Expr::WindowFunction(call) => windows::guard(call, schema),
        _ => Ok(keys::guard(node, schema)?
            || array_order::guard(node, schema)
            || super::truncation::guard(node, schema)
            || scalars::guard(node, schema)?),
    })
}
