//! A statement about a view, and a table that changes while it runs.

use alluvium_engine::internals::{create_view, plan_change};
use alluvium_engine::{Caller, Isolation, Node};

use super::{open, run};

/// Takes a statement apart, changes what it is about, and goes on with it. Returns what the view shows.
async fn late(node: &Node, text: &str, changes: &[&str]) -> Vec<String> {
    let (_, checked) = plan_change(node, text).await.expect("a statement");
    for change in changes {
        run(node, change).await;
    }
    create_view(node, &Caller::named("test"), text, checked).await.expect("is checked again");
    let view = node.views().await.expect("reads").1.pop().expect("a view");
    let definition = view.definition.expect("it may be known");
    definition.columns.into_iter().map(|column| column.source).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_has_the_columns_that_its_table_has_when_it_is_defined() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE staff (id INT PRIMARY KEY, pay INT)").await;
    let text = "CREATE VIEW paid AS SELECT * FROM staff WHERE pay IS NOT NULL";
    // The name goes on to another column.
    let changes =
        ["ALTER TABLE staff RENAME COLUMN pay TO wage", "ALTER TABLE staff ADD COLUMN pay TEXT"];
    assert_eq!(late(&node, text, &changes).await, ["id", "wage", "pay"]);
    run(&node, "DROP VIEW paid").await;
    let changes = ["DROP TABLE staff", "CREATE TABLE staff (pay TEXT, id INT, site TEXT)"];
    assert_eq!(late(&node, text, &changes).await, ["pay", "id", "site"]);
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_by_key_checks_only_that_key_for_duplicates() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE t (a INT, b TEXT, n INT, PRIMARY KEY (a, b))").await;
    run(&node, "INSERT INTO t VALUES (1, 'x', 1), (1, 'y', 2), (2, 'x', 3), (2, 'x', 4)").await;
    // The condition, whether the table is scanned, and the rows updated.
    for (condition, reads_all, count) in [
        ("a = 1 AND 'x' = u.b", false, 1),
        ("(a = 1)", true, 2),
        ("a = 2 AND b = 'x'", false, 2),
        ("a = 2 AND b = 'x' AND n = 3", false, 1),
        ("a = 1 AND b IS DISTINCT FROM 'z' OR n = 3", true, 3),
    ] {
        let text = format!("UPDATE t AS u SET n = n WHERE {condition}");
        // A serializable transaction depends on what it has read.
        let mut open =
            node.begin(Caller::named("test"), Isolation::Serializable).await.expect("begins");
        assert_eq!(open.execute(&text).await.expect(condition).count, count, "{condition}");
        run(&node, "INSERT INTO t VALUES (9, 'z', 0)").await;
        assert_eq!(open.commit().await.is_err(), reads_all, "{condition}");
        assert_eq!(run(&node, &text).await.count, count, "{condition}");
    }
    node.shutdown().await.expect("stops");
}
