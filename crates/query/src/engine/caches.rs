//! The engine's caches: their metrics, eviction and clearing.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use alluvium_scan::key_lookup::KeyCaches;
use alluvium_scan::metrics::{CacheBytes, CacheReads};
use alluvium_semantics::error::Error;
use alluvium_storage::CacheUsage;

use super::QueryEngine;

impl QueryEngine {
    /// Keeps the runs of the ordered index in a directory of their own, and not among the spill files.
    #[must_use]
    pub fn with_run_directory(mut self, directory: PathBuf) -> Self {
        self.key_caches = Arc::new(KeyCaches::new(directory, Arc::clone(&self.general.spawner)));
        self
    }

    /// Returns the hits and misses of kept plans, pinned files, results and the disk cache.
    #[must_use]
    pub fn cache_reads(&self) -> CacheReads {
        let disk = self.disk_cache();
        for (outcome, count) in [("hit", disk.hits), ("miss", disk.misses)] {
            let counter =
                self.cache_reads.get_or_create(&[("cache", "disk"), ("outcome", outcome)]);
            counter.inner().fetch_max(count, Ordering::Relaxed);
        }
        self.cache_reads.clone()
    }

    /// Counts a query that a kept plan has answered, or one that gets a whole plan.
    pub(super) fn count_plan(&self, outcome: &'static str) {
        self.cache_reads.get_or_create(&[("cache", "plans"), ("outcome", outcome)]).inc();
    }

    fn disk_cache(&self) -> CacheUsage {
        self.planner.sources.buckets.cache().map(|it| it.usage()).unwrap_or_default()
    }

    /// Returns the size of each of those caches.
    #[must_use]
    pub fn cache_bytes(&self) -> CacheBytes {
        let bytes = CacheBytes::default();
        let held = [
            ("pins", self.pins.held_bytes()),
            ("answers", self.results.held_bytes() as u64),
            ("disk", self.disk_cache().bytes),
        ];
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
        self.log_rows.evict_unused();
        self.file_statistics.evict_unused();
        self.footers.evict_unused();
        self.key_caches.evict_unused(view)?;
        self.planner.statements.evict_unused();
        self.resolver.evict_unused();
        self.pins.release(view)?;
        self.results.release(view)
    }

    /// Empties every cache that may hold erased rows or keys.
    ///
    /// # Errors
    /// If the metadata cannot be read, or a run cannot be deleted.
    pub fn clear_caches(&self) -> Result<(), Error> {
        self.log_rows.clear();
        self.file_statistics.clear();
        self.footers.clear();
        self.sketches.clear();
        self.planner.statements.clear();
        self.resolver.clear();
        self.results.clear();
        self.queries.statistics.clear();
        self.key_caches.clear()?;
        self.pins.release(self.planner.sources.view.as_ref())
    }
}
