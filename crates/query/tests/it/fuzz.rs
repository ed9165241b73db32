//! The fuzz targets' own functions, on kept inputs that a seed changed: in every run, within seconds.

use alluvium_query::fuzz;
use alluvium_stdx::mangle::{Corpus, Tried};

/// Changed inputs of each target: each is planned.
const CHANGES: u64 = 2_000;

fn check(target: &str, read: impl Fn(&[u8]) -> bool) {
    let Tried { taken, refused } = Corpus::of(target).search(0xf022, CHANGES, read);
    assert!(taken > 50 && refused > 100, "{target}: {taken} were taken, {refused} were refused");
}

#[test]
fn no_change_of_a_statement_makes_reading_panic() {
    check("statement", fuzz::statement);
}

#[test]
fn no_change_of_a_predicate_makes_planning_panic() {
    check("predicate", fuzz::predicate);
}
