//! Wall time that does not believe every jump.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::Clock;

/// A jump ahead that is longer is doubted at first.
const JUMP_MS_MAX: u64 = 5_000;
/// How long the new time must hold until it is believed.
const BELIEVED_AFTER: Duration = Duration::from_secs(60);

/// A clock whose wall time follows a jump ahead only when that has lasted for a minute.
///
/// A clock that was wrong for a moment would otherwise end sessions and uploads early.
#[derive(Debug)]
pub struct SteadyClock {
    inner: Arc<dyn Clock>,
    // Held for a look.
    believed: Mutex<Believed>,
}

/// What the wall clock showed when it was believed last.
#[derive(Debug, Clone, Copy)]
struct Believed {
    wall_ms: u64,
    at_ns: u64,
    doubted_since_ns: Option<u64>,
}

impl SteadyClock {
    /// Begins with what `inner` shows now.
    #[must_use]
    pub fn over(inner: Arc<dyn Clock>) -> Self {
        let (wall_ms, at_ns) = (inner.wall_ms(), inner.monotonic_ns());
        let believed = Mutex::new(Believed { wall_ms, at_ns, doubted_since_ns: None });
        Self { inner, believed }
    }

    /// Follows the wall clock at once, whatever it shows.
    pub fn follow(&self) {
        let (wall_ms, at_ns) = (self.inner.wall_ms(), self.inner.monotonic_ns());
        *self.believed.lock().unwrap_or_else(PoisonError::into_inner) =
            Believed { wall_ms, at_ns, doubted_since_ns: None };
    }
}

impl Clock for SteadyClock {
    fn wall_ms(&self) -> u64 {
        let mut believed = self.believed.lock().unwrap_or_else(PoisonError::into_inner);
        let (wall_ms, now_ns) = (self.inner.wall_ms(), self.inner.monotonic_ns());
        let passed_ms = now_ns.saturating_sub(believed.at_ns) / 1_000_000;
        let expected_ms = believed.wall_ms.saturating_add(passed_ms);
        if expected_ms.saturating_add(JUMP_MS_MAX) < wall_ms {
            let since_ns = *believed.doubted_since_ns.get_or_insert(now_ns);
            if u128::from(now_ns.saturating_sub(since_ns)) < BELIEVED_AFTER.as_nanos() {
                return expected_ms;
            }
        }
        *believed = Believed { wall_ms, at_ns: now_ns, doubted_since_ns: None };
        wall_ms
    }

    fn monotonic_ns(&self) -> u64 {
        self.inner.monotonic_ns()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ManualClock;

    const HOUR_MS: u64 = 3_600_000;

    fn clocks() -> (Arc<ManualClock>, SteadyClock) {
        let wall = Arc::new(ManualClock::starting_at(HOUR_MS));
        let steady = SteadyClock::over(Arc::<ManualClock>::clone(&wall));
        (wall, steady)
    }

    #[test]
    fn a_clock_that_is_wrong_for_a_moment_is_not_followed() {
        let (wall, steady) = clocks();
        wall.advance(Duration::from_secs(10));
        assert_eq!(steady.wall_ms(), HOUR_MS + 10_000);
        wall.set_wall_ms(3 * HOUR_MS);
        assert_eq!(steady.wall_ms(), HOUR_MS + 10_000);
        wall.advance(Duration::from_secs(30));
        assert_eq!(steady.wall_ms(), HOUR_MS + 40_000);
        wall.set_wall_ms(HOUR_MS + 41_000);
        assert_eq!(steady.wall_ms(), HOUR_MS + 41_000);
    }

    #[test]
    fn a_new_time_that_lasts_is_believed_and_an_earlier_one_at_once() {
        let (wall, steady) = clocks();
        wall.set_wall_ms(3 * HOUR_MS);
        assert_eq!(steady.wall_ms(), HOUR_MS);
        wall.advance(Duration::from_secs(60));
        assert_eq!(steady.wall_ms(), 3 * HOUR_MS + 60_000);
        wall.set_wall_ms(HOUR_MS);
        assert_eq!(steady.wall_ms(), HOUR_MS);
        wall.set_wall_ms(HOUR_MS + 4_000);
        assert_eq!(steady.wall_ms(), HOUR_MS + 4_000, "a small step");
    }
}
