//! `system.indexes` and `system.index_trials`. Coverage and size are those of this node.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Float64Array, RecordBatch, StringArray, TimestampMillisecondArray,
    UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};

use alluvium_relations::search::description::{self, IndexInfo};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{DatasetRecord, IndexRecord, TrialRecord};

use super::tables::{self, batch};

/// Returns the tables that have indexes, by name.
fn indexed_tables(scope: &QueryScope) -> Result<Vec<(DatasetRecord, Vec<IndexRecord>)>, Error> {
    let (view, mut found) = (scope.sources.view.as_ref(), Vec::new());
    for table in catalog::list(view, scope.at)? {
        let indexes = catalog::indexes(view, table.dataset)?;
        found.extend((!indexes.is_empty()).then_some((table, indexes)));
    }
    Ok(found)
}

pub(super) fn schema() -> SchemaRef {
    tables::schema(&[
        ("name", DataType::Utf8, false),
        ("dataset", DataType::Utf8, false),
        ("method", DataType::Utf8, false),
        ("columns", DataType::Utf8, false),
        ("metric", DataType::Utf8, true),
        ("options", DataType::Utf8, false),
        ("rows", DataType::UInt64, false),
        ("rows_indexed", DataType::UInt64, false),
        ("coverage", DataType::Float64, false),
        ("segments", DataType::UInt64, false),
        ("bytes", DataType::UInt64, false),
        ("recall", DataType::Float64, true),
        ("autotune", DataType::Boolean, false),
        ("definition", DataType::Utf8, false),
        ("queued_trials", DataType::UInt64, false),
        ("evaluation_set", DataType::Utf8, true),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let (sources, mut all) = (&scope.sources, Vec::new());
    for (table, _) in indexed_tables(scope)? {
        match DatasetAt::of(&sources.view, table, scope.at)
            .and_then(|it| description::indexes(sources, &it))
        {
            Err(Error::BelowFloor { .. }) => {}
            found => all.extend(found?),
        }
    }
    let text = |of: fn(&IndexInfo) -> &str| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(all.iter().map(of)))
    };
    let count = |of: fn(&IndexInfo) -> u64| -> ArrayRef {
        Arc::new(all.iter().map(of).collect::<UInt64Array>())
    };
    let columns: Vec<ArrayRef> = vec![
        text(|it| &it.name),
        text(|it| &it.table),
        text(|it| it.method),
        Arc::new(StringArray::from_iter_values(all.iter().map(|it| it.columns.join(", ")))),
        Arc::new(all.iter().map(|it| it.metric).collect::<StringArray>()),
        text(|it| &it.options),
        count(|it| it.rows),
        count(|it| it.rows_indexed),
        Arc::new(all.iter().map(|it| it.coverage).collect::<Float64Array>()),
        count(|it| it.segments),
        count(|it| it.bytes),
        Arc::new(all.iter().map(|it| it.recall).collect::<Float64Array>()),
        Arc::new(all.iter().map(|it| Some(it.autotune)).collect::<BooleanArray>()),
        text(|it| &it.definition),
        count(|it| it.queued_trials),
        Arc::new(all.iter().map(|it| it.evaluation_set.as_ref()).collect::<StringArray>()),
    ];
    batch(schema(), columns)
}

pub(super) fn trials_schema() -> SchemaRef {
    tables::schema(&[
        ("index_name", DataType::Utf8, false),
        ("dataset", DataType::Utf8, false),
        ("trial", DataType::UInt64, false),
        ("options", DataType::Utf8, false),
        ("recall", DataType::Float64, false),
        ("latency_us", DataType::UInt64, false),
        ("champion_options", DataType::Utf8, false),
        ("champion_recall", DataType::Float64, false),
        ("champion_latency_us", DataType::UInt64, false),
        ("log_index", DataType::UInt64, false),
        ("recorded_at", DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())), true),
        ("promoted_index", DataType::UInt64, true),
    ])
}

pub(super) fn trials(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let (mut names, mut datasets, mut all) = (Vec::new(), Vec::new(), Vec::new());
    for (table, indexes) in indexed_tables(scope)? {
        for index in indexes {
            all.extend(catalog::trials(scope.sources.view.as_ref(), table.dataset, &index.name)?);
            names.resize(all.len(), index.name);
        }
        datasets.resize(all.len(), table.name.to_string());
    }
    let text = |of: fn(&TrialRecord) -> String| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(all.iter().map(of)))
    };
    let count = |of: fn(&TrialRecord) -> u64| -> ArrayRef {
        Arc::new(all.iter().map(of).collect::<UInt64Array>())
    };
    let share = |of: fn(&TrialRecord) -> f64| -> ArrayRef {
        Arc::new(all.iter().map(of).collect::<Float64Array>())
    };
    let times: TimestampMillisecondArray =
        all.iter().map(|it| i64::try_from(it.at_ms).ok()).collect();
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from(names)),
        Arc::new(StringArray::from(datasets)),
        count(|it| it.trial.number.into()),
        text(|it| it.trial.challenger.params.to_string()),
        share(|it| it.trial.challenger.recall.fraction()),
        count(|it| it.trial.challenger.latency_us),
        text(|it| it.trial.champion.params.to_string()),
        share(|it| it.trial.champion.recall.fraction()),
        count(|it| it.trial.champion.latency_us),
        count(|it| it.index.0),
        Arc::new(times.with_timezone("UTC")),
        Arc::new(all.iter().map(|it| it.promoted_at.map(|at| at.0)).collect::<UInt64Array>()),
    ];
    batch(trials_schema(), columns)
}
