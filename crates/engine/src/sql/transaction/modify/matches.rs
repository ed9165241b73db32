//! The old rows that a statement changes, as a multiset of hashes.
//!
//! A join returns a row once for each of its partners. Each row of the table takes the first match
//! that is left for its values, so the rest are those repeats.

use alluvium_parquet::row_hashes;
use alluvium_rows::slice_bytes;
use arrow::array::RecordBatch;

use super::selected;
use crate::error::Error;

/// What a match takes besides its rows.
const MATCH_BYTES: u64 = 48;

#[derive(Default)]
pub(super) struct Matches {
    /// The hash and the number of each match. The first of equal hashes counts those that are found.
    sorted: Vec<(u128, usize, usize)>,
    is_found: Vec<bool>,
    found: u64,
    batches: Vec<Batch>,
}

/// Consecutive matches.
struct Batch {
    first: usize,
    /// The new rows, or the deleted ones for `RETURNING`.
    rows: RecordBatch,
    is_new: bool,
}

fn hashes(rows: &RecordBatch) -> Vec<u128> {
    row_hashes(rows).expect("a table has only types that can be hashed")
}

impl Matches {
    /// Adds old rows, and what is kept for each. Returns the bytes that this takes.
    pub(super) fn add(
        &mut self,
        old: &RecordBatch,
        rows: Option<RecordBatch>,
        is_new: bool,
    ) -> u64 {
        let first = self.sorted.len();
        self.sorted.extend(hashes(old).into_iter().zip(first..).map(|(hash, nth)| (hash, nth, 0)));
        self.is_found.resize(self.sorted.len(), false);

        let bytes = rows.as_ref().map_or(0, slice_bytes) + MATCH_BYTES * old.num_rows() as u64;
        self.batches.extend(rows.map(|rows| Batch { first, rows, is_new }));
        bytes
    }

    /// Must be called after the last `add`.
    pub(super) fn sort(&mut self) {
        self.sorted.sort_unstable();
    }

    pub(super) fn found(&self) -> u64 {
        self.found
    }

    pub(super) fn left(&self) -> u64 {
        self.sorted.len() as u64 - self.found
    }

    /// Returns the place of the first match of a hash, and the number of the first that is left.
    fn next(&self, hash: u128) -> Option<(usize, usize)> {
        let first = self.sorted.partition_point(|(other, ..)| *other < hash);
        let (other, nth, _) = self.sorted.get(first + self.sorted.get(first)?.2)?;
        (*other == hash).then_some((first, *nth))
    }

    pub(super) fn is_any_of(&self, rows: &RecordBatch) -> bool {
        hashes(rows).into_iter().any(|hash| self.next(hash).is_some())
    }

    /// Finds matches among rows of the table, and returns the other rows.
    pub(super) fn remove_from(&mut self, rows: &RecordBatch) -> Result<RecordBatch, Error> {
        let is_other = |hash| {
            let Some((first, nth)) = self.next(hash) else { return true };
            self.sorted[first].2 += 1;
            self.is_found[nth] = true;
            self.found += 1;
            false
        };
        selected(rows, hashes(rows).into_iter().map(is_other).collect())
    }

    /// Returns the deleted rows that were kept, and the new rows, of the matches that were found.
    pub(super) fn into_rows(self) -> Result<(Vec<RecordBatch>, Vec<RecordBatch>), Error> {
        let (mut deleted, mut new) = (Vec::new(), Vec::new());
        for Batch { first, rows, is_new } in self.batches {
            let rows = selected(&rows, self.is_found[first..first + rows.num_rows()].to_vec())?;
            if is_new { &mut new } else { &mut deleted }.push(rows);
        }
        Ok((deleted, new))
    }
}
