//! Seeds: the same one twice, those that ever failed, and some that are new.

use alluvium_simulation::{Lasting, Less, Plan, run, sweep};

/// Seeds that failed once, each with what was wrong.
const FAILED: &str = include_str!("../seeds.txt");
/// Seeds of an ordinary run.
const SEEDS: u64 = 12;

fn sweep_seeds() -> u64 {
    let seeds = std::env::var("ALLUVIUM_SIMULATION_SEEDS");
    seeds.map_or(SEEDS, |seeds| seeds.parse().expect("a number of seeds"))
}

#[test]
fn a_seed_gives_the_same_run_to_the_byte() {
    // 14 has upgrades, scrubs, data files and moves; in 130 an entry rots in every log.
    for seed in [2, 3, 4, 14, 130] {
        let (first, second) = (run(Plan::from_seed(seed), true), run(Plan::from_seed(seed), true));
        assert!(!first.trace.is_empty(), "seed {seed} does nothing");
        assert_eq!(first, second, "seed {seed}");
    }
}

#[test]
fn seeds_that_failed_once_do_not_fail_again() {
    for line in FAILED.lines().filter(|line| !line.starts_with('#')) {
        let mut words = line.split_whitespace();
        let seed = words.next().and_then(|seed| seed.parse().ok());
        let seed = seed.expect("a line begins with its seed");
        let without = words.next();
        let less = Less {
            first_faults: without == Some("--first-faults"),
            at_rest: without == Some("--at-rest"),
            ..Less::default()
        };
        let violation = run(less.of(Plan::from_seed(seed)), false).violation;
        assert_eq!(violation, None, "cargo xtask sim --seed {seed}{less}");
    }
}

#[test]
fn no_seed_of_a_short_sweep_fails() {
    let swept = sweep(1, sweep_seeds(), alluvium_stdx::spawn::workers());
    assert_eq!(swept.failed, [], "cargo xtask sim --seed N");
}

#[test]
fn a_cluster_serves_while_each_kind_of_lasting_fault_lasts() {
    let seeds = (sweep_seeds() / 4).max(Lasting::ALL.len() as u64);
    let swept = sweep(Lasting::SEEDS.start, seeds, alluvium_stdx::spawn::workers());
    assert_eq!(swept.failed, [], "cargo xtask sim --seed N");
    for fault in Lasting::ALL {
        assert!(swept.injected.contains_key(fault.name()), "no run has {fault:?}");
    }
    assert!(0 < swept.counts["lasting: healthy majorities"], "no progress was required");
}

#[test]
fn a_cluster_goes_on_when_an_applied_entry_rots_in_every_log() {
    for seed in [130, 142, 153, 211] {
        let outcome = run(Plan::from_seed(seed), false);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
        assert!(outcome.counts.contains_key("entry given up"), "seed {seed} gives nothing up");
    }
}

#[test]
fn writes_that_conflict_by_key_lose_no_update() {
    let mut keyed = 0;
    for seed in [47, 287] {
        let outcome = run(Plan::from_seed(seed), false);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
        keyed += outcome.counts["lake: keyed"];
    }
    assert!(20 < keyed, "only {keyed} keyed writes were accepted");
}

#[test]
fn clones_and_erasures_keep_the_other_rows_and_the_files_that_they_share() {
    let (mut clones, mut rewritten) = (0, 0);
    for seed in [454, 526] {
        let outcome = run(Plan::from_seed(seed), false);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
        clones += outcome.counts["lake: clones"];
        rewritten += outcome.counts["lake: rewritten files"];
    }
    assert!(5 < clones && 0 < rewritten, "only {clones} clones and {rewritten} rewritten files");
}

#[test]
fn large_writes_take_effect_whole_or_not_at_all() {
    let (mut commits, mut slices, mut by_reference) = (0, 0, 0);
    for seed in [30, 190, 310, 350, 1950] {
        let outcome = run(Plan::from_seed(seed), false);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
        commits += outcome.counts["lake: large writes"];
        slices += outcome.counts["lake: later slices"];
        by_reference += outcome.counts["lake: by reference"];
    }
    assert!(0 < by_reference, "no file was written by reference");
    assert!(20 < commits && 0 < slices, "only {commits} commits and {slices} later slices");
}

#[test]
fn nodes_agree_on_requested_trials_and_profile_options() {
    let (mut tunings, mut profiles) = (0, 0);
    for seed in [52, 68, 132, 148] {
        let outcome = run(Plan::from_seed(seed), false);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
        tunings += outcome.counts["lake: tunings"];
        profiles += outcome.counts["lake: profiles"];
    }
    assert!(5 < tunings && 0 < profiles, "only {tunings} tunings and {profiles} profiles");
}

#[test]
fn one_of_two_racing_appends_or_advances_wins_and_positions_are_dense() {
    let outcomes = [143, 1382].map(|seed| {
        let outcome = run(Plan::from_seed(seed), false);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
        outcome
    });
    let appends = ["appends", "combined", "transactions", "conflicts", "renumbered", "replays"];
    for case in appends.into_iter().chain(["advances", "lost advances", "files", "sweeps"]) {
        let name = format!("streams: {case}");
        assert!(outcomes.iter().any(|it| it.counts.contains_key(name.as_str())), "no {name}");
    }
}
