//! A named bucket: puts that never replace other bytes, and reads that never mistake an error for absence.
//!
//! Must not: retry or fall back to another bucket; its callers decide that. Invariant INV-S4: once a
//! key holds bytes, no call of this file makes it hold other bytes. One whose bytes are damaged loses them first. What other
//! programs read is apart, in `outside`, and so is the `epoch` of a node.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutOptions};

use crate::durable_local::DurableLocal;
use crate::error::{Error, Operation, Result, STORE_NAME};
use crate::identity::BucketIdentity;
use crate::journal::Journal;
use crate::layout::{check_key, damaged_key, location_dir, marker_key, trial_key};
use crate::limits::OBJECT_BYTES_MAX;
use crate::watched::WatchedStore;

mod epoch;
mod outside;
mod upload;

pub use epoch::Epoch;

/// The header that has the token of a session of S3.
pub(crate) const TOKEN_HEADER: &str = "x-amz-security-token";
/// The number of the trial before a claim: the same for all, so that the next one deletes what one left that was cut short.
const CLAIM_TRIAL: u64 = 0;

/// Where a bucket's objects are kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BucketConfig {
    /// A directory of this node: every replica keeps its own copy.
    Local {
        /// The directory.
        root: PathBuf,
    },
    /// This process's memory: for tests and the simulator.
    Memory,
}

/// Who shares a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BucketKind {
    /// Each node has its own; each writes its own files.
    PerNode,
    /// All nodes see one; the leader writes.
    Shared,
}

/// What opening a bucket may do about a missing identity marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Opening {
    /// First use on this node: claim the bucket.
    Claim,
    /// Used before: a missing marker means a wrong or emptied disk.
    Existing,
}

/// What a put found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Put {
    /// The object is new.
    Created,
    /// The object was there with exactly these bytes: an earlier try, or another writer of the same file.
    AlreadyIdentical,
}

/// One bucket and the store behind it. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Bucket {
    name: Arc<str>,
    store: Arc<dyn ObjectStore>,
    kind: BucketKind,
}

impl Bucket {
    /// Opens the store that `config` names and checks that it is the bucket `identity`.
    ///
    /// # Errors
    /// `WrongBucket`, `MarkerMissing` or `MarkerDamaged`, with nothing written; else the store's failure.
    pub async fn open(
        name: &str,
        config: &BucketConfig,
        identity: &BucketIdentity,
        opening: Opening,
    ) -> Result<Self> {
        let store: Arc<dyn ObjectStore> = match config {
            BucketConfig::Local { root } => Arc::new(DurableLocal::open(root)?),
            BucketConfig::Memory => Arc::new(InMemory::new()),
        };
        let bucket = Self::over(name, store, BucketKind::PerNode);
        bucket.check_identity(identity, opening).await?;
        Ok(bucket)
    }

    /// Wraps a store whose identity the caller checks, or that needs none.
    #[must_use]
    pub fn over(name: &str, store: Arc<dyn ObjectStore>, kind: BucketKind) -> Self {
        Self { name: Arc::from(name), store, kind }
    }

    /// Returns an empty bucket in the memory of this process. It needs no marker: nobody can swap it.
    #[must_use]
    pub fn in_memory(name: &str) -> Self {
        Self::over(name, Arc::new(InMemory::new()), BucketKind::PerNode)
    }

    /// Has a journal take note of what becomes of its requests.
    #[must_use]
    pub fn watched_by(self, journal: &Journal) -> Self {
        let (name, journal) = (Arc::clone(&self.name), journal.clone());
        let store = Arc::new(WatchedStore::new(self.store, name, journal));
        Self { store, ..self }
    }

    /// Returns what lies in a location within this bucket as a bucket of its own; nothing when `drawn` names none.
    #[must_use]
    pub fn location(&self, drawn: &str) -> Option<Self> {
        let store = Arc::new(PrefixStore::new(Arc::clone(&self.store), location_dir(drawn)?));
        let name = format!("{}/{drawn}", self.name).into();
        Some(Self { name, store, kind: self.kind })
    }

    /// Returns the bucket's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns who shares the bucket.
    #[must_use]
    pub fn kind(&self) -> BucketKind {
        self.kind
    }

    /// Returns the store: for [`crate::VerifiedStore`], which checks what it reads.
    #[must_use]
    pub fn store(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.store)
    }

    /// Checks the identity marker, writing it when `opening` allows.
    ///
    /// # Errors
    /// As [`Bucket::open`]. A failed probe is an error: it never counts as a missing marker.
    pub async fn check_identity(&self, identity: &BucketIdentity, opening: Opening) -> Result<()> {
        match (self.is_marked(identity).await?, opening) {
            (true, _) => Ok(()),
            (false, Opening::Claim) => self.claim(identity).await,
            (false, Opening::Existing) => {
                Err(Error::MarkerMissing { bucket: self.name.to_string() })
            }
        }
    }

    /// Says whether the bucket has its identity marker; without one it is nobody's.
    ///
    /// # Errors
    /// `WrongBucket` or `MarkerDamaged`; else the store's failure.
    pub async fn is_marked(&self, identity: &BucketIdentity) -> Result<bool> {
        let bucket = || self.name.to_string();
        let Some(found) = self.get(&marker_key()).await? else { return Ok(false) };
        let found = BucketIdentity::decode(&found)
            .ok_or_else(|| Error::MarkerDamaged { bucket: bucket() })?;
        if found == *identity { Ok(true) } else { Err(Error::WrongBucket { bucket: bucket() }) }
    }

    /// Checks that the store refuses to put a new object over another one, by trying it under the name `number`. Whatever is in the
    /// bucket stays as it is.
    ///
    /// # Errors
    /// `NoConditionalPut`; `Store` when the store failed, and then the object of the trial may be left.
    pub async fn try_conditional_put(&self, number: u64) -> Result<()> {
        let key = trial_key(number);
        self.create(&key, Bytes::from_static(b"first")).await?;
        let second = self.create(&key, Bytes::from_static(b"second")).await;
        self.delete(&key).await?;
        match second? {
            false => Ok(()),
            true => Err(Error::NoConditionalPut { bucket: self.name.to_string() }),
        }
    }

    /// A store that several nodes put objects into is tried before it gets its marker: wherever a claim is cut short, one that has a
    /// marker has passed.
    async fn claim(&self, identity: &BucketIdentity) -> Result<()> {
        if self.kind == BucketKind::PerNode {
            return self.mark(identity).await;
        }
        let key = trial_key(CLAIM_TRIAL);
        let overwrites = self.create(&key, Bytes::from_static(b"first")).await?
            && self.create(&key, Bytes::from_static(b"second")).await?;
        let claimed = match overwrites {
            false => {
                self.mark(identity).await?;
                Ok(())
            }
            // Another member ended its trial between the two puts.
            true if self.is_marked(identity).await? => Ok(()),
            true => Err(Error::NoConditionalPut { bucket: self.name.to_string() }),
        };
        // A few bytes that stay are in nobody's way.
        drop(self.delete(&key).await);
        claimed
    }

    async fn mark(&self, identity: &BucketIdentity) -> Result<()> {
        match self.put_new(&marker_key(), identity.encode().into()).await {
            Ok(Put::Created | Put::AlreadyIdentical) => Ok(()),
            // Somebody else claimed it between our probe and our put.
            Err(Error::Conflict { bucket, .. }) => Err(Error::WrongBucket { bucket }),
            Err(error) => Err(error),
        }
    }

    /// Puts an object unless the key has one; says whether the store took it.
    async fn create(&self, key: &Path, bytes: Bytes) -> Result<bool> {
        let options = PutOptions { mode: PutMode::Create, ..PutOptions::default() };
        let len_bytes = bytes.len() as u64;
        match self.in_time(key, len_bytes, self.store.put_opts(key, bytes.into(), options)).await? {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
            Err(source) => Err(self.failed(Operation::Put, key, source)),
        }
    }

    /// Puts an object that must be new or identical. It is durable when this returns. What a shared store has kept of an upload
    /// of the same data file that broke off is completed.
    ///
    /// # Errors
    /// `Conflict` when the key holds other bytes, which stay untouched; `Store` when the store failed, and
    /// then the object may or may not be there: the same call again finds out.
    pub async fn put_new(&self, key: &Path, bytes: Bytes) -> Result<Put> {
        check_key(key)?;
        assert!(bytes.len() as u64 <= OBJECT_BYTES_MAX, "{key} is over the object limit");
        match self.create(key, bytes.clone()).await? {
            true => Ok(Put::Created),
            false => self.compare(key, &bytes).await,
        }
    }

    async fn compare(&self, key: &Path, bytes: &Bytes) -> Result<Put> {
        let conflict = || Error::Conflict { bucket: self.name.to_string(), key: key.to_string() };
        let found = self.head(key).await?.ok_or_else(|| self.gone(key))?;
        // A data file ends in its footer, so the beginning of one is no other one: an upload broke off there.
        let may_be_part = found.size < bytes.len() as u64
            && self.kind == BucketKind::Shared
            && crate::DataFileName::parse(key).is_ok();
        if found.size != bytes.len() as u64 && !may_be_part {
            return Err(conflict());
        }
        let found = self.get(key).await?.ok_or_else(|| self.gone(key))?;
        if found == *bytes {
            return Ok(Put::AlreadyIdentical);
        }
        if !may_be_part || !bytes.starts_with(&found) {
            return Err(conflict());
        }
        let put = self.store.put(key, bytes.clone().into()).await;
        put.map(|_| Put::Created).map_err(|source| self.failed(Operation::Put, key, source))
    }

    /// Reads a whole object without verifying it; `None` only when the store says it is not there.
    ///
    /// # Errors
    /// `Store` for every failure that is not a plain "not found"; `Length` for a short answer.
    pub async fn get(&self, key: &Path) -> Result<Option<Bytes>> {
        check_key(key)?;
        let got = match self.in_time(key, 0, self.store.get(key)).await? {
            Ok(got) => got,
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Err(source) => return Err(self.failed(Operation::Get, key, source)),
        };
        let expected = got.meta.size;
        let bytes = self.in_time(key, expected, got.bytes()).await?;
        let bytes = bytes.map_err(|e| self.failed(Operation::Get, key, e))?;
        let found = bytes.len() as u64;
        if found != expected {
            let (bucket, key) = (self.name.to_string(), key.to_string());
            return Err(Error::Length { bucket, key, expected, found });
        }
        Ok(Some(bytes))
    }

    /// Reads some bytes of an object without verifying them.
    ///
    /// # Errors
    /// `Store` for every failure, also when the object is not there or has no such bytes.
    pub async fn get_part(&self, key: &Path, range: Range<u64>) -> Result<Bytes> {
        check_key(key)?;
        let part = self.store.get_ranges(key, std::slice::from_ref(&range)).await;
        let mut parts = part.map_err(|source| self.failed(Operation::Get, key, source))?;
        Ok(parts.pop().expect("one range was requested"))
    }

    /// Lists the objects below a prefix.
    ///
    /// # Errors
    /// `Store` when the store failed.
    pub async fn list_below(&self, prefix: &Path) -> Result<Vec<ObjectMeta>> {
        self.store
            .list(Some(prefix))
            .try_collect()
            .await
            .map_err(|source| self.failed(Operation::List, prefix, source))
    }

    /// Asks whether an object is there; `None` only when the store says it is not.
    ///
    /// # Errors
    /// `Store` for every failure that is not a plain "not found".
    pub async fn head(&self, key: &Path) -> Result<Option<ObjectMeta>> {
        check_key(key)?;
        match self.in_time(key, 0, self.store.head(key)).await? {
            Ok(meta) => Ok(Some(meta)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(source) => Err(self.failed(Operation::Head, key, source)),
        }
    }

    /// Deletes an object; one that is not there is no error. The absence is durable when this returns.
    ///
    /// # Errors
    /// `Store` when the store failed; the same call again is safe.
    pub async fn delete(&self, key: &Path) -> Result<()> {
        check_key(key)?;
        match self.in_time(key, 0, self.store.delete(key)).await? {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(source) => Err(self.failed(Operation::Delete, key, source)),
        }
    }

    /// Gives the bytes under a data file's key another place, so that the right ones can be put there; nothing happens when there
    /// are none. For a bucket that one node has for itself.
    ///
    /// # Errors
    /// `Store` when the store failed; the same call again is safe.
    ///
    /// # Panics
    /// For a shared bucket: another node may be reading them, and has another opinion.
    pub async fn set_aside(&self, key: &Path) -> Result<()> {
        assert!(self.kind == BucketKind::PerNode, "cannot set aside an object in a shared bucket");
        match self.store.rename(key, &damaged_key(key)?).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(source) => Err(self.failed(Operation::Rename, key, source)),
        }
    }

    /// Deletes what was set aside of a data file.
    ///
    /// # Errors
    /// As [`Bucket::delete`].
    pub async fn forget_aside(&self, key: &Path) -> Result<()> {
        self.delete(&damaged_key(key)?).await
    }

    /// Waits for a request about so many bytes. A store that hangs is told as one that is away, before the deadline of whoever waits for it
    /// passes. A node's own disk is waited for: nothing goes on without it.
    pub(crate) async fn in_time<T>(
        &self,
        key: &Path,
        len_bytes: u64,
        request: impl Future<Output = T>,
    ) -> Result<T> {
        if self.kind == BucketKind::PerNode {
            return Ok(request.await);
        }
        let limit = crate::patience::for_bytes(len_bytes);
        Box::pin(crate::time::timeout(limit, request)).await.map_err(|_elapsed| {
            let (bucket, key) = (self.name.to_string(), key.to_string());
            Error::Silent { bucket, key, seconds: limit.as_secs() }
        })
    }

    /// It was there for the put and is not for the look behind it: another put is under way, or was taken back. The same
    /// call again finds out.
    fn gone(&self, key: &Path) -> Error {
        let source = "the put reported an existing object, but a read did not find it".into();
        let source = object_store::Error::Generic { store: STORE_NAME, source };
        self.failed(Operation::Put, key, source)
    }

    fn failed(&self, operation: Operation, key: &Path, source: object_store::Error) -> Error {
        let (bucket, key) = (self.name.to_string(), key.to_string());
        Error::Store { source: without_token(&key, source), bucket, key, operation }
    }
}

/// Says whether an error of a store repeats the token of a session.
pub(crate) fn tells_token(source: &object_store::Error) -> bool {
    format!("{source:?}").contains(TOKEN_HEADER)
}

/// Returns an error of a store without the token of a session: a store that refuses a signature repeats what was signed.
pub(crate) fn without_token(key: &str, source: object_store::Error) -> object_store::Error {
    match tells_token(&source) {
        true => object_store::Error::PermissionDenied {
            path: key.to_owned(),
            source: "the store rejected the request signature; check the credentials".into(),
        },
        false => source,
    }
}

#[cfg(test)]
mod tests;
