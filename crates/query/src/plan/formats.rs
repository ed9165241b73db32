//! The text formats of the tables that a plan scans, and of its result.

use crate::semantics::documents::Documents;
use alluvium_types::Dialect;
use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};

use alluvium_rows::formatted::marked;
use alluvium_types::TextFormat;

use crate::changes::ChangesTable;
use crate::error::Error;
use crate::lower::result::{restore_type, with_output_names};
use crate::lower::whole_table;
use crate::scan::DatasetTable;
use crate::search::functions::SearchTable;
use crate::semantics::formats::{Formats, with_declared_types, with_marks};
use crate::semantics::{Typing, typed_plan};
use crate::view::query::QueryViewTable;
use crate::view::{ViewTable, stored_format};

const FORMATS: Formats = Formats { of_scan, is_argument: false };

/// Returns the columns of a result with the formats that its plan gives them.
pub(crate) fn with_formats(columns: &SchemaRef, plan: &LogicalPlan, dialect: Dialect) -> SchemaRef {
    let formats = Formats { is_argument: dialect == Dialect::Postgresql, ..FORMATS };
    let fields = columns.fields().iter().enumerate().map(|(nth, field)| {
        let format = field.data_type().is_string().then(|| formats.of_output(plan, nth)).flatten();
        format
            .into_iter()
            .fold(restore_type(field.as_ref().clone(), plan.schema().field(nth)), marked)
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), columns.metadata().clone()))
}

/// Returns the columns of the result of a lowered plan, without running it.
pub(crate) fn result_columns(plan: &LogicalPlan, typing: &Typing) -> SchemaRef {
    // A parameter without a type can make typing fail where its value will not.
    let typed = typed_plan(plan.clone(), typing);
    let columns = with_output_names(typed.as_ref().unwrap_or(plan).schema().inner());
    with_formats(&columns, plan, typing.mode.dialect)
}

/// Returns the format of a value as a result.
pub(crate) fn of_expr(expr: &Expr, inputs: &[&LogicalPlan]) -> Option<TextFormat> {
    FORMATS.of_expr(expr, inputs)
}

/// Returns the columns of a table, marked with their formats as arguments.
pub(crate) fn of_table(table: &Arc<dyn TableProvider>) -> PlanResult<SchemaRef> {
    let formats = Formats { is_argument: true, ..FORMATS };
    let marked =
        with_marks(&table.schema(), &|column| of_column(formats, Arc::clone(table), column));
    Ok(with_declared_types(&marked, &declared_types(table)?).into())
}

/// Returns the declared types of the columns of any relation.
pub(crate) fn declared_types(
    table: &Arc<dyn TableProvider>,
) -> Result<BTreeMap<String, String>, Error> {
    if let Some(view) = table.downcast_ref::<ViewTable>() {
        let (base, schema) = (declared_types(view.base())?, table.schema());
        let own = |name: &String| Some((name.clone(), base.get(view.source_of(name)?)?.clone()));
        return Ok(schema.fields().iter().filter_map(|it| own(it.name())).collect());
    }
    if let Some(view) = table.downcast_ref::<QueryViewTable>() {
        Ok(view.declared_types.clone())
    } else if let Some(search) = table.downcast_ref::<SearchTable>() {
        declared_types(&search.table)
    } else if let Some(changes) = table.downcast_ref::<ChangesTable>() {
        changes.scope.declared_types(&changes.dataset)
    } else if let Some(table) = table.downcast_ref::<DatasetTable>() {
        table.scope().declared_types(table.dataset())
    } else {
        whole_table(table).map_or(Ok(BTreeMap::new()), |whole| declared_types(&whole))
    }
}

/// Coerces the expressions of a plan: see `semantics::formats`.
pub(crate) fn coerce(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    Ok(FORMATS.coerce_plan(plan)?.data)
}

/// Has documents compared by their keys. The formats of the result must be taken before.
pub(crate) fn compare_documents(plan: LogicalPlan, dialect: Dialect) -> PlanResult<LogicalPlan> {
    Documents { formats: FORMATS, dialect }.compare_in(plan)
}

fn of_scan(formats: Formats, scan: &TableScan, column: &str) -> Option<TextFormat> {
    of_column(formats, source_as_provider(&scan.source).ok()?, column)
}

fn of_column(
    formats: Formats,
    mut table: Arc<dyn TableProvider>,
    column: &str,
) -> Option<TextFormat> {
    let mut column = column.to_owned();
    while let Some(view) = table.downcast_ref::<ViewTable>() {
        (column, table) = (view.source_of(&column)?.to_owned(), Arc::clone(view.base()));
    }
    if let Some(view) = table.downcast_ref::<QueryViewTable>() {
        return formats.of_output(&view.plan, table.schema().index_of(&column).ok()?);
    }
    match (table.downcast_ref::<ChangesTable>(), table.downcast_ref::<SearchTable>()) {
        (Some(changes), _) if formats.is_argument => changes.dataset.format_of(&column),
        (_, Some(search)) if formats.is_argument => stored_format(search.table.as_ref(), &column),
        _ => stored_format(table.as_ref(), &column),
    }
}
