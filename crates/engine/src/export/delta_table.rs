//! The exporter's work on one table: publish a version, or propose the seal or compaction that the
//! next version needs.
//!
//! Polling an unchanged table reads only its current files from the metadata, never the bucket.

use std::collections::BTreeSet;
use std::time::Duration;

use alluvium_materialize::{DeltaLakeFormat, DeltaLakeTable, DeltaLakeWriter, delta_lake_versions};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{DatasetRecord, FileRecord};
use alluvium_storage::layout::outside::OutsideKey;
use alluvium_types::{Command, Compact, DatasetName, FileId, LogIndex, SchemaVersion};

use crate::config::DeltaLake;
use crate::error::Error;
use crate::export::delta_lake::{DeltaExporter, Repair};
use crate::export::pacing::{Pacing, SealRequests, nanos, propose_if_leading};
use crate::store::bucket_registry::is_shared;

/// The backoff after a compaction that changed nothing, and how often it doubles.
const COMPACT_AGAIN: Duration = Duration::from_secs(30);
const COMPACT_DOUBLINGS: u32 = 7;

/// What a table shows.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Contents {
    name: DatasetName,
    schema_version: SchemaVersion,
    files: BTreeSet<FileId>,
    /// Keys ever hidden, when the rows were last all in files: a deletion alone makes no file.
    keys_hidden: u64,
    /// An erasure gives a file another name.
    rewritten_at: LogIndex,
}

/// The job's state for one table.
#[derive(Debug)]
pub(super) struct TableExport {
    pub(super) bucket: String,
    manifest: Option<OutsideKey>,
    shows: Option<Contents>,
    /// Whether the last poll found changes that it could not publish.
    is_behind: bool,
    writer: DeltaLakeWriter,
    pub(super) pacing: Pacing,
    seals: SealRequests,
    /// When it may propose a compaction again, and for which files it did so how often.
    compacts_from_ns: u64,
    asked: (BTreeSet<FileId>, u32),
}

impl TableExport {
    pub(super) fn new(bucket: &str, format: DeltaLakeFormat) -> Self {
        Self {
            bucket: bucket.to_owned(),
            manifest: None,
            shows: None,
            is_behind: false,
            writer: DeltaLakeWriter::new(format),
            pacing: Pacing::default(),
            seals: SealRequests::default(),
            compacts_from_ns: 0,
            asked: Default::default(),
        }
    }

    /// Sets the key of the manifest. A new key has the table written again at once.
    pub(super) fn set_manifest(&mut self, key: &OutsideKey) {
        if self.manifest.as_ref() != Some(key) {
            self.manifest = Some(key.clone());
            self.writer.set_manifest(key.clone());
            self.repair(Repair::LastCheckpoint);
        }
    }

    /// Makes the next poll write the table although its state has not changed.
    pub(super) fn repair(&mut self, repair: Repair) {
        (self.shows, self.pacing.rests_until_ns) = (None, 0);
        if repair == Repair::NewVersion {
            self.writer.request_repair();
        }
    }

    /// Returns whether its next version waits for a seal, a compaction or a data file.
    pub(super) fn is_catching_up(&self) -> bool {
        self.is_behind && self.pacing.last_failure().is_none()
    }

    /// Returns whether the table was written, or found to need no version, since the last repair.
    pub(super) fn is_published(&self) -> bool {
        self.shows.is_some()
    }
}

impl DeltaExporter {
    /// Writes the table of a dataset if it has changed; returns whether it did.
    pub(super) async fn export_table(
        &self,
        dataset: &DatasetRecord,
        table: &mut TableExport,
    ) -> Result<bool, Error> {
        let key = dataset.dataset;
        let (counters, applied) = (catalog::counters(self.cx.view(), key)?, self.cx.applied());
        table.is_behind = applied < counters.changed_at;
        if table.is_behind {
            // The metadata is ahead of the applied index, so a version would lack what is counted.
            return Ok(false);
        }
        let files = catalog::file_list(self.cx.view(), key, applied)?;
        let is_sealed = counters.unsealed_deltas == 0;
        let shown_keys = table.shows.as_ref().map_or(0, |shows| shows.keys_hidden);
        let shows = Contents {
            name: dataset.name.clone(),
            schema_version: dataset.schema_version,
            files: files.live.iter().map(|file| file.file).collect(),
            keys_hidden: if is_sealed { counters.keys_hidden } else { shown_keys },
            rewritten_at: catalog::rewritten_at(self.cx.view(), key)?.min(applied),
        };
        let is_own = self.cx.is_clustered() && !is_shared(self.cx.view(), &dataset.bucket);
        let is_here = |file: &FileId| !is_own || self.inventory.local.is_ready((key, *file));
        table.is_behind = !shows.files.iter().all(is_here);
        if table.shows.as_ref() == Some(&shows) || table.is_behind {
            return Ok(false);
        }
        let bucket = match self.inventory.buckets.bucket_in_use(&dataset.bucket).await {
            // A bucket has no marker before its first file.
            Err(_) if shows.files.is_empty() => return Ok(false),
            bucket => bucket?,
        };
        let versions = self.cx.unless_stopping(delta_lake_versions(&bucket, key)).await?;
        let newest = versions.last().copied().max(table.writer.published());
        let was_emptied = files.live.is_empty()
            && files.pending.is_empty()
            && counters.unsealed_rows < counters.rows_added;
        if newest.is_none() && shows.files.is_empty() && !was_emptied {
            self.holds.note_listed(key, BTreeSet::new());
            table.shows = Some(shows);
            return Ok(false);
        }
        table.is_behind = true;
        match self.write_version(dataset, table, versions).await? {
            DeltaLakeTable::At { index, schema_version, files } => {
                tracing::debug!(dataset = %key, table = %dataset.name, %index, "published a Delta Lake version");
                self.holds.note_listed(key, files.clone());
                table.shows = Some(Contents { schema_version, files, ..shows });
                (table.asked, table.is_behind) = Default::default();
                table.seals.satisfied();
                return Ok(true);
            }
            DeltaLakeTable::NeedsSeal => {
                // A seal without rows only takes an index, which gives the next version a number.
                let needs_index = self.cx.config.delta_lake != DeltaLake::Contiguous
                    && Some(self.cx.applied().0) <= newest;
                if !is_sealed || needs_index {
                    table.seals.request(&self.cx, &self.proposer, key).await?;
                }
            }
            DeltaLakeTable::NeedsCompaction { file, cutoff } => {
                if !files.planned().iter().any(FileRecord::is_compacted) {
                    let compact = Compact { dataset: key, inputs: vec![file], cutoff };
                    self.request_compaction(compact, table, shows.files).await?;
                }
            }
        }
        Ok(false)
    }

    async fn write_version(
        &self,
        dataset: &DatasetRecord,
        table: &mut TableExport,
        versions: Vec<u64>,
    ) -> Result<DeltaLakeTable, Error> {
        if is_shared(self.cx.view(), &dataset.bucket) && self.cx.is_clustered() {
            // Earlier leaders wrote the listed versions; this applies everything that they had.
            self.proposer.linearizable().await?;
        }
        let (context, applied) =
            (self.inventory.file_context(dataset.dataset)?, || self.cx.applied());
        let written = Box::pin(table.writer.write(&context, versions, &applied));
        let written = self.cx.unless_stopping(written).await;
        if let Some(version) = table.writer.published() {
            let published = (context.dataset.bucket.clone(), version);
            self.logs().published.insert(dataset.dataset, published);
        }
        written
    }

    /// Asks for one rewrite at a time; one that came to nothing is asked for ever more rarely.
    async fn request_compaction(
        &self,
        compact: Compact,
        table: &mut TableExport,
        live: BTreeSet<FileId>,
    ) -> Result<(), Error> {
        let now = self.cx.clock.monotonic_ns();
        let times = if table.asked.0 == live { table.asked.1.saturating_add(1) } else { 0 };
        if 0 < times && now < table.compacts_from_ns {
            return Ok(());
        }
        let rest = COMPACT_AGAIN.saturating_mul(1 << times.min(COMPACT_DOUBLINGS));
        table.compacts_from_ns = now.saturating_add(nanos(rest));
        table.asked = (live, times);
        propose_if_leading(&self.proposer, Command::Compact(compact)).await
    }
}
