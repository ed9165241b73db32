//! The parts of an upload to a shared bucket, which become files here instead of log entries.
//!
//! Files are written concurrently and staged in order. Their parts stay in memory until then, so that
//! after any failure the upload can continue through the log.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use alluvium_state_machine::catalog;
use alluvium_stdx::memory::scaled;
use alluvium_types::limits::UPLOAD_PARTS_MAX;
use alluvium_types::{
    Command, DatasetKey, FileFault, LogIndex, Maintenance, Outcome, PlanFile, Rejection,
};
use bytes::Bytes;
use futures::FutureExt as _;
use tokio::sync::oneshot;

use super::Upload;
use crate::error::{Error, error_chain};
use crate::files::by_reference::FileParts;

/// The bytes of parts that all uploads of a process hold. Beyond it they write smaller files.
const MEMORY_BYTES: usize = 768 * 1024 * 1024;
/// Those have at least this share of a full file, as a divisor.
const SMALLEST_SHARE: u64 = 8;
/// Each failure in a row doubles the parts that go through the log before the next attempt.
const DOUBLINGS_MAX: u32 = 10;
static HELD_BYTES: AtomicU64 = AtomicU64::new(0);

/// The files of an upload that are not staged yet.
#[derive(Default)]
pub(super) struct Unstaged {
    has_file: bool,
    filling: Option<Buffer>,
    writing: VecDeque<(Buffer, oneshot::Receiver<Result<Command, Error>>)>,
}

/// The parts of one file, counted in [`HELD_BYTES`].
struct Buffer {
    parts: FileParts,
    bytes: u64,
}

impl Drop for Buffer {
    fn drop(&mut self) {
        HELD_BYTES.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Unstaged {
    /// Adds a part. `plan` is that of a file that would begin with it.
    pub(super) fn push(&mut self, plan: PlanFile, rows: u32, body: Bytes) {
        let buffer =
            self.filling.get_or_insert_with(|| Buffer { parts: FileParts::new(plan), bytes: 0 });
        buffer.bytes += body.len() as u64;
        HELD_BYTES.fetch_add(body.len() as u64, Ordering::Relaxed);
        buffer.parts.push(rows, body);
    }
}

impl Upload {
    /// Starts a file if the parts fill one, and waits while every core has one.
    pub(super) async fn write_if_due(&mut self, file_bytes: u64) -> Result<(), Error> {
        let Some(Unstaged { filling: Some(buffer), .. }) = &self.unstaged else { return Ok(()) };
        let lacks_memory = (scaled(MEMORY_BYTES) as u64) < HELD_BYTES.load(Ordering::Relaxed);
        let is_full = file_bytes <= buffer.bytes
            || UPLOAD_PARTS_MAX <= self.parts - buffer.parts.plan.first_part;
        if is_full {
            self.start_file().await?;
            self.stage_files(std::thread::available_parallelism().map_or(1, usize::from)).await?;
        } else if lacks_memory {
            match self.unstaged.as_ref().map_or(0, |it| it.writing.len()) {
                0 if buffer.bytes < file_bytes / SMALLEST_SHARE => {}
                0 => self.start_file().await?,
                writing => self.stage_files(writing - 1).await?,
            }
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
        let Some(buffer) = self.unstaged.as_mut().and_then(|it| it.filling.take()) else {
            return Ok(());
        };
        let (plan, parts) = (buffer.parts.plan, buffer.parts.clone());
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
        let write = async move { drop(sender.send(parts.write(&inventory, file).await)) };
        self.tasks.on_writers("write-file", write.boxed());
        let unstaged = self.unstaged.get_or_insert_default();
        unstaged.has_file = true;
        unstaged.writing.push_back((buffer, written));
        Ok(())
    }

    /// Stages the oldest files, until at most `left` are being written.
    async fn stage_files(&mut self, left: usize) -> Result<(), Error> {
        while let Some(Unstaged { writing, .. }) = &mut self.unstaged
            && left < writing.len()
        {
            let written =
                (&mut writing[0].1).await.unwrap_or(Err(Error::TaskFailed { task: "write-file" }));
            let staged = match written {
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
        let mut buffers = Vec::from_iter(writing.into_iter().map(|(buffer, _)| (buffer, 0)));
        buffers.extend(filling.map(|buffer| (buffer, u64::MAX)));
        for (buffer, file_bytes) in buffers {
            let dataset = buffer.parts.plan.dataset;
            self.check_erasures(dataset)?;
            for (stage, body) in Vec::from_iter(buffer.parts.stages()) {
                self.proposer
                    .backpressure()
                    .await_backlog(|| self.inventory.jobs.has_failures())
                    .await?;
                self.send_part(stage, body).await?;
                self.seal_in_log(dataset, u64::MAX).await?;
            }
            self.seal_in_log(dataset, file_bytes).await?;
        }
        Ok(())
    }
}
