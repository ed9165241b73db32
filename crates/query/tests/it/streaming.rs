//! Which queries count as streaming.

use alluvium_query::Statement;
use alluvium_query::internals::STREAMING_TEXT_BYTES_MAX;

fn check(sql: &str, expected: bool) {
    let is_aggregate = |name: &str| ["count", "max", "array_agg"].contains(&name);
    assert_eq!(Statement::from(sql).is_streaming(is_aggregate), expected, "{sql}");
}

#[test]
fn what_hands_rows_on_is_light() {
    for sql in [
        "SELECT 1",
        "select a, upper(b) from t as of 7 where c in (1, 2) limit 4 offset 3",
        "SELECT count(*), max(a) FROM public.t WHERE b = 'order by a, b';",
        "SELECT value FROM generate_series(1, 10)",
        "SELECT extract(year FROM at), id FROM t",
        "SELECT t.join, \"order\", 1 AS group FROM t",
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
        "SELECT count(DISTINCT a) FROM t",
        "INSERT INTO t VALUES (1)",
    ] {
        check(sql, false);
    }
    check(&format!("SELECT '{}'", "x".repeat(STREAMING_TEXT_BYTES_MAX)), false);
}

#[test]
fn an_invalid_query_fails_without_waiting_for_memory() {
    check("SELECT 'never ends", true);
    check("", true);
}
