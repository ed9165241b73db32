//! Which plans have a result that may be cached.

use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan, Signature, Volatility};

use alluvium_relations::view::ViewTable;
use alluvium_scan::table::DatasetTable;

/// Says whether a question has the same answer whenever it is asked about the same state: it reads datasets and views alone, and
/// calls nothing whose value depends on when or by whom it is called.
pub(super) fn is_repeatable(plan: &LogicalPlan) -> PlanResult<bool> {
    let mut is_repeatable = true;
    plan.apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            let table = source_as_provider(&scan.source)?;
            is_repeatable &= table.is::<DatasetTable>() || table.is::<ViewTable>();
        }
        is_repeatable &= !matches!(
            node,
            LogicalPlan::Explain(_) | LogicalPlan::Analyze(_) | LogicalPlan::DescribeTable(_)
        );
        node.apply_expressions(|expr| {
            expr.apply(|part| {
                is_repeatable &= is_fixed(part);
                Ok(TreeNodeRecursion::Continue)
            })
        })?;
        Ok(if is_repeatable { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Stop })
    })?;
    Ok(is_repeatable)
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "DataFusion's expressions; the rest call nothing"
)]
pub(crate) fn is_fixed(part: &Expr) -> bool {
    // Stable is not enough: `now()` is stable within one query.
    let is_immutable = |signature: &Signature| signature.volatility == Volatility::Immutable;
    match part {
        Expr::ScalarFunction(call) => is_immutable(call.func.signature()),
        Expr::AggregateFunction(call) => is_immutable(call.func.signature()),
        Expr::WindowFunction(call) => is_immutable(&call.fun.signature()),
        Expr::HigherOrderFunction(_) | Expr::ScalarVariable(..) | Expr::Placeholder(_) => false,
        _ => true,
    }
}
