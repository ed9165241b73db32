//! The rows of a segment of a data file by the hashes of their keys, in a spill file.
//!
//! It serves tables whose keys are in no order and too many for memory. Memory holds the first
//! entry of each block, and optionally a Bloom filter.

use std::sync::Arc;

use datafusion::parquet::bloom_filter::Sbbf;
use xxhash_rust::xxh3::xxh3_64;

use super::{ENTRY_BYTES, Miss, ROWS_MAX};
use crate::spill::{SpillDirectory, SpillFile};

/// A segment starts at a multiple of this number of rows.
pub(super) const SEGMENT_ROWS: usize = 1 << 20;
/// The most that a Bloom filter takes for each key. It has at least half of that.
pub(super) const FILTER_KEY_BYTES: usize = 2;
/// The low bits of an entry are its row, and the others are of its key's hash.
const ROW_BITS: u64 = SEGMENT_ROWS as u64 - 1;
const BLOCK_ENTRIES: usize = 512;

pub(super) struct HashIndex {
    /// The entries, ascending.
    file: Arc<SpillFile>,
    firsts: Vec<u64>,
    filter: Option<Sbbf>,
}

pub(super) fn hash_of(key: &[u8]) -> u64 {
    xxh3_64(key) & !ROW_BITS
}

impl HashIndex {
    /// Indexes the results of [`hash_of`], given in row order.
    pub(super) fn new(
        mut entries: Vec<u64>,
        has_filter: bool,
        spill: &SpillDirectory,
    ) -> Result<Self, Miss> {
        let filter = has_filter.then(|| {
            let mut filter = Sbbf::new_with_num_of_bytes(entries.len() * FILTER_KEY_BYTES / 2);
            entries.iter().for_each(|hash| filter.insert(hash));
            filter
        });
        entries.iter_mut().zip(0..).for_each(|(entry, row)| *entry |= row);
        entries.sort_unstable();
        let firsts = entries.iter().step_by(BLOCK_ENTRIES).copied().collect();
        let bytes = Vec::from_iter(entries.into_iter().map(u64::to_le_bytes));
        let file = spill.write(bytes.as_flattened(), BLOCK_ENTRIES * size_of::<u64>())?;
        Ok(Self { file, firsts, filter })
    }

    pub(super) fn bytes(&self) -> usize {
        // Each block also has a checksum.
        let blocks = 2 * size_of_val(&*self.firsts);
        ENTRY_BYTES + blocks + self.filter.as_ref().map_or(0, |it| 32 * it.num_blocks())
    }

    /// Reads no file.
    pub(super) fn may_have(&self, hash: u64) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.check(&hash))
    }

    /// Returns the rows whose keys have a hash, ascending. It stops once they are too many for a
    /// lookup.
    pub(super) fn rows_of(&self, hash: u64) -> Result<Vec<usize>, Miss> {
        let start = self.firsts.partition_point(|first| *first < hash).saturating_sub(1);
        let end = self.firsts.partition_point(|first| *first <= hash | ROW_BITS);
        let mut rows = Vec::new();
        for block in start..end {
            let bytes = self.file.read(block)?;
            let entries = bytes.as_chunks().0.iter().map(|it| u64::from_le_bytes(*it));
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
