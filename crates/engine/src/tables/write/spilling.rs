//! Runs the blocking work of spilled collections off the async threads.

use alluvium_query::{Spill, Spool};
use arrow::record_batch::RecordBatch;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use crate::error::Error;
use crate::runtime::blocking::blocking;
use crate::tables::ddl::Tables;

/// Rows or hashes that are processed on an async thread.
const INLINE_ROWS_MAX: usize = 16_384;

/// Runs work on so many rows, on another thread if they are many.
pub(crate) async fn sized<T: Send + 'static>(
    rows: usize,
    work: impl FnOnce() -> Result<T, alluvium_query::Error> + Send + 'static,
) -> Result<T, Error> {
    Ok(if rows <= INLINE_ROWS_MAX { work() } else { blocking(work).await }?)
}

/// Returns the argument of [`sized`] for work that reads all of some rows.
pub(crate) fn size_of_spool(rows: &Spool) -> usize {
    if rows.is_spilled() { usize::MAX } else { rows.len() }
}

/// Returns the rows whose bits are set.
pub(crate) async fn select(
    rows: Spool,
    wanted: arrow::buffer::BooleanBuffer,
) -> Result<Spool, Error> {
    sized(size_of_spool(&rows), move || rows.select(&wanted)).await
}

/// Reads rows in groups of batches that fit in memory.
pub(crate) fn read_groups(rows: Spool) -> BoxStream<'static, Result<Vec<RecordBatch>, Error>> {
    let size = size_of_spool(&rows);
    let groups: Box<dyn Iterator<Item = _> + Send> = Box::new(rows.groups());
    stream::try_unfold(groups, move |mut groups| {
        sized(size, move || Ok(groups.next().transpose()?.map(|group| (group, groups))))
    })
    .boxed()
}

/// Reads rows batch by batch.
pub(crate) fn read_batches(rows: Spool) -> BoxStream<'static, Result<RecordBatch, Error>> {
    read_groups(rows).map_ok(|group| stream::iter(group).map(Ok)).try_flatten().boxed()
}

impl Tables {
    /// Spills a collection if it is full. A cancelled call leaves it unchanged.
    pub(crate) async fn spill<T: Spill>(&self, items: &mut T) -> Result<(), Error> {
        if items.is_full() { self.spill_now(items).await } else { Ok(()) }
    }

    pub(crate) async fn spill_now<T: Spill>(&self, items: &mut T) -> Result<(), Error> {
        let (mut copy, directory) = (items.clone(), self.query.spill_directory().clone());
        *items = blocking(move || copy.spill(&directory).map(|()| copy)).await?;
        Ok(())
    }
}
