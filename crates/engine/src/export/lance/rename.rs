//! The `lance` job's work after a rename: moves the Lance table to the directory of the new name.
//!
//! The node reports and reads the old directory until the new one has a version. What is under a
//! former name is found by a listing, so it does not matter who wrote it, or when.

use std::time::Duration;

use alluvium_materialize::lance::{LanceDirectories, table_name};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::LogIndex;

use crate::error::{Error, error_chain};
use crate::export::lance::exporter::LanceExporter;
use crate::export::lance::table::TIME_SLICE;
use crate::export::pacing::nanos;

/// How long the old directory stays for its readers, and for the other members to notice.
const GRACE: Duration = Duration::from_secs(10);

impl LanceExporter {
    /// Moves a table that this node writes to the directory of its name, and deletes its other
    /// directories. Unless it was renamed, that is done when the monotonic clock reaches `due_ns`,
    /// and `every` so often; zero allows no grace period. Returns `false` if a copy is unfinished.
    pub(super) async fn follow_name(
        &self,
        dataset: &DatasetRecord,
        due_ns: &mut u64,
        every: Duration,
    ) -> Result<bool, Error> {
        let (clock, is_renamed) = (&self.cx.clock, self.directory.is_renamed(dataset));
        if !is_renamed && clock.monotonic_ns() < *due_ns {
            return Ok(true);
        }
        let listed = self.directories(dataset).await?.filter(LanceDirectories::has_former);
        if let Some(listed) = &listed {
            // The state must be at least as new as the listing.
            self.confirm_writer(dataset).await?;
            let now = catalog::dataset(self.cx.view(), dataset.dataset, LogIndex::MAX)?;
            if now.is_none_or(|now| now.name != dataset.name) || !self.adopt(dataset, listed).await
            {
                return Ok(false);
            }
        }
        if is_renamed {
            self.directory.reopen(dataset, |_| true).await?;
        }
        let has_grace = is_renamed && 0 < *due_ns;
        if let Some(listed) = listed.filter(|_| !has_grace) {
            listed.delete_former().await?;
        }
        *due_ns = clock.monotonic_ns().saturating_add(nanos(if has_grace { GRACE } else { every }));
        Ok(true)
    }

    /// Lists the Lance directories of a table; `None` if its bucket has never had an object.
    pub(crate) async fn directories(
        &self,
        dataset: &DatasetRecord,
    ) -> Result<Option<LanceDirectories>, Error> {
        let bucket = self.inventory.buckets.bucket_to_empty(&dataset.bucket).await?;
        let Some(bucket) = bucket else { return Ok(None) };
        Ok(Some(LanceDirectories::list(bucket, table_name(dataset)).await?))
    }

    /// Copies for one time slice. Returns whether that is over, successfully or not: the copy only
    /// saves converting the files and building the indexes again.
    async fn adopt(&self, dataset: &DatasetRecord, listed: &LanceDirectories) -> bool {
        let slice_ends_ns = self.cx.clock.monotonic_ns().saturating_add(nanos(TIME_SLICE));
        let should_yield = || slice_ends_ns <= self.cx.clock.monotonic_ns();
        listed.adopt(self.free_bytes(dataset), &should_yield).await.unwrap_or_else(|error| {
            let (table, error) = (dataset.name.as_str(), error_chain(&error));
            tracing::info!(table, error, "could not copy a renamed Lance table, rebuilding it");
            true
        })
    }
}
