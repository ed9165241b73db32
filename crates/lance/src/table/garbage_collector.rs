//! Garbage collection: deletes expired manifests, then the objects that no kept version needs.
//!
//! Names are never reused, so an object that has left the table does not return. An unreferenced
//! object may also belong to a commit that is still to come. Those of this node are pinned; those
//! of another node are newer than the newest manifest, and are left alone until they are abandoned.

use std::collections::BTreeSet;
use std::sync::Weak;

use alluvium_materialize::lance::backend::{Collected, LanceError, Retention};
use alluvium_types::FileId;
use futures::future::try_join_all;
use object_store::ObjectMeta;
use object_store::path::Path;

use super::listing::{Found, Listing, read_manifest};
use super::manifest::StoredManifest;
use super::{Head, Table};
use crate::twin::name_of;

/// No write takes this long to be committed.
const ABANDONED_AFTER_MS: u64 = 24 * 60 * 60 * 1000;
const DELETES_IN_FLIGHT: usize = 8;

fn is_older(object: &ObjectMeta, age_ms: u64, now_ms: u64) -> bool {
    let written_ms = u64::try_from(object.last_modified.timestamp_millis()).unwrap_or(0);
    age_ms == 0 || written_ms.saturating_add(age_ms) <= now_ms
}

impl Table {
    pub(super) async fn collect(&self, retention: &Retention) -> Result<Collected, LanceError> {
        let mut versions = self.versions.lock().await;
        let Head { mut listing, snapshot, corrupt } = self.head(&mut versions).await?;
        let (mut deleted, mut current) = (0, BTreeSet::new());
        // Without the newest manifest it is unknown what the table needs.
        if let Some(newest) = snapshot.filter(|_| corrupt.is_empty()) {
            current = self.keys_of(&newest.stored);
            let mut kept = current.clone();
            let mut oldest_opened = newest.stored.version();
            for opened in versions.opened.iter().filter_map(Weak::upgrade) {
                oldest_opened = oldest_opened.min(opened.stored.version());
                kept.extend(self.keys_of(&opened.stored));
            }
            let opened = oldest_opened..newest.stored.version();
            kept.extend(self.keys_of_kept_versions(&mut listing, opened, retention).await?);
            let twins = retention.uncommitted.iter().map(|it| self.store.name.twin(name_of(it)));
            for key in twins.chain(self.store.pinned()) {
                kept.extend([self.store.name.digest(&key), key]);
            }
            deleted = self.delete_others(&mut listing, &kept, &newest.stored, retention).await?;
            self.store
                .retain_corrupt(|key| kept.contains(key) || listing.objects.contains_key(key));
        }
        let left = || listing.objects.keys().filter(|key| self.store.name.object(key).is_some());
        let deferred = left().filter(|key| !current.contains(*key)).count() as u64;
        let twins = left().filter_map(|key| self.store.name.twin_of(key));
        Ok(Collected { deleted, deferred, files: twins.map(|twin| FileId(twin.file)).collect() })
    }

    fn keys_of(&self, stored: &StoredManifest) -> BTreeSet<Path> {
        let name = &self.store.name;
        let objects = stored.needed(name).into_iter().flat_map(|it| [name.digest(&it.key), it.key]);
        objects.chain([name.manifest(stored.version())]).collect()
    }

    /// Returns the keys of the older versions that stay. `opened` runs from the oldest version that
    /// is being read here up to the newest one.
    async fn keys_of_kept_versions(
        &self,
        listing: &mut Listing<'_>,
        opened: std::ops::Range<u64>,
        retention: &Retention,
    ) -> Result<BTreeSet<Path>, LanceError> {
        let (name, listed) = (&self.store.name, listing.versions());
        let (mut kept, mut version) = (BTreeSet::new(), opened.end);
        loop {
            let successor = listing.find(&name.manifest(version)).await?;
            let is_expired =
                successor.is_some_and(|it| is_older(it, retention.grace_ms, retention.now_ms));
            if version == 1 || (is_expired && version <= opened.start) {
                return Ok(kept);
            }
            version -= 1;
            match read_manifest(&self.store, version).await? {
                Found::Intact(stored) => kept.extend(self.keys_of(&stored)),
                Found::Corrupt => {}
                Found::Missing => match listed.iter().rfind(|listed| **listed < version) {
                    Some(below) => version = below + 1,
                    None => return Ok(kept),
                },
            }
        }
    }

    /// Deletes what is not kept and not in the hands of another writer; returns how much.
    async fn delete_others(
        &self,
        listing: &mut Listing<'_>,
        kept: &BTreeSet<Path>,
        newest: &StoredManifest,
        &Retention { now_ms, grace_ms, .. }: &Retention,
    ) -> Result<u64, LanceError> {
        let (bucket, name) = (&self.store.bucket, &self.store.name);
        let committed =
            listing.find(&name.manifest(newest.version())).await?.map(|it| it.last_modified);
        let older = listing.versions().into_iter().filter(|version| *version < newest.version());
        let mut manifests: Vec<Path> = older.map(|version| name.manifest(version)).collect();
        manifests.retain(|key| !kept.contains(key));
        let is_garbage = |object: &&ObjectMeta| {
            let key = &object.location;
            let is_superseded = committed.is_some_and(|it| object.last_modified <= it);
            let age_ms = if is_superseded { grace_ms } else { grace_ms.max(ABANDONED_AFTER_MS) };
            let is_ours = name.object(key).is_some() && name.version_of(key).is_none();
            is_ours && !kept.contains(key) && is_older(object, age_ms, now_ms)
        };
        let objects: Vec<Path> =
            listing.objects.values().filter(is_garbage).map(|it| it.location.clone()).collect();
        // Oldest first and before their objects, so that every version that is left is complete.
        for keys in manifests.chunks(1).chain(objects.chunks(DELETES_IN_FLIGHT)) {
            try_join_all(keys.iter().map(|key| bucket.delete(key))).await?;
            for key in keys {
                listing.objects.remove(key);
            }
        }
        Ok((manifests.len() + objects.len()) as u64)
    }
}
