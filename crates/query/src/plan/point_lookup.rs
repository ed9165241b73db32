//! Detection of point lookups. They run in one partition: a second thread would only delay them.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator};

use alluvium_scan::table::DatasetTable;

/// Says whether a plan reads one table, of which it wants the row of one key.
pub(crate) fn is_point_lookup(plan: &LogicalPlan) -> PlanResult<bool> {
    let (mut tables, mut has_key) = (0, false);
    plan.apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(_) = node {
            tables += 1;
        }
        if let LogicalPlan::Filter(filter) = node {
            has_key |= names_key(&filter.input, &filter.predicate)?;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(has_key && tables == 1)
}

/// Says whether a condition on a table leaves the row of one key.
fn names_key(mut input: &LogicalPlan, condition: &Expr) -> PlanResult<bool> {
    while let LogicalPlan::SubqueryAlias(alias) = input {
        input = &alias.input;
    }
    let LogicalPlan::TableScan(scan) = input else { return Ok(false) };
    let table = source_as_provider(&scan.source)?;
    let Some(table) = table.downcast_ref::<DatasetTable>() else { return Ok(false) };
    let conditions = split_conjunction(condition);
    let is_named = |key: &String| conditions.iter().any(|condition| is_value_of(key, condition));
    let keys = table.key_columns();
    Ok(!keys.is_empty() && keys.iter().all(is_named))
}

/// Says whether a condition is that a column has one value.
fn is_value_of(column: &str, condition: &Expr) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition else {
        return false;
    };
    let is_it = |expr: &Expr| matches!(expr, Expr::Column(named) if named.name == column);
    (is_it(left) && is_value(right)) || (is_value(left) && is_it(right))
}

/// Says whether an expression is a value. Those of parameters are cast to their type.
fn is_value(mut expr: &Expr) -> bool {
    while let Expr::Cast(cast) = expr {
        expr = &cast.expr;
    }
    matches!(expr, Expr::Literal(..))
}
