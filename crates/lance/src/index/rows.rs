//! Reads of some columns of a twin: by position, or in order.

use std::sync::Arc;

use alluvium_materialize::lance::backend::{LanceError, TwinReader};
use alluvium_types::FileId;
use arrow::array::RecordBatch;
use arrow::compute::cast;
use arrow::datatypes::{FieldRef, SchemaRef};
use async_trait::async_trait;
use futures::StreamExt as _;
use lance::dataset::fragment::{FileFragment, FragReadConfig, FragmentReader};
use lance_core::datatypes::Schema;
use lance_table::utils::stream::ReadBatchFutStream;

use crate::error::{catch_panic, invalid, library};
use crate::table::Snapshot;

const BATCH_ROWS: u32 = 16 * 1024;
/// For vectors and other nested columns.
const WIDE_BATCH_ROWS: u32 = 1024;
/// Up to this many rows, a task for each read costs more than the reads.
const SERIAL_ROWS_MAX: usize = 256;

/// What a reader is opened for.
#[derive(Debug, PartialEq)]
pub(super) struct ReaderKey {
    file: FileId,
    columns: SchemaRef,
    is_serial: bool,
}

async fn open(
    snapshot: &Snapshot,
    &ReaderKey { file, ref columns, is_serial }: &ReaderKey,
) -> Result<FragmentReader, LanceError> {
    let dataset = snapshot.all_rows().await?;
    let missing = || invalid(format!("data file {file} has no twin with these columns"));
    let mut fragment = snapshot.fragment(file).ok_or_else(missing)?.clone();
    fragment.deletion_file = None;
    let mut fields = dataset.schema().fields.clone();
    fields.retain(|field| columns.column_with_name(&field.name).is_some());
    let projection = Schema { fields, metadata: Default::default() };
    let fragment = FileFragment::new(Arc::clone(dataset), fragment);
    let scan_scheduler = is_serial.then(|| snapshot.serial_scheduler()).flatten();
    let config = FragReadConfig { scan_scheduler, ..FragReadConfig::default() };
    Box::pin(fragment.open(&projection, config)).await.map_err(library)
}

/// Returns rows with the order, metadata and nullability of `columns`.
fn conform(rows: &RecordBatch, columns: &SchemaRef) -> Result<RecordBatch, LanceError> {
    let column = |field: &FieldRef| {
        cast(rows.column(rows.schema().index_of(field.name())?), field.data_type())
    };
    let arrays = columns.fields().iter().map(column).collect::<Result<_, _>>().map_err(library)?;
    RecordBatch::try_new(Arc::clone(columns), arrays).map_err(library)
}

pub(super) async fn take(
    snapshot: &Snapshot,
    file: FileId,
    positions: &[u32],
    columns: &SchemaRef,
) -> Result<RecordBatch, LanceError> {
    let is_serial = positions.len() <= SERIAL_ROWS_MAX;
    let key = ReaderKey { file, columns: Arc::clone(columns), is_serial };
    let reader = match snapshot.pools.readers.take(&key) {
        Some(reader) => reader,
        None => Box::new(open(snapshot, &key).await?),
    };
    let rows = reader.take_as_batch(positions, None).await.map_err(library)?;
    snapshot.pools.readers.put(key, reader);
    conform(&rows, columns)
}

pub(super) struct Columns {
    columns: SchemaRef,
    batches: ReadBatchFutStream,
    /// Owns the scheduler that the batches are read through.
    _reader: FragmentReader,
}

impl Columns {
    pub(super) async fn open(
        snapshot: &Snapshot,
        file: FileId,
        columns: &SchemaRef,
    ) -> Result<Self, LanceError> {
        let is_wide = columns.fields().iter().any(|field| field.data_type().is_nested());
        let key = ReaderKey { file, columns: Arc::clone(columns), is_serial: false };
        let reader = open(snapshot, &key).await?;
        let batches = reader.read_all(if is_wide { WIDE_BATCH_ROWS } else { BATCH_ROWS }).await;
        Ok(Self {
            columns: Arc::clone(columns),
            batches: batches.map_err(library)?,
            _reader: reader,
        })
    }
}

#[async_trait]
impl TwinReader for Columns {
    async fn next(&mut self) -> Result<Option<RecordBatch>, LanceError> {
        catch_panic(async move {
            let Some(batch) = self.batches.next().await else { return Ok(None) };
            conform(&batch.await.map_err(library)?, &self.columns).map(Some)
        })
        .await
    }
}
