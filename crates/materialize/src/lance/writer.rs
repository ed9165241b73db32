//! Publishes Lance versions: writes the missing twins, finds the deleted rows, and commits.
//!
//! Twins and deleted positions are taken over from the newest version, so a restart repeats no work
//! that was committed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{ErrorKind, FileId, LogIndex, Schema};

use super::backend::{LanceTable, Retention, TableContent, TableFile, TableState, Twin};
use super::twin;
use super::verify::LanceReport;
use crate::Error;
use crate::context::FileContext;
use crate::projection::{Cut, HiddenRows, attested};

/// How long a version stays readable after the next one was committed.
const GRACE_MS: u64 = 5 * 60 * 1_000;
/// The estimated size of a twin, as a multiple of its data file's.
const TWIN_SIZE_FACTOR: u64 = 3;

/// What a [`LanceWriter::write`] needs to know about its node.
#[derive(Clone, Copy)]
pub struct WriteOptions<'a> {
    /// The lowest index that a new version may show: that of the entry that turned Lance on.
    pub since: LogIndex,
    /// Returns the applied index.
    pub applied: &'a (dyn Fn() -> LogIndex + Sync),
    /// Returns the wall clock, in milliseconds since 1970.
    pub now_ms: &'a (dyn Fn() -> u64 + Sync),
    /// Returns how many bytes of the bucket a new twin may take.
    pub free_bytes: &'a (dyn Fn() -> u64 + Sync),
    /// Called between two twins; `true` ends the call with [`LanceProgress::Writing`].
    pub should_yield: &'a (dyn Fn() -> bool + Sync),
}

/// The result of a [`LanceWriter::write`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LanceProgress {
    /// The newest version shows all sealed rows.
    Current {
        /// Its log index.
        index: LogIndex,
        /// Whether this call committed it.
        is_new: bool,
    },
    /// The next call continues with the remaining twins.
    Writing {
        /// The number of files that have a twin.
        done: usize,
        /// The number of live files.
        total: usize,
    },
    /// Unsealed rows are older than a file, the schema or [`WriteOptions::since`].
    NeedsSeal,
    /// The newest version is above the applied index: a newer leader wrote it, or the node was
    /// restored from a backup.
    Ahead {
        /// Its log index.
        index: LogIndex,
    },
}

/// The writer of one table in one bucket.
#[derive(Debug)]
pub struct LanceWriter {
    table: Arc<dyn LanceTable>,
    hidden: HiddenRows,
    /// Twins that have been read back, and are in no version yet.
    uncommitted: BTreeMap<FileId, Twin>,
    /// Twins that `verify` found to differ from their data files.
    rejected: BTreeSet<Twin>,
    /// Whether the deleted positions of the newest version may be wrong.
    needs_repair: bool,
    /// Whether the bucket may have objects that the newest version does not need.
    has_garbage: bool,
    /// The version that the last write found. The index job commits versions too.
    seen_version: Option<u64>,
}

impl LanceWriter {
    /// Returns a writer that continues from whatever the bucket has.
    #[must_use]
    pub fn new(table: Arc<dyn LanceTable>) -> Self {
        Self {
            table,
            hidden: HiddenRows::default(),
            uncommitted: BTreeMap::new(),
            rejected: BTreeSet::new(),
            needs_repair: false,
            has_garbage: true,
            seen_version: None,
        }
    }

    /// Returns the table.
    #[must_use]
    pub fn table(&self) -> &Arc<dyn LanceTable> {
        &self.table
    }

    /// Makes the next write replace what a check has found to be wrong.
    pub fn request_repair(&mut self, report: &LanceReport) {
        self.rejected.extend(&report.wrong_twins);
        self.hidden = HiddenRows::default();
        self.needs_repair = true;
    }

    /// Commits a version, unless the newest one is intact and already shows the current state.
    ///
    /// # Errors
    /// A data file is missing or corrupt, the bucket or Lance failed, or another node committed
    /// first. It is safe to call again, also after the future was dropped.
    pub async fn write(
        &mut self,
        context: &FileContext,
        options: WriteOptions<'_>,
    ) -> Result<LanceProgress, Error> {
        let (view, key) = (context.view.as_ref(), context.key());
        let state = self.table.state().await?;
        let version = state.version.as_ref().map(|it| it.version);
        self.has_garbage |= std::mem::replace(&mut self.seen_version, version) != version;
        let (shown, applied) = (state.version.as_ref().map(|it| it.log_index), (options.applied)());
        if let Some(index) = shown.filter(|shown| applied < *shown) {
            return Ok(LanceProgress::Ahead { index });
        }
        let lowest = shown.map_or(options.since, |shown| shown.max(options.since));
        let Some(cut) = Cut::new(view, key, applied)?.filter(|cut| lowest <= cut.last) else {
            return Ok(LanceProgress::NeedsSeal);
        };
        let schema = catalog::schema(view, key, cut.dataset.schema_version, LogIndex::MAX)?.shown();
        let twins = self.twins(context, &state, &cut, &schema, options).await?;
        if twins.len() < cut.files.len() {
            return Ok(LanceProgress::Writing { done: twins.len(), total: cut.files.len() });
        }
        self.adopt_positions(&state, &cut);
        self.hidden.look(context, &cut.files, cut.last).await?;
        let hidden = |twin: &Twin| self.hidden.of(twin.file).cloned().unwrap_or_default();
        let content = TableContent {
            log_index: cut.last,
            schema_version: cut.dataset.schema_version,
            schema: alluvium_rows::to_arrow(&schema),
            files: twins
                .iter()
                .map(|twin| TableFile { twin: *twin, hidden: hidden(twin) })
                .collect(),
            timestamp_ms: (options.now_ms)(),
        };
        // A client waits for the index of its write, even if that changed no row.
        let changed_at = Some(catalog::counters(view, key)?.changed_at);
        let wanted = changed_at.filter(|at| *at <= cut.last).map_or(lowest, |at| at.max(lowest));
        let progress = match shown.filter(|shown| wanted <= *shown && shows(&state, &content)) {
            Some(index) => LanceProgress::Current { index, is_new: false },
            None => LanceProgress::Current { index: self.commit(content).await?, is_new: true },
        };
        self.has_garbage |= !self.uncommitted.is_empty();
        self.uncommitted.clear();
        self.rejected.clear();
        self.needs_repair = false;
        Ok(progress)
    }

    /// Returns a twin for each file of the cut; fewer if it had to yield.
    async fn twins(
        &mut self,
        context: &FileContext,
        state: &TableState,
        cut: &Cut,
        schema: &Schema,
        options: WriteOptions<'_>,
    ) -> Result<Vec<Twin>, Error> {
        let schema_version = cut.dataset.schema_version;
        let (mut twins, mut has_written) = (Vec::new(), false);
        for record in &cut.files {
            let fits = |twin: &Twin| {
                twin.schema_version == schema_version
                    && twin.rows == attested(record).rows
                    && !self.rejected.contains(twin)
            };
            let committed = committed(state, record).map(|file| file.twin);
            let uncommitted = self.uncommitted.get(&record.file).copied();
            if let Some(twin) = committed.into_iter().chain(uncommitted).find(fits) {
                twins.push(twin);
                continue;
            }
            if has_written && (options.should_yield)() {
                continue;
            }
            let needed = attested(record).digest.len_bytes.saturating_mul(TWIN_SIZE_FACTOR);
            if (options.free_bytes)() < needed {
                return Err(Error::NoSpaceForTwin { file: record.file, needed });
            }
            (self.has_garbage, has_written) = (true, true);
            let table = self.table.as_ref();
            let twin = twin::write(context, table, record, schema_version, schema).await?;
            self.uncommitted.insert(record.file, twin);
            twins.push(twin);
        }
        Ok(twins)
    }

    fn adopt_positions(&mut self, state: &TableState, cut: &Cut) {
        let Some(version) = state.version.as_ref().filter(|_| !self.needs_repair) else { return };
        for record in &cut.files {
            let is_corrupt = state.corrupt.iter().any(|object| object.file == Some(record.file));
            if let Some(file) = committed(state, record).filter(|_| !is_corrupt) {
                self.hidden.adopt(record, version.log_index, &file.hidden);
            }
        }
    }

    async fn commit(&mut self, content: TableContent) -> Result<LogIndex, Error> {
        self.has_garbage = true;
        let committed = self.table.commit(content).await;
        if committed.as_ref().is_err_and(|error| error.kind() == ErrorKind::Corrupt) {
            self.uncommitted.clear();
        }
        Ok(committed?.log_index)
    }

    /// Deletes superseded versions after a grace period, or at once if one of them has the twin of
    /// an expired data file: erased rows must not outlive it.
    ///
    /// # Errors
    /// The bucket failed; the same call again is safe.
    pub async fn collect_garbage(
        &mut self,
        context: &FileContext,
        now_ms: u64,
    ) -> Result<(), Error> {
        if !self.has_garbage {
            return Ok(());
        }
        let uncommitted = self.uncommitted.values().copied().collect();
        let mut retention = Retention { now_ms, grace_ms: GRACE_MS, uncommitted };
        let mut collected = self.table.collect_garbage(&retention).await?;
        let (view, key) = (context.view.as_ref(), context.key());
        let mut has_expired = false;
        for file in &collected.files {
            has_expired |= catalog::file(view, key, *file, LogIndex::MAX)?.is_none();
        }
        if has_expired {
            retention.grace_ms = 0;
            collected = self.table.collect_garbage(&retention).await?;
        }
        self.has_garbage = 0 < collected.deferred;
        Ok(())
    }

    /// Deletes every object that the newest version does not need, however young. Returns whether
    /// none had to stay for a reader.
    ///
    /// # Errors
    /// The bucket failed; the same call again is safe.
    pub async fn purge(table: &dyn LanceTable) -> Result<bool, Error> {
        let retention = Retention { now_ms: u64::MAX, grace_ms: 0, uncommitted: BTreeSet::new() };
        Ok(table.collect_garbage(&retention).await?.deferred == 0)
    }

    /// Deletes the whole table, so that the next write starts again.
    ///
    /// # Errors
    /// The bucket failed; the same call again is safe.
    pub async fn reset(&mut self) -> Result<(), Error> {
        *self = Self::new(Arc::clone(&self.table));
        Ok(self.table.delete().await?)
    }
}

fn committed<'a>(state: &'a TableState, record: &FileRecord) -> Option<&'a TableFile> {
    state.version.as_ref()?.twin_of(record)
}

/// Returns whether the newest version is intact and has the schema and the files of `content`.
fn shows(state: &TableState, content: &TableContent) -> bool {
    let Some(version) = state.version.as_ref().filter(|_| state.corrupt.is_empty()) else {
        return false;
    };
    version.schema_version == content.schema_version
        && version.files.len() == content.files.len()
        && content.files.iter().all(|file| version.files.get(&file.twin.file) == Some(file))
}
