//! Detection of a leader's slow disk.

use alluvium_engine::internals::Lag;
use alluvium_types::LogIndex;

#[test]
fn a_disk_is_slow_that_lacks_again_and_again_what_was_committed_before() {
    let mut lag = Lag::default();
    let mut poll = |committed, synced| lag.poll(LogIndex(committed), |at| at.0 <= synced);
    // It never has what was committed just now, and is a moment behind.
    assert!([(10, 0), (20, 12), (30, 22), (40, 32)].iter().all(|at| !poll(at.0, at.1)));
    assert!(!poll(50, 35) && !poll(50, 35) && poll(50, 35), "three looks");
    assert!(poll(60, 49), "it moves, and stays behind");
    assert!(!poll(60, 60));
}
