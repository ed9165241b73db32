//! Runs of seeds, one after the other or side by side.
//!
//! Invariant: what a seed comes to does not depend on which seeds ran before, or beside it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alluvium_simulated_runtime::seeded;
use alluvium_stdx::spawn::side_by_side;

use crate::cluster::Cluster;
use crate::invariants::Violation;
use crate::less::Less;
use crate::plan::Plan;
use crate::trace::Counts;

/// How many runs may look for what a failure needs.
const SHRINK_TRIES: u64 = 300;
/// A sweep runs one of so many seeds twice. A prime: remainders of a seed choose kinds of faults, and each is to be met.
const TWICE_ONE_IN: u64 = 101;

/// What came of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// Why it failed, if it did.
    pub violation: Option<Violation>,
    /// A hash of everything that happened.
    pub hash: u64,
    /// How often each thing happened.
    pub counts: Counts,
    /// How many faults were made, by kind.
    pub injected: Counts,
    /// How much time has passed in it.
    pub lasted: Duration,
    /// How many faults there were, those that were left out too.
    pub faults: u64,
    /// Everything that happened, if it was asked for.
    pub trace: String,
}

/// What came of many seeds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Sweep {
    /// The seeds that failed, and why.
    pub failed: Vec<(u64, Violation)>,
    /// How often each thing happened.
    pub counts: Counts,
    /// How many faults were made, by kind.
    pub injected: Counts,
    /// How much time has passed in all of them.
    pub lasted: Duration,
}

/// Runs a plan; `has_text` asks for everything that happened.
///
/// # Panics
/// When there is no directory for snapshots.
#[must_use]
pub fn run(plan: Plan, has_text: bool) -> Outcome {
    let dir = scratch().expect("a directory for snapshots");
    seeded(plan.seed, || {
        let mut cluster = Cluster::new(plan, dir.path(), has_text);
        // Log and state are also read outside of tasks; a panic there must not take a long sweep with it.
        let panicked = |_| Err(Violation { id: "INV-R11", text: "the run panicked".to_owned() });
        let violation =
            catch_unwind(AssertUnwindSafe(|| cluster.run())).unwrap_or_else(panicked).err();
        let (lasted, faults) = (cluster.lasted(), cluster.faults());
        let trace = cluster.into_trace();
        let (hash, counts, injected) = (trace.hash(), trace.counts.clone(), trace.injected.clone());
        Outcome { violation, hash, counts, injected, lasted, faults, trace: trace.into_lines() }
    })
}

/// Runs `count` seeds from `first`, as many at once as there are `jobs`. About one in a hundred runs twice, and must do the same.
///
/// # Panics
/// As [`run`].
#[must_use]
pub fn sweep(first: u64, count: u64, jobs: usize) -> Sweep {
    let next = AtomicU64::new(first);
    let share = |_| {
        let mut sweep = Sweep::default();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if first + count <= seed {
                return sweep;
            }
            let mut outcome = run(Plan::from_seed(seed), false);
            if seed.is_multiple_of(TWICE_ONE_IN) && outcome != run(Plan::from_seed(seed), false) {
                let text = "it did something else the second time".to_owned();
                outcome.violation.get_or_insert(Violation { id: "INV-R27", text });
            }
            sweep.add(seed, outcome);
        }
    };
    let shares = side_by_side("simulation", jobs, vec![(); jobs.max(1)], share);
    let mut sweep = shares.into_iter().fold(Sweep::default(), Sweep::with);
    sweep.failed.sort_by_key(|(seed, _)| *seed);
    sweep
}

/// Looks for the lowest of `count` seeds from `first` that fails as it is wanted.
///
/// # Panics
/// As [`run`].
#[must_use]
pub fn search(
    first: u64,
    count: u64,
    jobs: usize,
    is_wanted: &(dyn Fn(&Violation) -> bool + Sync),
) -> Option<(u64, Violation)> {
    let (next, lowest) = (AtomicU64::new(first), AtomicU64::new(first.saturating_add(count)));
    let share = |()| loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if lowest.load(Ordering::Relaxed) <= seed {
            return None;
        }
        let violation = run(Plan::from_seed(seed), false).violation;
        if let Some(violation) = violation.filter(|violation| is_wanted(violation)) {
            lowest.fetch_min(seed, Ordering::Relaxed);
            return Some((seed, violation));
        }
    };
    let found = side_by_side("simulation", jobs, vec![(); jobs.max(1)], share);
    found.into_iter().flatten().min_by_key(|(seed, _)| *seed)
}

/// Looks for the least of a seed's run that still fails as `violation` says.
#[must_use]
pub fn shrink(seed: u64, violation: &Violation) -> Less {
    let fails = |less: &Less| {
        let outcome = run(less.of(Plan::from_seed(seed)), false);
        outcome.violation.is_some_and(|found| found.id == violation.id)
    };
    let faults = run(Plan::from_seed(seed), false).faults;
    Less::most(faults, SHRINK_TRIES, fails)
}

impl Sweep {
    fn add(&mut self, seed: u64, outcome: Outcome) {
        self.failed.extend(outcome.violation.map(|violation| (seed, violation)));
        self.lasted += outcome.lasted;
        add(&mut self.counts, outcome.counts);
        add(&mut self.injected, outcome.injected);
    }

    /// Adds what came of later seeds.
    #[must_use]
    pub fn with(mut self, other: Self) -> Self {
        self.failed.extend(other.failed);
        self.lasted += other.lasted;
        add(&mut self.counts, other.counts);
        add(&mut self.injected, other.injected);
        self
    }
}

fn add(counts: &mut Counts, more: Counts) {
    for (what, count) in more {
        *counts.entry(what).or_default() += count;
    }
}

/// Makes a directory, in memory where the machine has a place there.
fn scratch() -> std::io::Result<tempfile::TempDir> {
    let mut builder = tempfile::Builder::new();
    let builder = builder.prefix("simulation-");
    builder.tempdir_in("/dev/shm").or_else(|_none| builder.tempdir())
}
