//! Runs the fuzz target on seeded mutations of its corpus. It takes seconds, so every run has it.

use alluvium_stdx::mangle::{Corpus, Tried};

#[test]
fn no_change_of_a_message_between_nodes_makes_reading_panic_or_the_way_back_differ() {
    let tried = Corpus::of("peer_message").search(0xf022, 20_000, super::message);
    let Tried { taken, refused } = tried;
    assert!(taken > 100 && refused > 100, "{taken} were taken, {refused} were refused");
}
