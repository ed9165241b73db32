//! Deletes the objects that may have erased rows: every copy of a replaced data file, and every
//! Lance object that the newest version does not need.

use std::collections::BTreeSet;
use std::time::Duration;

use alluvium_materialize::lance::LanceWriter;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_stdx::durable;
use alluvium_storage::layout::lance::lance_directory;
use alluvium_storage::layout::table_object::ObjectKind;
use alluvium_storage::place::temporary_directory;
use alluvium_types::{DatasetKey, LogIndex, bucket_of};

use super::Eraser;
use super::job::Open;
use super::listing::Listed;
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
    fn is_one_of(&self, buckets: Buckets, bucket: &str) -> bool {
        is_shared(self.cx.view(), bucket) == (buckets == Buckets::Shared)
    }

    pub(super) async fn await_rewritten_files(&self) -> Result<(), Error> {
        while self.lacks_rewritten_files()? {
            self.inventory.jobs.wake();
            self.wait_for("this node's copies of the rewritten files").await;
        }
        Ok(())
    }

    pub(super) async fn refresh_delta_logs(&self, open: &Open, of: Buckets) -> Result<(), Error> {
        for table in &open.tables {
            if self.is_one_of(of, &table.bucket) {
                self.refresh_delta_lake(open.id, table).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn purge_lance_tables(&self, open: &Open, of: Buckets) -> Result<(), Error> {
        for table in &open.tables {
            while self.is_one_of(of, &table.bucket) && !self.purge_lance(table).await? {
                self.wait_for("the Lance table to follow a rename").await;
            }
        }
        Ok(())
    }

    pub(super) async fn delete_strays(&self, open: &Open, of: Buckets) -> Result<(), Error> {
        for bucket in self.inventory.buckets.names()? {
            if self.is_one_of(of, &bucket) {
                self.delete_leftovers(open, &bucket).await?;
            }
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

    async fn refresh_delta_lake(&self, id: LogIndex, table: &DatasetRecord) -> Result<(), Error> {
        if id < catalog::rewritten_at(self.cx.view(), table.dataset)? {
            let is_written = self.delta.refresh(table);
            while !is_written() {
                self.wait_for("a new Delta Lake version").await;
            }
        }
        Ok(())
    }

    /// Returns a table as it is now, if it has a Lance table in this location.
    fn with_lance(&self, key: DatasetKey, location: &str) -> Result<Option<DatasetRecord>, Error> {
        let is_on = catalog::lance(self.cx.view(), key)?.is_some();
        let table = catalog::dataset(self.cx.view(), key, LogIndex::MAX)?;
        Ok(table.filter(|table| is_on && table.bucket == location))
    }

    /// Leaves only a Lance version that was written from the rewritten files. Returns `false` if it
    /// must be called again, because the table was changed meanwhile.
    async fn purge_lance(&self, listed: &DatasetRecord) -> Result<bool, Error> {
        let (key, location, directory) = (listed.dataset, &listed.bucket, &self.lance.directory);
        let Some(table) = self.with_lance(key, location)?.filter(|_| directory.has_backend())
        else {
            if let Some(bucket) = self.inventory.buckets.bucket_to_empty(location).await? {
                bucket.clear(&lance_directory(key.id.uuid(), key.incarnation.0)).await?;
            }
            return Ok(true);
        };
        let is_unchanged = || {
            Ok::<_, Error>(self.with_lance(key, location)?.is_some_and(|it| it.name == table.name))
        };
        self.lance.sync(Some(key)).await?;
        // A build of an index from an old twin would write its values again.
        self.indexer.sync(key).await?;
        while is_unchanged()? && self.cx.writes_to(location) {
            if LanceWriter::purge(directory.handle(&table)?.as_ref()).await? {
                // A rename may have copied the old twins before they were deleted.
                let has_former =
                    self.lance.directories(&table).await?.is_some_and(|it| it.has_former());
                return Ok(!has_former && is_unchanged()?);
            }
            self.wait_for("the readers of earlier Lance versions").await;
        }
        is_unchanged()
    }

    /// Deletes what a bucket has of the tables and nothing needs. That includes what an interrupted
    /// rewrite or a failed move has left.
    async fn delete_leftovers(&self, open: &Open, bucket: &str) -> Result<(), Error> {
        let (since, mut leftovers) = (open.record.stage_since, Vec::<Listed>::new());
        for listed in self.list(open, bucket).await? {
            let is_left = match listed.object.kind {
                ObjectKind::DataFile(name) => name.file <= since.0,
                ObjectKind::Lance => self.with_lance(listed.table, &listed.location())?.is_none(),
                ObjectKind::Foreign => true,
                ObjectKind::DeltaLake => false,
            };
            leftovers.extend(is_left.then_some(listed));
        }
        while !leftovers.is_empty()
            && is_shared(self.cx.view(), bucket)
            && !self.collector.may_delete_for_all(since)
        {
            if !self.cx.leads() {
                return Ok(());
            }
            self.wait_for("a comparison of the replicas").await;
        }
        for Listed { bucket, meta, .. } in leftovers {
            bucket.delete_listed(&meta.location).await?;
        }
        Ok(())
    }
}
