//! How far a clock that nothing confirms is trusted.
//!
//! A jump ahead cannot be told from a suspend or a long stop. So it is trusted once as much time
//! has passed again, or a day. A jump back is never trusted: the clock must catch up.

use super::SKEW_MS_MAX;

const HOUR_MS: u64 = 60 * 60 * 1_000;
const WAIT_MS_MAX: u64 = 24 * HOUR_MS;
/// A longer gap since the last run counts as a jump.
const RESTART_MS_MAX: u64 = 5 * 60 * 1_000;
/// How much of such a gap counts towards a wait. Only the clock itself vouches for it.
const RESTART_CREDIT_MS_MAX: u64 = 12 * HOUR_MS;

/// The last reading of a clock, and the part of it that is trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Trust {
    pub(crate) shown_ms: u64,
    pub(crate) trusted_ms: u64,
    /// The time that is trusted after the wait. A further jump has a wait of its own.
    pub(crate) candidate_ms: u64,
    pub(crate) wait_ms: u64,
}

impl Trust {
    pub(crate) fn at(now_ms: u64) -> Self {
        Self { shown_ms: now_ms, trusted_ms: now_ms, candidate_ms: now_ms, wait_ms: 0 }
    }

    /// Returns whether a jump ahead is waiting to be trusted.
    pub(crate) fn is_waiting(self) -> bool {
        0 < self.wait_ms
    }

    /// Returns the time that a waiting jump has led to, or 0. [`Self::disputing`] alone is no jump.
    pub(super) fn jumped_ms(self) -> u64 {
        if self.is_waiting() && self.trusted_ms < self.shown_ms { self.shown_ms } else { 0 }
    }

    /// Returns what to save while log time is ahead. It is waiting, so that the next start does not
    /// trust log time, and it keeps the jump that was `saved`.
    pub(crate) fn disputing(self, saved: Self) -> Self {
        let shown_ms = self.shown_ms.max(saved.jumped_ms());
        Self { shown_ms, wait_ms: self.wait_ms.max(1), ..self }
    }

    /// Returns whether a reading is before a time that is trusted.
    pub(super) fn is_after(self, wall_ms: u64) -> bool {
        wall_ms.saturating_add(SKEW_MS_MAX) < self.trusted_ms
    }

    /// Takes the first reading of a run.
    pub(super) fn restarted(self, wall_ms: u64) -> Self {
        let credit_ms = wall_ms.saturating_sub(self.shown_ms).min(RESTART_CREDIT_MS_MAX);
        self.read(wall_ms, 0, credit_ms, RESTART_MS_MAX)
    }

    /// Takes a further reading.
    pub(super) fn next(self, wall_ms: u64, elapsed_ms: u64) -> Self {
        self.read(wall_ms, elapsed_ms, elapsed_ms, SKEW_MS_MAX)
    }

    /// A step up to `step_ms` is no jump.
    fn read(self, wall_ms: u64, elapsed_ms: u64, credit_ms: u64, step_ms: u64) -> Self {
        let wait_ms = self.wait_ms.saturating_sub(credit_ms);
        let candidate_ms = self.candidate_ms.saturating_add(elapsed_ms);
        let trusted_ms =
            if wait_ms == 0 { candidate_ms } else { self.trusted_ms.saturating_add(elapsed_ms) };
        if self.is_after(wall_ms) {
            // When the clock is set again, it should show this.
            return Self { shown_ms: wall_ms, candidate_ms: trusted_ms, wait_ms: 0, ..self };
        }
        let jump_ms = wall_ms.saturating_sub(trusted_ms);
        if jump_ms <= step_ms {
            return Self::at(wall_ms);
        }
        let (candidate_ms, wait_ms) = match wait_ms {
            0 => (wall_ms, WAIT_MS_MAX),
            _ => (candidate_ms.min(wall_ms), wait_ms),
        };
        Self { shown_ms: wall_ms, trusted_ms, candidate_ms, wait_ms: wait_ms.min(jump_ms) }
    }
}
