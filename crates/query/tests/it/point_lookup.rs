//! Point lookups: what they skip, and that they miss no row.

use crate::lake::{Lake, ids, keyed_schema, rows};

async fn explained(lake: &Lake, sql: &str) -> String {
    lake.sql(&format!("EXPLAIN ANALYZE {sql}")).await.join("\n")
}

#[tokio::test]
async fn a_question_for_a_key_passes_over_deltas_that_are_known_not_to_have_it() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    for id in 1..=5 {
        lake.append(t, &rows(&[(id, Some(10), None)]));
    }
    // The ordered index would serve a single range.
    let by_key = "SELECT id, n FROM t WHERE id > 2 AND id < 4 OR id < 0";
    let first = explained(&lake, by_key).await;
    assert!(first.contains("deltas=5, rows=5"), "nothing is known of them yet: {first}");
    let second = explained(&lake, by_key).await;
    assert!(second.contains("deltas=1, rows=1"), "{second}");
    let none = explained(&lake, "SELECT * FROM t WHERE id > 8").await;
    assert!(none.contains("deltas=0, rows=0"), "{none}");
    // What is not a key says nothing.
    assert!(explained(&lake, "SELECT * FROM t WHERE n = 9").await.contains("deltas=5, rows=5"));
    assert_eq!(lake.sql(by_key).await, ["3|10"]);
}

#[tokio::test]
async fn decoded_log_rows_that_no_query_reads_for_a_minute_leave_the_cache() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, Some(10), None)]));
    for (passes, entries_read) in [(0, 1), (30, 0), (31, 1)] {
        (0..passes).for_each(|_| lake.engine.release().expect("releases"));
        let plan = explained(&lake, "SELECT * FROM t").await;
        assert!(plan.contains(&format!("log_entries_read={entries_read}")), "{passes}: {plan}");
    }
}

#[tokio::test]
async fn what_is_known_of_deltas_hides_no_change_behind_them() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, Some(10), None), (3, Some(30), None)]));
    let by_key = "SELECT n FROM t WHERE id = 3";
    let before = lake.at;
    assert_eq!(lake.sql(by_key).await, ["30"]);
    lake.tombstone(t, &ids(&[3]));
    assert_eq!(lake.sql(by_key).await, [""; 0]);
    lake.upsert(t, &rows(&[(3, Some(31), None)]));
    assert_eq!(lake.sql(by_key).await, ["31"]);
    assert_eq!(lake.sql("SELECT n FROM t WHERE id = 2").await, [""; 0]);
    lake.append(t, &rows(&[(2, Some(20), None)]));
    assert_eq!(lake.sql("SELECT n FROM t WHERE id = 2").await, ["20"]);
    let then = format!("SELECT n FROM t AS OF {before} WHERE id = 3");
    assert_eq!(lake.sql(&then).await, ["30"]);
    lake.seal(t).await.expect("a file");
    assert_eq!(lake.sql(by_key).await, ["31"]);
}

#[tokio::test]
async fn a_question_for_one_key_is_not_cut_into_parts() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, Some(10), None), (3, None, None)]));
    for one in ["id = 3", "3 = t.id AND n IS NULL", "id = CAST('3' AS BIGINT)"] {
        let sql = format!("SELECT * FROM t WHERE {one}");
        let plan = explained(&lake, &sql).await;
        assert!(!plan.contains("RepartitionExec"), "{one}: {plan}");
        assert_eq!(lake.sql(&sql).await, ["3||"]);
    }
    for more in ["id < 3", "id = 1 OR n = 10"] {
        let plan = explained(&lake, &format!("SELECT * FROM t WHERE {more}")).await;
        assert!(plan.contains("RepartitionExec"), "{more}: {plan}");
    }
}
