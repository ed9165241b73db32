//! Handlers for tables: DDL, writes and maintenance.

use alluvium_ingest::{Format as Kind, Input, Options, Source};
use alluvium_proto::v1;
use axum::http::header::LOCATION;
use axum::http::{HeaderValue, StatusCode};
use futures::stream;
use serde::Deserialize;

use super::accept;
use super::call::{Call, other_type};
use super::dataset_types::{
    Appended, Change, Compact, Compacted, Dataset, Datasets, Dropped, Evolve, Evolved, Execute,
    Executed, Expire, Expired, Hidden, Nothing, Register, Registered, Sealed, Tombstone,
};
use super::problem::Problem;
use super::{HandlerResult, answer, answer_text};
use crate::failures::status;
use crate::ingest::{self, SentRows};
use crate::returned;
use alluvium_messages::field_to;
use alluvium_types::ErrorKind;

/// When to read.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AsOf {
    as_of: Option<u64>,
}

/// How to add rows.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AppendParams {
    #[serde(default)]
    upsert: bool,
}

fn path_of(name: &str) -> String {
    // Everything but letters and digits of ASCII, so that any name is one segment.
    let sign = |byte: &u8| match byte {
        b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' | b'-' | b'.' | b'_' => {
            char::from(*byte).to_string()
        }
        other => format!("%{other:02X}"),
    };
    format!("/catalog/datasets/by-name/{}", name.as_bytes().iter().map(sign).collect::<String>())
}

pub(super) async fn register(call: Call) -> HandlerResult {
    let wanted: Register = call.document()?;
    let name = wanted.name.clone();
    let answered = call.calls.register_with(wanted.into_message(call.caller()?)).await?;
    let registered = Registered {
        name,
        dataset_id: answered.dataset_id,
        incarnation: answered.incarnation,
        schema_version: answered.schema_version,
        existing: answered.existing,
        index: answered.index,
    };
    let code = if registered.existing { StatusCode::OK } else { StatusCode::CREATED };
    let mut response = answer(code, registered.index, &registered);
    let place = HeaderValue::from_str(&path_of(&registered.name)).expect("it is ASCII");
    response.headers_mut().insert(LOCATION, place);
    Ok(response)
}

pub(super) async fn list(call: Call) -> HandlerResult {
    let AsOf { as_of } = call.parameters()?;
    let listed = call.calls.list_datasets(v1::ListDatasetsRequest { as_of }).await?;
    let datasets = listed.datasets.into_iter().map(shown).collect::<Result<_, _>>()?;
    let datasets = Datasets { index: listed.index, datasets };
    Ok(answer(StatusCode::OK, datasets.index, &datasets))
}

pub(super) async fn describe(call: Call) -> HandlerResult {
    let AsOf { as_of } = call.parameters()?;
    let name = call.named.clone();
    let found = shown(call.calls.get_dataset(v1::GetDatasetRequest { name, as_of }).await?)?;
    Ok(answer(StatusCode::OK, found.index, &found))
}

fn shown(message: v1::Dataset) -> Result<Dataset, Problem> {
    let converted = Dataset::try_from(message);
    Ok(converted.map_err(|error| status(ErrorKind::Internal, error.to_string(), None))?)
}

pub(super) async fn evolve(call: Call) -> HandlerResult {
    let Evolve { changes } = call.document()?;
    let request = v1::EvolveRequest {
        caller: call.caller()?,
        name: call.named.clone(),
        changes: changes.into_iter().map(change).collect(),
    };
    let written = call.calls.evolve(request).await?;
    let evolved = Evolved { index: written.index, changes: written.count };
    Ok(answer(StatusCode::OK, evolved.index, &evolved))
}

fn change(change: Change) -> v1::SchemaChange {
    use v1::schema_change::Change as Message;
    let change = match change {
        // Unless it is said otherwise, it may be NULL: it has to.
        Change::Add(column) => Message::Add(field_to(&column.into_field(&[]))),
        Change::Widen { column, to } => Message::Widen(v1::WidenColumn {
            column,
            to: Some(alluvium_messages::type_to(&to.into_inner())),
        }),
        Change::Rename { column, to } => Message::Rename(v1::RenameColumn { column, to }),
        Change::Drop(column) => Message::Drop(column),
    };
    v1::SchemaChange { change: Some(change) }
}

/// The media types of bodies with rows, and their formats. A workbook is known by its content.
const ROW_TYPES: [(&str, Option<Kind>); 7] = [
    (JSON, Some(Kind::Json)),
    ("application/x-ndjson", Some(Kind::Ndjson)),
    ("text/csv", Some(Kind::Csv)),
    (TSV, Some(Kind::Csv)),
    (ARROW, Some(Kind::ArrowStream)),
    ("application/vnd.apache.parquet", Some(Kind::Parquet)),
    (XLSX, None),
];
const JSON: &str = "application/json";
pub(super) const TSV: &str = "text/tab-separated-values";
pub(super) const XLSX: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet";
/// The Arrow IPC stream format.
pub(super) const ARROW: &str = "application/vnd.apache.arrow.stream";

/// Returns the rows in the body of a request.
pub(super) fn rows(call: &Call, options: Options) -> Result<SentRows, Problem> {
    let sent = accept::sent(&call.parts.headers);
    match ROW_TYPES.iter().find(|(name, _)| sent.as_deref() == Some(name)) {
        Some((ARROW, _)) => Ok(SentRows::Stream(call.bytes())),
        Some((_, kind)) => {
            let source = Source { input: Input::Received(call.bytes()), format: *kind };
            Ok(SentRows::File(source.into(), options))
        }

        None => Err(other_type(sent.as_deref(), &ROW_TYPES.map(|(name, _)| name))),
    }
}

pub(super) async fn append(call: Call) -> HandlerResult {
    let (options, AppendParams { upsert }) = super::file_options::split(&call)?;
    append_body(call, upsert, options).await
}

pub(super) async fn append_body(call: Call, upsert: bool, options: Options) -> HandlerResult {
    use v1::append_request::Part;
    let target = v1::AppendTarget { caller: call.caller()?, name: call.named.clone(), upsert };
    let written = match rows(&call, options)? {
        SentRows::File(file, options) => {
            Box::pin(ingest::append_file(call.calls.node(), target, &file, &options)).await?
        }
        SentRows::Stream(bytes) => {
            let parts = [Part::Target(target), Part::ArrowStream(bytes)];
            let requests = parts.map(|part| Ok(v1::AppendRequest { part: Some(part) }));
            Box::pin(call.calls.append(stream::iter(requests))).await?
        }
    };
    let appended = Appended { index: written.index, rows: written.count };
    Ok(answer(StatusCode::OK, appended.index, &appended))
}

pub(super) async fn tombstone(call: Call) -> HandlerResult {
    use v1::tombstone_request::Part;
    let (caller, name) = (call.caller()?, call.named.clone());
    let is_arrow = accept::sent(&call.parts.headers).as_deref() == Some(ARROW);
    let (target, keys) = if is_arrow {
        let target = v1::TombstoneTarget { caller, name, predicate: None, dry_run: false };
        (target, Some(Part::ArrowStream(call.bytes())))
    } else {
        let Tombstone { keys, predicate, dry_run } = call.document()?;
        let text = |values: Vec<super::dataset_types::KeyValue>| v1::TextKey {
            values: values.into_iter().map(|value| value.0).collect(),
        };
        let keys = keys.map(|keys| v1::TextKeys { keys: keys.into_iter().map(text).collect() });
        (v1::TombstoneTarget { caller, name, predicate, dry_run }, keys.map(Part::Texts))
    };
    let dry_run = target.dry_run;
    let parts = std::iter::once(Part::Target(target)).chain(keys);
    let requests = parts.map(|part| Ok(v1::TombstoneRequest { part: Some(part) }));
    let written = Box::pin(call.calls.tombstone(stream::iter(requests))).await?;
    let (index, count) = (written.index, written.count);
    let hidden = match dry_run {
        true => Hidden::Preview { index, rows_that_would_be_hidden: count },
        false => Hidden::Keys { index, keys: count },
    };
    Ok(answer(StatusCode::OK, index, &hidden))
}

/// Returns the request of a call whose document has no fields.
pub(super) fn of_dataset(call: &Call) -> Result<v1::DatasetRequest, Problem> {
    let Nothing {} = call.document()?;
    Ok(v1::DatasetRequest { caller: call.caller()?, name: call.named.clone() })
}

pub(super) async fn seal(call: Call) -> HandlerResult {
    let v1::SealResponse { index, files, rows } = call.calls.seal(of_dataset(&call)?).await?;
    Ok(answer(StatusCode::OK, index, &Sealed { index, files, rows }))
}

pub(super) async fn compact(call: Call) -> HandlerResult {
    let Compact { dataset } = call.document()?;
    let request = v1::DatasetRequest { caller: call.caller()?, name: dataset };
    let report = call.calls.compact(request).await?;
    let compacted = Compacted {
        index: report.index,
        files_in: report.files_in,
        files_out: report.files_out,
        rows_in: report.rows_in,
        rows_hidden: report.rows_hidden,
        rows_out: report.rows_out,
        bytes_in: report.bytes_in,
        bytes_out: report.bytes_out,
    };
    Ok(answer(StatusCode::OK, compacted.index, &compacted))
}

pub(super) async fn execute(call: Call) -> HandlerResult {
    let Execute { sql } = call.document()?;
    let request = v1::ExecuteRequest { caller: call.caller()?, sql };
    let done = call.calls.execute(request).await?;
    let v1::ExecuteResponse { statement, count, index, arrow_stream } = done;
    let rows = match arrow_stream.is_empty() {
        true => None,
        false => Some(returned::to_json(&arrow_stream)?),
    };
    let executed = Executed { index, statement, count, rows };
    Ok(answer_text(StatusCode::OK, index, executed.to_json()))
}

pub(super) async fn expire(call: Call) -> HandlerResult {
    let Expire { before } = call.document()?;
    let request =
        v1::ExpireRequest { caller: call.caller()?, name: call.named.clone(), floor: before };
    let written = call.calls.expire(request).await?;
    let expired = Expired { index: written.index, versions_pruned: written.count };
    Ok(answer(StatusCode::OK, expired.index, &expired))
}

pub(super) async fn drop_dataset(call: Call) -> HandlerResult {
    #[derive(serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct How {
        #[serde(default)]
        purge: bool,
    }
    let written = match call.parameters::<How>()?.purge {
        true => call.calls.drop_and_purge(of_dataset(&call)?).await?,
        false => call.calls.drop(of_dataset(&call)?).await?,
    };
    Ok(answer(StatusCode::OK, written.index, &Dropped { index: written.index }))
}
