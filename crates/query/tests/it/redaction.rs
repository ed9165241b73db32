//! Masked and hashed columns of views.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, Date32Array, Int64Array};

use alluvium_query::internals::{STARS, hashed, masked};

#[test]
fn museum_m10_a_mask_never_shows_a_short_value() {
    for (prefix, suffix) in [(0, 0), (1, 0), (0, 4), (2, 2), (3, 1)] {
        let shown = usize::from(prefix + suffix);
        for length in 0..4 * shown + 2 {
            let text: String = ('a'..='z').cycle().take(length).collect();
            let masked = masked(&text, prefix, suffix);
            let left = masked.replace(STARS, "");
            assert!(left.len() * 2 <= length, "{text:?} with {prefix} and {suffix}: {masked:?}");
            assert!(left.is_empty() || left.len() == shown, "{masked:?}");
        }
    }
    assert_eq!(masked("żółć-日本", 1, 1), "ż***本");
}

#[test]
fn museum_m10_a_hash_is_that_of_its_key_alone() {
    let values: ArrayRef = Arc::new(Int64Array::from(vec![Some(1), Some(1), None, Some(2)]));
    let hashes = |key: u8| {
        let hashes = hashed(&values, &[key; 32]).expect("numbers have a text");
        let hashes = hashes.as_string::<i32>().iter();
        hashes.map(|hash| hash.map(str::to_owned)).collect::<Vec<_>>()
    };
    let (one, other) = (hashes(1), hashes(2));
    assert_eq!((&one[0], &one[2]), (&one[1], &None));
    assert_ne!(one[0], one[3]);
    assert_ne!(one[0], other[0], "whoever has no key cannot try values");
    assert!(one[0].as_ref().is_some_and(|hash| hash.len() == 32));
}

#[test]
fn a_day_that_no_calendar_has_is_hashed_as_any_other_value() {
    let days: ArrayRef = Arc::new(Date32Array::from(vec![i32::MAX, i32::MAX - 1, 0]));
    let hashes = hashed(&days, &[1; 32]).expect("nothing fails on a value that is hidden");
    let hashes: std::collections::BTreeSet<_> = hashes.as_string::<i32>().iter().collect();
    assert_eq!(hashes.len(), 3);
}
