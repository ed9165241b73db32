//! The row groups of a file, which a writer can copy without encoding them again.

use arrow::array::RecordBatch;
use bytes::Bytes;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::ParquetError;
use parquet::file::metadata::{PageIndexPolicy, RowGroupMetaData};
use parquet::file::page_index::column_index::ColumnIndexMetaData;
use parquet::file::writer::SerializedFileWriter;

use crate::error::{Error, Result};
use crate::reader::{Projection, guarded, open_groups};

/// One row group of a file in memory.
#[derive(Debug, Clone)]
pub struct RowGroup {
    file: Bytes,
    footer: ArrowReaderMetadata,
    number: usize,
}

/// Returns the row groups of a file, in order.
///
/// # Errors
/// `Decode` if the bytes are not a whole file.
pub fn row_groups(file: &Bytes) -> Result<Vec<RowGroup>> {
    let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Optional);
    let footer = guarded(|| crate::schema_hint::load(file, options).map_err(Error::Decode))?;
    let group = |number| RowGroup { file: file.clone(), footer: footer.clone(), number };
    Ok((0..footer.metadata().num_row_groups()).map(group).collect())
}

impl RowGroup {
    /// Returns its batches one by one.
    ///
    /// # Errors
    /// As [`crate::open`].
    pub fn open(&self) -> Result<impl Iterator<Item = Result<RecordBatch>> + use<>> {
        guarded(|| open_groups(&self.file, &self.footer, &[self.number], &Projection::All))
    }

    /// Returns the number of rows that its footer claims.
    #[must_use]
    pub fn rows(&self) -> u64 {
        u64::try_from(self.metadata().num_rows()).unwrap_or(0)
    }

    pub(crate) fn metadata(&self) -> &RowGroupMetaData {
        self.footer.metadata().row_group(self.number)
    }

    /// Appends its pages, statistics and page indexes to another file.
    pub(crate) fn append_to(
        &self,
        file: &mut SerializedFileWriter<Vec<u8>>,
    ) -> std::result::Result<(), ParquetError> {
        let (footer, rows) = (self.footer.metadata(), self.metadata().num_rows());
        let mut group = file.next_row_group()?;
        for (leaf, chunk) in self.metadata().columns().iter().enumerate() {
            let bounds = footer.column_index().and_then(|all| all.get(self.number)?.get(leaf));
            let offsets = footer.offset_index().and_then(|all| all.get(self.number)?.get(leaf));
            let written = ColumnCloseResult {
                bytes_written: chunk.compressed_size().try_into()?,
                rows_written: rows.try_into()?,
                metadata: chunk.clone(),
                bloom_filter: None,
                column_index: bounds.filter(|it| !matches!(it, ColumnIndexMetaData::NONE)).cloned(),
                offset_index: offsets.cloned(),
            };
            group.append_column(&self.file, written)?;
        }
        group.close().map(drop)
    }
}
