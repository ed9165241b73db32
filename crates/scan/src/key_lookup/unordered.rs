//! The rows of a key in a file of a large table whose statistics do not locate it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use alluvium_rows::KeyEncoder;
use alluvium_stdx::memory::scaled;

use super::files::OpenFile;
use super::hash_index::{FILTER_KEY_BYTES, HashIndex, SEGMENT_ROWS, hash_of};
use super::{Found, HASH_CACHE_BYTES, MIB, Miss, ROWS_MAX, lock};

/// A lookup that has indexed so many rows scans, and the next one goes on. That bounds what a
/// single lookup costs beyond its scan, in a table of any size.
const INDEXED_ROWS_MAX: usize = 4 * SEGMENT_ROWS;
/// The keys that are decoded at a time.
const DECODED_BYTES: usize = 4 * MIB;

impl OpenFile<'_> {
    /// Returns the row group and the row of each occurrence of a key, which is within `spans`.
    pub(super) async fn rows_by_hash(
        &self,
        key: &[u8],
        spans: &[(usize, Range<usize>)],
        found: &mut Found,
    ) -> Result<Vec<(usize, usize)>, Miss> {
        let (starts, hash, mut rows) = (&self.layout.starts, hash_of(key), Vec::new());
        let segments = BTreeSet::from_iter(spans.iter().flat_map(|(group, rows)| {
            let start = starts[*group];
            (start + rows.start) / SEGMENT_ROWS..(start + rows.end).div_ceil(SEGMENT_ROWS)
        }));
        for segment in segments {
            let (cache, id) = (&self.lookup.caches.hashes, (self.key, segment));
            let cached = lock(cache).get(&id);
            let index = match cached {
                Some(index) => index,
                None => Box::pin(self.index_segment(segment, found)).await?,
            };
            if !index.may_have(hash) {
                continue;
            }
            self.lookup.allow_blocking()?;
            // The next lookup replaces an index whose file is missing or corrupt.
            let candidates =
                index.rows_of(hash).inspect_err(|_| lock(cache).forget(&id, &index))?;
            if ROWS_MAX < candidates.len() {
                return Err(Miss::NeedsScan);
            }
            for row in candidates {
                let row = segment * SEGMENT_ROWS + row;
                let group = starts.partition_point(|start| *start <= row) - 1;
                rows.push((group, row - starts[group]));
            }
        }
        Ok(rows)
    }

    async fn index_segment(
        &self,
        segment: usize,
        found: &mut Found,
    ) -> Result<Arc<HashIndex>, Miss> {
        let (caches, layout) = (self.lookup.caches, &self.layout);
        self.lookup.allow_blocking()?;
        if INDEXED_ROWS_MAX <= found.indexed_rows {
            return Err(Miss::NeedsScan);
        }
        caches.spill.check_space(SEGMENT_ROWS * size_of::<u128>())?;
        let _only_builder = caches.building.lock().await;
        if let Some(index) = lock(&caches.hashes).get(&(self.key, segment)) {
            return Ok(index);
        }
        let (encoder, columns) = (KeyEncoder::new(&layout.schema)?, layout.key_columns());
        let mut hashes = Vec::new();
        for (number, group) in layout.groups.iter().enumerate() {
            let [start, end] = [segment, segment + 1].map(|it| {
                (it * SEGMENT_ROWS).saturating_sub(layout.starts[number]).min(group.rows)
            });
            let step = DECODED_BYTES.div_ceil(group.key_row_bytes);
            for first in (start..end).step_by(step) {
                let batch =
                    Box::pin(self.decode(number, &columns, first..end.min(first + step))).await?;
                encoder.encode_rows(&batch, |_, key| {
                    hashes.push(hash_of(key));
                    Ok(())
                })?;
            }
        }
        found.indexed_rows += hashes.len();
        // Filters stop short of filling the cache, where indexes would evict each other.
        let bytes = lock(&caches.hashes).used_bytes() + hashes.len() * FILTER_KEY_BYTES;
        let has_filter = bytes <= scaled(HASH_CACHE_BYTES) / 2;
        let index = Arc::new(HashIndex::new(hashes, has_filter, &caches.spill)?);
        lock(&caches.hashes).put((self.key, segment), Arc::clone(&index), index.bytes());
        Ok(index)
    }
}
