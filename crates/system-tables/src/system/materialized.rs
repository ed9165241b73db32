//! `system.materialized_views`. A user sees the views that they may read.

use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Float64Array, RecordBatch, StringArray, TimestampMillisecondArray,
    UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog::{self, MaterializedView};
use alluvium_types::ViewRefresh;

use super::tables::{batch, schema as of};

pub(super) fn schema() -> SchemaRef {
    of(&[
        ("name", DataType::Utf8, false),
        ("sources", DataType::Utf8, true),
        ("refresh_seconds", DataType::Float64, true),
        ("is_populated", DataType::Boolean, false),
        ("position", DataType::UInt64, true),
        ("lag_entries", DataType::UInt64, true),
        ("lag_seconds", DataType::Float64, true),
        ("refreshed_at", DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())), true),
        ("last_method", DataType::Utf8, true),
        ("reason", DataType::Utf8, true),
        ("last_rows_read", DataType::UInt64, true),
        ("is_failing", DataType::Boolean, false),
        ("last_error", DataType::Utf8, true),
        ("owner", DataType::Utf8, true),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let (view, now_ms) = (scope.sources.view.as_ref(), scope.sources.clock.wall_ms());
    let mut all = catalog::materialized_views(view)?;
    all.retain(|it| scope.can_read(it.key()) && view.branch().is_none());
    all.sort_by(|one, other| one.table.name.cmp(&other.table.name));
    let (mut entries, mut ages) = (Vec::new(), Vec::new());
    for it in &mut all {
        if !catalog::may_read_sources(view, &it.definition.query)? {
            it.progress.error = Some(catalog::OWNER_LOST.to_owned());
        }
        entries.push(it.progress.position.map(|_| it.lag_entries(view)).transpose()?);
        ages.push(it.lag_ms(view, now_ms)?.map(seconds));
    }
    let texts = |text: &dyn Fn(&MaterializedView) -> Option<String>| -> ArrayRef {
        Arc::new(all.iter().map(text).collect::<StringArray>())
    };
    let flags = |flag: &dyn Fn(&MaterializedView) -> bool| -> ArrayRef {
        Arc::new(all.iter().map(|it| Some(flag(it))).collect::<BooleanArray>())
    };
    // These tell of the sources, which a grant on the view does not open.
    let is_open = scope.can_read_all();
    let times = all.iter().map(|it| i64::try_from(it.progress.last.as_ref()?.1).ok());
    let read = all.iter().map(|it| last(it).filter(|_| is_open).map(|it| it.rows_read));
    let columns: Vec<ArrayRef> = vec![
        texts(&|it| Some(it.table.name.to_string())),
        texts(&|it| is_open.then(|| sources(it))),
        Arc::new(
            all.iter().map(|it| it.definition.refresh_ms.map(seconds)).collect::<Float64Array>(),
        ),
        flags(&|it| it.definition.populated_at.is_some()),
        Arc::new(all.iter().map(|it| it.progress.position.map(|it| it.0)).collect::<UInt64Array>()),
        Arc::new(UInt64Array::from(entries)),
        Arc::new(Float64Array::from(ages)),
        Arc::new(times.collect::<TimestampMillisecondArray>().with_timezone("UTC")),
        texts(&|it| {
            Some(if last(it)?.reason.is_some() { "full" } else { "incremental" }.to_owned())
        }),
        texts(&|it| last(it)?.reason.clone()),
        Arc::new(read.collect::<UInt64Array>()),
        flags(&|it| it.progress.error.is_some()),
        texts(&|it| it.progress.error.clone().filter(|_| is_open)),
        texts(&|it| Some(it.definition.query.view.owner.as_ref().filter(|_| is_open)?.to_string())),
    ];
    batch(schema(), columns)
}

fn seconds(ms: u64) -> f64 {
    Duration::from_millis(ms).as_secs_f64()
}

fn last(view: &MaterializedView) -> Option<&ViewRefresh> {
    view.progress.last.as_ref().map(|it| &it.0)
}

fn sources(view: &MaterializedView) -> String {
    let names = view.definition.query.view.sources.iter().map(|it| it.name.as_str());
    Vec::from_iter(names).join(", ")
}
