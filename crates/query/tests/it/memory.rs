//! What running queries hold together, and until when.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::AsArray as _;
use datafusion::arrow::datatypes::Int64Type;

use alluvium_query::internals::{spill_limit_bytes, take_planning_slot};
use alluvium_query::{Error, QueryConfig, QueryRequest};
use alluvium_stdx::durable;

use crate::lake::{Lake, Row, keyed_schema, rows};

/// An answer that is not over with its first batch.
const LONG: &str = "SELECT value FROM generate_series(1, 100000) ORDER BY value";
/// It sorts, and its plan cannot be kept, so it may need as much memory as any other.
const SHORT: &str = "SELECT value AS one FROM generate_series(1, 1) ORDER BY one";

fn request(lake: &Lake, memory_bytes: usize) -> QueryRequest {
    let timeout = Some(Duration::from_millis(300));
    QueryRequest { memory_bytes: Some(memory_bytes), timeout, ..QueryRequest::at(lake.at) }
}

#[tokio::test]
async fn running_queries_hold_at_most_twice_the_limit_of_one() {
    const LIMIT: usize = 64 << 20;
    let lake = Lake::with(|config| config.memory_bytes = LIMIT, |view| view);
    let long = || QueryRequest::at(lake.at);
    let first = lake.engine.run(LONG, long()).await.expect("the first has room");
    let second = lake.engine.run(LONG, long()).await.expect("the second has room");
    for bytes in [LIMIT, 1] {
        let error = lake.engine.run(SHORT, request(&lake, bytes)).await;
        let error = error.expect_err("there is no room");
        assert!(matches!(error, Error::Deadline { timeout_ms: 300 }), "{error:?}");
    }
    // One dropped, one read to its end: both give their share back.
    drop(first);
    let third = lake.engine.run(LONG, long()).await.expect("there is room again");
    second.collect().await.expect("rows");
    let small = lake.engine.run(SHORT, request(&lake, 1)).await.expect("there is room");
    small.collect().await.expect("a row");
    drop(third);
}

#[tokio::test]
async fn a_query_that_waits_for_memory_runs_when_there_is_some() {
    let lake = Lake::new();
    let long = || QueryRequest::at(lake.at);
    let first = lake.engine.run(LONG, long()).await.expect("room");
    let _second = lake.engine.run(LONG, long()).await.expect("room");
    let waiting = lake.engine.run(SHORT, long());
    let (answer, _) = tokio::join!(waiting, async { drop(first) });
    assert_eq!(answer.expect("room").collect().await.expect("a row").len(), 1);
}

#[tokio::test]
async fn so_many_run_and_so_many_wait_as_the_settings_say_and_one_more_is_refused() {
    let few = |config: &mut QueryConfig| (config.concurrent_queries, config.queue_len) = (1, 2);
    let lake = Lake::with(few, |view| view);
    let long = || QueryRequest::at(lake.at);
    let first = lake.engine.run(LONG, long()).await.expect("room");
    let ask = async || lake.engine.run(SHORT, long()).await?.collect().await;
    let three = [ask(), ask(), ask()].map(Box::pin);
    let (refused, _, waiting) = futures::future::select_all(three).await;
    assert!(matches!(refused, Err(Error::QueueFull { limit: 2 })), "{refused:?}");
    drop(first);
    for answer in futures::future::join_all(waiting).await {
        assert_eq!(answer.expect("it has its turn").len(), 1);
    }
}

#[tokio::test]
async fn statements_that_are_only_planned_take_turns_too() {
    let lake = Lake::with(|config| config.queue_len = 0, |view| view);
    let (pending, rights) = (Arc::default(), QueryRequest::at(lake.at).rights);
    let describe = || lake.engine.describe(SHORT, lake.at, (&pending, &rights));
    let places = [take_planning_slot(&lake.engine).await, take_planning_slot(&lake.engine).await];
    let refused = describe().await.expect_err("both places are taken");
    assert!(matches!(refused, Error::QueueFull { limit: 0 }), "{refused:?}");
    drop(places);
    describe().await.expect("there is one");
}

#[tokio::test]
async fn a_query_that_nobody_waits_for_any_more_does_not_wait_for_memory() {
    let lake = Lake::new();
    let long = || QueryRequest::at(lake.at);
    let _first = lake.engine.run(LONG, long()).await.expect("room");
    let _second = lake.engine.run(LONG, long()).await.expect("room");
    let error = lake.engine.run(SHORT, request(&lake, 1)).await.expect_err("no room");
    assert!(matches!(error, Error::Deadline { .. }), "{error:?}");
    let mut queries = lake.queries.clone();
    queries.wait_for(|running| *running == 2).await.expect("the engine is there");
}

#[tokio::test]
async fn a_predicate_that_waits_for_memory_meets_the_deadline() {
    let (lake, t) = {
        let mut lake = Lake::with(|config| config.default_timeout_ms = 200, |view| view);
        let t = lake.register("t", keyed_schema());
        (lake, t)
    };
    let timeout = Some(Duration::from_secs(60));
    let mut unread = Vec::new();
    // As many as hand rows on at once on two threads.
    for _ in 0..8 {
        let request = QueryRequest { timeout, ..QueryRequest::at(lake.at) };
        let rows = lake.engine.run("SELECT value FROM generate_series(1, 100000)", request).await;
        unread.push(rows.expect("room"));
    }
    let error = lake.resolve(&lake.record(t), lake.at, "id = 1").await;
    assert!(matches!(error, Err(Error::Deadline { timeout_ms: 200 })), "{error:?}");
}

#[tokio::test]
async fn who_only_hands_rows_on_waits_for_nobody_who_keeps_them() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, Some(10), None), (2, Some(20), None)]));
    let long = || QueryRequest::at(lake.at);
    let _first = lake.engine.run(LONG, long()).await.expect("room");
    let _second = lake.engine.run(LONG, long()).await.expect("room");
    let error = lake.engine.run(SHORT, request(&lake, 1)).await.expect_err("no room");
    assert!(matches!(error, Error::Deadline { .. }), "{error:?}");
    assert_eq!(lake.sql("SELECT n FROM t WHERE id = 2").await, ["20"]);
    assert_eq!(lake.sql("SELECT count(*), max(n) FROM t").await, ["2|20"]);
    let keys = lake.resolve(&lake.record(t), lake.at, "n > 10").await.expect("room");
    assert_eq!(keys.rows, 1);
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let listed = std::fs::read_dir(directory).expect("a directory");
    listed.map(|entry| entry.expect("an entry").path()).collect()
}

#[tokio::test]
async fn queries_share_one_directory_to_spill_to() {
    let lake = Lake::new();
    assert_eq!(lake.sql("SELECT 1").await, ["1"]);
    let made = entries(lake.spill.path());
    assert_eq!(made.len(), 1, "{made:?}");
    assert_eq!(lake.sql("SELECT max(value) FROM generate_series(1, 10)").await, ["10"]);
    assert_eq!((entries(lake.spill.path()), entries(&made[0])), (made, Vec::new()));
}

#[tokio::test]
async fn what_queries_spill_leaves_most_of_the_disk_to_the_log() {
    let lake = Lake::new();
    let limit = spill_limit_bytes(&lake.engine).expect("a place to spill to");
    let free = durable::bytes_free(lake.spill.path()).expect("measured");
    assert!(0 < limit && limit < free / 2, "{limit} of {free} bytes");
}

#[tokio::test]
async fn a_sort_of_more_rows_than_memory_holds_spills_and_answers_right() {
    const LIMIT: usize = 16 << 20;
    let lake = Lake::with(|config| config.memory_bytes = LIMIT, |view| view);
    // 97 shares no divisor with the number of rows: each place is taken once, and far from the one before.
    let sql = "SELECT value * 97 % 100000 AS place, repeat(CAST(value * 97 % 100000 AS VARCHAR), 50) AS text \
               FROM generate_series(0, 99999) ORDER BY place";
    let plan = lake.sql(&format!("EXPLAIN ANALYZE {sql}")).await.join("\n");
    let spills = plan.split("spill_count=").nth(1).expect("a sort counts its spills");
    let spills = spills.split([',', ']']).next().and_then(|count| count.parse::<u32>().ok());
    assert!(spills.is_some_and(|spills| 1 < spills), "{plan}");

    let (mut place, mut text_bytes) = (0_i64, 0);
    for batch in lake.try_sql(sql).await.expect("a sorted answer") {
        let places = batch.column(0).as_primitive::<Int64Type>().values();
        for (found, text) in places.iter().zip(batch.column(1).as_string::<i32>()) {
            assert_eq!((*found, text), (place, Some(place.to_string().repeat(50).as_str())));
            place += 1;
            text_bytes += text.map_or(0, str::len);
        }
    }
    assert_eq!(place, 100_000);
    assert!(LIMIT < text_bytes, "{text_bytes} bytes fit into memory");
}

#[tokio::test]
async fn rows_of_the_log_count_once_as_memory() {
    const LIMIT: usize = 16 << 20;
    let many: Vec<Row> = (0..200_000).map(|id| (id, Some(1), Some("a"))).collect();
    for delta_cache_bytes in [0, LIMIT] {
        let configure = |config: &mut QueryConfig| {
            (config.memory_bytes, config.delta_cache_bytes) = (LIMIT, delta_cache_bytes);
        };
        let mut lake = Lake::with(configure, |view| view);
        let t = lake.register("t", keyed_schema());
        lake.append(t, &rows(&many));
        let joined = "SELECT count(*) FROM t AS a JOIN t AS b ON a.id = b.id";
        assert_eq!(lake.sql(joined).await, ["200000"], "{delta_cache_bytes}");
    }
}

#[tokio::test]
async fn a_sort_by_all_its_columns_leaves_room_for_its_merge() {
    let texts: &[String] =
        Vec::from_iter((0..150_000).map(|id| format!("{:033}", id * 97 % 150_000))).leak();
    for mib in [2, 4, 12, 16] {
        let mut lake = Lake::with(|config| config.memory_bytes = mib << 20, |view| view);
        let t = lake.register("t", keyed_schema());
        for (first, texts) in (0..).step_by(30_000).zip(texts.chunks(30_000)) {
            let many = (first..).zip(texts).map(|(id, text)| (id, None, Some(text.as_str())));
            lake.append(t, &rows(&Vec::from_iter(many)));
        }
        let last = lake.sql("SELECT v::bigint FROM t ORDER BY t.v, id OFFSET 149998").await;
        assert_eq!(last, ["149998", "149999"], "{mib} MiB");
    }
}

#[tokio::test]
async fn a_grouping_does_not_spill_for_the_sake_of_idle_operators() {
    let lake = Lake::with(|config| config.memory_bytes = 16 << 20, |view| view);
    let mut sql = "SELECT value * 97 % 50000 AS n FROM generate_series(1, 50000)".to_owned();
    for _ in 0..12 {
        sql = format!("SELECT count(*) AS n FROM ({sql}) GROUP BY n");
    }
    assert_eq!(lake.metric(&sql, "AggregateExec", "spill_count").await, [0.0; 12]);
}

#[tokio::test]
async fn a_grouping_with_a_constant_key_spills_on_several_threads() {
    let lake = Lake::with(|config| config.memory_bytes = 128 << 20, |view| view);
    let sql = "SELECT count(*), sum(n), max(k) FROM (SELECT k, count(*) AS n FROM \
               (SELECT unnest(ARRAY[1, 2]) AS k, value FROM generate_series(1, 400000)) \
               WHERE k = 1 GROUP BY k, value || repeat('x', 300))";
    assert_eq!(lake.sql(sql).await, ["400000|400000|1"]);
}
