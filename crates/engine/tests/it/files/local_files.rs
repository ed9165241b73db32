//! Which data files a replica counts as ready.

use alluvium_engine::DEFAULT_BUCKET;
use alluvium_engine::internals::LocalFiles;
use alluvium_types::{AttestOutcome, DatasetId, DatasetKey, FileId, Incarnation};

#[test]
fn a_file_that_was_found_where_its_dataset_no_longer_is_does_not_count() {
    let dataset = DatasetKey { id: DatasetId([1; 16]), incarnation: Incarnation(1) };
    let (replica, key) = (LocalFiles::default(), (dataset, FileId(7)));
    replica.settle(dataset, "lake");
    replica.note_ready(key, 0, "lake");
    assert!(replica.is_ready(key));
    replica.settle(dataset, DEFAULT_BUCKET);
    assert!(!replica.is_ready(key));
    // Whoever looked for it began before the move.
    replica.note_ready(key, 0, "lake");
    assert!(!replica.is_ready(key));
    replica.note_ready(key, 0, DEFAULT_BUCKET);
    assert!(replica.is_ready(key));
}

#[test]
fn a_write_of_a_file_says_nothing_about_the_generation_that_replaced_it() {
    let dataset = DatasetKey { id: DatasetId([1; 16]), incarnation: Incarnation(1) };
    let (replica, key) = (LocalFiles::default(), (dataset, FileId(7)));
    let outcome = AttestOutcome::Empty { rows_hidden: 3 };
    replica.note_made(key, 0, DEFAULT_BUCKET, outcome.clone());
    assert_eq!(replica.made(key, 0, DEFAULT_BUCKET), Some(outcome));
    assert_eq!(replica.made(key, 1, DEFAULT_BUCKET), None);
    assert_eq!(replica.made(key, 0, "lake"), None);
}
