//! Rewrites of PostgreSQL syntax and numeric literals.

use datafusion::sql::sqlparser::ast::ExactNumberInfo;

use alluvium_query::internals::{expand, parse_single, size_of, sql_statement_mut, tokenize};

#[test]
fn forms_of_postgres_are_spelled_as_they_are_planned() {
    for (text, expect) in [
        ("SELECT a FROM t FETCH FIRST 3 ROWS ONLY", "SELECT a FROM t LIMIT 3"),
        ("SELECT a FROM t FETCH NEXT ROW ONLY", "SELECT a FROM t LIMIT 1"),
        (
            "SELECT a FROM t OFFSET 2 ROWS FETCH NEXT 3 ROWS ONLY",
            "SELECT a FROM t LIMIT 3 OFFSET 2 ROWS",
        ),
        (
            "SELECT a FROM (SELECT a FROM t FETCH FIRST ROW ONLY) AS t",
            "SELECT a FROM (SELECT a FROM t LIMIT 1) AS t",
        ),
        ("SELECT mod(a, 2), localtimestamp", "SELECT a % 2, CAST(now() AS TIMESTAMP)"),
        ("SELECT a ^ 2 ^ b", "SELECT power_of(power_of(a, 2), b)"),
        ("SELECT -a ^ 2, -(a ^ 2)", "SELECT power_of(-a, 2), -(power_of(a, 2))"),
        ("SELECT 2 ^ -a ^ b", "SELECT power_of(power_of(2, -a), b)"),
        ("SELECT 2 ^ (a ^ b)", "SELECT power_of(2, (power_of(a, b)))"),
        ("SELECT age(a)", "SELECT age(current_date(), a)"),
    ] {
        let mut statement = parse_single(tokenize(text).expect(text)).expect(text);
        expand(sql_statement_mut(&mut statement).expect(text));
        assert_eq!(statement.to_string(), expect);
    }
}

#[test]
fn what_means_something_else_is_left() {
    for text in [
        "SELECT a FROM t ORDER BY a FETCH FIRST 3 ROWS WITH TIES",
        "SELECT a FROM t FETCH FIRST 3 PERCENT ROWS ONLY",
        "SELECT a FROM t LIMIT 2 FETCH FIRST 3 ROWS ONLY",
        "SELECT mod(a), age(a, b), a % 2, localtimestamp(3)",
    ] {
        let mut statement = parse_single(tokenize(text).expect(text)).expect(text);
        expand(sql_statement_mut(&mut statement).expect(text));
        assert_eq!(statement.to_string(), text);
    }
}

#[test]
fn only_numbers_that_would_lose_digits_are_decimals() {
    let check = |text: &str, expect: Option<(u64, i64)>| {
        let expect = expect.map(|(all, behind)| ExactNumberInfo::PrecisionAndScale(all, behind));
        assert_eq!(size_of(text), expect, "{text}");
    };
    for kept in [
        "1",
        "1.",
        ".5",
        "0.1",
        "1e30",
        "1.5e300",
        "18446744073709551615",
        "0.000000000000000000012",
    ] {
        check(kept, None);
    }
    check("18446744073709551616", Some((20, 0)));
    check("123456789012345678.91", Some((20, 2)));
    check("0.1234567890123456", Some((16, 16)));
    check(&"9".repeat(39), None);
}
