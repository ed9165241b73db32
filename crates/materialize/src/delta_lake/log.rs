//! A table's `_delta_log` directory: reads the newest version, adds one, and deletes old ones.
//!
//! Invariant: a reader can open the newest version after every single write or deletion here.

use std::collections::BTreeSet;

use alluvium_storage::Bucket;
use alluvium_storage::layout::outside::DeltaLakeName;
use alluvium_types::LogIndex;
use bytes::Bytes;

use super::snapshot::{Snapshot, last_checkpoint_version};
use super::writer::DeltaLakeFormat;
use super::{CONTIGUOUS_VERSIONS_KEPT, VERSIONS_KEPT, delete, list_versions, name_of, vector};
use crate::Error;
use crate::context::FileContext;

/// What one write knows of the log.
pub(super) struct Log<'a> {
    bucket: &'a Bucket,
    name: DeltaLakeName,
    is_contiguous: bool,
    applied: LogIndex,
    /// Version numbers that are taken, also by only a checkpoint or by a corrupt commit.
    versions: BTreeSet<u64>,
    /// Versions to delete once the newest one is complete.
    obsolete: BTreeSet<u64>,
    /// The newest version, if its commit can be parsed.
    snapshot: Option<Snapshot>,
    /// Whether the next version may build on the newest one.
    pub(super) is_intact: bool,
    last_checkpoint: Option<Bytes>,
}

impl<'a> Log<'a> {
    pub(super) async fn read(
        context: &'a FileContext,
        format: DeltaLakeFormat,
        mut versions: BTreeSet<u64>,
        applied: LogIndex,
    ) -> Result<Self, Error> {
        let (bucket, name) = (&context.bucket, name_of(context.key()));
        let is_contiguous = format == DeltaLakeFormat::Contiguous;
        let last_checkpoint = bucket.get(name.last_checkpoint().path()).await?;
        let ahead_max = CONTIGUOUS_VERSIONS_KEPT as u64;
        if is_contiguous {
            // Readers may have seen that version, so its number is taken even if it is missing now.
            let limit = versions.last().map_or(ahead_max, |last| last.saturating_add(ahead_max));
            let named = last_checkpoint.as_deref().and_then(last_checkpoint_version);
            versions.extend(named.filter(|named| *named <= limit));
        }
        let mut snapshot = read_snapshot(bucket, &name, versions.last()).await?;
        let mut obsolete = BTreeSet::new();
        if !is_contiguous {
            // A version above the applied index comes from a Raft log that was lost in a recovery.
            // Contiguous numbers, though, can be a little ahead: the log index catches up.
            let was_contiguous = snapshot.as_ref().is_some_and(|last| last.log_index.is_some());
            let limit = applied.0.saturating_add(if was_contiguous { ahead_max } else { 0 });
            obsolete = versions.split_off(&limit.saturating_add(1));
            if !obsolete.is_empty() {
                snapshot = read_snapshot(bucket, &name, versions.last()).await?;
            }
        }
        let is_intact = snapshot.is_some();
        Ok(Self {
            bucket,
            name,
            is_contiguous,
            applied,
            versions,
            obsolete,
            snapshot,
            is_intact,
            last_checkpoint,
        })
    }

    pub(super) fn newest(&self) -> Option<u64> {
        self.versions.last().copied()
    }

    pub(super) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    /// Returns the newest version, unless it is corrupt.
    pub(super) fn intact(&self) -> Option<&Snapshot> {
        self.snapshot().filter(|_| self.is_intact)
    }

    /// Returns the log index of the newest version, unless it is corrupt or of a lost Raft log.
    pub(super) fn shown_index(&self) -> Option<LogIndex> {
        Some(self.intact()?.index(self.newest()?)).filter(|index| *index <= self.applied)
    }

    /// Adds a version, or fails if another writer has taken its number.
    pub(super) async fn commit(
        &mut self,
        version: u64,
        snapshot: Snapshot,
        timestamp_ms: u64,
    ) -> Result<(), Error> {
        let previous = self.newest();
        let follows = match previous {
            Some(previous) => self.is_intact && previous.checked_add(1) == Some(version),
            None => version == 0,
        };
        if !follows {
            // Readers cannot reach this commit by replaying the log, so they need the checkpoint.
            let key = self.name.checkpoint(version);
            self.bucket.put_new(key.path(), snapshot.checkpoint()?).await?;
        }
        let commit = snapshot.commit(version, self.snapshot(), timestamp_ms);
        self.bucket.put_new(self.name.commit(version).path(), commit).await?;
        if !self.is_intact {
            self.obsolete.extend(self.versions.pop_last());
        }
        self.versions.insert(version);
        (self.snapshot, self.is_intact) = (Some(snapshot), true);
        if follows { self.ensure_checkpoint().await } else { Ok(()) }
    }

    /// Returns whether the newest version has a checkpoint that contradicts its commit.
    pub(super) async fn has_wrong_checkpoint(&self) -> Result<bool, Error> {
        let Some((version, snapshot)) = self.newest().zip(self.intact()) else { return Ok(false) };
        if snapshot.log_index.is_some() {
            // Contiguous versions were never overwritten.
            return Ok(false);
        }
        let found = self.bucket.get(self.name.checkpoint(version).path()).await?;
        let Some(found) = found else { return Ok(false) };
        Ok(super::verify::checkpoint_problem(snapshot, found)? == Some(super::verify::DIFFERS))
    }

    /// Writes the checkpoint of the newest version if it is missing.
    pub(super) async fn ensure_checkpoint(&self) -> Result<(), Error> {
        let Some((version, snapshot)) = self.newest().zip(self.intact()) else { return Ok(()) };
        let key = self.name.checkpoint(version);
        if self.bucket.head(key.path()).await?.is_none() {
            self.bucket.put_new(key.path(), snapshot.checkpoint()?).await?;
        }
        Ok(())
    }

    /// Points `_last_checkpoint` at the newest version, or deletes it if versions have gaps. Returns
    /// false, and changes nothing, if another writer has added a version in the meantime.
    pub(super) async fn update_last_checkpoint(&self) -> Result<bool, Error> {
        let key = self.name.last_checkpoint();
        let newest = self.newest().zip(self.intact()).filter(|_| self.is_contiguous);
        match newest.map(|(version, snapshot)| snapshot.last_checkpoint(version)) {
            wanted if wanted == self.last_checkpoint => {}
            None => self.bucket.delete(key.path()).await?,
            Some(wanted) => {
                // A former leader that resumes after a pause must not move the pointer back.
                if self.newest() < list_versions(self.bucket, &self.name).await?.pop() {
                    return Ok(false);
                }
                self.bucket.put_outside(&key, wanted).await?;
            }
        }
        Ok(true)
    }

    /// Marks the older versions that have no commit as obsolete. A write that fails after its
    /// checkpoint leaves one.
    pub(super) async fn find_incomplete(&mut self) -> Result<(), Error> {
        let older = self.versions.iter().rev().skip(1).take(CONTIGUOUS_VERSIONS_KEPT);
        for version in older.copied().collect::<Vec<_>>() {
            if self.bucket.head(self.name.commit(version).path()).await?.is_none() {
                self.versions.remove(&version);
                self.obsolete.insert(version);
            }
        }
        Ok(())
    }

    /// Deletes the versions that are no longer kept, and the deletion vectors that only they use.
    pub(super) async fn clean_up(mut self) -> Result<(), Error> {
        let Some(newest) = self.newest() else { return Ok(()) };
        let descending = self.versions.iter().rev().copied();
        let oldest = match self.is_contiguous {
            // Nothing stays before a gap.
            true => descending
                .zip((0..=newest).rev().take(CONTIGUOUS_VERSIONS_KEPT))
                .map_while(|(version, expected)| (version == expected).then_some(version))
                .last(),
            false => descending.take(VERSIONS_KEPT).next_back(),
        };
        let oldest = oldest.expect("the newest version is kept");
        self.obsolete.extend(self.versions.range(..oldest));
        if self.obsolete.is_empty() {
            return Ok(());
        }
        delete(self.bucket, &self.name, self.obsolete.iter().copied()).await?;
        self.delete_vectors(oldest).await
    }

    /// Deletes the deletion vectors that no version from `oldest` on uses.
    ///
    /// A version reuses vectors of its predecessor only. So a vector that was written for `oldest`
    /// or earlier, and is not in `oldest`, is in no later version either.
    async fn delete_vectors(&self, oldest: u64) -> Result<(), Error> {
        let listed = self.bucket.list_outside(&self.name.vectors()).await?;
        let listed = listed.iter().filter_map(|key| self.name.vector_id(key));
        let mut unused: BTreeSet<_> = listed.filter(|id| id.version <= oldest).collect();
        if unused.is_empty() {
            return Ok(());
        }
        let Some(snapshot) = read_snapshot(self.bucket, &self.name, Some(&oldest)).await? else {
            return Ok(());
        };
        for id in snapshot.files.values().filter_map(|add| vector::file_id(&add["deletionVector"]))
        {
            unused.remove(&id);
        }
        for id in unused {
            self.bucket.delete(self.name.vector(id).path()).await?;
        }
        Ok(())
    }
}

async fn read_snapshot(
    bucket: &Bucket,
    name: &DeltaLakeName,
    version: Option<&u64>,
) -> Result<Option<Snapshot>, Error> {
    let Some(version) = version else { return Ok(None) };
    Ok(bucket.get(name.commit(*version).path()).await?.as_deref().and_then(Snapshot::parse))
}
