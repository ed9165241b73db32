//! Compares statements by key with their planned and scanning forms, and runs them concurrently.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alluvium_engine::{Caller, Error, Isolation, Node, SqlOptions};
use alluvium_stdx::Prng;
use alluvium_types::{LogIndex, Rejection};
use arrow::util::pretty::pretty_format_batches;
use futures::future::join_all;

use super::{open, run};

/// Returns the columns and the sorted lines of a result.
async fn result(node: &Node, sql: &str, options: SqlOptions) -> (String, Vec<String>) {
    let rows = node.sql(sql, options).await.expect(sql);
    let schema = format!("{:?}", rows.schema().fields());
    let mut rows = rows.collect().await.expect(sql);
    rows.retain(|batch| 0 < batch.num_rows());
    let text = pretty_format_batches(&rows).expect("prints").to_string();
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    lines.sort();
    (schema, lines)
}

async fn shown(node: &Node, sql: &str) -> String {
    result(node, sql, SqlOptions::default()).await.1.concat()
}

async fn check_like_a_scan(node: &Node, sql: &str, as_of: Option<LogIndex>) {
    let off = BTreeMap::from([("enable_indexscan".to_owned(), "off".to_owned())]);
    let options = SqlOptions { as_of, ..SqlOptions::default() };
    let scanning = SqlOptions { settings: Some(Arc::new(off)), ..options.clone() };
    assert_eq!(
        result(node, sql, options).await,
        result(node, sql, scanning).await,
        "{sql} at {as_of:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lookup_equals_a_scan_through_writes_seals_compactions_and_schema_changes() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (open(&root).await, Caller::named("test"));
    let mut indexes = vec![run(&node, "CREATE TABLE t (k int PRIMARY KEY, v int)").await.index];
    let mut prng = Prng::from_seed(7);
    for step in 0..160 {
        let (key, other) = (prng.below(6), prng.below(6));
        let sql = match (step, prng.below(10)) {
            (50, _) => "ALTER TABLE t ADD COLUMN w text".to_owned(),
            (100, _) => "ALTER TABLE t ALTER COLUMN v TYPE bigint".to_owned(),
            (_, 0..=3) => format!("INSERT INTO t (k, v) VALUES ({key}, {step}), ({other}, 0)"),
            (_, 4 | 5) => format!("UPDATE t SET v = v + 1 WHERE k = {key}"),
            (_, 6 | 7) => format!("DELETE FROM t WHERE k IN ({key}, {other})"),
            (_, choice) => {
                node.seal(&caller, "t").await.expect("seals");
                if choice == 9 {
                    node.compact(&caller, "t").await.expect("compacts");
                }
                continue;
            }
        };
        match node.execute(&caller, &sql).await {
            Ok(done) => indexes.push(done.index),
            Err(error) => assert!(sql.starts_with("UPDATE"), "{sql}: {error}"),
        }
        // Not after every write, so that seals and compactions also happen between lookups.
        if prng.one_in(2) {
            check_like_a_scan(&node, &format!("SELECT * FROM t WHERE k = {key}"), None).await;
            let recent = indexes.len().saturating_sub(6);
            let past = prng.pick(&indexes[recent..]).copied();
            let sql = format!("SELECT v FROM t WHERE k IN ({key}, {other}, 9)");
            check_like_a_scan(&node, &sql, past).await;
        }
    }
    assert!(shown(&node, "EXPLAIN SELECT v FROM t WHERE k = 1").await.contains("KeyLookupExec"));
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_and_values_of_every_type_are_found_in_sorted_and_unsorted_pages() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (open(&root).await, Caller::named("test"));
    let keys = [
        ("bigint", "n - 5000"),
        ("smallint", "(n * 7919) % 9001"),
        ("text", "repeat('x', 70) || n"),
        ("bytea", "CAST(CAST(n AS text) AS bytea)"),
        ("numeric(20, 2)", "n - 5000"),
        ("date", "DATE '1960-01-01' + CAST(n AS int)"),
        ("timestamptz", "to_timestamp(n)"),
    ];
    for (number, (data_type, key)) in keys.into_iter().enumerate() {
        let columns = "n int, r real, s text, at timestamp, l int[], e vector(2)";
        run(
            &node,
            &format!("CREATE TABLE t{number} (k {data_type}, {columns}, PRIMARY KEY (k, n))"),
        )
        .await;
        let values = "n, n, nullif(n, 1), to_timestamp(n), ARRAY[n], '[1,2]'";
        let rows = format!("SELECT {key}, {values} FROM generate_series(1, 9000) AS s(n)");
        run(&node, &format!("INSERT INTO t{number} {rows}")).await;
        node.seal(&caller, &format!("t{number}")).await.expect("seals");
        for n in ["1", "4097", "9000"] {
            let key = key.replace("(n", &format!("({n}")).replace("n - ", &format!("{n} - "));
            let key = key.replace("|| n", &format!("|| {n}"));
            let sql =
                format!("SELECT * FROM t{number} WHERE k = CAST({key} AS {data_type}) AND n = {n}");
            check_like_a_scan(&node, &sql, None).await;
            assert!(shown(&node, &sql).await.contains(&format!("[{n}]")), "{sql}");
            assert!(
                shown(&node, &format!("EXPLAIN {sql}")).await.contains("KeyLookupExec"),
                "{sql}"
            );
        }
    }
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_without_a_plan_does_what_the_planned_one_does() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (open(&root).await, Caller::named("test"));
    for table in ["a", "b"] {
        let columns =
            r#"k text PRIMARY KEY, s smallint, n bigint NOT NULL, "user" text, d numeric(4, 1)"#;
        run(&node, &format!("CREATE TABLE {table} ({columns})")).await;
        run(&node, &format!("INSERT INTO {table} VALUES ('it''s', 32766, 1, 'u', 1.5)")).await;
    }
    let assignments = "s = s + 1;s = s + 1;s = s - 40000;n = n - -2, s = NULL;s = s + 1;n = NULL;\
        n = n + 9223372036854775807;n = s + 1;d = 2.25;d = 1000;d = d + 1;s = '7';s = 'x';s = 1.5;\
        \"user\" = 'it''s';\"user\" = 7;k = 'other';n = 1, n = 2;nothing = 1;s = DEFAULT";
    for assignment in assignments.split(';') {
        let mut outcomes = Vec::new();
        for (table, condition) in [("a", "k = 'it''s'"), ("b", "(k = 'it''s')")] {
            let sql = format!("UPDATE {table} SET {assignment} WHERE {condition}");
            let done = node.execute(&caller, &sql).await.map(|it| it.count).map_err(|it| it.kind());
            outcomes.push((done, shown(&node, &format!("SELECT * FROM {table}")).await));
        }
        assert_eq!(outcomes[0], outcomes[1], "{assignment}");
    }
    for columns in ["*", "n, a.k", r#""user""#, "n, n", "N", "true", "current_date"] {
        for key in ["'it''s'", "'none'", "NULL"] {
            check_like_a_scan(&node, &format!("SELECT {columns} FROM a WHERE k = {key}"), None)
                .await;
        }
    }
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_statements_on_other_keys_or_the_same_one_all_commit() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = &open(&root).await;
    run(node, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    run(node, "INSERT INTO t SELECT n, 0 FROM generate_series(0, 24) AS s(n)").await;
    let client = |key| async move {
        let inserted = run(node, &format!("INSERT INTO t VALUES ({}, 1)", 100 + key)).await;
        run(node, "UPDATE t SET v = v + 1 WHERE k = 0").await;
        run(node, &format!("UPDATE t SET v = greatest(v, 1) WHERE k = {key} AND v = 0")).await;
        run(node, &format!("DELETE FROM t WHERE k = {}", 100 + key)).await;
        assert_eq!(inserted.count, 1);
        inserted.index
    };
    let mut entries = join_all((1..=24).map(client)).await;
    entries.sort();
    entries.dedup();
    assert!(entries.len() < 12, "the inserts share entries: {entries:?}");
    let totals = shown(node, "SELECT count(*) || ' rows, ' || sum(v) FROM t").await;
    assert!(totals.contains("25 rows, 48"), "{totals}");
    node.clone().shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_updates_share_entries_and_lose_no_other_write() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = &open(&root).await;
    run(node, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    run(node, "INSERT INTO t SELECT n, 0 FROM generate_series(1, 24) AS s(n)").await;
    let updates = |condition: String| async move {
        let mut indexes = Vec::new();
        for _ in 0..10 {
            let done = run(node, &format!("UPDATE t SET v = v + 1 WHERE {condition}")).await;
            assert_eq!(done.count, 1);
            indexes.push(done.index);
        }
        indexes
    };
    let by_key = (1..=24).map(|key| format!("k = {key}"));
    let entries = BTreeSet::from_iter(join_all(by_key.clone().map(updates)).await.concat());
    assert!(entries.len() < 240, "the updates share entries");
    let others = (1..=6).map(|key| format!("k BETWEEN {key} AND {key}"));
    join_all(by_key.chain(others).map(updates)).await;
    let total = shown(node, "SELECT sum(v) || ' updates' FROM t").await;
    assert!(total.contains("540 updates"), "{total}");
    node.clone().shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_of_any_form_on_one_key_queue_and_all_commit() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = &open(&root).await;
    run(node, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    run(node, "INSERT INTO t VALUES (1, 0)").await;
    let forms = [
        "UPDATE t SET v = v + 1 WHERE k = 1",
        "UPDATE t SET v = abs(v) + 1 WHERE k = 2 - 1 RETURNING v",
        "INSERT INTO t VALUES (1, 1) ON CONFLICT (k) DO UPDATE SET v = t.v + 1",
        "UPDATE t SET v = v + 1 WHERE abs(k) = 1",
    ];
    let client = |nth: usize| async move {
        for _ in 0..4 {
            assert_eq!(run(node, forms[nth % forms.len()]).await.count, 1);
        }
    };
    join_all((0..48).map(client)).await;
    assert!(shown(node, "SELECT v || ' updates' FROM t").await.contains("192 updates"));
    node.clone().shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_combined_entry_that_fails_gives_each_caller_its_own_result() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (&open(&root).await, &Caller::named("test"));
    run(node, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    let upsert = |client| async move {
        let rows = if client == 5 { "(2, 0), (2, 0)" } else { "(1, 0)" };
        let sql =
            format!("INSERT INTO t VALUES {rows} ON CONFLICT (k) DO UPDATE SET v = excluded.v");
        node.execute(caller, &sql).await.is_ok()
    };
    let succeeded = join_all((0..8).map(upsert)).await;
    assert_eq!(succeeded, [true, true, true, true, true, false, true, true]);
    assert!(shown(node, "SELECT count(*) || ' row' FROM t").await.contains("1 row"));
    node.clone().shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_conflict_only_over_the_keys_that_their_isolation_level_protects() {
    use Isolation::{Serializable, Snapshot};
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (open(&root).await, Caller::named("test"));
    // The level, what the transaction reads before it updates key 1, a concurrent write, and
    // whether the transaction commits.
    let cases = [
        (Snapshot, "true", "UPDATE t SET v = 9 WHERE k = 2", true),
        (Snapshot, "true", "INSERT INTO t VALUES (3, 0)", true),
        (Snapshot, "k = 1", "UPDATE t SET v = 9 WHERE v = 1", false),
        (Snapshot, "k = 1", "INSERT INTO t VALUES (1, 0)", false),
        (Snapshot, "k = 1", "DELETE FROM t WHERE k = 1", false),
        (Snapshot, "k = 1", "ALTER TABLE t ADD COLUMN w int", false),
        (Serializable, "k = 1", "DELETE FROM t WHERE k = 2", true),
        (Serializable, "k = 2", "UPDATE t SET v = 9 WHERE k = 2", false),
        (Serializable, "k IN (1, 3)", "INSERT INTO t VALUES (3, 0)", false),
        (Serializable, "k IN (1, 3)", "INSERT INTO t VALUES (4, 0)", true),
        (Serializable, "v = 0", "INSERT INTO t VALUES (4, 0)", false),
        (
            Serializable,
            "k = 1 AND v < (SELECT count(*) FROM t)",
            "INSERT INTO t VALUES (4, 0)",
            false,
        ),
    ];
    for (isolation, read, write, commits) in cases {
        run(&node, "DROP TABLE IF EXISTS t").await;
        run(&node, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
        run(&node, "INSERT INTO t VALUES (1, 1), (2, 2)").await;
        let mut transaction = node.begin(caller.clone(), isolation).await.expect("begins");
        let query = format!("SELECT v FROM t WHERE {read}");
        drop(transaction.sql(&query, SqlOptions::default()).await.expect("reads"));
        transaction.execute("UPDATE t SET v = v + 1 WHERE k = 1").await.expect("updates");
        run(&node, write).await;
        let outcome = transaction.commit().await;
        let conflicts = matches!(outcome, Err(Error::Rejected(Rejection::ExpectedIndex { .. })));
        assert_eq!(
            (outcome.is_ok(), conflicts),
            (commits, !commits),
            "{isolation:?}, {read}, {write}"
        );
    }
    node.shutdown().await.expect("stops");
}
