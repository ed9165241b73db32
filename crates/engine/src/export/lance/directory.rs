//! This node's handles to its Lance tables, with their locations and newest log indexes.
//!
//! Queries hold the directory, so it must not keep the data directory locked.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_materialize::lance::backend::LanceTable as Handle;
use alluvium_materialize::lance::index::{IndexedVersion, Tokenizer};
use alluvium_materialize::lance::{LanceBackend, table_name};
use alluvium_metastore::RocksStore;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_state_machine::{MetaStore as _, catalog};
use alluvium_storage::Bucket;
use alluvium_storage::layout::key_in_bucket;
use alluvium_storage::layout::lance::LanceTableName;
use alluvium_types::{DatasetKey, LogIndex, bucket_of};

use crate::api::DEFAULT_BUCKET;
use crate::context::Context;
use crate::error::Error;
use crate::runtime::machine::Machine;
use crate::store::bucket_registry::{BucketRegistry, place_of};

/// The Lance table of a table, as one node knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LanceTable {
    /// The absolute path or the URL that Lance readers open. It is `None` for an in-memory bucket,
    /// and on a node without a Lance backend.
    pub location: Option<String>,
    /// The log index whose rows the newest version has; `None` until there is a version.
    pub index: Option<LogIndex>,
}

/// The open Lance tables.
#[derive(Debug)]
pub(crate) struct LanceDirectory {
    backend: Option<Arc<dyn LanceBackend>>,
    // Held for a map operation only.
    tables: Mutex<BTreeMap<DatasetKey, OpenTable>>,
    local_root: PathBuf,
    buckets: BucketRegistry,
    machine: Arc<dyn Machine>,
    store: Arc<RocksStore>,
}

#[derive(Debug)]
struct OpenTable {
    bucket: String,
    /// The entry that defined the bucket. A new definition has a new client.
    bucket_since: Option<LogIndex>,
    /// After a rename, it stays the former name until the `lance` job has moved the table.
    name: LanceTableName,
    handle: Arc<dyn Handle>,
    index: Option<LogIndex>,
}

impl LanceDirectory {
    pub(crate) fn new(cx: &Context, buckets: &BucketRegistry) -> Self {
        let root = cx.dir.local_bucket();
        Self {
            backend: cx.config.machine.lance(),
            tables: Mutex::default(),
            local_root: std::path::absolute(&root).unwrap_or(root),
            buckets: buckets.clone(),
            machine: Arc::clone(&cx.config.machine),
            store: Arc::clone(&cx.store),
        }
    }

    fn tables(&self) -> MutexGuard<'_, BTreeMap<DatasetKey, OpenTable>> {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn has_backend(&self) -> bool {
        self.backend.is_some()
    }

    /// Returns the tables that have Lance on, each with the entry that turned it on.
    pub(crate) fn enabled(&self) -> Result<Vec<(DatasetRecord, LogIndex)>, Error> {
        let (view, mut found) = (self.store.as_ref(), Vec::new());
        for (key, lance) in catalog::lance_tables(view)? {
            let record = catalog::dataset(view, key, LogIndex::MAX)?;
            found.extend(record.filter(|it| !it.dropped).map(|record| (record, lance.since)));
        }
        Ok(found)
    }

    /// Describes the Lance table of a table, without I/O; `None` if it has Lance off.
    pub(crate) fn describe(&self, key: DatasetKey) -> Result<Option<LanceTable>, Error> {
        let view = self.store.as_ref();
        if catalog::lance(view, key)?.is_none() {
            return Ok(None);
        }
        let dataset = catalog::dataset(view, key, LogIndex::MAX)?;
        let describe = |dataset: DatasetRecord| {
            let tables = self.tables();
            let open = tables.get(&key).filter(|open| open.bucket == dataset.bucket);
            let shown = open.and_then(|open| Some((open.name.clone(), open.index?)));
            drop(tables);
            let (name, index) = shown.unzip();
            let name = name.unwrap_or_else(|| table_name(&dataset));
            let location = self.location(&dataset, &name).filter(|_| self.has_backend());
            LanceTable { location, index }
        };
        Ok(dataset.map(describe))
    }

    fn location(&self, dataset: &DatasetRecord, table: &LanceTableName) -> Option<String> {
        let name = bucket_of(&dataset.bucket);
        let root = if name == DEFAULT_BUCKET {
            self.local_root.to_str()?.to_owned()
        } else if let Some(url) = self.machine.bucket_url(name) {
            url
        } else {
            let (place, _) = place_of(self.store.as_ref(), name).ok()?;
            Some(place).filter(|place| !place.is_memory())?.url
        };
        let key = key_in_bucket(&dataset.bucket, &table.directory());
        Some(format!("{}/{key}", root.trim_end_matches('/')))
    }

    /// Returns the one handle to a table in its current bucket.
    pub(crate) fn handle(&self, dataset: &DatasetRecord) -> Result<Arc<dyn Handle>, Error> {
        let bucket_since = self.bucket_since(dataset);
        let is_current =
            |open: &&OpenTable| open.bucket == dataset.bucket && open.bucket_since == bucket_since;
        if let Some(open) = self.tables().get(&dataset.dataset).filter(is_current) {
            return Ok(Arc::clone(&open.handle));
        }
        let (new, mut tables) = (self.open(dataset)?, self.tables());
        // Another task may have opened it meanwhile.
        if tables.get(&dataset.dataset).filter(is_current).is_none() {
            tables.insert(dataset.dataset, new);
        }
        Ok(Arc::clone(&tables[&dataset.dataset].handle))
    }

    fn bucket_since(&self, dataset: &DatasetRecord) -> Option<LogIndex> {
        place_of(self.store.as_ref(), bucket_of(&dataset.bucket)).ok().map(|(_, since)| since)
    }

    fn open(&self, dataset: &DatasetRecord) -> Result<OpenTable, Error> {
        let Some(backend) = &self.backend else {
            let reason = "this node was opened without a Lance backend".to_owned();
            return Err(Error::LanceBehind { table: dataset.name.to_string(), reason });
        };
        let (bucket_since, name) = (self.bucket_since(dataset), table_name(dataset));
        let handle = backend.table(self.buckets.get(&dataset.bucket)?, name.clone());
        Ok(OpenTable { bucket: dataset.bucket.clone(), bucket_since, name, handle, index: None })
    }

    /// Returns a separate handle for reading any Lance table; `None` without a backend.
    pub(crate) fn reader(&self, bucket: Bucket, name: LanceTableName) -> Option<Arc<dyn Handle>> {
        Some(self.backend.as_ref()?.table(bucket, name))
    }

    /// Returns whether `handle` is still the one handle to a table.
    pub(crate) fn is_open(&self, key: DatasetKey, handle: &Arc<dyn Handle>) -> bool {
        self.tables().get(&key).is_some_and(|open| Arc::ptr_eq(&open.handle, handle))
    }

    /// Returns whether the handle to a table has another name than `dataset`.
    pub(super) fn is_renamed(&self, dataset: &DatasetRecord) -> bool {
        self.tables().get(&dataset.dataset).is_some_and(|open| open.name != table_name(dataset))
    }

    /// Opens a table under the name of `dataset`, if `accepts` the log index that it has there.
    pub(super) async fn reopen(
        &self,
        dataset: &DatasetRecord,
        accepts: impl FnOnce(Option<LogIndex>) -> bool,
    ) -> Result<(), Error> {
        let open = self.open(dataset)?;
        let state = open.handle.state().await.map_err(alluvium_materialize::Error::from)?;
        let index = state.version.map(|version| version.log_index);
        if accepts(index) {
            self.tables().insert(dataset.dataset, OpenTable { index, ..open });
        }
        Ok(())
    }

    pub(super) fn index(&self, dataset: &DatasetRecord) -> Option<LogIndex> {
        self.tables().get(&dataset.dataset).filter(|open| open.bucket == dataset.bucket)?.index
    }

    /// Returns the newest version of a table that is known to show entries of this node's log.
    pub(crate) fn indexed_version(
        &self,
        dataset: &DatasetRecord,
    ) -> Option<Arc<dyn IndexedVersion>> {
        let tables = self.tables();
        let open = tables.get(&dataset.dataset).filter(|open| open.bucket == dataset.bucket)?;
        let handle = open.index.map(|_| Arc::clone(&open.handle))?;
        drop(tables);
        let applied = self.store.raft().applied?.index;
        handle.indexes()?.newest().filter(|newest| newest.version().log_index <= applied)
    }

    pub(crate) fn tokenizer(&self, language: &str) -> Option<Box<dyn Tokenizer>> {
        self.backend.as_ref()?.tokenizer(language).ok()
    }

    pub(super) fn set_index(&self, dataset: &DatasetRecord, index: Option<LogIndex>) {
        let mut tables = self.tables();
        let open = tables.get_mut(&dataset.dataset).filter(|open| open.bucket == dataset.bucket);
        if let Some(open) = open {
            open.index = index;
        }
    }

    /// Reads the log index of a table's newest version from its bucket.
    pub(super) async fn refresh(&self, dataset: &DatasetRecord) -> Result<(), Error> {
        let state = self.handle(dataset)?.state().await;
        let version = state.map_err(alluvium_materialize::Error::from)?.version;
        self.set_index(dataset, version.map(|version| version.log_index));
        Ok(())
    }

    /// Drops the handles of all tables but those that `is_kept` selects by key and bucket.
    pub(super) fn retain(&self, is_kept: impl Fn(DatasetKey, &str) -> bool) {
        self.tables().retain(|key, open| is_kept(*key, &open.bucket));
    }
}
