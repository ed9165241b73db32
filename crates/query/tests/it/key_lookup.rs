//! The search for a key in the pages and rows of a file.

use alluvium_materialize::KeyBounds;
use alluvium_query::internals::{Group, KeyIndex, OVERLAP_MAX, Spans};

#[test]
fn every_layout_finds_the_rows_that_a_search_of_all_finds() {
    for keys in ["ka ka", "ka kb kb kc", "kc ka kb ka", "k ka kaa kb", "kb k kaa k", "a", "a b"] {
        let keys: Vec<&[u8]> = keys.split(' ').map(str::as_bytes).collect();
        let Ok(index) = KeyIndex::of_keys(&keys) else { panic!("{keys:?}") };
        for key in ["", "a", "b", "k", "ka", "kaa", "kb", "kc", "kd"].map(str::as_bytes) {
            let expected: Vec<usize> = (0..keys.len()).filter(|row| keys[*row] == key).collect();
            assert_eq!(index.rows_of(key), expected, "{key:?} in {keys:?}");
        }
    }
}

fn candidates(pages: &[(u8, u8)], key: u8) -> Vec<(usize, usize)> {
    let page = |(row, (min, max)): (usize, &(u8, u8))| {
        (KeyBounds { min: vec![*min], max: vec![*max] }, row..row + 1)
    };
    let spans = Spans::of(pages.iter().enumerate().map(page).collect());
    let group = Group { rows: pages.len(), chunk_rows: Vec::new(), key_row_bytes: 1, spans };
    group.candidates(&[key]).map(|rows| (rows.start, rows.end)).collect()
}

#[test]
fn pages_are_selected_in_any_order_unless_many_overlap() {
    let shuffled = [(20, 29), (0, 9), (30, 49), (10, 39)];
    assert_eq!(candidates(&shuffled, 5), [(1, 2)]);
    assert_eq!(candidates(&shuffled, 29), [(0, 1), (3, 4)]);
    assert_eq!(candidates(&shuffled, 50), []);
    assert_eq!(candidates(&[(0, 9); OVERLAP_MAX + 1], 5), [(0, OVERLAP_MAX + 1)]);
    assert_eq!(candidates(&[(0, 9); OVERLAP_MAX + 1], 10), []);
}
