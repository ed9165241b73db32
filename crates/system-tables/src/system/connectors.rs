//! `system.connectors`: a row for each followed table, and a row `SCHEMA.*` for each followed schema.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, TimestampMillisecondArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{
    ConnectorRecord, DatasetRecord, FollowPhase, FollowRecord, SchemaConnectorRecord,
};
use alluvium_types::LogIndex;

use super::lineage::{numbers, texts};
use super::tables::{batch, each, schema};

/// The states of a running connector. A schema has the first one that any of its tables has.
const STATES: [&str; 4] = ["copying", "diverged", "verifying", "following"];

struct Row {
    name: String,
    state: &'static str,
    url: String,
    source_table: String,
    position: Option<String>,
    index: LogIndex,
    pause: Option<String>,
    followed: FollowRecord,
}

pub(super) fn connectors_schema() -> SchemaRef {
    schema(&[
        ("dataset", DataType::Utf8, false),
        ("state", DataType::Utf8, false),
        ("url", DataType::Utf8, false),
        ("source_table", DataType::Utf8, false),
        ("position", DataType::Utf8, true),
        ("index", DataType::UInt64, false),
        ("pause_reason", DataType::Utf8, true),
        ("schema_connector", DataType::Utf8, true),
        ("verification", DataType::Utf8, true),
        ("verified_at", DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())), true),
        ("verified_index", DataType::UInt64, true),
        ("verified_rows", DataType::UInt64, true),
        ("differing_ranges", DataType::UInt64, true),
        ("verify_every_ms", DataType::UInt64, true),
    ])
}

pub(super) fn connectors(scope: &QueryScope, at: LogIndex) -> Result<RecordBatch, Error> {
    let tables = each(scope, at, |view, table| {
        let Some(record) = catalog::connector(view, table.dataset)? else { return Ok(None) };
        Ok(Some(table_row(table, record, catalog::followed(view, table.dataset)?)))
    })?;
    let mut rows: Vec<Row> = tables.into_iter().filter_map(|(_, row)| row).collect();
    if scope.sources.view.branch().is_none() {
        for record in catalog::schema_connectors(scope.sources.view.as_ref())? {
            rows.push(schema_row(record, &rows));
        }
    }
    let optional = |of: fn(&FollowRecord) -> Option<u64>| -> ArrayRef {
        Arc::new(rows.iter().map(|row| of(&row.followed)).collect::<UInt64Array>())
    };
    let times = rows.iter().map(|row| i64::try_from(row.followed.verified?.1).ok());
    let columns = vec![
        texts(&rows, |row| Some(&row.name)),
        texts(&rows, |row| Some(row.state)),
        texts(&rows, |row| Some(&row.url)),
        texts(&rows, |row| Some(&row.source_table)),
        texts(&rows, |row| row.position.as_deref()),
        numbers(&rows, |row| row.index.0),
        texts(&rows, |row| row.pause.as_deref()),
        texts(&rows, |row| Some(row.followed.schema.as_ref()?.as_str())),
        texts(&rows, |row| verification(&row.followed)),
        Arc::new(times.collect::<TimestampMillisecondArray>().with_timezone("UTC")),
        optional(|it| Some(it.verified?.0.index.0)),
        optional(|it| Some(it.verified?.0.rows)),
        optional(|it| Some(it.verified?.0.differing_ranges)),
        optional(|it| Some(it.schedule?.every_ms)),
    ];
    batch(connectors_schema(), columns)
}

fn table_row(table: &DatasetRecord, record: ConnectorRecord, followed: FollowRecord) -> Row {
    let ConnectorRecord { connector, position, changed_at: index, pause, .. } = record;
    let state = match followed.phase {
        _ if pause.is_some() => "paused",
        FollowPhase::Copying | FollowPhase::Repairing | FollowPhase::CatchingUp => "copying",
        FollowPhase::Following if followed.differs() => "diverged",
        FollowPhase::Following if followed.suspect_at.is_some() => "verifying",
        FollowPhase::Following => "following",
    };
    Row {
        name: table.name.to_string(),
        state,
        url: connector.url,
        source_table: connector.table,
        position,
        index,
        pause,
        followed,
    }
}

fn schema_row(record: SchemaConnectorRecord, tables: &[Row]) -> Row {
    let SchemaConnectorRecord { name, connector, defined_at: index, pause, schedule, .. } = record;
    let members: Vec<_> =
        tables.iter().filter(|it| it.followed.schema.as_ref() == Some(&name)).collect();
    let running = STATES.into_iter().find(|state| members.iter().any(|it| it.state == *state));
    let is_paused = pause.is_some() || (running.is_none() && !members.is_empty());
    Row {
        name: format!("{name}.*"),
        state: if is_paused { "paused" } else { running.unwrap_or("following") },
        url: connector.url,
        source_table: connector.schema.map_or("*".to_owned(), |schema| format!("{schema}.*")),
        position: None,
        index,
        pause,
        followed: FollowRecord { schedule, ..FollowRecord::default() },
    }
}

fn verification(table: &FollowRecord) -> Option<&'static str> {
    if table.request.is_some() {
        return Some("pending");
    }
    Some(match table.verified?.0.differing_ranges {
        0 => "equal",
        _ if table.differs() => "different",
        _ => "repaired",
    })
}
