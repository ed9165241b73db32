//! Renames of a Lance table, whose directory has the table's name.
//!
//! Stores cannot rename a directory. The objects are copied, the newest manifest last, and the old
//! directory is deleted afterwards. Each step follows from a listing, so any node can continue.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use alluvium_storage::Bucket;
use alluvium_storage::layout::lance::LanceTableName;
use object_store::ObjectMeta;
use object_store::path::Path;

use crate::Error;

/// A listing of a table's Lance directories: that of its name, and those of its former names.
#[derive(Debug)]
pub struct LanceDirectories {
    bucket: Bucket,
    name: LanceTableName,
    /// The size of each object under the table's name.
    present: BTreeMap<Path, u64>,
    former: Vec<ObjectMeta>,
}

fn version_of(key: &Path) -> Option<u64> {
    LanceTableName::of(key)?.version_of(key)
}

fn is_own(key: &Path) -> bool {
    LanceTableName::of(key).is_some_and(|table| table.is_own(key))
}

/// Keeps the objects of the tables that a node wrote. LanceDB connects to the same directory, so a
/// user may have created others there. A table without rows has only manifests.
fn of_own_tables(objects: Vec<ObjectMeta>) -> Vec<ObjectMeta> {
    let mut tables: BTreeMap<LanceTableName, Vec<ObjectMeta>> = BTreeMap::new();
    for object in objects {
        if let Some(table) = LanceTableName::of(&object.location) {
            tables.entry(table).or_default().push(object);
        }
    }
    let is_ours = |objects: &Vec<ObjectMeta>| {
        objects.iter().any(|it| is_own(&it.location))
            || objects.iter().all(|it| version_of(&it.location).is_some())
    };
    tables.into_values().filter(is_ours).flatten().collect()
}

impl LanceDirectories {
    /// Lists the directories of the table that has `name` now.
    ///
    /// # Errors
    /// The bucket failed.
    pub async fn list(bucket: Bucket, name: LanceTableName) -> Result<Self, Error> {
        let (listed, directory) = (bucket.list_objects(&name.database()).await?, name.directory());
        let (present, former): (Vec<_>, _) =
            listed.into_iter().partition(|object| object.location.prefix_matches(&directory));
        let present = present.into_iter().map(|object| (object.location, object.size)).collect();
        Ok(Self { bucket, name, present, former: of_own_tables(former) })
    }

    /// Returns whether there are objects under a former name.
    #[must_use]
    pub fn has_former(&self) -> bool {
        !self.former.is_empty()
    }

    /// Copies the table that was last written under a former name, with its indexes, unless there
    /// is a version under the present name or the copy would exceed `free_bytes`. Returns `false`
    /// if it stopped because of `should_yield`; a call on a new listing continues.
    ///
    /// # Errors
    /// The bucket failed.
    pub async fn adopt(
        &self,
        free_bytes: u64,
        should_yield: &(dyn Fn() -> bool + Sync),
    ) -> Result<bool, Error> {
        let Some((source, version)) = self.newest_former() else { return Ok(true) };
        let (from, to, mut copies) = (source.directory(), self.name.directory(), Vec::new());
        for object in self.former.iter().filter(|it| version_of(&it.location).is_none()) {
            let Some(within) = object.location.prefix_match(&from) else { continue };
            let key = within.fold(to.clone(), Path::join);
            if self.present.get(&key) != Some(&object.size) {
                copies.extend(self.name.object(&key).map(|key| (object, key)));
            }
        }
        if free_bytes < copies.iter().map(|(object, _)| object.size).sum() {
            return Ok(true);
        }
        for (nth, (object, key)) in copies.into_iter().enumerate() {
            if 0 < nth && should_yield() {
                return Ok(false);
            }
            self.bucket.copy_outside(object, &key).await?;
        }
        if let Some(manifest) = self.bucket.get(&source.manifest(version)).await? {
            self.bucket.put_new(&self.name.manifest(version), manifest).await?;
        }
        Ok(true)
    }

    /// Returns the table and the version to adopt.
    fn newest_former(&self) -> Option<(LanceTableName, u64)> {
        if self.present.keys().any(|key| self.name.version_of(key).is_some()) {
            return None;
        }
        let versions = self.former.iter().filter_map(|it| Some((it, version_of(&it.location)?)));
        let (manifest, version) =
            versions.max_by_key(|(it, version)| (it.last_modified, *version))?;
        Some((LanceTableName::of(&manifest.location)?, version))
    }

    /// Deletes the objects under former names.
    ///
    /// # Errors
    /// The bucket failed; a call on a new listing continues.
    pub async fn delete_former(mut self) -> Result<(), Error> {
        // Manifests first, from the oldest on, so that what an interruption leaves is intact. What
        // shows the table to be ours goes last.
        self.former.sort_by_cached_key(|it| {
            (is_own(&it.location), Reverse(version_of(&it.location).map(Reverse)))
        });
        for object in &self.former {
            self.bucket.delete_listed(&object.location).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_of_another_program_is_not_one_under_a_former_name() {
        let table = |name| LanceTableName::new(Default::default(), 7, name);
        let (old, empty, foreign) = (table("old"), table("empty"), table("mine"));
        let ours = [empty.manifest(1), old.manifest(1), old.digest(&old.manifest(1))];
        let others = [foreign.manifest(1), foreign.directory().join("data").join("a.lance")];
        let listed = ours.iter().chain(&others).map(|location| ObjectMeta {
            location: location.clone(),
            last_modified: Default::default(),
            size: 1,
            e_tag: None,
            version: None,
        });
        let kept = of_own_tables(listed.collect()).into_iter().map(|object| object.location);
        assert_eq!(Vec::from_iter(kept), ours);
    }
}
