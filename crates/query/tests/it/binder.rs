//! Shared rows, and the limits of the binder. `tests/integration/results` has its results.

use futures::TryStreamExt as _;

use alluvium_query::{Error, QueryRequest};

use crate::lake::{Lake, lines, small};

#[tokio::test]
async fn a_short_statement_cannot_expand_without_bound() {
    let lake = Lake::new();
    let chain = |step: &str, levels: usize| {
        let level = |nth| format!(", c{} AS ({})", nth + 1, step.replace('@', &format!("c{nth}")));
        format!("WITH c0 AS (SELECT 1 AS a){} SELECT 1", String::from_iter((0..levels).map(level)))
    };
    let aliases = (0..7).fold("SELECT 1".to_owned(), |inner, _| {
        format!("SELECT ({inner}) AS a ORDER BY greatest({}1)", "a, ".repeat(20))
    });
    for (sql, counted) in [
        (chain("SELECT x.a FROM @ x, @ y", 24), "operators after expansion"),
        (chain("SELECT *, *, *, * FROM @", 15), "columns in a query"),
        (aliases, "operators after expansion"),
    ] {
        let error = lake.error(&sql).await;
        assert!(matches!(error, Error::TooComplex { what, .. } if what == counted), "{error}");
    }
}

#[tokio::test]
async fn an_equality_needs_neither_a_domain_nor_nested_loops() {
    let (lake, _) = small().await;
    for query in [
        "SELECT (SELECT count(*) FROM t u WHERE u.v = t.v) FROM t",
        "SELECT * FROM t WHERE NOT EXISTS (SELECT 1 FROM t u WHERE u.v = t.v AND u.id < t.id)",
        "SELECT * FROM t WHERE v NOT IN (SELECT v FROM t WHERE id > 1)",
        "SELECT * FROM t, LATERAL (SELECT id FROM t u WHERE u.v = t.v ORDER BY id LIMIT 1) l",
    ] {
        let plan = lake.sql(&format!("EXPLAIN {query}")).await.join("\n");
        assert!(plan.contains("HashJoinExec"), "{plan}");
        assert!(!plan.contains("NestedLoop") && !plan.contains("row_key"), "{plan}");
    }
}

#[tokio::test]
async fn shared_rows_that_exceed_the_memory_of_a_query_are_spilled() {
    let lake = Lake::new();
    let sql = "WITH r AS (SELECT (random() * 1000)::bigint AS n, repeat('x', 200) || value AS pad \
               FROM generate_series(1, 200000)) \
               SELECT a = b, bytes > 40000000 \
               FROM (SELECT sum(n) AS a FROM r), (SELECT sum(n) AS b, sum(octet_length(pad)) AS bytes FROM r)";
    let request = QueryRequest { memory_bytes: Some(16 << 20), ..QueryRequest::at(lake.at) };
    let rows = lake.engine.run(sql, request).await.expect("starts");
    assert_eq!(lines(&rows.try_collect::<Vec<_>>().await.expect("spills")), ["true|true"]);
}

#[tokio::test]
async fn several_shared_queries_leave_memory_for_the_rest_of_the_plan() {
    let lake = Lake::new();
    let each = |text: &str| ["a", "b", "c", "d", "e", "f"].map(|name| text.replace('@', name));
    let sql = format!(
        "WITH {} SELECT count(*) FROM ({}) u WHERE n < \
         (SELECT cardinality(array_agg(value)) FROM generate_series(1, 500000) WHERE value < {})",
        each("@ AS (SELECT random() + 1 AS n FROM generate_series(1, 600000))").join(", "),
        each("SELECT n FROM @").join(" UNION ALL "),
        each("(SELECT sum(n) FROM @)").join(" + "),
    );
    let request = QueryRequest { memory_bytes: Some(16 << 20), ..QueryRequest::at(lake.at) };
    let rows = lake.engine.run(&sql, request).await.expect("starts");
    assert_eq!(lines(&rows.try_collect::<Vec<_>>().await.expect("spills")), ["3600000"]);
}
