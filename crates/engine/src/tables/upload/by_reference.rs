//! The parts of an upload to a shared bucket, which become files here instead of log entries.
//!
//! Files are written concurrently and staged in order. Their parts are kept until then, so that after
//! any failure the upload can continue through the log.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};

use alluvium_state_machine::catalog;
use alluvium_types::limits::UPLOAD_PARTS_MAX;
use alluvium_types::{
    Command, DatasetKey, FileFault, LogIndex, Maintenance, Outcome, PlanFile, Rejection, Stage,
    StageContent, bucket_of,
};
use arrow::array::{ArrayRef, AsArray as _, BinaryArray, RecordBatch, UInt32Array};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::UInt32Type;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use tokio::sync::oneshot;

use super::buffer::Buffer;
use super::{RENEW, Upload};
use crate::error::{Error, error_chain};
use crate::files::by_reference::FileParts;
use crate::runtime::write_budget::{WAITING_PARTS, write_file};

/// Each failure in a row doubles the parts that go through the log before the next attempt.
const DOUBLINGS_MAX: u32 = 10;

/// The files of an upload that are not staged yet.
#[derive(Default)]
pub(super) struct Unstaged {
    has_file: bool,
    filling: Option<Parts>,
    writing: VecDeque<(Parts, oneshot::Receiver<Result<Command, Error>>)>,
}

/// The parts of one file.
struct Parts {
    plan: PlanFile,
    /// A row for each part, with its row count and its body.
    buffer: Buffer,
}

/// A body that is read from a [`Buffer`] without a copy.
struct Body(arrow::buffer::Buffer);

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        self.0.as_slice()
    }
}

impl Parts {
    fn row_of(rows: u32, body: Bytes) -> RecordBatch {
        let body = BinaryArray::new(OffsetBuffer::from_lengths([body.len()]), body.into(), None);
        let columns: [(&str, ArrayRef); 2] =
            [("rows", Arc::new(UInt32Array::from_value(rows, 1))), ("body", Arc::new(body))];
        RecordBatch::try_from_iter(columns).expect("both columns have one row")
    }

    /// Returns the row count and the body of each.
    fn read(&self) -> BoxStream<'static, Result<(u32, Bytes), Error>> {
        let parts = |batch: RecordBatch| {
            stream::iter(0..batch.num_rows()).map(move |nth| {
                let bodies = batch.column(1).as_binary::<i32>();
                let start = usize::try_from(bodies.offsets()[nth]).expect("it is an offset");
                let body = bodies.values().slice_with_length(start, bodies.value(nth).len());
                let rows = batch.column(0).as_primitive::<UInt32Type>().value(nth);
                Ok((rows, Bytes::from_owner(Body(body))))
            })
        };
        self.buffer.read().map_ok(parts).try_flatten().boxed()
    }
}

/// Returns how many files one upload writes at a time.
pub(super) fn files_max() -> usize {
    static CORES: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *CORES
}

impl Upload {
    /// Keeps a part for the next file. `plan` is that of a file that would begin with it.
    pub(super) async fn keep_part(
        &mut self,
        plan: PlanFile,
        rows: u32,
        body: Bytes,
    ) -> Result<(), Error> {
        let filling = &mut self.unstaged.get_or_insert_default().filling;
        let Parts { plan, buffer } =
            filling.get_or_insert_with(|| Parts { plan, buffer: Buffer::default() });
        plan.rows += u64::from(rows);
        let part = vec![Parts::row_of(rows, body)];
        buffer.extend(part, &WAITING_PARTS, &self.spill_directory, &self.inventory.leases).await
    }

    /// Starts a file if the parts fill one, and waits while every core has one.
    pub(super) async fn write_if_due(&mut self, file_bytes: u64) -> Result<(), Error> {
        let Some(Unstaged { filling: Some(parts), .. }) = &self.unstaged else { return Ok(()) };
        if file_bytes <= parts.buffer.bytes()
            || UPLOAD_PARTS_MAX <= self.parts - parts.plan.first_part
        {
            self.start_file().await?;
            self.stage_files(files_max() + usize::from(self.is_admitted)).await?;
        }
        self.keep_alive().await
    }

    /// Stages all parts. Those of a write that has not filled one file go through the log.
    pub(super) async fn flush(&mut self) -> Result<(), Error> {
        if self.unstaged.as_ref().is_some_and(|it| it.has_file) {
            self.start_file().await?;
            self.stage_files(0).await?;
        }
        self.continue_in_log().await
    }

    /// An erasure aborts the uploads that are open, which this one may not have been yet.
    pub(super) fn check_erasures(&self, dataset: DatasetKey) -> Result<(), Error> {
        let Some(since) = self.buffered_at.filter(|_| !self.is_replay) else { return Ok(()) };
        let view = self.proposer.cx.view();
        for (_, erasure) in catalog::erasures(view, since)? {
            if catalog::families(view, &erasure.roots)?.iter().any(|it| it.dataset == dataset) {
                return Err(Error::UploadAborted);
            }
        }
        Ok(())
    }

    async fn start_file(&mut self) -> Result<(), Error> {
        let Some(parts) = self.unstaged.as_mut().and_then(|it| it.filling.take()) else {
            return Ok(());
        };
        let plan = parts.plan;
        if self.owner.session.is_none() {
            self.begun = Some((plan.dataset, LogIndex::MAX));
        }
        let command = Command::Maintenance(Maintenance::PlanFile(plan));
        let Some((index, outcome)) = self.send_unless_consumed(command, &[]).await? else {
            return Ok(());
        };
        let Outcome::Sealed { file: Some(file), .. } = outcome else {
            unreachable!("a plan returned {outcome:?}")
        };
        self.begun.get_or_insert((plan.dataset, index));
        self.check_erasures(plan.dataset)?;
        let ((sender, written), inventory) = (oneshot::channel(), Arc::clone(&self.inventory));
        let (bytes, mut bodies) = (parts.buffer.bytes(), parts.read());
        let location = inventory.location_of(plan.dataset)?;
        let write = async move {
            let written = async {
                // The upload may have ended while this waited.
                if sender.is_closed() {
                    return Err(Error::UploadAborted);
                }
                let mut parts = FileParts::new(plan);
                while let Some((rows, body)) = bodies.try_next().await? {
                    parts.push(rows, body);
                }
                parts.write(&inventory, file).await
            };
            let written = write_file(bucket_of(&location), bytes, written.boxed()).await;
            drop(sender.send(written));
        };
        self.tasks.on_writers("write-file", write.boxed());
        let unstaged = self.unstaged.get_or_insert_default();
        unstaged.has_file = true;
        unstaged.writing.push_back((parts, written));
        Ok(())
    }

    /// Stages the oldest files, until at most `left` are being written.
    pub(super) async fn stage_files(&mut self, left: usize) -> Result<(), Error> {
        while let Some(Unstaged { writing, .. }) = &mut self.unstaged
            && left < writing.len()
        {
            let Ok(written) = tokio::time::timeout(RENEW, &mut writing[0].1).await else {
                self.keep_alive().await?;
                continue;
            };
            let staged = match written.unwrap_or(Err(Error::TaskFailed { task: "write-file" })) {
                Ok(command) => self.send_unless_consumed(command, &[]).await.map(drop),
                Err(error) => Err(error),
            };
            match staged {
                Ok(()) => {
                    self.backoff.0 = 0;
                    drop(self.unstaged.as_mut().and_then(|it| it.writing.pop_front()));
                }
                Err(
                    Error::UploadAborted
                    | Error::Rejected(Rejection::File { reason: FileFault::NotFound, .. }),
                ) => {
                    return if self.is_consumed().await? {
                        Ok(())
                    } else {
                        Err(Error::UploadAborted)
                    };
                }
                Err(error) => {
                    tracing::warn!(
                        error = error_chain(&error),
                        "could not write a data file by reference; the write continues through the log"
                    );
                    let failures = (self.backoff.0 + 1).min(DOUBLINGS_MAX);
                    self.backoff = (failures, self.parts + (1 << failures));
                    return self.continue_in_log().await;
                }
            }
        }
        Ok(())
    }

    async fn continue_in_log(&mut self) -> Result<(), Error> {
        let Some(Unstaged { filling, writing, .. }) = self.unstaged.take() else { return Ok(()) };
        let mut files = Vec::from_iter(writing.into_iter().map(|(parts, _)| (parts, 0)));
        files.extend(filling.map(|parts| (parts, u64::MAX)));
        for (parts, file_bytes) in files {
            let PlanFile { dataset, upload, schema_version, first_part: mut part, .. } = parts.plan;
            self.check_erasures(dataset)?;
            let mut bodies = parts.read();
            while let Some((rows, body)) = bodies.try_next().await? {
                self.proposer
                    .backpressure()
                    .await_backlog(|| self.inventory.jobs.has_failures())
                    .await?;
                let content = StageContent::Rows { schema_version, rows };
                self.send_part(Stage { dataset, upload, part, content }, &body).await?;
                part += 1;
                self.seal_in_log(dataset, u64::MAX).await?;
            }
            self.seal_in_log(dataset, file_bytes).await?;
        }
        Ok(())
    }
}
