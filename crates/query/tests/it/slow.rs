//! The expensive cases of the tests in `nesting`.

use crate::nesting::{check_flat_lists, check_refused};

#[test]
fn a_text_that_is_too_long_or_too_deep_is_refused_with_the_limit() {
    check_refused(&[(4_900, None), (1_000_000, Some("bytes"))]);
}

#[test]
fn a_list_of_values_may_be_as_long_as_the_text() {
    check_flat_lists(20_000);
}
