//! `alluvium connector`, and the wait for what a connector does in the background.

use std::time::Duration;

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use arrow::util::display::array_value_to_string;
use serde_json::json;

use super::caller;
use crate::args::{Condition, Connector};
use crate::backend::{Backend, ReadPoint, dataset_request};
use crate::config::{Settings, parse_duration};
use crate::failure::Failure;
use crate::output::{print_record, print_records, print_result};
use crate::terminal::note;

const POLL_EVERY: Duration = Duration::from_millis(200);

/// A row of `system.connectors`.
pub(super) struct TableState {
    pub(super) name: String,
    pub(super) state: String,
    pub(super) pause: String,
    verification: String,
    /// The rows, the differing ranges and the index of the last verification.
    verified: [Option<u64>; 3],
}

pub(super) async fn run(
    command: Connector,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let request = |name: &str| dataset_request(&caller(settings, Condition::default()), name);
    let index = match command {
        Connector::List => {
            let rows = backend.sql("SELECT * FROM system.connectors", ReadPoint::default()).await?;
            return print_result(settings.output, rows).await.map(drop);
        }
        Connector::Verify { name, repair, every } => {
            let every = every
                .map(|it| if it == "never" { Ok(Duration::ZERO) } else { parse_duration(&it) })
                .transpose()?;
            let every_ms = every.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
            let request = v1::VerifyConnectorRequest {
                caller: request(&name).caller,
                name: name.clone(),
                repair,
                every_ms,
            };
            let index = backend
                .write(request, Calls::verify_connector, LakeClient::verify_connector)
                .await?
                .index;
            if every.is_none() {
                return await_verification(&name, backend, settings).await;
            }
            index
        }
        Connector::Resume { name } => {
            backend
                .write(request(&name), Calls::resume_connector, LakeClient::resume_connector)
                .await?
                .index
        }
        Connector::Drop { name } => {
            let dropped = backend
                .write(request(&name), Calls::drop_connector, LakeClient::drop_connector)
                .await?;
            dropped.warning.iter().for_each(|warning| note(&format!("warning: {warning}")));
            dropped.index
        }
    };
    print_record(settings.output, &vec![("index", json!(index))])
}

/// Returns columns of a system table as text. NULL is empty, and so is a column that an older server lacks.
pub(super) async fn texts<const N: usize>(
    backend: &Backend,
    columns: [&str; N],
    from: &str,
) -> Result<Vec<[String; N]>, Failure> {
    let batches = backend
        .sql(&format!("SELECT * FROM {from}"), ReadPoint::default())
        .await?
        .collect()
        .await?;
    let rows = batches.iter().flat_map(|batch| {
        let text = move |row, name| array_value_to_string(batch.column_by_name(name)?, row).ok();
        (0..batch.num_rows())
            .map(move |row| columns.map(|name| text(row, name).unwrap_or_default()))
    });
    Ok(rows.collect())
}

/// Polls the tables of a connector until they meet a condition, and prints why the job retries.
pub(super) async fn await_tables(
    backend: &Backend,
    connector: &str,
    mut is_done: impl FnMut(&[TableState]) -> bool,
) -> Result<Vec<TableState>, Failure> {
    let columns = [
        "dataset",
        "schema_connector",
        "state",
        "pause_reason",
        "verification",
        "verified_rows",
        "differing_ranges",
        "verified_index",
    ];
    let job = "system.jobs WHERE name = 'import'";
    let (schema, mut last_error) = (connector.trim_end_matches(".*"), String::new());
    loop {
        let mut rows = texts(backend, columns, "system.connectors ORDER BY dataset").await?;
        if connector == schema && rows.iter().any(|[name, ..]| name == connector) {
            rows.retain(|[name, ..]| name == connector);
        } else if rows.iter().any(|[name, ..]| name.strip_suffix(".*") == Some(schema)) {
            rows.retain(|[_, owner, ..]| owner == schema);
        } else {
            return Err(Failure::check(format!(
                "the connector of {connector} was dropped or renamed"
            )));
        }
        let tables = Vec::from_iter(rows.into_iter().map(
            |[name, _, state, pause, verification, numbers @ ..]| TableState {
                name,
                state,
                pause,
                verification,
                verified: numbers.map(|it| it.parse().ok()),
            },
        ));
        if is_done(&tables) {
            return Ok(tables);
        }
        let error = match texts(backend, ["state", "last_error"], job).await?.pop() {
            Some([state, error]) if state == "failing" => format!("retrying: {error}"),
            Some([state, _]) if state == "paused" => "waiting: the import job is paused".to_owned(),
            Some(_) | None => String::new(),
        };
        if !error.is_empty() && error != last_error {
            note(&error);
            last_error = error;
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

async fn await_verification(
    connector: &str,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let is_settled = |it: &TableState| {
        it.state == "paused" || (it.verification != "pending" && it.state != "copying")
    };
    let tables = await_tables(backend, connector, |all| all.iter().all(is_settled)).await?;
    let (fields, mut records, mut failure) =
        (["table", "result", "rows", "differing_ranges", "index"], Vec::new(), None);
    for TableState { name, state, pause, verification, verified } in tables {
        let (result, numbers) =
            if state == "paused" { (state, [None; 3]) } else { (verification, verified) };
        match result.as_str() {
            // It was added after the request.
            "" => continue,
            "paused" if failure.is_none() => {
                failure =
                    Some((format!("the connector of table {name} is paused: {pause}"), "resume"))
            }
            "different" => {
                failure = Some((format!("table {name} differs from its source"), "verify --repair"))
            }
            _ => {}
        }
        let values = [json!(name), json!(result)].into_iter().chain(numbers.map(|it| json!(it)));
        records.push(fields.into_iter().zip(values).collect());
    }
    print_records(settings.output, &fields, &records)?;
    failure.map_or(Ok(()), |(message, verb)| {
        Err(Failure::check(message)
            .with_hint(format!("run `alluvium connector {verb} {connector}`")))
    })
}
