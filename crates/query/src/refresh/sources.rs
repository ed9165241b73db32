//! The tables that a refresh reads: whether they have a history, and what has changed in it.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::internal_datafusion_err;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::functions_table::generate_series::GenerateSeriesTable;
use datafusion::logical_expr::{Expr, LogicalPlan};

use alluvium_relations::changes::{CHANGE_COLUMN, CHANGE_INDEX_COLUMN, ChangesTable, changes_of};
use alluvium_relations::lower::{SessionCatalog, whole_table};
use alluvium_relations::search::functions::SearchTable;
use alluvium_relations::view::ViewTable;
use alluvium_relations::view::query::QueryViewTable;
use alluvium_relations::{schemas, view_sources};
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_sql::{Op, Rel};
use alluvium_state_machine::catalog::{self, TableChange};
use alluvium_types::LogIndex;

use super::run::Run;
use crate::plan::cacheability::is_fixed;

/// Up to this many changes of a table, an incremental refresh is always tried.
const FEW_CHANGES: u64 = 10_000;

type Provider = Arc<dyn TableProvider>;

/// A source that has changed since the view's position, as two more tables.
pub(super) struct Changed {
    pub(super) before: usize,
    /// It has the index and the kind of each change, and then the source's columns.
    pub(super) changes: usize,
}

pub(super) fn unwrapped(table: &Provider) -> Provider {
    whole_table(table).unwrap_or_else(|| Arc::clone(table))
}

/// Returns the table at the bottom of a table or of a view that only selects columns and rows.
fn stored(table: &Provider) -> Option<DatasetTable> {
    let table = unwrapped(table);
    match table.downcast_ref::<ViewTable>() {
        Some(view) => stored(view.base()),
        None => table.downcast_ref::<DatasetTable>().cloned(),
    }
}

fn tables_of(root: &Rel) -> Vec<usize> {
    let mut all = Vec::new();
    root.each(&mut |rel| {
        if let Op::Scan { table, .. } = rel.op {
            all.push(table);
        }
    });
    all.sort_unstable();
    all.dedup();
    all
}

/// Returns why the changes of a plan's tables cannot be read, if they cannot.
pub(super) fn obstacle(root: &Rel, catalog: &SessionCatalog<'_>) -> Option<&'static str> {
    let mut found = None;
    for id in tables_of(root) {
        let table = unwrapped(catalog.provider(id));
        let is_of_feed = |name| table.schema().index_of(name).is_ok();
        found = match stored(&table) {
            Some(_) if [CHANGE_INDEX_COLUMN, CHANGE_COLUMN].into_iter().any(is_of_feed) => {
                Some("a source has a column _index or _change, and so no change feed")
            }
            Some(_) => found,
            _ if table.is::<GenerateSeriesTable>() => found,
            _ if table.is::<QueryViewTable>() => Some(
                "it reads a view that does more than select columns and rows; materialize that too",
            ),
            _ => Some("it reads a table function or a catalog"),
        };
    }
    found
}

/// Returns whether the result of a plan can change while its tables do not. Refuses a system table:
/// those show keys and bounds of rows, where no erasure would reach them.
pub(super) fn is_volatile(plan: &LogicalPlan, state: &SessionState) -> PlanResult<bool> {
    let mut found = false;
    plan.apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            found |= is_volatile_table(&source_as_provider(&scan.source)?, state)?;
        }
        node.apply_expressions(|expr| {
            found |= varies(expr)?;
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(found)
}

fn varies(expr: &Expr) -> PlanResult<bool> {
    expr.exists(|part| Ok(!is_fixed(part)))
}

fn is_volatile_table(table: &Provider, state: &SessionState) -> PlanResult<bool> {
    if alluvium_system_tables::system::is_system_table(table.as_ref()) {
        return Err(unsupported("a system table in a materialized view").into());
    }
    if let Some(view) = table.downcast_ref::<QueryViewTable>() {
        return is_volatile(&view.plan, state);
    }
    if let Some(view) = table.downcast_ref::<ViewTable>() {
        let filter = view.expand(state, None, &[])?.filter;
        return Ok(
            filter.as_ref().map_or(Ok(false), varies)? || is_volatile_table(view.base(), state)?
        );
    }
    let is_work_table = table.is::<datafusion::datasource::cte_worktable::CteWorkTable>();
    let is_stored =
        table.is::<DatasetTable>() || table.is::<ChangesTable>() || table.is::<SearchTable>();
    Ok(!(is_stored || is_work_table || table.is::<GenerateSeriesTable>()))
}

/// Returns how many rows and keys have changed in a table, or why its changes are of no use.
fn count_changes(
    table: &DatasetTable,
    position: LogIndex,
) -> Result<Result<u64, &'static str>, Error> {
    let (view, dataset) = (table.scope().sources.view.as_ref(), table.dataset());
    if dataset.at <= position || catalog::counters(view, dataset.key())?.changed_at <= position {
        return Ok(Ok(0));
    }
    if catalog::dataset(view, dataset.key(), LogIndex::MAX)?.is_none_or(|it| position < it.floor) {
        return Ok(Err("the history of a source has expired"));
    }
    let mut count = 0;
    for (_, change) in catalog::changes(view, dataset.key(), position, dataset.at)? {
        let rows = |file: &alluvium_state_machine::record::FileRecord| {
            file.attested().map_or(0, |it| it.rows)
        };
        count += match change {
            TableChange::Create | TableChange::Schema => {
                return Ok(Err("the columns of a source have changed"));
            }
            TableChange::Truncate => return Ok(Err("a source was truncated")),
            TableChange::Erase => return Ok(Err("rows of a source were erased")),
            TableChange::Remove(file) | TableChange::File(file) => rows(&file),
            TableChange::Rewrite { files, .. } => 1 + files.iter().map(rows).sum::<u64>(),
            TableChange::Delete(keys) => keys.len().into(),
            TableChange::Delta(delta) => delta.rows,
        };
    }
    Ok(match FEW_CHANGES < count && table.files_and_rows()?.1 / 4 < count {
        true => Err("over a quarter of a source has changed"),
        false => Ok(count),
    })
}

impl Run<'_> {
    /// Finds the sources that have changed since a position. Returns why their changes are of no use,
    /// if they are not.
    pub(super) fn open_changes(&mut self, position: LogIndex) -> PlanResult<Option<&'static str>> {
        let (scope, missing) =
            (self.scope, || internal_datafusion_err!("a view has lost a source"));
        let within = scope.within.as_ref().ok_or_else(missing)?;
        for id in tables_of(&self.root) {
            let Some(table) = stored(self.catalog.provider(id)) else { continue };
            match count_changes(&table, position)? {
                Ok(0) => continue,
                Ok(_) => {}
                Err(reason) => return Ok(Some(reason)),
            }
            let (schema, name) = self.catalog.origin(id).name().ok_or_else(missing)?;
            let word = schemas::stored(schema, name);
            let source = |at| -> PlanResult<_> {
                view_sources::within((&word, true), within, at, scope)?.ok_or_else(missing)
            };
            let before = self.add_table(source(position)?.into_provider(position, scope)?)?;
            let changes = changes_of(source(scope.at)?, Some(position), scope)?;
            let changes = self.catalog.add(vec!["changes".to_owned()], changes)?.id;
            self.changed.insert(id, Changed { before, changes });
        }
        Ok(None)
    }
}
