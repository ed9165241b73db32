//! Clustered tables and TTLs, beside the features that depend on files.

use std::sync::Arc;

use alluvium_engine::{Node, RegisterOptions};
use arrow::datatypes::{DataType, Field, Schema};

use super::erasure::erased;
use super::{refusal, rows, run, table, until, user};
use crate::support::{Lake, caller};

const STATE: &str =
    "SELECT files, unsorted_files, overlapping_files FROM system.clustering WHERE dataset = 't'";
const FILES: &str = "SELECT count(*) FROM system.files WHERE dataset = 't'";

/// Returns a lake with a table `t` whose slices have so many rows.
async fn with_slices_of(rows: u64) -> Lake {
    let (lake, mut options) = (Lake::new().await, RegisterOptions::keyed(&["key"]));
    options.options.seal_rows = 4 * rows;
    let fields =
        vec![Field::new("key", DataType::Utf8, false), Field::new("value", DataType::Int64, true)];
    lake.node
        .register(&caller(), "t", Arc::new(Schema::new(fields)), options)
        .await
        .expect("registers");
    lake
}

/// Adds a file with the values of a series, in random order.
async fn load(node: &Node, series: &str) -> u64 {
    let rows =
        format!("SELECT 'k' || i, i FROM generate_series({series}) s (i) ORDER BY md5(i::text)");
    run(node, &format!("INSERT INTO t (key, value) {rows}")).await;
    node.seal(&caller(), "t").await.expect("seals").index.0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_compaction_sorts_into_files_that_filters_skip_and_history_keeps() {
    let lake = with_slices_of(25).await;
    let node: &Node = &lake.node;
    run(node, "ALTER TABLE t SET (auto_compact = false)").await;
    let early = load(node, "0, 99, 2").await;
    run(node, "ALTER TABLE t ADD COLUMN tags TEXT[], ADD COLUMN v vector(2)").await;
    load(node, "1, 99, 2").await;
    let before = run(
        node,
        "UPDATE t SET tags = '{a}', v = '[1,2]' WHERE key = 'k7'; ALTER TABLE t CLUSTER BY (value)",
    )
    .await;
    let (all, report) =
        (table(node, "t").await, node.compact(&caller(), "t").await.expect("compacts"));
    assert_eq!(
        (report.files_in, report.files_out, report.rows_hidden, report.rows_out),
        (3, 4, 1, 100)
    );
    assert_eq!(rows(node, STATE).await, ["4,0,0"]);
    assert_eq!(node.compact(&caller(), "t").await.expect("compacts").files_in, 0);
    let plan = rows(node, "EXPLAIN ANALYZE SELECT key FROM t WHERE value BETWEEN 30 AND 40")
        .await
        .concat();
    assert!(plan.contains("files_pruned=3"), "{plan}");
    assert_eq!(table(node, "t").await, all);
    assert_eq!(table(node, &format!("t AS OF {early}")).await.len(), 50);
    assert_eq!(table(node, &format!("changes('t', {before})")).await, [""; 0]);

    run(node, "CREATE TABLE copy CLONE t; INSERT INTO t (key, value) VALUES ('late', 30)").await;
    assert_eq!(node.compact(&caller(), "copy").await.expect("compacts").files_in, 0);
    assert_eq!(node.compact(&caller(), "t").await.expect("compacts").files_in, 2);
    erased(node, "t", "k60").await;
    let lake = lake.restart().await;
    assert_eq!(rows(&lake.node, STATE).await, ["5,0,0"]);
    assert_eq!(table(&lake.node, "copy").await.len(), 99);
    assert_eq!(table(&lake.node, &format!("changes('t', {before})")).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delete_of_a_range_drops_files_and_writes_none() {
    let lake = with_slices_of(10_000).await;
    let node: &Node = &lake.node;
    run(node, "ALTER TABLE t CLUSTER BY (value)").await;
    load(node, "1, 40000").await;
    node.compact(&caller(), "t").await.expect("compacts");
    let files = rows(node, FILES).await;
    run(node, "DELETE FROM t WHERE value <= 30000").await;
    assert_eq!(rows(node, STATE).await, ["1,0,0"]);
    assert_eq!(rows(node, FILES).await, files);
    assert_eq!(rows(node, "SELECT min(value), count(*) FROM t").await, ["30001,10000"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ttl_deletes_old_rows_on_the_main_branch_only() {
    let lake = Lake::new().await;
    let node: &Node = &lake.node;
    run(node, "ALTER SYSTEM PAUSE JOB ttl; CREATE SCHEMA s").await;
    let tables = [("a", "TIMESTAMPTZ"), ("s.b", "TIMESTAMP"), ("\"C\"", "DATE")];
    for (name, data_type) in tables {
        let script = format!(
            "CREATE TABLE {name} (id INT, at {data_type}) TTL INTERVAL '2 days' ON at;
             INSERT INTO {name} VALUES (1, now() - INTERVAL '4 days'), (2, now() - INTERVAL '47 hours'), (3, NULL)"
        );
        run(node, &script).await;
    }
    let before = run(
        node,
        "ALTER TABLE a RENAME at TO \"Seen\"; CREATE TABLE kept CLONE a; CREATE BRANCH dev",
    )
    .await;
    let writer = user(node, "ann", None, "GRANT ALL ON kept TO ann").await;
    assert!(
        refusal(&writer, "ALTER TABLE kept SET TTL '1 day' ON seen")
            .await
            .to_string()
            .contains("permission denied")
    );
    run(node, "ALTER SYSTEM RESUME JOB ttl").await;
    for (name, _) in tables {
        until(name, async || {
            rows(node, &format!("SELECT id FROM {name} ORDER BY id")).await == ["2", "3"]
        })
        .await;
    }
    assert_eq!(rows(node, &format!("SELECT id FROM changes('a', {before})")).await, ["1"]);
    assert_eq!(table(node, "kept").await.len(), 3);
    assert_eq!(table(&node.on_branch("dev").await.expect("exists"), "a").await.len(), 3);
    run(node, "MERGE BRANCH dev").await;
    assert_eq!(rows(node, "SELECT count(ttl_column) FROM system.clustering").await, ["3"]);
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_leader_sorts_new_files_and_merges_those_that_overlap() {
        let lake = with_slices_of(25).await;
        let node: &Node = &lake.node;
        run(node, "ALTER TABLE t CLUSTER BY (value)").await;
        for (first, state) in ["1,0,0", "2,0,2", "3,0,3", "4,0,0"].into_iter().enumerate() {
            load(node, &format!("{first}, 99, 4")).await;
            until(state, async || rows(node, STATE).await == [state]).await;
        }
        assert_eq!(rows(node, FILES).await, ["12"]);
        assert_eq!(rows(node, "SELECT count(*), sum(value) FROM t").await, ["100,4950"]);
    }
}
