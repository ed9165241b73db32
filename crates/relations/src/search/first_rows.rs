//! Tells a scan that only its first rows in some order are needed, so that it can use the ordered
//! index. That is so below `ORDER BY .. LIMIT`, `min` and `max`. The plan keeps every operator.

#![expect(clippy::wildcard_enum_match_arm, reason = "few operators need only the first rows")]

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan, SortExpr};

use alluvium_scan::key_lookup::ROWS_MAX;
use alluvium_scan::table::{DatasetTable, FirstRows};

use super::Provider;
use super::sorted_scan::with_table;

pub fn limit_scans(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    let limited = plan.transform_down_with_subqueries(|node| {
        let (input, keys, rows) = match &node {
            LogicalPlan::Sort(sort) if let Some(rows @ 1..=ROWS_MAX) = sort.fetch => {
                (&sort.input, sort.expr.clone(), rows)
            }
            LogicalPlan::Aggregate(total)
                if let ([], [call]) = (&total.group_expr[..], &total.aggr_expr[..])
                    && let Some(key) = extreme(call) =>
            {
                (&total.input, vec![key], 1)
            }
            _ => return Ok(Transformed::no(node)),
        };
        let skips_nulls = matches!(node, LogicalPlan::Aggregate(_));
        let replace = |table: &Provider, keys: &[SortExpr]| {
            let keys = keys.iter().map(|it| Some((it.expr.try_as_col()?.name.clone(), !it.asc)));
            let first =
                keys.collect::<Option<_>>().map(|keys| FirstRows { keys, rows, skips_nulls });
            let table = table.downcast_ref::<DatasetTable>().zip(first);
            Ok(table.map(|(table, first)| Arc::new(table.with_first_rows(first)) as Provider))
        };
        match with_table(input, keys, &replace)? {
            Some(input) => node.map_children(|_| Ok(Transformed::yes(input.clone()))),
            None => Ok(Transformed::no(node)),
        }
    });
    Ok(limited?.data)
}

/// Returns the order in which the result of `min` or `max` is the first value.
fn extreme(call: &Expr) -> Option<SortExpr> {
    match call {
        Expr::Alias(alias) => extreme(&alias.expr),
        Expr::AggregateFunction(call) if call.params.filter.is_none() => {
            let is_min = ["max", "min"].iter().position(|it| *it == call.func.name())? == 1;
            Some(call.params.args.first()?.clone().sort(is_min, false))
        }
        _ => None,
    }
}
