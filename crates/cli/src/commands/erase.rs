//! `alluvium erase`.

use std::time::Duration;

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_server::convert::caller_to;
use alluvium_types::Rejection;
use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use serde_json::{Value, json};

use super::caller;
use super::observe::utc;
use super::rows::{command_ttl, in_session, keys_in_file, typed_keys};
use crate::args::{Condition, Erase, Erasure};
use crate::backend::Backend;
use crate::config::Settings;
use crate::failure::Failure;
use crate::output::{Format, Record, print_record, print_records};
use crate::retry::{Backoff, with_retries};
use crate::scratch::Scratch;
use crate::terminal::{counted, note};

const POLL_EVERY: Duration = Duration::from_millis(100);
/// The polls after which an unchanged state is reported.
const POLLS_UNTIL_NOTE: u32 = 30;

pub(super) async fn run(
    arguments: Erase,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let (erasure, waits) = match (&arguments.command, &arguments.name) {
        (Some(_), _) if arguments.dry_run => {
            return Err(Failure::usage("--dry-run takes a table and keys, not a subcommand"));
        }
        (None, Some(name)) if arguments.dry_run => {
            return preview(request_of(name, &arguments, backend).await?, backend, settings).await;
        }
        (Some(Erasure::Verify { receipt }), None) => {
            return verify(receipt, backend, settings).await;
        }
        (Some(Erasure::Status { id, wait }), None) => (get(*id, backend).await?, *wait),
        (None, Some(name)) => {
            let request = request_of(name, &arguments, backend).await?;
            (begin(request, backend, settings).await?, !arguments.no_wait)
        }
        (Some(_), Some(_)) | (None, None) => {
            return Err(Failure::usage("specify either a table or a subcommand"));
        }
    };
    // Nothing would continue a new erasure in a data directory.
    let waits = waits || (arguments.name.is_some() && matches!(backend, Backend::Embedded(_)));
    let erasure = if waits { completed(erasure, backend).await? } else { erasure };
    if waits {
        backend.publish_delta_lake(None).await;
    }
    print_record(settings.output, &receipt_of(&erasure, settings.output))
}

async fn request_of(
    name: &str,
    arguments: &Erase,
    backend: &Backend,
) -> Result<v1::EraseRequest, Failure> {
    let dataset = backend.dataset(name, None).await?;
    if dataset.key_columns.is_empty() {
        return Err(alluvium_engine::Error::Rejected(Rejection::Keyless).into());
    }
    let has_positions = dataset.columns.iter().any(|it| it.name == alluvium_types::POSITION_COLUMN);
    let keys = typed_keys(&arguments.key, &dataset, has_positions)?;
    let keys = keys.into_iter().map(|values| v1::TextKey { values });
    let batches = arguments.keys_from.as_deref().map(|path| keys_in_file(path, &dataset));
    let stream = stream_of(&batches.transpose()?.unwrap_or_default());
    let arrow_stream = stream.map_err(alluvium_rows::Error::from)?.into();
    Ok(v1::EraseRequest { caller: None, name: name.to_owned(), keys: keys.collect(), arrow_stream })
}

async fn preview(
    request: v1::EraseRequest,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    const FIELDS: [&str; 5] = ["table", "branch", "dropped", "rows", "versions"];
    let send =
        || backend.read(request.clone(), Calls::preview_erasure, LakeClient::preview_erasure);
    let tables = with_retries(Backoff::STANDARD, true, send).await?.tables;
    let record = |it: &v1::ErasedTable| {
        let values = [
            json!(it.table),
            json!(it.branch),
            json!(it.dropped),
            json!(it.rows),
            json!(it.versions),
        ];
        FIELDS.into_iter().zip(values).collect::<Record>()
    };
    print_records(settings.output, &FIELDS, &Vec::from_iter(tables.iter().map(record)))
}

async fn begin(
    request: v1::EraseRequest,
    backend: &Backend,
    settings: &Settings,
) -> Result<v1::Erasure, Failure> {
    let caller = caller(settings, Condition { expected_index: None });
    let caller = Some(caller_to(&in_session(caller, backend, command_ttl(settings)).await?));
    let request = v1::EraseRequest { caller, ..request };
    Scratch::delete_abandoned();
    let send = || backend.write(request.clone(), Calls::erase, LakeClient::erase);
    with_retries(Backoff::STANDARD, true, send).await
}

fn stream_of(batches: &[RecordBatch]) -> Result<Vec<u8>, ArrowError> {
    let Some(first) = batches.first() else { return Ok(Vec::new()) };
    let mut writer = StreamWriter::try_new(Vec::new(), &first.schema())?;
    batches.iter().try_for_each(|batch| writer.write(batch))?;
    writer.into_inner()
}

async fn get(id: u64, backend: &Backend) -> Result<v1::Erasure, Failure> {
    let request = || v1::ErasureRequest { caller: None, id };
    let send = || backend.read(request(), Calls::get_erasure, LakeClient::get_erasure);
    with_retries(Backoff::STANDARD, true, send).await
}

/// Polls an erasure until it is complete, and reports what holds it up.
async fn completed(mut erasure: v1::Erasure, backend: &Backend) -> Result<v1::Erasure, Failure> {
    let (id, mut last, mut polls) = (erasure.id, String::new(), 0);
    while erasure.state != "complete" {
        let nodes: Vec<String> =
            erasure.waiting_for.iter().map(|node| format!("node {node}")).collect();
        let nodes = (!nodes.is_empty()).then(|| format!("not confirmed by {}", nodes.join(", ")));
        let causes: Vec<String> = nodes.into_iter().chain(erasure.progress).collect();
        let text = format!("erasure {id} is {}: {}", erasure.state, causes.join("; "));
        polls = if text == last { polls + 1 } else { 0 };
        if polls == POLLS_UNTIL_NOTE {
            note(&text);
        }
        last = text;
        tokio::time::sleep(POLL_EVERY).await;
        let hint = format!("the erasure continues; see `alluvium erase status {id} --wait`");
        erasure = get(id, backend).await.map_err(|failure| failure.with_hint(hint))?;
    }
    Ok(erasure)
}

fn receipt_of(it: &v1::Erasure, format: Format) -> Record {
    let file = |it: &v1::ReplacedFile| json!({ "object": it.object, "blake3": it.blake3, "rows": it.rows });
    let files = match format {
        Format::Table => json!(counted(it.files.len() as u64, "file")),
        Format::Json | Format::Jsonl | Format::Csv | Format::SpreadsheetCsv | Format::Arrow => {
            it.files.iter().map(file).collect()
        }
    };
    let mut record = vec![
        ("id", json!(it.id)),
        ("state", json!(it.state)),
        ("table", json!(it.table)),
        ("actor", json!(it.actor)),
        ("requested_at", json!(utc(it.requested_at_ms))),
        ("completed_at", json!(it.completed_at_ms.map(utc))),
        ("keys", json!(it.keys)),
        ("keys_hash", json!(it.keys_hash)),
        ("files", files),
        ("views", json!(it.views)),
        ("members", json!(it.members)),
        ("backups", json!(it.backups)),
        ("backups_before", json!(it.backups_before)),
        ("unreached", json!(it.unreached)),
    ];
    if it.state != "complete" {
        record.extend([("waiting_for", json!(it.waiting_for)), ("progress", json!(it.progress))]);
    }
    record
}

/// Returns the ID in a receipt, and the receipt itself if it is a file.
fn read_receipt(argument: &str) -> Result<(u64, Option<Value>), Failure> {
    if let Ok(id) = argument.parse() {
        return Ok((id, None));
    }
    let bytes = std::fs::read(argument)
        .map_err(|error| Failure::io(&format!("read {argument}"), &error))?;
    let receipt: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let hint = "`alluvium erase status ID -o json` prints one".to_owned();
    match receipt["id"].as_u64().filter(|_| receipt["keys_hash"].is_string()) {
        Some(id) => Ok((id, Some(receipt))),
        None => Err(Failure::file(format!("{argument} is not a receipt in JSON"), Some(hint))),
    }
}

async fn verify(argument: &str, backend: &Backend, settings: &Settings) -> Result<(), Failure> {
    let (id, receipt) = read_receipt(argument)?;
    let recorded = receipt_of(&get(id, backend).await?, Format::Json);
    let is_final = |name: &str| {
        // A check can add to what was not reached, and prints all of it.
        !["state", "unreached"].contains(&name)
            && receipt.as_ref().is_some_and(|it| it["state"] == "complete")
    };
    let differs = |(name, value): &&(&str, Value)| {
        let stated = receipt.as_ref().and_then(|receipt| receipt.get(name));
        (*name == "keys_hash" || is_final(name)) && stated.is_some_and(|stated| stated != value)
    };
    if let Some((name, _)) = recorded.iter().find(differs) {
        return Err(Failure::check(format!(
            "the receipt differs from this cluster's erasure {id} in `{name}`"
        )));
    }
    let caller = Some(caller_to(&caller(settings, Condition { expected_index: None })));
    let request = v1::ErasureRequest { caller, id };
    let begun = backend.write(request, Calls::verify_erasure, LakeClient::verify_erasure).await?;
    let v1::Erasure { checked_by, problems, unreached, .. } = completed(begun, backend).await?;
    let record = vec![
        ("id", json!(id)),
        ("checked_by", json!(checked_by)),
        ("problems", json!(problems)),
        ("unreached", json!(unreached)),
    ];
    print_record(settings.output, &record)?;
    match problems.len() as u64 {
        0 => Ok(()),
        count => Err(Failure::check(format!("erasure {id} has {}", counted(count, "problem")))
            .with_hint("erase the keys again")),
    }
}
