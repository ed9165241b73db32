//! The column name of `generate_series`.

use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;

use alluvium_query::internals::name_series;

fn check(text: &str, expect: &str) {
    let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(text);
    let mut query = parser.and_then(|mut parser| parser.parse_query()).expect(text);
    name_series(&mut query);
    assert_eq!(query.to_string(), expect, "{text}");
}

#[test]
fn a_series_has_a_column_of_its_name_where_one_is_asked_for() {
    check(
        "SELECT n, n + 1 FROM generate_series(1, 3) AS n",
        "SELECT n, n + 1 FROM generate_series(1, 3) AS n (n)",
    );
    check(
        "SELECT 1 FROM t JOIN generate_series(1, 3) AS n ON t.a = n",
        "SELECT 1 FROM t JOIN generate_series(1, 3) AS n (n) ON t.a = n",
    );
    for same in [
        "SELECT n.value FROM generate_series(1, 3) AS n",
        "SELECT m FROM generate_series(1, 3) AS n (m)",
        "SELECT n FROM t AS n",
        "SELECT * FROM generate_series(1, 3) AS n",
    ] {
        check(same, same);
    }
}
