//! `system.bucket_errors` and `system.bucket_requests`: this node's requests to buckets.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, SchemaRef, UInt64Type};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_storage::{Failure, Health, Journal};

use super::tables::{batch, schema as of};

pub(super) fn errors_schema() -> SchemaRef {
    of(&[
        ("at_ms", DataType::UInt64, false),
        ("bucket", DataType::Utf8, false),
        ("operation", DataType::Utf8, false),
        ("key", DataType::Utf8, false),
        ("error", DataType::Utf8, false),
        ("took_us", DataType::UInt64, false),
    ])
}

pub(super) fn requests_schema() -> SchemaRef {
    of(&[
        ("bucket", DataType::Utf8, false),
        ("minute_at_ms", DataType::UInt64, false),
        ("requests", DataType::UInt64, false),
        ("failures", DataType::UInt64, false),
        ("slowest_us", DataType::UInt64, false),
    ])
}

pub(super) fn errors(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let journal = scope.sources.buckets.journal();
    failure_rows(&journal.map(Journal::failures).unwrap_or_default())
}

pub(super) fn requests(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let journal = scope.sources.buckets.journal();
    let all = journal.map(Journal::minutes).unwrap_or_default();
    let number = |f: fn(&Health) -> u64| -> ArrayRef {
        Arc::new(all.iter().map(|(_, _, health)| f(health)).collect::<UInt64Array>())
    };
    let buckets: StringArray = all.iter().map(|(bucket, ..)| Some(bucket.as_str())).collect();
    let minutes: UInt64Array = all.iter().map(|(_, minute, _)| *minute).collect();
    let columns: Vec<ArrayRef> = vec![
        Arc::new(buckets),
        Arc::new(minutes),
        number(|health| health.requests),
        number(|health| health.failures),
        number(|health| health.slowest_us),
    ];
    batch(requests_schema(), columns)
}

/// Returns failures as rows of `system.bucket_errors`.
///
/// # Errors
/// [`Error::Rows`], which would be a bug.
pub fn failure_rows(failures: &[Failure]) -> Result<RecordBatch, Error> {
    let text = |f: fn(&Failure) -> &str| -> ArrayRef {
        Arc::new(failures.iter().map(|failure| Some(f(failure))).collect::<StringArray>())
    };
    let number = |f: fn(&Failure) -> u64| -> ArrayRef {
        Arc::new(failures.iter().map(f).collect::<UInt64Array>())
    };
    let columns = vec![
        number(|failure| failure.at_ms),
        text(|failure| &failure.bucket),
        text(|failure| &failure.operation),
        text(|failure| &failure.key),
        text(|failure| &failure.error),
        number(|failure| failure.took_us),
    ];
    batch(errors_schema(), columns)
}

/// Returns the failures that rows of `system.bucket_errors` say; nothing when they are other rows.
#[must_use]
pub fn failures_in(rows: &RecordBatch) -> Option<Vec<Failure>> {
    let text = |name| rows.column_by_name(name)?.as_string_opt::<i32>();
    let number = |name| rows.column_by_name(name)?.as_primitive_opt::<UInt64Type>();
    let (at, took) = (number("at_ms")?, number("took_us")?);
    let (bucket, operation) = (text("bucket")?, text("operation")?);
    let (key, error) = (text("key")?, text("error")?);
    let failure = |row: usize| Failure {
        at_ms: at.value(row),
        bucket: bucket.value(row).to_owned(),
        operation: operation.value(row).to_owned(),
        key: key.value(row).to_owned(),
        error: error.value(row).to_owned(),
        took_us: took.value(row),
    };
    Some((0..rows.num_rows()).map(failure).collect())
}
