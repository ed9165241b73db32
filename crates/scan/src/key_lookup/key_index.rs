//! The rows of a part of a file by key.

use arrow::array::RecordBatch;
use xxhash_rust::xxh3::xxh3_64;

use alluvium_rows::KeyEncoder;

use super::{ENTRY_BYTES, Miss};

const ROW_BITS: u64 = u32::MAX as u64;

/// A page of ascending integers takes two or three bytes a row.
pub struct KeyIndex {
    /// What all encoded keys begin with.
    prefix: Vec<u8>,
    /// The rest of each key, in row order.
    suffixes: Vec<u8>,
    /// Where each suffix begins and the last one ends. Empty if all have `width` bytes.
    offsets: Vec<u32>,
    width: usize,
    rows: usize,
    /// Sorted: the high half is of the suffix's hash, and the low half is its row. Empty if the
    /// keys ascend.
    by_hash: Vec<u64>,
}

impl KeyIndex {
    pub(super) fn new(encoder: &KeyEncoder, batch: &RecordBatch) -> Result<Self, Miss> {
        let (mut bytes, mut ends) = (Vec::new(), vec![0]);
        encoder.encode_rows(batch, |_, key| {
            bytes.extend_from_slice(key);
            ends.push(bytes.len());
            Ok(())
        })?;
        let keys: Vec<&[u8]> = ends.windows(2).map(|pair| &bytes[pair[0]..pair[1]]).collect();
        Self::of_keys(&keys)
    }

    /// Indexes encoded keys, given in row order.
    pub fn of_keys(keys: &[&[u8]]) -> Result<Self, Miss> {
        let first = keys.first().copied().unwrap_or_default();
        let prefix = keys.iter().fold(first, |prefix, key| {
            &prefix[..prefix.iter().zip(*key).take_while(|(a, b)| a == b).count()]
        });
        let has_width = keys.iter().all(|key| key.len() == first.len());
        let is_sorted = keys.is_sorted();
        let (mut suffixes, mut by_hash) = (Vec::new(), Vec::new());
        let mut offsets = if has_width { Vec::new() } else { vec![0] };
        for (row, key) in (0..).zip(keys) {
            let suffix = &key[prefix.len()..];
            suffixes.extend_from_slice(suffix);
            if !has_width {
                offsets.push(u32::try_from(suffixes.len())?);
            }
            if !is_sorted {
                by_hash.push((xxh3_64(suffix) & !ROW_BITS) | row);
            }
        }
        suffixes.shrink_to_fit();
        offsets.shrink_to_fit();
        by_hash.shrink_to_fit();
        by_hash.sort_unstable();
        let (width, rows) = (first.len() - prefix.len(), keys.len());
        Ok(Self { prefix: prefix.to_vec(), suffixes, offsets, width, rows, by_hash })
    }

    pub(super) fn bytes(&self) -> usize {
        let keys = self.prefix.len() + self.suffixes.len();
        ENTRY_BYTES + keys + size_of_val(&*self.offsets) + size_of_val(&*self.by_hash)
    }

    fn suffix(&self, row: usize) -> &[u8] {
        match self.offsets.is_empty() {
            true => &self.suffixes[row * self.width..][..self.width],
            false => &self.suffixes[self.offsets[row] as usize..self.offsets[row + 1] as usize],
        }
    }

    /// Returns the rows that have a key, ascending.
    pub fn rows_of(&self, key: &[u8]) -> Vec<usize> {
        let Some(suffix) = key.strip_prefix(self.prefix.as_slice()) else { return Vec::new() };
        let has_key = |row: &usize| self.suffix(*row) == suffix;
        if self.by_hash.is_empty() {
            let (mut low, mut high) = (0, self.rows);
            while low < high {
                let middle = low.midpoint(high);
                if self.suffix(middle) < suffix { low = middle + 1 } else { high = middle }
            }
            return (low..self.rows).take_while(has_key).collect();
        }
        let hash = xxh3_64(suffix) & !ROW_BITS;
        let from = self.by_hash.partition_point(|entry| *entry < hash);
        let same_hash = self.by_hash[from..].iter().take_while(|it| **it & !ROW_BITS == hash);
        same_hash.map(|entry| (entry & ROW_BITS) as usize).filter(has_key).collect()
    }
}
