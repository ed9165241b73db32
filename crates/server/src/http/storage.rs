//! Handlers and JSON types for buckets, rescue copies and table moves.
//!
//! No response includes credentials.

use std::num::NonZeroU32;

use alluvium_engine::{BucketFailure, Node};
use alluvium_proto::v1;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::call::Call;
use super::dataset_types::Nothing;
use super::monitoring_types::utc;
use super::{HandlerResult, answer};
use crate::failures::engine_status;

/// Failures that are shown when nobody says how many.
const ERRORS_LIMIT: u32 = 50;
/// Minutes that are looked back when nobody says how many.
const HEALTH_MINUTES: u32 = 5;

/// The location and connection settings of a bucket.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BucketPlace {
    /// `s3://BUCKET[/PREFIX]`, `file:///DIRECTORY`, or `memory://`, whose files are lost when all
    /// nodes stop.
    url: String,
    /// The URL of an S3-compatible store. Default: from each node's environment.
    endpoint: Option<String>,
    region: Option<String>,
    /// Whether the endpoint may use plain HTTP.
    #[serde(default)]
    allow_http: bool,
    /// The path of a credentials file on each node, readable only by its owner, with lines such as
    /// `AWS_ACCESS_KEY_ID=...`. Default: the node's environment or instance role.
    key_file: Option<String>,
}

/// A bucket to add.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PutBucket {
    /// At most 63 lowercase letters, digits and `-`.
    name: String,
    place: BucketPlace,
    /// Whether to update an existing bucket's connection settings, or its location if it is empty.
    #[serde(default)]
    replaces: bool,
}

/// A list of buckets.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Buckets {
    /// The applied index of the responding node.
    index: u64,
    buckets: Vec<Bucket>,
}

/// A bucket.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Bucket {
    name: String,
    /// Null for `local`, which is private to each node, and for a bucket from the node's
    /// configuration.
    place: Option<BucketPlace>,
    /// The number of tables stored in it.
    datasets: u64,
    /// The log index of its definition; 0 if it is not defined in the log.
    changed_at: u64,
    /// Why the responding node cannot use it, if it cannot.
    problem: Option<String>,
}

/// The result of a change to a bucket or object.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketsChanged {
    pub(super) index: u64,
}

/// The result of removing a bucket.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketRemoved {
    index: u64,
    /// The number of user objects discarded with a lost bucket.
    objects_given_up: u64,
}

/// How a bucket is removed.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RemoveParams {
    #[serde(default)]
    lost: bool,
}

impl From<BucketPlace> for v1::BucketPlace {
    fn from(place: BucketPlace) -> Self {
        let BucketPlace { url, endpoint, region, allow_http, key_file } = place;
        Self { url, endpoint, region, allow_http, key_file }
    }
}

impl From<v1::BucketPlace> for BucketPlace {
    fn from(place: v1::BucketPlace) -> Self {
        let v1::BucketPlace { url, endpoint, region, allow_http, key_file } = place;
        Self { url, endpoint, region, allow_http, key_file }
    }
}

pub(super) async fn list(call: Call) -> HandlerResult {
    let v1::ListBucketsResponse { buckets, index, copies: _ } = call.calls.list_buckets().await?;
    let bucket = |bucket: v1::Bucket| {
        let v1::Bucket { name, place, datasets, changed_at, problem } = bucket;
        Bucket { name, place: place.map(BucketPlace::from), datasets, changed_at, problem }
    };
    let buckets = buckets.into_iter().map(bucket).collect();
    Ok(answer(StatusCode::OK, index, &Buckets { index, buckets }))
}

pub(super) async fn put(call: Call) -> HandlerResult {
    let PutBucket { name, place, replaces } = call.document()?;
    let (caller, place) = (call.caller()?, Some(place.into()));
    let request = v1::PutBucketRequest { caller, name, place, replaces };
    let index = call.calls.put_bucket(request).await?.index;
    Ok(answer(StatusCode::CREATED, index, &BucketsChanged { index }))
}

pub(super) async fn end(call: Call) -> HandlerResult {
    let RemoveParams { lost } = call.parameters()?;
    let request = v1::DropBucketRequest { caller: call.caller()?, name: call.named.clone(), lost };
    let removed = call.calls.drop_bucket(request).await?;
    let (index, objects_given_up) = (removed.index, if lost { removed.count } else { 0 });
    Ok(answer(StatusCode::OK, index, &BucketRemoved { index, objects_given_up }))
}

/// A list of failed bucket requests.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketErrors {
    /// The applied index of the responding node.
    index: u64,
    /// The responding node's errors, newest first.
    errors: Vec<BucketError>,
}

/// A bucket request that failed or timed out.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketError {
    /// When it failed, in UTC.
    at: Option<String>,
    bucket: String,
    /// `put`, `read`, `probe`, `delete`, `rename` or `list`.
    operation: String,
    /// The object key.
    key: String,
    /// The error from the object store.
    error: String,
    took_us: u64,
}

/// The number of bucket errors written to a file.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketErrorsWritten {
    index: u64,
    errors: u64,
}

/// Request statistics by bucket.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketsHealth {
    index: u64,
    /// The buckets that the responding node used during the window.
    buckets: Vec<BucketHealth>,
}

/// The request statistics of one bucket.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketHealth {
    name: String,
    requests: u64,
    /// The number of failed requests.
    failures: u64,
    slowest_us: u64,
}

impl From<BucketFailure> for BucketError {
    fn from(failure: BucketFailure) -> Self {
        let BucketFailure { at_ms, bucket, operation, key, error, took_us } = failure;
        Self { at: utc(at_ms), bucket, operation, key, error, took_us }
    }
}

/// Which failures to show.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ErrorParams {
    bucket: Option<String>,
    #[serde(default)]
    since: u64,
    limit: Option<NonZeroU32>,
}

pub(super) async fn errors(call: Call) -> HandlerResult {
    let ErrorParams { bucket, since, limit } = call.parameters()?;
    let node = call.calls.node();
    let limit = limit.map_or(ERRORS_LIMIT, NonZeroU32::get);
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let found = node.bucket_errors(bucket.as_deref(), since, limit);
    let found = found.map_err(|error| engine_status(node, &error))?;
    let index = node.applied().0;
    let errors = found.into_iter().map(BucketError::from).collect();
    Ok(answer(StatusCode::OK, index, &BucketErrors { index, errors }))
}

pub(super) async fn flush_errors(call: Call) -> HandlerResult {
    let Nothing {} = call.document()?;
    let node = call.calls.node();
    written(node, node.flush_bucket_errors().await)
}

pub(super) async fn compact_errors(call: Call) -> HandlerResult {
    let Nothing {} = call.document()?;
    let node = call.calls.node();
    written(node, node.compact_bucket_errors().await)
}

fn written(node: &Node, errors: Result<u64, alluvium_engine::Error>) -> HandlerResult {
    let errors = errors.map_err(|error| engine_status(node, &error))?;
    let index = node.applied().0;
    Ok(answer(StatusCode::OK, index, &BucketErrorsWritten { index, errors }))
}

/// How far to look back.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct HealthParams {
    minutes: Option<NonZeroU32>,
}

pub(super) async fn health(call: Call) -> HandlerResult {
    let HealthParams { minutes } = call.parameters()?;
    let node = call.calls.node();
    let minutes = minutes.map_or(HEALTH_MINUTES, NonZeroU32::get);
    let found = node.bucket_health(minutes.into()).map_err(|error| engine_status(node, &error))?;
    let bucket = |(name, health): (String, alluvium_engine::BucketHealth)| BucketHealth {
        name,
        requests: health.requests,
        failures: health.failures,
        slowest_us: health.slowest_us,
    };
    let (index, buckets) = (node.applied().0, found.into_iter().map(bucket).collect());
    Ok(answer(StatusCode::OK, index, &BucketsHealth { index, buckets }))
}

/// The state of the rescue bucket, whose copies are read when another bucket is unavailable.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Rescue {
    /// The applied index of the responding node.
    index: u64,
    /// Null if no rescue bucket is set.
    copies: Option<Copies>,
}

/// The progress of copying, as known to the responding node.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Copies {
    /// The rescue bucket.
    bucket: String,
    /// The number of objects to copy.
    objects: u64,
    bytes: u64,
    /// The number of objects not yet copied.
    missing: u64,
    missing_bytes: u64,
    /// The time since every object last had a copy.
    behind_ms: u64,
    /// The error that blocks copying, if any.
    problem: Option<String>,
}

/// The new rescue bucket.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetRescue {
    /// A shared bucket; null stops copying.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    bucket: Option<String>,
}

/// The bucket to move a table to.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Move {
    bucket: String,
}

/// The result of moving a table.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Moved {
    /// The log index at which the move took effect.
    index: u64,
    /// The number of files copied.
    files: u64,
}

pub(super) async fn copies(call: Call) -> HandlerResult {
    let node = call.calls.node();
    let found = node.copies().map_err(|error| engine_status(node, &error))?;
    let copies = found.map(|copies| {
        let alluvium_engine::Copies {
            bucket,
            objects,
            bytes,
            missing,
            missing_bytes,
            behind_ms,
            problem,
        } = copies;
        Copies { bucket, objects, bytes, missing, missing_bytes, behind_ms, problem }
    });
    let index = node.applied().0;
    Ok(answer(StatusCode::OK, index, &Rescue { index, copies }))
}

pub(super) async fn set_rescue(call: Call) -> HandlerResult {
    let SetRescue { bucket: name } = call.document()?;
    let request = v1::SetRescueRequest { caller: call.caller()?, name };
    let index = call.calls.set_rescue(request).await?.index;
    Ok(answer(StatusCode::OK, index, &BucketsChanged { index }))
}

pub(super) async fn move_dataset(call: Call) -> HandlerResult {
    let Move { bucket } = call.document()?;
    let (caller, name) = (call.caller()?, call.named.clone());
    let moved = call.calls.move_dataset(v1::MoveDatasetRequest { caller, name, bucket }).await?;
    let (index, files) = (moved.index, moved.count);
    Ok(answer(StatusCode::OK, index, &Moved { index, files }))
}
