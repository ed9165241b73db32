//! The result cache: hits, and the changes that must invalidate a result.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;

use alluvium_query::{Error, Pending, QueryRequest};
use alluvium_types::{DataType, LogIndex, SchemaChange, UserName};

use crate::lake::{Lake, Row, field, ids, keyed_schema, lines, rows};

fn lake() -> Lake {
    Lake::with(|config| config.answers_bytes = 4 << 20, |view| view)
}

async fn run(lake: &Lake, sql: &str, request: QueryRequest) -> (Vec<String>, bool) {
    let answer = lake.engine.run(sql, request).await.unwrap_or_else(|e| panic!("{sql}: {e:?}"));
    assert_eq!(answer.index, lake.at, "an answer is true at the index that was asked about");
    let stats = Arc::clone(&answer.stats);
    let batches = answer.collect().await.unwrap_or_else(|e| panic!("{sql}: {e:?}"));
    (lines(&batches), stats.is_repeated())
}

/// Returns the rows of an answer, and whether it was there already.
async fn ask(lake: &Lake, sql: &str) -> (Vec<String>, bool) {
    run(lake, sql, QueryRequest::at(lake.at)).await
}

fn told(rows: &[&str], is_repeated: bool) -> (Vec<String>, bool) {
    (rows.iter().map(|&row| row.to_owned()).collect(), is_repeated)
}

#[tokio::test]
async fn museum_m05_an_answer_is_given_again_until_its_dataset_changes() {
    const IDS: &str = "SELECT id FROM t";
    let mut lake = lake();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, Some(1), None), (2, Some(2), None), (3, None, None)]));
    assert_eq!(ask(&lake, IDS).await, told(&["1", "2", "3"], false));
    assert_eq!(ask(&lake, IDS).await, told(&["1", "2", "3"], true));
    // Others change, and the same rows move to a file.
    let u = lake.register("u", keyed_schema());
    lake.append(u, &rows(&[(9, None, None)]));
    lake.seal(t).await.expect("a file");
    assert_eq!(ask(&lake, IDS).await, told(&["1", "2", "3"], true));
    lake.tombstone(t, &ids(&[2]));
    assert_eq!(ask(&lake, IDS).await, told(&["1", "3"], false));
    lake.compact(t).await.expect("a file");
    assert_eq!(ask(&lake, IDS).await, told(&["1", "3"], true));
    lake.upsert(t, &rows(&[(3, Some(7), None), (4, None, None)]));
    assert_eq!(ask(&lake, IDS).await, told(&["1", "3", "4"], false));
    let all = "SELECT * FROM t WHERE n = 7";
    assert_eq!(ask(&lake, all).await, told(&["3|7|"], false));
    let column = field("w", DataType::Utf8, true);
    lake.evolve(t, SchemaChange::Add(column));
    lake.make_planned().await;
    assert_eq!(ask(&lake, all).await, told(&["3|7||"], false));
    assert_eq!(ask(&lake, all).await, told(&["3|7||"], true));
}

#[tokio::test]
async fn museum_m05_answers_of_every_index_are_those_of_a_lake_that_keeps_none() {
    let (mut keeping, mut plain) = (lake(), Lake::new());
    for lake in [&mut keeping, &mut plain] {
        let t = lake.register("t", keyed_schema());
        for round in 0..6 {
            lake.upsert(
                t,
                &rows(&[(round, None, None), (round + 1, None, None), (50, None, None)]),
            );
            lake.tombstone(t, &ids(&[round, 50]));
            if round % 3 == 2 {
                lake.seal(t).await;
                lake.compact(t).await;
            }
        }
    }
    for at in 2..=keeping.at.0 {
        for sql in [format!("SELECT id FROM t AS OF {at}"), "SELECT id FROM t".to_owned()] {
            let expected = lines(&plain.try_sql(&sql).await.expect(&sql));
            for _ in 0..2 {
                assert_eq!(ask(&keeping, &sql).await.0, expected, "{sql}");
            }
            // The same text, asked about another index.
            let request = QueryRequest::at(LogIndex(at));
            let then = keeping.engine.run("SELECT id FROM t", request).await.expect("runs");
            let of_then = format!("SELECT id FROM t AS OF {at}");
            let expected = plain.try_sql(&of_then).await.expect(&of_then);
            assert_eq!(lines(&then.collect().await.expect("reads")), lines(&expected), "{of_then}");
        }
    }
}

#[tokio::test]
async fn museum_m07_a_query_that_was_overtaken_by_a_delete_leaves_no_answer_for_later_ones() {
    let mut lake = lake();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, None, None), (2, None, None)]));
    let early = lake.start("SELECT id FROM t").await.expect("begins");
    lake.tombstone(t, &ids(&[1]));
    let early = early.collect().await.expect("reads as of its own index");
    assert_eq!(lines(&early), ["1", "2"]);
    assert_eq!(ask(&lake, "SELECT id FROM t").await, told(&["2"], false));
    assert_eq!(ask(&lake, "SELECT id FROM t").await, told(&["2"], true));
    // Nor does it stay in memory.
    let held = |lake: &Lake| lake.engine.cache_bytes().get_or_create(&[("cache", "answers")]).get();
    assert!(0 < held(&lake));
    lake.engine.release().expect("looks");
    assert!(0 < held(&lake), "what is still true stays");
    lake.tombstone(t, &ids(&[2]));
    lake.engine.release().expect("looks");
    assert_eq!(held(&lake), 0);
}

#[tokio::test]
async fn what_depends_on_more_than_its_datasets_is_worked_out_each_time() {
    let mut lake = lake();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, None, None)]));
    for sql in [
        "SELECT now() FROM t",
        "SELECT id FROM t WHERE now() > '2020-01-01'",
        "SELECT id FROM t WHERE id IN (SELECT id FROM t WHERE current_date > '2020-01-01')",
        "SELECT random() FROM t",
        "SELECT uuid() FROM t",
        "SELECT 1",
        "SELECT value FROM generate_series(1, 3), t",
        "SELECT dataset FROM system.files, t",
        "SELECT table_name FROM information_schema.tables, t",
        "EXPLAIN SELECT id FROM t",
        "EXPLAIN ANALYZE SELECT id FROM t",
    ] {
        for _ in 0..2 {
            assert!(!ask(&lake, sql).await.1, "{sql}");
        }
    }
    let with_all = "WITH x AS (SELECT id FROM t) SELECT count(*), max(id) FROM x \
                    WHERE id IN (SELECT id FROM t WHERE abs(id) = 1)";
    assert_eq!(ask(&lake, with_all).await, told(&["1|1"], false));
    assert_eq!(ask(&lake, with_all).await, told(&["1|1"], true));
}

#[tokio::test]
async fn an_answer_is_for_who_asked_and_not_over_the_changes_of_a_transaction() {
    const IDS: &str = "SELECT id FROM t";
    let mut lake = lake();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, None, None), (2, None, None)]));
    assert!(!ask(&lake, IDS).await.1);
    let of_user = |name: &str| {
        let user: UserName = name.parse().expect("a legal name");
        QueryRequest { user: Some(user), ..QueryRequest::at(lake.at) }
    };
    for (user, is_repeated) in [("ann", false), ("ann", true), ("bob", false)] {
        assert_eq!(run(&lake, IDS, of_user(user)).await, told(&["1", "2"], is_repeated), "{user}");
    }
    let mut pending = Pending::default();
    let keys = alluvium_rows::KeyEncoder::new(&lake.schema(t)).expect("keyed");
    let mut hidden = std::collections::BTreeSet::new();
    let noted = keys.encode_rows(&ids(&[1]), |_, key| {
        hidden.insert(key.to_vec());
        Ok(())
    });
    noted.expect("keys");
    pending.hide(t, &lake.schema(t), hidden, None).expect("keyed");
    let pending = Arc::new(pending);
    for _ in 0..2 {
        let request = QueryRequest { pending: Arc::clone(&pending), ..QueryRequest::at(lake.at) };
        assert_eq!(run(&lake, IDS, request).await, told(&["2"], false));
    }
    assert_eq!(ask(&lake, IDS).await, told(&["1", "2"], true));
}

#[tokio::test]
async fn only_whole_and_small_answers_are_kept() {
    let mut lake = lake();
    let t = lake.register("t", keyed_schema());
    let many: Vec<Row> = (0..200_000).map(|id| (id, None, None)).collect();
    lake.append(t, &rows(&many));
    let large = "SELECT id FROM t";
    drop(lake.start(large).await.expect("begins"));
    for _ in 0..2 {
        let answer = lake.start(large).await.expect("begins");
        let stats = Arc::clone(&answer.stats);
        let read = answer.collect().await.expect("reads");
        let count: usize = read.iter().map(RecordBatch::num_rows).sum();
        assert_eq!((count, stats.is_repeated()), (200_000, false));
    }
    // One that is cut off for its length is no answer, and the limit holds for one that was kept, too.
    let few = "SELECT id FROM t WHERE id < 5";
    assert!(!ask(&lake, few).await.1);
    let request = QueryRequest { row_limit: Some(4), ..QueryRequest::at(lake.at) };
    let cut = lake.engine.run(few, request).await.expect("begins").collect().await;
    assert!(matches!(cut, Err(Error::TooManyRows { limit: 4 })), "{cut:?}");
}
