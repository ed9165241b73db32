//! Batches of a large write that wait: in memory while their share of the budget has capacity, and
//! otherwise in spill files.

use alluvium_query::{Spill as _, SpillDirectory, Spool};
use alluvium_rows::slice_bytes;
use alluvium_types::LogIndex;
use arrow::record_batch::RecordBatch;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};

use crate::error::Error;
use crate::files::leases::{Lease, Leases};
use crate::runtime::blocking::blocking;
use crate::runtime::write_budget::{Permit, Share};
use crate::tables::write::spilling::read_batches;

/// The size at which a spill file ends. It is written and read as a whole.
const SPILL_FILE_BYTES: u64 = 1024 * 1024;

/// Batches of one schema, in order.
#[derive(Debug, Default)]
pub(crate) struct Buffer {
    spilled: Spool,
    /// Those after the spilled ones.
    in_memory: Vec<RecordBatch>,
    permits: Vec<Permit<'static>>,
    rows: usize,
    bytes: u64,
    /// An erasure waits for spill files, which may have its rows.
    lease: Option<Lease>,
}

impl Buffer {
    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds batches without waiting for memory. After an error the buffer must be dropped.
    pub(super) async fn extend(
        &mut self,
        batches: Vec<RecordBatch>,
        share: &'static Share,
        directory: &SpillDirectory,
        leases: &Leases,
    ) -> Result<(), Error> {
        let bytes: u64 = batches.iter().map(slice_bytes).sum();
        self.rows += batches.iter().map(RecordBatch::num_rows).sum::<usize>();
        self.bytes += bytes;
        if let Some(permit) = share.try_take(bytes) {
            self.in_memory.extend(batches);
            self.permits.push(permit);
            return Ok(());
        }
        // It reads no data file, so it delays no garbage collection.
        self.lease.get_or_insert_with(|| leases.take(LogIndex::MAX));
        let (earlier, directory) = (self.in_memory.clone(), directory.clone());
        let spill = move || {
            let (mut all, mut bytes) = (Spool::default(), 0);
            for batch in earlier.into_iter().chain(batches) {
                bytes += slice_bytes(&batch);
                all.push(batch);
                if SPILL_FILE_BYTES <= bytes {
                    all.spill(&directory)?;
                    bytes = 0;
                }
            }
            all.spill(&directory).map(|()| all)
        };
        self.spilled.append(blocking(spill).await?);
        self.in_memory.clear();
        self.permits.clear();
        Ok(())
    }

    /// Returns its batches. Small ones may have been joined.
    pub(crate) fn read(&self) -> BoxStream<'static, Result<RecordBatch, Error>> {
        read_batches(self.spilled.clone())
            .chain(stream::iter(self.in_memory.clone()).map(Ok))
            .boxed()
    }
}
