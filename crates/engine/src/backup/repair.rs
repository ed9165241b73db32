//! Putting lost data files back, from a copy, a backup, or what they were made from.
//!
//! Invariant: only bytes with the hash that the log attests now are written. An erasure gives each
//! file that it rewrites another hash, so no older copy can bring erased rows back.

use std::sync::Arc;

use alluvium_materialize::{FileContext, SortCache, file_key, storage_digest};
use alluvium_state_machine::catalog;
use alluvium_storage::{Bucket, BucketKind, VerifiedFile};
use alluvium_types::{AttestOutcome, BucketPlace, ErrorKind, LogIndex, Role};
use bytes::Bytes;

use super::fault;
use super::files::object_of;
use super::lost_files::{FileRecovery, FileScope, LostFile, StoredFile};
use super::overlay::Overlay;
use super::repository::Repository;
use super::state::Scratch;
use crate::error::{Error, error_chain};
use crate::files::backfill::make;
use crate::files::copies::{PeerFile, read_file};

/// The result of a repair.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Repaired {
    /// The log index at which the files were listed.
    pub index: LogIndex,
    /// The number of files that were read.
    pub checked: u64,
    /// The lost files. Those with a source were put back.
    pub files: Vec<LostFile>,
}

/// What there is of a lost file.
pub(super) enum Search {
    /// The attested bytes, and where they were.
    Found(Bytes, &'static str),
    Nowhere,
    /// Nothing, but this place could not be read.
    Unclear(String),
}

impl FileRecovery<'_> {
    pub(crate) async fn repair(
        &self,
        scope: &FileScope,
        backups: Option<&BucketPlace>,
    ) -> Result<Repaired, Error> {
        let (proposer, cx) = (&self.tables.proposer, &self.integrity.cx);
        proposer.who.check_role(Role::Admin)?;
        let repository = backups.map(|it| Repository::open(cx.config.machine.as_ref(), it));
        let repository = repository.transpose()?;
        if let Some(repository) = &repository {
            repository.some_names().await?;
        }
        let index = proposer.linearizable().await?;
        // An erasure waits for it before it deletes the files that it has replaced.
        let _lease = self.integrity.inventory.leases.take(index);
        let (checked, lost) = self.find(scope).await?;
        let mut files = Vec::new();
        for file in &lost {
            let found = match Box::pin(self.search(file)).await? {
                Search::Found(bytes, source) => Some((bytes, source)),
                Search::Nowhere | Search::Unclear(_) => {
                    read_backup(repository.as_ref(), file).await?.map(|bytes| (bytes, "backup"))
                }
            };
            if !self.is_unchanged(file)? {
                continue;
            }
            files.push(file.describe(cx.view(), found.as_ref().map(|it| it.1))?);
            if let Some((bytes, source)) = found {
                Box::pin(self.put_back(file, bytes)).await?;
                tracing::warn!(source, "restored {}", file.label());
            }
        }
        Ok(Repaired { index, checked, files })
    }

    /// Looks everywhere but in backups, and changes nothing.
    pub(super) async fn search(&self, file: &StoredFile) -> Result<Search, Error> {
        let (inventory, key) = (&self.integrity.inventory, &file.key);
        let context = inventory.file_context(file.table().dataset)?;
        let (bucket, digest) = (context.bucket.name(), storage_digest(&file.attested().digest));
        let mut unclear = None;
        if context.bucket.kind() == BucketKind::PerNode {
            match inventory.read_from_peers(bucket, key, &digest).await {
                PeerFile::Found(bytes) => return Ok(Search::Found(bytes, "member")),
                PeerFile::Nowhere => {}
                PeerFile::Unclear => {
                    unclear = Some("a member that is down, or that has to run `verify`".to_owned());
                }
            }
        }
        if let Some(bytes) = inventory.read_copy(file.table().dataset, bucket, key, &digest).await {
            return Ok(Search::Found(bytes, "bucket"));
        }
        let cached = VerifiedFile::new(context.bucket.clone(), key.clone(), Arc::new(digest))?;
        let cached = cached.cached_in(&inventory.buckets.cache);
        if let Ok(bytes) = cached.read_in_time(0..cached.len_bytes()).await {
            return Ok(Search::Found(bytes, "cache"));
        }
        if let Some(bytes) = Box::pin(self.rebuild(&context, file)).await? {
            return Ok(Search::Found(bytes, "rebuilt"));
        }
        if let Some(rescue) = inventory.buckets.rescue_of(bucket)?
            && let Err(error) = rescue.whole(key).await
        {
            unclear = Some(format!("the rescue bucket: {}", error_chain(&error)));
        }
        if let Some(leaves) = catalog::kept(self.integrity.cx.view(), file.table().dataset)?.leaves
            && let Err(error) = inventory.buckets.get(&leaves.bucket)?.get(key).await
        {
            unclear = Some(format!("the table's previous bucket: {}", error_chain(&error)));
        }
        Ok(unclear.map_or(Search::Nowhere, Search::Unclear))
    }

    /// Writes a file again in memory, if its rows are still in the log or in its inputs.
    async fn rebuild(&self, own: &FileContext, file: &StoredFile) -> Result<Option<Bytes>, Error> {
        let (dataset, record, cx) = (file.table().dataset, file.record(), &self.integrity.cx);
        if record.is_by_reference() || record.is_shared() {
            return Ok(None);
        }
        let mut inputs = Overlay::new(&own.bucket);
        for input in
            record.compaction_inputs().unwrap_or_default().iter().chain(record.earlier_slices())
        {
            if let Some(input) = catalog::file(cx.view(), dataset, *input, LogIndex::MAX)? {
                inputs.insert(file_key(dataset, &input), file_key(dataset, &input));
            }
        }
        let output = Bucket::in_memory(own.bucket.name());
        let context = FileContext {
            bucket: inputs.over(&output),
            ..self.integrity.inventory.file_context(dataset)?
        };
        let scratch = Scratch::within(&cx.dir.spill())?;
        let sorted = SortCache::new(scratch.path().to_owned());
        let digest = &file.attested().digest;
        match make(&context, record, &sorted, &|| cx.is_stopping()).await {
            Ok(AttestOutcome::Written(made)) if made.digest == *digest => {
                read_file(&output, &file.key, storage_digest(digest), None).await.map(Some)
            }
            Err(error) if error.is_transient() => Err(error.into()),
            Ok(_) | Err(_) => Ok(None),
        }
    }

    async fn put_back(&self, file: &StoredFile, bytes: Bytes) -> Result<(), Error> {
        let (inventory, key) = (&self.integrity.inventory, &file.key);
        let bucket = inventory.buckets.bucket_in_use(&file.table().bucket).await?;
        match bucket.put_new(key, bytes.clone()).await {
            Err(alluvium_storage::Error::Conflict { .. }) => {
                bucket.delete(key).await?;
                bucket.put_new(key, bytes).await?
            }
            put => put?,
        };
        if self.is_lost(file).await? {
            let message = format!("{} was written again, but does not read back", file.label());
            return Err(fault(ErrorKind::Corrupt, message));
        }
        if bucket.kind() == BucketKind::PerNode {
            bucket.forget_aside(key).await?;
            if self.integrity.cx.is_clustered() {
                // Makes the file task find it, and end its failure.
                inventory.schedule_repair(file.record().file);
            }
        }
        self.end_alarms(file).await;
        Ok(())
    }

    pub(super) async fn end_alarms(&self, file: &StoredFile) {
        for (table, record) in &file.users {
            self.integrity.resolve_file(table.dataset, record.file).await;
        }
    }
}

/// Returns `None` if the location has no intact object with the attested hash.
async fn read_backup(
    repository: Option<&Repository>,
    file: &StoredFile,
) -> Result<Option<Bytes>, Error> {
    let Some(repository) = repository else { return Ok(None) };
    match repository.get(&object_of(&file.attested().digest), &file.label()).await {
        Err(error) if error.kind() == ErrorKind::Corrupt => {
            tracing::warn!("cannot repair from the backup: {error}");
            Ok(None)
        }
        read => read.map(Some),
    }
}
