//! A file of rows, as `alluvium-parquet` names its parts: a head that says the recipe, the rows, and a foot that counts them.
//!
//! Invariant: where batches begin and end leaves no trace in a file.

use std::sync::Arc;

use bytes::Bytes;

use crate::Error;
use crate::array::{Column, RecordBatch};
use crate::datatypes::{Schema, SchemaRef};
use crate::row::{INDEX_COLUMN, Row, indexed, row_hashes};

const MAGIC: &[u8; 8] = b"SIMROWS\x01";
/// Rows of a batch that is read: few, so that files have several.
const BATCH_ROWS: usize = 3;
/// Bytes before a row: its index and its length.
const ROW_HEAD_BYTES: usize = 12;

/// What fixes a file's bytes besides its rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recipe {
    /// The version of the writer's own choices.
    pub writer_version: u16,
    /// How pages would be compressed.
    pub codec: Codec,
    /// Rows of a row group.
    pub row_group_rows: u32,
}

/// The compression of pages. It is written down and not done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    /// None.
    Uncompressed,
    /// Snappy.
    Snappy,
    /// Zstandard.
    Zstd {
        /// From 1 to 22.
        level: u8,
    },
    /// LZ4, raw block format.
    Lz4Raw,
}

/// Which columns to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Projection {
    /// Every column.
    All,
}

/// A bound, by kind.
#[derive(Debug, Clone, PartialEq)]
#[expect(missing_docs, reason = "as in `alluvium-parquet`")]
pub enum StatValue {
    Bool(bool),
    I64(i64),
    U64(u64),
    F64(f64),
    I128(i128),
    Str(String),
    Bytes(Vec<u8>),
}

/// What is known of one column.
#[derive(Debug, Clone, PartialEq)]
pub struct ColumnStats {
    /// The column.
    pub name: String,
    /// How many values are null.
    pub null_count: u64,
    /// A value that none is below.
    pub min: Option<StatValue>,
    /// A value that none is above.
    pub max: Option<StatValue>,
}

/// A finished file.
#[derive(Debug, Clone)]
pub struct WrittenFile {
    /// The whole file.
    pub bytes: Bytes,
    /// Rows in it.
    pub rows: u64,
    /// What is known of its columns.
    pub stats: Vec<ColumnStats>,
}

/// What a whole read found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verified {
    /// Rows decoded, not rows claimed.
    pub rows: u64,
    /// The sum of the rows' hashes.
    pub hash_sum: u128,
}

/// Turns the rows of one data file into bytes.
pub trait TableWriter: Send {
    /// Takes rows.
    ///
    /// # Errors
    /// When the batch has no column of indexes.
    fn write(&mut self, rows: &RecordBatch) -> Result<(), Error>;

    /// Returns the finished file.
    ///
    /// # Errors
    /// None: Parquet has them.
    fn finish(self: Box<Self>) -> Result<WrittenFile, Error>;
}

/// Writes a file.
#[derive(Debug)]
pub struct ParquetTableWriter {
    bytes: Vec<u8>,
    rows: u64,
    has_copied: bool,
}

impl ParquetTableWriter {
    /// Begins a file.
    ///
    /// # Errors
    /// None: Parquet has them.
    pub fn new(_schema: &SchemaRef, recipe: &Recipe) -> Result<Self, Error> {
        let mut bytes = MAGIC.to_vec();
        let (codec, level) = match recipe.codec {
            Codec::Uncompressed => (0, 0),
            Codec::Snappy => (1, 0),
            Codec::Zstd { level } => (2, level),
            Codec::Lz4Raw => (3, 0),
        };
        bytes.extend_from_slice(&recipe.writer_version.to_le_bytes());
        bytes.extend_from_slice(&[codec, level]);
        bytes.extend_from_slice(&recipe.row_group_rows.to_le_bytes());
        Ok(Self { bytes, rows: 0, has_copied: false })
    }
}

/// A whole file, as its only row group.
#[derive(Debug, Clone)]
pub struct RowGroup(Bytes);

/// Returns the one row group of a file.
///
/// # Errors
/// Never; a corrupt file fails when it is opened.
pub fn row_groups(file: &Bytes) -> Result<Vec<RowGroup>, Error> {
    Ok(vec![RowGroup(file.clone())])
}

impl RowGroup {
    /// Returns the number of its rows, or zero if it is corrupt.
    #[must_use]
    pub fn rows(&self) -> u64 {
        read(&self.0).map_or(0, |rows| rows.len() as u64)
    }

    /// Returns its batches.
    ///
    /// # Errors
    /// As [`open`].
    pub fn open(&self) -> Result<impl Iterator<Item = Result<RecordBatch, Error>> + use<>, Error> {
        Ok(open(self.0.clone(), &Projection::All)?.collect::<Vec<_>>().into_iter())
    }
}

impl ParquetTableWriter {
    /// Returns whether a row group may be copied, which here is the same as writing its rows.
    #[must_use]
    pub fn can_copy(&self, _group: &RowGroup) -> bool {
        true
    }

    /// Writes the rows of a row group.
    ///
    /// # Errors
    /// As [`TableWriter::write`].
    pub fn copy(&mut self, group: &RowGroup) -> Result<(), Error> {
        self.has_copied = true;
        group.open()?.try_for_each(|batch| self.write(&batch?))
    }
}

impl TableWriter for ParquetTableWriter {
    fn write(&mut self, rows: &RecordBatch) -> Result<(), Error> {
        for (row, index) in indexed(rows)? {
            let length = u32::try_from(row.len()).expect("an entry is shorter");
            self.bytes.extend_from_slice(&index.to_le_bytes());
            self.bytes.extend_from_slice(&length.to_le_bytes());
            self.bytes.extend_from_slice(&row);
            self.rows += 1;
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<WrittenFile, Error> {
        let Self { mut bytes, rows, has_copied } = *self;
        bytes.extend_from_slice(&rows.to_le_bytes());
        bytes.extend_from_slice(MAGIC);
        let bytes = Bytes::from(bytes);
        let stats = if has_copied { Vec::new() } else { stats_of(&bytes)? };
        Ok(WrittenFile { bytes, rows, stats })
    }
}

fn stats_of(file: &Bytes) -> Result<Vec<ColumnStats>, Error> {
    let (mut keys, mut indexes) = (Vec::new(), Vec::new());
    for (row, index) in read(file)? {
        keys.push(Row::parse(&row).ok_or(Error::Truncated)?.key);
        indexes.push(index);
    }
    let column = |name: &str, values: &[u64]| ColumnStats {
        name: name.to_owned(),
        null_count: 0,
        min: values.iter().copied().min().map(StatValue::U64),
        max: values.iter().copied().max().map(StatValue::U64),
    };
    Ok(vec![column("id", &keys), column(INDEX_COLUMN, &indexes)])
}

/// Like [`verify`], and also returns the file's statistics.
///
/// # Errors
/// As [`verify`].
pub fn verify_with_stats(
    bytes: &Bytes,
    expected: u64,
) -> Result<(Verified, Vec<ColumnStats>), Error> {
    Ok((verify(bytes.clone(), expected)?, stats_of(bytes)?))
}

/// Opens a file and returns its batches one by one.
///
/// # Errors
/// [`Error::Damaged`].
pub fn open(
    bytes: Bytes,
    _projection: &Projection,
) -> Result<impl Iterator<Item = Result<RecordBatch, Error>> + use<>, Error> {
    let rows = read(&bytes)?;
    let schema = Arc::new(Schema(vec!["row".to_owned(), INDEX_COLUMN.to_owned()]));
    let batches: Vec<_> = rows.chunks(BATCH_ROWS).map(<[_]>::to_vec).collect();
    Ok(batches.into_iter().map(move |batch| {
        let (rows, indexes) = batch.into_iter().unzip();
        let columns = vec![Arc::new(Column::Rows(rows)), Arc::new(Column::Numbers(indexes))];
        RecordBatch::try_new(Arc::clone(&schema), columns)
    }))
}

/// Decodes every row of a file, and checks how many there are.
///
/// # Errors
/// [`Error::Rows`]; as [`open`].
pub fn verify(bytes: Bytes, expected: u64) -> Result<Verified, Error> {
    let mut verified = Verified { rows: 0, hash_sum: 0 };
    for batch in open(bytes, &Projection::All)? {
        for hash in row_hashes(&batch?)? {
            verified.rows += 1;
            verified.hash_sum = verified.hash_sum.wrapping_add(hash);
        }
    }
    let found = verified.rows;
    if found == expected { Ok(verified) } else { Err(Error::Rows { expected, found }) }
}

fn read(bytes: &Bytes) -> Result<Vec<(Bytes, u64)>, Error> {
    let damaged = |reason| Error::Damaged { reason };
    let head = MAGIC.len() + 8;
    let end = bytes.len().checked_sub(2 * MAGIC.len()).filter(|end| head <= *end);
    let end = end.ok_or(damaged("it is too short"))?;
    if !bytes.starts_with(MAGIC) || !bytes.ends_with(MAGIC) {
        return Err(damaged("it does not begin and end as one"));
    }
    let (mut rest, mut rows) = (bytes.slice(head..end), Vec::new());
    while let Some((index, more)) = rest.split_first_chunk::<8>() {
        let length = more.first_chunk::<4>().ok_or(damaged("a row has no length"))?;
        let length = usize::try_from(u32::from_le_bytes(*length)).unwrap_or(usize::MAX);
        let row_end = length.saturating_add(ROW_HEAD_BYTES);
        if rest.len() < row_end {
            return Err(damaged("a row is too long"));
        }
        rows.push((rest.slice(ROW_HEAD_BYTES..row_end), u64::from_le_bytes(*index)));
        rest = rest.slice(row_end..);
    }
    let count = bytes[end..].first_chunk::<8>().map(|count| u64::from_le_bytes(*count));
    match rest.is_empty() && count == Some(rows.len() as u64) {
        true => Ok(rows),
        false => Err(damaged("it counts other rows than it has")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(batches: &[&[u64]]) -> WrittenFile {
        let schema = Arc::new(Schema(vec!["row".to_owned(), INDEX_COLUMN.to_owned()]));
        let recipe = Recipe { writer_version: 1, codec: Codec::Snappy, row_group_rows: 9 };
        let mut writer = Box::new(ParquetTableWriter::new(&schema, &recipe).expect("begun"));
        for batch in batches {
            let row = |number: &u64| Row { client: 1, number: *number, key: 0 }.to_bytes(40).into();
            let rows = Arc::new(Column::Rows(batch.iter().map(row).collect()));
            let indexes = Arc::new(Column::Numbers(batch.to_vec()));
            let batch = RecordBatch::try_new(Arc::clone(&schema), vec![rows, indexes]);
            writer.write(&batch.expect("two columns")).expect("written");
        }
        writer.finish().expect("finished")
    }

    #[test]
    fn rows_leave_the_same_bytes_however_they_were_batched_and_damage_is_an_error() {
        let (one, two) = (file(&[&[1, 2, 3, 4]]), file(&[&[1], &[2, 3], &[4]]));
        assert_eq!(one.bytes, two.bytes);
        let sum = verify(one.bytes.clone(), 4).expect("whole").hash_sum;
        assert_ne!(sum, verify(file(&[&[1, 2, 3, 5]]).bytes, 4).expect("whole").hash_sum);
        let short = one.bytes.slice(..one.bytes.len() - 1);
        assert!(matches!(verify(short, 4), Err(Error::Damaged { .. })));
        assert_eq!(verify(one.bytes, 5), Err(Error::Rows { expected: 5, found: 4 }));
    }
}
