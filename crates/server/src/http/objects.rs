//! Handlers and JSON types for user objects in buckets.
//!
//! A download that starts from the rescue bucket reports this in three response headers.

use std::num::NonZeroU32;

use alluvium_engine::{BlobInfo, BlobRead};
use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE, ETAG};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use futures::{StreamExt as _, future, stream};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::call::Call;
use super::monitoring_types::utc;
use super::storage::BucketsChanged;
use super::{HandlerResult, answer, indexed};
use crate::failures::engine_status;

/// The type of bytes that nobody looks into.
pub(super) const BYTES: &str = "application/octet-stream";
/// Objects that are listed at once.
const LIMIT_MAX: u32 = 1_000;
const RESCUE_USED: HeaderName = HeaderName::from_static("x-lakehouse-rescue-used");
const ORIGINAL_BUCKET: HeaderName = HeaderName::from_static("x-lakehouse-original-bucket");
const SERVED_BY: HeaderName = HeaderName::from_static("x-lakehouse-served-by");

/// The user objects in a bucket.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Objects {
    /// The log index of the listing.
    index: u64,
    objects: Vec<Object>,
}

/// A user object.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Object {
    name: String,
    bytes: u64,
    /// The BLAKE3 hash of the content, in hexadecimal.
    blake3: String,
    /// The log index of the upload, which is also the ETag.
    changed_at: u64,
    /// The time of the upload, in UTC.
    at: Option<String>,
}

/// Which objects to list.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ListParams {
    #[serde(default)]
    after: String,
    limit: Option<NonZeroU32>,
}

impl From<BlobInfo> for Object {
    fn from(info: BlobInfo) -> Self {
        let BlobInfo { name, len_bytes, blake3, changed_at, changed_at_ms } = info;
        let blake3 = blake3.iter().map(|byte| format!("{byte:02x}")).collect();
        Self { name, bytes: len_bytes, blake3, changed_at: changed_at.0, at: utc(changed_at_ms) }
    }
}

pub(super) async fn list(call: Call) -> HandlerResult {
    let ListParams { after, limit } = call.parameters()?;
    let limit = limit.map_or(LIMIT_MAX, NonZeroU32::get).min(LIMIT_MAX);
    let (node, limit) = (call.calls.node(), usize::try_from(limit).unwrap_or(usize::MAX));
    let found = node.blobs(&call.named, &after, limit).await;
    let (index, found) = found.map_err(|error| engine_status(node, &error))?;
    let objects = found.into_iter().map(Object::from).collect();
    Ok(answer(StatusCode::OK, index.0, &Objects { index: index.0, objects }))
}

pub(super) async fn get(call: Call) -> HandlerResult {
    let BlobRead { info, bytes, rest, served_by, index } =
        call.calls.blob(&call.named, &call.key).await?;
    let body = match info.len_bytes == bytes.len() as u64 {
        true => Body::from(bytes),
        false => Body::from_stream(stream::once(future::ready(Ok(bytes))).chain(rest)),
    };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    // A large one that breaks off is seen to be too short.
    headers.insert(CONTENT_LENGTH, HeaderValue::from(info.len_bytes));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(BYTES));
    let tag = format!("\"{}\"", info.changed_at);
    headers.insert(ETAG, HeaderValue::from_str(&tag).expect("digits and quotes"));
    if served_by != call.named {
        let name = |name: &str| HeaderValue::from_str(name).expect("a bucket's name is ASCII");
        headers.insert(RESCUE_USED, HeaderValue::from_static("true"));
        headers.insert(ORIGINAL_BUCKET, name(&call.named));
        headers.insert(SERVED_BY, name(&served_by));
    }
    Ok(indexed(response, index.0))
}

pub(super) async fn put(call: Call) -> HandlerResult {
    let (caller, calls) = (call.caller()?, call.calls);
    let mut writer = calls.begin_blob((&call.named, &call.key)).await?;
    calls.push_blob(&mut writer, call.body.bytes).await?;
    if let Some(mut rest) = call.body.rest {
        while let Some(bytes) = rest.next().await? {
            calls.push_blob(&mut writer, bytes).await?;
        }
    }
    let index = calls.finish_blob(caller, writer).await?.index.0;
    Ok(answer(StatusCode::CREATED, index, &BucketsChanged { index }))
}

pub(super) async fn end(call: Call) -> HandlerResult {
    let place = (call.named.as_str(), call.key.as_str());
    let index = call.calls.drop_blob(call.caller()?, place).await?.index.0;
    Ok(answer(StatusCode::OK, index, &BucketsChanged { index }))
}
