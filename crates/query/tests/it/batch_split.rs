//! What operators copy or keep without reserving it stays within a query's memory.

use datafusion::arrow::array::RecordBatch;
use futures::StreamExt as _;

use alluvium_query::Error;

use crate::lake::{Lake, Row, keyed_schema, rows};

const LIMIT: usize = 16 << 20;

fn small_memory() -> Lake {
    Lake::with(|config| config.memory_bytes = LIMIT, |view| view)
}

#[tokio::test]
async fn a_constant_beside_many_rows_comes_with_few_of_them_at_once() {
    const ROWS: i64 = 2_000;
    let mut lake = small_memory();
    let long = "repeat('x', 20000)";
    for name in ["in_log", "in_file"] {
        let table = lake.register(name, keyed_schema());
        let many: Vec<Row> = (0..ROWS).map(|id| (id, None, None)).collect();
        lake.append(table, &rows(&many));
        if name == "in_file" {
            lake.seal(table).await.expect("a file");
        }
    }
    for sql in [
        format!("SELECT {long} AS a, value FROM generate_series(1, {ROWS})"),
        format!(
            "SELECT CASE WHEN value = 7 THEN 'y' ELSE {long} END FROM generate_series(1, {ROWS})"
        ),
        format!("SELECT a FROM (SELECT {long} AS a) CROSS JOIN generate_series(1, {ROWS})"),
        format!("SELECT {long}, sum(value) OVER () FROM generate_series(1, {ROWS})"),
        format!("SELECT {long}, one FROM (SELECT unnest(range(0, {ROWS})) AS one)"),
        format!("SELECT {long}, id FROM in_log"),
        format!("SELECT {long}, id FROM in_file"),
    ] {
        let (mut answer, mut found) = (lake.start(&sql).await.expect("it runs"), 0);
        while let Some(batch) = answer.next().await {
            let rows = batch.expect("rows").num_rows();
            assert!(rows * 20_000 <= LIMIT / 16, "{rows} rows at once: {sql}");
            found += i64::try_from(rows).expect("few rows");
        }
        assert_eq!(found, ROWS, "{sql}");
    }
}

#[tokio::test]
async fn a_list_of_keys_makes_no_batch_smaller() {
    let lake = small_memory();
    let keys: Vec<String> = (0..5_000).map(|key| format!("'{key:0100}'")).collect();
    let sql = format!(
        "SELECT value FROM generate_series(1, 8192) WHERE CAST(value AS VARCHAR) NOT IN ({})",
        keys.join(", ")
    );
    let batches = lake.try_sql(&sql).await.expect("rows");
    assert_eq!(batches.iter().map(RecordBatch::num_rows).collect::<Vec<_>>(), [8_192]);
}

#[tokio::test]
async fn a_long_list_that_becomes_rows_makes_no_batch_smaller() {
    let lake = small_memory();
    let batches = lake.try_sql("SELECT unnest(range(0, 1000000)) AS one").await.expect("rows");
    assert_eq!(batches.iter().map(RecordBatch::num_rows).max(), Some(8_192));
    assert_eq!(batches.iter().map(RecordBatch::num_rows).sum::<usize>(), 1_000_000);
}

#[tokio::test]
async fn a_window_over_all_rows_counts_them_as_memory() {
    let lake = small_memory();
    let sum = |rows: usize| {
        format!(
            "SELECT max(s) FROM (SELECT sum(value) OVER () AS s FROM generate_series(1, {rows}))"
        )
    };
    assert_eq!(lake.sql(&sum(100_000)).await, ["5000050000"]);
    let error = lake.error(&sum(2_000_000)).await;
    assert!(matches!(error, Error::Memory { limit_bytes: LIMIT, .. }), "{error:?}");
}

#[tokio::test]
async fn a_window_keeps_only_a_few_of_its_partitions_in_memory() {
    let lake = small_memory();
    // Partitions end inside batches, and exactly between them.
    for size in [1_000, 16_384] {
        let sql = format!(
            "SELECT count(*), min(n), max(n), sum(value) FROM (SELECT value, count(*) OVER \
             (PARTITION BY nullif(value / {size}, 3)) AS n FROM generate_series(0, 2047999))"
        );
        assert_eq!(lake.sql(&sql).await, [format!("2048000|{size}|{size}|2097150976000")]);
    }
}

#[tokio::test]
async fn what_stands_beside_a_list_is_copied_for_few_rows_at_once() {
    let lake = small_memory();
    let lists = |values: usize, rows: usize| {
        format!(
            "SELECT count(*), sum(length(a)) FROM (SELECT unnest(range(0, {values})) AS one, \
             a FROM (SELECT repeat('x', 1000) || value % 10 AS a FROM generate_series(1, {rows})))"
        )
    };
    assert_eq!(lake.sql(&lists(1_000, 100)).await, ["100000|100100000"]);
    let error = lake.error(&lists(1_000_000, 1)).await;
    assert!(matches!(error, Error::Memory { .. }), "{error:?}");
}
