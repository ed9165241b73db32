//! `system.queries`: the queries that are running or queued on this node.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Int64Array, RecordBatch, StringArray, UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use alluvium_scan::activity::registry::RunningQuery;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;

use super::tables::{batch, schema as of};

const NS_PER_MS: u64 = 1_000_000;

pub(super) fn schema() -> SchemaRef {
    of(&[
        ("id", DataType::Int64, false),
        ("user", DataType::Utf8, true),
        ("state", DataType::Utf8, false),
        ("begun_at_ms", DataType::UInt64, false),
        ("runs_ms", DataType::UInt64, false),
        ("index", DataType::UInt64, false),
        ("rows", DataType::UInt64, false),
        ("rows_hidden", DataType::UInt64, false),
        ("files_read", DataType::UInt64, false),
        ("files_pruned", DataType::UInt64, false),
        ("is_repeated", DataType::Boolean, false),
        ("sql", DataType::Utf8, false),
        ("stages", DataType::UInt64, false),
        ("nodes", DataType::Utf8, true),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let now_ns = scope.sources.clock.monotonic_ns();
    let all = scope.queries.all();
    let text = |f: &dyn Fn(&RunningQuery) -> Option<String>| -> ArrayRef {
        Arc::new(all.iter().map(|(_, query)| f(query)).collect::<StringArray>())
    };
    let number = |f: &dyn Fn(&RunningQuery) -> u64| -> ArrayRef {
        Arc::new(all.iter().map(|(_, query)| f(query)).collect::<UInt64Array>())
    };
    // As `cancel_query` takes it.
    let ids: Int64Array =
        all.iter().map(|(id, _)| i64::try_from(*id).unwrap_or(i64::MAX)).collect();
    let repeated: BooleanArray =
        all.iter().map(|(_, query)| Some(query.stats.is_repeated())).collect();
    let state = |query: &RunningQuery| match query.has_begun.load(Ordering::Relaxed) {
        _ if query.cancel.is_cancelled() => "stops".to_owned(),
        true if query.is_write => "writes".to_owned(),
        true => "runs".to_owned(),
        false => "waits for memory, or is planned".to_owned(),
    };
    let columns: Vec<ArrayRef> = vec![
        Arc::new(ids),
        text(&|query| query.user.as_ref().map(ToString::to_string)),
        text(&|query| Some(state(query))),
        number(&|query| query.begun_at_ms),
        number(&|query| now_ns.saturating_sub(query.begun_at_ns) / NS_PER_MS),
        number(&|query| query.at.0),
        number(&|query| query.stats.rows()),
        number(&|query| query.stats.rows_hidden()),
        number(&|query| query.stats.files_read()),
        number(&|query| query.stats.files_pruned()),
        Arc::new(repeated),
        text(&|query| Some(query.sql.clone())),
        number(&|query| query.stats.stages()),
        text(&|query| query.stats.nodes()),
    ];
    batch(schema(), columns)
}
