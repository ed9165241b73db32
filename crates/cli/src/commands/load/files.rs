//! Reads the files of a load one after another, on a thread of its own.

use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, OnceLock};

use alluvium_ingest::{DataFile, Error, Input, Options, Progress};
use alluvium_types::Schema;
use arrow::array::RecordBatch;

use super::drift;
use super::rejects::{Rejects, with_origins};
use crate::failure::Failure;
use crate::terminal::Loading;

/// The kind of a failure that only inference from the whole files resolves. No user sees it.
pub(super) const WIDENED: &str = "WIDENED";
/// Batches that are parsed while the previous one is written.
const BATCHES_AHEAD: usize = 8;

/// Files, and the table that they are read for.
#[derive(Debug, Clone)]
pub(crate) struct Files {
    pub(crate) table: String,
    pub(crate) schema: Schema,
    pub(crate) files: Vec<DataFile>,
    pub(crate) options: Options,
    /// Whether the rows say where they are from, so that the server can set bad ones aside.
    pub(crate) sends_origins: bool,
}

/// What is known once all files are read.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    /// What the reader detected.
    pub(crate) notes: Vec<String>,
    pub(crate) rejects: Rejects,
}

/// `None` ends the batches. A reader that stops without it has panicked.
type Message = Option<Result<RecordBatch, Failure>>;

/// The batches of all files. None is empty.
pub(crate) struct Batches(Option<Receiver<Message>>);

impl Iterator for Batches {
    type Item = Result<RecordBatch, Failure>;

    fn next(&mut self) -> Message {
        let lost = |_| Some(Err(Failure::check("the file reader stopped unexpectedly")));
        let next = self.0.as_ref()?.recv().unwrap_or_else(lost);
        self.0.take_if(|_| !matches!(next, Some(Ok(_))));
        next
    }
}

/// Returns the size of a file, or zero if it has none.
pub(super) fn size_of(file: &DataFile) -> u64 {
    let Input::Path(path) = &file.source.input else { return 0 };
    std::fs::metadata(path).map_or(0, |metadata| metadata.len())
}

impl Files {
    /// Starts to read. The summary arrives before the batches end.
    pub(crate) fn read(
        &self,
        loading: &Loading,
    ) -> Result<(Batches, Arc<OnceLock<Summary>>), Failure> {
        let (sender, batches) = mpsc::sync_channel(BATCHES_AHEAD);
        let summary = Arc::new(OnceLock::new());
        let (files, loading, result) = (self.clone(), loading.clone(), Arc::clone(&summary));
        let read = move || {
            let read = files.send_all(&sender, &loading);
            // A failure to send means that the load has ended.
            let failure = read.map(|summary| drop(result.set(summary))).err();
            drop(sender.send(failure.map(Err)));
        };
        let started = alluvium_stdx::spawn::thread("file-reader", read);
        started.map_err(|error| Failure::io("start a thread", &error))?;
        Ok((Batches(Some(batches)), summary))
    }

    fn send_all(
        &self,
        sender: &SyncSender<Message>,
        loading: &Loading,
    ) -> Result<Summary, Failure> {
        let total = Some(self.files.iter().map(size_of).sum()).filter(|total| 0 < *total);
        let (mut summary, mut before, mut rows) = (Summary::default(), 0, 0);
        for file in &self.files {
            let failed = |error| self.failure(file, error);
            let mut reader =
                alluvium_ingest::open_with(file, &self.schema, &self.options).map_err(failed)?;
            let size = size_of(file);
            while let Some(mut batch) = reader.next().transpose().map_err(failed)? {
                summary.rejects.add(&file.name(), reader.take_rejected())?;
                if self.sends_origins {
                    batch = with_origins(&batch, &file.name(), reader.origins());
                }
                rows += batch.num_rows() as u64;
                loading.advance(
                    Progress { done: before + share(reader.progress(), size), total },
                    rows,
                );
                if 0 < batch.num_rows() && sender.send(Some(Ok(batch))).is_err() {
                    return Ok(summary);
                }
            }
            before += size;
            for note in reader.notes() {
                if !summary.notes.contains(&note) {
                    summary.notes.push(note);
                }
            }
        }
        Ok(summary)
    }

    fn failure(&self, file: &DataFile, error: Error) -> Failure {
        if let Error::Widened { .. } = error {
            return Failure { kind: WIDENED, ..error.into() };
        }
        let hint = drift::hint(self, file, &error);
        let failure = Failure::from(error.in_file(&file.source, self.files.len()));
        Failure { hint: hint.or(failure.hint), ..failure }
    }
}

/// Converts the progress in a file, which may count rows, to bytes.
fn share(Progress { done, total }: Progress, size: u64) -> u64 {
    let share = (u128::from(done) * u128::from(size)).checked_div(total.unwrap_or(0).into());
    share.and_then(|share| u64::try_from(share).ok()).unwrap_or(0).min(size)
}
