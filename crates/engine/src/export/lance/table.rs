//! The `lance` job's work on one table: publish a version, or follow the leader's.
//!
//! Polling an unchanged table reads only the metadata, except for a periodic look at the bucket that
//! finds missing objects.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::FileContext;
use alluvium_materialize::lance::backend::LanceTable;
use alluvium_materialize::lance::{LanceProgress, LanceReport, LanceWriter, WriteOptions};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{FileId, LogIndex, SchemaVersion};

use crate::api::DEFAULT_BUCKET;
use crate::error::Error;
use crate::export::lance::exporter::LanceExporter;
use crate::export::pacing::{Pacing, SealRequests, nanos};
use crate::store::bucket_registry::is_shared;

/// How often the objects of an unchanged table are listed, in a node's own and in a shared bucket.
const LIST_OWN_EVERY: Duration = Duration::from_secs(10);
const LIST_SHARED_EVERY: Duration = Duration::from_secs(60);
/// The first pause between two looks of a follower at a shared table that has changed. It doubles.
const FOLLOW_MIN: Duration = Duration::from_millis(500);
/// How long the twins of one table are written before the other tables get a turn.
pub(super) const TIME_SLICE: Duration = Duration::from_secs(1);
/// Free space that twins leave besides two log segments: three times what writes need.
const DISK_RESERVE_BYTES: u64 = 192 * 1024 * 1024;

/// Everything in the state that a table's newest version and its garbage depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Inputs {
    since: LogIndex,
    schema_version: SchemaVersion,
    floor: LogIndex,
    files: BTreeSet<FileId>,
    /// The first unsealed write or, if there is none, the last write.
    horizon: LogIndex,
    has_unsealed: bool,
    rewritten_at: LogIndex,
}

/// Where a table stands after a poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// There was nothing to do.
    Unchanged,
    /// A version was committed.
    Committed,
    /// It waits for a seal, or for this node's copy of a data file.
    Waiting,
    /// It has `done` of `total` twins, and continues without a pause.
    Writing { done: usize, total: usize },
}

/// The job's state for one table.
#[derive(Debug, Default)]
pub(super) struct TableJob {
    /// `None` while another node writes the table.
    writer: Option<LanceWriter>,
    /// The inputs of the last complete poll.
    seen: Option<Inputs>,
    /// When the bucket is looked at although the inputs are the same, by the monotonic clock.
    next_look_ns: u64,
    /// When the directories of former names are looked for, by the same clock.
    next_tidy_ns: u64,
    follow_pause: Duration,
    seals: SealRequests,
    pub(super) pacing: Pacing,
}

impl TableJob {
    /// Makes the next poll look at the bucket at once.
    pub(super) fn hurry(&mut self) {
        (self.next_look_ns, self.next_tidy_ns, self.pacing.rests_until_ns) = (0, 0, 0);
    }

    fn writer(&mut self, handle: Arc<dyn LanceTable>) -> &mut LanceWriter {
        if !self.writer.as_ref().is_some_and(|writer| Arc::ptr_eq(writer.table(), &handle)) {
            (self.writer, self.seen) = (None, None);
        }
        self.writer.get_or_insert_with(|| LanceWriter::new(handle))
    }
}

impl LanceExporter {
    /// Brings one table up to date. `repair` is a check that found problems in it.
    pub(super) async fn poll_table(
        &self,
        dataset: &DatasetRecord,
        since: LogIndex,
        job: &mut TableJob,
        repair: Option<&LanceReport>,
    ) -> Result<Step, Error> {
        // This fails without a backend, and replaces the handle after a move.
        self.directory.handle(dataset)?;
        let inputs = self.inputs(dataset, since)?;
        if !self.cx.writes_to(&dataset.bucket) {
            (job.writer, job.next_tidy_ns) = (None, 0);
            return self.follow(dataset, job, inputs).await.map(|()| Step::Unchanged);
        }
        let is_shared = is_shared(self.cx.view(), &dataset.bucket);
        let every = if is_shared { LIST_SHARED_EVERY } else { LIST_OWN_EVERY };
        if !self.follow_name(dataset, &mut job.next_tidy_ns, every).await? {
            return Ok(Step::Writing { done: 0, total: inputs.map_or(0, |it| it.files.len()) });
        }
        let handle = self.directory.handle(dataset)?;
        let writer = job.writer(Arc::clone(&handle));
        if let Some(report) = repair {
            writer.request_repair(report);
            job.seen = None;
        }
        let Some(inputs) = inputs else { return Ok(Step::Waiting) };
        let now_ns = self.cx.clock.monotonic_ns();
        if job.seen.as_ref() == Some(&inputs) && now_ns < job.next_look_ns {
            return Ok(Step::Unchanged);
        }
        let is_here = |file: &FileId| self.inventory.local.is_ready((dataset.dataset, *file));
        if self.cx.is_clustered() && !is_shared && !inputs.files.iter().all(is_here) {
            return Ok(Step::Waiting);
        }
        job.seen = None;
        let step = match self.write_version(dataset, since, job.writer(handle)).await? {
            LanceProgress::Current { is_new: true, .. } => Step::Committed,
            LanceProgress::Current { is_new: false, .. } => Step::Unchanged,
            LanceProgress::Writing { done, total } => return Ok(Step::Writing { done, total }),
            LanceProgress::Ahead { .. } => return Ok(Step::Waiting),
            LanceProgress::NeedsSeal => {
                if inputs.has_unsealed {
                    job.seals.request(&self.cx, &self.proposer, dataset.dataset).await?;
                }
                return Ok(Step::Waiting);
            }
        };
        (job.seen, job.next_look_ns) = (Some(inputs), now_ns.saturating_add(nanos(every)));
        job.seals.satisfied();
        Ok(step)
    }

    /// Returns `None` while the metadata is ahead of the applied index, because a version would
    /// lack what is counted.
    fn inputs(&self, dataset: &DatasetRecord, since: LogIndex) -> Result<Option<Inputs>, Error> {
        let counters = catalog::counters(self.cx.view(), dataset.dataset)?;
        let (applied, has_unsealed) = (self.cx.applied(), 0 < counters.unsealed_deltas);
        let horizon = if has_unsealed { counters.unsealed_first } else { counters.changed_at };
        if applied < horizon.max(since) {
            return Ok(None);
        }
        let files = catalog::file_list(self.cx.view(), dataset.dataset, applied)?;
        let files = files.live.iter().map(|file| file.file).collect();
        let (schema_version, floor) = (dataset.schema_version, dataset.floor);
        let rewritten_at = catalog::rewritten_at(self.cx.view(), dataset.dataset)?.min(applied);
        Ok(Some(Inputs {
            since,
            schema_version,
            floor,
            files,
            horizon,
            has_unsealed,
            rewritten_at,
        }))
    }

    /// Learns the index of a table that another node writes: soon after a change, then less often.
    async fn follow(
        &self,
        dataset: &DatasetRecord,
        job: &mut TableJob,
        inputs: Option<Inputs>,
    ) -> Result<(), Error> {
        if self.directory.is_renamed(dataset) {
            let had_none = self.directory.index(dataset).is_none();
            self.directory.reopen(dataset, |index| had_none || index.is_some()).await?;
            if !self.directory.is_renamed(dataset) {
                job.seen = None;
            }
        }
        let now_ns = self.cx.clock.monotonic_ns();
        if job.seen != inputs {
            (job.seen, job.follow_pause) = (inputs, FOLLOW_MIN);
        } else if now_ns < job.next_look_ns {
            return Ok(());
        }
        job.next_look_ns = now_ns.saturating_add(nanos(job.follow_pause));
        job.follow_pause = (job.follow_pause * 2).clamp(FOLLOW_MIN, LIST_SHARED_EVERY);
        self.directory.refresh(dataset).await
    }

    async fn write_version(
        &self,
        dataset: &DatasetRecord,
        since: LogIndex,
        writer: &mut LanceWriter,
    ) -> Result<LanceProgress, Error> {
        let cx = &self.cx;
        self.confirm_writer(dataset).await?;
        let bucket = self.inventory.buckets.bucket_to_fill(&dataset.bucket).await?;
        let context = self.inventory.file_context(dataset.dataset)?;
        if context.dataset.bucket != dataset.bucket {
            // It has just been moved; the next poll opens it in its new bucket.
            return Ok(LanceProgress::Writing { done: 0, total: 0 });
        }
        let context = FileContext { bucket, ..context };
        let slice_ends_ns = cx.clock.monotonic_ns().saturating_add(nanos(TIME_SLICE));
        let options = WriteOptions {
            since,
            applied: &|| cx.applied(),
            now_ms: &|| cx.clock.wall_ms(),
            free_bytes: &|| self.free_bytes(dataset),
            should_yield: &|| slice_ends_ns <= cx.clock.monotonic_ns(),
        };
        let progress = Box::pin(writer.write(&context, options)).await?;
        match progress {
            LanceProgress::Current { index, .. } => {
                self.directory.set_index(dataset, Some(index));
                writer.collect_garbage(&context, cx.clock.trusted_ms()).await?;
            }
            LanceProgress::Ahead { index } => self.discard(dataset, index, writer).await?,
            LanceProgress::Writing { .. } | LanceProgress::NeedsSeal => {}
        }
        Ok(progress)
    }

    /// Returns the space that a table's twins and index files may still take.
    pub(crate) fn free_bytes(&self, dataset: &DatasetRecord) -> u64 {
        let reserve =
            self.cx.config.segment_bytes.saturating_mul(2).saturating_add(DISK_RESERVE_BYTES);
        match dataset.bucket == DEFAULT_BUCKET {
            true => self.proposer.backpressure().disk_free().saturating_sub(reserve),
            false => u64::MAX,
        }
    }

    /// Deletes a table whose newest version shows entries that the log does not have.
    async fn discard(
        &self,
        dataset: &DatasetRecord,
        index: LogIndex,
        writer: &mut LanceWriter,
    ) -> Result<(), Error> {
        if self.proposer.linearizable().await? < index && self.cx.writes_to(&dataset.bucket) {
            tracing::warn!(table = %dataset.name, %index, "the Lance table is ahead of the log, rebuilding it");
            self.directory.set_index(dataset, None);
            writer.reset().await?;
        }
        Ok(())
    }

    /// For a shared bucket, applies everything that earlier leaders had, and fails unless this node
    /// still leads.
    pub(crate) async fn confirm_writer(&self, dataset: &DatasetRecord) -> Result<(), Error> {
        if self.cx.is_single_node() || !is_shared(self.cx.view(), &dataset.bucket) {
            return Ok(());
        }
        self.proposer.linearizable().await?;
        if self.cx.writes_to(&dataset.bucket) {
            return Ok(());
        }
        let reason = "this node is no longer the leader".to_owned();
        Err(Error::LanceBehind { table: dataset.name.to_string(), reason })
    }
}
