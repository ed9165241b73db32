//! Joins that do not fit in memory return what they return in memory.

use datafusion::arrow::array::AsArray as _;
use datafusion::arrow::datatypes::Int64Type;

use alluvium_query::QueryRequest;

use crate::lake::{Lake, lines};

async fn in_memory_of(lake: &Lake, bytes: usize, sql: &str) -> Vec<String> {
    let request = QueryRequest { memory_bytes: Some(bytes), ..QueryRequest::at(lake.at) };
    lines(&lake.engine.run(sql, request).await.expect(sql).collect().await.expect(sql))
}

/// Runs each kind of join in both directions.
async fn check_kinds(lake: &Lake, bytes: usize, on: &str) {
    for (a, b) in [("small", "large"), ("large", "small")] {
        let joins = ["INNER", "LEFT", "FULL"].map(|kind| {
            format!("SELECT count(*), sum(a.id), sum(b.id), sum(a.id * b.id) FROM {a} a {kind} JOIN {b} b ON {on}")
        });
        let subqueries = ["", "NOT"].map(|not| {
            format!("SELECT count(*), sum(id) FROM {a} a WHERE {not} EXISTS (SELECT 1 FROM {b} b WHERE {on})")
        });
        for sql in joins.iter().chain(&subqueries) {
            assert_eq!(in_memory_of(lake, bytes, sql).await, lake.sql(sql).await, "{sql}");
        }
        let plan = in_memory_of(lake, bytes, &format!("EXPLAIN ANALYZE {}", joins[0])).await;
        let has_spilled =
            |it: &String| it.contains("spilled_rows=") && !it.contains("spilled_rows=0");
        assert!(plan.iter().filter(|it| it.contains("JoinExec")).any(has_spilled), "{plan:#?}");
    }
}

#[tokio::test]
async fn every_kind_of_join_spills_with_and_without_keys() {
    let mut lake = Lake::new();
    lake.create_as("small", "SELECT i, nullif(i % 40, 3), i % 7 FROM generate_series(1, 150) s(i)")
        .await;
    lake.create_as(
        "large",
        "SELECT i, nullif(i % 90, 5), i % 9 FROM generate_series(99, 499) s(i)",
    )
    .await;
    for on in
        ["a.n = b.n AND a.v = b.v", "a.n IS NOT DISTINCT FROM b.n", "a.id > b.id AND a.n > b.n"]
    {
        check_kinds(&lake, 2_048, on).await;
    }
}

#[tokio::test]
async fn a_key_with_more_rows_than_memory_is_joined_in_blocks() {
    let mut lake = Lake::new();
    // Hashing cannot separate the NULLs, which are several batches on each side.
    let rows = |count| {
        format!(
            "SELECT i, CASE WHEN i % 99 = 0 THEN i END, '' FROM generate_series(1, {count}) s(i)"
        )
    };
    lake.create_as("small", &rows(100)).await;
    lake.create_as("large", &rows(20_000)).await;
    check_kinds(&lake, 2_048, "a.n IS NOT DISTINCT FROM b.n AND a.id + b.id < 300").await;
}

#[tokio::test]
async fn the_partitions_of_a_spilled_join_agree_on_the_unmatched_rows() {
    let lake = Lake::with(|config| config.memory_bytes = 128 << 20, |view| view);
    let side =
        |range| format!("(SELECT i, repeat(i::text, 40) AS v FROM generate_series({range}) s(i))");
    let (a, b) = (side("100001, 350000"), side("300001, 560000"));
    let sql =
        format!("SELECT count(*), count(a.v), count(b.v) FROM {a} a FULL JOIN {b} b ON a.i = b.i");
    assert_eq!(lake.sql(&sql).await, ["460000|250000|260000"]);
    assert_eq!(lake.metric(&sql, "JoinExec", "spilled_rows").await, [510_000.0]);
}

#[tokio::test]
async fn a_spilled_join_keeps_the_order_and_the_limit_that_were_pushed_into_it() {
    let lake = Lake::with(|config| config.memory_bytes = 2 << 20, |view| view);
    let join =
        "generate_series(1, 30000) a(i) JOIN generate_series(1, 40000) b(i) ON a.i / 99 = b.i";
    let sql = format!("SELECT a.i FROM {join} ORDER BY b.i, a.i");
    assert_eq!(lake.metric(&sql, "JoinExec", "spilled_rows").await, [70_000.0]);
    let batches = lake.try_sql(&sql).await.expect("spills");
    let found = batches.iter().flat_map(|it| it.column(0).as_primitive::<Int64Type>().values());
    assert!(found.copied().eq(99..=30_000));
    assert_eq!(lake.sql(&format!("SELECT a.i FROM {join} LIMIT 7")).await.len(), 7);
}

#[tokio::test]
async fn rows_without_columns_are_counted() {
    let sql = "SELECT count(*) FROM generate_series(1, 1500) a, generate_series(1, 2000) b";
    assert_eq!(in_memory_of(&Lake::new(), 2_048, sql).await, ["3000000"]);
}

#[tokio::test]
async fn the_rows_that_a_join_returns_at_its_end_come_in_batches() {
    let sql = "SELECT i FROM generate_series(1, 20000) a(i) WHERE i IN (SELECT * FROM generate_series(1, 30000))";
    let batches = Lake::new().try_sql(sql).await.expect("runs");
    assert_eq!(Vec::from_iter(batches.iter().map(|it| it.num_rows())), [8_192, 8_192, 3_616]);
}
