//! The rows of a load that their table refuses, and that go to the next table of the load.

use alluvium_engine::Loader;
use alluvium_ingest::FrameConverter;
use arrow::array::RecordBatch;
use futures::TryStreamExt as _;

use crate::failures::{ingest_status, rows_status};
use crate::session_errors::WriteError;

/// The last columns of rows that may be set aside. They say where each row is from.
pub const ORIGIN_COLUMNS: [&str; 3] = ["_alluvium_file", "_alluvium_line", "_alluvium_record"];

/// Adds rows to a load. If they have their origins, bad ones are set aside.
pub(super) async fn push(loader: &mut Loader, mut rows: RecordBatch) -> Result<(), WriteError> {
    let first = rows.num_columns().saturating_sub(ORIGIN_COLUMNS.len());
    let last = rows.schema_ref().fields()[first..].iter().map(|it| it.name().as_str());
    if !last.eq(ORIGIN_COLUMNS) {
        return Ok(loader.push(rows).await?);
    }
    let labels = ["file", "line", "record"].map(|name| (name, rows.remove_column(first), true));
    let labels = RecordBatch::try_from_iter_with_nullable(labels);
    let labels = labels.map_err(|error| rows_status(&error.into()))?;
    Ok(loader.push_or_reject(rows, &labels).await?)
}

/// Adds the rows that were set aside to the current table, and returns their number.
pub(super) async fn record(loader: &mut Loader) -> Result<u64, WriteError> {
    let (mut rejected, mut count) = (loader.take_rejected(), 0);
    while let Some(batch) = rejected.try_next().await? {
        let table = loader.describe().await?;
        let converter = FrameConverter::new(batch.schema_ref(), &table.schema, &table.defaulted);
        let mut converter = converter.map_err(|error| ingest_status(&error))?;
        for rows in converter.convert(&batch) {
            loader.push(rows.map_err(|error| ingest_status(&error))?).await?;
        }
        count += batch.num_rows() as u64;
    }
    Ok(count)
}
