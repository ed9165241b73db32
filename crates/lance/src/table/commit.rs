//! Commits: deletion files first, then one put-if-absent of the next version's manifest.
//!
//! Invariants: everything that a manifest names is durable before the manifest is written. The log
//! index never falls. A fragment id belongs to one twin, so index segments stay valid while their
//! twins do. Lance's own commit path is not used, because it rebases onto a concurrent version.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_materialize::lance::backend::{LanceError, TableContent, TableFile};
use lance_core::datatypes::Schema;
use lance_table::format::{Fragment, IndexMetadata};
use lance_table::io::deletion::write_deletion_file;
use object_store::path::Path;
use roaring::RoaringBitmap;
use uuid::Uuid;

use super::manifest::{Draft, Needed, StoredManifest, deletion_key, index_files, new_fragment};
use super::{Head, Snapshot, Table, Versions};
use crate::error::{catch_panic, invalid, library};
use crate::index::name;
use crate::store;
use crate::twin::{name_of, recipe};

fn corrupt(key: &Path) -> LanceError {
    LanceError::Corrupt { key: key.to_string() }
}

impl Table {
    pub(super) async fn commit_content(
        &self,
        content: TableContent,
    ) -> Result<Arc<Snapshot>, LanceError> {
        check_content(&content)?;
        let schema = recipe::table_schema(&content.schema).map_err(library)?;
        let schema = Schema::try_from(&schema).map_err(library)?;
        let mut versions = self.versions.lock().await;
        let mut head = self.head(&mut versions).await?;
        let base = head.snapshot.clone();
        // A manifest that is corrupt now may have been read before.
        let lost = versions.highest.filter(|(version, _)| head.corrupt.contains(version));
        let floor = base.as_ref().map(|it| it.stored.log_index).max(lost.map(|(_, index)| index));
        if let Some(newest) = floor.filter(|newest| content.log_index < *newest) {
            return Err(LanceError::StaleIndex { index: content.log_index, newest });
        }
        for TableFile { twin, .. } in &content.files {
            let key = self.store.name.twin(name_of(twin));
            let needed = Needed { key, bytes: Some(twin.bytes), file: Some(twin.file) };
            head.listing.check(&needed).await?;
            if self.store.is_corrupt(&needed.key) {
                return Err(corrupt(&needed.key));
            }
        }
        let fragments = self.fragments(&head, &content.files, &schema).await?;
        let live: RoaringBitmap =
            fragments.iter().filter_map(|it| u32::try_from(it.id).ok()).collect();
        let mut indices = base.as_deref().map_or_else(Vec::new, intact_indices);
        indices.retain(|it| it.fragment_bitmap.as_ref().is_some_and(|ids| !ids.is_disjoint(&live)));
        let draft = Draft {
            log_index: content.log_index,
            schema_version: content.schema_version,
            schema,
            fragments,
            efforts: base.iter().flat_map(|it| it.stored.efforts.clone()).collect(),
            max_fragment_id: base.and_then(|it| it.stored.manifest.max_fragment_id),
            indices,
            timestamp_ms: content.timestamp_ms,
        };
        self.publish(&mut versions, head, draft).await
    }

    /// Adds index segments that were built on `built_on`, and removes others, in one version. A
    /// segment is skipped if one of its twins has left the table.
    ///
    /// # Errors
    /// The bucket failed, a segment is corrupt, or another writer committed first.
    pub async fn commit_indexes(
        &self,
        built_on: &Snapshot,
        add: Vec<IndexMetadata>,
        remove: &[Uuid],
        timestamp_ms: u64,
    ) -> Result<Arc<Snapshot>, LanceError> {
        self.commit_segments(built_on, add, remove, None, timestamp_ms).await
    }

    /// As [`Self::commit_indexes`], and records the search effort of a segment.
    pub(crate) async fn commit_segments(
        &self,
        built_on: &Snapshot,
        add: Vec<IndexMetadata>,
        remove: &[Uuid],
        effort: Option<(Uuid, u32)>,
        timestamp_ms: u64,
    ) -> Result<Arc<Snapshot>, LanceError> {
        catch_panic(async {
            for segment in &add {
                self.verify_segment(segment).await?;
            }
            let mut versions = self.versions.lock().await;
            let head = self.head(&mut versions).await?;
            let Some(base) = head.snapshot.clone().filter(|_| head.corrupt.is_empty()) else {
                return Err(corrupt(&self.store.name.manifest(head.version().max(1))));
            };
            let mut indices = intact_indices(&base);
            indices.retain(|segment| !remove.contains(&segment.uuid));
            for segment in add {
                let is_new = indices.iter().all(|known| known.uuid != segment.uuid);
                if is_new && has_same_twins(&segment, built_on, &base) {
                    indices.push(segment);
                }
            }
            // Other readers use the first index of a column, which must not be that of small files.
            indices.sort_by_key(|segment| name::split(&segment.name).1);
            let StoredManifest { manifest, log_index, schema_version, .. } = &base.stored;
            let draft = Draft {
                log_index: *log_index,
                schema_version: *schema_version,
                schema: manifest.schema.clone(),
                fragments: manifest.fragments.to_vec(),
                max_fragment_id: manifest.max_fragment_id,
                efforts: base.stored.efforts.clone().into_iter().chain(effort).collect(),
                indices,
                timestamp_ms,
            };
            self.publish(&mut versions, head, draft).await
        })
        .await
    }

    async fn verify_segment(&self, segment: &IndexMetadata) -> Result<(), LanceError> {
        let files = index_files(&self.store.name, segment);
        if files.is_empty() {
            return Err(invalid(format!("a segment of index {} lists no files", segment.name)));
        }
        for Needed { key, .. } in files {
            if !self.store.verify(&key).await? {
                return Err(corrupt(&key));
            }
        }
        Ok(())
    }

    /// Returns the fragments of the next version, and writes the deletion files that they lack.
    async fn fragments(
        &self,
        head: &Head<'_>,
        files: &[TableFile],
        schema: &Schema,
    ) -> Result<Vec<Fragment>, LanceError> {
        let base = head.snapshot.as_deref();
        let highest_id = base.and_then(|base| base.stored.manifest.max_fragment_id());
        let mut next_id = highest_id.map_or(0, |id| id + 1);
        let mut fragments = Vec::with_capacity(files.len());
        for TableFile { twin, hidden } in files {
            let kept = base.and_then(|base| {
                let shown = base.describe().files.get(&twin.file).filter(|it| it.twin == *twin)?;
                let fragment = base.fragment(twin.file)?;
                let is_intact = deletion_key(&self.store.name, fragment).is_none_or(|key| {
                    !self.store.is_corrupt(&key) && !base.unreadable.contains(&key)
                });
                Some((fragment.clone(), is_intact && shown.hidden == *hidden))
            });
            let (mut fragment, is_current) = kept.unwrap_or_else(|| {
                next_id += 1;
                (new_fragment(next_id - 1, twin, schema), false)
            });
            if !is_current {
                self.hide(&mut fragment, hidden, head.version()).await?;
            }
            fragments.push(fragment);
        }
        fragments.sort_unstable_by_key(|fragment| fragment.id);
        Ok(fragments)
    }

    /// Gives a fragment a new deletion file, and reads it back: other readers do not verify it.
    async fn hide(
        &self,
        fragment: &mut Fragment,
        hidden: &RoaringBitmap,
        read_version: u64,
    ) -> Result<(), LanceError> {
        let (directory, objects) =
            (store::lance_path(&self.store.name.directory()), store::for_lance(&self.store));
        let hidden = hidden.clone().into();
        let written = write_deletion_file(&directory, fragment.id, read_version, &hidden, &objects);
        fragment.deletion_file = written.await.map_err(library)?;
        match deletion_key(&self.store.name, fragment) {
            Some(key) if !self.store.verify(&key).await? => Err(corrupt(&key)),
            Some(_) | None => Ok(()),
        }
    }

    /// Writes `draft` as the version after `head`, unless the newest one already equals it.
    async fn publish(
        &self,
        versions: &mut Versions,
        head: Head<'_>,
        mut draft: Draft,
    ) -> Result<Arc<Snapshot>, LanceError> {
        let version = head.version() + 1;
        draft.efforts.retain(|id, _| draft.indices.iter().any(|segment| segment.uuid == *id));
        let current =
            head.snapshot.filter(|it| head.corrupt.is_empty() && shows(&it.stored, &draft));
        if let Some(current) = current {
            return Ok(current);
        }
        let (bucket, key) = (&self.store.bucket, self.store.name.manifest(version));
        let object = draft.encode(version, &key).await.map_err(library)?;
        let stored = StoredManifest::decode(version, &key, object.clone()).await?;
        let stored = stored.ok_or_else(|| invalid(format!("cannot decode version {version}")))?;
        match bucket.put_new(&key, object).await {
            Ok(_) => {}
            Err(alluvium_storage::Error::Conflict { .. }) => {
                return Err(LanceError::Conflict { version });
            }
            Err(error) => return Err(error.into()),
        }
        let snapshot = self.load(versions, stored).await?;
        // Lance cannot list the versions of a table that has a corrupt manifest.
        for superseded in head.corrupt {
            bucket.delete(&self.store.name.manifest(superseded)).await?;
        }
        Ok(snapshot)
    }
}

fn intact_indices(snapshot: &Snapshot) -> Vec<IndexMetadata> {
    snapshot.indices().iter().filter(|segment| snapshot.is_intact(segment)).cloned().collect()
}

fn shows(stored: &StoredManifest, draft: &Draft) -> bool {
    (stored.log_index, stored.schema_version) == (draft.log_index, draft.schema_version)
        && *stored.manifest.fragments == draft.fragments
        && stored.indices == draft.indices
        && stored.efforts == draft.efforts
}

fn has_same_twins(segment: &IndexMetadata, built_on: &Snapshot, newest: &Snapshot) -> bool {
    let is_same = |fragment: u32| {
        let twin = |it: &Snapshot| Some(it.describe().files.get(&it.file_of(fragment)?)?.twin);
        twin(built_on).is_some_and(|built| twin(newest) == Some(built))
    };
    segment.fragment_bitmap.as_ref().is_some_and(|ids| !ids.is_empty() && ids.iter().all(is_same))
}

fn check_content(content: &TableContent) -> Result<(), LanceError> {
    let mut seen = BTreeSet::new();
    for TableFile { twin, hidden } in &content.files {
        let fault = if !seen.insert(twin.file) {
            "is listed twice"
        } else if twin.schema_version != content.schema_version {
            "has another schema version than the table"
        } else if hidden.max().is_some_and(|last| twin.rows <= u64::from(last)) {
            "has a hidden position past its end"
        } else {
            continue;
        };
        return Err(invalid(format!("the twin of data file {} {fault}", twin.file)));
    }
    Ok(())
}
