//! Reads all rows of one data file in order, without a plan and without tombstones.

use std::sync::Arc;

use datafusion::parquet::arrow::async_reader::{
    ParquetObjectReader, ParquetRecordBatchStream, ParquetRecordBatchStreamBuilder,
};

use alluvium_rows::vector::batch_rows;
use alluvium_semantics::error::Error;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::LogIndex;

use crate::cache::footers::read_footer;
use crate::memory::batch_split::BATCH_ROWS;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;

/// Opens an attested file for the rows of the entry at `index`. They have the file's own schema.
pub async fn open(
    dataset: &DatasetAt,
    scope: &QueryScope,
    (file, index): (&FileRecord, LogIndex),
) -> Result<ParquetRecordBatchStream<ParquetObjectReader>, Error> {
    let attested = file.attested().expect("only attested files are read");
    let open = scope.stores.admit(&dataset.record.bucket, dataset.key(), file, attested)?;
    let mut reader = ParquetObjectReader::new(open.store, open.path).with_file_size(open.len_bytes);
    let footer = read_footer(&mut reader, Default::default()).await;
    let builder = footer.map(|it| ParquetRecordBatchStreamBuilder::new_with_metadata(reader, it));
    let stream = builder.and_then(|builder| {
        let rows = batch_rows(builder.schema(), batch_rows(&dataset.arrow, BATCH_ROWS));
        builder.with_batch_size(rows).build()
    });
    stream.map_err(|source| failed(dataset, index, source))
}

/// Returns the error for the rows of an entry that cannot be read.
pub fn failed(
    dataset: &DatasetAt,
    index: LogIndex,
    source: impl std::error::Error + Send + Sync + 'static,
) -> Error {
    Error::Delta { dataset: dataset.name().to_owned(), index, source: Arc::new(source) }
}
