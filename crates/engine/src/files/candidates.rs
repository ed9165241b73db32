//! Candidates: additional versions of a planned data file, with the same rows and different bytes.
//!
//! Members with different Parquet or zstd libraries write different bytes. To form a majority, a
//! member stores another member's version next to its own, under a key that includes the hash. No
//! version is removed while the file is planned: a leader may have counted it, and that leader's
//! attestation can still commit after a leader change.

use std::sync::atomic::Ordering;

use alluvium_materialize::{file_key, storage_digest};
use alluvium_raft::LeaderHint;
use alluvium_state_machine::catalog;
use alluvium_storage::{Bucket, DataFileName, FileDigest};
use alluvium_types::{Attested, DatasetId, DatasetKey, FileId, Incarnation, LogIndex};
use bytes::Bytes;
use object_store::path::Path;

use crate::api::DEFAULT_BUCKET;
use crate::error::{Error, error_chain};
use crate::files::materializer::Materializer;

/// The directory of all candidates in a member's own bucket.
const DIRECTORY: &str = alluvium_storage::layout::CANDIDATES_DIR;

/// Identifies a file's bytes: the hash of its block hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint([u8; 32]);

/// The object of a data file in this node's bucket.
#[derive(Clone, Copy)]
pub(super) struct FileObject<'a> {
    pub(super) bucket: &'a Bucket,
    pub(super) object: &'a Path,
}

impl Fingerprint {
    /// Computes the fingerprint from the hashes of a file's blocks.
    pub fn of(blocks: &[u128]) -> Self {
        let bytes: Vec<u8> = blocks.iter().flat_map(|block| block.to_le_bytes()).collect();
        Self(blake3::hash(&bytes).into())
    }

    /// Reads and hashes an object of this member.
    pub(super) async fn read(bucket: &Bucket, key: &Path) -> Result<Option<Self>, Error> {
        Ok(bucket.get(key).await?.map(|bytes| Self::of(&FileDigest::of(&bytes).blocks)))
    }

    /// Returns the key of the candidate for `object` that has these bytes.
    pub(super) fn key(self, object: &Path) -> Path {
        Path::from(format!("{DIRECTORY}/{object}.{}", blake3::Hash::from(self.0).to_hex()))
    }
}

impl Materializer {
    /// Stores `bytes` as a candidate for `object`.
    pub(crate) async fn store_candidate(
        &self,
        bucket: &Bucket,
        object: &Path,
        bytes: Bytes,
    ) -> Result<(), alluvium_storage::Error> {
        let key = Fingerprint::of(&FileDigest::of(&bytes).blocks).key(object);
        let mut stored = bucket.put_new(&key, bytes.clone()).await;
        if matches!(stored, Err(alluvium_storage::Error::Conflict { .. })) {
            // The key names the bytes, so the existing object is corrupt.
            bucket.delete(&key).await?;
            stored = bucket.put_new(&key, bytes).await;
        }
        // Also after an error: the object may exist.
        self.planned.has_no_candidates.store(false, Ordering::Relaxed);
        stored.map(drop)
    }

    /// Fetches a member's version of a planned file and stores it as a candidate. Returns its
    /// digest, or `None` unless it has the `expected` bytes and the rows of the file `made` here.
    pub(super) async fn fetch_candidate(
        &self,
        member: &LeaderHint,
        FileObject { bucket, object }: FileObject<'_>,
        expected: Fingerprint,
        made: &Attested,
    ) -> Result<Option<FileDigest>, Error> {
        let calls = self.cx.peers.as_ref().expect("a node with other members has peers");
        let Ok(Some(bytes)) = calls.read_file(member, bucket.name(), object.as_ref()).await else {
            return Ok(None);
        };
        let (node, digest) = (member.node, FileDigest::of(&bytes));
        if Fingerprint::of(&digest.blocks) != expected {
            return Ok(None);
        }
        let rows = alluvium_parquet::verify(bytes.clone(), made.rows);
        if !rows.is_ok_and(|rows| rows.hash_sum == made.row_hash_sum) {
            tracing::warn!(node, %object, "a member's data file is corrupt or has different rows");
            return Ok(None);
        }
        self.store_candidate(bucket, object, bytes).await?;
        tracing::info!(node, %object, "copied a data file with equal rows and different bytes");
        Ok(Some(digest))
    }

    /// Installs the candidates that were attested, and deletes all whose file is no longer planned.
    /// After a failure, the next call retries.
    pub(crate) async fn resolve_candidates(&self) {
        let has_none = &self.planned.has_no_candidates;
        if !has_none.swap(true, Ordering::Relaxed) && !self.resolve_all().await {
            has_none.store(false, Ordering::Relaxed);
        }
    }

    /// Returns whether no candidate remains.
    async fn resolve_all(&self) -> bool {
        let failed = |error: Error| {
            tracing::warn!(error = error_chain(&error), "could not resolve data file candidates");
            false
        };
        let listed = async {
            let bucket = self.inventory.buckets.get(DEFAULT_BUCKET)?;
            let keys = bucket.list_outside(&Path::from(DIRECTORY)).await?;
            Ok::<_, Error>((bucket, keys))
        };
        let (bucket, keys) = match listed.await {
            Ok(listed) => listed,
            Err(error) => return failed(error),
        };
        let mut is_done = true;
        for key in keys {
            is_done &= self.resolve_candidate(&bucket, &key).await.unwrap_or_else(failed);
        }
        is_done
    }

    /// Returns false if the candidate is still needed.
    async fn resolve_candidate(&self, bucket: &Bucket, key: &Path) -> Result<bool, Error> {
        // An object that this module did not write is left alone.
        let Some((dataset, file)) = file_of(key) else { return Ok(true) };
        if let Some(record) = catalog::file(self.cx.view(), dataset, file, LogIndex::MAX)? {
            let Some(attested) = record.attested() else { return Ok(false) };
            let object = file_key(dataset, &record);
            let fingerprint = Fingerprint::of(&attested.digest.blocks);
            if *key == fingerprint.key(&object)
                && self.inventory.location_of(dataset)? == bucket.name()
                && let Some(bytes) = bucket.get(key).await?
                && FileDigest::of(&bytes) == storage_digest(&attested.digest)
            {
                if !matches!(Fingerprint::read(bucket, &object).await, Ok(Some(own)) if own == fingerprint)
                {
                    self.replace_file(bucket, file, &object, bytes).await?;
                }
                self.inventory.local.note_ready((dataset, file), record.generation, bucket.name());
            }
        }
        bucket.delete(key).await?;
        Ok(true)
    }

    /// Replaces this member's version of a file with the attested bytes.
    pub(crate) async fn replace_file(
        &self,
        bucket: &Bucket,
        file: FileId,
        object: &Path,
        bytes: Bytes,
    ) -> Result<(), Error> {
        // Queries wait until the caller marks it ready.
        self.inventory.local.suspect(file);
        bucket.set_aside(object).await?;
        bucket.put_new(object, bytes).await?;
        bucket.forget_aside(object).await?;
        tracing::info!(%object, "replaced a data file with the attested bytes");
        Ok(())
    }
}

/// Returns the data file that a candidate belongs to.
fn file_of(key: &Path) -> Option<(DatasetKey, FileId)> {
    let key: &str = key.as_ref();
    let (object, _fingerprint) = key.strip_prefix(DIRECTORY)?.rsplit_once('.')?;
    let name = DataFileName::parse(&Path::from(object)).ok()?;
    let id = DatasetId(*name.dataset.as_bytes());
    Some((DatasetKey { id, incarnation: Incarnation(name.incarnation) }, FileId(name.file)))
}
