//! Writing and reading a twin: a Lance file with the rows of one data file, in the same order.

use std::pin::Pin;
use std::sync::Arc;

use alluvium_materialize::lance::backend::{LanceError, Twin, TwinReader, TwinWriter};
use alluvium_stdx::Prng;
use alluvium_storage::layout::lance::TwinName;
use alluvium_types::{FileId, SchemaVersion};
use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use async_trait::async_trait;
use futures::TryStreamExt as _;
use lance_core::cache::LanceCache;
use lance_encoding::decoder::FilterExpression;
use lance_file::reader::{FileReader, FileReaderOptions};
use lance_file::writer::FileWriter;
use lance_io::ReadBatchParams;
use lance_io::scheduler::{ScanScheduler, SchedulerConfig};
use lance_io::stream::RecordBatchStream;
use lance_io::utils::CachedFileSize;
use object_store::path::Path;

use crate::error::{catch_panic, invalid, library};
use crate::store::{self, TableStore, lance_path};

mod chunker;
pub(crate) mod recipe;

use chunker::Chunker;

/// The stored bytes that a reader requests ahead of its caller.
const READ_AHEAD_BYTES: u64 = 32 << 20;
/// The stored bytes of a batch that a reader returns, on average.
const BATCH_BYTES: u64 = 4 << 20;
const BATCH_ROWS_MAX: u32 = 8 * 1024;

pub(crate) fn name_of(twin: &Twin) -> TwinName {
    TwinName { file: twin.file.0, schema_version: twin.schema_version.0, nonce: twin.nonce }
}

pub(crate) struct Writer {
    /// The twin, without its rows and size.
    twin: Twin,
    columns: SchemaRef,
    stored: SchemaRef,
    chunker: Chunker,
    file: FileWriter,
    _pin: store::Pin,
}

impl Writer {
    pub(crate) async fn create(
        store: &Arc<TableStore>,
        file: FileId,
        schema_version: SchemaVersion,
        columns: SchemaRef,
    ) -> Result<Self, LanceError> {
        let stored = Arc::new(recipe::file_schema(&columns).map_err(library)?);
        let schema = stored.as_ref().try_into().map_err(library)?;
        let nonce = Prng::from_machine().next_u64();
        let twin = Twin { file, schema_version, nonce, rows: 0, bytes: 0 };
        let key = store.name.twin(name_of(&twin));
        let object = store::for_lance(store).create(&lance_path(&key)).await.map_err(library)?;
        let (version, options) = (recipe::FILE_VERSION, recipe::writer_options());
        let file = lance_file::versions::create_writer(version, object, schema, options);
        let (file, chunker) = (file.map_err(library)?, Chunker::new(Arc::clone(&columns)));
        Ok(Self { twin, columns, stored, chunker, file, _pin: store.pin() })
    }

    async fn write_chunk(&mut self, chunk: Option<RecordBatch>) -> Result<(), LanceError> {
        let Some(chunk) = chunk else { return Ok(()) };
        let chunk = convert(chunk, &self.stored, |it, to| recipe::normalize(it, to))?;
        self.file.write_batch(&chunk).await.map_err(library)
    }
}

#[async_trait]
impl TwinWriter for Writer {
    async fn write(&mut self, rows: RecordBatch) -> Result<(), LanceError> {
        catch_panic(async move {
            let mut rows = convert(rows, &self.columns, |it, to| cast(it, to))?;
            while 0 < rows.num_rows() {
                let chunk = self.chunker.fill(&mut rows).map_err(library)?;
                self.write_chunk(chunk).await?;
            }
            Ok(())
        })
        .await
    }

    async fn finish(mut self: Box<Self>) -> Result<Twin, LanceError> {
        catch_panic(async move {
            let chunk = self.chunker.take().map_err(library)?;
            self.write_chunk(chunk).await?;
            let written = self.file.finish().await.map_err(library)?;
            if written.num_rows == 0 {
                return Err(invalid(format!(
                    "the twin of data file {} has no rows",
                    self.twin.file
                )));
            }
            Ok(Twin { rows: written.num_rows, bytes: written.size_bytes, ..self.twin })
        })
        .await
    }
}

pub(crate) struct Reader {
    store: Arc<TableStore>,
    key: Path,
    columns: SchemaRef,
    batches: Pin<Box<dyn RecordBatchStream>>,
}

impl Reader {
    pub(crate) async fn open(
        store: &Arc<TableStore>,
        twin: &Twin,
        columns: SchemaRef,
    ) -> Result<Self, LanceError> {
        let key = store.name.twin(name_of(twin));
        let batch_rows = BATCH_BYTES.saturating_mul(twin.rows) / twin.bytes.max(1);
        let batch_rows = u32::try_from(batch_rows).unwrap_or(u32::MAX).clamp(1, BATCH_ROWS_MAX);
        let open = async {
            let config = SchedulerConfig::new(READ_AHEAD_BYTES);
            let scheduler = ScanScheduler::new(store::for_lance(store), config);
            let file =
                scheduler.open_file(&lance_path(&key), &CachedFileSize::new(twin.bytes)).await?;
            let (cache, options) = (LanceCache::no_cache(), FileReaderOptions::default());
            let reader = FileReader::try_open(file, None, Arc::default(), &cache, options).await?;
            let (all, filter) = (ReadBatchParams::RangeFull, FilterExpression::no_filter());
            reader.read_stream(all, batch_rows, 1, filter).await
        };
        let batches = open.await.map_err(|error| read_error(store, &key, error))?;
        Ok(Self { store: Arc::clone(store), key, columns, batches })
    }
}

#[async_trait]
impl TwinReader for Reader {
    async fn next(&mut self) -> Result<Option<RecordBatch>, LanceError> {
        catch_panic(async move {
            let rows = self.batches.try_next().await;
            let rows = rows.map_err(|error| read_error(&self.store, &self.key, error))?;
            rows.map(|rows| convert(rows, &self.columns, |it, to| cast(it, to))).transpose()
        })
        .await
    }
}

/// Lance often keeps only the text of a store's error, so the store is asked what it found.
pub(crate) fn read_error(store: &TableStore, key: &Path, error: lance::Error) -> LanceError {
    match store.is_corrupt(key) {
        true => LanceError::Corrupt { key: key.to_string() },
        false => library(error),
    }
}

/// Returns `rows` with the given schema, which may differ in metadata and nullability.
fn convert(
    rows: RecordBatch,
    schema: &SchemaRef,
    convert_column: fn(&ArrayRef, &DataType) -> Result<ArrayRef, ArrowError>,
) -> Result<RecordBatch, LanceError> {
    let (found, columns, _) = rows.into_parts();
    let names = |schema: &SchemaRef| -> Vec<String> {
        schema.fields().iter().map(|field| field.name().clone()).collect()
    };
    if names(&found) != names(schema) {
        let (found, expected) = (names(&found).join(", "), names(schema).join(", "));
        return Err(invalid(format!("expected the columns {expected}, but found {found}")));
    }
    let columns = columns.iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| convert_column(column, field.data_type()));
    let columns = columns.collect::<Result<_, _>>().map_err(library)?;
    RecordBatch::try_new(Arc::clone(schema), columns).map_err(library)
}
