//! Streaming writes of a new dataset.
//!
//! Lance pulls batches from a stream; the writer turns that into calls that push. Lance makes
//! progress only while one of these calls is awaited.

use std::panic::AssertUnwindSafe;
use std::path::Path;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use futures::channel::mpsc;
use futures::future::{self, BoxFuture, Either, FusedFuture as _};
use futures::{FutureExt as _, SinkExt as _};
use lance::dataset::{InsertBuilder, WriteParams};
use lance::deps::datafusion::error::DataFusionError;
use lance::deps::datafusion::execution::SendableRecordBatchStream;
use lance::deps::datafusion::physical_plan::stream::RecordBatchStreamAdapter;

use crate::error::{Error, location};
use crate::schema::check_column;

/// Lance buffers up to 8 MiB for each column of a file. Ending the files of a wide table early
/// keeps the sum near this number of values.
const FILE_VALUES_MAX: usize = 16 << 20;
const FILE_ROWS_MIN: usize = 4 << 10;
const FILE_ROWS_MAX: usize = 1 << 20;
const FILE_VERSION: &str = "2.1";

/// Writes batches into a new dataset. Nothing is committed before [`Writer::finish`].
pub struct Writer {
    batches: mpsc::Sender<Result<RecordBatch, DataFusionError>>,
    /// Ends with the number of rows in the committed dataset.
    task: future::Fuse<BoxFuture<'static, Result<usize, Error>>>,
    rows: usize,
}

impl Writer {
    /// Begins a dataset at an absolute `path` where there is none.
    ///
    /// # Errors
    /// When Lance cannot hold a column or address the path.
    pub fn create(path: &Path, schema: &SchemaRef) -> Result<Self, Error> {
        schema.fields().iter().try_for_each(|column| check_column(column))?;
        let location = location(path)?.to_owned();
        let file_rows = FILE_VALUES_MAX / schema.flattened_fields().len().max(1);
        let parameters = WriteParams {
            max_rows_per_file: file_rows.clamp(FILE_ROWS_MIN, FILE_ROWS_MAX),
            data_storage_version: Some(FILE_VERSION.parse()?),
            ..WriteParams::default()
        };
        let (batches, receiver) = mpsc::channel(0);
        let stream: SendableRecordBatchStream =
            Box::pin(RecordBatchStreamAdapter::new(SchemaRef::clone(schema), receiver));
        let writing = async move {
            let insert = InsertBuilder::new(location.as_str()).with_params(&parameters);
            let dataset = Box::pin(insert.execute_stream(stream)).await?;
            Ok(dataset.count_rows(None).await?)
        };
        let task = AssertUnwindSafe(writing)
            .catch_unwind()
            .map(|ended| ended.unwrap_or_else(|payload| Err(Error::of_panic(&*payload))));
        Ok(Self { batches, task: task.boxed().fuse(), rows: 0 })
    }

    /// Adds rows of the writer's schema.
    ///
    /// # Errors
    /// When Lance fails. Only [`Writer::abort`] may be called afterwards.
    pub async fn write(&mut self, batch: RecordBatch) -> Result<(), Error> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.rows += batch.num_rows();
        let ended = match future::select(self.batches.feed(Ok(batch)), &mut self.task).await {
            Either::Left((Ok(()), _)) => return Ok(()),
            Either::Left((Err(_closed), task)) => task.await,
            Either::Right((ended, _)) => ended,
        };
        Err(Error::RowCount { written: self.rows, found: ended? })
    }

    /// Commits the dataset.
    ///
    /// # Errors
    /// When Lance fails.
    pub async fn finish(self) -> Result<(), Error> {
        let Self { batches, task, rows } = self;
        drop(batches);
        match task.await? {
            found if found == rows => Ok(()),
            found => Err(Error::RowCount { written: rows, found }),
        }
    }

    /// Stops without a commit, and waits until Lance no longer writes to the directory.
    pub async fn abort(self) {
        let Self { mut batches, task, .. } = self;
        if task.is_terminated() {
            return;
        }
        let cancelled = Err(DataFusionError::Execution("cancelled".to_owned()));
        // The sender is dropped after the error: Lance may read ahead before it reports one.
        let cancel = async move { batches.feed(cancelled).await };
        // Both only repeat the cancellation.
        drop(future::join(cancel, task).await);
    }
}
