//! What one subscriber gets of a table's changes: those that its view shows and its filter keeps.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray as _, BooleanArray, RecordBatch, new_null_array};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, internal_err};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::PhysicalExpr;

use alluvium_scan::sql::Statement;
use alluvium_semantics::mode::SqlMode;
use alluvium_types::{DatasetKey, LogIndex};

use super::ChangesTable;
use crate::condition::check_clauses;
use crate::identity::table_at;
use crate::lower::result::restored_schema;
use crate::view::compiled::{CompiledView, truth_values};
use crate::view::row_filter;

/// The compiled view and filter of a subscriber, for the changes under one schema.
#[derive(Debug)]
pub struct Selection {
    /// The table whose changes it takes.
    pub table: DatasetKey,
    earlier: Option<EarlierColumns>,
    view: Option<CompiledView>,
    filter: Option<Arc<dyn PhysicalExpr>>,
    columns: SchemaRef,
}

/// Gives changes the columns of a later schema, as far as a view reads them.
#[derive(Debug)]
struct EarlierColumns {
    later: SchemaRef,
    /// For each of its columns that is read, the position in the changes.
    sources: Vec<Option<usize>>,
}

impl EarlierColumns {
    fn of(changes: &ChangesTable, view: &CompiledView, at: LogIndex) -> PlanResult<Self> {
        let table = table_at(changes.dataset.key(), None, at, &changes.scope)?;
        let (earlier, later) = (
            table.map(|it| it.schema.fields).unwrap_or_default(),
            changes.dataset.schema.shown_fields(),
        );
        let own = changes.schema.fields().len() - later.len();
        let mut sources = Vec::from_iter((0..own).map(Some));
        for field in later {
            let source = earlier.iter().position(|it| it.id == field.id).map(|it| own + it);
            sources.push(match (view.reads(sources.len()), source) {
                (true, None) => return internal_err!("a view reads a column that was added later"),
                (is_read, _) => source.filter(|_| is_read),
            });
        }
        Ok(Self { later: Arc::clone(&changes.schema), sources })
    }

    fn adapt(&self, changes: &RecordBatch) -> PlanResult<RecordBatch> {
        let exact = CastOptions { safe: false, ..CastOptions::default() };
        let columns = self.later.fields().iter().zip(&self.sources).map(|(field, source)| {
            source.map_or_else(
                || Ok(new_null_array(field.data_type(), changes.num_rows())),
                |it| cast_with_options(changes.column(it), field.data_type(), &exact),
            )
        });
        Ok(RecordBatch::try_new(Arc::clone(&self.later), columns.collect::<Result<_, _>>()?)?)
    }
}

impl Selection {
    /// Compiles the plan of `SELECT * FROM changes(..)`, whose result has the columns `described`.
    /// With `rows_at`, a view gets changes with the columns of that index within the plan's range.
    pub fn of(
        plan: &LogicalPlan,
        described: &Schema,
        rows_at: Option<LogIndex>,
        filter: Option<&str>,
        state: &SessionState,
    ) -> PlanResult<Self> {
        let table = scanned(plan)?;
        let (view, changes) = CompiledView::of(&table, state)?;
        let Some(changes) = changes.downcast_ref::<ChangesTable>() else {
            return internal_err!("the plan of a feed reads something else");
        };
        let compile = |text: &str| {
            let written = Statement::from(text);
            check_clauses(&written)?;
            let filter = row_filter(&table, state, &SqlMode::of(state), &written)?;
            state.create_physical_expr(filter, &DFSchema::try_from(table.schema())?)
        };
        let filter = filter.map(compile).transpose()?;
        let mut fields = restored_schema(&table.schema(), described).fields().to_vec();
        if filter.is_some() {
            fields.push(Arc::new(Field::new("kept", DataType::Boolean, false)));
        }
        let columns = Arc::new(Schema::new(fields));
        let earlier = view.as_ref().zip(rows_at);
        let earlier =
            earlier.map(|(view, at)| EarlierColumns::of(changes, view, at)).transpose()?;
        Ok(Self { table: changes.dataset.key(), earlier, view, filter, columns })
    }

    /// Returns the changes that the view shows. With a filter, a last boolean column marks the
    /// rows to keep; a cursor counts the others too.
    pub fn apply(&self, mut changes: RecordBatch) -> PlanResult<RecordBatch> {
        if let Some(earlier) = &self.earlier {
            changes = earlier.adapt(&changes)?;
        }
        if let Some(view) = &self.view {
            changes = view.show(changes)?;
        }
        let mut columns = changes.columns().to_vec();
        if let Some(filter) = &self.filter {
            let matches = truth_values(filter.as_ref(), &changes)?;
            let kinds = changes.column(1).as_string::<i32>();
            let is_kept = |(kind, matches): (Option<&str>, Option<bool>)| {
                matches == Some(true) || !matches!(kind, Some("insert" | "delete"))
            };
            let kept = Vec::from_iter(kinds.iter().zip(&matches).map(is_kept));
            columns.push(Arc::new(BooleanArray::from(kept)));
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.columns), columns)?)
    }
}

fn scanned(plan: &LogicalPlan) -> PlanResult<Arc<dyn TableProvider>> {
    let mut found = None;
    plan.apply(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            found = Some(source_as_provider(&scan.source)?);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    found.map_or_else(|| internal_err!("the plan of a feed has no scan"), Ok)
}
