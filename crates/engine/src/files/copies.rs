//! Reading a data file from somewhere other than its own location: from a peer, the table's
//! previous bucket, or the rescue bucket.
//!
//! Bytes are accepted only if they match the attested digest.

use std::sync::Arc;

use alluvium_materialize::{file_key, storage_digest};
use alluvium_state_machine::catalog;
use alluvium_storage::{Bucket, BucketKind, FileDigest, Rescue, VerifiedFile};
use alluvium_types::{DatasetKey, ErrorKind, FileId, LogIndex};
use bytes::Bytes;
use object_store::path::Path;

use crate::error::{Error, error_chain};
use crate::files::inventory::FileInventory;

/// What the other members have of a data file.
#[derive(Debug)]
pub(crate) enum PeerFile {
    /// These bytes, which are those that the log attests.
    Found(Bytes),
    /// Nothing: each of them said so.
    Nowhere,
    /// Nothing that can be had now: one did not answer, or has damaged bytes.
    Unclear,
}

impl FileInventory {
    /// Reads an object of another member, the leader first, which has the attested bytes.
    pub(crate) async fn read_from_peers(
        &self,
        bucket: &str,
        key: &Path,
        digest: &FileDigest,
    ) -> PeerFile {
        let Some(peers) = &self.cx.peers else { return PeerFile::Nowhere };
        let mut found = PeerFile::Nowhere;
        let mut others = self.cx.other_members();
        others.sort_by_key(|member| !member.leads);
        for other in others {
            let hint = other.peer();
            match peers.read_file(&hint, bucket, key.as_ref()).await {
                Ok(Some(bytes)) if FileDigest::of(&bytes) == *digest => {
                    return PeerFile::Found(bytes);
                }
                Ok(Some(_)) => {
                    tracing::warn!(node = hint.node, %key, "a peer's copy of a data file does not match its attestation");
                    found = PeerFile::Unclear;
                }
                Ok(None) => {}
                Err(error) => {
                    let error = error_chain(&error);
                    tracing::debug!(
                        node = hint.node,
                        error,
                        "could not read a data file from a peer"
                    );
                    found = PeerFile::Unclear;
                }
            }
        }
        found
    }

    /// Reads the attested bytes of a file from where its dataset was before, or from its copy.
    pub(crate) async fn read_copy(
        &self,
        dataset: DatasetKey,
        bucket: &str,
        key: &Path,
        digest: &FileDigest,
    ) -> Option<Bytes> {
        let places = async {
            let before = catalog::kept(self.cx.view(), dataset)?.leaves;
            let before = before.map(|leaves| self.buckets.get(&leaves.bucket)).transpose()?;
            Ok::<_, Error>((before, self.buckets.rescue_of(bucket)?))
        };
        let (before, rescue) = places.await.ok()?;
        let read = match (before, rescue) {
            (Some(before), rescue) => read_file(&before, key, digest.clone(), rescue).await,
            (None, Some(rescue)) => {
                let copy = rescue.copy(key, Arc::new(digest.clone()));
                async { Ok(copy?.read(0..digest.len_bytes).await?) }.await
            }
            (None, None) => return None,
        };
        if let Err(error) = &read {
            tracing::debug!(error = error_chain(error), %key, "could not read the copy of a data file");
        }
        read.ok()
    }

    /// Restores a missing or corrupt file from the table's previous bucket, the rescue bucket or
    /// the disk cache, and returns whether it did. A corrupt one in a shared bucket is replaced
    /// only if there is a rescue bucket, which serves the reads meanwhile.
    pub(crate) async fn restore_from_copy(
        &self,
        dataset: DatasetKey,
        file: FileId,
    ) -> Result<bool, Error> {
        let context = self.file_context(dataset)?;
        let record = catalog::file(self.cx.view(), dataset, file, LogIndex::MAX)?;
        let Some((record, attested)) =
            record.as_ref().and_then(|record| Some((record, record.attested()?)))
        else {
            return Ok(false);
        };
        match alluvium_materialize::check_file(&context, record).await {
            Ok(()) => return Ok(false),
            Err(error) if error.kind() != ErrorKind::Corrupt => return Err(error.into()),
            Err(_damaged) => {}
        }
        let key = file_key(dataset, record);
        let digest = storage_digest(&attested.digest);
        let bucket = context.bucket.name();
        // A place without its marker lacks every file, and is not ours.
        self.buckets.bucket_in_use(bucket).await?;
        let mut bytes = self.read_copy(dataset, bucket, &key, &digest).await;
        if bytes.is_none() {
            let file = VerifiedFile::new(context.bucket.clone(), key.clone(), Arc::new(digest))?;
            let file = file.cached_in(&self.buckets.cache);
            bytes = file.read_in_time(0..file.len_bytes()).await.ok();
        }
        let Some(bytes) = bytes else { return Ok(false) };
        match context.bucket.kind() {
            BucketKind::PerNode => context.bucket.set_aside(&key).await?,
            BucketKind::Shared if context.bucket.head(&key).await?.is_none() => {}
            BucketKind::Shared if self.buckets.rescue_of(bucket)?.is_none() => return Ok(false),
            BucketKind::Shared => context.bucket.delete(&key).await?,
        }
        context.bucket.put_new(&key, bytes).await?;
        if context.bucket.kind() == BucketKind::PerNode {
            context.bucket.forget_aside(&key).await?;
        }
        let table = self.cx.name_of(dataset);
        tracing::warn!(%dataset, table, %file, "restored a data file from a copy");
        Ok(true)
    }
}

/// Reads a whole data file, or its copy, and checks every block.
pub(crate) async fn read_file(
    bucket: &Bucket,
    key: &Path,
    digest: FileDigest,
    rescue: Option<Rescue>,
) -> Result<Bytes, Error> {
    let file = VerifiedFile::new(bucket.clone(), key.clone(), Arc::new(digest))?;
    let file = file.rescued_by(rescue);
    Ok(file.read_in_time(0..file.len_bytes()).await?)
}
