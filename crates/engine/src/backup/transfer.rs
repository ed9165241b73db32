//! Requests to a backup location, which outlast an outage of S3 and a slow link.

use alluvium_storage::{Bucket, Error, s3};
use bytes::{Bytes, BytesMut};
use object_store::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

use crate::error::error_chain;

/// How long one request is retried.
const RETRY_FOR: Duration = Duration::from_secs(120);
const BACKOFF_FIRST: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(8);
/// Ranges grow while they take less than this, and shrink otherwise.
const RANGE_TIME: Duration = Duration::from_secs(2);
const RANGE_BYTES_MIN: u64 = 256 * 1024;
const RANGE_BYTES_MAX: u64 = 32 * 1024 * 1024;

#[derive(Debug)]
pub(super) struct Link {
    is_s3: bool,
    has_responded: AtomicBool,
    range_bytes: AtomicU64,
}

impl Link {
    pub(super) fn to(url: &str) -> Self {
        Self {
            is_s3: url.starts_with("s3:"),
            has_responded: false.into(),
            range_bytes: RANGE_BYTES_MIN.into(),
        }
    }

    /// Sends a request that is safe to repeat.
    pub(super) async fn send<T, F: Future<Output = Result<T, Error>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, Error> {
        let (mut first_failure, mut backoff) = (None, BACKOFF_FIRST);
        loop {
            let error = match Box::pin(request()).await {
                Err(error) => error,
                done => {
                    self.has_responded.store(true, Ordering::Relaxed);
                    return done;
                }
            };
            let has_time = first_failure.get_or_insert_with(Instant::now).elapsed() < RETRY_FOR;
            if !(self.is_s3
                && has_time
                && s3::should_retry(&error, self.has_responded.load(Ordering::Relaxed)))
            {
                return Err(error);
            }
            tracing::warn!(error = error_chain(&error), "a backup request failed, will try again");
            self.range_bytes.store(RANGE_BYTES_MIN, Ordering::Relaxed);
            tokio::time::sleep(backoff).await;
            backoff = BACKOFF_MAX.min(backoff * 2);
        }
    }

    /// Reads an object that should have `expected` bytes.
    pub(super) async fn read(
        &self,
        bucket: &Bucket,
        key: &Path,
        expected: u64,
    ) -> Result<Option<Bytes>, Error> {
        if !self.is_s3 || expected <= RANGE_BYTES_MIN {
            return self.send(|| bucket.get(key)).await;
        }
        let Some(found) = self.send(|| bucket.head(key)).await? else { return Ok(None) };
        let mut bytes =
            BytesMut::with_capacity(usize::try_from(expected.min(found.size)).unwrap_or(0));
        while (bytes.len() as u64) < found.size {
            let (start, begun) = (bytes.len() as u64, Instant::now());
            let range = || start..found.size.min(start + self.range_bytes.load(Ordering::Relaxed));
            let part = self.send(|| bucket.get_part(key, range())).await?;
            let is_fast = begun.elapsed() < RANGE_TIME;
            let next = match is_fast {
                true => self.range_bytes.load(Ordering::Relaxed).max(2 * part.len() as u64),
                false => part.len() as u64 / 2,
            };
            self.range_bytes.store(next.clamp(RANGE_BYTES_MIN, RANGE_BYTES_MAX), Ordering::Relaxed);
            if part.is_empty() {
                break;
            }
            bytes.extend_from_slice(&part);
        }
        Ok(Some(bytes.freeze()))
    }
}
