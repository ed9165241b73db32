//! From a file's footer: which of its rows may have a key, and how many rows to decode at a time.

use std::ops::Range;

use datafusion::parquet::arrow::arrow_reader::ArrowReaderMetadata;
use datafusion::parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use datafusion::parquet::file::metadata::RowGroupMetaData;

use alluvium_types::{DataType, Field, Schema};

use super::{Bounds, ENTRY_BYTES, Miss, encode_column};

/// A column is decoded and cached in chunks of about this size, and of at most one page's rows.
const CHUNK_BYTES: usize = 256 * 1024;
const CHUNK_ROWS_MAX: usize = 4_096;
/// Pages of one row group that may have the same key. With more, the group gets one index. A
/// parallel load writes sorted batches in any order, so its pages overlap a little.
pub const OVERLAP_MAX: usize = 8;

pub(super) struct Layout {
    pub(super) footer: ArrowReaderMetadata,
    /// The file's columns. The hidden index column follows them.
    pub(super) schema: Schema,
    pub(super) groups: Vec<Group>,
    /// The first row of each group.
    pub(super) starts: Vec<usize>,
}

/// A row group.
pub struct Group {
    /// The number of its rows.
    pub rows: usize,
    /// For each column.
    pub chunk_rows: Vec<usize>,
    /// Of the key columns, decoded.
    pub key_row_bytes: usize,
    /// `None` without statistics.
    pub spans: Option<Spans>,
}

/// The bounds of a row group's keys.
pub struct Spans {
    all: Bounds,
    /// Of each page. Empty if too many of them overlap.
    pages: Vec<(Bounds, Range<usize>)>,
}

impl Group {
    /// Returns the ranges of rows that may have a key.
    pub fn candidates(&self, key: &[u8]) -> impl Iterator<Item = Range<usize>> {
        let (pages, is_whole) = match &self.spans {
            Some(spans) if spans.all.may_have(key) => (&spans.pages[..], spans.pages.is_empty()),
            spans => (&[][..], spans.is_none()),
        };
        let pages = pages.iter().filter(move |(bounds, _)| bounds.may_have(key));
        pages.map(|(_, rows)| rows.clone()).chain(is_whole.then_some(0..self.rows))
    }
}

impl Spans {
    /// Combines the bounds and row ranges of pages. `None` without pages.
    pub fn of(mut pages: Vec<(Bounds, Range<usize>)>) -> Option<Self> {
        let (mut mins, mut maxes): (Vec<_>, Vec<_>) =
            pages.iter().map(|(it, _)| (&it.min, &it.max)).unzip();
        mins.sort();
        maxes.sort();
        let all = Bounds { min: (*mins.first()?).clone(), max: (*maxes.last()?).clone() };
        if maxes.iter().zip(mins.iter().skip(OVERLAP_MAX)).any(|(max, later)| later <= max) {
            pages = Vec::new();
        }
        Some(Self { all, pages })
    }
}

impl Layout {
    pub(super) fn new(footer: ArrowReaderMetadata, schema: Schema) -> Result<Self, Miss> {
        let first_key = *schema.key_fields().first().ok_or(Miss::NeedsScan)?;
        let mut groups = Vec::new();
        for (number, group) in footer.metadata().row_groups().iter().enumerate() {
            let (rows, row_bytes) =
                (usize::try_from(group.num_rows())?, row_bytes(group, &schema)?);
            let chunk_rows = row_bytes
                .iter()
                .map(|bytes| 1 << (CHUNK_BYTES / bytes).clamp(1, CHUNK_ROWS_MAX).ilog2());
            let keys = schema.fields.iter().zip(&row_bytes);
            let keys = keys.filter(|(field, _)| schema.key_columns.contains(&field.name));
            groups.push(Group {
                rows,
                chunk_rows: chunk_rows.collect(),
                key_row_bytes: keys.map(|(_, bytes)| bytes).sum(),
                spans: spans(&footer, number, rows, first_key),
            });
        }
        let starts =
            groups.iter().scan(0, |next, it| Some(std::mem::replace(next, *next + it.rows)));
        Ok(Self { footer, schema, starts: starts.collect(), groups })
    }

    /// Returns the positions of the key columns, ascending.
    pub(super) fn key_columns(&self) -> Vec<usize> {
        let Schema { fields, key_columns } = &self.schema;
        (0..fields.len()).filter(|at| key_columns.contains(&fields[*at].name)).collect()
    }

    pub(super) fn bytes(&self) -> usize {
        let spans = self.groups.iter().flat_map(|group| &group.spans).flat_map(|it| &it.pages);
        let spans: usize = spans.map(|(it, _)| 96 + it.min.len() + it.max.len()).sum();
        ENTRY_BYTES + self.footer.metadata().memory_size() + spans
    }
}

/// Estimates the decoded bytes of one row in each column.
fn row_bytes(group: &RowGroupMetaData, schema: &Schema) -> Result<Vec<usize>, Miss> {
    let mut bytes = vec![0; schema.fields.len() + 1];
    for (leaf, column) in group.columns().iter().enumerate() {
        let total = bytes.get_mut(group.schema_descr().get_column_root_idx(leaf));
        // An encoding can store a long or repeated value in a few bits.
        let decoded = column.unencoded_byte_array_data_bytes().unwrap_or(0)
            + column.num_values() * i64::from(column.column_descr().type_length().max(8));
        *total.ok_or(Miss::NeedsScan)? += decoded.max(column.uncompressed_size());
    }
    let per_row = |(column, bytes): (usize, i64)| {
        // A NULL vector takes as much memory as any other.
        let least = match schema.fields.get(column).map(|field| &field.data_type) {
            Some(DataType::Vector(dimensions)) => 4 * usize::from(*dimensions),
            _ => 0,
        };
        Ok(usize::try_from(bytes / group.num_rows().max(1))?.max(least).max(1))
    };
    bytes.into_iter().enumerate().map(per_row).collect()
}

fn spans(footer: &ArrowReaderMetadata, group: usize, rows: usize, field: &Field) -> Option<Spans> {
    let (columns, offsets) = (footer.metadata().column_index()?, footer.metadata().offset_index()?);
    let pages =
        StatisticsConverter::try_new(&field.name, footer.schema(), footer.parquet_schema()).ok()?;
    let mins = encode_column(field, pages.data_page_mins(columns, offsets, [&group]).ok()?).ok()?;
    let maxes =
        encode_column(field, pages.data_page_maxes(columns, offsets, [&group]).ok()?).ok()?;
    let locations = offsets.get(group)?.get(pages.parquet_column_index()?)?.page_locations();
    if mins.len() != locations.len() {
        return None;
    }
    let starts = locations.iter().map(|page| usize::try_from(page.first_row_index).ok());
    let starts: Vec<usize> = starts.chain([Some(rows)]).collect::<Option<_>>()?;
    let bounds = mins.into_iter().zip(maxes).map(|(min, max)| Bounds { min, max });
    Spans::of(bounds.zip(starts.windows(2).map(|pair| pair[0]..pair[1])).collect())
}
