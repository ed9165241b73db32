//! What the function library keeps of the functions that it replaces.

use crate::lake::Lake;

#[tokio::test]
async fn forms_that_postgres_lacks_keep_their_values() {
    let lake = Lake::new();
    for (call, expected) in [
        ("list_remove([1, 2, 1], 1)", "[2, 1]"),
        ("array_length([1, 2])", "2"),
        ("array_length([1, 2, 3], 1) / 2", "1"),
        ("length(123)", "3"),
        ("encode('a', 'base64pad')", "YQ=="),
        ("decode('YQ', 'base64')::text", "a"),
        ("regexp_instr('aB', 'b', 1, 1, 'i')", "2"),
        ("'id ' || '[1]'::jsonb", "id [1]"),
        ("percentile_cont(x, 0.5) * quantile_cont(x, 0.5) FROM (VALUES (1), (2)) t (x)", "2.25"),
        ("DISTINCT to_char(DATE '2024-03-05', f) FROM (VALUES ('%Y'), ('YYYY')) t (f)", "2024"),
    ] {
        assert_eq!(lake.sql(&format!("SELECT {call}")).await, [expected], "{call}");
    }
}

#[tokio::test]
async fn results_keep_their_names_and_types() {
    let lake = Lake::new();
    for (call, name, expected) in [
        ("regexp_count(s, s)", "regexp_count(t.s,t.s)", "Int64"),
        ("array_length([s], 1)", "array_length(make_array(t.s),Int64(1))", "UInt64"),
        ("s -> 0", "json_member(t.s,Int64(0))", "Utf8"),
        ("to_char(1, '9')", r#"to_char_template(Int64(1),Utf8("9"))"#, "Utf8"),
        ("to_date(s, 'YYYYMM')", r#"to_date(t.s || Utf8(" 1"),Utf8("%Y%m %d"))"#, "Date32"),
    ] {
        let (name, from) = (name.replace('"', "\"\""), "(VALUES ('202403')) t (s)");
        let sql = format!("SELECT arrow_typeof(\"{name}\") FROM (SELECT {call} FROM {from}) q");
        assert_eq!(lake.sql(&sql).await, [expected], "{call}");
    }
}
