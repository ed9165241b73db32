//! Sequential reads of a dataset.

use std::path::Path;

use arrow::array::RecordBatch;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use lance::Dataset;

use crate::error::{Error, location};

/// Returns all rows of the newest version of the dataset at an absolute `path`, in order.
///
/// # Errors
/// When there is no readable dataset.
pub async fn scan(path: &Path) -> Result<BoxStream<'static, Result<RecordBatch, Error>>, Error> {
    let dataset = Box::pin(Dataset::open(location(path)?)).await?;
    let batches = dataset.scan().try_into_stream().await?;
    Ok(batches.map_err(Error::from).boxed())
}
