//! `EXISTS` and `IN` in a select list or an aggregate.
//!
//! DataFusion turns them into mark joins only within a filter. Each is put into a filter of its own,
//! whose join and whose condition on the mark are then taken over.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use super::rewrite::{edit_expressions, edit_up};

/// Holds DataFusion's rule for filters.
#[derive(Debug)]
pub(super) struct MarkJoins(pub(super) Arc<dyn OptimizerRule + Send + Sync>);

fn is_test(expr: &Expr) -> bool {
    matches!(expr, Expr::Exists(_) | Expr::InSubquery(_))
}

impl OptimizerRule for MarkJoins {
    fn name(&self) -> &'static str {
        "mark_joins"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> PlanResult<Transformed<LogicalPlan>> {
        let (exprs, mut input) = match &plan {
            LogicalPlan::Projection(node) => ([&node.expr[..], &[]], Arc::clone(&node.input)),
            LogicalPlan::Aggregate(node) => {
                ([&node.group_expr[..], &node.aggr_expr], Arc::clone(&node.input))
            }
            _ => return Ok(Transformed::no(plan)),
        };
        if !exprs
            .into_iter()
            .flatten()
            .any(|expr| expr.exists(|it| Ok(is_test(it))).is_ok_and(|is| is))
        {
            return Ok(Transformed::no(plan));
        }
        let mut join = |test: &mut Expr| {
            if !is_test(test) {
                return Ok(false);
            }
            // Not at the top of the condition, where it would become a semi join.
            let filter = Filter::try_new(test.clone().is_true(), Arc::clone(&input))?;
            let joined = self.0.rewrite(LogicalPlan::Filter(filter), config)?.data;
            let filter = match &joined {
                LogicalPlan::Projection(top) => top.input.as_ref(),
                other => other,
            };
            let LogicalPlan::Filter(filter) = filter else { return Ok(false) };
            let is_joined = !filter.predicate.exists(|it| Ok(is_test(it)))?;
            if is_joined {
                (*test, input) = (filter.predicate.clone(), Arc::clone(&filter.input));
            }
            Ok(is_joined)
        };
        let mut edited = edit_expressions(plan, &mut |expr| edit_up(expr, &mut join))?;
        match &mut edited.data {
            LogicalPlan::Projection(node) => node.input = input,
            LogicalPlan::Aggregate(node) => node.input = input,
            _ => unreachable!("it is one of the two"),
        }
        Ok(edited)
    }
}
