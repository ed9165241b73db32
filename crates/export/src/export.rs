//! An export in progress.

use std::fs::File;
use std::io::Write as _;

use alluvium_rows::text::Formulas;
use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};

use crate::columns;
use crate::destination::Destination;
use crate::encoder::Encoder;
use crate::error::Error;

/// Writes batches to a destination. It blocks on the disk, so it needs a thread of its own.
pub struct Export {
    schema: SchemaRef,
    sink: Sink,
    destination: Destination,
}

enum Sink {
    File(Encoder, File),
    Lance(alluvium_lance::Writer),
}

impl Export {
    /// Begins an export of rows with this schema.
    ///
    /// # Errors
    /// When the format cannot hold a column, or the destination cannot be written.
    pub fn begin(destination: Destination, schema: &Schema) -> Result<Self, Error> {
        Self::begin_with(destination, schema, Formulas::Keep)
    }

    /// Begins an export, and chooses how CSV writes text that looks like a formula.
    ///
    /// # Errors
    /// As [`Export::begin`].
    pub fn begin_with(
        destination: Destination,
        schema: &Schema,
        formulas: Formulas,
    ) -> Result<Self, Error> {
        let format = destination.format;
        let schema = columns::output_schema(schema, format)?;
        let path = destination.staged();
        let sink = match Encoder::new(format, &schema, formulas)? {
            Some(encoder) => {
                Sink::File(encoder, File::create(path).map_err(|error| destination.failed(error))?)
            }
            None => Sink::Lance(alluvium_lance::Writer::create(&path, &schema)?),
        };
        Ok(Self { schema, sink, destination })
    }

    /// Adds rows.
    ///
    /// # Errors
    /// When the format cannot hold a value, or a write fails. Call [`Export::abort`] then.
    pub async fn write(&mut self, batch: &RecordBatch) -> Result<(), Error> {
        let batch = columns::convert(batch, &self.schema, self.destination.format)?;
        match &mut self.sink {
            Sink::File(encoder, file) => {
                let bytes = encoder.encode(&batch)?;
                file.write_all(&bytes).map_err(|error| self.destination.failed(error))
            }
            Sink::Lance(writer) => Ok(writer.write(batch).await?),
        }
    }

    /// Completes the output and moves it to its path; returns its size in bytes.
    ///
    /// # Errors
    /// When a write fails, or the path was taken meanwhile.
    pub async fn finish(self) -> Result<u64, Error> {
        match self.sink {
            Sink::File(encoder, mut file) => {
                let bytes = encoder.finish()?;
                let written = file.write_all(&bytes).and_then(|()| file.sync_all());
                written.map_err(|error| self.destination.failed(error))?;
            }
            Sink::Lance(writer) => writer.finish().await?,
        }
        self.destination.publish()
    }

    /// Deletes what was written.
    pub async fn abort(self) {
        match self.sink {
            Sink::File(..) => {}
            Sink::Lance(writer) => writer.abort().await,
        }
    }
}
