//! Parquet and Arrow IPC: files that carry their own schema.
//!
//! One batch is decoded at a time. A decoder's panic on a corrupt file becomes a typed error.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufReader, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use alluvium_rows::{omitted, to_arrow, vector};
use alluvium_types::Schema;
use arrow::array::{Array as _, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::reader::{FileReader, StreamReader};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReader,
    ParquetRecordBatchReaderBuilder,
};
use parquet::file::metadata::{FileMetaData, ParquetMetaData};
use parquet::file::reader::{ChunkReader, SerializedFileReader};

use crate::align::Alignment;
use crate::files::DataFile;
use crate::int96::{Check, choose_units, has_int96};
use crate::limits::{BATCH_ROWS, RECEIVED_BATCH_ROWS};
use crate::rejected::{Rejects, is_of_one_row};
use crate::source::{Input, Opened, Source};
use crate::{Error, Format, Location};

/// Batches of a file that has a schema.
pub(crate) struct ColumnarBatches {
    decoder: Decoder,
    name: String,
    format: Format,
    alignment: Alignment,
    /// The rest of a decoded batch whose vectors are too large for one batch of the table.
    rest: Option<RecordBatch>,
    rows: u64,
}

/// An open decoder, and what it says of its columns.
pub(crate) enum Decoder {
    Parquet {
        reader: Box<ParquetRecordBatchReader>,
        schema: SchemaRef,
        rows: u64,
        int96: Vec<Check>,
    },
    File {
        reader: Box<FileReader<BufReader<File>>>,
    },
    Stream {
        reader: Box<StreamReader<Box<dyn Read + Send>>>,
    },
}

impl Decoder {
    /// Opens a file. `target` is the schema that its rows are for, if that is known.
    pub(crate) fn open(
        source: &Source,
        opened: Opened,
        target: Option<&Schema>,
    ) -> Result<Self, Error> {
        let (name, format) = (opened.name.clone(), opened.format);
        let open = || match format {
            Format::Parquet => open_parquet(source, Purpose::Rows(target)),
            Format::ArrowFile => open_arrow_file(source, &opened.name),
            Format::ArrowStream | Format::Csv | Format::Ndjson | Format::Json => {
                let name = opened.name.clone();
                let stream: Box<dyn Read + Send> = Box::new(opened.stream);
                let reader = StreamReader::try_new(stream, None);
                let reader = reader.map_err(|source| Error::Arrow { name, format, source })?;
                Ok(Self::Stream { reader: Box::new(reader) })
            }
        };
        catch_unwind(AssertUnwindSafe(open))
            .unwrap_or_else(|_panic| Err(Error::Damaged { name, format, row: 0 }))
    }

    /// Opens a file again for some of its columns, where that spares reading the others.
    pub(crate) fn narrowed(self, source: &Source, columns: &[String]) -> Result<Self, Error> {
        match self {
            Self::Parquet { .. } => {
                let name = source.name();
                let open = || open_parquet(source, Purpose::Checking(columns));
                let damaged = |_panic| {
                    Err(Error::Damaged { name: name.clone(), format: Format::Parquet, row: 0 })
                };
                catch_unwind(AssertUnwindSafe(open)).unwrap_or_else(damaged)
            }
            Self::File { .. } | Self::Stream { .. } => Ok(self),
        }
    }

    /// Reads to the end and refuses a NULL in `keys`. Returns those of `vectors` that hold NaN or
    /// other elements that a vector cannot.
    pub(crate) fn check(
        mut self,
        name: &str,
        format: Format,
        keys: &[String],
        vectors: &[String],
    ) -> Result<BTreeSet<String>, Error> {
        let (mut rows, mut lists) = (0_u64, BTreeSet::new());
        while let Some(batch) = self.next_caught(name, format, rows)? {
            for column in keys {
                let nulls = batch.column_by_name(column).and_then(|values| values.logical_nulls());
                let first = nulls.and_then(|nulls| nulls.iter().position(|is_valid| !is_valid));
                if let Some(row) = first {
                    let at = Location::Row(rows + row as u64 + 1);
                    return Err(Error::NullKey { at, column: column.clone() });
                }
            }
            let is_list = |column: &&String| {
                let values = batch.column_by_name(column);
                let sized = values.and_then(|it| Some((it, vector::dimensions(it.data_type())?)));
                sized.is_some_and(|(values, length)| vector::convert(values, length).is_err())
            };
            lists.extend(vectors.iter().filter(is_list).cloned());
            rows += batch.num_rows() as u64;
        }
        Ok(lists)
    }

    pub(crate) fn schema(&self) -> SchemaRef {
        match self {
            Self::Parquet { schema, .. } => SchemaRef::clone(schema),
            Self::File { reader } => reader.schema(),
            Self::Stream { reader } => reader.schema(),
        }
    }

    fn rows(&self) -> Option<u64> {
        match self {
            Self::Parquet { rows, .. } => Some(*rows),
            Self::File { .. } | Self::Stream { .. } => None,
        }
    }

    /// Returns the next batch behind `rows` rows; a panic of the decoder is an error.
    fn next_caught(
        &mut self,
        name: &str,
        format: Format,
        rows: u64,
    ) -> Result<Option<RecordBatch>, Error> {
        let next = || {
            let failed = |source| Error::Arrow { name: name.to_owned(), format, source };
            let batch = self.next().transpose().map_err(failed)?;
            if let (Self::Parquet { int96, .. }, Some(batch)) = (&mut *self, &batch) {
                int96.iter_mut().try_for_each(|check| check.advance(batch.num_rows()))?;
            }
            Ok(batch)
        };
        catch_unwind(AssertUnwindSafe(next)).unwrap_or_else(|_panic| {
            Err(Error::Damaged { name: name.to_owned(), format, row: rows + 1 })
        })
    }

    fn next(&mut self) -> Option<Result<RecordBatch, ArrowError>> {
        match self {
            Self::Parquet { reader, .. } => reader.next(),
            Self::File { reader } => reader.next(),
            Self::Stream { reader } => reader.next(),
        }
    }
}

fn file_of(source: &Source, format: Format) -> Result<File, Error> {
    let Input::Path(path) = &source.input else { return Err(Error::NotSeekable { format }) };
    File::open(path).map_err(|error| Error::Open { name: source.name(), source: error })
}

/// What a Parquet file is opened for.
#[derive(Clone, Copy)]
enum Purpose<'a> {
    /// All columns, for a schema or else with their own types.
    Rows(Option<&'a Schema>),
    /// Only these columns, to check their values.
    Checking(&'a [String]),
}

fn open_parquet(source: &Source, purpose: Purpose<'_>) -> Result<Decoder, Error> {
    let name = source.name();
    if let Input::Received(bytes) = &source.input {
        return decode_parquet(|| Ok(bytes.clone()), RECEIVED_BATCH_ROWS, &name, purpose);
    }
    decode_parquet(|| file_of(source, Format::Parquet), BATCH_ROWS, &name, purpose)
}

fn decode_parquet<R: ChunkReader + 'static>(
    open: impl Fn() -> Result<R, Error>,
    batch_rows: usize,
    name: &str,
    purpose: Purpose<'_>,
) -> Result<Decoder, Error> {
    let failed = |source| Error::Parquet { name: name.to_owned(), source };
    let input = open()?;
    let mut metadata =
        ArrowReaderMetadata::load(&input, ArrowReaderOptions::new()).map_err(failed)?;
    if let Some(recounted) = recounted(metadata.metadata()) {
        metadata = ArrowReaderMetadata::try_new(Arc::new(recounted), ArrowReaderOptions::new())
            .map_err(failed)?;
    }
    let mut int96 = Vec::new();
    if let Purpose::Rows(target) = purpose
        && has_int96(metadata.parquet_schema())
    {
        let file = Arc::new(SerializedFileReader::new(open()?).map_err(failed)?);
        let (schema, checks) = choose_units(name, file, metadata.schema(), target)?;
        let options = ArrowReaderOptions::new().with_schema(Arc::new(schema));
        metadata = ArrowReaderMetadata::try_new(Arc::clone(metadata.metadata()), options)
            .map_err(failed)?;
        int96 = checks;
    }
    let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(input, metadata);
    let schema = SchemaRef::clone(builder.schema());
    let rows = u64::try_from(builder.metadata().file_metadata().num_rows()).unwrap_or(0);
    let wanted = match purpose {
        Purpose::Checking(columns) => {
            let fields = schema.fields().iter().enumerate();
            let wanted = fields.filter(|(_, field)| columns.contains(field.name()));
            ProjectionMask::roots(builder.parquet_schema(), wanted.map(|(position, _)| position))
        }
        Purpose::Rows(_) => ProjectionMask::all(),
    };
    let batch_rows = match purpose {
        Purpose::Rows(Some(target)) => vector::batch_rows(&to_arrow(target), batch_rows),
        Purpose::Rows(None) => vector::batch_rows(&schema, batch_rows),
        Purpose::Checking(_) => batch_rows,
    };
    let builder = builder.with_projection(wanted).with_batch_size(batch_rows);
    let reader = builder.build().map_err(failed)?;
    Ok(Decoder::Parquet { reader: Box::new(reader), schema, rows, int96 })
}

/// Corrects a footer whose row count is not that of its row groups. Some writers leave it at zero,
/// and Arrow's reader then returns no rows.
fn recounted(footer: &ParquetMetaData) -> Option<ParquetMetaData> {
    let (file, groups) = (footer.file_metadata(), footer.row_groups());
    let rows = groups.iter().fold(0_i64, |rows, group| rows.saturating_add(group.num_rows()));
    (rows != file.num_rows()).then(|| {
        let (writer, pairs) =
            (file.created_by().map(str::to_owned), file.key_value_metadata().cloned());
        let (schema, orders) = (file.schema_descr_ptr(), file.column_orders().cloned());
        let file = FileMetaData::new(file.version(), rows, writer, pairs, schema, orders);
        ParquetMetaData::new(file, groups.to_vec())
    })
}

fn open_arrow_file(source: &Source, name: &str) -> Result<Decoder, Error> {
    let format = Format::ArrowFile;
    let file = BufReader::new(file_of(source, format)?);
    let failed = |source| Error::Arrow { name: name.to_owned(), format, source };
    let reader = FileReader::try_new(file, None).map_err(failed)?;
    Ok(Decoder::File { reader: Box::new(reader) })
}

impl ColumnarBatches {
    pub(crate) fn new(
        decoder: Decoder,
        file: &DataFile,
        format: Format,
        schema: &Schema,
        defaulted: &[String],
    ) -> Result<Self, Error> {
        let (columns, mut masked) = (decoder.schema(), defaulted.to_vec());
        masked.retain(|name| columns.column_with_name(&omitted::mask_name(name)).is_some());
        let mut schema = crate::align::with_nullable(schema, &masked);
        schema.fields.extend(masked.iter().map(|name| alluvium_types::Field {
            id: alluvium_types::FieldId(0),
            name: omitted::mask_name(name),
            data_type: alluvium_types::DataType::Boolean,
            nullable: false,
        }));
        let alignment = Alignment::of_columns(file, &columns, &schema, defaulted)?;
        Ok(Self { decoder, name: file.source.name(), format, alignment, rest: None, rows: 0 })
    }

    pub(crate) fn schema(&self) -> &Schema {
        self.alignment.schema()
    }

    /// Returns the rows read so far, and how many there are when the file says it.
    pub(crate) fn rows(&self) -> (u64, Option<u64>) {
        (self.rows, self.decoder.rows())
    }

    pub(crate) fn next(&mut self, rejects: &mut Rejects) -> Result<Option<RecordBatch>, Error> {
        loop {
            let next = match self.rest.take() {
                Some(rest) => Some(rest),
                None => self.decoder.next_caught(&self.name, self.format, self.rows)?,
            };
            let Some(mut batch) = next else { return Ok(None) };
            if batch.num_rows() == 0 {
                continue;
            }
            let rows = self.alignment.batch_rows(batch.num_rows());
            if rows < batch.num_rows() {
                self.rest = Some(batch.slice(rows, batch.num_rows() - rows));
                batch = batch.slice(0, rows);
            }
            let mut good = Vec::new();
            self.align(&batch, self.rows + 1, rejects, &mut good)?;
            self.rows += batch.num_rows() as u64;
            let joined = concat_batches(&to_arrow(self.alignment.schema()), &good);
            let (name, format) = (self.name.clone(), self.format);
            let (rows, masks) =
                omitted::split(joined.map_err(|source| Error::Arrow { name, format, source })?);
            let at = Location::Row(self.rows);
            return omitted::join(rows, masks)
                .map(Some)
                .map_err(|source| Error::Rows { at, source });
        }
    }

    /// Converts the rows from number `first` on, and finds those to reject by bisection.
    fn align(
        &self,
        batch: &RecordBatch,
        first: u64,
        rejects: &mut Rejects,
        good: &mut Vec<RecordBatch>,
    ) -> Result<(), Error> {
        let rows = batch.num_rows();
        let convert =
            || self.alignment.batch(batch.columns(), rows, |row| Location::Row(first + row as u64));
        let converted = catch_unwind(AssertUnwindSafe(convert)).unwrap_or_else(|_panic| {
            Err(Error::Damaged { name: self.name.clone(), format: self.format, row: first })
        });
        match converted {
            Ok(batch) => {
                rejects.note((first..).take(rows).map(|row| (Location::Row(row), None)));
                good.push(batch);
            }
            Err(error) if 1 < rows && rejects.is_on() && is_of_one_row(&error) => {
                let half = rows / 2;
                self.align(&batch.slice(0, half), first, rejects, good)?;
                self.align(&batch.slice(half, rows - half), first + half as u64, rejects, good)?;
            }
            Err(error) => rejects.add(error, || None)?,
        }
        Ok(())
    }
}
