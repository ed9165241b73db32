//! How far a clock that nothing confirms is trusted.
//!
//! A jump ahead cannot be told from a suspend or a long stop. So it is trusted once the clock has
//! run on for as long again, or for a day. A jump back is never trusted: the clock must catch up.

use super::SKEW_MS_MAX;

const WAIT_MS_MAX: u64 = 24 * 60 * 60 * 1_000;

/// The last reading of a clock, and the part of it that is trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Trust {
    /// The reading; while the clock is behind, what it should show.
    pub(crate) shown_ms: u64,
    pub(crate) trusted_ms: u64,
    /// The reading from which a jump ahead is trusted; zero without such a jump.
    pub(crate) due_ms: u64,
}

impl Trust {
    pub(crate) fn at(now_ms: u64) -> Self {
        Self { shown_ms: now_ms, trusted_ms: now_ms, due_ms: 0 }
    }

    /// Returns whether a jump ahead is waiting to be trusted.
    pub(crate) fn is_waiting(self) -> bool {
        0 < self.due_ms
    }

    /// Returns whether a reading is before a time that is trusted.
    pub(super) fn is_after(self, wall_ms: u64) -> bool {
        wall_ms.saturating_add(SKEW_MS_MAX) < self.trusted_ms
    }

    /// Takes a reading, at least `elapsed_ms` after the last. A step up to `step_ms` is no jump.
    pub(super) fn next(self, wall_ms: u64, elapsed_ms: u64, step_ms: u64) -> Self {
        let is_due = self.due_ms <= wall_ms;
        let trusted_ms = if is_due { self.shown_ms } else { self.trusted_ms };
        let trusted_ms = trusted_ms.saturating_add(elapsed_ms);
        if self.is_after(wall_ms) {
            return Self { shown_ms: trusted_ms, due_ms: 0, ..self };
        }
        let jump_ms = wall_ms.saturating_sub(trusted_ms);
        if jump_ms <= step_ms {
            return Self::at(wall_ms);
        }
        let due_ms = wall_ms.saturating_add(jump_ms.min(WAIT_MS_MAX));
        let due_ms = if is_due { due_ms } else { due_ms.min(self.due_ms) };
        Self { shown_ms: wall_ms, trusted_ms, due_ms }
    }
}
