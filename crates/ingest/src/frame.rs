//! Rows that are already in memory, such as a data frame. The rules are those of an Arrow file.

use alluvium_types::Schema;
use arrow::array::RecordBatch;
use arrow::datatypes::Schema as ArrowSchema;

use crate::align::Alignment;
use crate::{DataFile, Error, Input, Location, Source, infer};

/// Converts batches to the columns of a table.
#[derive(Debug)]
pub struct FrameConverter {
    alignment: Alignment,
    rows: u64,
}

fn request() -> DataFile {
    Source { input: Input::Received(Default::default()), format: None }.into()
}

/// Returns the schema of a new table for a frame.
///
/// # Errors
/// If a column cannot be stored, or a key column is missing.
pub fn infer_frame(frame: &ArrowSchema, key_columns: &[String]) -> Result<Schema, Error> {
    infer::columnar_schema(&request().name(), frame, key_columns)
}

impl FrameConverter {
    /// Matches the columns by name. Its batches omit the `defaulted` columns that the frame lacks.
    ///
    /// # Errors
    /// If the frame has an unknown column, or lacks a required one.
    pub fn new(frame: &ArrowSchema, table: &Schema, defaulted: &[String]) -> Result<Self, Error> {
        Ok(Self { alignment: Alignment::of_columns(&request(), frame, table, defaulted)?, rows: 0 })
    }

    /// Converts the next batch, which has the frame's schema, in slices of bounded size.
    pub fn convert<'a>(
        &'a mut self,
        batch: &'a RecordBatch,
    ) -> impl Iterator<Item = Result<RecordBatch, Error>> + Send + 'a {
        let (rows, step) = (batch.num_rows(), self.alignment.batch_rows(batch.num_rows().max(1)));
        (0..rows).step_by(step).map(move |start| {
            let (slice, first) = (batch.slice(start, step.min(rows - start)), self.rows + 1);
            self.rows += slice.num_rows() as u64;
            let locate = |row| Location::Row(first + row as u64);
            self.alignment.batch(slice.columns(), slice.num_rows(), locate)
        })
    }
}
