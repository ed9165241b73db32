//! Copies of what buckets hold, in another one: where they lie, and reads that go there when the first place fails.
//!
//! Must not: write to the place that failed, or believe a copy, whose bytes are checked as the first ones are. Invariant: a read that
//! neither place answers fails with the error of the first.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_stdx::Clock;
use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::{Path, PathPart};
use object_store::{ObjectMeta, ObjectStore as _};

use crate::blocks::FileDigest;
use crate::bucket::Bucket;
use crate::error::{Error, Operation, Result};
use crate::verified::VerifiedFile;

/// Where copies lie, below which each has the key that it has in its own bucket.
pub(crate) const COPIES_DIR: &str = "rescue";
/// How long a bucket may take for a few blocks before the copy is read.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long a bucket that did not answer is asked only when there is no copy.
const AWAY_NS: u64 = 10_000_000_000;

/// The bucket that has copies of what is in the others. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Rescue {
    bucket: Bucket,
    outages: Outages,
}

/// Which buckets do not answer, and how often copies were read instead. Clones share it.
#[derive(Debug, Clone)]
pub struct Outages {
    clock: Arc<dyn Clock>,
    // Held for a map operation only.
    by_bucket: Arc<Mutex<BTreeMap<String, Outage>>>,
    patience: Duration,
}

#[derive(Debug, Clone, Copy, Default)]
struct Outage {
    until_ns: u64,
    reads: u64,
}

/// How far the copies of what buckets hold are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Copies {
    /// The bucket that they are in.
    pub bucket: String,
    /// Objects that there are to be copies of.
    pub objects: u64,
    /// Bytes of them.
    pub bytes: u64,
    /// Those without a copy.
    pub missing: u64,
    /// Bytes of these.
    pub missing_bytes: u64,
    /// For how many milliseconds there has always been one without.
    pub behind_ms: u64,
    /// What keeps copies from being made.
    pub problem: Option<String>,
}

/// Returns the key of the copy of an object.
#[must_use]
pub fn copy_key(key: &Path) -> Path {
    std::iter::once(PathPart::from(COPIES_DIR)).chain(key.parts()).collect()
}

/// Returns the key of the object that an object is a copy of.
fn copied_key(key: &Path) -> Option<Path> {
    let mut parts = key.parts();
    (parts.next()?.as_ref() == COPIES_DIR).then(|| parts.collect())
}

impl Outages {
    /// Returns one that knows of none.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, by_bucket: Arc::default(), patience: PATIENCE }
    }

    /// Returns how many reads of each bucket were answered from copies.
    #[must_use]
    pub fn reads(&self) -> BTreeMap<String, u64> {
        self.all().iter().map(|(bucket, outage)| (bucket.clone(), outage.reads)).collect()
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Outage>> {
        self.by_bucket.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_away(&self, bucket: &str) -> bool {
        let now = self.clock.monotonic_ns();
        self.all().get(outer(bucket)).is_some_and(|outage| now < outage.until_ns)
    }

    fn begin(&self, bucket: &str) {
        let until_ns = self.clock.monotonic_ns().saturating_add(AWAY_NS);
        self.all().entry(outer(bucket).to_owned()).or_default().until_ns = until_ns;
    }

    fn rescued(&self, bucket: &str) {
        self.all().entry(outer(bucket).to_owned()).or_default().reads += 1;
    }
}

/// Returns the bucket that a location is in: it is away as a whole.
fn outer(name: &str) -> &str {
    name.split_once('/').map_or(name, |(bucket, _)| bucket)
}

impl Rescue {
    /// Returns the copies in `bucket`.
    #[must_use]
    pub fn new(bucket: Bucket, outages: Outages) -> Self {
        Self { bucket, outages }
    }

    /// Returns the bucket that the copies are in.
    #[must_use]
    pub fn bucket(&self) -> &Bucket {
        &self.bucket
    }

    /// Returns the copy of an object, to be read as the object would be.
    ///
    /// # Errors
    /// `DigestShape` when the digest contradicts itself.
    pub fn copy(&self, key: &Path, digest: Arc<FileDigest>) -> Result<VerifiedFile> {
        VerifiedFile::new(self.bucket.clone(), copy_key(key), digest)
    }

    /// Reads the whole copy of an object without verifying it, and says under which key it is; `None` only when the store says that it is not
    /// there.
    ///
    /// # Errors
    /// As [`Bucket::get`].
    pub async fn whole(&self, key: &Path) -> Result<(Path, Option<Bytes>)> {
        let key = copy_key(key);
        let found = self.bucket.get(&key).await?;
        Ok((key, found))
    }

    /// Puts the copy of an object.
    ///
    /// # Errors
    /// As [`Bucket::put_new`].
    pub async fn put(&self, key: &Path, bytes: Bytes) -> Result<()> {
        self.bucket.put_new(&copy_key(key), bytes).await.map(drop)
    }

    /// Deletes the copy of an object; one that is not there is no error.
    ///
    /// # Errors
    /// As [`Bucket::delete`].
    pub async fn delete(&self, key: &Path) -> Result<()> {
        self.bucket.delete(&copy_key(key)).await
    }

    /// Returns the keys of the objects that there are copies of, with their lengths; a store that is late may leave some out, or name some
    /// that are gone.
    ///
    /// # Errors
    /// `Store` when the store failed.
    pub async fn list(&self) -> Result<BTreeMap<Path, u64>> {
        let directory = Path::from(COPIES_DIR);
        let copied = |meta: ObjectMeta| Some((copied_key(&meta.location)?, meta.size));
        let listed = self.bucket.store().list(Some(&directory));
        let listed = listed.try_filter_map(|meta| std::future::ready(Ok(copied(meta))));
        listed.try_collect().await.map_err(|source| {
            let (bucket, key) = (self.bucket.name().to_owned(), directory.to_string());
            Error::Store { bucket, key, operation: Operation::List, source }
        })
    }

    /// Reads whole blocks of a file, or of its copy when the file cannot be had.
    pub(crate) async fn fetch(
        &self,
        file: &VerifiedFile,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>> {
        let copy = file.copy_in(&self.bucket);
        let read_copy = || copy.fetch_here(ranges);
        self.either(file.bucket_name(), file.fetch_here(ranges), read_copy).await
    }

    /// Reads from a bucket, or a copy when that fails or takes long. A copy that is slow holds nothing up that the bucket answers.
    ///
    /// # Errors
    /// What the bucket answers, when the copy cannot be had either.
    pub async fn either<T, F: Future<Output = Result<T>>>(
        &self,
        primary: &str,
        first: impl Future<Output = Result<T>>,
        copy: impl Fn() -> F,
    ) -> Result<T> {
        let rescued = |read: T| {
            self.outages.rescued(primary);
            read
        };
        let patience = self.outages.patience;
        if self.outages.is_away(primary)
            && let Ok(Ok(read)) = crate::time::timeout(patience, copy()).await
        {
            return Ok(rescued(read));
        }
        let mut first = std::pin::pin!(first);
        let failure = match crate::time::timeout(patience, &mut first).await {
            Ok(Ok(read)) => return Ok(read),
            Ok(Err(error)) => error,
            Err(_elapsed) => {
                self.outages.begin(primary);
                let mut copy = std::pin::pin!(copy());
                tokio::select! {
                    read = &mut first => match read {
                        Ok(read) => return Ok(read),
                        Err(error) => return copy.await.map(rescued).map_err(|_second| error),
                    },
                    read = &mut copy => match read {
                        Ok(read) => return Ok(rescued(read)),
                        // It is slow, and there is nothing else.
                        Err(_) => return first.await,
                    },
                }
            }
        };
        if failure.is_transient() {
            self.outages.begin(primary);
        }
        copy().await.map(rescued).map_err(|_second| failure)
    }
}

#[cfg(test)]
mod tests;
