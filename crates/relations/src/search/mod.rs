//! Searches: `ORDER BY distance LIMIT k` through an index, and the table functions `text_search`
//! and `hybrid_search`.
//!
//! An index only narrows the rows that are read. Distances and scores are always computed from the
//! rows, so they do not depend on whether a row is indexed.

use std::sync::Arc;

use datafusion::catalog::{Session, TableProvider};
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::utils::conjunction;
use datafusion::physical_plan::filter::FilterExec;

use alluvium_scan::table::DatasetTable;
use alluvium_scan::table::index::{IndexSearch, Ranking};
use alluvium_scan::table::search_exec::Plan;
use alluvium_semantics::error::Error;
use alluvium_state_machine::record::IndexRecord;

use crate::view::ViewTable;

pub mod description;
pub mod first_rows;
pub mod functions;
mod hybrid;
mod sorted_scan;
mod text;
mod text_pattern;
pub mod top_k;

type Provider = Arc<dyn TableProvider>;

/// An index proposes at most this many rows. A query that wants more scans.
const RANKED_ROWS_MAX: usize = 10_000;

/// Returns the indexes behind a column of a table or a view. A redacted column has none.
fn indexes_on(table: &Provider, column: &str) -> Result<Vec<IndexRecord>, Error> {
    if let Some(view) = table.downcast_ref::<ViewTable>() {
        return view
            .source_of(column)
            .map_or(Ok(Vec::new()), |source| indexes_on(view.base(), source));
    }
    table.downcast_ref::<DatasetTable>().map_or(Ok(Vec::new()), |table| table.indexes_on(column))
}

/// Returns a table or a view with a scan that uses one of [`indexes_on`], if it may.
fn searching(table: &Provider, search: IndexSearch) -> Option<Provider> {
    let Some(view) = table.downcast_ref::<ViewTable>() else {
        return Some(Arc::new(table.downcast_ref::<DatasetTable>()?.searching(search)?));
    };
    // The statistics of a segment would reveal the words of rows that the view leaves out.
    if view.has_filter() && matches!(search.ranking, Ranking::TextStatistics(_)) {
        return None;
    }
    Some(Arc::new(view.searching(searching(view.base(), search)?)))
}

/// Scans the rows that pass `filters`. They have `columns`, followed by those that the filters use.
async fn filtered(
    table: &Provider,
    state: &dyn Session,
    columns: &[usize],
    filters: &[Expr],
) -> PlanResult<Plan> {
    let mut read = columns.to_vec();
    for (column, field) in table.schema().fields().iter().enumerate() {
        let uses = |filter: &Expr| filter.column_refs().iter().any(|it| it.name == *field.name());
        if !read.contains(&column) && filters.iter().any(uses) {
            read.push(column);
        }
    }
    let input = table.scan(state, Some(&read), filters, None).await?;
    let Some(filter) = conjunction(filters.iter().cloned()) else { return Ok(input) };
    let filter = state.create_physical_expr(filter, &DFSchema::try_from(input.schema())?)?;
    Ok(Arc::new(FilterExec::try_new(filter, input)?))
}
