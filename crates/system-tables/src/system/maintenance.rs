//! `system.jobs` and `system.policies`: this node's periodic jobs, and each table's policy.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, RecordBatch, StringArray, TimestampMillisecondArray, UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};

use alluvium_scan::scope::QueryScope;
use alluvium_scan::sources::JobReport;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_types::{LogIndex, TablePolicy};

use super::tables::{batch, schema};

pub(super) fn jobs_schema() -> SchemaRef {
    schema(&[
        ("name", DataType::Utf8, false),
        ("state", DataType::Utf8, false),
        ("progress", DataType::Utf8, true),
        ("runs", DataType::UInt64, false),
        ("failures", DataType::UInt64, false),
        ("last_success", DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())), true),
        ("last_error", DataType::Utf8, true),
    ])
}

pub(super) fn jobs(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let jobs = scope.sources.system.jobs();
    let text = |of: fn(&JobReport) -> Option<&str>| -> ArrayRef {
        Arc::new(jobs.iter().map(of).collect::<StringArray>())
    };
    let count = |of: fn(&JobReport) -> u64| -> ArrayRef {
        Arc::new(jobs.iter().map(of).collect::<UInt64Array>())
    };
    let times = jobs.iter().map(|job| job.last_success_ms.and_then(|ms| i64::try_from(ms).ok()));
    let columns: Vec<ArrayRef> = vec![
        text(|job| Some(job.name)),
        text(|job| Some(job.state())),
        text(|job| job.progress.as_deref()),
        count(|job| job.runs),
        count(|job| job.failures),
        Arc::new(times.collect::<TimestampMillisecondArray>().with_timezone("UTC")),
        text(|job| job.last_error.as_deref()),
    ];
    batch(jobs_schema(), columns)
}

pub(super) fn policies_schema() -> SchemaRef {
    schema(&[
        ("dataset", DataType::Utf8, false),
        ("seal_after_seconds", DataType::UInt64, true),
        ("auto_compact", DataType::Boolean, false),
        ("retention_seconds", DataType::UInt64, true),
    ])
}

/// Policies have no history: a table of the past has the policy that it has now.
pub(super) fn policies(scope: &QueryScope, at: LogIndex) -> Result<RecordBatch, Error> {
    let view = scope.sources.view.as_ref();
    let names = catalog::names(view, at)?;
    let policies = names.iter().map(|(_, dataset)| Ok(catalog::policy(view, *dataset)?.policy));
    let policies: Vec<TablePolicy> = policies.collect::<Result<_, Error>>()?;
    let seconds = |of: fn(&TablePolicy) -> Option<u64>| -> ArrayRef {
        Arc::new(policies.iter().map(|it| of(it).map(|ms| ms / 1_000)).collect::<UInt64Array>())
    };
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from_iter_values(names.iter().map(|(name, _)| name))),
        seconds(|policy| policy.seal_after_ms),
        Arc::new(policies.iter().map(|it| Some(it.auto_compact)).collect::<BooleanArray>()),
        seconds(|policy| policy.retention_ms),
    ];
    batch(policies_schema(), columns)
}
