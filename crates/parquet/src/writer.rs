//! Rows in, one whole file out.
//!
//! Must not: touch a store, read a clock, or write a byte that depends on how the rows were batched or on how
//! many threads encoded them.
//! Invariants: INV-P1 (see `canonical`), INV-P2 one footer, and as many rows in it as were written.

use std::sync::Arc;

use alluvium_stdx::spawn;
use arrow::array::RecordBatch;
use arrow::datatypes::{FieldRef, Schema, SchemaRef};
use bytes::Bytes;
use parquet::arrow::ArrowSchemaConverter;
use parquet::arrow::arrow_writer::{
    ArrowColumnChunk, ArrowColumnWriter, ArrowRowGroupWriterFactory, ArrowWriter,
    ArrowWriterOptions, compute_leaves,
};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterPropertiesPtr;
use parquet::file::writer::SerializedFileWriter;

use crate::canonical::{Rechunker, canonical_batch, chunk_rows};
use crate::encoding::choose;
use crate::error::{Error, Result};
use crate::limits::VECTOR_GROUP_BYTES;
use crate::recipe::Recipe;
use crate::row_group::RowGroup;
use crate::schema::{canonical_schema, check_supported};
use crate::stats::{ColumnStats, StatsCollector};
use crate::vector;

/// The capacity that is reserved for the footer, as a divisor of the size of a row group.
const FOOTER_SHARE: u64 = 16;

/// Turns the rows of one data file into bytes. The seam for other formats.
pub trait TableWriter: Send {
    /// Takes rows; where batches begin and end leaves no trace.
    ///
    /// # Errors
    /// When the batch does not fit the schema. The writer is then of no further use.
    fn write(&mut self, batch: &RecordBatch) -> Result<()>;

    /// Returns the finished file.
    ///
    /// # Errors
    /// When the encoder fails.
    fn finish(self: Box<Self>) -> Result<WrittenFile>;
}

/// A finished file.
#[derive(Debug, Clone)]
pub struct WrittenFile {
    /// The whole file.
    pub bytes: Bytes,
    /// Rows in it.
    pub rows: u64,
    /// One entry per top-level column, in schema order. Empty if a row group was copied: see
    /// [`crate::verify_with_stats`].
    pub stats: Vec<ColumnStats>,
}

/// The Parquet writer.
#[derive(Debug)]
pub struct ParquetTableWriter {
    rechunker: Rechunker,
    has_copied: bool,
    rows: u64,
    output: Output,
}

/// Rows are held back until they fill a row group: the first decides the encodings, and the columns of each
/// are encoded side by side.
#[derive(Debug)]
struct Output {
    schema: SchemaRef,
    recipe: Recipe,
    held: Vec<RecordBatch>,
    held_rows: usize,
    stats: StatsCollector,
    encoder: Option<Encoder>,
}

struct Encoder {
    file: SerializedFileWriter<Vec<u8>>,
    row_groups: usize,
}

impl std::fmt::Debug for Encoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Encoder({} row groups)", self.row_groups)
    }
}

impl ParquetTableWriter {
    /// Returns a writer of `schema` by `recipe`.
    ///
    /// # Errors
    /// When the recipe is unknown, or a column's type is not supported.
    pub fn new(schema: &Schema, recipe: &Recipe) -> Result<Self> {
        recipe.check()?;
        let schema = canonical_schema(schema);
        check_supported(&schema)?;
        let stats = StatsCollector::new(&schema);
        let rechunker = Rechunker::new(Arc::clone(&schema), chunk_rows(&schema));
        let recipe = recipe.clone();
        let output =
            Output { schema, recipe, held: Vec::new(), held_rows: 0, stats, encoder: None };
        Ok(Self { rechunker, has_copied: false, rows: 0, output })
    }

    /// Writes all `batches` into one file.
    ///
    /// # Errors
    /// As [`TableWriter::write`] and [`TableWriter::finish`].
    pub fn write_all<'a>(
        schema: &Schema,
        recipe: &Recipe,
        batches: impl IntoIterator<Item = &'a RecordBatch>,
    ) -> Result<WrittenFile> {
        let mut writer = Box::new(Self::new(schema, recipe)?);
        for batch in batches {
            writer.write(batch)?;
        }
        writer.finish()
    }

    /// Returns whether [`Self::copy`] takes a row group: from writer version 3 on, if it has this
    /// file's columns and is at least half full. Smaller ones are merged.
    #[must_use]
    pub fn can_copy(&self, group: &RowGroup) -> bool {
        let (output, group) = (&self.output, group.metadata());
        let rows = usize::try_from(group.num_rows()).unwrap_or(0);
        let own = || ArrowSchemaConverter::new().convert(&output.schema);
        3 <= output.recipe.writer_version
            && output.row_group_rows() / 2 <= rows
            && own().is_ok_and(|own| own.columns() == group.schema_descr().columns())
    }

    /// Ends the current row group, and adds `group` without decoding it.
    ///
    /// # Errors
    /// As [`TableWriter::write`].
    pub fn copy(&mut self, group: &RowGroup) -> Result<()> {
        self.flush()?;
        let output = &mut self.output;
        if output.encoder.is_none() {
            // The first batch chooses the encodings: a full trial would cost what copying saves.
            let first = group.open()?.take(1).map(|batch| canonical_batch(&output.schema, &batch?));
            output.start_with(&first.collect::<Result<Vec<_>>>()?)?;
        }
        (self.rows, self.has_copied) = (self.rows + group.rows(), true);
        let encoder = output.encoder.as_mut().expect("started above");
        encoder.row_groups += 1;
        group.append_to(&mut encoder.file).map_err(Error::Encode)
    }

    /// Encodes the rows that fill no row group.
    fn flush(&mut self) -> Result<()> {
        let schema = Arc::clone(&self.output.schema);
        let empty = Rechunker::new(Arc::clone(&schema), chunk_rows(&schema));
        if let Some(chunk) = std::mem::replace(&mut self.rechunker, empty).finish()? {
            self.output.push(&chunk)?;
        }
        if 0 < self.output.held_rows {
            self.output.start()?;
            let rest = self.output.take(self.output.held_rows);
            self.output.encode(rest)?;
        }
        Ok(())
    }
}

impl Output {
    fn row_group_rows(&self) -> usize {
        let rows = usize::try_from(self.recipe.row_group_rows).expect("u32 fits in usize");
        vector::rows_within(&self.schema, VECTOR_GROUP_BYTES, rows)
    }

    fn push(&mut self, chunk: &RecordBatch) -> Result<()> {
        self.held.push(chunk.clone());
        self.held_rows += chunk.num_rows();
        let row_group = self.row_group_rows();
        while row_group <= self.held_rows {
            self.start()?;
            let full = self.take(row_group);
            self.encode(full)?;
        }
        Ok(())
    }

    /// Chooses the encodings by what is held, unless a file was started.
    fn start(&mut self) -> Result<()> {
        self.start_with(&self.held.clone())
    }

    fn start_with(&mut self, first_rows: &[RecordBatch]) -> Result<()> {
        if self.encoder.is_some() {
            return Ok(());
        }
        let choices = choose(&self.schema, &self.recipe, first_rows)?;
        let properties = self.recipe.properties(&choices)?;
        let hints = crate::schema_hint::entries(&self.schema, &self.recipe);
        let options = ArrowWriterOptions::new()
            .with_properties(properties)
            .with_skip_arrow_metadata(hints.is_some());
        let schema = Arc::clone(&self.schema);
        let writer = ArrowWriter::try_new_with_options(Vec::new(), schema, options);
        let started = writer.and_then(ArrowWriter::into_serialized_writer);
        let (mut file, _all_columns) = started.map_err(Error::Encode)?;
        hints.into_iter().flatten().for_each(|entry| file.append_key_value_metadata(entry));
        self.encoder = Some(Encoder { file, row_groups: 0 });
        Ok(())
    }

    /// Takes the first `rows` rows that are held.
    fn take(&mut self, rows: usize) -> Vec<RecordBatch> {
        let (mut taken, mut missing) = (Vec::new(), rows);
        let held = std::mem::take(&mut self.held);
        for chunk in held {
            let here = missing.min(chunk.num_rows());
            if 0 < here {
                taken.push(chunk.slice(0, here));
            }
            if here < chunk.num_rows() {
                self.held.push(chunk.slice(here, chunk.num_rows() - here));
            }
            missing -= here;
        }
        assert!(missing == 0, "{missing} of {rows} rows were not held");
        self.held_rows -= rows;
        taken
    }

    /// Encodes one row group, its columns side by side.
    fn encode(&mut self, chunks: Vec<RecordBatch>) -> Result<()> {
        let encoder = self.encoder.as_mut().expect("started before");
        let properties = encoder.file.properties();
        let columns =
            self.schema.fields().iter().enumerate().zip(&mut self.stats.columns).collect();
        let encoded =
            spawn::side_by_side("encode", spawn::workers(), columns, |(column, stats)| {
                chunks.iter().for_each(|chunk| stats.observe(chunk.column(column.0)));
                encode_column(&chunks, column, properties)
            });
        // Otherwise the rows, their pages and two sizes of the file are in memory at once.
        drop(chunks);
        let bytes: u64 =
            encoded.iter().flatten().flatten().map(|it| it.close().bytes_written).sum();
        encoder
            .file
            .inner_mut()
            .reserve(usize::try_from(bytes + bytes / FOOTER_SHARE).unwrap_or(0));
        let mut group = encoder.file.next_row_group().map_err(Error::Encode)?;
        for column in encoded {
            for leaf in column.map_err(Error::Encode)? {
                leaf.append_to_row_group(&mut group).map_err(Error::Encode)?;
            }
        }
        group.close().map_err(Error::Encode)?;
        encoder.row_groups += 1;
        Ok(())
    }

    /// Returns the file and how many rows its footer counts.
    fn finish(&mut self) -> Result<(Vec<u8>, u64)> {
        self.start()?;
        let mut file = self.encoder.take().expect("started above").file;
        let footer = file.finish().map_err(Error::Encode)?;
        let rows = u64::try_from(footer.file_metadata().num_rows()).unwrap_or(u64::MAX);
        Ok((std::mem::take(file.inner_mut()), rows))
    }
}

/// Encodes one column of a row group: its bytes depend on its own values alone.
fn encode_column(
    chunks: &[RecordBatch],
    (column, field): (usize, &FieldRef),
    properties: &WriterPropertiesPtr,
) -> std::result::Result<Vec<ArrowColumnChunk>, ParquetError> {
    let mut writers = leaf_writers(field, properties)?;
    for chunk in chunks {
        let leaves = compute_leaves(field, chunk.column(column))?;
        assert!(leaves.len() == writers.len(), "a type has as many leaves in every chunk");
        for (leaf, writer) in leaves.iter().zip(&mut writers) {
            writer.write(leaf)?;
        }
    }
    writers.into_iter().map(ArrowColumnWriter::close).collect()
}

/// Creates the writers for one column's leaves. A writer reserves over 1 MiB before its first value,
/// and the file's own factory can only create those of all columns at once.
fn leaf_writers(
    field: &FieldRef,
    properties: &WriterPropertiesPtr,
) -> std::result::Result<Vec<ArrowColumnWriter>, ParquetError> {
    let schema = Arc::new(Schema::new([Arc::clone(field)]));
    let root = ArrowSchemaConverter::new().convert(&schema)?.root_schema_ptr();
    let file = SerializedFileWriter::new(std::io::sink(), root, Arc::clone(properties))?;
    // Only encryption uses the row group's index.
    ArrowRowGroupWriterFactory::new(&file, schema).create_column_writers(0)
}

impl TableWriter for ParquetTableWriter {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let Self { rechunker, rows, output, .. } = self;
        rechunker.push(batch, |chunk| output.push(chunk))?;
        *rows += batch.num_rows() as u64;
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> Result<WrittenFile> {
        self.flush()?;
        let (bytes, in_footer) = self.output.finish()?;
        assert!(in_footer == self.rows, "INV-P2: {in_footer} rows in the footer of {}", self.rows);
        assert!(bytes.ends_with(b"PAR1"), "INV-P2: the encoder left no footer");
        let stats = if self.has_copied { Vec::new() } else { self.output.stats.finish() };
        Ok(WrittenFile { bytes: bytes.into(), rows: self.rows, stats })
    }
}
