//! The types of the columns of each kind of table, and of a result.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::error::Result as PlanResult;

use alluvium_relations::changes::ChangesTable;
use alluvium_relations::condition::with_declared_types;
use alluvium_relations::lower::result::with_output_names;
use alluvium_relations::lower::{Lowered, TableColumns, whole_table};
use alluvium_relations::search::functions::SearchTable;
use alluvium_relations::view::query::QueryViewTable;
use alluvium_relations::view::{ViewTable, stored_format};
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::error::Error;
use alluvium_sql::SqlType;
use alluvium_types::Dialect;

/// Returns the columns of the result of a lowered plan, without running it.
pub(crate) fn result_columns(lowered: &Lowered, dialect: Dialect) -> SchemaRef {
    lowered.described(&with_output_names(lowered.plan.schema().inner()), dialect)
}

pub(crate) fn of_table(table: &Arc<dyn TableProvider>) -> PlanResult<TableColumns> {
    let schema = with_declared_types(&table.schema(), &declared_types(table)?);
    let whole = whole_table(table);
    let whole = whole.as_ref().unwrap_or(table);
    let types = schema.fields().iter().map(|field| {
        text_of(whole, field.name()).iter().fold(SqlType::of_field(field), SqlType::with_text)
    });
    Ok(TableColumns { types: types.collect(), schema: schema.into() })
}

/// Returns the kind of text in a column, unless its field tells.
fn text_of(table: &Arc<dyn TableProvider>, column: &str) -> Option<SqlType> {
    if let Some(view) = table.downcast_ref::<ViewTable>() {
        text_of(view.base(), view.source_of(column)?)
    } else if let Some(view) = table.downcast_ref::<QueryViewTable>() {
        Some(view.types[table.schema().index_of(column).ok()?].innermost().clone())
    } else if let Some(changes) = table.downcast_ref::<ChangesTable>() {
        changes.dataset.format_of(column).map(SqlType::Implied)
    } else if let Some(search) = table.downcast_ref::<SearchTable>() {
        stored_format(search.table.as_ref(), column).map(SqlType::Implied)
    } else {
        stored_format(table.as_ref(), column).map(SqlType::Formatted)
    }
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
