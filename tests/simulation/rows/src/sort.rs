//! The sorter of simulated rows. Whatever the columns, it orders by log index and then by bytes.

use alluvium_types::{FieldId, Schema};

use crate::array::RecordBatch;
use crate::{Error, INDEX_COLUMN};

/// Collects rows.
#[derive(Debug)]
pub struct Sorter(Vec<RecordBatch>);

/// The rows in order, one in each batch.
#[derive(Debug)]
pub struct SortedRows(std::vec::IntoIter<RecordBatch>);

#[expect(clippy::missing_errors_doc, reason = "only the real one fails")]
impl Sorter {
    /// Returns an empty one.
    pub fn new(
        _schema: &Schema,
        _columns: &[FieldId],
        _directory: &std::path::Path,
    ) -> Result<Self, Error> {
        Ok(Self(Vec::new()))
    }

    /// Adds rows.
    pub fn push(&mut self, rows: &RecordBatch) -> Result<(), Error> {
        self.0.extend((0..rows.num_rows()).map(|row| rows.slice(row, 1)));
        Ok(())
    }

    /// Sorts them.
    pub fn finish(mut self) -> Result<SortedRows, Error> {
        self.0.sort_by_cached_key(|row| {
            (row.column_by_name(INDEX_COLUMN).cloned(), row.columns().to_vec())
        });
        Ok(SortedRows(self.0.into_iter()))
    }
}

impl SortedRows {
    /// Returns the next row.
    ///
    /// # Errors
    /// None: only the real one fails.
    pub fn next_batch(&mut self, _rows_max: usize) -> Result<Option<RecordBatch>, Error> {
        Ok(self.0.next())
    }
}
