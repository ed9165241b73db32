//! Verification of a running node: reads the metadata, the log and every data file.
//!
//! Each finding raises a corruption alarm and starts the same repair as a finding of the scrub.

use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::{Damage, DatasetReport};
use alluvium_state_machine::{StoreError, catalog};
use alluvium_types::{DatasetKey, LogIndex};

use crate::api::{DetailedVerifyReport, VerifyReport};
use crate::error::{Error, error_chain};
use crate::holders::{self, Holder};
use crate::integrity::findings::{Corrupt, Integrity};
use crate::integrity::scrub;
use crate::log::description::decode;
use crate::runtime::blocking::blocking;

/// How long `verify` waits for the data files that this member has yet to write or fetch.
const FILES_WAIT_MAX: Duration = Duration::from_secs(30);

impl Integrity {
    pub(crate) async fn verify(&self) -> Result<DetailedVerifyReport, Error> {
        let (mut report, began_ns) = (VerifyReport::default(), self.cx.clock.monotonic_ns());
        // Nothing that is read below may be deleted meanwhile.
        let _lease = self.inventory.leases.take(self.cx.applied());
        // First, because it chooses the index of the report.
        self.verify_digest(&mut report).await?;
        let mut lance_tables = 0;
        for holder in Holder::all() {
            use Holder as H;
            match holder {
                H::Log => self.verify_log(&mut report).await?,
                H::DataFiles => self.verify_tables(&mut report).await?,
                H::DeltaLogs => {
                    for what in self.exporter.verify_delta_lake().await? {
                        self.add_finding(&mut report, Corrupt::DeltaLog, what);
                    }
                }
                H::LanceTables => lance_tables = self.verify_lance(&mut report).await?,
                // The digest covers them.
                H::MetadataFiles | H::Records(_) => {}
                // The scrub reads them.
                H::Snapshots => {}
                // Each read verifies them, and `backup verify` the backups.
                H::Readers | H::HeldResults | H::Caches | H::UserObjects | H::Backups => {}
                // No table needs them.
                H::SetAside | H::StrayObjects | H::UnfinishedObjects | H::HiddenObjects => {}
                H::JobErrors | H::RemovedBuckets | H::Sources => {}
            }
        }
        self.clear_verified(began_ns);
        self.store_findings().await;
        Ok(DetailedVerifyReport { report, lance_tables })
    }

    async fn verify_tables(&self, report: &mut VerifyReport) -> Result<(), Error> {
        let tables = holders::tables(self.cx.view())?;
        // Only a wait for the newest state includes the files of dropped tables.
        let has_dropped = tables.iter().any(|table| table.dropped);
        self.await_files(if has_dropped { LogIndex::MAX } else { report.index }).await?;
        for record in tables {
            let found = self.verify_table(record.dataset, report.index).await;
            if self.is_deleted(Corrupt::Table(record.dataset))? {
                continue;
            }
            let found = found?;
            report.files += found.files;
            report.rows += found.rows;
            for damage in &found.damage {
                report.damage.push(format!("{}: {}", holders::label(&record), error_chain(damage)));
                self.repair_table(record.dataset, &record.bucket, damage).await;
            }
        }
        Ok(())
    }

    /// A member may still be writing files that are attested already. Those that it does not have in
    /// time are reported as missing.
    pub(crate) async fn await_files(&self, at: LogIndex) -> Result<(), Error> {
        let files = self.inventory.await_all_files(at, true);
        tokio::time::timeout(FILES_WAIT_MAX, files).await.unwrap_or(Ok(()))
    }

    /// Reads a table as of `at`. An erasure changes the past, so what is found while one rewrites
    /// the table counts only if it is found again.
    async fn verify_table(
        &self,
        table: DatasetKey,
        mut at: LogIndex,
    ) -> Result<DatasetReport, Error> {
        loop {
            let context = self.inventory.file_context(table)?;
            let found = alluvium_materialize::verify_dataset(&context, at).await?;
            let rewritten_at = catalog::rewritten_at(self.cx.view(), table)?;
            if found.damage.is_empty() || rewritten_at <= at {
                return Ok(found);
            }
            self.cx.wait_applied(rewritten_at).await?;
            at = self.cx.applied();
            self.await_files(at).await?;
        }
    }

    fn add_finding(&self, report: &mut VerifyReport, object: Corrupt, what: String) {
        self.report_corruption(object, &what);
        report.damage.push(what);
    }

    async fn repair_table(&self, dataset: DatasetKey, bucket: &str, damage: &Damage) {
        let what = error_chain(damage);
        match damage {
            // The table was moved meanwhile, and the old bucket is being emptied.
            Damage::File { .. }
                if self.inventory.location_of(dataset).is_ok_and(|now| now != bucket) => {}
            Damage::File { file, source } if source.of_bucket().is_some() => {
                self.repair_file(dataset, *file, &what).await;
            }
            // A file that has the attested bytes is the same on every member, and the failed read of
            // a log entry has started the repair of the log.
            Damage::File { .. } | Damage::Delta { .. } => {
                self.report_corruption(Corrupt::Table(dataset), &what);
            }
        }
    }

    async fn verify_digest(&self, report: &mut VerifyReport) -> Result<(), Error> {
        let store = Arc::clone(&self.cx.store);
        let (index, kept, recomputed) = blocking(move || store.digests()).await?;
        // The metadata may be ahead of the applied index for a moment.
        self.cx.wait_applied(index).await?;
        report.index = index;
        report.digest_kept = kept.to_string();
        report.digest_recomputed = recomputed.to_string();
        if recomputed != kept {
            self.scrub_metadata().await?;
            let what = format!(
                "metadata: the recomputed digest is {recomputed}, but the stored digest at index {index} is {kept}"
            );
            self.add_finding(report, Corrupt::Metadata, what);
        }
        Ok(())
    }

    /// Makes a corrupt store mark itself as such, so that the node rebuilds it.
    async fn scrub_metadata(&self) -> Result<(), Error> {
        let store = Arc::clone(&self.cx.store);
        match blocking(move || store.scrub(&mut scrub::unpaced)).await {
            Ok(()) | Err(StoreError::Corrupt { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn verify_log(&self, report: &mut VerifyReport) -> Result<(), Error> {
        self.verify_entries(report).await?;
        let (raft, reader) = (self.cx.raft.clone(), self.log_reader.clone());
        for what in blocking(move || scrub::log_damage(&raft, &reader)).await? {
            self.add_finding(report, Corrupt::Log, what);
        }
        Ok(())
    }

    async fn verify_entries(&self, report: &mut VerifyReport) -> Result<(), Error> {
        let bounds = self.cx.raft.log_bounds()?;
        let Some(first) = bounds.first else { return Ok(()) };
        for index in first.0..=bounds.committed.0 {
            let raft = self.cx.raft.clone();
            let read = blocking(move || raft.log_entry(LogIndex(index))).await;
            let decoded =
                read.map_err(Error::from).and_then(|entry| decode(LogIndex(index), &entry));
            if let Err(Error::Raft(alluvium_raft::Error::NotInLog { .. })) = decoded {
                // Purged since the bounds were read.
                continue;
            }
            report.entries += 1;
            if let Err(error) = decoded {
                let what = format!("log entry {index}: {}", error_chain(&error));
                self.add_finding(report, Corrupt::Log, what);
            }
        }
        Ok(())
    }
}
