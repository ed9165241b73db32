//! A run: the rows of some data files, sorted by the keys of an index, in a local file.
//!
//! An entry's key is that of the index, the number of the file in the run, and the row's position.
//! Its value is the log index of the row, the offset of the table's key, and the narrow columns in
//! Arrow's row format.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::convert::Infallible;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use arrow::array::{ArrayRef, AsArray as _, RecordBatch};
use arrow::datatypes::UInt64Type;
use arrow::row::{RowConverter, SortField};
use grenad::{ChunkCreator, MergeFunction, Reader, ReaderCursor, SortAlgorithm, Sorter};
use grenad::{Writer, WriterBuilder};

use alluvium_rows::INDEX_COLUMN;
use alluvium_stdx::memory::scaled;
use alluvium_types::LogIndex;

use super::checksummed::{PageReader, PageWriter};
use super::layout::Layout;
use super::probe::{Index, KeyRange};
use super::{MIB, Miss};

/// Part of the name of each run. Change it with the format.
pub(super) const FORMAT: u32 = 1;
const BLOCK_BYTES: usize = 4_096;
/// The first level has one block, which with three stays small for a billion rows.
const INDEX_LEVELS: u8 = 3;
const SORT_BYTES: usize = 64 * MIB;
/// The entries that are written before other tasks get the thread.
const STEP_ENTRIES: usize = 16_384;
/// The number of a file and a position take eight bytes together.
const POSITION_BITS: u32 = 40;
const POSITION_MASK: u64 = (1 << POSITION_BITS) - 1;
/// The key of the last entry of a merged run. It is above each range.
const HEADER_KEY: [u8; 2] = [0xff; 2];

/// A row of a run.
pub(super) struct Entry<'a> {
    pub(super) key: &'a [u8],
    /// Where the table's key begins in `key`.
    pub(super) key_start: usize,
    /// The number of its file among those of the run.
    pub(super) member: usize,
    pub(super) position: usize,
    pub(super) written_at: LogIndex,
    pub(super) values: &'a [u8],
}

impl<'a> Entry<'a> {
    fn parse(key: &'a [u8], value: &'a [u8]) -> Option<Self> {
        let (key, place) = key.split_last_chunk()?;
        let place = u64::from_be_bytes(*place);
        let (written_at, rest) = value.split_first_chunk()?;
        let (key_start, values) = rest.split_first_chunk()?;
        Some(Self {
            key,
            key_start: u32::from_le_bytes(*key_start) as usize,
            member: (place >> POSITION_BITS).try_into().ok()?,
            position: (place & POSITION_MASK).try_into().ok()?,
            written_at: LogIndex(u64::from_le_bytes(*written_at)),
            values,
        })
    }
}

fn converter(layout: &Layout) -> Result<RowConverter, Miss> {
    let arrow = alluvium_rows::to_arrow(&layout.schema);
    let fields =
        layout.narrow.iter().map(|it| SortField::new(arrow.field(*it).data_type().clone()));
    Ok(RowConverter::new(fields.collect())?)
}

/// An open run.
pub(super) struct Run {
    reader: Reader<PageReader>,
    converter: OnceLock<RowConverter>,
}

impl Run {
    pub(super) fn open(file: File, seed: u64) -> Result<Self, Miss> {
        Ok(Self { reader: Reader::new(PageReader::new(file, seed)?)?, converter: OnceLock::new() })
    }

    pub(super) fn len_bytes(&self) -> u64 {
        self.reader.get_ref().len_bytes()
    }

    /// Returns what [`merge`] was given.
    pub(super) fn header(&self) -> Result<Vec<u8>, Miss> {
        let mut cursor = self.reader.clone().into_cursor()?;
        Ok(cursor.move_on_key_equal_to(HEADER_KEY)?.ok_or(Miss::NeedsScan)?.1.to_vec())
    }

    /// Passes the entries of a range to `visit`, until that returns false.
    ///
    /// # Errors
    /// Only if the file is unreadable or corrupt.
    pub(super) fn visit(
        &self,
        range: &KeyRange,
        is_descending: bool,
        mut visit: impl FnMut(&Entry<'_>) -> bool,
    ) -> Result<(), Miss> {
        let (reader, keys) = (self.reader.clone(), range.start.as_slice()..range.end.as_slice());
        let mut goes_on = |entry: Option<(&[u8], &[u8])>| match entry {
            Some((key, value)) => {
                Entry::parse(key, value).map(|it| visit(&it)).ok_or(Miss::NeedsScan)
            }
            None => Ok(false),
        };
        if is_descending {
            let mut entries = reader.into_rev_range_iter(keys)?;
            while goes_on(entries.next()?)? {}
        } else {
            let mut entries = reader.into_range_iter(keys)?;
            while goes_on(entries.next()?)? {}
        }
        Ok(())
    }

    /// Returns the narrow columns of some entries. `layout` is that of any of its files.
    pub(super) fn decode<'a>(
        &self,
        layout: &Layout,
        values: impl Iterator<Item = &'a [u8]>,
    ) -> Result<Vec<ArrayRef>, Miss> {
        let converter = match self.converter.get() {
            Some(known) => known,
            None => converter(layout).map(|new| self.converter.get_or_init(|| new))?,
        };
        let (parser, values) = (converter.parser(), Vec::from_iter(values));
        Ok(converter.convert_rows(values.iter().map(|it| parser.parse(it)))?)
    }
}

fn writer(file: File, seed: u64) -> Writer<PageWriter> {
    let pages = PageWriter::new(file, seed);
    WriterBuilder::new().block_size(BLOCK_BYTES).index_levels(INDEX_LEVELS).build(pages)
}

/// Moves to the next entry, and returns whether it is a row. If its file has a new number, `key`
/// becomes its new key. Otherwise `key` becomes empty.
fn advance(
    cursor: &mut ReaderCursor<PageReader>,
    numbers: &[Option<usize>],
    key: &mut Vec<u8>,
) -> Result<bool, Miss> {
    let Some((old, value)) = cursor.move_on_next()?.filter(|it| it.0 != HEADER_KEY) else {
        return Ok(false);
    };
    let entry = Entry::parse(old, value).ok_or(Miss::NeedsScan)?;
    key.clear();
    if let Some(number) = *numbers.get(entry.member).ok_or(Miss::NeedsScan)? {
        key.extend_from_slice(entry.key);
        key.extend(((number as u64) << POSITION_BITS | entry.position as u64).to_be_bytes());
    }
    Ok(true)
}

/// Writes one run for several. Each has the new numbers of the files to keep, ascending.
pub(super) async fn merge(
    inputs: &[(Arc<Run>, Vec<Option<usize>>)],
    header: &[u8],
    file: File,
    seed: u64,
    goes_on: impl Fn() -> bool,
) -> Result<(), Miss> {
    let cursors = inputs.iter().map(|it| it.0.reader.clone().into_cursor());
    let (mut cursors, mut writer) = (cursors.collect::<Result<Vec<_>, _>>()?, writer(file, seed));
    let mut heads = BinaryHeap::from_iter((0..inputs.len()).map(|nth| Reverse((Vec::new(), nth))));
    while !heads.is_empty() {
        for _ in 0..STEP_ENTRIES {
            let Some(mut head) = heads.peek_mut() else { break };
            let Reverse((key, nth)) = &mut *head;
            if !key.is_empty() {
                writer.insert(&key, cursors[*nth].current().ok_or(Miss::NeedsScan)?.1)?;
            }
            if !advance(&mut cursors[*nth], &inputs[*nth].1, key)? {
                PeekMut::pop(head);
            }
        }
        tokio::task::yield_now().await;
        goes_on().then_some(()).ok_or(Miss::NeedsScan)?;
    }
    writer.insert(HEADER_KEY, header)?;
    Ok(writer.into_inner()?.finish()?)
}

/// Each key ends with a position, so none occurs twice.
struct Distinct;

impl MergeFunction for Distinct {
    type Error = Infallible;

    fn merge<'a>(
        &self,
        _key: &[u8],
        values: &[Cow<'a, [u8]>],
    ) -> Result<Cow<'a, [u8]>, Infallible> {
        Ok(values[0].clone())
    }
}

/// Creates files without a name, which no crash leaves behind.
struct Chunks(PathBuf);

impl ChunkCreator for Chunks {
    type Chunk = File;
    type Error = io::Error;

    fn create(&self) -> io::Result<File> {
        tempfile::tempfile_in(&self.0)
    }
}

/// Sorts the rows of a data file in bounded memory.
pub(super) struct RunBuilder {
    sorter: Sorter<Distinct, Chunks>,
    converter: RowConverter,
    rows: u64,
}

impl RunBuilder {
    pub(super) fn new(layout: &Layout, directory: PathBuf) -> Result<Self, Miss> {
        let mut sorter = Sorter::builder(Distinct).chunk_creator(Chunks(directory));
        sorter.dump_threshold(scaled(SORT_BYTES)).sort_algorithm(SortAlgorithm::Unstable);
        sorter.block_size(64 * BLOCK_BYTES);
        Ok(Self { sorter: sorter.build(), converter: converter(layout)?, rows: 0 })
    }

    /// Adds the next rows. They have the narrow columns, those of the index, and the hidden one.
    pub(super) fn add(
        &mut self,
        rows: &RecordBatch,
        layout: &Layout,
        index: &Index,
    ) -> Result<(), Miss> {
        let column = |name: &str| rows.column_by_name(name).cloned().ok_or(Miss::NeedsScan);
        let narrow = layout.narrow.iter().map(|it| column(&layout.schema.fields[*it].name));
        let values = self.converter.convert_columns(&narrow.collect::<Result<Vec<_>, _>>()?)?;
        let written = column(INDEX_COLUMN)?;
        let written = written.as_primitive_opt::<UInt64Type>().ok_or(Miss::NeedsScan)?;
        let (mut entry_key, mut value, mut row, mut outcome) = (Vec::new(), Vec::new(), 0, Ok(()));
        index.encode(rows, &layout.schema, |key, key_start| {
            key.clone_into(&mut entry_key);
            entry_key.extend(self.rows.to_be_bytes());
            value.clear();
            value.extend(written.value(row).to_le_bytes());
            value.extend(u32::try_from(key_start).expect("a batch is under 4 GiB").to_le_bytes());
            if !layout.narrow.is_empty() {
                value.extend_from_slice(values.row(row).data());
            }
            if outcome.is_ok() {
                outcome = self.sorter.insert(&entry_key, &value);
            }
            (row, self.rows) = (row + 1, self.rows + 1);
        })?;
        Ok(outcome?)
    }

    pub(super) async fn write(self, file: File, seed: u64) -> Result<(), Miss> {
        let mut writer = writer(file, seed);
        let (mut entries, mut count) = (self.sorter.into_stream_merger_iter()?, 0_usize);
        while let Some((key, value)) = entries.next()? {
            writer.insert(key, value)?;
            count += 1;
            if count.is_multiple_of(STEP_ENTRIES) {
                tokio::task::yield_now().await;
            }
        }
        Ok(writer.into_inner()?.finish()?)
    }
}
