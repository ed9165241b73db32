//! A listing of a table's directory. It may be stale, so an absence is confirmed before it counts.

use std::collections::BTreeMap;

use alluvium_materialize::lance::backend::LanceError;
use alluvium_storage::{Error, Result};
use object_store::ObjectMeta;
use object_store::path::Path;

use super::manifest::{Needed, StoredManifest};
use crate::store::TableStore;

pub(super) struct Listing<'a> {
    store: &'a TableStore,
    pub(super) objects: BTreeMap<Path, ObjectMeta>,
}

/// What is stored under the key of a manifest.
pub(super) enum Found {
    Intact(Box<StoredManifest>),
    Corrupt,
    Missing,
}

impl<'a> Listing<'a> {
    /// Lists a table, and probes for versions above the listed ones and above `known_version`.
    pub(super) async fn read(store: &'a TableStore, known_version: u64) -> Result<Self> {
        let listed = store.bucket.list_objects(&store.name.directory()).await?;
        let objects = listed.into_iter().map(|meta| (meta.location.clone(), meta)).collect();
        let mut listing = Self { store, objects };
        if 0 < known_version {
            listing.find(&store.name.manifest(known_version)).await?;
        }
        let mut next = listing.versions().last().map_or(1, |newest| newest + 1);
        while listing.find(&store.name.manifest(next)).await?.is_some() {
            next += 1;
        }
        Ok(listing)
    }

    /// Returns the versions that have a manifest, ascending.
    pub(super) fn versions(&self) -> Vec<u64> {
        self.objects.keys().rev().filter_map(|key| self.store.name.version_of(key)).collect()
    }

    /// Looks an object up, and asks the store if it was not listed.
    pub(super) async fn find(&mut self, key: &Path) -> Result<Option<&ObjectMeta>> {
        if !self.objects.contains_key(key)
            && let Some(meta) = self.store.bucket.head(key).await?
        {
            self.objects.insert(key.clone(), meta);
        }
        Ok(self.objects.get(key))
    }

    /// Marks an object as corrupt if it has another size, or if it or its digest is missing.
    pub(super) async fn check(&mut self, needed: &Needed) -> Result<()> {
        let size = self.find(&needed.key).await?.map(|meta| meta.size);
        let has_size = size.is_some_and(|size| needed.bytes.is_none_or(|bytes| bytes == size));
        let digest = self.store.name.digest(&needed.key);
        if !has_size || self.find(&digest).await?.is_none() {
            self.store.mark_corrupt(&needed.key);
        }
        Ok(())
    }
}

pub(super) async fn read_manifest(store: &TableStore, version: u64) -> Result<Found, LanceError> {
    let key = store.name.manifest(version);
    match store.read_with_header(&key).await {
        Ok(object) => {
            let decoded = StoredManifest::decode(version, &key, object).await?;
            Ok(decoded.map_or(Found::Corrupt, |manifest| Found::Intact(Box::new(manifest))))
        }
        Err(Error::Missing { .. }) => Ok(Found::Missing),
        Err(error) if error.is_corruption() => Ok(Found::Corrupt),
        Err(error) => Err(error.into()),
    }
}
