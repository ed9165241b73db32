//! The deleted rows of one file, by position.
//!
//! Rows are grouped by the first tombstone that hid them, so that one cache entry serves every
//! index.

use std::sync::Arc;

use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::parquet::arrow::arrow_reader::{RowSelection, RowSelector};
use roaring::RoaringBitmap;

use alluvium_types::LogIndex;

/// What a bitmap takes besides its values: itself, and its first container.
const BITMAP_BYTES: usize = 128;

/// The hidden rows of a file, as far as tombstones were looked at.
#[derive(Debug, Clone)]
pub struct Resolved {
    /// Tombstones up to here are accounted for.
    pub upto: LogIndex,
    /// Rows by the lowest tombstone that hides them.
    layers: Vec<(u64, RoaringBitmap)>,
    /// All of them.
    all: Arc<RoaringBitmap>,
    /// Rows of each row group of the file; empty as long as nobody had to read its footer.
    pub row_groups: Arc<[u64]>,
}

/// The rows that one query must not see.
#[derive(Debug, Clone)]
pub struct Hidden {
    /// Their positions.
    pub positions: Arc<RoaringBitmap>,
    /// Rows of each row group of the file.
    pub row_groups: Arc<[u64]>,
}

impl Resolved {
    /// Returns what is known of a file before any tombstone above `upto` was looked at.
    pub fn nothing_hidden(upto: LogIndex) -> Self {
        let all = Arc::new(RoaringBitmap::new());
        Self { upto, layers: Vec::new(), all, row_groups: Arc::from([]) }
    }

    /// Says whether a row is hidden by a tombstone up to `upto`.
    pub fn is_hidden(&self, position: u32) -> bool {
        self.all.contains(position)
    }

    /// Returns the same rows after tombstones up to `upto` that hide none of the others.
    pub(crate) fn advanced(&self, upto: LogIndex) -> Self {
        assert!(self.upto <= upto, "resolving goes forward");
        Self { upto, ..self.clone() }
    }

    /// Adds rows that tombstones above the old `upto` hide, each with the lowest that does.
    pub fn extended(
        &self,
        upto: LogIndex,
        mut found: Vec<(u64, u32)>,
        row_groups: Arc<[u64]>,
    ) -> Self {
        assert!(self.upto <= upto, "resolving goes forward");
        found.sort_unstable();
        let mut layers = self.layers.clone();
        let mut all = self.all.as_ref().clone();
        for chunk in found.chunk_by(|a, b| a.0 == b.0) {
            let time = chunk[0].0;
            assert!(
                self.upto.0 < time && time <= upto.0,
                "a tombstone outside the range asked for"
            );
            let rows: RoaringBitmap = chunk.iter().map(|(_, position)| *position).collect();
            all |= &rows;
            layers.push((time, rows));
        }
        assert!(layers.is_sorted_by_key(|(time, _)| *time), "layers ascend");
        Self { upto, layers, all: Arc::new(all), row_groups }
    }

    /// Returns the rows hidden at an index.
    pub fn hidden(&self, at: LogIndex) -> Hidden {
        assert!(at <= self.upto, "tombstones up to {at} were not looked at");
        let later = self.layers.last().is_some_and(|(time, _)| at.0 < *time);
        let positions = if later {
            let earlier = self.layers.iter().take_while(|(time, _)| *time <= at.0);
            Arc::new(earlier.fold(RoaringBitmap::new(), |rows, (_, layer)| rows | layer))
        } else {
            Arc::clone(&self.all)
        };
        Hidden { positions, row_groups: Arc::clone(&self.row_groups) }
    }

    /// Returns about how many bytes it holds.
    pub fn bytes(&self) -> usize {
        let of = |rows: &RoaringBitmap| BITMAP_BYTES + rows.serialized_size();
        let layers: usize = self.layers.iter().map(|(_, rows)| of(rows)).sum();
        128 + layers + of(&self.all) + self.row_groups.len() * 8
    }
}

impl Hidden {
    /// Returns how to read the file without them; nothing when none is hidden.
    pub fn access_plan(&self) -> Option<ParquetAccessPlan> {
        if self.positions.is_empty() {
            return None;
        }
        let mut start = 0_u64;
        let mut groups = Vec::with_capacity(self.row_groups.len());
        for rows in self.row_groups.iter() {
            groups.push(self.group_access(start, *rows));
            start += rows;
        }
        let last = self.positions.max().map_or(0, u64::from);
        assert!(last < start, "a hidden row behind the end of its file");
        Some(ParquetAccessPlan::new(groups))
    }

    fn group_access(&self, start: u64, rows: u64) -> RowGroupAccess {
        let first = u32::try_from(start).expect("a file has fewer than 2^32 rows");
        let end = u32::try_from(start + rows).expect("a file has fewer than 2^32 rows");
        let hidden = self.positions.range_cardinality(first..end);
        if hidden == 0 {
            return RowGroupAccess::Scan;
        }
        if hidden == rows {
            return RowGroupAccess::Skip;
        }
        let mut selectors = Vec::new();
        let mut next = first;
        let mut push = |select: bool, count: u32| {
            let count = count as usize;
            if count > 0 {
                selectors.push(RowSelector { row_count: count, skip: !select });
            }
        };
        let mut hidden = self.positions.range(first..end).peekable();
        while let Some(position) = hidden.next() {
            push(true, position - next);
            let mut after = position + 1;
            while hidden.next_if_eq(&after).is_some() {
                after += 1;
            }
            push(false, after - position);
            next = after;
        }
        push(true, end - next);
        RowGroupAccess::Selection(RowSelection::from(selectors))
    }
}
