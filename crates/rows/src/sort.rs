//! A stable external merge sort, whose compressed runs share one temporary file.

use std::collections::VecDeque;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alluvium_stdx::durable;
use alluvium_types::{FieldId, Schema};
use arrow::array::RecordBatch;
use arrow::compute::{SortOptions, interleave_record_batch};
use arrow::ipc::CompressionType;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use arrow::row::{RowConverter, Rows, SortField};
use tempfile::SpooledTempFile;

use crate::schema::arrow_type;
use crate::{Error, slice_bytes};

/// The rows that are sorted at a time, with their keys.
const RUN_BYTES: u64 = 32 * 1024 * 1024;
/// The merge has one block of each run decoded.
const BLOCKS_PER_RUN: u64 = 128;
/// Bounds the memory of the merge.
const RUNS_MAX: usize = 1024;
/// Runs of up to this size in all need no file.
const UNSPILLED_BYTES: usize = 4 * 1024 * 1024;
/// The free space that is left to the log and the metadata.
const RESERVE_BYTES: u64 = 256 * 1024 * 1024;
/// The memory that sorting takes for each row.
const POSITION_BYTES: usize = 24;

/// A batch and a row in it.
type Position = (usize, usize);

/// Sorted runs, in a file that has no name.
#[derive(Debug)]
struct Runs {
    directory: PathBuf,
    file: SpooledTempFile,
    /// The offsets and lengths of each run's unread blocks.
    blocks: Vec<VecDeque<(u64, usize)>>,
}

#[derive(Debug)]
struct Order {
    columns: Vec<usize>,
    converter: RowConverter,
}

/// Rows with their sort keys.
#[derive(Debug)]
struct Block {
    rows: RecordBatch,
    keys: Rows,
    /// The first row that the merge has not taken.
    next: usize,
}

/// Collects rows, to sort them ascending with NULL last.
#[derive(Debug)]
pub struct Sorter {
    order: Order,
    run_bytes: u64,
    buffer: Vec<Block>,
    buffer_bytes: u64,
    runs: Runs,
}

/// The result of a [`Sorter`].
#[derive(Debug)]
pub struct SortedRows {
    order: Order,
    runs: Runs,
    /// The current block of each run.
    blocks: Vec<Block>,
    /// The next rows.
    merged: VecDeque<Position>,
}

impl Runs {
    fn write(&mut self, bytes: &[u8]) -> io::Result<(u64, usize)> {
        if self.file.is_rolled() && durable::bytes_free(&self.directory)? < RESERVE_BYTES {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let offset = self.file.stream_position()?;
        self.file.write_all(bytes).map(|()| (offset, bytes.len()))
    }

    fn read(&mut self, run: usize) -> io::Result<Option<Vec<u8>>> {
        let Some((offset, length)) = self.blocks[run].pop_front() else { return Ok(None) };
        let mut bytes = vec![0; length];
        self.file.seek(SeekFrom::Start(offset))?;
        self.file.read_exact(&mut bytes).map(|()| Some(bytes))
    }
}

fn spill_failed(error: io::Error) -> Error {
    Error::arrow("use the temporary file of a sort")(error.into())
}

impl Order {
    fn block(&self, rows: RecordBatch) -> Result<Block, Error> {
        let columns = Vec::from_iter(self.columns.iter().map(|it| Arc::clone(rows.column(*it))));
        Ok(Block { keys: self.converter.convert_columns(&columns)?, rows, next: 0 })
    }

    fn next_block(&self, runs: &mut Runs, run: usize) -> Result<Option<Block>, Error> {
        let Some(bytes) = runs.read(run).map_err(spill_failed)? else { return Ok(None) };
        let rows = StreamReader::try_new(&*bytes, None)?.next().transpose()?;
        rows.map(|rows| self.block(rows)).transpose()
    }
}

fn sort(blocks: &[Block], positions: &mut [Position]) {
    positions.sort_by_key(|(block, row)| blocks[*block].keys.row(*row));
}

fn gather(blocks: &[Block], positions: &[Position]) -> Result<RecordBatch, Error> {
    Ok(interleave_record_batch(&Vec::from_iter(blocks.iter().map(|it| &it.rows)), positions)?)
}

fn compress(rows: &RecordBatch) -> Result<Vec<u8>, Error> {
    let options = IpcWriteOptions::default().try_with_compression(Some(CompressionType::ZSTD))?;
    let mut writer = StreamWriter::try_new_with_options(Vec::new(), rows.schema_ref(), options)?;
    writer.write(rows)?;
    Ok(writer.into_inner()?)
}

impl Sorter {
    /// Returns a sorter for batches that begin with the columns of `schema`. It spills to `directory`.
    ///
    /// # Errors
    /// If the schema lacks a column.
    pub fn new(schema: &Schema, columns: &[FieldId], directory: &Path) -> Result<Self, Error> {
        let position = |id: &FieldId| {
            let found = schema.fields.iter().position(|field| field.id == *id);
            found.ok_or_else(|| Error::Missing { column: format!("number {}", id.0) })
        };
        let columns = columns.iter().map(position).collect::<Result<Vec<_>, _>>()?;
        let options = SortOptions { descending: false, nulls_first: false };
        let field = |nth: &usize| {
            SortField::new_with_options(arrow_type(&schema.fields[*nth].data_type), options)
        };
        let order =
            Order { converter: RowConverter::new(columns.iter().map(field).collect())?, columns };
        Ok(Self {
            order,
            run_bytes: RUN_BYTES,
            buffer: Vec::new(),
            buffer_bytes: 0,
            runs: Runs {
                directory: directory.to_owned(),
                file: SpooledTempFile::new_in(UNSPILLED_BYTES, directory),
                blocks: Vec::new(),
            },
        })
    }

    /// Adds rows.
    ///
    /// # Errors
    /// If they do not have the columns, the disk is full, or all rows exceed 32 GiB.
    pub fn push(&mut self, rows: &RecordBatch) -> Result<(), Error> {
        if rows.num_rows() == 0 {
            return Ok(());
        }
        let block = self.order.block(rows.clone())?;
        self.buffer_bytes +=
            slice_bytes(rows) + (block.keys.size() + rows.num_rows() * POSITION_BYTES) as u64;
        self.buffer.push(block);
        if self.run_bytes <= self.buffer_bytes { self.end_run() } else { Ok(()) }
    }

    fn end_run(&mut self) -> Result<(), Error> {
        if self.runs.blocks.len() == RUNS_MAX {
            return Err(spill_failed(io::ErrorKind::FileTooLarge.into()));
        }
        let (blocks, mut positions) = (std::mem::take(&mut self.buffer), Vec::new());
        for (nth, block) in blocks.iter().enumerate() {
            positions.extend((0..block.rows.num_rows()).map(|row| (nth, row)));
        }
        sort(&blocks, &mut positions);
        let count =
            std::mem::take(&mut self.buffer_bytes).div_ceil(self.run_bytes / BLOCKS_PER_RUN);
        let block_rows = positions.len() / usize::try_from(count).unwrap_or(usize::MAX).max(1);
        let write =
            |rows| self.runs.write(&compress(&gather(&blocks, rows)?)?).map_err(spill_failed);
        let run = positions.chunks(block_rows + 1).map(write).collect::<Result<_, _>>()?;
        self.runs.blocks.push(run);
        Ok(())
    }

    /// Returns all rows in order.
    ///
    /// # Errors
    /// As [`Self::push`].
    pub fn finish(mut self) -> Result<SortedRows, Error> {
        if !self.buffer.is_empty() {
            self.end_run()?;
        }
        let Self { order, mut runs, .. } = self;
        let firsts =
            (0..runs.blocks.len()).filter_map(|run| order.next_block(&mut runs, run).transpose());
        let blocks = firsts.collect::<Result<_, _>>()?;
        Ok(SortedRows { order, runs, blocks, merged: VecDeque::new() })
    }
}

impl SortedRows {
    /// Returns up to `rows_max` of the next rows, if any are left.
    ///
    /// # Errors
    /// If a run cannot be decoded.
    pub fn next_batch(&mut self, rows_max: usize) -> Result<Option<RecordBatch>, Error> {
        if self.merged.is_empty() {
            self.merge()?;
        }
        let positions = Vec::from_iter(self.merged.drain(..rows_max.min(self.merged.len())));
        (!positions.is_empty()).then(|| gather(&self.blocks, &positions)).transpose()
    }

    /// Takes the rows up to the end of the block that ends first. No later block has a lower row.
    fn merge(&mut self) -> Result<(), Error> {
        for (run, block) in self.blocks.iter_mut().enumerate() {
            if block.next == block.rows.num_rows()
                && let Some(next) = self.order.next_block(&mut self.runs, run)?
            {
                *block = next;
            }
        }
        let open = self.blocks.iter().zip(0_usize..).filter(|(it, _)| it.next < it.rows.num_rows());
        let ends = open.map(|(block, run)| (block.keys.row(block.rows.num_rows() - 1), run));
        let Some((key, last_run)) = ends.min().map(|(key, run)| (key.owned(), run)) else {
            return Ok(());
        };
        for (run, Block { keys, next, .. }) in self.blocks.iter_mut().enumerate() {
            while *next < keys.num_rows() && (keys.row(*next), run) <= (key.row(), last_run) {
                self.merged.push_back((run, *next));
                *next += 1;
            }
        }
        sort(&self.blocks, self.merged.make_contiguous());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, AsArray as _, Int32Array};
    use arrow::datatypes::Int32Type;

    use super::{Arc, FieldId, RecordBatch, Sorter};

    #[test]
    fn too_many_runs_exhaust_a_resource() {
        let row = RecordBatch::try_from_iter([(
            "key",
            Arc::new(Int32Array::from(vec![1; 8])) as ArrayRef,
        )])
        .expect("a batch");
        let schema = crate::from_arrow(&row.schema(), &[]).expect("a schema");
        let sorter =
            Sorter::new(&schema, &[schema.fields[0].id], &std::env::temp_dir()).expect("a sorter");
        let mut sorter = Sorter { run_bytes: super::BLOCKS_PER_RUN, ..sorter };
        sorter.runs.blocks.resize(super::RUNS_MAX - 1, super::VecDeque::new());
        sorter.push(&row).expect("the last run");
        assert_eq!(
            sorter.push(&row).map_err(|it| it.kind()),
            Err(alluvium_types::ErrorKind::ResourceExhausted)
        );
    }

    #[test]
    fn the_order_is_stable_and_does_not_depend_on_the_size_of_runs() {
        let key = |row: i32| (row % 11 != 0).then_some(row * 7_919 % 13);
        let keys: ArrayRef = Arc::new(Int32Array::from_iter((0..3_000).map(key)));
        let rows: ArrayRef = Arc::new(Int32Array::from_iter_values(0..3_000));
        let all = RecordBatch::try_from_iter([("row", rows), ("key", keys)]).expect("a batch");
        let mut schema = crate::from_arrow(&all.schema(), &[]).expect("a schema");
        schema.fields[1].id = FieldId(7);
        let mut expected = Vec::from_iter(0..3_000);
        expected.sort_by_key(|row| key(*row).unwrap_or(i32::MAX));
        for run_bytes in [2_000, 30_000, 1 << 30] {
            let mut sorter = Sorter {
                run_bytes,
                ..Sorter::new(&schema, &[FieldId(7)], &std::env::temp_dir()).expect("a sorter")
            };
            if run_bytes == 30_000 {
                sorter.runs.file.roll().expect("a file");
            }
            (0..30).for_each(|nth| sorter.push(&all.slice(nth * 100, 100)).expect("pushed"));
            let (mut sorted, mut found) = (sorter.finish().expect("sorted"), Vec::<i32>::new());
            while let Some(batch) = sorted.next_batch(17).expect("merged") {
                found.extend(batch.column(0).as_primitive::<Int32Type>().values());
            }
            assert_eq!(found, expected, "runs of {run_bytes} bytes");
        }
    }
}
