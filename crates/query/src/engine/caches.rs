//! The engine's caches: their metrics, eviction and clearing.

use super::QueryEngine;
use crate::error::Error;
use crate::metrics::{CacheBytes, CacheReads};

impl QueryEngine {
    /// Returns how often files of pinned datasets and answers were in memory, and how often not.
    #[must_use]
    pub fn cache_reads(&self) -> CacheReads {
        self.cache_reads.clone()
    }

    /// Returns how many bytes of each are in memory now.
    #[must_use]
    pub fn cache_bytes(&self) -> CacheBytes {
        let bytes = CacheBytes::default();
        let held =
            [("pins", self.pins.held_bytes()), ("answers", self.results.held_bytes() as u64)];
        for (cache, held) in held {
            let held = i64::try_from(held).unwrap_or(i64::MAX);
            bytes.get_or_create(&[("cache", cache)]).set(held);
        }
        bytes
    }

    /// Evicts stale and unused values from the caches. Call it every two seconds; no result depends
    /// on it.
    ///
    /// # Errors
    /// A fault of the metadata.
    pub fn release(&self) -> Result<(), Error> {
        let view = self.planner.sources.view.as_ref();
        self.delta_rows.evict_unused();
        self.footers.evict_unused();
        self.key_caches.evict_unused();
        self.row_plans.evict_unused();
        self.descriptions.evict_unused();
        self.resolver.evict_unused();
        self.pins.release(view)?;
        self.results.release(view)
    }

    /// Empties every cache that may hold erased rows or keys.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn clear_caches(&self) -> Result<(), Error> {
        self.delta_rows.clear();
        self.footers.clear();
        self.key_caches.clear();
        self.sketches.clear();
        self.row_plans.clear();
        self.descriptions.clear();
        self.resolver.clear();
        self.results.clear();
        self.queries.statistics.clear();
        self.pins.release(self.planner.sources.view.as_ref())
    }
}
