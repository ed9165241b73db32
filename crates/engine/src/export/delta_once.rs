//! Delta Lake versions on request, for a node that does not run the exporter's job.

use std::time::Duration;

use alluvium_materialize::{
    DeletedRows, DeltaLakeFormat, delta_lake_versions, is_delta_lake_writable,
};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_storage::Bucket;
use alluvium_storage::layout::outside::DeltaLakeName;
use alluvium_types::{DatasetKey, LogIndex};

use crate::config::DeltaLake;
use crate::error::{Error, error_chain};
use crate::export::delta_cleanup::Manifests;
use crate::export::delta_lake::{DeltaExporter, is_without_tables};
use crate::export::delta_table::TableExport;

/// A version waits for the seal or compaction that it needs for this many polls.
const POLLS_MAX: u32 = 1_200;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause before the logs that may still admit writers are checked again.
const PROTECT_AGAIN: Duration = Duration::from_secs(10);

impl DeltaExporter {
    /// Publishes one table, or else all that have a Delta log. Returns those that are still behind.
    pub(crate) async fn publish(&self, only: Option<DatasetKey>) -> Result<Vec<String>, Error> {
        let mut behind = Vec::new();
        if self.cx.config.delta_lake != DeltaLake::Off {
            return Ok(behind);
        }
        let mut tables = self.exported_tables()?;
        tables.retain(|table| self.cx.writes_to(&table.bucket));
        let manifests = Manifests::of(&tables);
        for (manifest, table) in manifests.tables().collect::<Vec<_>>() {
            if only.is_some_and(|only| only != table.dataset) {
                continue;
            }
            let bucket = match self.inventory.buckets.bucket_in_use(&table.bucket).await {
                Err(error) if is_without_tables(&error) => continue,
                bucket => bucket?,
            };
            if only.is_none() && delta_lake_versions(&bucket, table.dataset).await?.is_empty() {
                continue;
            }
            let mut export =
                TableExport::new(&table.bucket, format_of(&bucket, table.dataset).await?);
            export.set_manifest(manifest);
            if !self.catch_up(table, export).await? {
                behind.push(table.name.to_string());
            }
        }
        Ok(behind)
    }

    /// Adds a read-only version to each log that admits other writers. It returns when none is left,
    /// so for a shared bucket it waits until this node leads.
    pub(crate) async fn protect_logs(&self) -> Result<(), Error> {
        if self.cx.config.delta_lake != DeltaLake::Off {
            return Ok(());
        }
        self.cx.lifecycle.until_caught_up().await;
        let mut pending = self.exported_tables()?;
        loop {
            pending = self.protect_each(pending).await;
            if pending.is_empty() {
                return Ok(());
            }
            tokio::time::sleep(PROTECT_AGAIN).await;
        }
    }

    /// As [`Self::protect_logs`], but tries each log once. Returns whether none is left.
    pub(crate) async fn protect_logs_once(&self) -> Result<bool, Error> {
        Ok(self.protect_each(self.exported_tables()?).await.is_empty())
    }

    /// Returns the tables whose logs may still admit other writers.
    async fn protect_each(&self, tables: Vec<DatasetRecord>) -> Vec<DatasetRecord> {
        let mut left = Vec::new();
        for table in tables {
            let is_protected = self.protect_log(table.dataset).await.unwrap_or_else(|error| {
                let (table, error) = (table.name.as_str(), error_chain(&error));
                tracing::info!(table, error, "could not make a Delta log read-only");
                false
            });
            left.extend((!is_protected).then_some(table));
        }
        left
    }

    /// Returns whether a table is known to have no log that admits other writers.
    async fn protect_log(&self, key: DatasetKey) -> Result<bool, Error> {
        let table = catalog::dataset(self.cx.view(), key, LogIndex::MAX)?;
        let Some(table) = table.filter(|table| !table.dropped) else { return Ok(true) };
        if !self.cx.writes_to(&table.bucket) {
            return Ok(false);
        }
        let bucket = match self.inventory.buckets.bucket_in_use(&table.bucket).await {
            Err(error) if is_without_tables(&error) => return Ok(true),
            bucket => bucket?,
        };
        Ok(!is_delta_lake_writable(&bucket, key).await?
            || self.publish(Some(key)).await?.is_empty())
    }

    async fn catch_up(
        &self,
        table: &DatasetRecord,
        mut export: TableExport,
    ) -> Result<bool, Error> {
        for _ in 0..POLLS_MAX {
            Box::pin(self.export_table(table, &mut export)).await?;
            if export.is_published() {
                return Ok(true);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(false)
    }
}

/// Continues the numbering of an existing log. Only a contiguous one has `_last_checkpoint`.
async fn format_of(bucket: &Bucket, table: DatasetKey) -> Result<DeltaLakeFormat, Error> {
    let name = DeltaLakeName { dataset: table.id.uuid(), incarnation: table.incarnation.0 };
    Ok(match bucket.get(name.last_checkpoint().path()).await? {
        Some(_) => DeltaLakeFormat::Contiguous,
        None => DeltaLakeFormat::LogIndexes(DeletedRows::Vectors),
    })
}
