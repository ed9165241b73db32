//! Output formats, and the writers that encode batches in them.
//!
//! Values are never altered: a type that a format cannot represent is refused before the first
//! byte, or written by the rules of `alluvium_rows::text`. The output of a writer is one document.

use alluvium_parquet::StreamedFile;
use alluvium_rows::text::{
    EmptyString, Formulas, JsonRows, LargeIntegers, csv_header, csv_lines, flatten,
};
use alluvium_types::ErrorKind;
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use arrow::json::writer::{JsonArray, LineDelimited};
use bytes::Bytes;
use serde_json::json;
use tonic::Status;

use crate::failures::{chain, status};

/// A format of rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// One document with the rows as objects.
    Json,
    /// An object a line.
    Ndjson,
    /// A header, and a line for each row.
    Csv,
    /// The Arrow IPC stream format.
    ArrowStream,
    /// Apache Parquet.
    Parquet,
}

impl Format {
    /// Every format, the preferred first.
    pub(crate) const ALL: [Self; 5] =
        [Self::Json, Self::Ndjson, Self::Csv, Self::ArrowStream, Self::Parquet];

    /// Returns the media type.
    pub(crate) const fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Ndjson => "application/x-ndjson",
            Self::Csv => "text/csv",
            Self::ArrowStream => "application/vnd.apache.arrow.stream",
            Self::Parquet => "application/vnd.apache.parquet",
        }
    }
}

/// Writes rows in one format.
pub(crate) struct Writer {
    encoder: Encoder,
    /// What was written and not yet taken.
    ready: Vec<u8>,
}

enum Encoder {
    Json(JsonRows<JsonArray>),
    Ndjson(JsonRows<LineDelimited>),
    Csv(CsvLines),
    Arrow(Box<StreamWriter<Vec<u8>>>),
    Parquet(Box<StreamedFile>),
}

impl Writer {
    /// Begins a document of rows as they were at an index.
    pub(crate) fn begin(format: Format, schema: &SchemaRef, index: u64) -> Result<Self, Status> {
        let mut ready = Vec::new();
        let encoder = match format {
            Format::Json => {
                refuse_same_names(schema)?;
                ready = json_head(schema, index);
                Encoder::Json(JsonRows::new(LargeIntegers::Strings))
            }
            Format::Ndjson => {
                refuse_same_names(schema)?;
                Encoder::Ndjson(JsonRows::new(LargeIntegers::Strings))
            }
            Format::Csv => Encoder::Csv(CsvLines::default()),
            Format::ArrowStream => {
                let writer = StreamWriter::try_new(Vec::new(), schema).map_err(|e| encoding(&e))?;
                Encoder::Arrow(Box::new(writer))
            }
            Format::Parquet => {
                let no_type = |error| {
                    let message = format!("cannot write this result as Parquet: {}", chain(&error));
                    status(
                        ErrorKind::InvalidArgument,
                        message,
                        hint("cast the column, or request another format"),
                    )
                };
                Encoder::Parquet(Box::new(StreamedFile::new(schema).map_err(no_type)?))
            }
        };
        let mut writer = Self { encoder, ready };
        if format == Format::Csv {
            // The header, also when there is no row.
            writer.write(&RecordBatch::new_empty(SchemaRef::clone(schema)))?;
        }
        Ok(writer)
    }

    /// Adds rows.
    pub(crate) fn write(&mut self, batch: &RecordBatch) -> Result<(), Status> {
        let written = match &mut self.encoder {
            Encoder::Json(rows) => rows.write(batch),
            Encoder::Ndjson(rows) => rows.write(batch),
            Encoder::Csv(lines) => lines.write(batch),
            Encoder::Arrow(writer) => writer.write(batch),
            Encoder::Parquet(file) => return file.write(batch).map_err(|error| parquet(&error)),
        };
        written.map_err(|error| encoding(&error))
    }

    /// Returns what was written since the last time.
    pub(crate) fn take(&mut self) -> Result<Bytes, Status> {
        let mut ready = std::mem::take(&mut self.ready);
        let written = match &mut self.encoder {
            Encoder::Json(rows) => rows.take(),
            Encoder::Ndjson(rows) => rows.take(),
            Encoder::Csv(lines) => lines.take(),
            Encoder::Arrow(writer) => {
                writer.flush().map_err(|error| encoding(&error))?;
                std::mem::take(writer.get_mut())
            }
            Encoder::Parquet(file) => file.take(),
        };
        if ready.is_empty() {
            return Ok(Bytes::from(written));
        }
        ready.extend(written);
        Ok(Bytes::from(ready))
    }

    /// Ends the document and returns the rest of it.
    pub(crate) fn end(mut self) -> Result<Bytes, Status> {
        match &mut self.encoder {
            Encoder::Json(rows) => {
                rows.finish().map_err(|error| encoding(&error))?;
                let mut rest = self.take()?.to_vec();
                rest.extend_from_slice(b"}\n");
                return Ok(Bytes::from(rest));
            }
            Encoder::Ndjson(rows) => rows.finish().map_err(|error| encoding(&error))?,
            Encoder::Csv(_) => {}
            Encoder::Arrow(writer) => writer.finish().map_err(|error| encoding(&error))?,
            Encoder::Parquet(_) => {}
        }
        match self.encoder {
            Encoder::Parquet(file) => {
                Ok(Bytes::from(file.finish().map_err(|error| parquet(&error))?))
            }
            Encoder::Json(_) | Encoder::Ndjson(_) | Encoder::Csv(_) | Encoder::Arrow(_) => {
                self.take()
            }
        }
    }
}

/// Rows as lines of CSV, below a header.
#[derive(Default)]
struct CsvLines {
    written: Vec<u8>,
    has_header: bool,
}

impl CsvLines {
    fn write(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        if !std::mem::replace(&mut self.has_header, true) {
            let names = batch.schema_ref().fields().iter().map(|field| field.name().as_str());
            self.written.extend(csv_header(names, Formulas::Keep).into_bytes());
        }
        let lines =
            csv_lines(&flatten(batch, LargeIntegers::Strings)?, Formulas::Keep, EmptyString::Bare);
        self.written.extend(lines.map_err(|(_, error)| error)?.into_bytes());
        Ok(())
    }

    fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.written)
    }
}

/// Returns rows as a JSON array with an object for each.
///
/// # Errors
/// When a value has no text.
pub(crate) fn json_rows(batches: &[RecordBatch]) -> Result<String, ArrowError> {
    let mut rows = JsonRows::<JsonArray>::new(LargeIntegers::Strings);
    batches.iter().try_for_each(|batch| rows.write(batch))?;
    rows.finish()?;
    Ok(String::from_utf8(rows.take()).expect("JSON is text"))
}

/// Returns the document up to its rows: what `alluvium sql -o json` prints, with the types beside the names.
fn json_head(schema: &SchemaRef, index: u64) -> Vec<u8> {
    let column = |field: &arrow::datatypes::FieldRef| json!({ "name": field.name(), "type": type_name(field.data_type()) });
    let columns: Vec<_> = schema.fields().iter().map(column).collect();
    format!("{{\"index\":{index},\"columns\":{},\"rows\":", json!(columns)).into_bytes()
}

/// Returns the name that a dataset has for a type, or Arrow's where no dataset has it.
pub(crate) fn type_name(data_type: &arrow::datatypes::DataType) -> String {
    let field = arrow::datatypes::Field::new("column", data_type.clone(), true);
    let schema = arrow::datatypes::Schema::new(vec![field]);
    let known = alluvium_rows::from_arrow(&schema, &[]).ok();
    let known = known.and_then(|schema| Some(schema.fields.first()?.data_type.to_string()));
    known.unwrap_or_else(|| data_type.to_string())
}

/// Refuses columns of one name where rows are objects: readers would see one of the two.
fn refuse_same_names(schema: &SchemaRef) -> Result<(), Status> {
    let names: Vec<&String> = schema.fields().iter().map(|field| field.name()).collect();
    let twice = (1..names.len()).find(|at| names[..*at].contains(&names[*at]));
    let Some(at) = twice else { return Ok(()) };
    let message = format!("cannot write the result as JSON: duplicate column name {:?}", names[at]);
    Err(status(
        ErrorKind::InvalidArgument,
        message,
        hint("rename one column with AS, or request CSV or Arrow"),
    ))
}

fn hint(text: &str) -> Option<String> {
    Some(text.to_owned())
}

fn encoding(error: &ArrowError) -> Status {
    status(ErrorKind::Internal, format!("cannot encode the result: {error}"), None)
}

fn parquet(error: &alluvium_parquet::Error) -> Status {
    status(ErrorKind::Internal, format!("cannot encode the result: {}", chain(error)), None)
}

#[cfg(test)]
mod tests;
