//! `system.clones`, `system.branches` and `system.dropped_tables`.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, RecordBatch, StringArray, TimestampMillisecondArray, UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::record::FileRecord;
use alluvium_state_machine::{OnBranch, View, catalog};
use alluvium_types::{DatasetKey, LogIndex};

use super::tables::{batch, schema};

pub(super) fn timestamp() -> DataType {
    DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into()))
}

pub(super) fn texts<T: AsRef<str>>(values: impl Iterator<Item = T>) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(values))
}

pub(super) fn numbers(values: impl Iterator<Item = u64>) -> ArrayRef {
    Arc::new(UInt64Array::from_iter_values(values))
}

pub(super) fn times(values: impl Iterator<Item: Into<Option<u64>>>) -> ArrayRef {
    let times: TimestampMillisecondArray =
        values.map(|ms| i64::try_from(ms.into()?).ok()).collect();
    Arc::new(times.with_timezone("UTC"))
}

fn name_of(view: &dyn View, dataset: DatasetKey) -> Result<String, Error> {
    let record = catalog::dataset(view, dataset, LogIndex::MAX)?;
    Ok(record.map_or_else(|| dataset.to_string(), |record| record.name.to_string()))
}

fn bytes_of(files: &[FileRecord]) -> u64 {
    files.iter().filter_map(FileRecord::attested).map(|file| file.digest.len_bytes).sum()
}

pub(super) fn clones_schema() -> SchemaRef {
    schema(&[
        ("name", DataType::Utf8, false),
        ("source", DataType::Utf8, false),
        ("source_index", DataType::UInt64, false),
        ("state", DataType::Utf8, false),
        ("shared_files", DataType::UInt64, false),
        ("shared_bytes", DataType::UInt64, false),
    ])
}

pub(super) fn clones(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let (view, mut rows) = (scope.sources.view.as_ref(), Vec::new());
    for (name, dataset) in catalog::names(view, scope.at)? {
        let Some(clone) = catalog::clone_of(view, dataset)? else { continue };
        let mut shared = catalog::current_files(view, dataset, LogIndex::MAX)?;
        shared.retain(FileRecord::is_shared);
        let state = match (shared.is_empty(), clone.is_materializing) {
            (true, _) => "materialized",
            (false, true) => "materializing",
            (false, false) => "shadowed",
        };
        let sizes = (shared.len() as u64, bytes_of(&shared));
        rows.push((name, name_of(view, clone.source)?, clone.at.0, state, sizes));
    }
    let columns = vec![
        texts(rows.iter().map(|row| &row.0)),
        texts(rows.iter().map(|row| &row.1)),
        numbers(rows.iter().map(|row| row.2)),
        texts(rows.iter().map(|row| row.3)),
        numbers(rows.iter().map(|row| row.4.0)),
        numbers(rows.iter().map(|row| row.4.1)),
    ];
    batch(clones_schema(), columns)
}

pub(super) fn branches_schema() -> SchemaRef {
    schema(&[
        ("name", DataType::Utf8, false),
        ("index", DataType::UInt64, false),
        ("created_at", timestamp(), true),
        ("actor", DataType::Utf8, false),
        ("tables", DataType::UInt64, false),
    ])
}

pub(super) fn branches(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let view = scope.sources.view.as_ref();
    let (all, mut tables) = (catalog::branches(view)?, Vec::new());
    for (name, _) in &all {
        tables.push(catalog::names(&OnBranch::new(view, Some(name)), LogIndex::MAX)?.len() as u64);
    }
    let columns = vec![
        texts(all.iter().map(|(name, _)| name)),
        numbers(all.iter().map(|(_, branch)| branch.index.0)),
        times(all.iter().map(|(_, branch)| branch.created_at_ms)),
        texts(all.iter().map(|(_, branch)| &branch.actor)),
        numbers(tables.into_iter()),
    ];
    batch(branches_schema(), columns)
}

pub(super) fn dropped_schema() -> SchemaRef {
    schema(&[
        ("name", DataType::Utf8, false),
        ("index", DataType::UInt64, false),
        ("dropped_at", timestamp(), true),
        ("purge_at", timestamp(), true),
        ("actor", DataType::Utf8, false),
        ("bytes", DataType::UInt64, false),
    ])
}

pub(super) fn dropped(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let (view, mut rows) = (scope.sources.view.as_ref(), Vec::new());
    for (dataset, record) in catalog::trash(view)? {
        let bytes = bytes_of(&catalog::files(view, dataset, LogIndex::MAX)?);
        rows.push((name_of(view, dataset)?, record, bytes));
    }
    rows.sort_by_key(|(_, record, _)| record.dropped_at);
    let columns = vec![
        texts(rows.iter().map(|row| &row.0)),
        numbers(rows.iter().map(|row| row.1.dropped_at.0)),
        times(rows.iter().map(|row| row.1.dropped_at_ms)),
        times(rows.iter().map(|row| row.1.purge_at_ms)),
        texts(rows.iter().map(|row| &row.1.actor)),
        numbers(rows.iter().map(|row| row.2)),
    ];
    batch(dropped_schema(), columns)
}
