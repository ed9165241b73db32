//! What one subscriber gets of a table's changes: those that its view shows and its filter keeps.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray as _, BooleanArray, RecordBatch};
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
use alluvium_types::DatasetKey;

use super::ChangesTable;
use crate::condition::check_clauses;
use crate::lower::result::restored_schema;
use crate::view::compiled::{CompiledView, truth_values};
use crate::view::row_filter;

/// The compiled view and filter of a subscriber, for the changes under one schema.
#[derive(Debug)]
pub struct Selection {
    /// The table whose changes it takes.
    pub table: DatasetKey,
    view: Option<CompiledView>,
    filter: Option<Arc<dyn PhysicalExpr>>,
    columns: SchemaRef,
}

impl Selection {
    /// Compiles the plan of `SELECT * FROM changes(..)`, whose result has the columns `described`.
    pub fn of(
        plan: &LogicalPlan,
        described: &Schema,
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
        Ok(Self { table: changes.dataset.key(), view, filter, columns })
    }

    /// Returns the changes that the view shows. With a filter, a last column says which of them it
    /// keeps; a cursor counts the others too.
    pub fn apply(&self, mut changes: RecordBatch) -> PlanResult<RecordBatch> {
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
