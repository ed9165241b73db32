//! The names of result columns.

use std::sync::Arc;

use alluvium_query::QueryRequest;

use crate::lake::{Lake, lines};

/// Checks the names of a query's columns, and its rows.
pub(crate) async fn check(query: &str, names: &str, rows: &str) {
    let sql = format!("WITH t (id, a) AS (VALUES (1, 9), (2, 10)), u AS (SELECT 3 AS a) {query}");
    let batches = Lake::new().try_sql(&sql).await.expect(query);
    let fields = batches[0].schema_ref().fields().iter();
    assert_eq!(Vec::from_iter(fields.map(|it| it.name().as_str())).join("|"), names, "{query}");
    assert_eq!(lines(&batches).join(" "), rows, "{query}");
}

#[tokio::test]
async fn a_column_that_is_cast_keeps_its_name() {
    check("SELECT a::INT FROM u", "a", "3").await;
    check("SELECT q.a FROM (SELECT (u.a)::TEXT::INT FROM u) AS q", "a", "3").await;
    check("SELECT id::INT FROM t UNION SELECT a::INT FROM u ORDER BY id", "id", "1 2 3").await;
    check("SELECT abs(a)::TEXT FROM u", "abs(u.a)", "3").await;
}

#[tokio::test]
async fn a_name_that_means_the_column_of_the_table_still_does() {
    for (key, rows) in [("a", "10"), ("a::TEXT", "10"), ("abs(a)", "9"), ("t.a", "9")] {
        check(&format!("SELECT a::TEXT FROM t ORDER BY {key} LIMIT 1"), "a", rows).await;
    }
}

#[tokio::test]
async fn columns_of_one_name_are_told_apart() {
    check("SELECT 1, 1", "Int64(1)|1", "1|1").await;
    for list in ["a, a::INT", "*, a::INT", "a, u.a"] {
        check(&format!("SELECT {list} FROM u"), "a|a", "3|3").await;
    }
    check("SELECT a, id AS a FROM t WHERE id = 1", "a|a", "9|1").await;
    check("SELECT 1::INT, 1::BIGINT", "Int64(1)|1::BIGINT", "1|1").await;
    check("SELECT 2, abs(2), abs(2::INT)", "Int64(2)|abs(Int64(2))|abs(2::INT)", "2|2|2").await;
    check("SELECT t.a, u.a FROM t, u WHERE id = 1", "a|a", "9|3").await;
}

#[tokio::test]
async fn a_column_without_an_alias_also_has_the_name_that_postgres_gives_it() {
    let query = "SELECT sum, \"sum(t.a)\", * FROM (SELECT sum(a) FROM t) q";
    check(query, "sum|sum(t.a)|sum(t.a)", "19|19|19").await;
}

#[tokio::test]
async fn a_described_name_shows_an_untyped_parameter_as_text() {
    let lake = Lake::new();
    let (pending, rights) = (Arc::default(), QueryRequest::at(lake.at).rights);
    let described = lake.engine.describe("SELECT length($1), $2 + 1", lake.at, (&pending, &rights));
    let columns = described.await.expect("it is valid").columns.expect("it has a result");
    let names = Vec::from_iter(columns.fields().iter().map(|it| it.name().as_str()));
    assert_eq!(names, ["length(CAST($1 AS Utf8))", "$2 + Int64(1)"]);
}
