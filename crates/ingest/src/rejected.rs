//! Rows that are set aside instead of failing a load.

use alluvium_types::Schema;
use arrow::array::RecordBatch;
use arrow::compute::filter_record_batch;

use crate::{Error, Location};

/// A row that could not be read.
#[derive(Debug)]
#[non_exhaustive]
pub struct Rejected {
    /// Its line or row.
    pub at: Location,
    /// What is wrong with it.
    pub reason: Error,
    /// The row itself, if the file is text.
    pub text: Option<String>,
}

/// Where a row of a batch is in its file, and the row itself if the file is text.
pub type RowOrigin = (Location, Option<String>);

/// The rejected rows of a reader.
pub(crate) struct Rejects {
    /// `None` if a bad row is an error.
    pub(crate) rows: Option<Vec<Rejected>>,
    /// Of the rows of the last batch, if bad rows are set aside.
    pub(crate) origins: Vec<RowOrigin>,
}

impl Rejects {
    pub(crate) fn is_on(&self) -> bool {
        self.rows.is_some()
    }

    /// Notes the origins of the next rows of a batch, since the table may yet refuse them.
    pub(crate) fn note(&mut self, origins: impl Iterator<Item = RowOrigin>) {
        if self.is_on() {
            self.origins.extend(origins);
        }
    }

    /// Sets aside the rows of a batch whose keys no table can store.
    pub(crate) fn without_long_keys(
        &mut self,
        table: &Schema,
        batch: RecordBatch,
    ) -> Result<RecordBatch, Error> {
        let has_key = table
            .key_columns
            .iter()
            .all(|name| batch.column_by_name(name).is_some_and(|values| values.null_count() == 0));
        let (Some(rows), Some(&(at, _)), true) = (&mut self.rows, self.origins.first(), has_key)
        else {
            return Ok(batch);
        };
        let failed = |source| Error::Rows { at, source };
        let mut is_kept = vec![true; batch.num_rows()];
        for (row, source) in alluvium_rows::long_keys(table, &batch).map_err(failed)? {
            let (at, text) = self.origins[row].clone();
            rows.push(Rejected { at, reason: Error::Rows { at, source }, text });
            is_kept[row] = false;
        }
        let mut flags = is_kept.iter();
        self.origins.retain(|_| flags.next() == Some(&true));
        filter_record_batch(&batch, &is_kept.into()).map_err(|source| failed(source.into()))
    }

    /// Sets a row aside, or returns the error.
    pub(crate) fn add(
        &mut self,
        reason: Error,
        text: impl FnOnce() -> Option<String>,
    ) -> Result<(), Error> {
        match (&mut self.rows, reason.place().0) {
            (Some(rows), Some(at)) if is_of_one_row(&reason) => {
                rows.push(Rejected { at, reason, text: text() });
                Ok(())
            }
            _ => Err(reason),
        }
    }
}

/// Returns whether reading can go on with the next row. After a stray quote it cannot, and an
/// ambiguous value or an unknown column concerns the whole file.
pub(crate) fn is_of_one_row(error: &Error) -> bool {
    matches!(
        error,
        Error::Ragged { .. }
            | Error::Totals { .. }
            | Error::RepeatedHeader { .. }
            | Error::NotUtf8 { .. }
            | Error::NotText { .. }
            | Error::Value { .. }
            | Error::Inexact { .. }
            | Error::NestedKey { .. }
            | Error::Offset { .. }
            | Error::Null { .. }
            | Error::Json { .. }
            | Error::NotAnObject { .. }
            | Error::TwiceAt { .. }
            | Error::Vector { .. }
            | Error::NumpyText { .. }
            | Error::Rows {
                source: alluvium_rows::Error::Inexact { .. }
                    | alluvium_rows::Error::NestedNull { .. },
                ..
            }
    )
}
