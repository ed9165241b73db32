//! The handlers and JSON types of erasure.

use alluvium_proto::v1;
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::call::Call;
use super::dataset_types::{KeyValue, Nothing};
use super::problem::Problem;
use super::{HandlerResult, answer};
use crate::calls::invalid;

/// The rows to erase.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Erase {
    /// At most 131,072 keys. Each has one value per key column, in key order.
    keys: Vec<Vec<KeyValue>>,
}

/// The progress of an erasure and, once it is complete, its receipt.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Erasure {
    /// The log index of its request.
    id: u64,
    table: String,
    /// Who requested it.
    actor: String,
    requested_at_ms: u64,
    /// The number of keys.
    keys: u64,
    /// Their keyed BLAKE3 hash.
    keys_hash: String,
    /// `rewriting`, `rebuilding`, `deleting`, `redacting`, `purging`, `complete` or `checking`.
    state: String,
    /// The members that have not done their part of that state.
    waiting_for: Vec<u64>,
    /// What else it waits for, as far as the responding node knows.
    progress: Option<String>,
    completed_at_ms: Option<u64>,
    files: Vec<ReplacedFile>,
    /// The materialized views that it has rebuilt.
    views: Vec<String>,
    /// The members that have confirmed that they no longer have the rows.
    members: Vec<u64>,
    /// The locations whose backups from before the index `backups_before` may have the rows.
    backups: Vec<String>,
    backups_before: Option<u64>,
    /// The other places that may still have the rows, because the erasure could not reach them.
    unreached: Vec<String>,
    /// The members that have done the last check.
    checked_by: Vec<u64>,
    /// What they have found.
    problems: Vec<String>,
}

/// What an erasure would remove.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ErasurePreview {
    tables: Vec<ErasedTable>,
}

/// A table that an erasure would cover.
#[derive(Debug, Serialize, ToSchema)]
struct ErasedTable {
    table: String,
    /// Null for `main`.
    branch: Option<String>,
    /// Whether it is dropped, and not yet purged.
    dropped: bool,
    /// The rows that it would lose now.
    rows: u64,
    /// The versions of rows that its whole history would lose, including those.
    versions: u64,
}

/// An object that had erased rows.
#[derive(Debug, Serialize, ToSchema)]
struct ReplacedFile {
    /// Its key in the table's bucket.
    object: String,
    blake3: String,
    rows: u64,
}

fn respond(call: &Call, status: StatusCode, it: v1::Erasure) -> Response {
    let file = |v1::ReplacedFile { object, blake3, rows }| ReplacedFile { object, blake3, rows };
    let erasure = Erasure {
        id: it.id,
        table: it.table,
        actor: it.actor,
        requested_at_ms: it.requested_at_ms,
        keys: it.keys,
        keys_hash: it.keys_hash,
        state: it.state,
        waiting_for: it.waiting_for,
        progress: it.progress,
        completed_at_ms: it.completed_at_ms,
        files: it.files.into_iter().map(file).collect(),
        views: it.views,
        members: it.members,
        backups: it.backups,
        backups_before: it.backups_before,
        unreached: it.unreached,
        checked_by: it.checked_by,
        problems: it.problems,
    };
    answer(status, call.calls.node().applied().0, &erasure)
}

fn id_of(call: &Call) -> Result<u64, Problem> {
    Ok(call
        .named
        .parse()
        .map_err(|_not_a_number| invalid("the ID of an erasure is a log index"))?)
}

fn request_of(call: &Call) -> Result<v1::EraseRequest, Problem> {
    let Erase { keys } = call.document()?;
    let text =
        |key: Vec<KeyValue>| v1::TextKey { values: key.into_iter().map(|it| it.0).collect() };
    Ok(v1::EraseRequest {
        name: call.named.clone(),
        keys: keys.into_iter().map(text).collect(),
        ..v1::EraseRequest::default()
    })
}

pub(super) async fn preview(call: Call) -> HandlerResult {
    let preview = call.calls.preview_erasure(request_of(&call)?).await?;
    let table = |v1::ErasedTable { table, branch, dropped, rows, versions }| ErasedTable {
        table,
        branch,
        dropped,
        rows,
        versions,
    };
    let preview = ErasurePreview { tables: preview.tables.into_iter().map(table).collect() };
    Ok(answer(StatusCode::OK, call.calls.node().applied().0, &preview))
}

pub(super) async fn erase(call: Call) -> HandlerResult {
    let request = v1::EraseRequest { caller: call.caller()?, ..request_of(&call)? };
    let erasure = call.calls.erase(request).await?;
    Ok(respond(&call, StatusCode::ACCEPTED, erasure))
}

pub(super) async fn get(call: Call) -> HandlerResult {
    let request = v1::ErasureRequest { caller: None, id: id_of(&call)? };
    let erasure = call.calls.get_erasure(request).await?;
    Ok(respond(&call, StatusCode::OK, erasure))
}

pub(super) async fn verify(call: Call) -> HandlerResult {
    let Nothing {} = call.document()?;
    let request = v1::ErasureRequest { caller: call.caller()?, id: id_of(&call)? };
    let erasure = call.calls.verify_erasure(request).await?;
    Ok(respond(&call, StatusCode::ACCEPTED, erasure))
}
