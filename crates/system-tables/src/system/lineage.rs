//! `system.lineage` and `system.personal_data`.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, RecordBatch, StringArray, TimestampMillisecondArray, UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::LogIndex;

use super::tables::{batch, each, schema};

/// Returns one row for each item of each table.
fn flattened<T>(read: Vec<(DatasetRecord, impl IntoIterator<Item = T>)>) -> (ArrayRef, Vec<T>) {
    let named = read.into_iter().flat_map(|(table, items)| {
        items.into_iter().map(move |item| (table.name.to_string(), item))
    });
    let (names, items): (Vec<String>, Vec<T>) = named.unzip();
    (Arc::new(StringArray::from(names)), items)
}

pub(super) fn texts<T>(rows: &[T], of: impl Fn(&T) -> Option<&str>) -> ArrayRef {
    Arc::new(rows.iter().map(of).collect::<StringArray>())
}

pub(super) fn numbers<T>(rows: &[T], of: impl Fn(&T) -> u64) -> ArrayRef {
    Arc::new(rows.iter().map(of).collect::<UInt64Array>())
}

pub(super) fn lineage_schema() -> SchemaRef {
    schema(&[
        ("dataset", DataType::Utf8, false),
        ("index", DataType::UInt64, false),
        ("committed_at", DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())), true),
        ("actor", DataType::Utf8, false),
        ("kind", DataType::Utf8, false),
        ("source", DataType::Utf8, false),
        ("position", DataType::Utf8, true),
        ("rows", DataType::UInt64, false),
    ])
}

pub(super) fn lineage(scope: &QueryScope, at: LogIndex) -> Result<RecordBatch, Error> {
    let (tables, rows) = flattened(each(scope, at, |view, table| {
        let mut records = catalog::lineage(view, table.dataset)?;
        // The record of a connector's changes has no history, and may be newer than any query.
        records.retain(|it| it.index <= at || it.kind == alluvium_types::OriginKind::Follow);
        Ok(records)
    })?);
    let times = rows.iter().map(|row| i64::try_from(row.at_ms).ok());
    let columns = vec![
        tables,
        numbers(&rows, |row| row.index.0),
        Arc::new(times.collect::<TimestampMillisecondArray>().with_timezone("UTC")),
        texts(&rows, |row| Some(&row.actor)),
        texts(&rows, |row| Some(row.kind.name())),
        texts(&rows, |row| Some(&row.source)),
        texts(&rows, |row| row.position.as_deref()),
        numbers(&rows, |row| row.rows),
    ];
    batch(lineage_schema(), columns)
}

pub(super) fn personal_schema() -> SchemaRef {
    schema(&[
        ("dataset", DataType::Utf8, false),
        ("column_name", DataType::Utf8, false),
        ("kind", DataType::Utf8, false),
        ("suggested_view", DataType::Utf8, false),
    ])
}

pub(super) fn personal(scope: &QueryScope, at: LogIndex) -> Result<RecordBatch, Error> {
    let (tables, rows) = flattened(each(scope, at, |view, table| {
        let schema = catalog::schema(view, table.dataset, table.schema_version, at)?;
        let columns = catalog::personal_columns(view, table.dataset, &schema)?;
        let statement = catalog::redacting_view(&table.name, &schema, &columns);
        Ok(columns.into_iter().map(move |(column, kind)| (column, kind, statement.clone())))
    })?);
    let columns = vec![
        tables,
        texts(&rows, |row| Some(&row.0)),
        texts(&rows, |row| Some(row.1.name())),
        texts(&rows, |row| Some(&row.2)),
    ];
    batch(personal_schema(), columns)
}
