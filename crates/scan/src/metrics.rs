//! Prometheus metrics for query durations and cache lookups.
//!
//! No label holds a name that a user chose: Prometheus keeps every label value.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

/// Seconds by one label.
pub type Seconds = Family<[(&'static str, &'static str); 1], Histogram, fn() -> Histogram>;

/// Reads by the cache that was asked, and by whether it had what was wanted.
pub type CacheReads = Family<[(&'static str, &'static str); 2], Counter>;

/// Counts by one label.
pub type Events = Family<[(&'static str, &'static str); 1], Counter>;
/// Bytes in memory by cache.
pub type CacheBytes = Family<[(&'static str, &'static str); 1], Gauge>;

/// How often one cache had what was wanted, and how often not. Clones count together.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lookups {
    hits: Counter,
    misses: Counter,
}

impl Lookups {
    /// Returns what counts the reads of a cache.
    pub(crate) fn of(reads: &CacheReads, cache: &'static str) -> Self {
        let of = |outcome| reads.get_or_create_owned(&[("cache", cache), ("outcome", outcome)]);
        Self { hits: of("hit"), misses: of("miss") }
    }

    pub(crate) fn note(&self, is_hit: bool) {
        let counter = if is_hit { &self.hits } else { &self.misses };
        counter.inc();
    }

    /// Returns hits and misses.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.hits.get(), self.misses.get())
    }
}

/// How a query ended that nobody read to its end.
pub(crate) const LEFT: &str = "LEFT";
/// How one ended that was answered.
pub const DONE: &str = "OK";

/// The upper end of the shortest time that is told from shorter ones; each next one is twice as long.
const SHORTEST: f64 = 0.000_5;
/// The last but one ends at 65 seconds.
const STEPS: u16 = 18;

/// Returns histograms without an observation.
#[must_use]
pub fn seconds() -> Seconds {
    Family::new_with_constructor(|| Histogram::new(exponential_buckets(SHORTEST, 2.0, STEPS)))
}

/// The number and total duration of operations, from which a mean over any interval follows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Timings {
    /// Operations that have ended.
    pub count: u64,
    /// The sum of their durations.
    pub total: Duration,
}

impl Timings {
    /// Counts one operation.
    pub fn add(&mut self, took: Duration) {
        self.count += 1;
        self.total = self.total.saturating_add(took);
    }
}
