//! The clock of a node: its machine's, corrected by the other voters (ADR 0105).
//!
//! [`NodeClock::wall_ms`] is the best estimate, and `now()` in SQL. [`NodeClock::trusted_ms`] is never
//! later, and is the only time by which data may be deleted.

mod majority;
pub(crate) mod trust;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_stdx::{Clock, SteadyClock};
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;

use self::trust::Trust;

/// Clocks agree if they differ by no more than this.
pub(crate) const SKEW_MS_MAX: u64 = 5_000;
/// How far a stamp may be ahead of the last saved reading of the clock that gave it.
const STAMP_LEAD_MS_MAX: u64 = 3 * 60 * 1_000;

/// A reading of a wall clock, with the monotonic time of this node at which it was taken.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    pub(crate) wall_ms: u64,
    pub(crate) at_ns: u64,
}

impl Reading {
    /// Returns what that clock shows at a later monotonic time.
    pub(crate) fn at(self, now_ns: u64) -> u64 {
        self.wall_ms.saturating_add(now_ns.saturating_sub(self.at_ns) / 1_000_000)
    }
}

/// The last time on which a majority agreed.
#[derive(Debug, Clone, Copy)]
struct Majority {
    agreed: Reading,
    /// Whether the machine's clock did too.
    has_agreed: bool,
}

/// The result of the last comparison with the other voters. Differences are the machine's clock
/// minus the other, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    /// There is no other voter.
    Alone,
    /// Too few have responded, and none of them differs.
    Unknown,
    /// It agrees with a majority.
    Agrees,
    /// A majority agrees on another time, or it has left the last such time and another voter has
    /// not.
    Outlier { by_ms: i64 },
    /// No majority agrees, and this voter differs.
    Differs { node: u64, by_ms: i64 },
}

/// What is not trusted of a clock that no majority confirms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// It has jumped ahead, or the node was stopped for that long.
    Ahead { by_ms: u64, wait_ms: u64, is_since_start: bool },
    /// It shows an earlier time than one that was trusted.
    Behind { by_ms: u64 },
}

#[derive(Debug)]
pub(crate) struct NodeClock {
    machine: Arc<dyn Clock>,
    /// The time while no majority has given one.
    steady: SteadyClock,
    state: Mutex<State>,
    may_stamp: AtomicBool,
}

#[derive(Debug)]
struct State {
    majority: Option<Majority>,
    comparison: Comparison,
    trust: Trust,
    /// The latest time of a jump ahead that was waiting. It is cleared if there is another voter.
    jumped_ms: u64,
    /// The monotonic time of the reading in `trust`.
    read_at_ns: u64,
    /// Whether the jump that is waiting was there at the start.
    is_since_start: bool,
    /// No stamp is earlier.
    held_ms: u64,
}

impl NodeClock {
    /// `last` is what the previous run left, if there was one. A member that `awaits_comparison`
    /// stamps no entry before [`Self::allow_stamps`].
    pub(crate) fn new(
        machine: Arc<dyn Clock>,
        last: Option<Trust>,
        awaits_comparison: bool,
    ) -> Self {
        let (read_at_ns, wall_ms) = (machine.monotonic_ns(), machine.wall_ms());
        let trust = last.map_or(Trust::at(wall_ms), |it| it.restarted(wall_ms));
        let comparison = if awaits_comparison { Comparison::Unknown } else { Comparison::Alone };
        let is_since_start = trust.is_waiting();
        Self {
            steady: SteadyClock::over(Arc::clone(&machine)),
            state: Mutex::new(State {
                majority: None,
                comparison,
                trust,
                jumped_ms: last.map_or(0, Trust::jumped_ms),
                read_at_ns,
                is_since_start,
                held_ms: 0,
            }),
            may_stamp: AtomicBool::new(!awaits_comparison),
            machine,
        }
    }

    /// Returns the best estimate of the time, in milliseconds since the Unix epoch.
    pub(crate) fn wall_ms(&self) -> u64 {
        let majority = self.state().majority;
        majority.map_or_else(|| self.unconfirmed_ms(), |it| self.corrected(it).0)
    }

    /// Returns the time for a log entry. It follows a step back only with [`Self::hold_stamps`].
    pub(crate) fn stamp_ms(&self) -> u64 {
        let earliest_ms = self.earliest_ms();
        earliest_ms.max(self.state().held_ms)
    }

    /// Keeps stamps from going back until the next check, which can record that as a setback.
    pub(crate) fn hold_stamps(&self) {
        let earliest_ms = self.earliest_ms();
        self.state().held_ms = earliest_ms;
    }

    pub(crate) fn monotonic_ns(&self) -> u64 {
        self.machine.monotonic_ns()
    }

    /// Returns what the machine's clock shows.
    pub(crate) fn machine_ms(&self) -> u64 {
        self.machine.wall_ms()
    }

    /// Returns a time that has certainly passed.
    pub(crate) fn trusted_ms(&self) -> u64 {
        let earliest_ms = self.earliest_ms();
        earliest_ms.min(self.trust().trusted_ms)
    }

    /// Returns the time since a recorded one; `None` if a clock that was ahead has recorded it.
    pub(crate) fn age_of(&self, time_ms: u64) -> Option<Duration> {
        let now_ms = self.wall_ms();
        let is_past = time_ms <= now_ms.saturating_add(LOG_TIME_AHEAD_MS_MAX);
        is_past.then(|| Duration::from_millis(now_ms.saturating_sub(time_ms)))
    }

    pub(crate) fn trust(&self) -> Trust {
        self.read().0.trust
    }

    pub(crate) fn doubt(&self) -> Option<Doubt> {
        let (state, wall_ms) = self.read();
        let State { trust, is_since_start, .. } = *state;
        let by_ms = wall_ms.abs_diff(trust.trusted_ms);
        if trust.is_after(wall_ms) {
            return Some(Doubt::Behind { by_ms });
        }
        let wait_ms = trust.wait_ms;
        trust.is_waiting().then_some(Doubt::Ahead { by_ms, wait_ms, is_since_start })
    }

    pub(crate) fn comparison(&self) -> Comparison {
        self.state().comparison
    }

    /// Returns whether another voter should lead, because this clock is likely to be the wrong one.
    pub(crate) fn is_unfit(&self) -> bool {
        match self.comparison() {
            Comparison::Outlier { .. } => true,
            Comparison::Differs { .. } => self.doubt().is_some(),
            Comparison::Alone | Comparison::Unknown | Comparison::Agrees => false,
        }
    }

    /// Returns whether log time may be moved back to this clock without an operator: it is that of
    /// the only voter, and has returned from a jump to that time which was never trusted.
    pub(crate) fn may_rewind(&self, log_ms: u64) -> bool {
        let (state, wall_ms) = self.read();
        state.comparison == Comparison::Alone
            && wall_ms.saturating_add(SKEW_MS_MAX) < state.jumped_ms
            && log_ms <= state.jumped_ms.saturating_add(STAMP_LEAD_MS_MAX)
            && !state.trust.is_after(wall_ms)
    }

    pub(crate) fn may_stamp(&self) -> bool {
        self.may_stamp.load(Ordering::Acquire)
    }

    pub(crate) fn allow_stamps(&self) {
        self.may_stamp.store(true, Ordering::Release);
    }

    /// Takes the readings of the other voters that have responded. `voters` counts all of them,
    /// and this node if it `votes`.
    pub(crate) fn compare(&self, others: &[(u64, Reading)], voters: usize, votes: bool) {
        let (at_ns, own_ms) = (self.machine.monotonic_ns(), self.machine.wall_ms());
        let difference = |other_ms: u64| {
            own_ms.checked_signed_diff(other_ms).filter(|it| SKEW_MS_MAX < it.unsigned_abs())
        };
        let readings = || others.iter().map(|(_, it)| it.at(at_ns));
        let mut state = self.state();
        state.held_ms = 0;
        if usize::from(votes) < voters {
            state.jumped_ms = 0;
        }
        let continued_ms = state.majority.map(|last| last.agreed.at(at_ns)).filter(|&time_ms| {
            difference(time_ms).is_some()
                && readings().any(|it| it.abs_diff(time_ms) <= SKEW_MS_MAX)
        });
        let all = readings().chain(votes.then_some(own_ms)).collect();
        if let Some(agreed_ms) = majority::agreed(all, voters).or(continued_ms) {
            let by_ms = difference(agreed_ms);
            let wall_ms = if by_ms.is_some() { agreed_ms } else { own_ms };
            state.comparison =
                by_ms.map_or(Comparison::Agrees, |by_ms| Comparison::Outlier { by_ms });
            state.majority =
                Some(Majority { agreed: Reading { wall_ms, at_ns }, has_agreed: by_ms.is_none() });
            (state.trust, state.read_at_ns) = (Trust::at(wall_ms), at_ns);
        } else if votes && voters == 1 {
            (state.comparison, state.majority) = (Comparison::Alone, None);
        } else {
            let differs = |(node, it): &(u64, Reading)| {
                Some(Comparison::Differs { node: *node, by_ms: difference(it.at(at_ns))? })
            };
            state.comparison = others.iter().find_map(differs).unwrap_or(Comparison::Unknown);
        }
    }

    /// Trusts the machine's clock from now on, until a majority contradicts it.
    pub(crate) fn confirm(&self) {
        let mut state = self.state();
        state.read_at_ns = self.machine.monotonic_ns();
        (state.trust, state.majority) = (Trust::at(self.machine.wall_ms()), None);
        state.held_ms = 0;
        self.steady.follow();
    }

    /// Returns [`Self::wall_ms`], but no later than a machine's clock that has just gone back.
    fn earliest_ms(&self) -> u64 {
        let majority = self.state().majority;
        majority.map_or_else(|| self.unconfirmed_ms(), |it| self.corrected(it).1)
    }

    /// Returns the time without a majority. A jump ahead holds at once as far as it is trusted, as
    /// when a clock that was behind is set.
    fn unconfirmed_ms(&self) -> u64 {
        let trusted_ms = self.trust().trusted_ms.min(self.machine.wall_ms());
        self.steady.wall_ms().max(trusted_ms)
    }

    /// Returns the machine's time, unless it has left the last time of a majority. The second
    /// result is never ahead, even if it is the monotonic clock that has jumped since.
    fn corrected(&self, majority: Majority) -> (u64, u64) {
        let (own_ms, Majority { agreed, has_agreed }) = (self.machine.wall_ms(), majority);
        let expected_ms = agreed.at(self.machine.monotonic_ns());
        match (own_ms.abs_diff(expected_ms) <= SKEW_MS_MAX, has_agreed) {
            (true, _) => (own_ms, own_ms),
            (false, true) => (expected_ms, expected_ms.min(own_ms)),
            (false, false) => (expected_ms, expected_ms),
        }
    }

    /// Updates the trust with a new reading, and returns that.
    fn read(&self) -> (MutexGuard<'_, State>, u64) {
        let mut state = self.state();
        let elapsed_ms = self.machine.monotonic_ns().saturating_sub(state.read_at_ns) / 1_000_000;
        let wall_ms =
            state.majority.map_or_else(|| self.machine.wall_ms(), |it| self.corrected(it).1);
        let expected_ms = state.trust.shown_ms.saturating_add(elapsed_ms);
        state.trust = state.trust.next(wall_ms, elapsed_ms);
        state.jumped_ms = state.jumped_ms.max(state.trust.jumped_ms());
        // The rest of a millisecond counts towards the next reading.
        state.read_at_ns += elapsed_ms * 1_000_000;
        state.is_since_start &=
            state.trust.is_waiting() && wall_ms.saturating_sub(expected_ms) <= SKEW_MS_MAX;
        (state, wall_ms)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Clock for NodeClock {
    fn wall_ms(&self) -> u64 {
        Self::wall_ms(self)
    }

    fn monotonic_ns(&self) -> u64 {
        Self::monotonic_ns(self)
    }
}
