//! `system.clustering`: the tables that are clustered or have a TTL, and how well they are sorted.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog::{self, FileRange};
use alluvium_state_machine::record::Layout;

use super::tables::{self, batch};

pub(super) fn schema() -> SchemaRef {
    tables::schema(&[
        ("dataset", DataType::Utf8, false),
        ("cluster_by", DataType::Utf8, true),
        ("files", DataType::UInt64, true),
        ("unsorted_files", DataType::UInt64, true),
        ("overlapping_files", DataType::UInt64, true),
        ("ttl_column", DataType::Utf8, true),
        ("ttl_seconds", DataType::UInt64, true),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let (view, mut rows) = (scope.sources.view.as_ref(), Vec::new());
    for table in catalog::list(view, scope.at)? {
        let layout = catalog::layout(view, table.dataset)?;
        if layout != Layout::default() {
            let (files, columns) = (
                catalog::current_files(view, table.dataset, scope.at)?,
                catalog::cluster_columns(view, &table)?,
            );
            let ranges =
                (!columns.is_empty()).then(|| catalog::file_ranges(view, &files, &columns));
            rows.push((table.name, layout, ranges.transpose()?));
        }
    }
    let count = |counts: fn(&&FileRange) -> bool| -> ArrayRef {
        let ranges = rows.iter().map(|(.., ranges)| ranges.as_ref());
        Arc::new(
            ranges
                .map(|it| Some(it?.iter().filter(counts).count() as u64))
                .collect::<UInt64Array>(),
        )
    };
    let layouts = || rows.iter().map(|(_, layout, _)| layout);
    let cluster_by = layouts().map(|it| Some(it.cluster_by.join(", ")).filter(|it| !it.is_empty()));
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from_iter_values(rows.iter().map(|(name, ..)| name.as_str()))),
        Arc::new(cluster_by.collect::<StringArray>()),
        count(|_| true),
        count(|file| !file.is_sorted),
        count(|file| 0 < file.overlaps),
        Arc::new(layouts().map(|it| Some(&it.ttl.as_ref()?.column)).collect::<StringArray>()),
        Arc::new(
            layouts().map(|it| Some(it.ttl.as_ref()?.age_ms / 1_000)).collect::<UInt64Array>(),
        ),
    ];
    batch(schema(), columns)
}
