//! Which queries can be distributed, and which gain by it.

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::functions_table::generate_series::GenerateSeriesTable;
use datafusion::logical_expr::{Expr, LogicalPlan, Volatility};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;
use datafusion::physical_plan::sorts::sort::SortExec;

use alluvium_relations::view::ViewTable;
use alluvium_relations::view::query::QueryViewTable;
use alluvium_scan::table::{DatasetTable, shares};

use super::Plan;
use super::placement::reads_subquery;
use crate::join::JoinSpec;

/// The rows for each thread of the coordinator from which other nodes save more than they cost.
const ROWS_PER_THREAD_MIN: u64 = 1_000_000;

/// Returns the identity, index and schema of each table that an optimized plan reads. Returns `None`
/// if another node could compute something else from them.
pub(crate) fn tables_of(plan: &LogicalPlan) -> PlanResult<Option<Vec<String>>> {
    let mut tables = Vec::new();
    Ok(add_plan(plan, &mut tables)?.then_some(tables))
}

fn add_plan(plan: &LogicalPlan, tables: &mut Vec<String>) -> PlanResult<bool> {
    let proceed_if = |is_portable| {
        if is_portable { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Stop }
    };
    // Those that are left after constant folding depend on the node, the session or the catalog.
    let is_local = |it: &Expr| {
        Ok(
            matches!(it, Expr::ScalarFunction(call) if call.func.signature().volatility != Volatility::Immutable),
        )
    };
    let end = plan.apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node
            && !add_table(source_as_provider(&scan.source)?.as_ref(), tables)?
        {
            return Ok(TreeNodeRecursion::Stop);
        }
        node.apply_expressions(|expr| Ok(proceed_if(!expr.exists(is_local)?)))
    })?;
    Ok(end != TreeNodeRecursion::Stop)
}

fn add_table(table: &dyn TableProvider, tables: &mut Vec<String>) -> PlanResult<bool> {
    if let Some(table) = table.downcast_ref::<DatasetTable>() {
        let dataset = table.dataset();
        tables.push(format!("{} {} {:?}", dataset.key(), dataset.at, dataset.schema));
        Ok(table.is_committed())
    } else if let Some(view) = table.downcast_ref::<ViewTable>() {
        add_table(view.base().as_ref(), tables)
    } else if let Some(view) = table.downcast_ref::<QueryViewTable>() {
        add_plan(&view.plan, tables)
    } else {
        Ok(table.is::<GenerateSeriesTable>())
    }
}

/// What the operators above a part of a plan do with its rows.
#[derive(Clone, Copy, Default)]
struct Above {
    /// One that runs on all nodes filters, joins, sorts or aggregates them.
    is_work: bool,
    /// A limit takes only the first.
    is_limited: bool,
    has_subquery: bool,
}

/// Returns the rows that a plan scans for work that the nodes can share. Rows that are only
/// returned, or of which a limit takes the first, are not worth sending between nodes.
fn rows_of_work(plan: &Plan, mut above: Above) -> u64 {
    let is_blocking = plan.is::<AggregateExec>() || plan.is::<SortExec>();
    above.is_limited = !is_blocking && (above.is_limited || plan.fetch().is_some());
    above.is_work |= is_blocking || plan.is::<FilterExec>() || JoinSpec::of(plan).is_some();
    above.has_subquery |= plan.is::<ScalarSubqueryExec>();
    // Such an operator runs on the coordinator, and so does what it feeds.
    above.is_work &= !(above.has_subquery && reads_subquery(plan));
    let own = shares::rows_of(plan).filter(|_| above.is_work && !above.is_limited).unwrap_or(0);
    own + plan.children().into_iter().map(|it| rows_of_work(it, above)).sum::<u64>()
}

/// Returns whether a local plan would run faster on several nodes.
pub(super) fn gains(plan: &Plan, threads: usize) -> bool {
    ROWS_PER_THREAD_MIN * threads as u64 <= rows_of_work(plan, Above::default())
}
