//! The record of a clock that went back, and the times that it makes unknown (ADR 0105).

use std::ops::RangeInclusive;

use alluvium_types::Setback;
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;
use bincode::{Decode, Encode};

/// A [`Setback`], and what has followed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SetbackRecord {
    /// What the leader saw. A rewind shortens its period.
    pub setback: Setback,
    /// The log time of the changes that were made meanwhile. A rewind moves it back.
    pub stood_at_ms: u64,
    /// The end of the times from `stood_at_ms` on that the clock has skipped; `None` until it has
    /// reached the former log time or was confirmed.
    pub skipped_until_ms: Option<u64>,
}

impl SetbackRecord {
    /// Returns the recorded times of the changes that may lie on either side of `time_ms`.
    #[must_use]
    pub fn uncertain_at(&self, time_ms: u64, now_ms: u64) -> Option<RangeInclusive<u64>> {
        let Setback { log_ms, right_until_ms, repeated_until_ms, .. } = self.setback;
        if (right_until_ms..repeated_until_ms).contains(&time_ms) {
            return Some(right_until_ms + 1..=self.stood_at_ms);
        }
        let skipped = match self.skipped_until_ms {
            Some(until_ms) => self.stood_at_ms..until_ms,
            None if log_ms <= now_ms => self.stood_at_ms..u64::MAX,
            None => now_ms.saturating_add(LOG_TIME_AHEAD_MS_MAX)..u64::MAX,
        };
        skipped.contains(&time_ms).then_some(self.stood_at_ms..=skipped.end)
    }
}
