//! The record of a clock that went back, and the times that it makes unknown (ADR 0105).

use std::ops::RangeInclusive;

use alluvium_types::Setback;
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;
use bincode::{Decode, Encode};

/// A [`Setback`], and how it has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SetbackRecord {
    /// What the leader saw. A rewind shortens its periods.
    pub setback: Setback,
    /// The end of the times from [`Setback::changes_from_ms`] on that the clock has skipped; `None`
    /// until it has reached the former time.
    pub skipped_until_ms: Option<u64>,
}

impl SetbackRecord {
    /// Returns the recorded times of the changes that may lie on either side of `time_ms`.
    #[must_use]
    pub fn uncertain_at(&self, time_ms: u64, now_ms: u64) -> Option<RangeInclusive<u64>> {
        let Setback { former_ms, clock_ms, changes_from_ms, repeated_from_ms, repeated_until_ms } =
            self.setback;
        if (repeated_from_ms..repeated_until_ms).contains(&time_ms) {
            return Some(repeated_from_ms + 1..=changes_from_ms);
        }
        let future_ms = now_ms.saturating_add(LOG_TIME_AHEAD_MS_MAX);
        let former_now_ms = future_ms.saturating_add(former_ms.saturating_sub(clock_ms));
        let skipped = match self.skipped_until_ms {
            Some(until_ms) => changes_from_ms..until_ms,
            None if former_ms <= now_ms => changes_from_ms..former_now_ms,
            None => future_ms..former_now_ms,
        };
        skipped.contains(&time_ms).then_some(changes_from_ms..=skipped.end)
    }
}
