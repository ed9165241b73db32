//! `system.copies`: how far the mirror bucket lags, as this node knows it.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_storage::Copies;

use super::tables::{batch, schema as of};

pub(super) fn schema() -> SchemaRef {
    of(&[
        ("bucket", DataType::Utf8, false),
        ("objects", DataType::UInt64, false),
        ("bytes", DataType::UInt64, false),
        ("missing", DataType::UInt64, false),
        ("missing_bytes", DataType::UInt64, false),
        ("behind_ms", DataType::UInt64, false),
        ("problem", DataType::Utf8, true),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let copies = scope.sources.buckets.copies();
    let number = |f: fn(&Copies) -> u64| -> ArrayRef {
        Arc::new(copies.iter().map(f).collect::<UInt64Array>())
    };
    let bucket: StringArray = copies.iter().map(|copies| Some(copies.bucket.as_str())).collect();
    let problem: StringArray = copies.iter().map(|copies| copies.problem.as_deref()).collect();
    let columns: Vec<ArrayRef> = vec![
        Arc::new(bucket),
        number(|copies| copies.objects),
        number(|copies| copies.bytes),
        number(|copies| copies.missing),
        number(|copies| copies.missing_bytes),
        number(|copies| copies.behind_ms),
        Arc::new(problem),
    ];
    batch(schema(), columns)
}
