//! Reads of a table's clustering, and of how its files overlap in that order.

use alluvium_types::{Attested, DatasetKey, FieldId, FileId, LogIndex, Object, StatValue};

use crate::record::{DatasetRecord, FileContent, FileRecord, Layout};
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// The bytes of a text bound that are exact. The writer shortens long ones, and rounds them up.
const EXACT_BYTES: usize = 56;

/// Returns the clustering and the TTL of a table.
///
/// # Errors
/// A local fault.
pub fn layout(view: &dyn View, dataset: DatasetKey) -> Result<Layout, ViewError> {
    let key = Key::object(&Object::Dataset(dataset));
    Ok(record_at(view, Table::Layout, &key, LogIndex::MAX)?.unwrap_or_default())
}

/// Returns the columns by which a table is clustered.
///
/// # Errors
/// A local fault.
pub fn cluster_columns(view: &dyn View, table: &DatasetRecord) -> Result<Vec<FieldId>, ViewError> {
    let names = layout(view, table.dataset)?.cluster_by;
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let schema = super::schema(view, table.dataset, table.schema_version, LogIndex::MAX)?;
    Ok(names.iter().filter_map(|name| Some(schema.field(name)?.id)).collect())
}

/// Returns the files that the compaction with the output `first` has planned or written.
///
/// # Errors
/// A local fault.
pub fn compaction_outputs(
    view: &dyn View,
    dataset: DatasetKey,
    first: FileId,
    at: LogIndex,
) -> Result<Vec<FileRecord>, ViewError> {
    let mut files = super::files_from(view, dataset, first.0, usize::MAX, at)?;
    files.retain(|file| file.first_output() == first);
    Ok(files)
}

/// Where a live file lies in the order of a clustered table.
///
/// The ends are ranks among the ends of all files. They are rounded inwards, so files that seem to
/// overlap do, and sorting them together ends that. A file of one value has `high < low`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileRange {
    /// The file.
    pub file: FileId,
    /// Whether its rows are in that order.
    pub is_sorted: bool,
    /// Whether another table wrote it.
    pub is_shared: bool,
    /// Its lower end.
    pub low: usize,
    /// Its upper end.
    pub high: usize,
    /// The number of other files that it overlaps.
    pub overlaps: usize,
}

/// One column of the end of a range.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Bound<'a> {
    Number(i128),
    Bytes(&'a [u8]),
    Null,
    AfterAll,
}

/// Returns the ranges of the live ones among some files.
///
/// # Errors
/// A local fault.
pub fn file_ranges(
    view: &dyn View,
    files: &[FileRecord],
    columns: &[FieldId],
) -> Result<Vec<FileRange>, ViewError> {
    let live = files.iter().filter(|file| file.is_live());
    let ends = Vec::from_iter(live.filter_map(|it| Some((it, ends_of(it.attested()?, columns)))));
    let mut all = Vec::from_iter(ends.iter().flat_map(|(_, ends)| ends));
    all.sort();
    let mut ranges = Vec::new();
    for (file, ends) in &ends {
        let [low, high] = ends.each_ref().map(|end| all.partition_point(|it| *it < end));
        let is_sorted = is_sorted(view, file, columns)?;
        ranges.push(FileRange {
            file: file.file,
            is_sorted,
            is_shared: file.is_shared(),
            low,
            high,
            overlaps: 0,
        });
    }
    ranges.sort_by_key(|range| (range.low, range.high));
    for nth in 1..ranges.len() {
        let (before, after) = ranges.split_at_mut(nth);
        let FileRange { low, high, overlaps, .. } = &mut before[nth - 1];
        for other in after.iter_mut().take_while(|it| it.low < *high).filter(|it| *low < it.high) {
            *overlaps += 1;
            other.overlaps += 1;
        }
    }
    Ok(ranges)
}

fn is_sorted(view: &dyn View, file: &FileRecord, columns: &[FieldId]) -> Result<bool, ViewError> {
    let has_order = |file: &FileRecord| matches!(&file.content, FileContent::Slice(it) if it.columns.starts_with(columns));
    let FileContent::Shared { owner } = file.content else { return Ok(has_order(file)) };
    Ok(super::file(view, owner, file.file, LogIndex::MAX)?.as_ref().is_some_and(has_order))
}

/// A later column counts only if the earlier ones have one value.
fn ends_of<'a>(file: &'a Attested, columns: &[FieldId]) -> [Vec<Bound<'a>>; 2] {
    let (mut low, mut high) = (Vec::new(), Vec::new());
    for column in columns {
        let Some(stats) = file.stats.iter().find(|stats| stats.field == *column) else { break };
        let ((min, is_exact), max) = match (&stats.min, &stats.max) {
            _ if stats.null_count == file.rows => ((Bound::Null, true), Bound::Null),
            (Some(min), _) if 0 < stats.null_count => (bound(min), Bound::Null),
            (Some(min), Some(max)) => (bound(min), bound(max).0),
            _ => break,
        };
        let is_constant = is_exact && min == max;
        low.push(min);
        high.push(max);
        if !is_constant {
            break;
        }
    }
    low.push(Bound::AfterAll);
    [low, high]
}

/// Also returns whether the bound is exact. That of a float is not, because it omits NaN.
fn bound(value: &StatValue) -> (Bound<'_>, bool) {
    let bytes = match value {
        StatValue::Bool(value) => return (Bound::Number((*value).into()), true),
        StatValue::Int(value) => return (Bound::Number((*value).into()), true),
        StatValue::UInt(value) => return (Bound::Number((*value).into()), true),
        StatValue::Decimal(value) => return (Bound::Number(*value), true),
        StatValue::Float(bits) => {
            let magnitude = i128::from(bits & (u64::MAX >> 1));
            return (Bound::Number(if bits >> 63 == 0 { magnitude } else { -magnitude }), false);
        }
        StatValue::Utf8(text) => text.as_bytes(),
        StatValue::Binary(bytes) => bytes,
    };
    (Bound::Bytes(&bytes[..bytes.len().min(EXACT_BYTES)]), bytes.len() < EXACT_BYTES)
}
