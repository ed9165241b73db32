//! Rows are grouped before a join or grouping sets where that is cheaper, with the same results.

use crate::lake::Lake;

/// `sales.n` refers to `shops.n`, which lacks 0 and has most values twice.
async fn shop() -> Lake {
    let mut lake = Lake::new();
    let sales = "SELECT i, nullif(i % 20, 19), CASE WHEN i % 20 > 1 THEN i % 3 END \
                 FROM generate_series(0, 19999) s(i)";
    lake.create_as("sales", sales).await;
    let shops = "SELECT i, 1 + i % 17, 'shop ' || i % 25 FROM generate_series(0, 29) s(i)";
    lake.create_as("shops", shops).await;
    lake
}

async fn is_early(lake: &Lake, sql: &str) -> bool {
    lake.sql(&format!("EXPLAIN {sql}")).await.concat().contains("state#0")
}

#[tokio::test]
async fn states_are_dropped_and_repeated_as_their_rows_would_be() {
    let lake = shop().await;
    let calls = "count(*), count(a.v), min(a.n), max(a.id), avg(a.id), avg(a.n::decimal(12, 2)), \
                 sum(a.id) FILTER (WHERE a.v = '1'), bool_and(a.v < '2')";
    for rest in [
        "JOIN shops b ON a.n = b.n GROUP BY b.v",
        "LEFT JOIN shops b ON a.n = b.n GROUP BY upper(b.v)",
        "JOIN shops b ON a.n = b.n JOIN shops c ON c.id = a.n GROUP BY CUBE (b.v, c.v)",
        "GROUP BY ROLLUP (a.n, a.v)",
        "JOIN shops b ON a.n = b.n + 100 GROUP BY ROLLUP (b.v)",
    ] {
        let early = format!("SELECT {calls} FROM sales a {rest}");
        let late = format!("{early} HAVING count(DISTINCT a.id) >= 0");
        assert!(is_early(&lake, &early).await && !is_early(&lake, &late).await, "{rest}");
        let mut rows = [lake.sql(&early).await, lake.sql(&late).await];
        rows.iter_mut().for_each(|it| it.sort());
        assert!(!rows[0].is_empty());
        assert_eq!(rows[0], rows[1], "{rest}");
    }
}

#[tokio::test]
async fn only_groups_are_joined_unless_they_are_as_many_as_the_rows() {
    let lake = shop().await;
    let sql =
        |key| format!("SELECT b.v, sum(a.id) FROM sales a JOIN shops b USING ({key}) GROUP BY 1");
    assert_eq!(lake.metric(&sql("n"), "JoinExec", "output_rows").await, [30.0]);
    assert!(!is_early(&lake, &sql("id")).await);
}

#[tokio::test]
async fn an_argument_that_can_fail_a_long_state_and_a_padded_side_wait_for_the_join() {
    let lake = shop().await;
    for (call, join) in [
        ("sum(a.id / a.n)", "JOIN"),
        ("max(a.n + 2147483630::int)", "JOIN"),
        ("max(a.id::smallint)", "JOIN"),
        ("max(a.v)", "JOIN"),
        ("count(a.id)", "RIGHT JOIN"),
    ] {
        let sql = format!("SELECT {call} FROM sales a {join} shops b ON a.n = b.n GROUP BY b.v");
        assert!(!is_early(&lake, &sql).await, "{sql}");
        assert_eq!(lake.sql(&sql).await.len(), 25);
    }
}
