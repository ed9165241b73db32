//! Results of the Flight SQL commands for primary and foreign keys.

use std::sync::Arc;

use alluvium_engine::{Error, Node};
use alluvium_types::DatasetName;
use arrow::array::{ArrayRef, Int32Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow_flight::sql::CommandGetPrimaryKeys;

use super::catalog::{CATALOG, PUBLIC};

pub(super) fn primary_schema() -> SchemaRef {
    Arc::new(Schema::new(vec![
        Field::new("catalog_name", DataType::Utf8, true),
        Field::new("db_schema_name", DataType::Utf8, true),
        Field::new("table_name", DataType::Utf8, false),
        Field::new("column_name", DataType::Utf8, false),
        Field::new("key_name", DataType::Utf8, true),
        Field::new("key_sequence", DataType::Int32, false),
    ]))
}

/// Returns the key columns of a table in key order; no rows if there is no such table.
pub(super) async fn primary(
    node: &Node,
    query: &CommandGetPrimaryKeys,
) -> Result<RecordBatch, Error> {
    let is_ours = query.catalog.as_deref().is_none_or(|catalog| catalog == CATALOG)
        && query.db_schema.as_deref().is_none_or(|schema| schema == PUBLIC)
        && query.table.parse::<DatasetName>().is_ok();
    let table = if is_ours { Some(node.dataset(&query.table, None).await) } else { None };
    let columns = match table {
        None | Some(Err(Error::DatasetNotFound { .. })) => Vec::new(),
        Some(table) => table?.key_columns,
    };
    let count = columns.len();
    let repeated = |text: &str| -> ArrayRef { Arc::new(StringArray::from(vec![text; count])) };
    let columns: Vec<ArrayRef> = vec![
        repeated(CATALOG),
        repeated(PUBLIC),
        repeated(&query.table),
        Arc::new(StringArray::from(columns)),
        repeated(&format!("{}_pkey", query.table)),
        Arc::new(Int32Array::from_iter_values((1..).take(count))),
    ];
    Ok(RecordBatch::try_new(primary_schema(), columns).expect("the columns match the schema"))
}

/// Returns the foreign keys of any table: there are none.
pub(super) fn foreign() -> RecordBatch {
    RecordBatch::new_empty(Arc::new(Schema::new(vec![
        Field::new("pk_catalog_name", DataType::Utf8, true),
        Field::new("pk_db_schema_name", DataType::Utf8, true),
        Field::new("pk_table_name", DataType::Utf8, false),
        Field::new("pk_column_name", DataType::Utf8, false),
        Field::new("fk_catalog_name", DataType::Utf8, true),
        Field::new("fk_db_schema_name", DataType::Utf8, true),
        Field::new("fk_table_name", DataType::Utf8, false),
        Field::new("fk_column_name", DataType::Utf8, false),
        Field::new("key_sequence", DataType::Int32, false),
        Field::new("fk_key_name", DataType::Utf8, true),
        Field::new("pk_key_name", DataType::Utf8, true),
        Field::new("update_rule", DataType::UInt8, false),
        Field::new("delete_rule", DataType::UInt8, false),
    ])))
}
