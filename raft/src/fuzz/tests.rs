//! Runs the fuzz targets on seeded mutations of their corpora. It takes seconds, so every run has
//! it.

use alluvium_stdx::mangle::{Corpus, Tried};

fn check(target: &str, changes: u64, read: impl Fn(&[u8]) -> bool) {
    let Tried { taken, refused } = Corpus::of(target).search(0xf022, changes, read);
    assert!(taken > 100 && refused > 100, "{target}: {taken} were taken, {refused} were refused");
}

#[test]
fn no_change_of_a_vote_membership_or_frame_makes_reading_panic_or_take_what_is_written_otherwise() {
    check("consensus", 20_000, super::consensus);
}

#[test]
fn no_change_of_a_snapshot_file_makes_reading_panic() {
    check("snapshot_file", 4_000, super::snapshot_file);
}
