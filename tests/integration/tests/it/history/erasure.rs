//! What an erasure does to reads. `crates/cli/tests/it/erasure.rs` searches the disks.

use alluvium_engine::erasure::Erasure;
use alluvium_engine::{ChangeFeed, FeedCursor, Node, SqlOptions, TombstoneKeys};
use alluvium_types::{ErrorKind, LogIndex, Role};

use super::feed::drain;
use super::{refusal, rows, run, table, until, user};
use crate::support::{Lake, caller};

fn key(text: &str) -> TombstoneKeys {
    TombstoneKeys::Texts(vec![vec![text.to_owned()]])
}

async fn in_state(node: &Node, id: LogIndex, state: &str) -> Erasure {
    until(state, async || node.erasure(id).await.expect("exists").state == state).await;
    node.erasure(id).await.expect("exists")
}

/// Erases a key, and returns the receipt after a check.
pub(super) async fn erased(node: &Node, table: &str, text: &str) -> Erasure {
    let id = node.erase(&caller(), table, key(text)).await.expect("begins").id;
    in_state(node, id, "complete").await;
    node.verify_erasure(&caller(), id).await.expect("begins");
    let receipt = in_state(node, id, "complete").await;
    assert_eq!((&receipt.checked_by, &receipt.problems), (&vec![1], &vec![]));
    receipt
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_rows_keep_their_history_and_later_rows_stay() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    let first = lake.append(&[("a", 1), ("b", 2), ("c", 3)]).await;
    run(node, "UPDATE t SET value = 5 WHERE key = 'a'; CREATE TAG early").await;
    node.compact(&caller(), "t").await.expect("compacts");
    run(node, "UPDATE t SET value = 7 WHERE key < 'c'").await;
    let before = drain(node, "t", FeedCursor::default()).await;
    // These fill the caches with positions in the old files.
    assert_eq!(table(node, "t AS OF TAG early").await, ["a,5", "b,2", "c,3"]);
    assert_eq!(rows(node, "SELECT value FROM t WHERE key = 'c'").await, ["3"]);

    // An open query holds up the deletion of the files that it may read.
    let reader = node.sql("SELECT * FROM t", SqlOptions::default()).await.expect("starts");
    let id = node.erase(&caller(), "t", key("a")).await.expect("begins").id;
    assert_eq!(table(node, "t").await, ["b,7", "c,3"]);
    run(node, "INSERT INTO t VALUES ('a', 9)").await;
    until("it waits", async || {
        node.erasure(id).await.expect("exists").progress.is_some_and(|it| it.contains("queries"))
    })
    .await;
    assert_eq!(table(node, &format!("t AS OF {first}")).await, ["b,2", "c,3"]);
    assert_eq!(table(node, "t AS OF TAG early").await, ["b,2", "c,3"]);
    assert_eq!(rows(node, "SELECT value FROM t WHERE key = 'c'").await, ["3"]);
    let read = reader.collect().await.expect("its files are there");
    assert_eq!(read.iter().map(|it| it.num_rows()).sum::<usize>(), 3);

    let receipt = in_state(node, id, "complete").await;
    assert_eq!(Vec::from_iter(receipt.files.iter().map(|it| it.rows)), [2, 1, 1]);
    assert_eq!((receipt.keys, receipt.members), (1, vec![1]));
    let lake = lake.restart().await;
    let node: &Node = &lake.node;
    assert_eq!(table(node, "t").await, ["a,9", "b,7", "c,3"]);
    let changes = rows(node, "SELECT _change, key, value FROM changes('t', 0)").await;
    assert_eq!(
        changes.join(" "),
        "create,, insert,b,2 insert,c,3 delete,b,2 insert,b,7 erase,, insert,a,9"
    );
    // It has counted the erased row, so it would skip the next one.
    let stale = node.next_changes(&mut ChangeFeed::new("t", Some(before[1].0))).await;
    assert_eq!(stale.expect_err("stale").kind(), ErrorKind::OutOfRange);
    let after = drain(node, "t", FeedCursor::default()).await;
    assert_eq!(
        drain(node, "t", after[1].0.to_string().parse().expect("a cursor")).await,
        after[2..]
    );
    assert_eq!(node.verify().await.expect("verifies").damage, [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_requests_are_refused_and_a_queued_erasure_guards_the_past() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    let first = lake.append(&[("a", 1), ("b", 2)]).await;
    run(node, "CREATE TABLE plain (n INT)").await;
    let many = TombstoneKeys::Texts((0..131_073).map(|it| vec![it.to_string()]).collect());
    let predicate = TombstoneKeys::Predicate("true".to_owned());
    for (name, keys) in
        [("plain", key("1")), ("t", many), ("t", predicate), ("t", TombstoneKeys::Texts(vec![]))]
    {
        let refused = node.erase(&caller(), name, keys).await.expect_err(name);
        assert_eq!(refused.kind(), ErrorKind::InvalidArgument, "{refused}");
    }
    let ada = user(node, "ada", Some(Role::Writer), "GRANT ALL ON t TO ada").await;
    let refused = ada.erase(&caller(), "t", key("a")).await.expect_err("no admin");
    assert_eq!((refused.kind(), table(node, "t").await.len()), (ErrorKind::PermissionDenied, 2));
    assert_eq!(node.erasure(LogIndex(1)).await.expect_err("none").kind(), ErrorKind::NotFound);

    let reader = node.sql("SELECT * FROM t", SqlOptions::default()).await.expect("starts");
    let held = node.erase(&caller(), "t", key("nobody")).await.expect("begins").id;
    let queued = node.erase(&caller(), "t", key("a")).await.expect("begins");
    assert_eq!(queued.progress, Some(format!("waiting for erasure {held}")));
    for text in
        [format!("RESTORE TABLE t TO {first}"), format!("CREATE TABLE c CLONE t AS OF {first}")]
    {
        assert_eq!(refusal(node, &text).await.kind(), ErrorKind::Precondition, "{text}");
    }
    let early = node.verify_erasure(&caller(), queued.id).await.expect_err("it is open");
    assert_eq!(early.kind(), ErrorKind::Precondition);
    drop(reader);
    in_state(node, queued.id, "complete").await;
    run(node, &format!("RESTORE TABLE t TO {first}")).await;
    assert_eq!(table(node, "t").await, ["b,2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rewrite_through_a_clone_or_of_all_rows_keeps_the_other_changes() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    let first = lake.append(&[("a", 1)]).await;
    let second = lake.append(&[("a", 2), ("b", 3)]).await;
    node.seal(&caller(), "t").await.expect("seals");
    // The clone is scanned first, and the compaction leaves only rows that will be erased.
    run(node, "CREATE TABLE c CLONE t; DELETE FROM t WHERE key = 'b'").await;
    node.compact(&caller(), "t").await.expect("compacts");
    erased(node, "t", "a").await;
    assert_eq!(table(node, &format!("t AS OF {first}")).await, [""; 0]);
    assert_eq!(table(node, &format!("t AS OF {second}")).await, ["b,3"]);
    let changes = rows(node, "SELECT _change, key FROM changes('t', 0)").await;
    assert_eq!(changes, ["create,", "insert,b", "delete,b", "erase,"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erasure_covers_the_tables_that_had_the_name_and_have_the_key() {
    let lake = Lake::new().await;
    let node: &Node = &lake.node;
    // Each of these is `t` for a while, and then gets its own name.
    let cases = [
        ("same", "id BIGINT PRIMARY KEY", None, true),
        ("narrower", "id INT PRIMARY KEY", None, true),
        ("renamed_key", "id INT PRIMARY KEY", Some("RENAME COLUMN id TO number"), true),
        ("other_column", "order_id BIGINT PRIMARY KEY", None, false),
        ("other_type", "id TEXT PRIMARY KEY", None, false),
        ("keyless", "id BIGINT", None, false),
    ];
    for (name, columns, change, _) in cases {
        run(node, &format!("CREATE TABLE new ({columns}); ALTER TABLE new RENAME TO t")).await;
        run(node, "INSERT INTO t VALUES ('7'), ('8')").await;
        if let Some(change) = change {
            run(node, &format!("ALTER TABLE t {change}")).await;
        }
        run(node, &format!("ALTER TABLE t RENAME TO {name}")).await;
    }
    run(node, "CREATE TABLE copy CLONE same; DROP TABLE narrower").await;
    run(node, "CREATE TABLE never (id BIGINT PRIMARY KEY); INSERT INTO never VALUES (7), (8)")
        .await;
    run(node, "CREATE TABLE t (id BIGINT PRIMARY KEY)").await;
    erased(node, "t", "7").await;
    run(node, "UNDROP TABLE narrower").await;
    let others = [("copy", true), ("never", false)];
    for (name, is_covered) in cases.map(|case| (case.0, case.3)).into_iter().chain(others) {
        let expected: &[&str] = if is_covered { &["8"] } else { &["7", "8"] };
        assert_eq!(table(node, name).await, expected, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_that_a_table_had_on_a_merged_branch_counts() {
    let lake = Lake::new().await;
    let node: &Node = &lake.node;
    run(node, "CREATE BRANCH b").await;
    let script = "CREATE TABLE t (key TEXT PRIMARY KEY); INSERT INTO t VALUES ('a'), ('b'); \
                  ALTER TABLE t RENAME TO old; CREATE TABLE t (key TEXT PRIMARY KEY)";
    run(&node.on_branch("b").await.expect("exists"), script).await;
    run(node, "MERGE BRANCH b").await;
    erased(node, "t", "a").await;
    assert_eq!(table(node, "old").await, ["b"]);
}
