//! Encoders of the formats that are one file: a batch in, its bytes out.

use alluvium_parquet::StreamedFile;
use alluvium_rows::text::{Formulas, JsonRows, LargeIntegers};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::writer::FileWriter;
use arrow::json::writer::LineDelimited;

use crate::csv;
use crate::error::Error;
use crate::format::Format;

pub(crate) enum Encoder {
    Parquet(Box<StreamedFile>),
    /// Holds the header until it is taken.
    Csv {
        header: String,
        formulas: Formulas,
    },
    Jsonl,
    Arrow(Box<FileWriter<Vec<u8>>>),
}

impl Encoder {
    /// Returns `None` for a format that is a directory.
    pub(crate) fn new(
        format: Format,
        schema: &SchemaRef,
        formulas: Formulas,
    ) -> Result<Option<Self>, Error> {
        Ok(Some(match format {
            Format::Lance => return Ok(None),
            Format::Parquet => Self::Parquet(Box::new(StreamedFile::new(schema).map_err(parquet)?)),
            Format::Csv => Self::Csv { header: csv::header(schema, formulas), formulas },
            Format::Jsonl => Self::Jsonl,
            Format::Arrow => {
                Self::Arrow(Box::new(FileWriter::try_new(Vec::new(), schema).map_err(arrow)?))
            }
        }))
    }

    /// Adds rows, and returns the bytes that are ready.
    pub(crate) fn encode(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, Error> {
        match self {
            Self::Parquet(file) => file.write(batch).map(|()| file.take()).map_err(parquet),
            Self::Csv { header, formulas } => {
                Ok((std::mem::take(header) + &csv::lines(batch, *formulas)?).into_bytes())
            }
            Self::Jsonl => json_lines(batch).map_err(|error| json_error(batch, error)),
            Self::Arrow(writer) => {
                writer.write(batch).map_err(arrow)?;
                Ok(std::mem::take(writer.get_mut()))
            }
        }
    }

    /// Returns the rest of the file.
    pub(crate) fn finish(self) -> Result<Vec<u8>, Error> {
        match self {
            Self::Parquet(file) => file.finish().map_err(parquet),
            Self::Csv { header, .. } => Ok(header.into_bytes()),
            Self::Jsonl => Ok(Vec::new()),
            Self::Arrow(writer) => writer.into_inner().map_err(arrow),
        }
    }
}

fn json_lines(batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
    let mut rows = JsonRows::<LineDelimited>::new(LargeIntegers::Numbers);
    rows.write(batch)?;
    Ok(rows.take())
}

/// Finds the column that failed: the JSON encoder does not name it.
fn json_error(batch: &RecordBatch, error: ArrowError) -> Error {
    let fails = |position| batch.project(&[position]).and_then(|one| json_lines(&one)).is_err();
    match (0..batch.num_columns()).find(|position| fails(*position)) {
        Some(at) => Error::value(Format::Jsonl, batch.schema_ref().field(at).name(), &error),
        None => Error::encode(Format::Jsonl, error),
    }
}

fn parquet(error: alluvium_parquet::Error) -> Error {
    Error::encode(Format::Parquet, error)
}

fn arrow(error: ArrowError) -> Error {
    Error::encode(Format::Arrow, error)
}
