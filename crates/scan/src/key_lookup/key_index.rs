//! The keys of a page of a data file, sorted in memory.

use std::ops::Range;

use super::probe::KeyRange;
use super::{ENTRY_BYTES, Miss};

/// A page of ascending integers takes two or three bytes a row.
pub struct KeyIndex {
    /// What all encoded keys begin with.
    prefix: Vec<u8>,
    /// The rest of each key, ascending.
    suffixes: Vec<u8>,
    /// Where each suffix begins and the last one ends. Empty if all have `width` bytes.
    offsets: Vec<u32>,
    width: usize,
    len: usize,
    /// The row of each key. Empty if the rows are sorted.
    rows: Vec<u32>,
    /// For each row, where the table's key begins in its key. Empty if that is always at zero.
    key_starts: Vec<u32>,
}

impl KeyIndex {
    /// Indexes encoded keys, given in row order with the offset of the table's key in each.
    ///
    /// # Errors
    /// If they exceed 4 GiB.
    pub fn new(keys: &[&[u8]], mut key_starts: Vec<u32>) -> Result<Self, Miss> {
        let first = keys.first().copied().unwrap_or_default();
        let prefix = keys.iter().fold(first, |prefix, key| {
            &prefix[..prefix.iter().zip(*key).take_while(|(a, b)| a == b).count()]
        });
        let mut rows = Vec::new();
        if !keys.is_sorted() {
            rows = Vec::from_iter(0..u32::try_from(keys.len())?);
            rows.sort_by_key(|row| keys[*row as usize]);
        }
        let has_width = keys.iter().all(|key| key.len() == first.len());
        let (mut suffixes, mut offsets) = (Vec::new(), Vec::from_iter((!has_width).then_some(0)));
        for nth in 0..keys.len() {
            let key = keys[rows.get(nth).map_or(nth, |row| *row as usize)];
            suffixes.extend_from_slice(&key[prefix.len()..]);
            if !has_width {
                offsets.push(u32::try_from(suffixes.len())?);
            }
        }
        if key_starts.iter().all(|it| *it == 0) {
            key_starts = Vec::new();
        }
        suffixes.shrink_to_fit();
        offsets.shrink_to_fit();
        let (width, len) = (first.len() - prefix.len(), keys.len());
        Ok(Self { prefix: prefix.to_vec(), suffixes, offsets, width, len, rows, key_starts })
    }

    pub(super) fn bytes(&self) -> usize {
        let numbers = self.offsets.len() + self.rows.len() + self.key_starts.len();
        ENTRY_BYTES + self.prefix.len() + self.suffixes.len() + numbers * size_of::<u32>()
    }

    fn suffix(&self, nth: usize) -> &[u8] {
        match self.offsets.is_empty() {
            true => &self.suffixes[nth * self.width..][..self.width],
            false => &self.suffixes[self.offsets[nth] as usize..self.offsets[nth + 1] as usize],
        }
    }

    /// Returns the number of keys below a bound.
    fn rank(&self, bound: &[u8]) -> usize {
        let Some(suffix) = bound.strip_prefix(self.prefix.as_slice()) else {
            return if bound < self.prefix.as_slice() { 0 } else { self.len };
        };
        let (mut low, mut high) = (0, self.len);
        while low < high {
            let middle = low.midpoint(high);
            if self.suffix(middle) < suffix { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// Returns the ranks of the keys in a range.
    #[must_use]
    pub fn within(&self, range: &KeyRange) -> Range<usize> {
        self.rank(&range.start)..self.rank(&range.end)
    }

    /// Returns the row of the key with a rank.
    #[must_use]
    pub fn row(&self, rank: usize) -> usize {
        self.rows.get(rank).map_or(rank, |row| *row as usize)
    }

    /// Returns the key with a rank, and the offset of the table's key in it.
    pub(super) fn key(&self, rank: usize) -> (Vec<u8>, usize) {
        let start = self.key_starts.get(self.row(rank)).map_or(0, |it| *it as usize);
        ([&self.prefix, self.suffix(rank)].concat(), start)
    }
}
