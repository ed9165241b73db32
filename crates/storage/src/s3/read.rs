//! Reads that outlast a slow or unreliable link.
//!
//! A read starts as one request. If that times out within its body or is cut off, the rest is read
//! in ranges, which grow while they are fast. Invariant: all bytes are of one object version.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use object_store::path::Path;
use object_store::{
    Error, GetOptions, GetRange, GetResult, GetResultPayload, ObjectMeta, ObjectStore, Result,
};
use tokio::time::Instant;

use super::status::{status_of, was_cut_off};
use super::transport::Resumable;
use crate::limits::{RANGE_BYTES_MAX, RANGE_BYTES_MIN};

/// The next range is twice as large after one that took less.
const FAST_RANGE_TIME: Duration = Duration::from_secs(2);
const RANGE_NOT_SATISFIABLE: u16 = 416;

struct Read {
    store: Arc<dyn ObjectStore>,
    key: Path,
    options: GetOptions,
    meta: ObjectMeta,
    /// The bytes that were not returned yet.
    rest: Range<u64>,
    /// The response that is being read.
    body: BoxStream<'static, Result<Bytes>>,
    body_end: u64,
    requested_at: Instant,
    range_bytes: u64,
}

pub(super) async fn get(
    store: &Arc<dyn ObjectStore>,
    key: &Path,
    options: GetOptions,
) -> Result<GetResult> {
    let Some(start) = start_of_large(&options) else { return store.get_opts(key, options).await };
    let first = match store.get_opts(key, resumable(options.clone())).await {
        Err(error) if was_cut_off(&error) => {
            let range = start..start.saturating_add(RANGE_BYTES_MIN);
            match store.get_opts(key, options.clone().with_range(Some(range))).await {
                // An empty object has no range.
                Err(error) if status_of(&error) == Some(RANGE_NOT_SATISFIABLE) => {
                    return store.get_opts(key, options).await;
                }
                first => first?,
            }
        }
        first => first?,
    };
    let (meta, attributes) = (first.meta.clone(), first.attributes.clone());
    let range = match &options.range {
        Some(range) => range.as_range(meta.size).map_err(failure)?,
        None => 0..meta.size,
    };
    let read = Read {
        store: Arc::clone(store),
        key: key.clone(),
        options,
        meta: meta.clone(),
        rest: range.clone(),
        body_end: first.range.end,
        body: first.into_stream(),
        requested_at: Instant::now(),
        range_bytes: RANGE_BYTES_MIN,
    };
    let payload = GetResultPayload::Stream(stream::try_unfold(read, Read::next).boxed());
    Ok(GetResult { payload, meta, range, attributes })
}

/// Returns the offset of a read that may need several requests.
fn start_of_large(options: &GetOptions) -> Option<u64> {
    match &options.range {
        _ if options.head => None,
        None => Some(0),
        Some(GetRange::Offset(start)) => Some(*start),
        Some(GetRange::Bounded(Range { start, end })) => {
            (RANGE_BYTES_MIN < end.saturating_sub(*start)).then_some(*start)
        }
        Some(GetRange::Suffix(_)) => None,
    }
}

impl Read {
    /// It ends, because a range of the least size either makes progress or fails the read.
    async fn next(mut self) -> Result<Option<(Bytes, Self)>> {
        loop {
            self.range_bytes = match self.body.next().await {
                Some(Ok(bytes)) => {
                    self.rest.start += bytes.len() as u64;
                    return Ok(Some((bytes, self)));
                }
                Some(Err(_)) | None if self.rest.is_empty() => return Ok(None),
                None if self.rest.start == self.body_end => {
                    let is_fast = self.requested_at.elapsed() < FAST_RANGE_TIME;
                    RANGE_BYTES_MAX.min(self.range_bytes << u32::from(is_fast))
                }
                Some(Err(_)) | None => RANGE_BYTES_MIN,
            };
            self.request_range().await?;
        }
    }

    async fn request_range(&mut self) -> Result<()> {
        loop {
            let range = self.rest.start..self.rest.end.min(self.rest.start + self.range_bytes);
            let options = self.options.clone().with_range(Some(range));
            let is_large = start_of_large(&options).is_some();
            let options = if is_large { resumable(options) } else { options };
            self.requested_at = Instant::now();
            let part = match self.store.get_opts(&self.key, options).await {
                Err(error) if is_large && was_cut_off(&error) => {
                    self.range_bytes = RANGE_BYTES_MIN;
                    continue;
                }
                part => part?,
            };
            if !is_same_version(&self.meta, &part.meta) {
                let key = &self.key;
                return Err(failure(format!("object {key} was replaced while it was being read")));
            }
            self.body_end = part.range.end;
            self.body = match is_large {
                true => part.into_stream(),
                false => {
                    let bytes = part.bytes().await?;
                    if bytes.is_empty() {
                        return Err(failure("the store returned no bytes for a range"));
                    }
                    stream::iter([Ok(bytes)]).boxed()
                }
            };
            return Ok(());
        }
    }
}

fn is_same_version(first: &ObjectMeta, later: &ObjectMeta) -> bool {
    (&first.e_tag, first.size) == (&later.e_tag, later.size)
        && (first.e_tag.is_some() || first.last_modified == later.last_modified)
}

fn resumable(mut options: GetOptions) -> GetOptions {
    options.extensions.insert(Resumable);
    options
}

fn failure(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Generic { store: "S3", source: source.into() }
}
