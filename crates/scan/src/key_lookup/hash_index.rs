//! The rows of a segment of a data file by the hashes of their keys, in a spill file.
//!
//! It serves tables whose keys are in no order and too many for memory. Memory holds the first
//! entry of each block, and optionally a Bloom filter.

use std::sync::Arc;

use datafusion::parquet::bloom_filter::Sbbf;

use super::{ENTRY_BYTES, Miss, ROWS_MAX};
use crate::spill::{SpillDirectory, SpillFile};

/// A segment starts at a multiple of this number of rows.
pub(super) const SEGMENT_ROWS: usize = 1 << 20;
/// The most that a Bloom filter takes for each key. It has at least half of that.
pub(super) const FILTER_KEY_BYTES: usize = 2;
/// The low bits of an entry are its row, and the others are of its key's hash.
const ROW_BITS: u128 = SEGMENT_ROWS as u128 - 1;
const BLOCK_ENTRIES: usize = 256;

pub(super) struct HashIndex {
    /// The entries, ascending.
    file: Arc<SpillFile>,
    firsts: Vec<u128>,
    filter: Option<Sbbf>,
}

/// Returns 108 bits of a cryptographic hash, so a row that has them needs no comparison of its key.
pub(super) fn hash_of(key: &[u8]) -> u128 {
    u128::from_le_bytes(blake3::hash(key).as_bytes().as_chunks().0[0]) & !ROW_BITS
}

fn high_half(hash: u128) -> u64 {
    (hash >> 64) as u64
}

impl HashIndex {
    /// Indexes the results of [`hash_of`], given in row order.
    pub(super) fn new(
        mut entries: Vec<u128>,
        has_filter: bool,
        spill: &SpillDirectory,
    ) -> Result<Self, Miss> {
        let filter = has_filter.then(|| {
            let mut filter = Sbbf::new_with_num_of_bytes(entries.len() * FILTER_KEY_BYTES / 2);
            entries.iter().for_each(|hash| filter.insert(&high_half(*hash)));
            filter
        });
        entries.iter_mut().zip(0..).for_each(|(entry, row)| *entry |= row);
        entries.sort_unstable();
        let firsts = entries.iter().step_by(BLOCK_ENTRIES).copied().collect();
        let bytes = Vec::from_iter(entries.into_iter().map(u128::to_le_bytes));
        let file = spill.write(bytes.as_flattened(), BLOCK_ENTRIES * size_of::<u128>())?;
        Ok(Self { file, firsts, filter })
    }

    pub(super) fn bytes(&self) -> usize {
        // Each block also has a checksum.
        let blocks = self.firsts.len() * (size_of::<u128>() + size_of::<u64>());
        ENTRY_BYTES + blocks + self.filter.as_ref().map_or(0, |it| 32 * it.num_blocks())
    }

    /// Reads no file.
    pub(super) fn may_have(&self, hash: u128) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.check(&high_half(hash)))
    }

    /// Returns the rows whose keys have a hash, ascending. It stops once they are too many for a
    /// lookup.
    pub(super) fn rows_of(&self, hash: u128) -> Result<Vec<usize>, Miss> {
        let start = self.firsts.partition_point(|first| *first < hash).saturating_sub(1);
        let end = self.firsts.partition_point(|first| *first <= hash | ROW_BITS);
        let mut rows = Vec::new();
        for block in start..end {
            let bytes = self.file.read(block)?;
            let entries = bytes.as_chunks().0.iter().map(|it| u128::from_le_bytes(*it));
            for entry in entries.filter(|it| it & !ROW_BITS == hash) {
                rows.push(usize::try_from(entry & ROW_BITS)?);
            }
            if ROWS_MAX < rows.len() {
                break;
            }
        }
        Ok(rows)
    }
}
