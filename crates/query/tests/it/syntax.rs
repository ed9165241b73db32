//! PostgreSQL's syntax, and the types of numeric literals.

use crate::lake::Lake;

const TABLE: &str = "WITH t AS (SELECT value AS a, 2 AS b FROM generate_series(3, 8))";

#[tokio::test]
async fn forms_of_postgres_have_its_results() {
    let lake = Lake::new();
    for (query, expected) in [
        ("SELECT a FROM t ORDER BY a FETCH FIRST 3 ROWS ONLY", "3 4 5"),
        ("SELECT a FROM t ORDER BY a FETCH NEXT ROW ONLY", "3"),
        ("SELECT a FROM t ORDER BY a OFFSET 2 ROWS FETCH NEXT 3 ROWS ONLY", "5 6 7"),
        ("SELECT a FROM (SELECT a FROM t ORDER BY a FETCH FIRST ROW ONLY) AS t", "3"),
        ("SELECT a / 2 FROM t ORDER BY 1 FETCH FIRST 2 ROWS WITH TIES", "1 2 2"),
        ("SELECT mod(7, 2), localtimestamp = CAST(now() AS TIMESTAMP)", "1|true"),
        ("SELECT b ^ a ^ 2, -a ^ 2, -(a ^ 2) FROM t WHERE a = 3", "64.0|9.0|-9.0"),
        ("SELECT 2 ^ -a ^ b, 2 ^ (a ^ b) FROM t WHERE a = 3", "0.015625|512.0"),
        ("SELECT age(DATE '2020-01-01') = age(current_date, DATE '2020-01-01')", "true"),
        ("SELECT isnull, q.isnull ISNULL FROM (SELECT 1 AS isnull) q", "1|false"),
    ] {
        assert_eq!(lake.sql(&format!("{TABLE} {query}")).await.join(" "), expected, "{query}");
    }
}

#[tokio::test]
async fn a_clause_that_is_not_implemented_is_refused_by_name() {
    let lake = Lake::new();
    for (query, name) in [
        ("SELECT a FROM t FETCH FIRST 3 PERCENT ROWS ONLY", "PERCENT"),
        ("SELECT a FROM t LIMIT 2 FETCH FIRST 3 ROWS ONLY", "FETCH together with LIMIT"),
        ("SELECT mod(a) FROM t", "mod"),
        ("SELECT localtimestamp(a) FROM t", "localtimestamp"),
        ("SELECT TOP 1 a FROM t", "TOP"),
        ("SELECT a FROM t WITH (NOLOCK)", "hint"),
        ("SELECT abs(DISTINCT a) FROM t", "not an aggregate"),
    ] {
        let error = lake.error(&format!("{TABLE} {query}")).await.to_string();
        assert!(error.contains(name), "{query}: {error}");
    }
}

#[tokio::test]
async fn only_numbers_that_would_lose_digits_are_decimals() {
    let (lake, too_long) = (Lake::new(), "9".repeat(39));
    let doubles = ["1.", ".5", "0.1", "1e30", "1.5e300", "0.000000000000000000012", &too_long];
    for (number, expected) in doubles.map(|it| (it, "Float64")).into_iter().chain([
        ("1", "Int64"),
        ("18446744073709551615", "UInt64"),
        ("18446744073709551616", "Decimal128(20, 0)"),
        ("123456789012345678.91", "Decimal128(20, 2)"),
        ("0.1234567890123456", "Decimal128(16, 16)"),
    ]) {
        assert_eq!(
            lake.sql(&format!("SELECT arrow_typeof({number})")).await,
            [expected],
            "{number}"
        );
    }
}
