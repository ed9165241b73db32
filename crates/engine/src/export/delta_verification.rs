//! Verification of the Delta logs that this node writes.
//!
//! It only reads, and leaves the repair to the exporter. A table that is dropped, moved or taken
//! over by another leader during the check causes no finding.

use alluvium_materialize::DeltaLakeFinding;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::LogIndex;

use crate::error::Error;
use crate::export::delta_lake::{DeltaExporter, Repair, is_without_tables};
use crate::store::bucket_registry::is_shared;

impl DeltaExporter {
    /// Checks each table's newest Delta version against the Raft state, returns one finding per
    /// problem, and has the Delta job repair the affected tables.
    pub(crate) async fn verify_delta_lake(&self) -> Result<Vec<String>, Error> {
        let mut findings = Vec::new();
        for dataset in self.exported_tables()? {
            if !self.holds.is_exported(&dataset.bucket) {
                continue;
            }
            let found = Box::pin(self.verify_delta_log(&dataset)).await;
            let now = catalog::dataset(self.cx.view(), dataset.dataset, LogIndex::MAX)?;
            let is_in_place = now.is_some_and(|now| !now.dropped && now.bucket == dataset.bucket);
            if !is_in_place || !self.holds.is_exported(&dataset.bucket) {
                continue;
            }

            for DeltaLakeFinding { object, problem, needs_new_version, .. } in found? {
                findings.push(format!("{}: Delta Lake object {object} {problem}", dataset.name));
                let repair =
                    if needs_new_version { Repair::NewVersion } else { Repair::LastCheckpoint };
                let mut logs = self.logs();
                let requested = logs.repairs.entry(dataset.dataset).or_insert(repair);
                *requested = repair.max(*requested);
                self.holds.export_wanted.notify_one();
            }
        }
        Ok(findings)
    }

    async fn verify_delta_log(
        &self,
        dataset: &DatasetRecord,
    ) -> Result<Vec<DeltaLakeFinding>, Error> {
        let key = dataset.dataset;
        let published = self.logs().published.get(&key).cloned();
        let published = published.filter(|(bucket, _)| *bucket == dataset.bucket);
        if published.is_none() && !self.has_state_of_last_writer(dataset).await {
            return Ok(Vec::new());
        }
        match self.inventory.buckets.bucket_in_use(&dataset.bucket).await {
            Err(error) if is_without_tables(&error) => return Ok(Vec::new()),
            bucket => drop(bucket?),
        }
        let (context, applied) = (self.inventory.file_context(key)?, || self.cx.applied());
        let version = published.map(|(_, version)| version);
        Ok(alluvium_materialize::verify_delta_lake(&context, version, &applied).await?)
    }

    /// Returns whether this node has applied all that the table's previous writer had: itself
    /// before a restart, or another leader.
    async fn has_state_of_last_writer(&self, dataset: &DatasetRecord) -> bool {
        let was_other = self.cx.is_clustered() && is_shared(self.cx.view(), &dataset.bucket);
        self.cx.lifecycle.has_caught_up()
            && (!was_other || self.proposer.linearizable().await.is_ok())
    }
}
