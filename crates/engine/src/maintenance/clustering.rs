//! The choice of files to compact in a clustered table (ADR 0074).
//!
//! Each automatic choice sorts a file, removes files or makes files narrower, so an idle table
//! comes to rest.

use std::collections::BTreeMap;

use alluvium_state_machine::catalog::FileRange;
use alluvium_state_machine::record::{FileRecord, Slice};
use alluvium_state_machine::{View, catalog};
use alluvium_types::limits::{COMPACT_INPUTS_MAX, COMPACT_ROWS_MAX};
use alluvium_types::{DatasetKey, DatasetOptions, LogIndex};

use crate::error::Error;
use crate::maintenance::tiers::{self, Candidate};

/// The input of one sort, which bounds the work that an abort loses.
const SORT_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// Files are merged when so many overlap at one value, and their widths differ at most so much.
const DEPTH: usize = 4;
/// Unsorted files are sorted when they fill this fraction of a slice, or are half of the table.
const UNSORTED_SHARE: u64 = 16;

/// The live files of a clustered table, by their lower ends.
pub(crate) struct Clustered {
    options: DatasetOptions,
    files: Vec<(FileRange, Candidate)>,
}

fn rows_of(group: &[Candidate]) -> u64 {
    group.iter().map(|file| file.rows).sum()
}

/// Cuts files into groups that fit one sort.
fn pack(files: impl IntoIterator<Item = Candidate>) -> Vec<Vec<Candidate>> {
    let (mut groups, mut rows, mut bytes) = (Vec::<Vec<Candidate>>::new(), 0, 0);
    for file in files.into_iter().filter(|file| file.rows <= COMPACT_ROWS_MAX) {
        (rows, bytes) = (rows + file.rows, bytes + file.bytes);
        let fits = rows <= COMPACT_ROWS_MAX && bytes <= SORT_BYTES_MAX;
        match groups.last_mut().filter(|group| fits && group.len() < COMPACT_INPUTS_MAX) {
            Some(group) => group.push(file),
            None => {
                (rows, bytes) = (file.rows, file.bytes);
                groups.push(vec![file]);
            }
        }
    }
    groups.iter_mut().for_each(|group| group.sort_by_key(|file| file.file));
    groups
}

impl Clustered {
    /// Returns `None` unless the table is clustered. `candidates` describes `files`.
    pub(crate) fn read<'a>(
        view: &dyn View,
        dataset: DatasetKey,
        files: impl IntoIterator<Item = &'a FileRecord>,
        candidates: &[Candidate],
    ) -> Result<Option<Self>, Error> {
        let Some(table) = catalog::dataset(view, dataset, LogIndex::MAX)? else { return Ok(None) };
        let columns = catalog::cluster_columns(view, &table)?;
        if columns.is_empty() {
            return Ok(None);
        }
        let by_id = BTreeMap::from_iter(candidates.iter().map(|it| (it.file, *it)));
        let ranges =
            catalog::file_ranges(view, &Vec::from_iter(files.into_iter().cloned()), &columns)?
                .into_iter();
        let files = ranges.filter_map(|range| Some((range, *by_id.get(&range.file)?))).collect();
        Ok(Some(Self { options: table.options, files }))
    }

    /// Returns the groups that are worth compacting, the most useful first.
    pub(crate) fn due(mut self) -> Vec<Vec<Candidate>> {
        let all = Vec::from_iter(self.files.iter().map(|(_, file)| *file));
        // A clone does not copy shared files only for their order.
        self.files.retain(|(range, _)| !range.is_shared);
        let unsorted =
            Vec::from_iter(self.files.iter().filter(|it| !it.0.is_sorted).map(|it| it.1));
        let is_due =
            self.fills(&unsorted, UNSORTED_SHARE) || rows_of(&all) <= 2 * rows_of(&unsorted);
        let mut groups = tiers::groups_merging(&all, |_| false);
        groups.extend(if is_due { pack(unsorted) } else { Vec::new() });
        groups.extend(pack(self.deepest()).into_iter().filter(|group| 1 < group.len()));
        groups.extend(tiers::groups_merging(&all, |file| !self.fills(&[*file], 2)));
        groups
    }

    /// Returns the groups of a manual compaction: all files but those that it would not improve.
    pub(crate) fn complete(mut self) -> Vec<Vec<Candidate>> {
        self.files.sort_by_key(|(range, _)| range.low + range.high);
        let is_clean = |(range, file): &(FileRange, Candidate)| {
            range.is_sorted && range.overlaps == 0 && file.keys_above == 0
        };
        // A group that skipped a file would write one across it.
        let runs = self.files.split(|it| is_clean(it) && self.fills(&[it.1], 2));
        let groups = runs.flat_map(|run| pack(run.iter().map(|(_, file)| *file)));
        let is_sorted =
            |file: &Candidate| self.files.iter().any(|it| it.1 == *file && it.0.is_sorted);
        groups
            .filter(
                |group| !matches!(&group[..], [only] if only.keys_above == 0 && is_sorted(only)),
            )
            .collect()
    }

    /// Returns whether files fill one of so many `parts` of a slice.
    fn fills(&self, files: &[Candidate], parts: u64) -> bool {
        let rows = rows_of(files);
        Slice::full_rows(&self.options, rows, tiers::bytes_of(files)) <= rows * parts
    }

    /// Returns the most files of similar width and size that overlap at one value, if enough do.
    /// Sorting them divides their width by their number.
    fn deepest(&self) -> Vec<Candidate> {
        let wide = self.files.iter().filter(|(it, _)| it.is_sorted && it.low < it.high);
        let (mut wide, mut open, mut best) = (wide.peekable(), Vec::new(), Vec::new());
        while let Some(file) = wide.next() {
            open.push(file);
            let next = wide.peek().map_or(usize::MAX, |(range, _)| range.low);
            if open.iter().all(|(range, _)| next < range.high) {
                continue;
            }
            open.sort_by_key(|(range, _)| range.overlaps);
            for (first, (narrowest, _)) in open.iter().enumerate() {
                let end = open.partition_point(|(it, _)| it.overlaps <= narrowest.overlaps * DEPTH);
                if best.len() < end - first {
                    let group = tiers::balanced(open[first..end].iter().map(|it| it.1).collect());
                    best = std::cmp::max_by_key(group, best, Vec::len);
                }
            }
            open.retain(|(range, _)| next < range.high);
        }
        if DEPTH <= best.len() { best } else { Vec::new() }
    }
}
