//! What a bucket holds for other programs: the only objects that are replaced, and listed beside the copies of `rescue`.
//!
//! Must not: touch what the log decides; an [`OutsideKey`] names nothing of that. Invariant: no query reads what is put
//! here.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt};

use super::Bucket;
use crate::error::{Operation, Result};
use crate::layout::outside::OutsideKey;
use crate::layout::{blob_of, blobs, location_of, locations, piece_of};

impl Bucket {
    /// Puts an object for other programs, over an earlier one if there is one: readers see the one or the other, whole.
    ///
    /// # Errors
    /// `Store` when the store failed; the same call again is safe.
    pub async fn put_outside(&self, key: &OutsideKey, bytes: Bytes) -> Result<()> {
        let len_bytes = bytes.len() as u64;
        let put = self.store.put(key.path(), bytes.into());
        let put = self.in_time(key.path(), len_bytes, put).await?;
        put.map(drop).map_err(|source| self.failed(Operation::Put, key.path(), source))
    }

    /// Returns the keys below a directory of what other programs read; a store that is late may leave some out, or name some that
    /// are gone.
    ///
    /// # Errors
    /// `Store` when the store failed.
    pub async fn list_outside(&self, directory: &Path) -> Result<Vec<Path>> {
        Ok(self.list_objects(directory).await?.into_iter().map(|meta| meta.location).collect())
    }

    /// As [`Bucket::list_outside`], with the size and timestamp of each object.
    ///
    /// # Errors
    /// `Store` when the store failed.
    pub async fn list_objects(&self, directory: &Path) -> Result<Vec<ObjectMeta>> {
        let listed = self.store.list(Some(directory)).try_collect().await;
        listed.map_err(|source| self.failed(Operation::List, directory, source))
    }

    /// Deletes everything below a directory, also what other programs put there under names that are none of ours.
    ///
    /// # Errors
    /// `Store` when the store failed; the same call again goes on.
    pub async fn clear(&self, directory: &Path) -> Result<()> {
        for key in self.list_outside(directory).await? {
            self.delete_listed(&key).await?;
        }
        Ok(())
    }

    /// As [`Bucket::delete`] for a key from a listing, which another program may have chosen.
    ///
    /// # Errors
    /// `Store` when the store failed; the same call again is safe.
    pub async fn delete_listed(&self, key: &Path) -> Result<()> {
        match self.store.delete(key).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(source) => Err(self.failed(Operation::Delete, key, source)),
        }
    }

    /// Copies a listed object within the store, over an earlier one if there is one.
    ///
    /// # Errors
    /// `Store` when the store failed or the object is gone; the same call again is safe.
    pub async fn copy_outside(&self, from: &ObjectMeta, to: &OutsideKey) -> Result<()> {
        let copy = self.store.copy(&from.location, to.path());
        let copied = self.in_time(to.path(), from.size, copy).await?;
        copied.map_err(|source| self.failed(Operation::Put, to.path(), source))
    }

    /// Returns the objects that users keep, or kept, by id: when the newest part of each was put, in milliseconds since 1970 by the
    /// store's clock, and the keys of all of them; as late as [`Bucket::list_outside`].
    ///
    /// # Errors
    /// `Store` when the store failed.
    pub async fn list_blobs(&self) -> Result<BTreeMap<u128, (u64, Vec<Path>)>> {
        let id_of = |key: &Path| blob_of(key).or_else(|| piece_of(key).map(|(id, _)| id));
        self.list_newest(&blobs(), id_of).await
    }

    /// Returns the locations within the bucket that have objects, each as [`Bucket::list_blobs`] does.
    ///
    /// # Errors
    /// `Store` when the store failed.
    pub async fn list_locations(&self) -> Result<BTreeMap<String, (u64, Vec<Path>)>> {
        self.list_newest(&locations(), location_of).await
    }

    async fn list_newest<T: Ord>(
        &self,
        directory: &Path,
        group_of: impl Fn(&Path) -> Option<T>,
    ) -> Result<BTreeMap<T, (u64, Vec<Path>)>> {
        let mut found = BTreeMap::new();
        let mut listed = self.store.list(Some(directory));
        let failed = |source| self.failed(Operation::List, directory, source);
        while let Some(meta) = listed.try_next().await.map_err(failed)? {
            let Some(group) = group_of(&meta.location) else { continue };
            let (newest_ms, keys): &mut (u64, Vec<Path>) = found.entry(group).or_default();
            let put_ms = u64::try_from(meta.last_modified.timestamp_millis()).unwrap_or(0);
            *newest_ms = put_ms.max(*newest_ms);
            keys.push(meta.location);
        }
        Ok(found)
    }
}
