//! The Delta Lake exporter: publishes a Delta log beside the data files of each table.
//!
//! It never delays a write. A Delta log that is late shows an earlier index, and a failed version
//! is retried.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_materialize::{DeletedRows, DeltaLakeFormat, delete_delta_lake};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_storage::layout::outside::OutsideKey;
use alluvium_types::{DatasetKey, FileId, LogIndex};
use tokio::sync::oneshot;

use crate::config::DeltaLake;
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::export::delta_cleanup::{Cleanup, Manifests};
use crate::export::delta_table::TableExport;
use crate::export::pacing::{Budget, nanos, pause_after};
use crate::files::external_holds::ExternalHolds;
use crate::files::inventory::FileInventory;
use crate::job_runner::{Job, JobRunner};
use crate::log::proposer::Proposer;

/// The pause after the Delta log of a dropped table could not be deleted. It doubles with each
/// failure. It starts short, because the erasure of any clone waits for the next attempt.
const TIDY_PAUSE_MIN: Duration = Duration::from_secs(1);
const TIDY_PAUSE_MAX: Duration = Duration::from_secs(300);
/// The pause between two polls while a caller waits.
const SYNC_POLL: Duration = Duration::from_millis(50);
const BUDGET: Budget =
    Budget { format: "Delta Lake", factor: 20, rest_max: Duration::from_secs(20) };

impl DeltaLake {
    fn format(self) -> DeltaLakeFormat {
        match self {
            Self::Compacted => DeltaLakeFormat::LogIndexes(DeletedRows::Rewritten),
            Self::Off | Self::Vectors => DeltaLakeFormat::LogIndexes(DeletedRows::Vectors),
            Self::Contiguous => DeltaLakeFormat::Contiguous,
        }
    }
}

/// How a table's log is repaired; the later variant includes the earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Repair {
    /// `_last_checkpoint` is written again.
    LastCheckpoint,
    /// A new version replaces the newest one.
    NewVersion,
}

/// The tables that this node writes.
#[derive(Debug, Default)]
struct Writer {
    tables: BTreeMap<DatasetKey, TableExport>,
    cleanup: Cleanup,
    /// When buckets may be tidied again, by the monotonic clock.
    tidies_from_ns: u64,
    /// The pause after the last attempt; zero if that succeeded.
    tidy_pause: Duration,
    /// The callers of [`DeltaExporter::sync`]. Dropping one ends its wait.
    waiters: Vec<oneshot::Sender<()>>,
}

impl Writer {
    /// Records the job's progress. Fails if a table could not be written twice in a row: a single
    /// failure is normal during a leader change.
    fn report(&self, exporter: &DeltaExporter) -> Result<(), String> {
        let failing: Vec<&str> =
            self.tables.values().filter_map(|table| table.pacing.repeated_failure()).collect();
        let progress = format!("{} tables, {} failing", self.tables.len(), failing.len());
        exporter.runner.note_progress(Job::Delta, progress);
        failing.first().map_or(Ok(()), |failure| Err((*failure).to_owned()))
    }

    /// Looks at all datasets; returns how long the writing of tables took.
    async fn export_all(&mut self, exporter: &DeltaExporter, datasets: &[DatasetRecord]) -> u64 {
        let (mut wrote_ns, manifests) = (0_u64, Manifests::of(datasets));
        for (manifest, dataset) in manifests.tables().collect::<Vec<_>>() {
            if exporter.cx.is_stopping() {
                return wrote_ns;
            }
            if exporter.holds.is_exported(&dataset.bucket) {
                let took = self.export(exporter, dataset, manifest).await;
                wrote_ns = wrote_ns.saturating_add(took);
            } else {
                // Another node writes it now, and what was known of it is of the past.
                exporter.holds.forget(dataset.dataset);
                exporter.forget_log(dataset.dataset);
                self.tables.remove(&dataset.dataset);
            }
        }
        let now = exporter.cx.clock.monotonic_ns();
        let live: BTreeSet<DatasetKey> = datasets.iter().map(|dataset| dataset.dataset).collect();
        for (_, table) in self.tables.iter_mut().filter(|(key, _)| !live.contains(key)) {
            // Its manifest is deleted below, and an undrop may come before it is forgotten.
            table.repair(Repair::LastCheckpoint);
        }
        if self.tidies_from_ns <= now {
            self.tidy_pause = match self.hide_dropped(exporter, &live).await {
                true => Duration::ZERO,
                false => (self.tidy_pause * 2).clamp(TIDY_PAUSE_MIN, TIDY_PAUSE_MAX),
            };
            let ended = exporter.cx.clock.monotonic_ns();
            self.tidies_from_ns = ended.saturating_add(nanos(self.tidy_pause));
        }
        if let Err(error) = Box::pin(self.cleanup.run(exporter, &manifests)).await {
            tracing::info!(error = error_chain(&error), "could not list the buckets");
        }
        exporter.holds.wake_if_over();
        wrote_ns
    }

    async fn export(
        &mut self,
        exporter: &DeltaExporter,
        dataset: &DatasetRecord,
        manifest: &OutsideKey,
    ) -> u64 {
        let key = dataset.dataset;
        if self.tables.get(&key).is_some_and(|table| table.bucket != dataset.bucket) {
            // It was moved. The old Delta log is deleted with the old files.
            self.tables.remove(&key);
            exporter.forget_log(key);
        }
        let new = || TableExport::new(&dataset.bucket, exporter.cx.config.delta_lake.format());
        let table = self.tables.entry(key).or_insert_with(new);
        table.set_manifest(manifest);
        if let Some(repair) = exporter.logs().repairs.remove(&key) {
            table.repair(repair);
        }
        let began = exporter.cx.clock.monotonic_ns();
        // One that cannot be written holds nothing up after a while, and has its rests again.
        let is_awaited = exporter.holds.is_awaited(key)
            || (!self.waiters.is_empty() && table.pacing.last_failure().is_none());
        if began < table.pacing.rests_until_ns && !is_awaited {
            return 0;
        }
        let tried = exporter.export_table(dataset, table).await;
        table.pacing.record(&exporter.cx, key, BUDGET, began, tried.as_ref().copied())
    }

    /// Deletes the Delta logs of the tables that this job saw go. Returns whether all are gone.
    async fn hide_dropped(
        &mut self,
        exporter: &DeltaExporter,
        live: &BTreeSet<DatasetKey>,
    ) -> bool {
        let mut are_all = true;
        let written = self.tables.iter().map(|(key, table)| (*key, table.bucket.clone()));
        let mut gone: BTreeMap<DatasetKey, String> = written.collect();
        gone.extend(exporter.holds.held());
        gone.retain(|key, bucket| !live.contains(key) && exporter.holds.is_exported(bucket));
        for (key, bucket) in gone {
            let hidden = async {
                match exporter.inventory.buckets.bucket_in_use(&bucket).await {
                    Err(error) if is_without_tables(&error) => Ok(()),
                    Err(error) => Err(error),
                    Ok(bucket) => {
                        exporter.cx.unless_stopping(delete_delta_lake(&bucket, key)).await
                    }
                }
            };
            if let Err(error) = hidden.await {
                let name = exporter.cx.name_of(key);
                tracing::info!(dataset = %key, table = name, error = error_chain(&error), "could not delete the Delta Lake export of a table");
                are_all = false;
                continue;
            }
            self.tables.remove(&key);
            exporter.forget_log(key);
            exporter.holds.note_listed(key, BTreeSet::new());
        }
        are_all
    }
}

/// Writes and verifies the Delta logs.
#[derive(Debug)]
pub(crate) struct DeltaExporter {
    // TableExport by the exporter and by `verify`; held for a map operation only.
    pub(crate) logs: Mutex<Logs>,
    pub(crate) holds: Arc<ExternalHolds>,
    pub(crate) proposer: Proposer,
    pub(crate) runner: JobRunner,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

/// The state of the Delta logs that this node writes.
#[derive(Debug, Default)]
pub(crate) struct Logs {
    /// The bucket and the last complete version of each table.
    pub(super) published: BTreeMap<DatasetKey, (String, u64)>,
    /// Tables in which `verify` found a problem.
    pub(super) repairs: BTreeMap<DatasetKey, Repair>,
    /// Those that no poll has taken yet.
    waiters: Vec<oneshot::Sender<()>>,
}

impl DeltaExporter {
    pub(super) fn logs(&self) -> MutexGuard<'_, Logs> {
        self.logs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Has a table written again. The result tells when that is done or has timed out, so that its
    /// readers need no object that an erasure has replaced.
    pub(crate) fn refresh<'a>(
        &'a self,
        table: &'a DatasetRecord,
    ) -> impl Fn() -> bool + Send + Sync {
        if self.holds.is_exported(&table.bucket) {
            self.holds.forget(table.dataset);
            self.logs().repairs.entry(table.dataset).or_insert(Repair::LastCheckpoint);
        }
        // No version lists this file, so the first one ends the hold.
        || self.holds.is_unlisted(table.dataset, FileId(0), &table.bucket)
    }

    /// Waits until each table that this node writes shows all its data files, or has failed. The job
    /// must be running.
    pub(crate) async fn sync(&self) {
        let (waiter, done) = oneshot::channel();
        self.logs().waiters.push(waiter);
        self.holds.export_wanted.notify_one();
        done.await.unwrap_or_default();
    }

    /// Forgets the versions of a table whose log this node no longer writes.
    fn forget_log(&self, key: DatasetKey) {
        let mut logs = self.logs();
        logs.published.remove(&key);
        logs.repairs.remove(&key);
    }

    /// Returns the tables that get a Delta log. A log can list only the files in its own directory,
    /// so a clone gets one when it is materialized.
    pub(super) fn exported_tables(&self) -> Result<Vec<DatasetRecord>, Error> {
        let mut tables = Vec::new();
        for table in catalog::list(self.cx.view(), LogIndex::MAX)? {
            if !catalog::has_shared_files(self.cx.view(), table.dataset)? {
                tables.push(table);
            }
        }
        Ok(tables)
    }

    /// Writes tables until the node shuts down.
    pub(crate) async fn run(&self) {
        // What a member applies before it has caught up may be long past.
        self.cx.lifecycle.until_caught_up().await;
        let mut writer = Writer::default();
        while !self.cx.is_stopping() {
            let began = self.cx.clock.monotonic_ns();
            let (mut wrote_ns, mut is_behind) = (0, false);
            writer.waiters.append(&mut self.logs().waiters);
            let work = async {
                let datasets = self.exported_tables();
                wrote_ns =
                    writer.export_all(self, &datasets.map_err(|error| error_chain(&error))?).await;
                is_behind = writer.tables.values().any(TableExport::is_catching_up);
                writer.report(self)
            };
            self.runner.run(Job::Delta, work).await;
            // Tables have rests of their own.
            let looked =
                self.cx.clock.monotonic_ns().saturating_sub(began).saturating_sub(wrote_ns);
            let wanted = self.holds.export_wanted.notified();
            writer.waiters.retain(|it| is_behind && !it.is_closed());
            let pause = if writer.waiters.is_empty() { pause_after(looked) } else { SYNC_POLL };
            let wanted = tokio::time::timeout(pause, wanted);
            self.cx.lifecycle.until_stopped(wanted).await;
        }
    }
}

/// Says of a bucket that was removed, or never had a file, that there is nothing to delete: others must not wait for it.
pub(super) fn is_without_tables(error: &Error) -> bool {
    matches!(error, Error::BucketNotFound { .. }) || error.is_marker_missing()
}
