//! Unfinished moves of a table between buckets.

use alluvium_engine::DEFAULT_BUCKET;
use alluvium_engine::internals::{PendingMoves, RESUMED_MS_MAX};
use alluvium_types::{DatasetId, DatasetKey, FileId, Incarnation};
use futures::FutureExt as _;
use object_store::path::Path;

const T: DatasetKey = DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(3) };

#[test]
fn a_move_goes_on_with_its_copies_for_half_a_day_and_then_gets_another_location() {
    let (moves, key) = (PendingMoves::default(), Path::from("x"));
    let numbers = std::cell::RefCell::new(1..);
    let number = || numbers.borrow_mut().next().expect("endless");
    let begin = |now_ms| moves.begin(T, "lake", now_ms, number()).expect("nothing is deleted");
    let first = begin(5);
    moves.record_copy(T, "lake", FileId(1), &key, 9);
    let again = begin(9 + RESUMED_MS_MAX - 1);
    assert_eq!((&again.location, again.files.len()), (&first.location, 1));
    let late = begin(9 + RESUMED_MS_MAX);
    assert_eq!((late.location == first.location, late.files.len()), (false, 0));
    moves.propose(T, "lake", first.number, true);
    assert_eq!(begin(9).location, late.location, "it is of another try");
    moves.propose(T, "lake", late.number, true);
    let last = begin(9);
    assert_ne!(last.location, late.location, "the dataset may be there by now");
    moves.propose(T, "lake", last.number, true);
    moves.propose(T, "lake", last.number, false);
    assert_eq!(begin(9).location, last.location, "it was refused");
    moves.end(T, "lake");
    assert_ne!(begin(9).location, last.location, "it moves there again");
}

#[test]
fn copies_in_a_former_bucket_of_the_same_name_are_forgotten() {
    let moves = PendingMoves::default();
    moves.begin(T, "lake", 5, 1).expect("begins");
    assert!(moves.confirm_address(T, "lake", "file:///old"));
    moves.record_copy(T, "lake", FileId(1), &Path::from("x"), 6);
    assert!(moves.confirm_address(T, "lake", "file:///old"));
    assert!(!moves.confirm_address(T, "lake", "file:///new"));
    assert_eq!(moves.begin(T, "lake", 7, 2).expect("begins").files.len(), 0);
}

#[test]
fn leftovers_here_are_not_deleted_while_a_move_makes_them_and_no_move_begins_meanwhile() {
    let moves = PendingMoves::default();
    assert_eq!(moves.begin(T, DEFAULT_BUCKET, 5, 1).expect("begins").location, DEFAULT_BUCKET);
    assert!(!moves.begin_emptying(T, 6));
    let number = moves.begin(T, DEFAULT_BUCKET, 5, 1).expect("goes on").number;
    moves.propose(T, DEFAULT_BUCKET, number, true);
    assert!(!moves.begin_emptying(T, 6), "the entry may be on its way");
    assert!(moves.begin_emptying(T, 5 + RESUMED_MS_MAX));
    assert!(moves.begin(T, DEFAULT_BUCKET, 7, 2).is_none());
    let mut waiting = Box::pin(moves.await_not_emptying(T));
    assert!((&mut waiting).now_or_never().is_none());
    moves.end_emptying();
    assert!(waiting.now_or_never().is_some());
    assert!(moves.begin(T, DEFAULT_BUCKET, 7, 2).is_some());
}
