//! The session settings under which the query of a view is evaluated (ADR 0090).
//!
//! A view keeps the rules and the time zone of its creation, in comments before its stored text.
//! All other settings have their defaults.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable as _, LogicalPlan};

use alluvium_semantics::corrections::compared_time;
use alluvium_semantics::mode::{SqlMode, zone_named_by};
use alluvium_types::Rules;

use super::query::QueryViewTable;

/// Returns the text to store for the query of a view.
pub fn stored_query(mode: &SqlMode, sql: &str) -> String {
    mode.rules().stored_query(mode.zone.as_deref(), sql)
}

/// Returns the mode and the SQL of a stored query.
pub fn of_stored_query(text: &str) -> (SqlMode, &str) {
    let (rules, zone, sql) = Rules::of_stored_query(text);
    (SqlMode { zone: zone.map(Into::into), ..rules.into() }, sql)
}

/// Makes a session plan and optimize in a mode.
pub fn install(mode: &SqlMode, state: &mut SessionState) {
    state.config_mut().set_extension(Arc::new(mode.clone()));
    let zone = mode.zone.as_deref().unwrap_or("UTC");
    state.config_mut().options_mut().execution.time_zone = Some(zone.to_owned());
}

/// Returns the session of a reader with the settings of a view.
pub fn in_mode<'a>(state: &'a SessionState, mode: &SqlMode) -> Cow<'a, SessionState> {
    let mut state = Cow::Borrowed(state);
    if SqlMode::of(&state) != *mode {
        install(mode, state.to_mut());
    }
    state
}

/// Returns whether the time zone could decide which rows a plan keeps: a condition or a limit
/// computes with a time, or has such a computation below it.
pub fn selects_by_time(plan: &LogicalPlan) -> PlanResult<bool> {
    any_node(plan, &|node| {
        let selects = matches!(
            node,
            LogicalPlan::Filter(_)
                | LogicalPlan::Join(_)
                | LogicalPlan::Limit(_)
                | LogicalPlan::Distinct(Distinct::On(_))
        );
        Ok(selects && any_node(node, &computes_with_time)?)
    })
}

fn any_node(
    plan: &LogicalPlan,
    holds: &dyn Fn(&LogicalPlan) -> PlanResult<bool>,
) -> PlanResult<bool> {
    let walk = plan.apply_with_subqueries(|node| {
        Ok(if holds(node)? { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(walk == TreeNodeRecursion::Stop)
}

fn computes_with_time(node: &LogicalPlan) -> PlanResult<bool> {
    if let LogicalPlan::TableScan(scan) = node
        && let Ok(table) = source_as_provider(&scan.source)
        && let Some(view) = table.downcast_ref::<QueryViewTable>()
    {
        return any_node(&view.plan, &computes_with_time);
    }
    let schema = merge_schema(&node.inputs());
    for expr in node.expressions().into_iter().map(Expr::unalias) {
        let walk = expr.apply(|part| {
            Ok(match (compares_instants(part, &schema), is_time(part, &schema)) {
                (true, _) => TreeNodeRecursion::Jump,
                (false, true) => TreeNodeRecursion::Stop,
                (false, false) => TreeNodeRecursion::Continue,
            })
        })?;
        if !matches!(expr, Expr::Column(_)) && walk == TreeNodeRecursion::Stop {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether an expression only compares stored instants and literals, which a view reads in
/// UTC. That has the same result in every zone.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others may compute")]
fn compares_instants(expr: &Expr, schema: &DFSchema) -> bool {
    fn is_fixed(operand: &Expr, schema: &DFSchema) -> bool {
        operand.get_type(schema).is_ok_and(|it| zone_named_by(&it).is_some())
            && match operand {
                Expr::Column(_) | Expr::Literal(..) => true,
                Expr::Cast(cast) => {
                    matches!(cast.expr.as_literal(), Some(ScalarValue::Utf8(_)))
                        || is_fixed(&cast.expr, schema)
                }
                _ => false,
            }
    }
    let operands = match expr {
        Expr::BinaryExpr(it) if it.op.supports_propagation() => vec![&it.left, &it.right],
        Expr::Between(it) => vec![&it.expr, &it.low, &it.high],
        Expr::IsNull(it) | Expr::IsNotNull(it) => vec![it],
        _ => return false,
    };
    operands.into_iter().all(|it| is_fixed(compared_time(it), schema))
}

/// Returns whether an expression is an instant, or a call that may read the clock or the zone.
fn is_time(expr: &Expr, schema: &DFSchema) -> bool {
    let is_call = matches!(expr, Expr::ScalarFunction(_));
    let is_operand = matches!(
        expr,
        Expr::Column(_)
            | Expr::Literal(..)
            | Expr::Cast(_)
            | Expr::TryCast(_)
            | Expr::ScalarSubquery(_)
    );
    (is_call || is_operand)
        && expr
            .get_type(schema)
            .map_or(true, |it| zone_named_by(&it).is_some() || (is_call && it.is_temporal()))
}
