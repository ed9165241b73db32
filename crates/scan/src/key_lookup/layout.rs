//! From a file's footer: which of its pages may have a range of keys, and how many rows to decode at a time.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use arrow::array::Array as _;
use datafusion::parquet::arrow::arrow_reader::ArrowReaderMetadata;
use datafusion::parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use datafusion::parquet::file::metadata::RowGroupMetaData;

use alluvium_materialize::KeyBounds;
use alluvium_parquet::limits::PAGE_ROWS;
use alluvium_rows::NULL_KEY;
use alluvium_types::{DataType, Field, Schema};

use super::probe::{Index, KeyRange, Probe, encode_values};
use super::{ENTRY_BYTES, Miss};

/// A column is decoded and cached in chunks of about this size, and of at most one page's rows.
const CHUNK_BYTES: usize = 256 * 1024;
const CHUNK_ROWS_MAX: usize = 4_096;
/// The pages of a file that may have the same key. With more, the file gets a run. A parallel load
/// writes sorted batches in any order, so its pages overlap a little.
pub const OVERLAP_MAX: usize = 8;
/// A run has the values of the columns that take at most this much for a row.
const NARROW_BYTES_MAX: usize = 512;

/// A data file, as one index reads it.
pub(super) struct Layout {
    pub(super) footer: ArrowReaderMetadata,
    /// The file's columns. The hidden index column follows them.
    pub(super) schema: Schema,
    pub(super) groups: Vec<Group>,
    /// `None` if their bounds do not locate a key.
    pub(super) pages: Option<Pages>,
    /// Those that may have a key that begins with NULL; `None` if they are many.
    null_pages: Option<Pages>,
    /// The columns whose values a run has, ascending.
    pub(super) narrow: Vec<usize>,
    /// Whether it has a run although it has `pages`.
    pub(super) has_run: AtomicBool,
    /// The values of narrow columns that lookups have decoded.
    decoded: AtomicUsize,
}

/// A row group.
pub(super) struct Group {
    /// The position of its first row in the file.
    pub(super) start: usize,
    pub(super) rows: usize,
    /// For each column, decoded.
    row_bytes: Vec<usize>,
}

impl Group {
    pub(super) fn chunk_rows(&self, column: usize) -> usize {
        1 << (CHUNK_BYTES / self.row_bytes[column]).clamp(1, CHUNK_ROWS_MAX).ilog2()
    }

    /// Returns the size of one row of some columns.
    pub(super) fn bytes_of(&self, columns: &[usize]) -> usize {
        columns.iter().map(|it| self.row_bytes[*it]).sum()
    }
}

/// A page of the first column of an index.
pub struct Page {
    /// The bounds of its keys.
    pub keys: KeyRange,
    /// The positions of its rows in the file. They are in one row group.
    pub rows: Range<usize>,
}

/// The pages of a file, by their lowest keys.
pub struct Pages {
    all: Vec<Page>,
    /// For each page, the one with the highest key among it and those before it.
    highest: Vec<usize>,
}

impl Pages {
    /// Returns `None` if too many of them overlap.
    #[must_use]
    pub fn new(mut all: Vec<Page>) -> Option<Self> {
        all.sort_by(|one, other| one.keys.start.cmp(&other.keys.start));
        let mut ends = Vec::from_iter(all.iter().map(|it| &it.keys.end));
        ends.sort();
        if ends
            .iter()
            .zip(all.iter().skip(OVERLAP_MAX))
            .any(|(end, later)| later.keys.start < **end)
        {
            return None;
        }
        let highest = (0..all.len()).scan(0, |highest, nth| {
            *highest = if all[*highest].keys.end < all[nth].keys.end { nth } else { *highest };
            Some(*highest)
        });
        Some(Self { highest: highest.collect(), all })
    }

    /// Returns the pages that may have a key of a range.
    pub fn within<'a>(&'a self, range: &KeyRange) -> impl Iterator<Item = &'a Page> {
        let first = self.highest.partition_point(|it| self.all[*it].keys.end <= range.start);
        let below = self.all[first..].iter().take_while(|it| it.keys.start < range.end);
        below.filter(|it| range.start < it.keys.end)
    }
}

impl Layout {
    pub(super) fn new(
        footer: ArrowReaderMetadata,
        schema: Schema,
        index: &Index,
    ) -> Result<Self, Miss> {
        let first = &index.fields()[0];
        // A column that was added later has only NULLs.
        let stored = schema.fields.iter().find(|it| it.id == first.id);
        let (mut groups, mut start) = (Vec::new(), 0);
        let (mut pages, mut null_pages) = (Vec::new(), Vec::new());
        for (number, metadata) in footer.metadata().row_groups().iter().enumerate() {
            let rows = usize::try_from(metadata.num_rows())?;
            let group = Group { start, rows, row_bytes: row_bytes(metadata, &schema)? };
            if let Some(field) = stored {
                let is_same = field.data_type == first.data_type || index.is_primary();
                // The bounds of floats leave out NaN.
                let is_float = matches!(field.data_type, DataType::Float32 | DataType::Float64);
                let known =
                    (is_same && !is_float).then(|| pages_of(&footer, number, &group, field));
                let (values, nulls) = known.flatten().unwrap_or_else(|| {
                    (unbounded_pages(&group, &[]), unbounded_pages(&group, &[NULL_KEY]))
                });
                pages.extend(values);
                null_pages.extend(nulls);
            }
            groups.push(group);
            start += rows;
        }
        let arrow = alluvium_rows::to_arrow(&schema);
        let is_narrow = |column: &usize| {
            !arrow.field(*column).data_type().is_nested()
                && groups.iter().all(|it| it.row_bytes[*column] <= NARROW_BYTES_MAX)
        };
        let narrow = (0..schema.fields.len()).filter(is_narrow).collect();
        let pages = Pages::new(pages).filter(|_| !crate::spill::is_forced());
        let null_pages = Pages::new(null_pages).filter(|_| stored.is_some() && pages.is_some());
        let (has_run, decoded) = Default::default();
        Ok(Self { footer, schema, groups, pages, null_pages, narrow, has_run, decoded })
    }

    /// Returns the pages among which the keys of a range are, if those locate them.
    pub(super) fn pages_for(&self, range: &KeyRange) -> Option<&Pages> {
        if range.is_null() { self.null_pages.as_ref() } else { self.pages.as_ref() }
    }

    /// Returns whether a probe needs no run.
    pub(super) fn serves(&self, probe: &Probe) -> bool {
        self.null_pages.is_some()
            || (self.pages.is_some() && !probe.ranges.iter().any(KeyRange::is_null))
    }

    /// Counts decoded rows of some columns. Returns whether a run is due, and then starts over.
    /// It is due once lookups have decoded more values than the file has: the cache is too small.
    pub(super) fn note_decoded(&self, columns: &[usize], rows: usize) -> bool {
        let values = rows * columns.iter().filter(|it| self.narrow.contains(it)).count();
        let all = self.groups.iter().map(|it| it.rows).sum::<usize>() * self.narrow.len();
        let is_due = all < self.decoded.fetch_add(values, Ordering::Relaxed);
        if is_due {
            self.decoded.store(0, Ordering::Relaxed);
        }
        is_due
    }

    /// Returns the number of the row group that has a position.
    pub(super) fn group_of(&self, position: usize) -> usize {
        self.groups.partition_point(|it| it.start <= position) - 1
    }

    pub(super) fn bytes(&self) -> usize {
        let pages = self.pages.iter().chain(&self.null_pages).flat_map(|it| &it.all);
        let pages: usize = pages.map(|it| 96 + it.keys.start.len() + it.keys.end.len()).sum();
        ENTRY_BYTES + self.footer.metadata().memory_size() + pages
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

/// Returns all pages of a group, as those of the keys that begin with `prefix`.
fn unbounded_pages(group: &Group, prefix: &[u8]) -> Vec<Page> {
    let end = group.start + group.rows;
    let page =
        |start| Page { keys: KeyRange::of_prefix(prefix), rows: start..end.min(start + PAGE_ROWS) };
    (group.start..end).step_by(PAGE_ROWS).map(page).collect()
}

/// Returns the pages of a column that have a value and those that have a NULL, if the file has
/// their bounds.
fn pages_of(
    footer: &ArrowReaderMetadata,
    number: usize,
    group: &Group,
    field: &Field,
) -> Option<(Vec<Page>, Vec<Page>)> {
    let (columns, offsets) = (footer.metadata().column_index()?, footer.metadata().offset_index()?);
    let pages =
        StatisticsConverter::try_new(&field.name, footer.schema(), footer.parquet_schema()).ok()?;
    let mins = pages.data_page_mins(columns, offsets, [&number]).ok()?;
    let maxes = pages.data_page_maxes(columns, offsets, [&number]).ok()?;
    let nulls = pages.data_page_null_counts(columns, offsets, [&number]).ok()?;
    let locations = offsets.get(number)?.get(pages.parquet_column_index()?)?.page_locations();
    if [mins.len(), maxes.len(), nulls.len()] != [locations.len(); 3] {
        return None;
    }
    let starts = locations.iter().map(|page| usize::try_from(page.first_row_index).ok());
    let starts: Vec<usize> = starts.chain([Some(group.rows)]).collect::<Option<_>>()?;
    let has_bounds =
        Vec::from_iter((0..mins.len()).map(|it| mins.is_valid(it) && maxes.is_valid(it)));
    let bounds = encode_values(mins).ok()?.into_iter().zip(encode_values(maxes).ok()?);
    let (mut found, mut with_nulls) = (Vec::new(), Vec::new());
    for (nth, (min, max)) in bounds.enumerate() {
        let rows = group.start + starts[nth]..group.start + starts[nth + 1];
        if nulls.is_null(nth) || 0 < nulls.value(nth) {
            with_nulls.push(Page { keys: KeyRange::of_prefix(&[NULL_KEY]), rows: rows.clone() });
        }
        if has_bounds[nth] {
            found.push(Page { keys: KeyRange::of_bounds(KeyBounds { min, max }), rows });
        } else if nulls.is_null(nth) || nulls.value(nth) != rows.len() as u64 {
            return None;
        }
    }
    Some((found, with_nulls))
}
