//! Clock faults of leaders and followers: jumps, and periods at another rate.
//!
//! Only wall clocks jump; a monotonic clock never goes back.

use std::sync::atomic::Ordering;
use std::time::Duration;

use alluvium_simulated_runtime::Process;
use alluvium_stdx::Prng;

use super::{Cluster, Event};

/// Steps of a wall clock: a second, a minute, an hour, a day.
const STEPS_MS: [u64; 4] = [1_000, 60_000, 3_600_000, 86_400_000];
/// Thousandths of the right rate at which a clock may run for a while.
const RATES: [u64; 2] = [300, 3_000];
/// The rate of a clock that all but stands.
const RATE_MIN: u64 = 100;

impl Cluster {
    /// Returns the leader or a follower, as it is drawn, and which; `other` when there is neither.
    fn of_some_role(&self, other: u64, prng: &mut Prng) -> (u64, bool) {
        let leader = self.leader_id();
        match leader.filter(|_| prng.one_in(2)) {
            Some(leader) => (leader, true),
            None => {
                let followers: Vec<u64> =
                    self.wanted.iter().copied().filter(|id| Some(*id) != leader).collect();
                (prng.pick(&followers).copied().unwrap_or(other), false)
            }
        }
    }

    pub(super) fn jump_clock(&mut self, other: u64, prng: &mut Prng) -> bool {
        let (id, leads) = self.of_some_role(other, prng);
        let by_ms = prng.pick(&STEPS_MS).expect("there are some") * (1 + prng.below(3));
        let clock = &self.machines.get(&id).expect("machines stay").wall_ms;
        let shown_ms = clock.load(Ordering::Relaxed);
        let shown_ms = match prng.one_in(2) {
            true => shown_ms.saturating_add(by_ms),
            false => shown_ms.saturating_sub(by_ms),
        };
        clock.store(shown_ms, Ordering::Relaxed);
        self.trace.inject(if leads { "clock jump, leader" } else { "clock jump, follower" });
        false
    }

    pub(super) fn drift_clock(&mut self, other: u64, lasts: Duration, prng: &mut Prng) -> bool {
        let (id, leads) = self.of_some_role(other, prng);
        let [least, most] = RATES;
        self.set_rate(id, least + prng.below(most - least));
        self.after(lasts, Event::Steady(id));
        self.trace.inject(if leads { "clock drift, leader" } else { "clock drift, follower" });
        false
    }

    /// Has a clock all but stand for a while.
    pub(super) fn slow_clock(&mut self, id: u64, lasts: Duration) {
        self.set_rate(id, RATE_MIN);
        self.after(lasts, Event::Steady(id));
    }

    /// Has a clock run as it did at first.
    pub(super) fn steady_clock(&mut self, id: u64) {
        self.alone = self.alone.filter(|alone| *alone != id);
        let first = self.machines.get(&id).expect("machines stay").rates[0];
        self.set_rate(id, first);
    }

    fn set_rate(&mut self, id: u64, rate: u64) {
        let machine = self.machines.get_mut(&id).expect("machines stay");
        if machine.rates[1] == rate {
            return;
        }
        machine.rates[1] = rate;
        let process: Option<Process> = machine.life.as_ref().map(|life| life.process);
        if let Some(process) = process.or(machine.repairing) {
            self.world.change_rate(process, rate);
        }
    }
}
