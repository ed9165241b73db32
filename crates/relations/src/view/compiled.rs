//! A view's filters and redactions as a function of a batch, which needs no query to run.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use datafusion::arrow::compute::{cast, filter_record_batch};
use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::physical_plan::PhysicalExpr;

use super::redaction::{Redactor, sanitized};
use super::{Expansion, ViewTable};

/// A view with the views below it.
#[derive(Debug)]
pub struct CompiledView {
    name: String,
    /// From the top down.
    layers: Vec<Layer>,
}

#[derive(Debug)]
struct Layer {
    read: Vec<usize>,
    filter: Option<Arc<dyn PhysicalExpr>>,
    redactor: Redactor,
}

impl CompiledView {
    /// Returns the view that a table is, if it is one, and the table at the bottom.
    pub fn of<'a>(
        mut table: &'a Arc<dyn TableProvider>,
        state: &SessionState,
    ) -> PlanResult<(Option<Self>, &'a Arc<dyn TableProvider>)> {
        let name = table.downcast_ref::<ViewTable>().map(|view| view.name.to_string());
        let mut layers = Vec::new();
        while let Some(view) = table.downcast_ref::<ViewTable>() {
            let Expansion { read, filter, redactor, .. } = view.expand(state, None, &[])?;
            let input = DFSchema::try_from(view.base.schema().project(&read)?)?;
            let filter = filter.map(|it| state.create_physical_expr(it, &input)).transpose()?;
            layers.push(Layer { read, filter, redactor });
            table = &view.base;
        }
        Ok((name.map(|name| Self { name, layers }), table))
    }

    /// Returns whether it reads the column at a position of the table at the bottom.
    pub fn reads(&self, column: usize) -> bool {
        self.layers.last().is_some_and(|layer| layer.read.contains(&column))
    }

    /// Returns what it shows of some rows of the table at the bottom.
    pub fn show(&self, rows: RecordBatch) -> PlanResult<RecordBatch> {
        let shown = self.layers.iter().rev().try_fold(rows, |rows, layer| layer.show(&rows));
        shown.map_err(|error| sanitized(&self.name, error))
    }
}

impl Layer {
    fn show(&self, rows: &RecordBatch) -> PlanResult<RecordBatch> {
        let mut rows = rows.project(&self.read)?;
        if let Some(filter) = &self.filter {
            rows = filter_record_batch(&rows, &truth_values(filter.as_ref(), &rows)?)?;
        }
        Ok(self.redactor.show(&rows)?)
    }
}

/// Evaluates a condition for each row.
pub fn truth_values(condition: &dyn PhysicalExpr, rows: &RecordBatch) -> PlanResult<BooleanArray> {
    let values = condition.evaluate(rows)?.into_array(rows.num_rows())?;
    Ok(cast(&values, &DataType::Boolean)?.as_boolean().clone())
}
