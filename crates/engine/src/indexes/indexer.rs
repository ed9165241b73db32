//! The `index` job: builds the missing segments of indexes, removes unused ones, and measures recall.
//!
//! It runs apart from the `lance` job, so a long build delays no version. Queries scan whatever has
//! no segment, so nothing here affects which rows they can see.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_materialize::Error as FileError;
use alluvium_materialize::lance::index::{NewSegment, Segment, label, segment_column};
use alluvium_query::QueryEngine;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{DatasetRecord, IndexRecord};
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    Command, DatasetKey, FileId, IndexChange, IndexOptions, LogIndex, Maintenance,
};
use tokio::sync::Notify;

use crate::api::Caller;
use crate::error::{Error, error_chain};
use crate::export::lance::exporter::{Behind, LanceExporter, Waiter};
use crate::export::pacing::{nanos, pause_after};
use crate::indexes::evaluation;
use crate::indexes::plan::{IndexedTable, Step, StoredIndex};
use crate::indexes::segment_builder::SegmentBuilder;
use crate::job_runner::Job;
use crate::runtime::tasks::detachable;

/// The pause after a step has failed twice. It doubles with each further failure.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(60 * 60);
/// How often a running build checks that it is still needed.
const RECHECK_EVERY: Duration = Duration::from_millis(250);

/// Maintains the index files of the Lance tables that this node writes.
#[derive(Debug)]
pub(crate) struct Indexer {
    pub(super) lance: Arc<LanceExporter>,
    /// Reads evaluation sets.
    pub(super) query: Arc<QueryEngine>,
    // Held for one operation only.
    waiters: Mutex<Vec<Waiter>>,
    wanted: Notify,
}

/// A step that was taken and is still listed: it failed, or it found no values.
#[derive(Debug, Default)]
struct Attempt {
    failures: u32,
    reason: Option<String>,
    /// When to take it again, by the monotonic clock.
    retry_ns: u64,
}

type Attempts = BTreeMap<(Step, String, FileId), Attempt>;

/// Where each table stands after a poll; the others are complete.
#[derive(Debug, Default)]
struct Pass {
    busy: Vec<DatasetKey>,
    failed: BTreeMap<DatasetKey, Behind>,
}

impl Indexer {
    pub(crate) fn new(lance: Arc<LanceExporter>, query: Arc<QueryEngine>) -> Self {
        Self { lance, query, waiters: Mutex::default(), wanted: Notify::new() }
    }

    /// Waits until the Lance version of a table has every segment and measurement.
    pub(crate) async fn sync(&self, table: DatasetKey) -> Result<(), Error> {
        let submit = |waiter| {
            self.waiters.lock().unwrap_or_else(PoisonError::into_inner).push(waiter);
            self.wanted.notify_one();
        };
        self.lance.wait_for(Some(table), submit).await
    }

    /// Runs the `index` and `autotune` jobs in turn, so that a trial's segment is not removed while
    /// it is measured. It may be cancelled at any point.
    pub(crate) async fn run(&self) {
        let LanceExporter { cx, runner, .. } = self.lance.as_ref();
        cx.lifecycle.until_caught_up().await;
        let (mut attempts, mut waiters) = (BTreeMap::<_, Attempts>::new(), Vec::new());
        let mut failed_trials = BTreeMap::new();
        loop {
            let new =
                std::mem::take(&mut *self.waiters.lock().unwrap_or_else(PoisonError::into_inner));
            if !new.is_empty() {
                attempts
                    .values_mut()
                    .for_each(|it| it.retain(|_, attempt| attempt.reason.is_none()));
            }
            waiters.extend(new);
            let (began_ns, mut pass) = (cx.clock.monotonic_ns(), None);
            runner.run(Job::Index, Box::pin(self.poll(&mut attempts, &waiters, &mut pass))).await;
            let pass = pass.unwrap_or_else(|| self.paused(&mut waiters));
            let is_done = |waiter: &mut Waiter| !pass.busy.iter().any(|key| waiter.awaits(*key));
            for waiter in waiters.extract_if(.., is_done) {
                let behind = waiter.among(&pass.failed);
                waiter.answer(behind);
            }
            if pass.busy.is_empty() {
                let pause = pause_after(cx.clock.monotonic_ns().saturating_sub(began_ns));
                runner.run(Job::Autotune, Box::pin(self.autotune(&mut failed_trials))).await;
                drop(tokio::time::timeout(pause, self.wanted.notified()).await);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Returns the pass of a job that did not run. Fails the waiters if the metadata is unreadable.
    fn paused(&self, waiters: &mut Vec<Waiter>) -> Pass {
        let indexed = catalog::all_indexes(self.lance.cx.view()).unwrap_or_else(|error| {
            self.lance.fail_waiters(waiters, &error_chain(&error));
            Vec::new()
        });
        let failed = self.lance.paused(Job::Index, indexed.into_iter().map(|(key, _)| key));
        Pass { busy: Vec::new(), failed }
    }

    /// Takes one step for each table. Fails while a step keeps failing.
    async fn poll(
        &self,
        attempts: &mut BTreeMap<DatasetKey, Attempts>,
        waiters: &[Waiter],
        pass: &mut Option<Pass>,
    ) -> Result<(), String> {
        let tables = self.lance.directory.enabled().map_err(|error| error_chain(&error))?;
        attempts.retain(|key, _| tables.iter().any(|(table, _)| table.dataset == *key));
        let (Pass { busy, failed }, mut indexes) = (pass.insert(Pass::default()), 0);
        for (record, _) in tables {
            let (key, name) = (record.dataset, record.name.to_string());
            let measures = self.lance.cx.leads() || waiters.iter().any(|it| it.awaits(key));
            let advanced = match self.open(record) {
                Ok(Some(table)) => {
                    indexes += table.indexes.len();
                    self.advance(&table, attempts.entry(key).or_default(), measures).await
                }
                Ok(None) => Ok(false),
                Err(error) => Err(error_chain(&error)),
            };
            match advanced {
                Ok(true) => busy.push(key),
                Ok(false) => {}
                Err(reason) => drop(failed.insert(key, Behind { table: name, reason })),
            }
        }
        self.lance.runner.note_progress(Job::Index, format!("{indexes} indexes"));
        let first = failed.values().next();
        first.map_or(Ok(()), |Behind { table, reason }| Err(format!("table \"{table}\": {reason}")))
    }

    /// Opens a table that has indexes or segments, if this node writes it and its Lance version has
    /// its schema. While it is open, garbage collection keeps the objects of that version.
    pub(super) fn open(&self, record: DatasetRecord) -> Result<Option<IndexedTable>, Error> {
        let LanceExporter { cx, directory, .. } = self.lance.as_ref();
        let Some(version) = directory.indexed_version(&record) else { return Ok(None) };
        let (segments, indexes) =
            (version.segments(), catalog::indexes(cx.view(), record.dataset)?);
        if (segments.is_empty() && indexes.is_empty())
            || version.version().schema_version != record.schema_version
            || !cx.writes_to(&record.bucket)
        {
            return Ok(None);
        }
        let schema =
            catalog::schema(cx.view(), record.dataset, record.schema_version, LogIndex::MAX)?
                .shown();
        let stored = |record: IndexRecord| {
            Some(StoredIndex { column: segment_column(&record, &schema)?.clone(), record })
        };
        let indexes = indexes.into_iter().filter_map(stored).collect();
        Ok(Some(IndexedTable { record, version, segments, indexes }))
    }

    /// Returns the options that an index has now; `None` if it was dropped.
    fn options_now(&self, table: &IndexedTable, index: &StoredIndex) -> Option<IndexOptions> {
        let all = catalog::indexes(self.lance.cx.view(), table.record.dataset).ok()?;
        let own = (&index.record.name, index.record.created_at);
        all.into_iter().find(|it| (&it.name, it.created_at) == own).map(|it| it.options)
    }

    /// Returns whether every member could read a manifest with the segment of a file. Until then
    /// queries use an older segment, or scan the file.
    pub(super) fn can_build(
        &self,
        table: &IndexedTable,
        index: &StoredIndex,
        file: FileId,
    ) -> bool {
        let LanceExporter { cx, proposer, .. } = self.lance.as_ref();
        !table.needs_manifest_format_2(&index.new_segment(index.record.method(), file))
            || cx.is_single_node()
            || proposer.cluster_format().is_ok_and(|format| IDENTITY_FORMAT <= format)
    }

    /// Takes the next step of a table. Returns whether there was one.
    async fn advance(
        &self,
        table: &IndexedTable,
        attempts: &mut Attempts,
        measures: bool,
    ) -> Result<bool, String> {
        let (clock, unused) = (&self.lance.cx.clock, table.unused());
        if !unused.is_empty() {
            let removed = self.remove(&table.record, &unused).await;
            return removed.map(|()| true).map_err(|error| error_chain(&error));
        }
        let key = |(step, index, file): &(Step, &StoredIndex, FileId)| {
            (*step, label(&index.record, index.record.method()), *file)
        };
        let steps = table.steps().into_iter().filter(|(step, index, file)| match step {
            Step::Export => true,
            Step::Build => self.can_build(table, index, *file),
            Step::Measure => measures,
        });
        let steps: Vec<_> = steps.map(|step| (key(&step), step.1)).collect();
        attempts.retain(|key, _| steps.iter().any(|(listed, _)| listed == key));
        let is_due =
            |key: &_| attempts.get(key).is_none_or(|it| it.retry_ns <= clock.monotonic_ns());
        let Some((key, index)) = steps.iter().find(|(key, _)| is_due(key)) else {
            return attempts.values().find_map(|it| it.reason.clone()).map_or(Ok(false), Err);
        };
        let (name, left) = (&index.record.name, steps.len());
        self.lance.runner.note_progress(Job::Index, format!("index {name}: {left} steps left"));
        let outcome = match *key {
            (Step::Export, _, file) => {
                let new = index.new_export(file).expect("the step is one of a full-text index");
                self.build(table, index, &new, &[]).await
            }
            (Step::Build, _, file) => self.build_current(table, index, file, measures).await,
            (Step::Measure, ..) => self.measure(table, index).await,
        };
        let attempt = attempts.entry(key.clone()).or_default();
        match outcome {
            Ok(true) => drop(attempts.remove(key)),
            Ok(false) => *attempt = Attempt { retry_ns: u64::MAX, ..Attempt::default() },
            Err(error) => {
                let reason = format!("cannot build index \"{name}\": {}", error_chain(&error));
                // The first failure is normal when a compaction replaces the file.
                let doubled = RETRY_MIN.saturating_mul((1 << attempt.failures.min(16)) / 2);
                if attempt.failures == 1 && !self.lance.cx.is_stopping() {
                    tracing::warn!(table = %table.record.name, reason, "an index is behind, will try again");
                }
                let retry_ns = clock.monotonic_ns().saturating_add(nanos(doubled.min(RETRY_MAX)));
                *attempt =
                    Attempt { failures: attempt.failures + 1, reason: Some(reason), retry_ns };
            }
        }
        Ok(true)
    }

    async fn remove(&self, table: &DatasetRecord, segments: &[Segment]) -> Result<(), Error> {
        self.lance.confirm_writer(table).await?;
        let handle = self.lance.directory.handle(table)?;
        let files = handle.indexes().expect("a table with segments has index files");
        Ok(files.remove(segments, self.lance.cx.clock.wall_ms()).await.map_err(FileError::from)?)
    }

    /// Builds the segment of a file with the current parameters. If it replaces the one whose recall
    /// is recorded, that is measured again.
    async fn build_current(
        &self,
        table: &IndexedTable,
        index: &StoredIndex,
        file: FileId,
        measures: bool,
    ) -> Result<bool, Error> {
        let replaced = Segment::find(&table.segments, &index.record, file).cloned();
        let new = index.new_segment(index.record.method(), file);
        let is_built = self.build(table, index, &new, replaced.as_slice()).await?;
        let is_recorded = index.record.measured.as_ref().is_some_and(|it| it.file == file);
        if measures
            && is_recorded
            && replaced.is_some()
            && let Some(table) = self.open(table.record.clone())?
        {
            self.measure(&table, index).await?;
        }
        Ok(is_built)
    }

    /// Builds a segment, or gives up when it is no longer needed. Returns `false` if the file has no
    /// value to index.
    pub(super) async fn build(
        &self,
        table: &IndexedTable,
        index: &StoredIndex,
        new: &NewSegment,
        replaced: &[Segment],
    ) -> Result<bool, Error> {
        let LanceExporter { cx, directory, .. } = self.lance.as_ref();
        self.lance.confirm_writer(&table.record).await?;
        if table.needs_manifest_format_2(new) {
            Box::pin(self.lance.proposer.require_format(IDENTITY_FORMAT)).await?;
        }
        let needed = table.version.version().files.get(&new.file).map_or(0, |it| it.twin.bytes);
        if self.lance.free_bytes(&table.record) < needed {
            return Err(FileError::NoSpaceForTwin { file: new.file, needed }.into());
        }
        let is_trial = new.method != *index.record.method();
        let is_wanted = |now: IndexOptions| match is_trial {
            true => now == index.record.options,
            false => now.params.method == new.method,
        };
        let job = if is_trial { Job::Autotune } else { Job::Index };
        let handle = directory.handle(&table.record)?;
        let is_needed = || {
            let version = directory.indexed_version(&table.record);
            self.options_now(table, index).is_some_and(is_wanted)
                && version.is_some_and(|it| it.version().files.contains_key(&new.file))
                && directory.is_open(table.record.dataset, &handle)
                && cx.writes_to(&table.record.bucket)
                && !catalog::is_paused(cx.view(), job.name()).is_ok_and(|is_paused| is_paused)
        };
        let abandoned = async {
            while is_needed() {
                tokio::time::sleep(RECHECK_EVERY).await;
            }
        };
        let builder = SegmentBuilder {
            handle: Arc::clone(&handle),
            index: index.clone(),
            new: new.clone(),
            replaced: replaced.to_vec(),
            clock: Arc::clone(&cx.clock) as _,
        };
        // Lance trains a quantizer without yielding.
        let build = detachable(builder.run());
        tokio::select! {
            biased;
            built = build => Ok(built?),
            () = abandoned => Ok(true),
        }
    }

    /// Records the recall of an index. Returns `false` if it has too few vectors.
    async fn measure(&self, table: &IndexedTable, index: &StoredIndex) -> Result<bool, Error> {
        let Some(segment) = table.sample(index) else { return Ok(false) };
        let set = || {
            catalog::tuning(self.lance.cx.view(), table.record.dataset, &index.record.name)
                .map(|it| it.evaluation)
        };
        let used = set()?;
        let queries = evaluation::queries(
            &self.lance.cx,
            &self.query,
            &table.record,
            index,
            table.version.as_ref(),
            segment.file,
        )
        .await?;
        let Some(queries) = queries else { return Ok(false) };
        let (clock, contender) =
            (self.lance.cx.clock.as_ref(), (segment, &index.record.options.params));
        let [measured] = queries.measure(table.version.as_ref(), [contender], clock).await?;
        if set()? == used {
            self.change(table, index, IndexChange::Measured(measured)).await?;
        }
        Ok(true)
    }

    /// Proposes a change of an index. Returns `false` if the index was changed or dropped first.
    pub(super) async fn change(
        &self,
        table: &IndexedTable,
        index: &StoredIndex,
        change: IndexChange,
    ) -> Result<bool, Error> {
        if self.options_now(table, index).as_ref() != Some(&index.record.options) {
            return Ok(false);
        }
        self.propose(table, index, change).await
    }

    /// Returns `false` if the log refuses the change.
    pub(super) async fn propose(
        &self,
        table: &IndexedTable,
        index: &StoredIndex,
        change: IndexChange,
    ) -> Result<bool, Error> {
        let (dataset, name) = (table.record.dataset, index.record.name.clone());
        let command = Command::Maintenance(Maintenance::AlterIndex { dataset, name, change });
        match Box::pin(self.lance.proposer.propose(&Caller::system(), command, &[])).await {
            Ok(response) => self.lance.cx.wait_applied(response.index).await.map(|()| true),
            Err(Error::Rejected(_) | Error::DatasetNotFound { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }
}
