//! The handlers and JSON types of the change feed and of branches.

use std::convert::Infallible;

use alluvium_engine::CURSOR_COLUMN;
use alluvium_proto::v1;
use arrow::array::AsArray as _;
use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use futures::StreamExt as _;
use serde::{Deserialize, Serialize};
use tonic::Status;
use utoipa::ToSchema;

use super::call::{self, Call};
use super::{HandlerResult, answer};
use crate::change_feed::{Changes, encode};
use crate::formats::Format;

/// The media type of server-sent events.
pub(super) const EVENT_STREAM: &str = "text/event-stream";
/// The header with which a browser resumes them.
pub(super) const LAST_EVENT_ID: &str = "last-event-id";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Position {
    cursor: Option<String>,
    #[serde(rename = "where")]
    filter: Option<String>,
}

pub(super) async fn changes(call: Call) -> HandlerResult {
    let name = call.named.clone();
    follow(call, name, None).await
}

pub(super) async fn consumer_changes(call: Call) -> HandlerResult {
    let consumer = Some(call.named.clone());
    follow(call, String::new(), consumer).await
}

async fn follow(call: Call, name: String, consumer: Option<String>) -> HandlerResult {
    let Position { cursor, filter } = call.parameters()?;
    // A browser that reconnects repeats the URL of its first request.
    let cursor = call::one(&call.parts.headers, LAST_EVENT_ID)?.map(str::to_owned).or(cursor);
    let request = v1::FollowChangesRequest { name, cursor, filter, consumer };
    let changes = call.feeds.follow(call.parts.headers, request).await?;
    let events = changes.scan(false, |has_failed, changes| {
        let events = changes.and_then(|changes| events_of(&changes));
        let was_over = std::mem::replace(has_failed, events.is_err());
        let events = events.unwrap_or_else(|failure| error_event(&failure));
        std::future::ready((!was_over).then_some(Ok::<_, Infallible>(events)))
    });
    let mut response = Response::new(Body::from_stream(events));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
    Ok(response)
}

/// Returns an event for each change. An ID without data only moves the client's cursor.
fn events_of(changes: &Changes) -> Result<Vec<u8>, Status> {
    let Some(rows) = &changes.rows else {
        return Ok(format!("id: {}\n\n", changes.cursor).into_bytes());
    };
    let (lines, mut events) = (encode(rows, Format::Ndjson)?, Vec::new());
    let cursors = rows.column_by_name(CURSOR_COLUMN).expect("the feed has it").as_string::<i32>();
    for (cursor, line) in cursors.iter().zip(lines.split(|byte| *byte == b'\n')) {
        if let Some(cursor) = cursor {
            events.extend([b"id: ", cursor.as_bytes(), b"\n"].concat());
        }
        events.extend([b"data: ", line, b"\n\n"].concat());
    }
    Ok(events)
}

/// A request from the last cursor gets the same error with its status and kind.
fn error_event(failure: &Status) -> Vec<u8> {
    format!("event: error\ndata: {}\n\n", serde_json::json!({ "detail": failure.message() }))
        .into_bytes()
}

/// What a merge of a branch would do.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BranchDiff {
    /// The index at which the branches were compared.
    index: u64,
    /// The tables that the branch has changed, by name.
    tables: Vec<TableDiff>,
    /// The first 1,000 conflicts.
    conflicts: Vec<MergeConflict>,
}

/// What a merge would do to one table.
#[derive(Debug, Serialize, ToSchema)]
struct TableDiff {
    table: String,
    /// `created`, `dropped`, `replaced`, `altered`, `truncated` or `changed`.
    change: String,
    /// Keys that are inserted into an existing table; rows, if it has no key.
    inserted: u64,
    updated: u64,
    deleted: u64,
    conflicts: u64,
}

/// A change of the branch that cannot be merged.
#[derive(Debug, Serialize, ToSchema)]
struct MergeConflict {
    table: String,
    /// The values of the key; empty for a conflict of the whole table.
    key: Vec<String>,
    reason: String,
}

pub(super) async fn diff_branch(call: Call) -> HandlerResult {
    let diff = call.calls.diff_branch(v1::DiffBranchRequest { name: call.named }).await?;
    let table = |v1::TableDiff { table, change, inserted, updated, deleted, conflicts }| {
        TableDiff { table, change, inserted, updated, deleted, conflicts }
    };
    let conflict = |v1::MergeConflict { table, key, reason }| MergeConflict { table, key, reason };
    let diff = BranchDiff {
        index: diff.index,
        tables: diff.tables.into_iter().map(table).collect(),
        conflicts: diff.conflicts.into_iter().map(conflict).collect(),
    };
    Ok(answer(StatusCode::OK, diff.index, &diff))
}
