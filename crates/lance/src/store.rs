//! The objects of one table, with their digests.
//!
//! Invariant: no byte is returned before it matched a checksum. A manifest has its checksum in a
//! header, so that one put commits a version. Every other object has a digest file.
//!
//! A store may return wrong bytes of an intact object, and a repair is expensive, so an object
//! counts as corrupt only when a second read agrees.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use alluvium_storage::layout::lance::LanceTableName;
use alluvium_storage::layout::outside::OutsideKey;
use alluvium_storage::{Bucket, Error, FileDigest, KeyFault, Result, VerifiedFile};
use bytes::Bytes;
use lance_core::cache::{CacheKey, Context, DeepSizeOf, LanceCache};
use object_store::path::Path;

mod adapter;
pub(crate) mod checksum;
mod conversion;

pub(crate) use adapter::for_lance;
pub(crate) use conversion::lance_path;

type Keys = Mutex<BTreeSet<Path>>;

/// See the module.
#[derive(Debug)]
pub(crate) struct TableStore {
    pub(crate) bucket: Bucket,
    pub(crate) name: LanceTableName,
    digests: LanceCache,
    /// The objects that were found to be missing or corrupt.
    corrupt: Keys,
    pins: Mutex<Vec<Weak<Keys>>>,
}

/// Protects from garbage collection every object that is written while it lives.
#[derive(Debug)]
pub(crate) struct Pin {
    _written: Arc<Keys>,
}

struct DigestKey<'a>(&'a Path);

struct CachedDigest(Arc<FileDigest>);

impl CacheKey for DigestKey<'_> {
    type ValueType = CachedDigest;

    fn key(&self) -> Cow<'_, str> {
        Cow::Borrowed(self.0.as_ref())
    }

    fn type_name() -> &'static str {
        "alluvium::FileDigest"
    }
}

impl DeepSizeOf for CachedDigest {
    fn deep_size_of_children(&self, _context: &mut Context) -> usize {
        size_of::<FileDigest>() + size_of_val(self.0.blocks.as_slice())
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_corruption<T>(result: &Result<T>) -> bool {
    result.as_ref().is_err_and(Error::is_corruption)
}

impl TableStore {
    pub(crate) fn new(bucket: Bucket, name: LanceTableName, digests: LanceCache) -> Self {
        Self { bucket, name, digests, corrupt: Keys::default(), pins: Mutex::default() }
    }

    pub(crate) fn is_corrupt(&self, key: &Path) -> bool {
        lock(&self.corrupt).contains(key)
    }

    pub(crate) fn mark_corrupt(&self, key: &Path) {
        lock(&self.corrupt).insert(key.clone());
    }

    /// Forgets the corruption of objects that no longer matter.
    pub(crate) fn retain_corrupt(&self, matters: impl FnMut(&Path) -> bool) {
        lock(&self.corrupt).retain(matters);
    }

    pub(crate) fn pin(&self) -> Pin {
        let written = Arc::<Keys>::default();
        let mut pins = lock(&self.pins);
        pins.retain(|pin| 0 < pin.strong_count());
        pins.push(Arc::downgrade(&written));
        Pin { _written: written }
    }

    pub(crate) fn pinned(&self) -> Vec<Path> {
        let pins = lock(&self.pins);
        pins.iter().filter_map(Weak::upgrade).flat_map(|keys| lock(&keys).clone()).collect()
    }

    /// Reads a manifest or a digest file, and checks it against its header.
    pub(crate) async fn read_with_header(&self, key: &Path) -> Result<Bytes> {
        let read = || async move {
            match self.bucket.get(key).await? {
                Some(object) if checksum::matches_header(&object) => Ok(object),
                Some(_) => Err(self.mismatch(key)),
                None => Err(Error::Missing { bucket: self.bucket_name(), key: key.to_string() }),
            }
        };
        let first = read().await;
        if is_corruption(&first) { read().await } else { first }
    }

    /// Reads parts of an object.
    async fn read(&self, key: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let first = self.read_once(key, ranges).await;
        if !is_corruption(&first) {
            return first;
        }
        let second = self.read_once(key, ranges).await;
        if is_corruption(&second) {
            self.mark_corrupt(key);
        }
        second
    }

    async fn read_once(&self, key: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let check_bounds = |found: u64| match ranges.iter().map(|range| range.end).max() {
            Some(expected) if found < expected => Err(Error::Length {
                bucket: self.bucket_name(),
                key: key.to_string(),
                expected,
                found,
            }),
            Some(_) | None => Ok(()),
        };
        if self.name.version_of(key).is_some() {
            let manifest = self.read_with_header(key).await?;
            check_bounds(manifest.len() as u64)?;
            let at = |offset| usize::try_from(offset).expect("it is within the manifest");
            return Ok(ranges.iter().map(|it| manifest.slice(at(it.start)..at(it.end))).collect());
        }
        let digest = self.digest(key).await?;
        check_bounds(digest.len_bytes)?;
        VerifiedFile::new(self.bucket.clone(), key.clone(), digest)?.read_ranges(ranges).await
    }

    /// Returns the length that an object was written with.
    async fn len_bytes(&self, key: &Path) -> Result<u64> {
        match self.name.version_of(key) {
            Some(_) => Ok(self.read_with_header(key).await?.len() as u64),
            None => Ok(self.digest(key).await?.len_bytes),
        }
    }

    /// Reads a whole object and its digest from the bucket, and records whether they match.
    pub(crate) async fn verify(&self, key: &Path) -> Result<bool> {
        let verify = || async move {
            let digest = self.read_digest(key).await?;
            VerifiedFile::new(self.bucket.clone(), key.clone(), digest)?.verify_whole().await
        };
        let first = verify().await;
        let verified = if is_corruption(&first) { verify().await } else { first };
        if is_corruption(&verified) {
            self.mark_corrupt(key);
            return Ok(false);
        }
        verified?;
        lock(&self.corrupt).remove(key);
        Ok(true)
    }

    async fn digest(&self, key: &Path) -> Result<Arc<FileDigest>> {
        match self.digests.get_with_key(&DigestKey(key)).await {
            Some(cached) => Ok(Arc::clone(&cached.0)),
            None => self.read_digest(key).await,
        }
    }

    async fn read_digest(&self, key: &Path) -> Result<Arc<FileDigest>> {
        let digest_key = self.name.digest(self.own(key)?.path());
        let digest = self.read_with_header(&digest_key).await.and_then(|object| {
            checksum::decode_digest(&object).ok_or_else(|| self.mismatch(&digest_key))
        });
        if is_corruption(&digest) {
            self.mark_corrupt(key);
        }
        Ok(self.cache_digest(key, digest?).await)
    }

    async fn cache_digest(&self, key: &Path, digest: FileDigest) -> Arc<FileDigest> {
        let digest = Arc::new(digest);
        let cached = Arc::new(CachedDigest(Arc::clone(&digest)));
        self.digests.insert_with_key(&DigestKey(key), cached).await;
        digest
    }

    /// Writes an object and its digest. Both are durable when this returns.
    async fn put(&self, key: &Path, object: Bytes) -> Result<()> {
        let mut hasher = checksum::hasher();
        hasher.update(&object);
        self.bucket.put_outside(&self.begin_write(key)?, object).await?;
        self.finish_write(key, hasher.finish()).await
    }

    fn begin_write(&self, key: &Path) -> Result<OutsideKey> {
        assert!(self.name.version_of(key).is_none(), "only a commit writes a manifest");
        let own = self.own(key)?;
        for pin in lock(&self.pins).iter().filter_map(Weak::upgrade) {
            lock(&pin).insert(key.clone());
        }
        Ok(own)
    }

    async fn finish_write(&self, key: &Path, digest: FileDigest) -> Result<()> {
        let digest_key = self.own(&self.name.digest(key))?;
        self.bucket.put_outside(&digest_key, checksum::encode_digest(&digest)).await?;
        self.cache_digest(key, digest).await;
        lock(&self.corrupt).remove(key);
        Ok(())
    }

    /// Deletes an object and its digest.
    async fn delete(&self, key: &Path) -> Result<()> {
        self.bucket.delete(self.own(key)?.path()).await?;
        self.bucket.delete(&self.name.digest(key)).await
    }

    fn own(&self, key: &Path) -> Result<OutsideKey> {
        let refused = || Error::Key { key: key.to_string(), fault: KeyFault::Grammar };
        self.name.object(key).ok_or_else(refused)
    }

    fn mismatch(&self, key: &Path) -> Error {
        Error::FileHash { bucket: self.bucket_name(), key: key.to_string() }
    }

    fn bucket_name(&self) -> String {
        self.bucket.name().to_owned()
    }
}
