//! Tells a scan that only its `k` best rows are needed, so that it can use an index.
//!
//! It runs on the optimized plan, and keeps every operator. Between the sort and the scan there may
//! be only projections, and a filter that the scan knows in full.

#![expect(clippy::wildcard_enum_match_arm, reason = "few plans and expressions can use an index")]

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Column, DFSchema};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, SortExpr, TableScan};

use alluvium_scan::table::index::{IndexSearch, Nearest, Ranking};
use alluvium_semantics::corrections::without_key;
use alluvium_semantics::vector::as_distance;

use super::functions::{SCORE, SearchTable};
use super::{Provider, RANKED_ROWS_MAX, indexes_on, searching};

/// The rows that a sort keeps, and whether it has keys after the first.
type Limit = (usize, bool);

/// Returns the plan with index scans; it counts as transformed if it has any.
pub fn use_indexes(plan: LogicalPlan) -> PlanResult<Transformed<LogicalPlan>> {
    plan.transform_down_with_subqueries(|node| {
        let LogicalPlan::Sort(mut sort) = node else { return Ok(Transformed::no(node)) };
        let count = sort.fetch.filter(|count| (1..=RANKED_ROWS_MAX).contains(count));
        let ranked = sort
            .expr
            .first()
            .zip(count)
            .map(|(key, count)| ranked(&sort.input, key.clone(), (count, 1 < sort.expr.len())));
        let Some(input) = ranked.transpose()?.flatten() else {
            return Ok(Transformed::no(LogicalPlan::Sort(sort)));
        };
        sort.input = Arc::new(input);
        Ok(Transformed::yes(LogicalPlan::Sort(sort)))
    })
}

fn ranked(plan: &LogicalPlan, key: SortExpr, limit: Limit) -> PlanResult<Option<LogicalPlan>> {
    let (input, key) = match plan {
        LogicalPlan::TableScan(scan) => {
            let table = ranked_table(&source_as_provider(&scan.source)?, &key, limit)?;
            let source = table.filter(|_| scan.fetch.is_none()).map(provider_as_source);
            return Ok(
                source.map(|source| LogicalPlan::TableScan(TableScan { source, ..scan.clone() }))
            );
        }
        LogicalPlan::Projection(projection) => {
            let source = |column: usize| projection.expr[column].clone().unalias();
            (&projection.input, substituted(key, &projection.schema, source)?)
        }
        LogicalPlan::SubqueryAlias(alias) => {
            let source =
                |column| Expr::Column(Column::from(alias.input.schema().qualified_field(column)));
            (&alias.input, substituted(key, &alias.schema, source)?)
        }
        LogicalPlan::Filter(filter) => {
            let LogicalPlan::TableScan(scan) = filter.input.as_ref() else { return Ok(None) };
            let plain = |expr: &Expr| unnormalize_col(expr.clone());
            let known: Vec<Expr> =
                scan.filters.iter().flat_map(split_conjunction).map(plain).collect();
            if !split_conjunction(&filter.predicate)
                .into_iter()
                .all(|it| known.contains(&plain(it)))
            {
                return Ok(None);
            }
            (&filter.input, key)
        }
        _ => return Ok(None),
    };
    let Some(input) = ranked(input, key, limit)? else { return Ok(None) };
    Ok(Some(plan.clone().map_children(|_| Ok(Transformed::yes(input.clone())))?.data))
}

/// Rewrites a key over `schema` as one over the input that its columns come from.
fn substituted(
    key: SortExpr,
    schema: &DFSchema,
    source: impl Fn(usize) -> Expr,
) -> PlanResult<SortExpr> {
    let expr = key.expr.transform_up(|part| {
        let column = part.try_as_col().and_then(|column| schema.maybe_index_of_column(column));
        Ok(column.map_or(Transformed::no(part), |column| Transformed::yes(source(column))))
    })?;
    Ok(SortExpr { expr: expr.data, ..key })
}

fn ranked_table(
    table: &Provider,
    key: &SortExpr,
    (count, has_more_keys): Limit,
) -> PlanResult<Option<Provider>> {
    let expr = without_key(&key.expr);
    if let Some(search) = table.downcast_ref::<SearchTable>() {
        let is_best_first =
            !key.asc && expr.try_as_col().is_some_and(|column| column.name == SCORE);
        return Ok(is_best_first.then(|| Arc::new(search.with_count(count)) as Provider));
    }
    // An index has no rows with a NULL distance, so these must sort last.
    let distance = as_distance(expr).filter(|_| key.asc && !key.nulls_first);
    let Some((metric, Expr::Column(column), vector)) = distance else { return Ok(None) };
    nearest(table, &column.name, Nearest { metric, vector, count, with_ties: has_more_keys })
}

/// Returns a table whose scan has the rows nearest to a vector, if an index finds them.
pub(super) fn nearest(
    table: &Provider,
    column: &str,
    search: Nearest,
) -> PlanResult<Option<Provider>> {
    let mut indexes = indexes_on(table, column)?.into_iter();
    let index = indexes.find(|index| index.method().metric() == Some(search.metric));
    let ranking = Ranking::Nearest(search);
    Ok(index.and_then(|index| searching(table, IndexSearch { index, ranking })))
}
