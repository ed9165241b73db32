//! Corruption that `verify`, the scrub or a read has found, and its repair.
//!
//! A finding is removed only when its object was read again and found intact, or no longer exists.
//! Those of data files outlast a restart; the next scrub finds the others again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_raft::{Gap, check_snapshots};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetKey, ErrorKind, FileId, LogIndex};
use alluvium_wal::Reader;

use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::export::delta_lake::DeltaExporter;
use crate::export::lance::exporter::LanceExporter;
use crate::files::inventory::FileInventory;
use crate::holders;
use crate::integrity::known_corrupt::KnownCorrupt;
use crate::integrity::scrub::{Scrub, unpaced};
use crate::job_runner::JobRunner;
use crate::log::lost_entries::rows_in_gaps;

/// Findings that are kept. Files beyond the limit are still repaired.
const FINDINGS_MAX: usize = 1_000;
/// The pause before a finding is first checked again. It doubles with each check.
const RECHECK_MIN: Duration = Duration::from_millis(500);
/// The longest pause between two checks of a finding.
const RECHECK_MAX: Duration = Duration::from_secs(10 * 60);

/// What was found corrupt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Corrupt {
    /// The Raft log. A member repairs it by reopening.
    Log,
    /// A snapshot file. The node writes a new one.
    Snapshots,
    /// The metadata store. The node rebuilds it by reopening.
    Metadata,
    /// The Delta log of a table. The Delta job writes a new version.
    DeltaLog,
    /// The Lance table of a table. The Lance job writes the corrupt parts again.
    LanceTable(DatasetKey),
    /// A data file that is missing or does not have the attested bytes.
    File(DatasetKey, FileId),
    /// Anything else of a table, such as unsealed rows.
    Table(DatasetKey),
}

impl Corrupt {
    pub(super) fn file(self) -> Option<FileId> {
        if let Self::File(_, file) = self { Some(file) } else { None }
    }

    pub(crate) fn dataset(self) -> Option<DatasetKey> {
        match self {
            Self::File(dataset, _) | Self::Table(dataset) => Some(dataset),
            Self::Log | Self::Snapshots | Self::Metadata | Self::DeltaLog | Self::LanceTable(_) => {
                None
            }
        }
    }
}

/// The corruption that is not known to be repaired.
#[derive(Debug, Default)]
pub(crate) struct Findings(Mutex<BTreeMap<Corrupt, Finding>>);

#[derive(Debug, Clone)]
struct Finding {
    detail: String,
    /// When it was last found, by the monotonic clock.
    found_at_ns: u64,
    /// How long after `checked_at_ns` it is checked again.
    pause: Duration,
    checked_at_ns: u64,
}

impl Findings {
    /// Returns each corrupt object with what was found.
    pub(crate) fn list(&self) -> Vec<(Corrupt, String)> {
        self.lock().iter().map(|(object, finding)| (*object, finding.detail.clone())).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Corrupt, Finding>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The data files that queries failed to read because of their content. A query holds this and not
/// the node, so that an open result stream does not keep the data directory locked.
#[derive(Debug, Default)]
pub(crate) struct FailedReads(Mutex<BTreeSet<FileId>>);

impl FailedReads {
    pub(crate) fn record(&self, file: FileId) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(file);
    }

    fn take(&self) -> BTreeSet<FileId> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Finds corruption on a running node, and starts its repair.
#[derive(Debug)]
pub(crate) struct Integrity {
    pub(crate) findings: Findings,
    pub(crate) known_corrupt: KnownCorrupt,
    pub(crate) failed_reads: Arc<FailedReads>,
    pub(crate) scrub: Scrub,
    pub(crate) log_reader: Reader,
    pub(crate) exporter: Arc<DeltaExporter>,
    pub(crate) lance: Arc<LanceExporter>,
    pub(crate) runner: JobRunner,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl Integrity {
    /// Confirms failed reads and clears findings once they are repaired, for as long as it is awaited.
    pub(crate) async fn recheck(&self) {
        loop {
            tokio::time::sleep(RECHECK_MIN).await;
            for file in self.failed_reads.take() {
                if let Err(error) = self.confirm_failed_read(file).await {
                    tracing::debug!(%file, error = error_chain(&error), "could not check a data file");
                }
            }
            let findings = self.findings.lock().clone();
            for (object, before) in findings {
                let waited = self.cx.clock.monotonic_ns().saturating_sub(before.checked_at_ns);
                let is_due = before.pause <= Duration::from_nanos(waited);
                // A check that fails proves nothing, so the finding stays.
                let is_resolved = self.is_deleted(object).unwrap_or(false)
                    || (is_due && self.is_intact(object).await.unwrap_or(false));
                let mut findings = self.findings.lock();
                let unchanged = |now: &&mut Finding| now.found_at_ns == before.found_at_ns;
                let Some(finding) = findings.get_mut(&object).filter(unchanged) else { continue };
                if is_resolved {
                    tracing::info!(finding = before.detail, "corruption is resolved");
                    findings.remove(&object);
                } else if is_due {
                    finding.pause = RECHECK_MAX.min(before.pause * 2);
                    finding.checked_at_ns = self.cx.clock.monotonic_ns();
                }
            }
        }
    }

    /// Names the rows that were given up with entries which no member had intact, as long as their datasets are there.
    pub(crate) fn lost_rows(&self) -> Result<Vec<String>, Error> {
        let lost = self.cx.raft.lost_entries().into_iter().map(|index| (index, index));
        let lost: Vec<Gap> = lost.collect();
        if lost.is_empty() {
            return Ok(Vec::new());
        }
        let lines = rows_in_gaps(self.cx.store.as_ref(), &lost)?.into_iter();
        Ok(lines.map(|line| format!("{line}, and in no member's log: they are lost")).collect())
    }

    /// Raises a corruption alarm.
    pub(crate) fn report_corruption(&self, object: Corrupt, detail: &str) {
        let now = self.cx.clock.monotonic_ns();
        let mut findings = self.findings.lock();
        if findings.len() < FINDINGS_MAX || findings.contains_key(&object) {
            let (detail, pause) = (detail.to_owned(), RECHECK_MIN);
            findings
                .insert(object, Finding { detail, found_at_ns: now, pause, checked_at_ns: now });
        }
    }

    /// Raises an alarm if a file that a query could not read is corrupt, and was not merely moved or
    /// expired during the query.
    async fn confirm_failed_read(&self, file: FileId) -> Result<(), Error> {
        if self.findings.lock().keys().any(|known| known.file() == Some(file)) {
            return Ok(());
        }
        for table in holders::tables(self.cx.view())? {
            let record = catalog::file(self.cx.view(), table.dataset, file, LogIndex::MAX)?;
            let Some(record) = record.filter(|record| record.attested().is_some()) else {
                continue;
            };
            let context = self.inventory.file_context(table.dataset)?;
            if let Err(error) = alluvium_materialize::check_file(&context, &record).await
                && error.kind() == ErrorKind::Corrupt
            {
                let detail = format!("data file {file}: {}", error_chain(&error));
                self.report_corruption(Corrupt::File(table.dataset, file), &detail);
            }
        }
        Ok(())
    }

    /// Raises a corruption alarm for a data file and starts its repair.
    pub(crate) async fn repair_file(&self, dataset: DatasetKey, file: FileId, detail: &str) {
        if self.cx.is_clustered() && !self.cx.is_shared(dataset).unwrap_or(false) {
            // A file that this member has yet to write or fetch is not corrupt.
            if self.inventory.local.is_ready((dataset, file))
                || self.inventory.local.is_suspect(file)
            {
                self.report_corruption(Corrupt::File(dataset, file), detail);
            }
            return self.inventory.schedule_repair(file);
        }
        self.report_corruption(Corrupt::File(dataset, file), detail);
        // Only the leader writes to a shared bucket.
        if self.cx.leads()
            && let Err(error) = self.inventory.restore_from_copy(dataset, file).await
        {
            let error = error_chain(&error);
            let table = self.cx.name_of(dataset);
            tracing::warn!(%dataset, table, %file, error, "could not replace a corrupt data file with its copy");
        }
    }

    /// Clears the finding of a data file that was just read back intact, or discarded.
    pub(crate) async fn resolve_file(&self, dataset: DatasetKey, file: FileId) {
        self.findings.lock().remove(&Corrupt::File(dataset, file));
        self.store_findings().await;
    }

    /// Clears the findings that a complete `verify`, begun at `began_ns`, did not find again.
    pub(crate) fn clear_verified(&self, began_ns: u64) {
        let is_store_corrupt = self.cx.store.damage().is_some();
        let stays = |object: &Corrupt, finding: &mut Finding| match object {
            // `verify` reads no snapshots, and may read the metadata from the block cache.
            Corrupt::Snapshots => true,
            Corrupt::Metadata if is_store_corrupt => true,
            Corrupt::Metadata
            | Corrupt::Log
            | Corrupt::DeltaLog
            | Corrupt::LanceTable(_)
            | Corrupt::File(..)
            | Corrupt::Table(_) => began_ns <= finding.found_at_ns,
        };
        self.findings.lock().retain(stays);
    }

    /// Returns whether the table was purged or the file has expired.
    pub(super) fn is_deleted(&self, object: Corrupt) -> Result<bool, Error> {
        let Some(dataset) = object.dataset() else { return Ok(false) };
        let table = catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?;
        let is_purged = table.map_or(Ok(true), |it| catalog::is_purged(self.cx.view(), &it))?;
        let Some(file) = object.file() else { return Ok(is_purged) };
        Ok(is_purged || catalog::file(self.cx.view(), dataset, file, LogIndex::MAX)?.is_none())
    }

    /// Reads an object again, if it can be repaired while the node runs.
    async fn is_intact(&self, object: Corrupt) -> Result<bool, Error> {
        match object {
            Corrupt::File(dataset, file) => {
                let record = catalog::file(self.cx.view(), dataset, file, LogIndex::MAX)?;
                let Some(record) = record.filter(|record| record.attested().is_some()) else {
                    return Ok(true);
                };
                let context = self.inventory.file_context(dataset)?;
                Ok(alluvium_materialize::check_file(&context, &record).await.is_ok())
            }
            Corrupt::Snapshots => {
                let checked = check_snapshots(&self.cx.dir.snapshots(), &mut unpaced);
                Ok(checked.is_ok_and(|all| all.iter().all(|snapshot| snapshot.found.is_ok())))
            }
            Corrupt::DeltaLog => Ok(self.exporter.verify_delta_lake().await?.is_empty()),
            Corrupt::LanceTable(dataset) => self.is_lance_intact(dataset).await,
            Corrupt::Log | Corrupt::Metadata | Corrupt::Table(_) => Ok(false),
        }
    }
}
