//! `system.stream_tables` and `system.consumers`.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Float64Array, Int64Array, RecordBatch, StringArray,
    TimestampMillisecondArray, UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};

use alluvium_relations::changes::consumer::ConsumerCursor;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{StreamMode, StreamTableRecord};
use alluvium_types::LogIndex;

use super::tables::{batch, schema as of};

pub(super) fn tables_schema() -> SchemaRef {
    of(&[
        ("dataset", DataType::Utf8, false),
        ("streams", DataType::UInt64, false),
        ("last_position", DataType::Int64, false),
        ("first_version", DataType::Utf8, false),
    ])
}

pub(super) fn tables(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let (view, mut all) = (scope.sources.view.as_ref(), Vec::new());
    for (name, table) in catalog::names(view, LogIndex::MAX)? {
        if let Some(StreamTableRecord { mode: StreamMode::On(rules), .. }) =
            catalog::stream_table(view, table)?.filter(|_| scope.can_read(table))
        {
            all.push((name, catalog::stream_counters(view, table)?, rules.is_start_free));
        }
    }
    let starts = all.iter().map(|it| if it.2 { "any" } else { "1" });
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from_iter_values(all.iter().map(|it| it.0.as_str()))),
        Arc::new(UInt64Array::from_iter_values(all.iter().map(|it| it.1.streams))),
        Arc::new(Int64Array::from_iter_values(all.iter().map(|it| it.1.last_position))),
        Arc::new(StringArray::from_iter_values(starts)),
    ];
    batch(tables_schema(), columns)
}

pub(super) fn consumers_schema() -> SchemaRef {
    of(&[
        ("name", DataType::Utf8, false),
        ("tables", DataType::Utf8, false),
        ("position", DataType::Utf8, false),
        ("index", DataType::UInt64, false),
        ("needs_snapshot", DataType::Boolean, false),
        ("lag_entries", DataType::UInt64, false),
        ("lag_seconds", DataType::Float64, false),
        ("hold_seconds", DataType::Float64, false),
        ("expired", DataType::Boolean, false),
        ("owner", DataType::Utf8, true),
        ("advanced_at", DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())), true),
    ])
}

pub(super) fn consumers(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let (view, now_ms) = (scope.sources.view.as_ref(), scope.sources.clock.wall_ms());
    let mut all = catalog::consumers(view)?;
    all.retain(|(_, it)| it.tables.iter().all(|table| scope.can_read(*table)));
    let (mut lags, mut tables) = (Vec::new(), Vec::new());
    for (_, consumer) in &all {
        lags.push(catalog::consumer_lag(view, consumer, now_ms)?);
        let mut names = Vec::new();
        for table in &consumer.tables {
            names.extend(
                catalog::dataset(view, *table, LogIndex::MAX)?.map(|it| it.name.to_string()),
            );
        }
        tables.push(names.join(", "));
    }
    let (cluster, records) = (scope.sources.system.cluster_id(), || all.iter().map(|it| &it.1));
    let cursors = all.iter().map(|(name, it)| ConsumerCursor::of(cluster, name, it).to_string());
    let seconds = |ms: u64| std::time::Duration::from_millis(ms).as_secs_f64();
    let times = records().map(|it| i64::try_from(it.advanced_at_ms).ok());
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from_iter_values(all.iter().map(|it| &it.0))),
        Arc::new(StringArray::from(tables)),
        Arc::new(StringArray::from_iter_values(cursors)),
        Arc::new(UInt64Array::from_iter_values(records().map(|it| it.position.index.0))),
        Arc::new(records().map(|it| Some(it.position.needs_snapshot)).collect::<BooleanArray>()),
        Arc::new(UInt64Array::from_iter_values(lags.iter().map(|it| it.entries))),
        Arc::new(Float64Array::from_iter_values(lags.iter().map(|it| seconds(it.age_ms)))),
        Arc::new(Float64Array::from_iter_values(records().map(|it| seconds(it.hold_ms)))),
        Arc::new(lags.iter().map(|it| Some(it.is_expired)).collect::<BooleanArray>()),
        Arc::new(records().map(|it| Some(it.owner.as_ref()?.as_str())).collect::<StringArray>()),
        Arc::new(times.collect::<TimestampMillisecondArray>().with_timezone("UTC")),
    ];
    batch(consumers_schema(), columns)
}
