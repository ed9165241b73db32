//! Calls about buckets, and their JSON documents.
//!
//! It must not show a key. Invariant: as in `catalog`.

use std::num::NonZeroU32;

use alluvium_engine::{BucketFailure, Node};
use alluvium_proto::v1;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::call::Call;
use super::reports::utc;
use super::shapes::Nothing;
use super::{Answered, answer};
use crate::failures::engine_status;

/// Failures that are shown when nobody says how many.
const ERRORS_LIMIT: u32 = 50;
/// Minutes that are looked back when nobody says how many.
const HEALTH_MINUTES: u32 = 5;

/// Where a bucket is, and how each node reaches it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BucketPlace {
    /// `s3://BUCKET[/PREFIX]`, `file:///DIRECTORY`, or `memory://` for files that are lost when all nodes stop.
    url: String,
    /// The address of another store than Amazon's; what each node's variables say, when it is not said.
    endpoint: Option<String>,
    region: Option<String>,
    /// Whether the endpoint may be called without encryption.
    #[serde(default)]
    allow_http: bool,
    /// A file of each node that only its owner can read, with lines such as `AWS_ACCESS_KEY_ID=..`; the keys of the node's variables, or
    /// the machine's own role, when it is not said.
    key_file: Option<String>,
}

/// A bucket to add.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PutBucket {
    /// Small letters, digits and `-`; at most 63.
    name: String,
    place: BucketPlace,
    /// Whether it may say anew how one with the name is reached, or where it is if nothing is in it.
    #[serde(default)]
    replaces: bool,
}

/// The buckets there are.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Buckets {
    /// What the node that answered had applied.
    index: u64,
    buckets: Vec<Bucket>,
}

/// A bucket.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Bucket {
    name: String,
    /// Null for `local`, which is each node's own, and for one of the node's settings.
    place: Option<BucketPlace>,
    /// Datasets whose files it has.
    datasets: u64,
    /// The index of the entry that put it there; zero for one that is not in the log.
    changed_at: u64,
    /// Why the node that answers cannot use it now.
    problem: Option<String>,
}

/// The answer to a change of the buckets.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketsChanged {
    pub(super) index: u64,
}

/// The answer to the removal of a bucket.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketRemoved {
    index: u64,
    /// What users kept in a bucket that was lost, and have no more.
    objects_given_up: u64,
}

/// How a bucket is removed.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Removal {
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

pub(super) async fn list(call: Call) -> Answered {
    let v1::ListBucketsResponse { buckets, index, copies: _ } = call.calls.list_buckets().await?;
    let bucket = |bucket: v1::Bucket| {
        let v1::Bucket { name, place, datasets, changed_at, problem } = bucket;
        Bucket { name, place: place.map(BucketPlace::from), datasets, changed_at, problem }
    };
    let buckets = buckets.into_iter().map(bucket).collect();
    Ok(answer(StatusCode::OK, index, &Buckets { index, buckets }))
}

pub(super) async fn put(call: Call) -> Answered {
    let PutBucket { name, place, replaces } = call.document()?;
    let (caller, place) = (call.caller()?, Some(place.into()));
    let request = v1::PutBucketRequest { caller, name, place, replaces };
    let index = call.calls.put_bucket(request).await?.index;
    Ok(answer(StatusCode::CREATED, index, &BucketsChanged { index }))
}

pub(super) async fn end(call: Call) -> Answered {
    let Removal { lost } = call.parameters()?;
    let request = v1::DropBucketRequest { caller: call.caller()?, name: call.named.clone(), lost };
    let removed = call.calls.drop_bucket(request).await?;
    let (index, objects_given_up) = (removed.index, if lost { removed.count } else { 0 });
    Ok(answer(StatusCode::OK, index, &BucketRemoved { index, objects_given_up }))
}

/// Requests to buckets that failed.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketErrors {
    /// What the node that answered had applied.
    index: u64,
    /// The newest first. They are those of the node that answers.
    errors: Vec<BucketError>,
}

/// A request to a bucket that was not done, or not in time.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketError {
    /// When it failed, in UTC.
    at: Option<String>,
    bucket: String,
    /// `put`, `read`, `probe`, `delete`, `rename` or `list`.
    operation: String,
    /// The object.
    key: String,
    /// What the store answered.
    error: String,
    took_us: u64,
}

/// How many failures were written down.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketErrorsWritten {
    index: u64,
    errors: u64,
}

/// How requests to buckets went.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketsHealth {
    index: u64,
    /// Those that the node which answers asked anything in the time.
    buckets: Vec<BucketHealth>,
}

/// How requests to a bucket went.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BucketHealth {
    name: String,
    requests: u64,
    /// Those of them that failed.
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
struct WhichErrors {
    bucket: Option<String>,
    #[serde(default)]
    since: u64,
    limit: Option<NonZeroU32>,
}

pub(super) async fn errors(call: Call) -> Answered {
    let WhichErrors { bucket, since, limit } = call.parameters()?;
    let node = call.calls.node();
    let limit = limit.map_or(ERRORS_LIMIT, NonZeroU32::get);
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let found = node.bucket_errors(bucket.as_deref(), since, limit);
    let found = found.map_err(|error| engine_status(node, &error))?;
    let index = node.applied().0;
    let errors = found.into_iter().map(BucketError::from).collect();
    Ok(answer(StatusCode::OK, index, &BucketErrors { index, errors }))
}

pub(super) async fn flush_errors(call: Call) -> Answered {
    let Nothing {} = call.document()?;
    let node = call.calls.node();
    written(node, node.flush_bucket_errors().await)
}

pub(super) async fn compact_errors(call: Call) -> Answered {
    let Nothing {} = call.document()?;
    let node = call.calls.node();
    written(node, node.compact_bucket_errors().await)
}

fn written(node: &Node, errors: Result<u64, alluvium_engine::Error>) -> Answered {
    let errors = errors.map_err(|error| engine_status(node, &error))?;
    let index = node.applied().0;
    Ok(answer(StatusCode::OK, index, &BucketErrorsWritten { index, errors }))
}

/// How far to look back.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Lately {
    minutes: Option<NonZeroU32>,
}

pub(super) async fn health(call: Call) -> Answered {
    let Lately { minutes } = call.parameters()?;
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

/// The copies that are read when a bucket does not answer.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Rescue {
    /// What the node that answered had applied.
    index: u64,
    /// Null when there are to be none.
    copies: Option<Copies>,
}

/// How far copies are, as the node that answers knows it.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Copies {
    /// The bucket that they are in.
    bucket: String,
    /// Objects that there are to be copies of.
    objects: u64,
    bytes: u64,
    /// Those without a copy.
    missing: u64,
    missing_bytes: u64,
    /// For how long there has always been one without.
    behind_ms: u64,
    /// What keeps copies from being made.
    problem: Option<String>,
}

/// Which bucket is to have the copies.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetRescue {
    /// One that all nodes see; null for none.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    bucket: Option<String>,
}

/// Where a dataset is to go.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Move {
    bucket: String,
}

/// The answer to a move.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Moved {
    /// The index since which its files are there.
    index: u64,
    /// Files that were copied.
    files: u64,
}

pub(super) async fn copies(call: Call) -> Answered {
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

pub(super) async fn set_rescue(call: Call) -> Answered {
    let SetRescue { bucket: name } = call.document()?;
    let request = v1::SetRescueRequest { caller: call.caller()?, name };
    let index = call.calls.set_rescue(request).await?.index;
    Ok(answer(StatusCode::OK, index, &BucketsChanged { index }))
}

pub(super) async fn move_dataset(call: Call) -> Answered {
    let Move { bucket } = call.document()?;
    let (caller, name) = (call.caller()?, call.named.clone());
    let moved = call.calls.move_dataset(v1::MoveDatasetRequest { caller, name, bucket }).await?;
    let (index, files) = (moved.index, moved.count);
    Ok(answer(StatusCode::OK, index, &Moved { index, files }))
}
