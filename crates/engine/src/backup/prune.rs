//! Backup retention: deletes the oldest backups, and then the objects that no other one needs.
//!
//! Manifests go first, so an interrupted prune leaves only whole backups. An object that is newer
//! than the newest backup may belong to one in progress, and stays.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use object_store::ObjectMeta;
use object_store::path::Path as Key;

use super::coverage::Coverage;
use super::state::State;
use crate::backup::files::data_files;
use crate::backup::manifest::{CONTENT, ManifestName};
use crate::backup::repository::Repository;
use crate::error::Error;

/// Objects that are deleted between two checks for a new backup.
const DELETES_AT_ONCE: usize = 32;

/// Which backups to keep. The newest one is always kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Retention {
    /// So many of the newest.
    Count(NonZeroUsize),
    /// Those needed to restore any point within this time before the newest.
    Period(Duration),
}

/// What a prune has deleted, or would delete.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pruned {
    /// The number of remaining backups.
    pub kept: u64,
    /// The number of deleted backups.
    pub deleted: u64,
    /// The size of the deleted objects.
    pub freed_bytes: u64,
}

/// Remembers what it has read, so that a schedule downloads each snapshot once.
#[derive(Debug, Default)]
pub(super) struct Pruner {
    read: BTreeSet<ManifestName>,
    /// The size of each object, and the newest backup that needs it.
    needed: BTreeMap<Key, (u64, ManifestName)>,
}

impl Pruner {
    pub(super) async fn run(
        &mut self,
        repository: &Repository,
        keep: Retention,
        now_ms: u64,
        scratch: &Path,
        is_dry_run: bool,
    ) -> Result<Pruned, Error> {
        let names = repository.some_names().await?;
        let newest = names.last().expect("there is a backup");
        // A clock that was ahead may have dated it.
        let newest_ms = newest.time_ms.min(now_ms);
        let (old, kept) = names.split_at(match keep {
            Retention::Count(count) => names.len().saturating_sub(count.get()),
            Retention::Period(period) => {
                let is_recent = |it: &ManifestName| {
                    Duration::from_millis(newest_ms.saturating_sub(it.time_ms)) < period
                };
                names.iter().position(is_recent).unwrap_or(names.len()).saturating_sub(1)
            }
        });
        self.find_needed(repository, kept, scratch).await?;
        let mut objects = repository.list(CONTENT).await?;
        self.check_whole(repository, newest, &objects)?;
        objects.retain(|it| {
            let is_ours = it.location.parts().count() == 2
                && it.location.filename().is_some_and(|it| blake3::Hash::from_hex(it).is_ok());
            let is_old = i128::from(it.last_modified.timestamp_millis()) < i128::from(newest_ms);
            is_ours && is_old && !self.needed.contains_key(&it.location)
        });
        for name in old.iter().filter(|_| !is_dry_run) {
            repository.delete(&Coverage::key(name)).await?;
            repository.delete(&name.key()).await?;
        }
        let mut pruned =
            Pruned { kept: kept.len() as u64, deleted: old.len() as u64, freed_bytes: 0 };
        for batch in objects.chunks(DELETES_AT_ONCE) {
            if !is_dry_run {
                // A new backup may need them. The next prune continues.
                if repository.names().await?.iter().any(|it| names.binary_search(it).is_err()) {
                    break;
                }
                try_join_all(batch.iter().map(|it| repository.delete(&it.location))).await?;
            }
            pruned.freed_bytes += batch.iter().map(|it| it.size).sum::<u64>();
        }
        Ok(pruned)
    }

    async fn find_needed(
        &mut self,
        repository: &Repository,
        kept: &[ManifestName],
        scratch: &Path,
    ) -> Result<(), Error> {
        self.read.retain(|name| kept[0] <= *name);
        self.needed.retain(|_, (_, name)| kept[0] <= *name);
        for name in kept {
            if self.read.contains(name) {
                continue;
            }
            let manifest = repository.manifest(name).await?;
            let state = Box::pin(State::load(repository, &manifest, scratch)).await?;
            for object in manifest.objects(&data_files(state.store.as_ref())?) {
                let (_, last) =
                    self.needed.entry(object.key()).or_insert((object.bytes, name.clone()));
                if *last < *name {
                    last.clone_from(name);
                }
            }
            self.read.insert(name.clone());
        }
        Ok(())
    }

    /// An older backup may be the only one that can be restored.
    fn check_whole(
        &self,
        repository: &Repository,
        newest: &ManifestName,
        stored: &[ObjectMeta],
    ) -> Result<(), Error> {
        let sizes: BTreeMap<&Key, u64> = stored.iter().map(|it| (&it.location, it.size)).collect();
        match self
            .needed
            .iter()
            .find(|(key, (bytes, name))| name == newest && sizes.get(key) != Some(bytes))
        {
            Some((key, _)) => {
                Err(repository.corrupt(key, "part of the newest backup", "is missing or truncated"))
            }
            None => Ok(()),
        }
    }
}
