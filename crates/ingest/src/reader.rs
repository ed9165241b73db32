//! Opens a source and reads it batch by batch.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use alluvium_types::Schema;
use arrow::array::RecordBatch;

use crate::columnar::{ColumnarBatches, Decoder};
use crate::csv_batches::CsvBatches;
use crate::encoding::Detected;
use crate::files::DataFile;
use crate::infer::{columnar_schema, own_text_schema};
use crate::ndjson::JsonBatches;
use crate::rejected::{Rejected, Rejects, RowOrigin};
use crate::source::Source;
use crate::{Error, Format, Options};

/// Reads batches of one schema. After an error it is at its end.
pub struct Reader {
    batches: Batches,
    format: Format,
    schema: Schema,
    position: Arc<AtomicU64>,
    length: Option<u64>,
    encoding: Detected,
    note: Option<String>,
    rejects: Rejects,
    is_over: bool,
    /// A batch that was read and not yet handed out.
    ahead: Option<RecordBatch>,
}

enum Batches {
    Csv(Box<CsvBatches>),
    Json(JsonBatches),
    Columnar(ColumnarBatches),
}

/// How far a reader is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Bytes (of a text file or stream) or rows (of a Parquet file) that were read.
    pub done: u64,
    /// How many there are, when that is known.
    pub total: Option<u64>,
}

/// Opens `source` for the columns of `target`, or for its own when there is no target.
///
/// # Errors
/// When it cannot be opened, or its columns are not those of `target`.
pub fn open(source: &Source, target: Option<&Schema>) -> Result<Reader, Error> {
    Reader::open(&source.clone().into(), target, &Options::default())
}

/// Opens a file for the columns of `target`, with options.
///
/// # Errors
/// As [`open`].
pub fn open_with(file: &DataFile, target: &Schema, options: &Options) -> Result<Reader, Error> {
    Reader::open(file, Some(target), options)
}

impl Reader {
    fn open(file: &DataFile, target: Option<&Schema>, options: &Options) -> Result<Self, Error> {
        let source = &file.source;
        let mut opened = source.open(options)?;
        let (format, length, note) = (opened.format, opened.length, opened.note.take());
        let (position, encoding) = (Arc::clone(&opened.position), Arc::clone(&opened.encoding));
        let given = target.cloned().map(Ok);
        let (schema, batches) = match format {
            Format::Csv => {
                let schema = given.unwrap_or_else(|| own_text_schema(source, &mut opened))?;
                let batches = CsvBatches::open(file, opened, &schema, options)?;
                (batches.schema().clone(), Batches::Csv(Box::new(batches)))
            }
            Format::Ndjson | Format::Json => {
                let schema = given.unwrap_or_else(|| own_text_schema(source, &mut opened))?;
                let batches = JsonBatches::open(file, opened, &schema, options)?;
                (batches.schema().clone(), Batches::Json(batches))
            }
            Format::Parquet | Format::ArrowFile | Format::ArrowStream => {
                let decoder = Decoder::open(source, opened, target)?;
                let schema = given
                    .unwrap_or_else(|| columnar_schema(&source.name(), &decoder.schema(), &[]))?;
                let batches =
                    ColumnarBatches::new(decoder, file, format, &schema, &options.defaulted)?;
                (batches.schema().clone(), Batches::Columnar(batches))
            }
        };
        let rejects = Rejects { rows: options.rejects_rows.then(Vec::new), origins: Vec::new() };
        let (is_over, ahead) = (false, None);
        Ok(Self {
            batches,
            format,
            schema,
            position,
            length,
            encoding,
            note,
            rejects,
            is_over,
            ahead,
        })
    }

    /// Returns the columns of every batch.
    #[must_use]
    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Returns the format that was given or found.
    #[must_use]
    pub fn format(&self) -> Format {
        self.format
    }

    /// Reads the first batch that is still to come, and keeps it; says whether there is one.
    ///
    /// # Errors
    /// As the batch itself.
    pub fn look_ahead(&mut self) -> Result<bool, Error> {
        if self.ahead.is_none() {
            self.ahead = self.next().transpose()?;
        }
        Ok(self.ahead.is_some())
    }

    /// Returns how far the reader is.
    #[must_use]
    pub fn progress(&self) -> Progress {
        match &self.batches {
            Batches::Columnar(batches) if batches.rows().1.is_some() => {
                let (done, total) = batches.rows();
                Progress { done, total }
            }
            Batches::Columnar(_) | Batches::Csv(_) | Batches::Json(_) => {
                Progress { done: self.position.load(Ordering::Relaxed), total: self.length }
            }
        }
    }

    /// Describes what was detected so far, such as an encoding or skipped rows, for a user to check.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        let encoding = self.encoding.get().filter(|encoding| **encoding != encoding_rs::UTF_8);
        let mut notes = Vec::from_iter(encoding.map(|it| format!("encoding {}", it.name())));
        notes.extend(self.note.clone());
        if let Batches::Csv(batches) = &self.batches {
            notes.extend(batches.notes());
        }
        notes.dedup();
        notes
    }

    /// Returns the rows that were set aside since the last call, with [`Options::rejects_rows`].
    /// Call it after each batch, which may then have no rows.
    pub fn take_rejected(&mut self) -> Vec<Rejected> {
        self.rejects.rows.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Returns the origin of each row of the last batch, with [`Options::rejects_rows`].
    #[must_use]
    pub fn origins(&self) -> &[RowOrigin] {
        &self.rejects.origins
    }
}

impl Iterator for Reader {
    type Item = Result<RecordBatch, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(batch) = self.ahead.take() {
            return Some(Ok(batch));
        }
        if self.is_over {
            return None;
        }
        self.rejects.origins.clear();
        let next = match &mut self.batches {
            Batches::Csv(batches) => batches.next(&mut self.rejects),
            Batches::Json(batches) => batches.next(&mut self.rejects),
            Batches::Columnar(batches) => batches.next(&mut self.rejects),
        };
        let next = next.and_then(|batch| {
            batch.map(|batch| self.rejects.without_long_keys(&self.schema, batch)).transpose()
        });
        self.is_over = !matches!(next, Ok(Some(_)));
        next.transpose()
    }
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader").field("format", &self.format).finish_non_exhaustive()
    }
}
