//! Functions with huge results are rejected. Other calls give DataFusion's results.

use alluvium_query::Error;

use crate::lake::{Lake, small};

/// A text of 100,000 characters.
const LONG: &str = "repeat('a', 100000)";

#[tokio::test]
async fn what_no_memory_holds_is_refused() {
    // With less, a batch has fewer rows beside long constants, and there is room for the results.
    let lake = Lake::with(|config| config.memory_bytes = 16 << 30, |view| view);
    let numbers = "range(0, 100000)";
    // What is one value for all rows is there for each of them in the end.
    let of_rows = [
        format!("concat({LONG}, CAST(value AS VARCHAR))"),
        format!("concat_ws('-', {LONG}, CAST(value AS VARCHAR))"),
        format!("{LONG} || value"),
        format!("overlay({LONG} PLACING 'b' FROM value)"),
        format!("left({LONG}, value)"),
        format!("right({LONG}, value)"),
        format!("substr({LONG}, value)"),
        format!("substr_index({LONG}, 'b', value)"),
        format!("split_part({LONG}, 'b', value)"),
        format!("btrim({LONG}, CAST(value AS VARCHAR))"),
        format!("ltrim({LONG}, CAST(value AS VARCHAR))"),
        format!("rtrim({LONG}, CAST(value AS VARCHAR))"),
        format!("translate({LONG}, 'b', CAST(value AS VARCHAR))"),
        format!("to_char(to_timestamp(value), {LONG})"),
        format!("array_append({numbers}, value)"),
        format!("{numbers} || value"),
        format!("value || {numbers}"),
        format!("{numbers} || ARRAY[value]"),
        format!("array_replace({numbers}, 1, value)"),
        format!("ARRAY[{numbers}, ARRAY[value]]"),
    ];
    let of_rows = of_rows.map(|call| format!("SELECT {call} FROM generate_series(1, 10000)"));
    let of_one = [
        format!("replace({LONG}, 'a', {LONG})"),
        format!("regexp_replace({LONG}, 'a', {LONG}, 'g')"),
        format!(r"regexp_replace({LONG}, '(.*)', repeat('\1', 100000))"),
        format!("array_to_string({numbers}, {LONG})"),
        format!("array_replace_n(array_repeat('a', 100000), 'a', {LONG}, 100000)"),
        format!("array_replace_all(array_repeat('a', 100000), 'a', {LONG})"),
        format!("arrays_zip(range(0, 1000000){})", ", ARRAY[1]".repeat(40)),
        "arrow_cast(NULL, 'FixedSizeBinary(2000000000)')".to_owned(),
    ];
    for sql in of_rows.into_iter().chain(of_one.map(|call| format!("SELECT {call}"))) {
        let error = lake.error(&sql).await;
        assert!(matches!(error, Error::Memory { .. }), "{sql}: {error:?}");
    }
}

#[tokio::test]
async fn functions_with_a_bound_answer_as_they_did() {
    let lake = Lake::new();
    for (call, expected) in [
        ("concat('a', NULL, 'b')", "ab"),
        ("concat_ws('-', 'a', 'b', 'c')", "a-b-c"),
        ("'a' || 'b' || 1", "ab1"),
        ("'a' || NULL", ""),
        ("overlay('abcd' PLACING 'x' FROM 2)", "axcd"),
        ("left('abc', 2)", "ab"),
        ("right('abc', 2)", "bc"),
        ("substring('abc' FROM 2)", "bc"),
        ("substr_index('a.b.c', '.', 2)", "a.b"),
        ("split_part('a.b', '.', 2)", "b"),
        ("trim('  a ')", "a"),
        ("ltrim('xax', 'x')", "ax"),
        ("rtrim('xax', 'x')", "xa"),
        ("translate('abc', 'ab', 'x')", "xc"),
        ("encode('ab', 'hex')", "6162"),
        ("to_char(DATE '2020-01-02', '%Y/%m')", "2020/01"),
        ("replace('banana', 'an', 'A')", "bAAa"),
        (r"regexp_replace('banana', 'a(n)', '<\1>', 'g')", "b<n><n>a"),
        ("array_to_string(regexp_match('abc', '(b)(c)'), '-')", "b-c"),
        ("array_to_string(string_to_array('a,b', ','), '-')", "a-b"),
        ("array_to_string(ARRAY[1, 2] || 3, ',')", "1,2,3"),
        ("array_to_string(1 || ARRAY[2], ',')", "1,2"),
        ("array_to_string(ARRAY[1] || ARRAY[2], ',')", "1,2"),
        ("array_to_string(array_replace(ARRAY[1, 2, 1], 1, 3), ',')", "3,2,3"),
        ("array_to_string(array_replace_n(ARRAY[1, 1, 1], 1, 3, 2), ',')", "3,3,1"),
        ("array_to_string(array_replace_all(ARRAY[1, 2, 1], 1, 3), ',')", "3,2,3"),
        ("array_length(arrays_zip(ARRAY[1, 2], ARRAY[3]))", "2"),
        ("array_length(ARRAY[ARRAY[1], ARRAY[2, 3]])", "2"),
    ] {
        assert_eq!(lake.sql(&format!("SELECT {call}")).await, [expected], "{call}");
    }
}

#[tokio::test]
async fn what_string_agg_puts_between_texts_is_short() {
    let (lake, _) = small().await;
    assert_eq!(lake.sql("SELECT string_agg(v, ', ' ORDER BY id) FROM t").await, ["a, d"]);
    for order in ["", " ORDER BY id"] {
        let error = lake.error(&format!("SELECT string_agg(v, {LONG}{order}) FROM t")).await;
        assert!(matches!(error, Error::Plan { .. }), "{error:?}");
        assert!(format!("{error:?}").contains("the delimiter of string_agg"), "{error:?}");
    }
}
