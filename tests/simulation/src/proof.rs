//! Proves that the simulator finds bugs: each injected bug of this build must violate an invariant
//! that concerns it.
//!
//! A seed that also fails without the bug does not count. The lowest seed that shows a bug is
//! reported, however many run in parallel.

use std::time::Duration;

use alluvium_simulated_runtime::local_time;
use alluvium_stdx::{Clock as _, SystemClock, plant};

use crate::invariants::Violation;
use crate::plan::Plan;
use crate::sweep::{run, search};

/// What clocks on walls show when the world begins, about.
const WALL_MS: u64 = 1_000_000;

/// A planted bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plant {
    /// Its number in the catalogue of `docs/internals/testing.md`.
    pub number: u8,
    /// What wakes it.
    pub name: &'static str,
    /// The invariants that it breaks.
    pub breaks: &'static [&'static str],
}

const fn plant(number: u8, name: &'static str, breaks: &'static [&'static str]) -> Plant {
    Plant { number, name, breaks }
}

/// What is lost when a disk has less than it promised.
const LOST: &[&str] = &["INV-R3", "INV-R4", "INV-R7", "INV-R12", "INV-R15", "INV-R16"];

/// Every bug that the simulator finds. `docs/internals/testing.md` names those that it has not shown yet.
pub const PLANTS: [Plant; 25] = [
    plant(1, "ack-before-fsync", LOST),
    plant(2, "unsynced-segment-name", LOST),
    plant(3, "truncate-at-first-bad-checksum", &["INV-R21"]),
    plant(4, "retry-failed-fsync", LOST),
    plant(5, "unsynced-vote", &["INV-R1", "INV-R6"]),
    plant(6, "apply-before-commit", &["INV-R3", "INV-R4", "INV-R15"]),
    plant(7, "lease-read", &["INV-R9"]),
    plant(8, "stale-local-read", &["INV-R9"]),
    plant(9, "session-table-not-in-snapshot", &["INV-R5"]),
    plant(10, "session-expiry-by-local-clock", &["INV-R5"]),
    plant(11, "hash-order-in-apply", &["INV-R5"]),
    plant(12, "wall-clock-in-apply", &["INV-R5"]),
    // What was never there is missed by a read, or waited for without an end.
    plant(13, "attest-before-upload", &["INV-R34", "INV-R10"]),
    plant(14, "sweep-under-readers", &["INV-R32"]),
    plant(15, "early-tombstone-removal", &["INV-R35"]),
    plant(16, "purge-beyond-snapshot", &["INV-R17", "INV-R23"]),
    plant(17, "checksum-not-verified", &["INV-R2"]),
    plant(18, "chain-not-verified", &["INV-R21"]),
    plant(19, "repair-from-a-stale-peer", &["INV-R3", "INV-R14"]),
    plant(20, "repaired-node-votes-again", &["INV-R6"]),
    plant(21, "membership-in-one-step", &["INV-R22"]),
    plant(22, "stale-membership-after-install", &["INV-R25"]),
    plant(24, "half-installed-snapshot", &["INV-R5"]),
    plant(26, "dedup-accepts-other-payload", &["INV-R24"]),
    plant(27, "retry-under-a-new-number", &["INV-R7"]),
];

/// What became of a plant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    /// The bug.
    pub plant: Plant,
    /// The seed that shows it, and how.
    pub found: Option<(u64, Violation)>,
    /// Whether that seed fails without the bug, too.
    pub fails_anyway: bool,
    /// How long the search took.
    pub took: Duration,
}

impl Proof {
    /// Says whether the bug was found.
    #[must_use]
    pub fn is_caught(&self) -> bool {
        self.found.is_some() && !self.fails_anyway
    }
}

/// Looks for a planted bug in `count` seeds from `first`.
///
/// # Panics
/// As [`run`].
#[must_use]
pub fn prove(plant: Plant, (first, count): (u64, u64), jobs: usize) -> Proof {
    plant::set_clock(|| WALL_MS + u64::try_from(local_time().as_millis()).unwrap_or(u64::MAX));
    let clock = SystemClock::new();
    plant::wake(Some(plant.name));
    let speaks_of_it = |violation: &Violation| plant.breaks.contains(&violation.id);
    let found = search(first, count, jobs, &speaks_of_it);
    let took = Duration::from_nanos(clock.monotonic_ns());
    plant::wake(None);
    let fails = |seed: u64| run(Plan::from_seed(seed), false).violation.is_some();
    let fails_anyway = found.as_ref().is_some_and(|(seed, _)| fails(*seed));
    Proof { plant, found, fails_anyway, took }
}
