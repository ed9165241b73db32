//! One version of a table, opened for reading.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_materialize::lance::backend::{LanceError, TableFile, TableVersion};
use alluvium_storage::BucketKind;
use alluvium_types::FileId;
use async_trait::async_trait;
use lance::Dataset;
use lance::dataset::builder::DatasetBuilder;
use lance::session::Session;
use lance_io::object_store::ObjectStore;
use lance_io::scheduler::{ScanScheduler, SchedulerConfig};
use lance_object_store::path::Path as LancePath;
use lance_table::format::{Fragment, IndexMetadata, Manifest, Transaction};
use lance_table::io::commit::{
    CommitError, CommitHandler, ManifestLocation, ManifestNamingScheme, ManifestWriter,
};
use lance_table::io::deletion::read_deletion_file;
use object_store::path::Path;
use roaring::RoaringBitmap;
use tokio::sync::OnceCell;

use super::manifest::{StoredManifest, deletion_key, index_files};
use crate::error::{catch_panic, library};
use crate::index::pool::Pools;
use crate::store::{self, TableStore, lance_path};

/// While a snapshot lives, this node's garbage collection keeps its version.
#[derive(Debug)]
pub struct Snapshot {
    pub(super) stored: StoredManifest,
    /// The deletion files that could not be read.
    pub(super) unreadable: Vec<Path>,
    version: Arc<TableVersion>,
    /// The position of each data file's fragment in the manifest.
    positions: BTreeMap<FileId, usize>,
    files: BTreeMap<u64, FileId>,
    source: Source,
    dataset: OnceCell<Dataset>,
    all_rows: OnceCell<Arc<Dataset>>,
    pub(crate) pools: Pools,
}

/// What a snapshot reads through.
#[derive(Debug, Clone)]
pub(super) struct Source {
    pub(super) store: Arc<TableStore>,
    pub(super) session: Arc<Session>,
    /// The prefix of its keys in the session's caches.
    pub(super) namespace: String,
}

impl Snapshot {
    /// Reads the deletion files of a version, unless `previous` has them.
    pub(super) async fn load(
        stored: StoredManifest,
        source: Source,
        previous: Option<&Self>,
    ) -> Result<Self, LanceError> {
        let (mut twins, mut unreadable) = (BTreeMap::new(), Vec::new());
        let (mut positions, mut files) = (BTreeMap::new(), BTreeMap::new());
        for (position, (twin, fragment)) in stored.fragments().enumerate() {
            let hidden = match previous.and_then(|it| it.known_hidden(twin.file, fragment)) {
                Some(hidden) => Some(hidden.clone()),
                None => read_hidden(&source.store, fragment).await?,
            };
            if hidden.is_none() {
                unreadable.extend(deletion_key(&source.store.name, fragment));
            }
            twins.insert(twin.file, TableFile { twin: *twin, hidden: hidden.unwrap_or_default() });
            positions.insert(twin.file, position);
            files.insert(fragment.id, twin.file);
        }
        let version = Arc::new(TableVersion {
            version: stored.version(),
            log_index: stored.log_index,
            schema_version: stored.schema_version,
            files: twins,
        });
        let (dataset, all_rows, pools) = Default::default();
        Ok(Self { stored, unreadable, version, positions, files, source, dataset, all_rows, pools })
    }

    fn known_hidden(&self, file: FileId, fragment: &Fragment) -> Option<&RoaringBitmap> {
        let is_known = self.unreadable.is_empty() && self.fragment(file)? == fragment;
        self.version.files.get(&file).filter(|_| is_known).map(|file| &file.hidden)
    }

    /// Returns the version with all its twins, corrupt ones too.
    pub(crate) fn describe(&self) -> &Arc<TableVersion> {
        &self.version
    }

    pub(crate) fn fragment(&self, file: FileId) -> Option<&Fragment> {
        self.stored.manifest.fragments.get(*self.positions.get(&file)?)
    }

    /// Returns the upper half of the row addresses of a data file.
    #[must_use]
    pub fn fragment_of(&self, file: FileId) -> Option<u32> {
        u32::try_from(self.fragment(file)?.id).ok()
    }

    /// Returns the data file of a fragment.
    #[must_use]
    pub fn file_of(&self, fragment: u32) -> Option<FileId> {
        self.files.get(&u64::from(fragment)).copied()
    }

    pub(crate) fn indices(&self) -> &[IndexMetadata] {
        &self.stored.indices
    }

    pub(crate) fn effort_of(&self, segment: &IndexMetadata) -> Option<u32> {
        self.stored.efforts.get(&segment.uuid).copied()
    }

    /// Returns whether no read has found a file of a segment to be missing or corrupt.
    pub(crate) fn is_intact(&self, segment: &IndexMetadata) -> bool {
        let store = &self.source.store;
        index_files(&store.name, segment).iter().all(|file| !store.is_corrupt(&file.key))
    }

    /// Returns a scheduler that reads one range after another on its caller's task, if the table
    /// is on a local disk.
    pub(crate) fn serial_scheduler(&self) -> Option<Arc<ScanScheduler>> {
        let store = &self.source.store;
        (store.bucket.kind() == BucketKind::PerNode).then(|| {
            // No limit on the buffered bytes, which are those of a few rows.
            ScanScheduler::new(
                store::for_lance(store),
                SchedulerConfig::new(0).with_lite_scheduler(),
            )
        })
    }

    /// Returns the version as a Lance dataset, which refuses commits.
    ///
    /// # Errors
    /// The bucket failed, or the manifest is corrupt.
    pub async fn dataset(&self) -> Result<&Dataset, LanceError> {
        self.dataset
            .get_or_try_init(|| catch_panic(self.open_dataset(self.stored.manifest.clone())))
            .await
    }

    /// Returns the version without its deletion files. Indexes are built on this and read through it.
    pub(crate) async fn all_rows(&self) -> Result<&Arc<Dataset>, LanceError> {
        let open = || async { self.all_rows_of(|_| true).await.map(Arc::new) };
        self.all_rows.get_or_try_init(open).await
    }

    /// As [`Snapshot::all_rows`], with only some fragments.
    pub(crate) async fn all_rows_of(
        &self,
        is_kept: impl Fn(&Fragment) -> bool,
    ) -> Result<Dataset, LanceError> {
        let kept = self.stored.manifest.fragments.iter().filter(|it| is_kept(it));
        let kept = kept.map(|it| Fragment { deletion_file: None, ..it.clone() }).collect();
        let manifest = &self.stored.manifest;
        let mut part =
            Manifest::new_from_previous(manifest, manifest.schema.clone(), Arc::new(kept));
        (part.version, part.index_section) = (manifest.version, manifest.index_section);
        Box::pin(self.open_dataset(part)).await
    }

    async fn open_dataset(&self, manifest: Manifest) -> Result<Dataset, LanceError> {
        let Source { store, session, namespace } = self.source.clone();
        let opened = DatasetBuilder::load_by_uri(
            session,
            Some(manifest),
            None,
            namespace,
            Some(self.stored.version()),
            store::for_lance(&store),
            lance_path(&store.name.directory()),
            Arc::new(ReadOnly(self.stored.location.clone())),
            None,
            None,
        );
        opened.await.map_err(library)
    }
}

/// Returns the hidden positions of a fragment; `None` if its deletion file is missing or corrupt.
pub(super) async fn read_hidden(
    store: &Arc<TableStore>,
    fragment: &Fragment,
) -> Result<Option<RoaringBitmap>, LanceError> {
    let Some((file, key)) =
        fragment.deletion_file.as_ref().zip(deletion_key(&store.name, fragment))
    else {
        return Ok(Some(RoaringBitmap::new()));
    };
    let (directory, objects) = (lance_path(&store.name.directory()), store::for_lance(store));
    match read_deletion_file(fragment.id, file, &directory, &objects).await {
        Ok(hidden) => Ok(Some(RoaringBitmap::from(&hidden))),
        Err(_) if store.is_corrupt(&key) => Ok(None),
        Err(error) => Err(library(error)),
    }
}

/// Holds a dataset at one version. Lance's default handler would overwrite manifests.
#[derive(Debug)]
struct ReadOnly(ManifestLocation);

#[async_trait]
impl CommitHandler for ReadOnly {
    async fn resolve_latest_location(
        &self,
        _base: &LancePath,
        _store: &ObjectStore,
    ) -> lance::Result<ManifestLocation> {
        Ok(self.0.clone())
    }

    async fn resolve_version_location(
        &self,
        _base: &LancePath,
        version: u64,
        _store: &dyn lance_object_store::ObjectStore,
    ) -> lance::Result<ManifestLocation> {
        match version == self.0.version {
            true => Ok(self.0.clone()),
            false => Err(lance::Error::not_supported("a snapshot has only one version")),
        }
    }

    async fn commit(
        &self,
        _manifest: &mut Manifest,
        _indices: Option<Vec<IndexMetadata>>,
        _base: &LancePath,
        _store: &ObjectStore,
        _writer: ManifestWriter,
        _naming_scheme: ManifestNamingScheme,
        _transaction: Option<Transaction>,
    ) -> Result<ManifestLocation, CommitError> {
        Err(CommitError::OtherError(lance::Error::not_supported("a snapshot is read-only")))
    }
}
