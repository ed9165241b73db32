//! A handle to one Lance table: finds its newest version and what is wrong with it.
//!
//! The bucket decides what the table is. The handle remembers only what saves reads, and the
//! corruption that reads have found.

use std::sync::{Arc, Mutex, Weak};

use alluvium_materialize::lance::backend::{
    Collected, CorruptObject, LanceError, LanceTable, Retention, TableContent, TableState,
    TableVersion, Twin, TwinReader, TwinWriter,
};
use alluvium_materialize::lance::index::IndexFiles;
use alluvium_stdx::boxed_impl;
use alluvium_storage::Bucket;
use alluvium_storage::layout::lance::LanceTableName;
use alluvium_types::{FileId, LogIndex, SchemaVersion};
use arrow::datatypes::SchemaRef;
use object_store::path::Path;

use crate::backend::Lance;
use crate::error::catch_panic;
use crate::store::{TableStore, lock};
use crate::twin;

mod commit;
mod garbage_collector;
mod listing;
mod manifest;
mod snapshot;

use listing::{Found, Listing, read_manifest};
use manifest::StoredManifest;
pub use snapshot::Snapshot;
use snapshot::Source;

/// One Lance table in one bucket.
#[derive(Debug)]
pub struct Table {
    lance: Lance,
    pub(crate) store: Arc<TableStore>,
    /// Held from listing the versions until the result has been acted on.
    versions: tokio::sync::Mutex<Versions>,
    /// Written only under `versions`. Searches read it without waiting for a commit.
    newest: Mutex<Option<Arc<Snapshot>>>,
}

#[derive(Debug)]
struct Versions {
    /// The prefix of the table's cache keys. Lance caches by version number, so the prefix changes
    /// whenever a number may have been used again.
    namespace: String,
    opened: Vec<Weak<Snapshot>>,
    /// The newest version that was loaded, and its log index.
    highest: Option<(u64, LogIndex)>,
}

/// The newest versions of a table.
struct Head<'a> {
    listing: Listing<'a>,
    /// The newest version with an intact manifest.
    snapshot: Option<Arc<Snapshot>>,
    /// The versions above it, descending.
    corrupt: Vec<u64>,
}

impl Head<'_> {
    /// Returns the highest version number in use, or zero.
    fn version(&self) -> u64 {
        let intact = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.stored.version());
        self.corrupt.first().copied().unwrap_or(intact)
    }
}

impl Table {
    pub(crate) fn new(lance: Lance, bucket: Bucket, name: LanceTableName) -> Self {
        let digests = lance.session().file_metadata_cache().with_key_prefix(&lance.new_namespace());
        let store = Arc::new(TableStore::new(bucket, name, digests));
        let namespace = lance.new_namespace();
        let versions = Versions { namespace, opened: Vec::new(), highest: None };
        Self { lance, store, versions: versions.into(), newest: Mutex::default() }
    }

    /// Finds the newest version with an intact manifest.
    ///
    /// # Errors
    /// The bucket failed.
    pub async fn snapshot(&self) -> Result<Option<Arc<Snapshot>>, LanceError> {
        catch_panic(async { Ok(self.head(&mut *self.versions.lock().await).await?.snapshot) }).await
    }

    /// Returns the newest version that this handle has seen, without I/O.
    pub(crate) fn cached_snapshot(&self) -> Option<Arc<Snapshot>> {
        lock(&self.newest).clone()
    }

    /// Protects the index files that are written from now on, until the result is dropped.
    #[must_use]
    pub fn protect_index_builds(&self) -> impl Send + Sync + use<> {
        self.store.pin()
    }

    /// Finds the newest version, and marks those of its objects that are missing.
    async fn head(&self, versions: &mut Versions) -> Result<Head<'_>, LanceError> {
        let known = versions.highest.map_or(0, |(version, _)| version);
        let mut listing = Listing::read(&self.store, known).await?;
        let (mut intact, mut corrupt) = (None, Vec::new());
        for version in listing.versions().into_iter().rev() {
            match read_manifest(&self.store, version).await? {
                Found::Intact(stored) => {
                    intact = Some(*stored);
                    break;
                }
                Found::Corrupt => corrupt.push(version),
                Found::Missing => {}
            }
        }
        let Some(stored) = intact else {
            self.forget(versions);
            return Ok(Head { listing, snapshot: None, corrupt });
        };
        for needed in stored.needed(&self.store.name) {
            listing.check(&needed).await?;
        }
        let snapshot = Some(self.load(versions, stored).await?);
        Ok(Head { listing, snapshot, corrupt })
    }

    /// Makes a version the newest one of this handle.
    async fn load(
        &self,
        versions: &mut Versions,
        stored: StoredManifest,
    ) -> Result<Arc<Snapshot>, LanceError> {
        let previous = self.cached_snapshot();
        if let Some(previous) = &previous {
            let is_same = previous.stored.header == stored.header;
            if is_same && previous.unreadable.is_empty() {
                return Ok(Arc::clone(previous));
            }
            if !is_same && stored.version() <= previous.stored.version() {
                self.forget(versions);
            }
        }
        let (store, session) = (Arc::clone(&self.store), Arc::clone(self.lance.session()));
        let source = Source { store, session, namespace: versions.namespace.clone() };
        let snapshot = Arc::new(Snapshot::load(stored, source, previous.as_deref()).await?);
        let loaded = (snapshot.stored.version(), snapshot.stored.log_index);
        versions.highest = versions.highest.max(Some(loaded));
        versions.opened.retain(|opened| 0 < opened.strong_count());
        versions.opened.push(Arc::downgrade(&snapshot));
        *lock(&self.newest) = Some(Arc::clone(&snapshot));
        Ok(snapshot)
    }

    /// Drops what is cached by version number, because the table has lost versions.
    fn forget(&self, versions: &mut Versions) {
        versions.namespace = self.lance.new_namespace();
        *lock(&self.newest) = None;
    }

    fn state_of(&self, snapshot: Option<&Snapshot>, corrupt_versions: &[u64]) -> TableState {
        let name = &self.store.name;
        let manifest = |it: &u64| CorruptObject { key: name.manifest(*it).to_string(), file: None };
        let mut corrupt: Vec<_> = corrupt_versions.iter().map(manifest).collect();
        let Some(snapshot) = snapshot else { return TableState { version: None, corrupt } };
        let mut version = Arc::clone(snapshot.describe());
        for needed in snapshot.stored.needed(name) {
            if !self.store.is_corrupt(&needed.key) && !snapshot.unreadable.contains(&needed.key) {
                continue;
            }
            if let Some(twin) = name.twin_of(&needed.key) {
                Arc::make_mut(&mut version).files.remove(&FileId(twin.file));
            }
            corrupt.push(CorruptObject { key: needed.key.to_string(), file: needed.file });
        }
        TableState { version: Some(version), corrupt }
    }

    /// Reads the selected objects of the newest version, and returns the state afterwards.
    async fn check_objects(
        &self,
        is_selected: impl Fn(&Path) -> bool,
    ) -> Result<TableState, LanceError> {
        let head = self.head(&mut *self.versions.lock().await).await?;
        if let Some(snapshot) = &head.snapshot {
            for needed in snapshot.stored.needed(&self.store.name) {
                if is_selected(&needed.key) {
                    self.store.verify(&needed.key).await?;
                }
            }
        }
        Ok(self.state_of(head.snapshot.as_deref(), &head.corrupt))
    }

    async fn delete_all(&self) -> Result<(), LanceError> {
        let mut versions = self.versions.lock().await;
        self.forget(&mut versions);
        let known = versions.highest.take().map_or(0, |(version, _)| version);
        // Oldest first, so that an interruption cannot make an older version the newest.
        for version in Listing::read(&self.store, known).await?.versions() {
            self.store.bucket.delete(&self.store.name.manifest(version)).await?;
        }
        Ok(self.store.bucket.clear(&self.store.name.directory()).await?)
    }
}

boxed_impl!(
    /// A panic in Lance is returned as an error.
    impl LanceTable for Table {
        fn indexes(&self) -> Option<&dyn IndexFiles> {
            Some(self)
        }

        async fn state(&self) -> Result<TableState, LanceError> {
            catch_panic(async {
                let head = self.head(&mut *self.versions.lock().await).await?;
                Ok(self.state_of(head.snapshot.as_deref(), &head.corrupt))
            })
            .await
        }

        async fn check(&self) -> Result<TableState, LanceError> {
            catch_panic(self.check_objects(|_| true)).await
        }

        async fn check_except_twins(&self) -> Result<TableState, LanceError> {
            catch_panic(self.check_objects(|key| self.store.name.twin_of(key).is_none())).await
        }

        async fn create_twin(
            &self,
            file: FileId,
            schema_version: SchemaVersion,
            schema: SchemaRef,
        ) -> Result<Box<dyn TwinWriter>, LanceError> {
            let writer = twin::Writer::create(&self.store, file, schema_version, schema);
            Ok(Box::new(catch_panic(writer).await?) as Box<dyn TwinWriter>)
        }

        async fn read_twin<'a>(
            &self,
            twin: &'a Twin,
            schema: SchemaRef,
        ) -> Result<Box<dyn TwinReader>, LanceError> {
            let reader = catch_panic(twin::Reader::open(&self.store, twin, schema)).await?;
            Ok(Box::new(reader) as Box<dyn TwinReader>)
        }

        async fn commit(&self, content: TableContent) -> Result<Arc<TableVersion>, LanceError> {
            let snapshot = catch_panic(self.commit_content(content)).await?;
            Ok(Arc::clone(snapshot.describe()))
        }

        async fn collect_garbage<'a>(
            &self,
            retention: &'a Retention,
        ) -> Result<Collected, LanceError> {
            catch_panic(self.collect(retention)).await
        }

        async fn delete(&self) -> Result<(), LanceError> {
            catch_panic(self.delete_all()).await
        }
    }
);
