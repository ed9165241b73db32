//! Which queries count as streaming.

use alluvium_query::internals::{TEXT_BYTES_MAX, is_streaming};

fn check(sql: &str, expected: bool) {
    let is_aggregate = |name: &str| ["count", "max", "array_agg"].contains(&name);
    assert_eq!(is_streaming(&sql.into(), is_aggregate), expected, "{sql}");
}

#[test]
fn what_hands_rows_on_is_light() {
    for sql in [
        "SELECT 1",
        "select a, upper(b) from t as of 7 where c in (1, 2) limit 3, 4",
        "SELECT count(*), max(a) FROM public.t WHERE b = 'order by a, b';",
        "SELECT value FROM generate_series(1, 10)",
        "SELECT extract(year FROM at), id FROM t",
    ] {
        check(sql, true);
    }
}

#[test]
fn what_keeps_rows_is_not() {
    for sql in [
        "SELECT a FROM t ORDER BY a",
        "SELECT DISTINCT a FROM t",
        "SELECT a, count(*) FROM t GROUP BY a",
        "SELECT * FROM t, u",
        "SELECT * FROM t NATURAL JOIN u",
        "SELECT * FROM t WHERE a = (SELECT max(a) FROM t)",
        "SELECT array_agg(a) FROM t",
        "SELECT \"array_agg\"(a) FROM t",
        "SELECT row_number() OVER () FROM t",
        "SELECT 1 UNION ALL SELECT 2",
        "WITH t AS (SELECT 1) SELECT * FROM t",
        "EXPLAIN ANALYZE SELECT 1",
        "SELECT 'never ends",
        "",
    ] {
        check(sql, false);
    }
    check(&format!("SELECT '{}'", "x".repeat(TEXT_BYTES_MAX)), false);
}
