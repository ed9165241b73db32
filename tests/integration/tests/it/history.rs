//! Clones, branches, dropped tables and the change feed, through the library.

mod clustering;
mod erasure;
mod feed;
mod identity;
mod merge;
mod model;
mod subscribers;

use std::path::Path;
use std::time::Duration;

use alluvium_engine::{AccessRequest, Error, NewSecret, Node, SqlOptions};
use alluvium_types::{ErrorKind, Role};
use arrow::array::RecordBatch;
use arrow::util::display::{ArrayFormatter, FormatOptions};

use crate::support::{Lake, caller};

/// Runs statements that are separated by semicolons, and returns the index of the last.
async fn run(node: &Node, script: &str) -> u64 {
    let mut index = 0;
    for text in script.split(';') {
        let done = node.execute(&caller(), text).await;
        index = done.unwrap_or_else(|error| panic!("{text}: {error}")).index.0;
    }
    index
}

async fn refusal(node: &Node, text: &str) -> Error {
    match alluvium_engine::is_change(text) {
        true => node.execute(&caller(), text).await.expect_err(text),
        false => try_rows(node, text).await.expect_err(text),
    }
}

/// Returns each row with commas between its values.
fn lines(batch: &RecordBatch) -> Vec<String> {
    let options = FormatOptions::default();
    let columns =
        batch.columns().iter().map(|it| ArrayFormatter::try_new(it, &options).expect("shown"));
    let columns: Vec<_> = columns.collect();
    let line =
        |row| columns.iter().map(|it| it.value(row).to_string()).collect::<Vec<_>>().join(",");
    (0..batch.num_rows()).map(line).collect()
}

async fn try_rows(node: &Node, text: &str) -> Result<Vec<String>, Error> {
    let batches = node.sql(text, SqlOptions::default()).await?.collect().await?;
    Ok(batches.iter().flat_map(lines).collect())
}

async fn rows(node: &Node, text: &str) -> Vec<String> {
    try_rows(node, text).await.unwrap_or_else(|error| panic!("{text}: {error}"))
}

async fn table(node: &Node, name: &str) -> Vec<String> {
    let mut all = rows(node, &format!("SELECT * FROM {name}")).await;
    all.sort();
    all
}

fn data_files(directory: &Path) -> usize {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path());
    entries
        .map(|it| usize::from(it.extension().is_some_and(|it| it == "parquet")) + data_files(&it))
        .sum()
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    for _ in 0..1_200 {
        if holds().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("timed out waiting until {what}");
}

/// Creates a user, and returns a handle with its privileges after `grants`.
async fn user(node: &Node, name: &str, role: Option<Role>, grants: &str) -> Node {
    let secret = NewSecret { name: "first".to_owned(), text: SECRET.to_owned() };
    let create = AccessRequest::CreateUser { name: name.to_owned(), role, secret };
    node.change_access(&caller(), create).await.expect("a new user");
    run(node, grants).await;
    signed_in(node, name).await
}

const SECRET: &str = "a-secret-that-is-long-enough";

async fn signed_in(node: &Node, name: &str) -> Node {
    node.acting_for(node.sign_in(name, SECRET).await.expect("reads").expect("the secret is right"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_undropped_table_has_its_rows_history_privileges_and_indexes() {
    let lake = Lake::keyed().await;
    let first = lake.append(&[("a", 1), ("b", 2)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    run(&lake.node, "DELETE FROM t WHERE key = 'a'; INSERT INTO t VALUES ('c', 3)").await;
    run(&lake.node, "CREATE INDEX by_key ON t (key); ALTER TABLE t SET (retention = '7 days')")
        .await;
    drop(user(&lake.node, "ada", None, "GRANT SELECT ON t TO ada").await);
    let settings = "SELECT p.retention_seconds, i.name FROM system.policies p, system.indexes i";
    let before = rows(&lake.node, settings).await;

    run(&lake.node, "DROP TABLE t; CREATE TABLE t (other INT)").await;
    assert_eq!(
        refusal(&lake.node, "UNDROP TABLE t").await.to_string(),
        "table \"t\" already exists"
    );
    let lake = lake.restart().await;
    assert_eq!(rows(&lake.node, "SELECT name FROM system.dropped_tables").await, ["t"]);
    run(&lake.node, "DROP TABLE t PURGE; UNDROP TABLE T").await;

    assert_eq!(table(&signed_in(&lake.node, "ada").await, "t").await, ["b,2", "c,3"]);
    assert_eq!(table(&lake.node, &format!("t AS OF {first}")).await, ["a,1", "b,2"]);
    assert_eq!((before.len(), rows(&lake.node, settings).await), (1, before));
    assert_eq!(refusal(&lake.node, "UNDROP TABLE t").await.kind(), ErrorKind::NotFound);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_table_is_purged_when_its_grace_period_ends() {
    let lake = Lake::keyed().await;
    lake.append(&[("a", 1)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    lake.node.set_drop_grace(Duration::from_millis(1));
    run(&lake.node, "DROP TABLE t").await;
    until("its file is deleted", async || data_files(&lake.dir()) == 0).await;
    assert_eq!(refusal(&lake.node, "UNDROP TABLE t").await.kind(), ErrorKind::NotFound);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clone_copies_no_file_and_outlives_its_source() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    lake.append(&[("a", 1), ("b", 2), ("c", 3)]).await;
    node.seal(&caller(), "t").await.expect("seals");
    run(node, "DELETE FROM t WHERE key = 'c'; CREATE TABLE c CLONE t").await;
    run(node, "ALTER TABLE c ADD COLUMN note TEXT; UPDATE c SET value = 7 WHERE key = 'a'").await;
    node.seal(&caller(), "c").await.expect("seals");
    assert_eq!(
        rows(node, "SELECT kind, rows FROM system.files WHERE dataset = 'c'").await,
        ["shared,3", "seal,1"]
    );
    assert_eq!(rows(node, "SELECT name, source, state FROM system.clones").await, ["c,t,shadowed"]);

    run(node, "DROP TABLE t PURGE; ALTER TABLE c MATERIALIZE").await;
    assert_eq!(table(node, "c").await, ["a,7,", "b,2,"]);
    until("it is materialized", async || {
        rows(node, "SELECT state FROM system.clones").await == ["materialized"]
    })
    .await;
    node.expire(&caller(), "c", None).await.expect("expires");
    until("the source's file is deleted", async || data_files(&lake.dir()) == 2).await;
    assert_eq!(table(node, "c").await, ["a,7,", "b,2,"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn museum_m31_a_clone_or_branch_shows_nothing_that_a_view_hides() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    lake.append(&[("a", 1), ("b", 2)]).await;
    run(node, "CREATE VIEW small AS SELECT key FROM t WHERE value < 2; CREATE TABLE c CLONE t; CREATE BRANCH dev").await;
    let ada = user(node, "ada", None, "GRANT SELECT ON small TO ada").await;
    let bob = user(node, "bob", None, "GRANT ALL ON t TO bob").await;
    for text in [
        "CREATE TABLE x CLONE t",
        "CREATE TABLE x CLONE small",
        "SELECT * FROM c",
        "SELECT * FROM changes('c', 0)",
    ] {
        for user in [&ada, &bob] {
            assert!(
                matches!(
                    refusal(user, text).await.kind(),
                    ErrorKind::PermissionDenied | ErrorKind::InvalidArgument
                ),
                "{text}"
            );
        }
    }
    for user in [&ada, &bob] {
        assert_eq!(
            user.on_branch("dev").await.expect_err("no role").kind(),
            ErrorKind::PermissionDenied
        );
        assert_eq!(
            user.diff_branch("dev").await.expect_err("no role").kind(),
            ErrorKind::PermissionDenied
        );
    }
    let dev = node.on_branch("dev").await.expect("it exists");
    run(&dev, "INSERT INTO t VALUES ('y', 0), ('z', 9)").await;
    assert_eq!(
        (table(&dev, "small").await, table(&ada, "small").await),
        (vec!["a".to_owned(), "y".to_owned()], vec!["a".to_owned()])
    );
    assert!(refusal(&dev, "DROP VIEW small").await.to_string().contains("only on the main branch"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_brings_tables_and_columns_along() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    lake.append(&[("a", 1), ("b", 2)]).await;
    run(node, "CREATE TABLE log (n INT); CREATE TABLE old (n INT); INSERT INTO log VALUES (1); CREATE BRANCH dev").await;
    let dev = node.on_branch("dev").await.expect("it exists");
    run(&dev, "ALTER TABLE t ADD COLUMN tags TEXT[]; ALTER TABLE t RENAME COLUMN value TO amount")
        .await;
    run(&dev, "UPDATE t SET tags = ['x'] WHERE key = 'a'; INSERT INTO log VALUES (1), (2)").await;
    run(&dev, "DROP TABLE old; CREATE TABLE new (n INT); INSERT INTO new VALUES (5)").await;
    run(node, "UPDATE t SET value = 20 WHERE key = 'b'; INSERT INTO log VALUES (3)").await;
    assert_eq!(refusal(node, "SELECT * FROM new").await.kind(), ErrorKind::NotFound);
    let diff = node.diff_branch("dev").await.expect("compares");
    let changes: Vec<_> = diff
        .tables
        .iter()
        .map(|it| (it.table.as_str(), it.change, it.inserted, it.updated))
        .collect();
    assert_eq!(
        changes,
        [
            ("log", "changed", 2, 0),
            ("new", "created", 0, 0),
            ("old", "dropped", 0, 0),
            ("t", "altered", 0, 1)
        ]
    );

    let merged = run(node, "MERGE BRANCH dev").await;
    assert_eq!(
        rows(node, "SELECT key, amount, tags FROM t ORDER BY key").await,
        ["a,1,[x]", "b,20,"]
    );
    assert_eq!(
        (table(node, "log").await.concat(), table(node, "new").await.concat()),
        ("1123".to_owned(), "5".to_owned())
    );
    assert_eq!(table(node, &format!("log AS OF {}", merged - 1)).await, ["1", "3"]);
    assert_eq!(rows(node, "SELECT name FROM system.dropped_tables").await, ["old"]);
    assert_eq!(node.on_branch("dev").await.expect_err("merged").kind(), ErrorKind::NotFound);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conflicts_are_listed_and_change_nothing() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    lake.append(&[("a", 1), ("b", 2), ("c", 3), ("d", 4)]).await;
    run(node, "CREATE TABLE u (n INT); CREATE TABLE w (n INT); CREATE BRANCH dev").await;
    let dev = node.on_branch("dev").await.expect("it exists");
    run(&dev, "UPDATE t SET value = 5 WHERE key <> 'b'; DELETE FROM t WHERE key = 'b'; INSERT INTO t VALUES ('e', 1)").await;
    run(node, "UPDATE t SET value = 6 WHERE key < 'c'; DELETE FROM t WHERE key = 'c'; INSERT INTO t VALUES ('e', 2)").await;
    run(&dev, "ALTER TABLE u ADD COLUMN a INT; CREATE TABLE v (n INT); DROP TABLE w").await;
    run(node, "ALTER TABLE u ADD COLUMN b INT; CREATE TABLE v (n INT); INSERT INTO w VALUES (1)")
        .await;
    let diff = node.diff_branch("dev").await.expect("compares");
    let conflicts =
        diff.conflicts.iter().map(|it| format!("{} {}: {}", it.table, it.key.concat(), it.reason));
    let expected = [
        "t a: updated on both",
        "t b: deleted on the branch, updated on main",
        "t c: updated on the branch, deleted on main",
        "t e: inserted on both",
        "u : columns changed on both",
        "v : created on both",
        "w : dropped on the branch, changed on main",
    ];
    assert_eq!(conflicts.collect::<Vec<_>>(), expected);
    let refused = refusal(node, "MERGE BRANCH dev").await;
    assert!(
        refused.kind() == ErrorKind::Conflict && refused.to_string().contains("table t, key (a)"),
        "{refused}"
    );
    assert_eq!(table(node, "t").await, ["a,6", "b,6", "d,4", "e,2"]);
    assert_eq!(table(&dev, "t").await, ["a,5", "c,5", "d,5", "e,1"]);
    assert!(
        dev.expire(&caller(), "t", None)
            .await
            .expect_err("the base")
            .to_string()
            .contains("for a merge")
    );
}
