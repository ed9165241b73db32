//! One case per correction. Each must be right here, and wrong on plain DataFusion: when a new
//! version gets a case right, its test fails and names the correction that can be removed.

use datafusion::prelude::{ParquetReadOptions, SessionConfig, SessionContext};

use crate::lake::{Lake, lines};

const TABLES: &str = "WITH a (id, g, x) AS (VALUES (1, 1, 10), (2, 1, 20), (3, 2, NULL)), \
                      c (g, y) AS (VALUES (1, 10), (1, NULL))";

/// The correction, a query over [`TABLES`], and PostgreSQL's rows.
const CASES: &[(&str, &str, &[&str])] = &[
    ("numbers: literal", "SELECT '8.80'::decimal(12, 2) = 8.80", &["true"]),
    ("numbers: quotient", "SELECT 1::decimal(5, 0) / 300000 > 0", &["true"]),
    (
        "numbers: trunc",
        "SELECT trunc('123456789012345.678'::decimal(18, 3), 2)::decimal(18, 3)",
        &["123456789012345.670"],
    ),
    ("casts: rounding", "SELECT 2.7::float8::int", &["3"]),
    ("casts: unwrapping", "SELECT id FROM a WHERE TRY_CAST(x * 20 AS TINYINT) > 5", &[]),
    ("keys: zero", "SELECT '-0'::float8 = 0::float8", &["true"]),
    ("keys: interval", "SELECT INTERVAL '1 day' < INTERVAL '36 hours'", &["true"]),
    (
        "times: unit",
        "SELECT '2024-01-01 00:00:00.0001'::timestamp(6) > '2024-01-01'::timestamp(3)",
        &["true"],
    ),
    (
        "times: date plus hours",
        "SELECT DATE '2024-01-01' + INTERVAL '12 hours' > DATE '2024-01-01'",
        &["true"],
    ),
    ("times: extract", "SELECT extract(second FROM TIME '00:00:00.5') > 0", &["true"]),
    ("rows", "SELECT id FROM a WHERE (x, id) < (15, 0)", &["1"]),
    ("parse::precedence", "SELECT true IS DISTINCT FROM false OR true", &["true"]),
    ("binder: NOT IN", "SELECT id FROM a WHERE x NOT IN (SELECT y FROM c) OR id = 1", &["1"]),
    (
        "binder: correlated aggregate",
        "SELECT id FROM a WHERE 0 IN (SELECT count(*) FROM c WHERE c.g = a.g)",
        &["3"],
    ),
    (
        "lower: names of scans",
        "SELECT (SELECT max(value) FROM generate_series(1, 3)) + (SELECT max(value) FROM generate_series(1, 5))",
        &["8"],
    ),
    ("set_operations", "SELECT g FROM a INTERSECT ALL SELECT 1", &["1"]),
    (
        "optimizer: offset",
        "SELECT sum(id) FROM (SELECT id, x FROM a ORDER BY x DESC OFFSET 2) AS s",
        &["1"],
    ),
    ("numbers: string", "SELECT max(CASE WHEN id = 1 THEN '9' ELSE x END) FROM a", &["20"]),
    ("scalars: replace", "SELECT replace('ab', '', 'x')", &["ab"]),
    ("typing: lag", "SELECT lag(id, 1, 0.5) OVER () > 0 FROM a WHERE id = 1", &["true"]),
    (
        "sql: negated interval",
        "SELECT -INTERVAL '1 day 2 hours' = INTERVAL '-1 day -2 hours'",
        &["true"],
    ),
    ("sql: ANY", "SELECT (1 < ANY (ARRAY[0, NULL])) IS NULL", &["true"]),
    ("optimizer: grand total", "SELECT count(*) FROM a HAVING count(*) >= 0 AND random() < 0", &[]),
    (
        "optimizer: join order",
        "SELECT count(*) FROM a JOIN c ON x IS NOT DISTINCT FROM y CROSS JOIN c AS d",
        &["4"],
    ),
    (
        "optimizer: join keys",
        "SELECT count(*) FROM c JOIN c AS d ON c.g IS NOT DISTINCT FROM d.g WHERE c.y = d.y",
        &["1"],
    ),
    (
        "aggregates: floats",
        "SELECT max('-Infinity'::float8 + g) = '-Infinity'::float8 FROM c GROUP BY g",
        &["true"],
    ),
    (
        "windows: NULL",
        "SELECT min(x) OVER (ORDER BY id ROWS 1 PRECEDING) FROM (VALUES (1, 10), (2, NULL), (3, NULL)) AS v (id, x)",
        &["", "10", "10"],
    ),
    (
        "windows: empty frame",
        "SELECT count(*) OVER (ORDER BY n RANGE BETWEEN 1 FOLLOWING AND 1 FOLLOWING) \
         FROM (VALUES (1), (2), (5), (6)) AS v (n)",
        &["0", "0", "1", "1"],
    ),
    (
        "simplifier: lists",
        "SELECT id FROM a WHERE x NOT IN (1, 2, 3, 10) OR x NOT IN (4, 5, 6, 20)",
        &["1", "2"],
    ),
    ("simplifier: regex", "SELECT (x::text ~ '.*') IS NULL FROM a WHERE id = 3", &["true"]),
    (
        "simplifier: year",
        "SELECT id FROM a WHERE extract(year FROM to_timestamp(id)) < 9999 AND id = 1",
        &["1"],
    ),
    (
        "optimizer: dependencies",
        "SELECT DISTINCT q.g FROM (SELECT g FROM a GROUP BY g) AS q JOIN c ON c.g = q.g",
        &["1"],
    ),
    (
        "outer_joins: constant",
        "SELECT b.g IS NULL FROM a LEFT JOIN (SELECT * FROM a WHERE g = 1) AS b ON a.id = b.id \
         ORDER BY b.g DESC LIMIT 1",
        &["true"],
    ),
    (
        "outer_joins: grouping sets",
        "SELECT g FROM a WHERE g = 1 GROUP BY ROLLUP (g) ORDER BY g LIMIT 1",
        &["1"],
    ),
    ("optimizer: constant key", "SELECT count(*) FROM a WHERE id > 9 GROUP BY 'all'", &[]),
    (
        "configure: top-k aggregation",
        "SELECT g, max(x) AS m FROM a GROUP BY g ORDER BY m DESC NULLS LAST LIMIT 10",
        &["1|20", "2|"],
    ),
];

fn plain_datafusion(partitions: usize) -> SessionContext {
    let mut config = SessionConfig::new().with_target_partitions(partitions);
    config.options_mut().sql_parser.dialect = datafusion::common::config::Dialect::PostgreSQL;
    // As in Alluvium's scans, the planner has no statistics of columns.
    SessionContext::new_with_config(config.with_collect_statistics(false))
}

fn sorted(mut rows: Vec<String>) -> Vec<String> {
    rows.sort();
    rows
}

async fn rows_of(plain: &SessionContext, sql: &str) -> Vec<String> {
    sorted(lines(&plain.sql(sql).await.expect(sql).collect().await.expect(sql)))
}

#[tokio::test]
async fn each_correction_gives_the_result_of_postgres() {
    let lake = Lake::new();
    for (correction, query, expected) in CASES {
        let rows = sorted(lake.sql(&format!("{TABLES} {query}")).await);
        assert_eq!(rows, *expected, "{correction}");
    }
}

#[tokio::test]
async fn datafusion_still_needs_each_correction() {
    let (plain, mut fixed) = (plain_datafusion(1), Vec::new());
    for (correction, query, expected) in CASES {
        if rows_of(&plain, &format!("{TABLES} {query}")).await == *expected {
            fixed.push(correction);
        }
    }
    assert!(fixed.is_empty(), "DataFusion gets these right without a correction: {fixed:?}");
}

/// `tests/integration/results` has the same queries for Alluvium.
#[tokio::test]
async fn datafusion_still_needs_the_corrections_for_several_files() {
    let directory = tempfile::tempdir().expect("a directory");
    let directory = directory.path().to_str().expect("a path");
    for (id, n) in ["NULL", "NULL", "97", "96", "95", "94"].into_iter().enumerate() {
        let rows =
            format!("SELECT {id} AS id, {n}::int AS n, unnest(ARRAY['4', 'NaN']::float8[]) AS f");
        rows_of(&plain_datafusion(1), &format!("COPY ({rows}) TO '{directory}/{id}.parquet'"))
            .await;
    }
    let mut fixed = Vec::new();
    for (correction, partitions, query, expected) in [
        ("configure: aggregate filter", 2, "SELECT min(id), max(id + 1) FROM t", "0|6"),
        (
            "configure: join filter",
            1,
            "SELECT count(*) FROM (VALUES (NULL::int), (1::int)) AS p (x) \
             JOIN t ON t.n IS NOT DISTINCT FROM p.x",
            "4",
        ),
        ("keys: statistics", 1, "SELECT count(*) FROM t WHERE f > 100", "6"),
        (
            "aggregates: order",
            2,
            "SELECT string_agg(id::text, '' ORDER BY id DESC), string_agg(id::text, '' ORDER BY id) \
             FROM t WHERE f < 5 GROUP BY f",
            "543210|012345",
        ),
    ] {
        let plain = plain_datafusion(partitions);
        plain.register_parquet("t", directory, ParquetReadOptions::new()).await.expect("a table");
        if rows_of(&plain, query).await == [expected] {
            fixed.push(correction);
        }
    }
    assert!(fixed.is_empty(), "DataFusion gets these right without a correction: {fixed:?}");
}
