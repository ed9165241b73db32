//! Tests that run the fuzz targets on seeded mutations of their corpus. They take seconds, and are
//! part of every test run.

use alluvium_stdx::mangle::{Corpus, Tried};

/// The number of mutated inputs per target.
const CHANGES: u64 = 10_000;

fn check(target: &str, read: impl Fn(&[u8]) -> bool) {
    let Tried { taken, refused } = Corpus::of(target).search(0xf022, CHANGES, read);
    assert!(taken > 100 && refused > 100, "{target}: {taken} were taken, {refused} were refused");
}

#[test]
fn no_change_of_a_message_makes_reading_panic_before_or_after_a_client_said_who_it_is() {
    check("postgres_messages", super::messages);
}

#[test]
fn no_change_of_a_parameter_makes_reading_panic() {
    check("postgres_parameter", super::parameter);
}

#[test]
fn no_change_of_copied_text_makes_reading_panic_or_pieces_differ_from_the_whole() {
    check("copied_text", super::copied_text);
}

#[test]
fn no_change_of_a_binary_copy_makes_reading_panic_or_pieces_differ_from_the_whole() {
    check("copied_binary", super::copied_binary);
}
