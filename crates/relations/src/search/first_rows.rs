//! Tells a scan that only its first rows in some order are needed, so that it can use the ordered
//! index. That is so below `ORDER BY .. LIMIT`, `EXISTS`, `min` and `max`. The plan keeps every
//! operator.

#![expect(clippy::wildcard_enum_match_arm, reason = "few operators need only the first rows")]

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, FetchType, LogicalPlan, SkipType, SortExpr};

use alluvium_scan::key_lookup::ROWS_MAX;
use alluvium_scan::table::{DatasetTable, FirstRows, SortKey};
use alluvium_semantics::corrections::without_key;

use super::Provider;
use super::sorted_scan::{Reach, with_table};

/// Marks the scans that have only filters and projections between them and such an operator.
pub fn limit_scans(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    limit_within(plan, &[Reach::Filters])
}

/// As [`limit_scans`], and also below joins. Only a kept plan can run the result.
pub fn limit_joined_scans(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    limit_within(plan, &[Reach::Filters, Reach::Joins])
}

fn limit_within(plan: LogicalPlan, reaches: &[Reach]) -> PlanResult<LogicalPlan> {
    let mut drops_columns = false;
    let limited = plan.transform_down_with_subqueries(|node| {
        let is_counted = drops_columns;
        drops_columns = matches!(&node, LogicalPlan::Projection(it) if it.expr.is_empty());
        // Without a sort, visible rows keep the order of a scan, so that pages do not overlap.
        if matches!(node, LogicalPlan::Limit(_)) && !is_counted {
            return Ok(Transformed::no(node));
        }
        let Some((input, keys, rows @ 1..=ROWS_MAX)) = needs(&node) else {
            return Ok(Transformed::no(node));
        };
        let skips_nulls = matches!(node, LogicalPlan::Aggregate(_));
        for &reach in reaches {
            let is_joined = reach == Reach::Joins;
            let replace = |table: &Provider, keys: &[SortExpr]| {
                let table = table.downcast_ref::<DatasetTable>();
                let keys = keys.iter().map(sort_key).collect::<Option<Vec<_>>>();
                Ok(table.zip(keys).map(|(table, keys)| {
                    let first = |keys| FirstRows { keys, rows, skips_nulls, is_joined };
                    let all = match skips_nulls {
                        true => keys.into_iter().map(|it| first(vec![it])).collect(),
                        false => vec![first(keys)],
                    };
                    Arc::new(table.with_first_rows(all)) as Provider
                }))
            };
            if let Some(input) = with_table(input, keys.clone(), reach, &replace)? {
                return node.map_children(|_| Ok(Transformed::yes(input.clone())));
            }
        }
        Ok(Transformed::no(node))
    });
    Ok(limited?.data)
}

/// Returns the input of an operator, its sort keys, and how many rows it needs. An aggregation
/// needs them for each key on its own.
fn needs(node: &LogicalPlan) -> Option<(&LogicalPlan, Vec<SortExpr>, usize)> {
    match node {
        LogicalPlan::Sort(sort) => Some((&sort.input, sort.expr.clone(), sort.fetch?)),
        // As for `EXISTS`.
        LogicalPlan::Limit(limit) => match (limit.get_skip_type(), limit.get_fetch_type()) {
            (Ok(SkipType::Literal(0)), Ok(FetchType::Literal(Some(1)))) => {
                Some((&limit.input, Vec::new(), 1))
            }
            _ => None,
        },
        LogicalPlan::Aggregate(total) if total.group_expr.is_empty() => {
            Some((&total.input, total.aggr_expr.iter().map(extreme).collect::<Option<_>>()?, 1))
        }
        _ => None,
    }
}

/// An index has the order of a normalized float, and no other float is sorted by.
fn sort_key(key: &SortExpr) -> Option<SortKey> {
    let name = without_key(&key.expr).try_as_col()?.name.clone();
    Some(SortKey { name, is_descending: !key.asc, has_nulls_first: key.nulls_first })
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
