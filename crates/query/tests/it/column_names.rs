//! Rewrites that name result columns.

use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;

use alluvium_query::internals::{MARK, make_names_unique, name_casts};

fn check(text: &str, expect: &str) {
    let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(text);
    let mut query = parser.and_then(|mut parser| parser.parse_query()).expect(text);
    name_casts(&mut query);
    make_names_unique(&mut query);
    assert_eq!(query.to_string().replace(MARK, "#"), expect, "{text}");
}

#[test]
fn a_column_that_is_cast_keeps_its_name() {
    check("SELECT id::INT FROM t", r#"SELECT id::INT AS "id" FROM t"#);
    check(
        "SELECT q.id FROM (SELECT (t.id)::TEXT::INT FROM t) AS q",
        r#"SELECT q.id FROM (SELECT (t.id)::TEXT::INT AS "id" FROM t) AS q"#,
    );
    check(
        "SELECT id::INT FROM t UNION SELECT b::INT FROM u ORDER BY id",
        r#"SELECT id::INT AS "id" FROM t UNION SELECT b::INT AS "b" FROM u ORDER BY id"#,
    );
    check("SELECT lower(a)::TEXT FROM t", "SELECT lower(a)::TEXT FROM t");
}

#[test]
fn a_name_that_means_the_column_of_the_table_still_does() {
    check(
        "SELECT a::DATE FROM t ORDER BY a::DATE",
        r#"SELECT a::DATE AS "a" FROM t ORDER BY a::DATE"#,
    );
    for order in ["ORDER BY EXTRACT(HOUR FROM a)", "ORDER BY t.a"] {
        check(
            &format!("SELECT a::DATE FROM t {order}"),
            &format!(r##"SELECT a::DATE AS "a#0" FROM t {order}"##),
        );
    }
}

#[test]
fn columns_of_one_name_are_told_apart() {
    check("SELECT 1, 1", r##"SELECT 1, 1 AS "1#1""##);
    check("SELECT a, a::INT FROM t", r##"SELECT a, a::INT AS "a#1" FROM t"##);
    check("SELECT *, a::INT FROM t", r##"SELECT *, a::INT AS "a#1" FROM t"##);
    check("SELECT a, t.a FROM t", r##"SELECT a, t.a AS "a#1" FROM t"##);
    check("SELECT a, b AS a FROM t", r##"SELECT a, b AS "a#1" FROM t"##);
    check("SELECT 1::INT, 1::BIGINT", r##"SELECT 1::INT, 1::BIGINT AS "1::BIGINT#1""##);
    check(
        "SELECT DATE '2024-01-01', f('2024-01-01'), f(DATE '2024-01-01')",
        r##"SELECT DATE '2024-01-01', f('2024-01-01'), f(DATE '2024-01-01') AS "f(DATE '2024-01-01')#2""##,
    );
    check("SELECT t.a, u.a FROM t, u", "SELECT t.a, u.a FROM t, u");
}
