//! A sequence of rows of any size.

use std::sync::Arc;

use arrow::buffer::BooleanBuffer;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::{concat_batches, filter_record_batch};

use alluvium_rows::slice_bytes;
use alluvium_semantics::error::Error;

use super::{Spill, SpillDirectory, SpillFile, threshold};

/// More than a log entry holds, so that a write of one entry never spills.
const MEMORY_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// The size up to which batches are joined.
const JOINED_BYTES_MAX: u64 = 64 * 1024;

/// Batches of one schema, in order.
#[derive(Debug, Clone, Default)]
pub struct Spool {
    chunks: Vec<Chunk>,
    rows: usize,
    memory_bytes: u64,
}

#[derive(Debug, Clone)]
enum Chunk {
    Memory(Vec<RecordBatch>),
    /// An Arrow IPC stream with so many rows.
    Disk(Arc<SpillFile>, usize),
}

impl Chunk {
    fn read(&self) -> Result<Vec<RecordBatch>, Error> {
        match self {
            Self::Memory(batches) => Ok(batches.clone()),
            Self::Disk(file, _) => StreamReader::try_new(file.read(0)?.as_slice(), None)
                .and_then(Iterator::collect)
                .map_err(Error::rows),
        }
    }
}

impl Spool {
    /// Returns the number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows
    }

    /// Returns whether it has no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Returns whether reading it blocks.
    #[must_use]
    pub fn is_spilled(&self) -> bool {
        self.in_memory().is_none()
    }

    /// Returns all batches, unless some are spilled.
    #[must_use]
    pub fn in_memory(&self) -> Option<&[RecordBatch]> {
        match self.chunks.as_slice() {
            [] => Some(&[]),
            [Chunk::Memory(batches)] => Some(batches),
            _ => None,
        }
    }

    /// Adds rows at the end.
    pub fn push(&mut self, mut batch: RecordBatch) {
        if batch.num_rows() == 0 {
            return;
        }
        self.rows += batch.num_rows();
        self.memory_bytes += slice_bytes(&batch);
        let Some(Chunk::Memory(batches)) = self.chunks.last_mut() else {
            return self.chunks.push(Chunk::Memory(vec![batch]));
        };
        // Each later statement scans the batches, so small ones are joined as they double.
        while let Some(last) = batches.last()
            && last.num_rows() <= batch.num_rows()
            && last.schema() == batch.schema()
            && slice_bytes(last) + slice_bytes(&batch) <= JOINED_BYTES_MAX
            && let Ok(joined) = concat_batches(last.schema_ref(), [last, &batch])
        {
            batches.pop();
            batch = joined;
        }
        batches.push(batch);
    }

    /// Adds the rows of another at the end, without reading its files.
    pub fn append(&mut self, other: Self) {
        other.chunks.into_iter().for_each(|chunk| self.push_chunk(chunk));
    }

    fn push_chunk(&mut self, chunk: Chunk) {
        match chunk {
            Chunk::Memory(batches) => batches.into_iter().for_each(|batch| self.push(batch)),
            Chunk::Disk(_, rows) => {
                self.rows += rows;
                self.chunks.push(chunk);
            }
        }
    }

    /// Returns the batches in groups that fit in memory.
    pub fn groups(self) -> impl Iterator<Item = Result<Vec<RecordBatch>, Error>> {
        self.chunks.into_iter().map(|chunk| chunk.read())
    }

    /// Returns a copy with each batch converted. A file is written again only if one of its batches
    /// loses rows or gets another schema.
    ///
    /// # Errors
    /// [`Error::Spill`], and the error of `convert`.
    pub fn map(
        &self,
        mut convert: impl FnMut(&RecordBatch) -> Result<RecordBatch, alluvium_rows::Error>,
    ) -> Result<Self, Error> {
        let mut all = Self::default();
        for chunk in &self.chunks {
            let (mut converted, mut is_same) = (Self::default(), true);
            for old in chunk.read()? {
                let new = convert(&old).map_err(Error::rows)?;
                is_same &= new.num_rows() == old.num_rows() && new.schema() == old.schema();
                converted.push(new);
            }
            match is_same {
                true => all.push_chunk(chunk.clone()),
                false => all.append(converted),
            }
            if let (Chunk::Disk(file, _), true) = (chunk, all.is_full()) {
                all.spill(&file.directory)?;
            }
        }
        Ok(all)
    }

    /// Returns the rows whose bits are set. There must be a bit for each row.
    ///
    /// # Errors
    /// [`Error::Spill`].
    pub fn select(&self, wanted: &BooleanBuffer) -> Result<Self, Error> {
        assert_eq!(wanted.len(), self.rows);
        let mut next = 0;
        match wanted.count_set_bits() {
            0 => Ok(Self::default()),
            count if count == self.rows => Ok(self.clone()),
            _ => self.map(|batch| {
                let bits = wanted.slice(next, batch.num_rows());
                next += batch.num_rows();
                Ok(filter_record_batch(batch, &bits.into())?)
            }),
        }
    }
}

impl Spill for Spool {
    fn is_full(&self) -> bool {
        threshold(MEMORY_BYTES_MAX) <= self.memory_bytes
    }

    fn spill(&mut self, directory: &SpillDirectory) -> Result<(), Error> {
        for chunk in &mut self.chunks {
            let Chunk::Memory(batches) = chunk else { continue };
            let mut writer =
                StreamWriter::try_new(Vec::new(), batches[0].schema_ref()).map_err(Error::rows)?;
            batches.iter().try_for_each(|batch| writer.write(batch)).map_err(Error::rows)?;
            let (bytes, rows) = (
                writer.into_inner().map_err(Error::rows)?,
                batches.iter().map(RecordBatch::num_rows).sum(),
            );
            *chunk = Chunk::Disk(directory.write(&bytes, bytes.len())?, rows);
        }
        self.memory_bytes = 0;
        Ok(())
    }
}

impl FromIterator<RecordBatch> for Spool {
    fn from_iter<I: IntoIterator<Item = RecordBatch>>(batches: I) -> Self {
        let mut all = Self::default();
        batches.into_iter().for_each(|batch| all.push(batch));
        all
    }
}

impl From<RecordBatch> for Spool {
    fn from(batch: RecordBatch) -> Self {
        Self::from_iter([batch])
    }
}
