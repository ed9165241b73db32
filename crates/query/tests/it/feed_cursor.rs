//! The text form of a change feed's cursor.

use alluvium_query::FeedCursor;
use alluvium_types::{DatasetId, DatasetKey, Incarnation, LogIndex};

fn table(number: u64) -> DatasetKey {
    DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(number) }
}

#[test]
fn a_released_cursor_names_no_table_and_keeps_its_text() {
    for text in ["17", "17:2", "17:2@9"] {
        let cursor: FeedCursor = text.parse().expect("a cursor");
        assert_eq!((cursor.to_string().as_str(), cursor.is_of_other(table(1))), (text, false));
    }
    let cursor: FeedCursor = "17:2@9".parse().expect("a cursor");
    assert_eq!([9, 30].map(|at| cursor.is_outdated_by(LogIndex(at))), [false, true]);
}

#[test]
fn a_cursor_keeps_its_table_and_its_erasure_in_its_text() {
    let erased_at = LogIndex(1 << 30 | 9);
    let text = FeedCursor::in_table(table(1), LogIndex(17)).skipping(2, erased_at).to_string();
    let cursor: FeedCursor = text.parse().expect("a cursor");
    assert_eq!([1, 2].map(|number| cursor.is_of_other(table(number))), [false, true]);
    assert_eq!([erased_at, erased_at.next()].map(|at| cursor.is_outdated_by(at)), [false, true]);
    assert_eq!((cursor.index, cursor.skip()), (LogIndex(17), 2));
}
