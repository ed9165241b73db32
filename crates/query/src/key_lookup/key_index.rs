//! The rows of a part of a file by key.

use arrow::array::RecordBatch;
use xxhash_rust::xxh3::xxh3_64;

use alluvium_rows::KeyEncoder;

use super::{ENTRY_BYTES, Miss};

const ROW_BITS: u64 = u32::MAX as u64;

pub(super) struct KeyIndex {
    /// The encoded keys in row order, and where each begins and the last one ends.
    keys: Vec<u8>,
    offsets: Vec<u32>,
    /// Sorted. The high half is of the key's hash, and the low half is its row.
    rows: Vec<u64>,
}

impl KeyIndex {
    pub(super) fn new(encoder: &KeyEncoder, batch: &RecordBatch) -> Result<Self, Miss> {
        let (mut keys, mut offsets) = (Vec::new(), Vec::with_capacity(batch.num_rows() + 1));
        let mut rows = Vec::with_capacity(batch.num_rows());
        offsets.push(0);
        encoder.encode_rows(batch, |row, key| {
            keys.extend_from_slice(key);
            offsets.push(u32::try_from(keys.len()).unwrap_or(u32::MAX));
            rows.push((xxh3_64(key) & !ROW_BITS) | row as u64);
            Ok(())
        })?;
        u32::try_from(keys.len())?;
        keys.shrink_to_fit();
        rows.sort();
        Ok(Self { keys, offsets, rows })
    }

    pub(super) fn bytes(&self) -> usize {
        ENTRY_BYTES + self.keys.len() + size_of_val(&*self.offsets) + size_of_val(&*self.rows)
    }

    /// Returns the rows that have a key, ascending.
    pub(super) fn rows_of(&self, key: &[u8]) -> impl Iterator<Item = usize> {
        let hash = xxh3_64(key) & !ROW_BITS;
        let from = self.rows.partition_point(|entry| *entry < hash);
        let same_hash = self.rows[from..].iter().take_while(move |it| **it & !ROW_BITS == hash);
        let rows = same_hash.map(|entry| (entry & ROW_BITS) as usize);
        rows.filter(move |row| {
            self.keys[self.offsets[*row] as usize..self.offsets[row + 1] as usize] == *key
        })
    }
}
