//! Long values that operators copy: few copies exist at once, or the query fails.

use datafusion::arrow::array::RecordBatch;
use futures::StreamExt as _;

use alluvium_query::Error;
use alluvium_rows::slice_bytes;

use crate::lake::{Lake, Row, keyed_schema, rows};

const LIMIT: usize = 16 << 20;
const ROWS: usize = 2_000;

/// `long` has one text of 50,000 bytes, `many` short rows that all match it by `n`.
async fn lake() -> Lake {
    let mut lake = Lake::with(|config| config.memory_bytes = LIMIT, |view| view);
    let long = lake.register("long", keyed_schema());
    lake.append(long, &rows(&[(-1, Some(1), Some("x".repeat(50_000).leak()))]));
    let many = lake.register("many", keyed_schema());
    let short: Vec<Row> = (0..).take(ROWS).map(|id| (id, Some(1), Some("y"))).collect();
    lake.append(many, &rows(&short[..ROWS / 2]));
    lake.seal(many).await.expect("a file");
    lake.append(many, &rows(&short[ROWS / 2..]));
    lake
}

/// Returns the rows of an answer, and the bytes of its largest batch.
async fn measured(lake: &Lake, sql: &str) -> Result<(usize, u64), Error> {
    let (mut answer, mut found, mut largest) = (lake.start(sql).await?, 0, 0);
    while let Some(batch) = answer.next().await {
        let batch = batch?;
        found += batch.num_rows();
        largest = largest.max(slice_bytes(&batch));
    }
    Ok((found, largest))
}

#[tokio::test]
async fn a_long_value_that_is_repeated_comes_with_few_rows_at_once() {
    let (lake, mut wrong) = (lake().await, Vec::new());
    for sql in [
        "SELECT l.v, m.id FROM long l JOIN many m ON l.n = m.n",
        "SELECT l.v, m.id FROM many m LEFT JOIN long l ON l.n = m.n",
        "SELECT l.v, m.id FROM many m FULL JOIN long l ON l.n = m.n AND l.v < m.v",
        "SELECT l.v, m.id FROM long l CROSS JOIN many m",
        "SELECT l.v, m.id FROM long l JOIN many m ON l.id < m.id",
        "SELECT l.v, m.id FROM long l JOIN long o ON l.v = o.v JOIN many m ON o.n = m.n",
        "SELECT l.v, m.id FROM long l, (SELECT DISTINCT id FROM many) m",
        "SELECT l.a, m.id FROM (SELECT array_agg(v) AS a FROM long) l, many m",
        "SELECT l.a, m.id FROM (SELECT struct(n, CAST(v AS BYTEA)) AS a FROM long) l, many m",
        "SELECT (SELECT max(v) FROM long), id FROM many",
        "SELECT * FROM (SELECT v, unnest(range(0, 2000)) AS one FROM long) WHERE 0 <= one",
    ] {
        let (found, largest) = measured(&lake, sql).await.expect(sql);
        if found != ROWS || (LIMIT as u64) / 8 < largest {
            wrong.push(format!("{found} rows, {largest} bytes at once: {sql}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn a_long_value_that_comes_when_the_answer_has_begun_is_refused_and_not_before() {
    let lake = lake().await;
    // Each of these rows matches all of `many` or none.
    let late = "FROM many m JOIN (SELECT CASE WHEN value < 10 OR value = 20000 THEN 1 END AS n, \
                repeat('x', value / 20000 * 50000) AS v FROM generate_series(1, 20000)) l \
                ON l.n = m.n";
    let refused = measured(&lake, &format!("SELECT l.v, m.id {late}")).await;
    assert!(matches!(refused, Err(Error::Memory { limit_bytes: LIMIT, .. })), "{refused:?}");
    let sum = format!("SELECT count(*), sum(octet_length(l.v)) {late}");
    assert_eq!(lake.sql(&sum).await, ["20000|100000000"]);
}

#[tokio::test]
async fn a_join_of_short_texts_has_whole_batches() {
    let lake = lake().await;
    let sql = "SELECT a.v, b.v FROM many a JOIN many b ON a.n = b.n WHERE a.id < 20";
    let batches = lake.try_sql(sql).await.expect("rows");
    assert_eq!(batches.iter().map(RecordBatch::num_rows).max(), Some(8_192));
}

#[tokio::test]
async fn a_window_that_gives_each_row_a_long_value_counts_the_copies() {
    let (lake, mut wrong) = (lake().await, Vec::new());
    let both = "(SELECT * FROM long UNION ALL SELECT * FROM many)";
    for window in ["min(v) OVER ()", "min(v) OVER (ORDER BY n)", "array_agg(id) OVER ()"] {
        let refused = measured(&lake, &format!("SELECT {window} FROM {both}")).await;
        if !matches!(refused, Err(Error::Memory { .. })) {
            wrong.push(format!("{window}: {refused:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    for window in ["min(v) OVER (PARTITION BY id)", "lag(v) OVER (ORDER BY id)", "count(v) OVER ()"]
    {
        let found = measured(&lake, &format!("SELECT {window} FROM {both}")).await;
        assert_eq!(found.expect(window).0, ROWS + 1);
    }
}

#[tokio::test]
async fn a_join_that_runs_for_each_step_of_a_recursion_counts_once() {
    let sql = "WITH RECURSIVE steps AS (SELECT 1 AS i, '' AS v UNION ALL SELECT i + 1, l.v FROM steps, \
               (SELECT left(v, 1000) AS v FROM long) l WHERE i < 20) SELECT * FROM steps";
    assert_eq!(measured(&lake().await, sql).await.expect("rows").0, 20);
}
