//! How long results are taken to be: never for shorter than they are, and not for much longer.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringArray, StringViewArray, StringViewBuilder};
use datafusion::arrow::buffer::Buffer;
use datafusion::execution::session_state::SessionStateBuilder;

use alluvium_query::internals::{Call, FUNCTIONS, Growth};

/// Functions whose result is as long as a number, or at most a few times as long as an argument, however often they are called; and
/// those that choose one of their arguments.
const SHORT: &str = "
    abs acos acosh asin asinh atan atan2 atanh cbrt ceil cos cosh cot degrees exp factorial floor gcd isnan iszero lcm ln log
    log2 log10 nanvl pi power radians random signum sin sinh sqrt tan tanh round trunc
    ascii bit_length character_length chr contains ends_with find_in_set initcap levenshtein lower octet_length reverse
    starts_with strpos to_hex upper uuid regexp_count regexp_instr regexp_like
    decode digest md5 sha224 sha256 sha384 sha512
    current_date current_time date_bin date_part date_trunc from_unixtime make_date make_time now to_date to_local_time to_time
    to_timestamp to_timestamp_micros to_timestamp_millis to_timestamp_nanos to_timestamp_seconds to_unixtime
    arrow_cast arrow_field arrow_metadata arrow_try_cast arrow_typeof cast_to_type coalesce get_field greatest least
    named_struct nullif nvl nvl2 struct try_cast_to_type union_extract union_tag version with_metadata
    array_any_value array_compact array_dims array_distance array_distinct array_element array_except array_has array_has_all
    array_has_any array_intersect array_length array_max array_min array_ndims array_normalize array_pop_back array_pop_front
    array_position array_positions array_remove array_remove_all array_remove_n array_reverse array_slice array_sort
    array_union cardinality cosine_distance empty flatten inner_product make_array map map_entries map_extract map_keys
    map_values";

#[test]
fn of_every_function_it_is_known_whether_its_result_can_be_long() {
    let state = SessionStateBuilder::new().with_default_features().build();
    let known = state.scalar_functions().values().map(|function| function.name().to_owned());
    let is_known = |name: &String| {
        SHORT.split_whitespace().any(|short| short == name.as_str())
            || FUNCTIONS.iter().any(|(bounded, _)| *bounded == name.as_str())
    };
    let others: BTreeSet<String> = known.filter(|name| !is_known(name)).collect();
    assert_eq!(others, BTreeSet::new(), "how long are their results?");
}

/// Returns a column that has the same text in each row, and the text once.
fn column(text: &str, rows: usize) -> ArrayRef {
    let length = u32::try_from(text.len()).expect("a short text");
    let mut texts = StringViewBuilder::new();
    let block = texts.append_block(Buffer::from_vec(text.as_bytes().to_vec()));
    for _ in 0..rows {
        texts.try_append_view(block, 0, length).expect("the block has it");
    }
    Arc::new(texts.finish())
}

fn value(text: &str) -> ArrayRef {
    Arc::new(StringViewArray::from(vec![text]))
}

#[test]
fn a_long_column_is_no_long_result_until_it_grows() {
    const ROWS: usize = 1_000;
    let check = |length: Growth, values: &[&ArrayRef], is_refused: bool| {
        let call = Call::new(values.iter().copied().map(Arc::clone).collect(), ROWS);
        assert_eq!(length.is_too_long(&call).expect("measured"), is_refused, "{length:?}");
    };
    let (long, longer) = (column(&"a".repeat(400_000), ROWS), column(&"a".repeat(1_200_000), ROWS));
    let (a, b, page) = (value("a"), value("b"), value(&"c".repeat(20_000)));
    let short = column(&"a".repeat(2_000), ROWS);
    check(Growth::Joined, &[&long, &a], false);
    check(Growth::Joined, &[&long, &long], true);
    check(Growth::Joined, &[&longer, &a], false);
    check(Growth::Joined, &[&longer, &page], true);
    check(Growth::Separated, &[&page, &long, &a, &b], false);
    check(Growth::Doubled, &[&long], true);
    check(Growth::Replaced, &[&long, &a, &b], false);
    check(Growth::Replaced, &[&short, &b, &page], false);
    check(Growth::Replaced, &[&short, &a, &page], true);
}

#[test]
fn a_pattern_is_looked_for_before_a_result_is_refused() {
    let bytes = |length: Growth, values: &[&str]| {
        let values = values.iter().map(|text| Arc::new(StringArray::from(vec![*text])) as ArrayRef);
        length.bytes(&Call::new(values.collect(), 1)).expect("measured")
    };
    let (text, page) = ("ab".repeat(50_000), "x".repeat(3_000_000));
    assert_eq!(bytes(Growth::Rewritten, &[&text, "c", &page, "g"]), 0);
    assert_eq!(bytes(Growth::Rewritten, &[&text, "(ab){500}", &page, "g"]), 300_000_000);
    assert_eq!(bytes(Growth::Rewritten, &[&text, "(ab){500}", &page]), 3_000_000);
    let copies = "\\1".repeat(10_000);
    assert_eq!(bytes(Growth::Rewritten, &[&text, "(a)b$", &copies]), 20_000 + 2 * 10_000);
    // Many groups, of which the first place has one.
    let groups = "|(a)".repeat(5_000);
    assert_eq!(bytes(Growth::Captured, &[&text, &groups[1..]]), 0);
    assert_eq!(bytes(Growth::Captured, &["aaa", "((a*))"]), 3);
    // Each part of a list takes more than its text.
    assert_eq!(bytes(Growth::Split, &[&text, "ab"]), 16 * 50_001);
}
