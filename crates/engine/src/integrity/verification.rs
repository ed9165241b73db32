//! Verification of a running node: reads the metadata, the log and every data file.
//!
//! Each finding raises a corruption alarm and starts the same repair as a finding of the scrub.

use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::{Damage, DatasetReport};
use alluvium_state_machine::{StoreError, catalog};
use alluvium_types::{DatasetKey, LogIndex, Rejection};

use crate::api::{DetailedVerifyReport, VerifyReport};
use crate::error::{Error, error_chain};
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
        self.verify_digest(&mut report).await?;
        self.verify_log(&mut report).await?;
        let (raft, reader) = (self.cx.raft.clone(), self.log_reader.clone());
        let damage = blocking(move || scrub::log_damage(&raft, &reader)).await?;
        for what in damage {
            self.add_finding(&mut report, Corrupt::Log, what);
        }
        self.await_files(report.index).await?;
        for record in catalog::live(self.cx.view(), report.index)? {
            let found = match self.verify_table(record.dataset, report.index).await {
                // Dropped since.
                Err(Error::Rejected(Rejection::DatasetNotFound { .. })) => continue,
                found => found?,
            };
            report.files += found.files;
            report.rows += found.rows;
            for damage in &found.damage {
                report.damage.push(format!("{}: {}", record.name, error_chain(damage)));
                self.repair_table(record.dataset, &record.bucket, damage).await;
            }
        }
        for what in self.exporter.verify_delta_lake().await? {
            self.add_finding(&mut report, Corrupt::DeltaLog, what);
        }
        let lance_tables = self.verify_lance(&mut report).await?;
        self.clear_verified(began_ns);
        Ok(DetailedVerifyReport { report, lance_tables })
    }

    /// A member may still be writing files that are attested already. Those that it does not have in
    /// time are reported as missing.
    pub(super) async fn await_files(&self, at: LogIndex) -> Result<(), Error> {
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
                if self.inventory.home_of(dataset).is_ok_and(|now| now != bucket) => {}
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
