//! Indexes through the PostgreSQL protocol, checked against numpy by `indexes/checks.py`.

use std::path::Path;
use std::process::Command;

use crate::support::{Lake, Ran};

mod slow;

/// Runs some checks of `checks.py` against a new server.
fn check(names: &[&str]) {
    let mut lake = Lake::embedded();
    lake.start_server_with(&["--postgres", "127.0.0.1:0"]);
    let announced = &lake.server.as_ref().expect("it runs").announced;
    let addresses = ["postgres", "listening"].map(|it| announced[it].as_str().expect(it));
    let python = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/indexes/checks.py");
    let mut command = Command::new(python);
    command.env_clear().arg("-B").arg(script).args(addresses).args(names);
    assert_eq!(Ran::of(command.output().expect("Python starts")).ok(), "all is well\n");
    // A query that cannot use a segment scans instead, and gives the same rows.
    let (_, log) = lake.server().terminate();
    assert!(!log.contains("could not use an index segment"), "{log}");
}

#[test]
fn indexed_queries_give_the_results_of_a_scan() {
    check(&[
        "nearest_rows",
        "ties_and_subqueries",
        "repeated_searches",
        "lookups",
        "uuid_lookups",
        "text_and_hybrid",
        "definitions",
    ]);
}

#[test]
fn text_search_folds_accents_splits_unspaced_scripts_and_has_phrases() {
    check(&["words_and_phrases"]);
}

#[test]
fn postgresqls_indexes_are_accepted_and_clones_use_those_of_their_source() {
    check(&["gin", "unused_indexes", "clones_and_branches"]);
}
