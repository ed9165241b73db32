//! Tells a scan that only its `k` best rows are needed, so that it can use an index.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan, SortExpr};

use alluvium_scan::table::index::{IndexSearch, Nearest, Ranking};
use alluvium_semantics::corrections::without_key;
use alluvium_semantics::vector::as_distance;

use super::functions::{SCORE, SearchTable};
use super::sorted_scan::{Reach, with_table};
use super::{Provider, RANKED_ROWS_MAX, indexes_on, searching};

/// The rows that a sort keeps, and whether it has keys after the first.
type Limit = (usize, bool);

/// Returns the plan with index scans; it counts as transformed if it has any.
pub fn use_indexes(plan: LogicalPlan) -> PlanResult<Transformed<LogicalPlan>> {
    plan.transform_down_with_subqueries(|node| {
        let LogicalPlan::Sort(mut sort) = node else { return Ok(Transformed::no(node)) };
        let count = sort.fetch.filter(|count| (1..=RANKED_ROWS_MAX).contains(count));
        let ranked = sort.expr.first().zip(count).map(|(key, count)| {
            let limit = (count, 1 < sort.expr.len());
            with_table(&sort.input, vec![key.clone()], Reach::Filters, &|table, keys| {
                ranked_table(table, &keys[0], limit)
            })
        });
        let Some(input) = ranked.transpose()?.flatten() else {
            return Ok(Transformed::no(LogicalPlan::Sort(sort)));
        };
        sort.input = Arc::new(input);
        Ok(Transformed::yes(LogicalPlan::Sort(sort)))
    })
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
