//! Table scans over files, unsealed rows and tombstones.

use datafusion::arrow::array::RecordBatch;

use alluvium_query::{Error, QueryRequest};
use alluvium_types::SchemaChange;

use crate::lake::{Lake, Row, field, ids, keyed_schema, rows, small};

#[tokio::test]
async fn files_and_deltas_are_one_table_without_deleted_rows() {
    let (lake, _) = small().await;
    assert_eq!(lake.sql("SELECT * FROM t").await, ["1|10|a", "3||", "4|40|d"]);
    assert_eq!(lake.sql("SELECT count(*) FROM t").await, ["3"]);
    assert_eq!(lake.sql("SELECT v FROM t WHERE n > 15").await, ["d"]);
    assert_eq!(lake.sql("SELECT max(n), sum(id) FROM t").await, ["40|8"]);
}

#[tokio::test]
async fn as_of_shows_each_index_as_it_was() {
    let (lake, _) = small().await;
    // 1 register, 2 append, 3 seal, 4 attest, 5 append, 6 tombstone.
    for (at, count) in [(1, 0), (2, 3), (3, 3), (4, 3), (5, 4), (6, 3)] {
        for form in ["AS OF", "VERSION AS OF", "FOR SYSTEM_VERSION AS OF"] {
            let sql = format!("SELECT count(*) FROM t {form} {at}");
            assert_eq!(lake.sql(&sql).await, [count.to_string()], "{sql}");
        }
    }
    let joined = "SELECT old.id FROM t AS OF 5 AS old LEFT JOIN t AS OF 6 new ON old.id = new.id \
                  WHERE new.id IS NULL";
    assert_eq!(lake.sql(joined).await, ["2"]);
    assert_eq!(lake.sql("SELECT t.id FROM t AS OF 2 WHERE t.id = 2").await, ["2"]);
    assert!(matches!(lake.error("SELECT * FROM t AS OF 7").await, Error::AsOfAhead { .. }));
    let error = lake.error("SELECT * FROM t AS OF 'yesterday'").await;
    assert!(matches!(error, Error::AsOfNotAnIndex { .. }), "{error:?}");
}

#[tokio::test]
async fn a_dataset_without_rows_is_an_empty_table() {
    let mut lake = Lake::new();
    lake.register("empty", keyed_schema());
    assert_eq!(lake.sql("SELECT * FROM empty").await, [""; 0]);
    assert_eq!(lake.sql("SELECT count(*), max(id) FROM empty").await, ["0|"]);
}

#[tokio::test]
async fn older_files_are_read_by_field_id() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, Some(10), Some("a"))]));
    lake.seal(t).await.expect("a file");
    let rename = SchemaChange::Rename { column: "v".to_owned(), to: "w".to_owned() };
    lake.evolve(t, rename);
    let widen = SchemaChange::Widen { column: "n".to_owned(), to: alluvium_types::DataType::Int64 };
    lake.evolve(t, widen);
    lake.evolve(t, SchemaChange::Add(field("v", alluvium_types::DataType::Utf8, true)));
    assert_eq!(lake.sql("SELECT id, n, w, v FROM t").await, ["1|10|a|"]);
    assert_eq!(lake.sql("SELECT id FROM t WHERE w = 'a' AND v IS NULL AND n = 10").await, ["1"]);
    assert_eq!(lake.sql("SELECT id FROM t WHERE v = 'a'").await, [""; 0]);
    assert_eq!(lake.sql("SELECT v FROM t AS OF 2").await, ["a"]);
}

#[tokio::test]
async fn a_purged_log_changes_no_answer() {
    let (mut lake, t) = small().await;
    lake.seal(t).await.expect("a file");
    lake.compact(t).await.expect("a file");
    let before: Vec<_> = history(&lake).await;
    lake.log.purge_below(lake.at);
    assert_eq!(history(&lake).await, before);
}

#[tokio::test]
async fn a_sealed_file_is_read_once_for_all_deltas_that_it_covers() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    for id in 0..10 {
        lake.append(t, &rows(&[(id, Some(1), None), (id + 100, None, None)]));
    }
    let before = lake.at;
    lake.seal(t).await.expect("a file");
    lake.log.purge_below(lake.at);
    let sql = format!("SELECT id FROM t AS OF {before}");
    assert_eq!(lake.sql(&sql).await.len(), 20);
    let plan = lake.sql(&format!("EXPLAIN ANALYZE {sql}")).await.join("\n");
    let read = plan.split("sealed_files_read=").nth(1).expect("it is counted");
    assert_eq!(read.split([',', ']']).next(), Some("1"), "{plan}");
    let earlier = format!("SELECT count(*), max(id) FROM t AS OF {}", before.0 - 1);
    assert_eq!(lake.sql(&earlier).await, ["18|108"]);
}

async fn history(lake: &Lake) -> Vec<Vec<String>> {
    let mut all = Vec::new();
    for at in 1..=lake.at.0 {
        all.push(lake.sql(&format!("SELECT * FROM t AS OF {at}")).await);
    }
    all
}

#[tokio::test]
async fn the_hidden_column_is_neither_shown_nor_named() {
    let (lake, _) = small().await;
    let stream = lake.start("SELECT * FROM t").await.expect("runs");
    let names: Vec<_> = stream.schema.fields().iter().map(|f| f.name().clone()).collect();
    assert_eq!(names, ["id", "n", "v"]);
    let error = lake.error("SELECT _alluvium_index FROM t").await;
    assert!(matches!(error, Error::ColumnNotFound { .. }), "{error:?}");
}

#[tokio::test]
async fn text_keys_are_grouped_as_views_over_files_of_two_schemas_and_the_log() {
    let (mut lake, t) = small().await;
    let check = async |lake: &Lake| {
        for (sql, expected) in [
            ("SELECT v, count(*) FROM t GROUP BY v ORDER BY v", &["a|1", "d|1", "|1"][..]),
            ("SELECT DISTINCT x.v, n FROM t AS x WHERE n > 0 ORDER BY 1 LIMIT 1", &["a|10"]),
            ("SELECT v, arrow_typeof(v) FROM t WHERE id = 4 GROUP BY v", &["d|Utf8"]),
            ("SELECT v, max(v) FROM t WHERE v > 'a' GROUP BY v", &["d|d"]),
            ("SELECT v, sum(n + 1), min(n + 1) FROM t GROUP BY v HAVING v = 'a'", &["a|11|11"]),
            ("SELECT v FROM t WHERE n > 99 GROUP BY v", &[]),
        ] {
            let mut found = lake.sql(sql).await;
            found.sort();
            assert_eq!(found, expected, "{sql}");
        }
    };
    check(&lake).await;
    lake.evolve(t, SchemaChange::Add(field("w", alluvium_types::DataType::Utf8, true)));
    lake.make_planned().await;
    check(&lake).await;
    let plan = lake.sql("EXPLAIN ANALYZE SELECT v, count(*) FROM t GROUP BY v").await.join("\n");
    assert!(plan.contains("CAST(v@0 AS Utf8)"), "{plan}");
}

#[tokio::test]
async fn text_is_filtered_as_views_over_files_of_two_schemas_and_the_log() {
    let (mut lake, t) = small().await;
    let check = async |lake: &Lake| {
        for (condition, expected) in [
            ("v = 'a'", &["a|Utf8"][..]),
            ("'a' <> v", &["d|Utf8"]),
            ("v IN ('a', 'b', 'd', 'x', 'y')", &["a|Utf8", "d|Utf8"]),
            ("v NOT IN ('a', 'b', 'x', 'y')", &["d|Utf8"]),
            ("v = 'd' OR upper(v) = 'A'", &["a|Utf8", "d|Utf8"]),
            ("v = 'd' OR v IS NULL", &["d|Utf8", "|Utf8"]),
            ("v = 'longer than an inline view'", &[]),
        ] {
            let sql = format!("SELECT v, arrow_typeof(v) FROM t WHERE {condition}");
            let mut found = lake.sql(&sql).await;
            found.sort();
            assert_eq!(found, expected, "{sql}");
        }
    };
    check(&lake).await;
    let plan = lake.sql("EXPLAIN ANALYZE SELECT v FROM t WHERE v = 'a'").await.join("\n");
    assert!(plan.contains("CAST(v@0 AS Utf8)"), "{plan}");
    assert!(plan.contains("pruning_predicate=v_null_count"), "{plan}");
    lake.evolve(t, SchemaChange::Add(field("w", alluvium_types::DataType::Utf8, true)));
    lake.make_planned().await;
    check(&lake).await;
}

#[tokio::test]
async fn explain_analyze_shows_files_and_hidden_rows() {
    let (mut lake, t) = small().await;
    lake.seal(t).await.expect("a file");
    lake.upsert(t, &rows(&[(4, Some(41), None)]));
    let plan = lake.sql("EXPLAIN ANALYZE SELECT * FROM t WHERE id <= 3").await.join("\n");
    // Both the file's rows and those of the log say at which index they are read.
    assert_eq!(plan.matches(&format!("index={}", lake.at)).count(), 2, "{plan}");
    for expected in ["files_pruned=1", "rows_hidden=1", "tombstones=positions", "DeltaScanExec"] {
        assert!(plan.contains(expected), "{expected} is missing: {plan}");
    }
}

#[tokio::test]
async fn explain_analyze_shows_what_was_left_out_when_that_is_everything() {
    let (mut lake, t) = small().await;
    lake.seal(t).await.expect("a file");
    let plan = lake.sql("EXPLAIN ANALYZE SELECT * FROM t WHERE id > 1000").await.join("\n");
    for expected in [format!("index={}", lake.at), "files_pruned=2".to_owned()] {
        assert!(plan.contains(&expected), "{expected} is missing: {plan}");
    }
}

#[tokio::test]
async fn a_limit_never_brings_hidden_rows_back() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    let many: Vec<Row> = (0..100).map(|id| (id, Some(1), None)).collect();
    lake.append(t, &rows(&many));
    lake.seal(t).await.expect("a file");
    let hidden: Vec<i64> = (0..90).collect();
    lake.tombstone(t, &ids(&hidden));
    let found = lake.sql("SELECT id FROM t WHERE n >= 1 LIMIT 5").await;
    assert_eq!(found.len(), 5);
    assert!(found.iter().all(|id| 90 <= id.parse::<i64>().expect("a number")), "{found:?}");
    assert_eq!(lake.sql("SELECT id FROM t ORDER BY id LIMIT 2").await, ["90", "91"]);
}

#[tokio::test]
async fn system_tables_show_the_metadata_and_the_log() {
    let (lake, _) = small().await;
    let log = "SELECT index, kind, dataset, rows FROM system.log WHERE index BETWEEN 2 AND 3";
    assert_eq!(lake.sql(log).await, ["2|append|t|3", "3|seal|t|"]);
    assert_eq!(lake.sql("SELECT count(*) FROM system.log").await, ["6"]);
    assert_eq!(lake.sql("SELECT index FROM system.log WHERE 5 < index LIMIT 1").await, ["6"]);
    assert_eq!(lake.sql("SELECT name, key_columns FROM system.datasets").await, ["t|id"]);
    let files = "SELECT dataset, file, state, rows FROM system.files";
    assert_eq!(lake.sql(files).await, ["t|3|live|3"]);
    assert_eq!(lake.sql("SELECT \"index\", keys FROM system.tombstones").await, ["6|1"]);
    assert_eq!(
        lake.sql(
            "SELECT table_name FROM information_schema.tables \
                         WHERE table_schema = 'public'"
        )
        .await,
        ["t"]
    );
}

#[tokio::test]
async fn a_row_limit_refuses_a_longer_answer_and_no_other() {
    let (lake, _) = small().await;
    for (row_limit, expected) in [(0, None), (2, None), (3, Some(3)), (4, Some(3))] {
        let request = QueryRequest { row_limit: Some(row_limit), ..QueryRequest::at(lake.at) };
        let stream = lake.engine.run("SELECT * FROM t", request).await.expect("runs");
        match stream.collect().await {
            Ok(batches) => {
                let rows: usize = batches.iter().map(RecordBatch::num_rows).sum();
                assert_eq!(Some(rows), expected, "{row_limit}");
            }
            Err(Error::TooManyRows { limit }) => {
                assert_eq!((limit, expected), (row_limit, None));
            }
            Err(other) => panic!("unexpected {other:?}"),
        }
    }
}
