//! Deletes the objects that may have erased rows: replaced data files, and older Lance versions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::lance::LanceWriter;
use alluvium_materialize::{file_key, object_key};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_stdx::durable;
use alluvium_storage::DataFileName;
use alluvium_storage::layout::damaged_directory;
use alluvium_storage::layout::lance::lance_directory;
use alluvium_storage::layout::outside::DeltaLakeName;
use alluvium_storage::place::temporary_directory;
use alluvium_types::{DatasetKey, LogIndex, bucket_of};
use object_store::path::Path;

use super::Eraser;
use super::job::Open;
use crate::buckets::mirror::Mirror;
use crate::error::Error;
use crate::store::bucket_registry::{is_shared, place_of};
use crate::store::data_dir::unusable;

/// How long an unfinished object stays unchanged before its writer counts as dead.
const STALLED_AFTER: Duration = Duration::from_secs(2);

/// Each member cleans its own buckets, and then the leader those that they share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Buckets {
    Own,
    Shared,
}

impl Eraser {
    pub(super) fn mirror(&self) -> Mirror {
        let Self { proposer, runner, inventory, cx, .. } = self;
        Mirror {
            proposer: proposer.clone(),
            runner: runner.clone(),
            inventory: Arc::clone(inventory),
            cx: Arc::clone(cx),
        }
    }

    pub(super) async fn delete_objects(&self, open: &Open, buckets: Buckets) -> Result<(), Error> {
        let view = self.cx.store.as_ref();
        let is_meant = |bucket: &str| is_shared(view, bucket) == (buckets == Buckets::Shared);
        while self.lacks_rewritten_files()? {
            self.inventory.jobs.wake();
            self.wait_for("this node's copies of the rewritten files").await;
        }
        let have_ended = self.inventory.leases.barrier();
        while !have_ended() {
            self.wait_for("the queries, transactions and backups that began earlier").await;
        }
        self.query.clear_caches()?;
        for table in open.tables.iter().filter(|table| is_meant(&table.bucket)) {
            self.refresh_exports(open.id, table).await?;
        }
        let files = catalog::erased_files(view, open.id)?.into_iter();
        let mut directories: BTreeSet<_> = files.map(|it| (it.owner, it.bucket)).collect();
        directories.extend(open.tables.iter().map(|it| (it.dataset, it.bucket.clone())));
        for (dataset, bucket) in directories.iter().filter(|(_, bucket)| is_meant(bucket)) {
            self.delete_unreferenced(open, *dataset, bucket).await?;
        }
        Ok(())
    }

    /// Deletes what killed writers have left in the shared directories of the tables and of the
    /// rescue copies. A write that stalls just now fails, and is retried.
    pub(super) async fn delete_unfinished(&self, open: &Open) -> Result<(), Error> {
        let (view, mut before) = (self.cx.store.as_ref(), BTreeSet::new());
        let mut names: BTreeSet<String> =
            open.tables.iter().map(|it| bucket_of(&it.bucket).to_owned()).collect();
        names.extend(catalog::rescue(view)?.map(|name| name.to_string()));
        for (place, _) in names.iter().filter_map(|name| place_of(view, name).ok()) {
            let Some(directory) = temporary_directory(&place.url) else { continue };
            let listed =
                std::fs::read_dir(&directory).map_err(|error| unusable(&directory, error))?;
            before.extend(
                listed.flatten().filter_map(|it| Some((it.path(), it.metadata().ok()?.len()))),
            );
        }
        if !before.is_empty() {
            tokio::time::sleep(STALLED_AFTER).await;
        }
        for (path, bytes) in before {
            if std::fs::metadata(&path).is_ok_and(|now| now.len() == bytes) {
                durable::remove_file(&path).map_err(|error| unusable(&path, error))?;
            }
        }
        Ok(())
    }

    fn lacks_rewritten_files(&self) -> Result<bool, Error> {
        Ok(self.cx.is_clustered()
            && self.inventory.missing(LogIndex::MAX)?.iter().any(|(_, file)| file.is_rewritten()))
    }

    async fn refresh_exports(&self, id: LogIndex, table: &DatasetRecord) -> Result<(), Error> {
        let (view, key) = (self.cx.store.as_ref(), table.dataset);
        if id < catalog::rewritten_at(view, key)? {
            let is_written = self.delta.refresh(table);
            while !is_written() {
                self.wait_for("a new Delta Lake version").await;
            }
        }
        if catalog::lance(view, key)?.is_none() || !self.lance.directory.has_backend() {
            let directory = lance_directory(key.id.uuid(), key.incarnation.0);
            if let Some(bucket) = self.inventory.buckets.bucket_to_empty(&table.bucket).await? {
                bucket.clear(&directory).await?;
            }
            return Ok(());
        }
        self.lance.sync(Some(key)).await?;
        // A build of an index from an old twin would write its values again.
        self.indexer.sync(key).await?;
        let handle = self.lance.directory.handle(table)?;
        while self.cx.writes_to(&table.bucket) && !LanceWriter::purge(handle.as_ref()).await? {
            self.wait_for("the readers of earlier Lance versions").await;
        }
        Ok(())
    }

    /// Deletes the earlier data files in a table's directory that no record names. That includes
    /// what an interrupted rewrite has left.
    async fn delete_unreferenced(
        &self,
        open: &Open,
        dataset: DatasetKey,
        home: &str,
    ) -> Result<(), Error> {
        let (view, since) = (self.cx.store.as_ref(), open.record.stage_since);
        let Some(bucket) = self.inventory.buckets.bucket_to_empty(home).await? else {
            return Ok(());
        };
        let (id, incarnation) = (dataset.id.uuid(), dataset.incarnation.0);
        let mut listed =
            bucket.list_outside(&DeltaLakeName { dataset: id, incarnation }.directory()).await?;
        // The state must be at least as new as the listing.
        self.proposer.linearizable().await?;
        let referenced = self.referenced(open)?;
        let is_earlier =
            |key: &Path| DataFileName::parse(key).is_ok_and(|name| name.file <= since.0);
        listed.retain(|key| is_earlier(key) && !referenced.contains(key));
        while !listed.is_empty()
            && is_shared(view, home)
            && !self.collector.may_delete_for_all(since)
        {
            if !self.cx.leads() {
                return Ok(());
            }
            self.wait_for("a comparison of the replicas").await;
        }
        for key in listed {
            bucket.delete(&key).await?;
        }
        Ok(bucket.clear(&damaged_directory(id, incarnation)).await?)
    }

    /// Returns the objects that the tables have, or that garbage collection is responsible for.
    fn referenced(&self, open: &Open) -> Result<BTreeSet<Path>, Error> {
        let (view, mut keys) = (self.cx.view(), BTreeSet::new());
        let mut read = BTreeSet::new();
        // A clone may be created, and its source purged, between two of these reads.
        loop {
            let mut tables = catalog::families(view, &open.record.roots)?;
            tables.retain(|table| read.insert(table.dataset));
            if tables.is_empty() {
                break;
            }
            for DatasetRecord { dataset, .. } in tables {
                let files = catalog::files(view, dataset, LogIndex::MAX)?;
                keys.extend(files.iter().map(|file| file_key(dataset, file)));
            }
        }
        let released = catalog::sweepable(view)?.into_iter();
        keys.extend(released.map(|(owner, file, it)| object_key(owner, file, it.generation)));
        Ok(keys)
    }
}
