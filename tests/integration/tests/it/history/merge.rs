//! The rules of a merge, and the isolation of a branch before it.

use alluvium_engine::{Error, Node};
use alluvium_types::{ErrorKind, Rejection};

use super::erasure::erased;
use super::{refusal, rows, run, signed_in, table, user};
use crate::support::{Lake, caller};

/// The tables of every case. `t` has a key, and `log` has none.
const BASE: &str = "CREATE TABLE t (k INT PRIMARY KEY, a TEXT DEFAULT 'old', b TEXT);
    INSERT INTO t VALUES (1, 'a1', 'b1'), (2, 'a2', 'b2');
    CREATE TABLE log (n INT, note TEXT); INSERT INTO log VALUES (1, 'x'), (2, 'y');
    CREATE SCHEMA s; CREATE BRANCH dev";

/// Statements on the branch, statements on main, and the outcome. That is either the conflicts, or
/// a script for main after the merge, `=>` and the sorted rows of its last statement.
type Case = (&'static str, &'static str, &'static str);

async fn start() -> (Lake, Node) {
    let lake = Lake::new().await;
    run(&lake.node, BASE).await;
    let dev = lake.node.on_branch("dev").await.expect("it exists");
    (lake, dev)
}

async fn conflicts(node: &Node) -> String {
    let diff = node.diff_branch("dev").await.expect("compares");
    let all = diff.conflicts.iter();
    let all = all.map(|it| format!("{}({}): {}", it.table, it.key.concat(), it.explanation()));
    all.collect::<Vec<_>>().join("; ")
}

async fn check(cases: &[Case]) {
    for &(on_branch, on_main, expected) in cases {
        let ((lake, dev), case) = (start().await, format!("{on_branch} | {on_main}"));
        let node: &Node = &lake.node;
        run(&dev, on_branch).await;
        if !on_main.is_empty() {
            run(node, on_main).await;
        }
        let Some((script, expected)) = expected.split_once(" => ") else {
            let found = conflicts(node).await;
            assert!(found.starts_with(expected), "{case}: {found}");
            assert_eq!(refusal(node, "MERGE BRANCH dev").await.kind(), ErrorKind::Conflict);
            continue;
        };
        assert_eq!(conflicts(node).await, "", "{case}");
        let script = format!("MERGE BRANCH dev; {script}");
        let (statements, query) = script.rsplit_once(';').expect("it has two");
        run(node, statements).await;
        let mut found = rows(node, query).await;
        found.sort();
        assert_eq!(found.join(" "), expected, "{case}");
    }
}

const TABLES: &[Case] = &[
    (
        "INSERT INTO t VALUES (3, 'a3', 'b3')",
        "ALTER TABLE t RENAME TO u; CREATE TABLE t (other INT)",
        "SELECT k FROM u => 1 2 3",
    ),
    (
        "ALTER TABLE t RENAME TO x; ALTER TABLE log RENAME TO t; ALTER TABLE x RENAME TO log",
        "INSERT INTO log VALUES (3, 'z')",
        "SELECT n FROM t => 1 2 3",
    ),
    (
        "CREATE TABLE x AS SELECT 7 AS n; ALTER TABLE t RENAME TO old; ALTER TABLE x RENAME TO t; DROP TABLE old",
        "",
        "SELECT n FROM t => 7",
    ),
    ("DROP TABLE t", "DROP TABLE t; CREATE TABLE t AS SELECT 7 AS n", "SELECT n FROM t => 7"),
    ("UPDATE t SET a = a", "DROP TABLE t", "SELECT name FROM system.datasets => log"),
    ("ALTER TABLE t RENAME TO u", "ALTER TABLE t RENAME TO u", "SELECT k FROM u => 1 2"),
    ("ALTER TABLE t RENAME TO u", "ALTER TABLE t RENAME TO v", "u(): renamed on both"),
    ("ALTER TABLE t RENAME TO u", "CREATE TABLE u (n INT)", "u(): renamed to a name that main has"),
    ("ALTER TABLE t RENAME TO u", "DROP TABLE t", "u(): changed on the branch, dropped on main"),
    ("DROP TABLE t", "COMMENT ON TABLE t IS 'kept'", "t(): dropped on the branch, changed on main"),
    ("DROP TABLE t", "CREATE VIEW v AS SELECT k FROM t", "t(): refused on main"),
];

const COLUMNS: &[Case] = &[
    (
        "UPDATE t SET b = 'edit' WHERE k = 1",
        "ALTER TABLE t DROP COLUMN b; ALTER TABLE t ADD COLUMN b TEXT",
        "t(1): written on the branch to a column that main dropped: b",
    ),
    (
        "ALTER TABLE t DROP COLUMN b",
        "INSERT INTO t VALUES (3, 'a3', 'b3')",
        "t(3): written on main to a column that the branch dropped: b",
    ),
    (
        "INSERT INTO log VALUES (3, 'z')",
        "ALTER TABLE log DROP COLUMN note",
        "log(): written on the branch to a column that main dropped: note",
    ),
    (
        "ALTER TABLE log DROP COLUMN note",
        "INSERT INTO log VALUES (3, 'z')",
        "log(): written on main to a column that the branch dropped: note",
    ),
    (
        "UPDATE t SET a = 'edit' WHERE k = 1; INSERT INTO t VALUES (3, 'a3', NULL)",
        "ALTER TABLE t DROP COLUMN b",
        "SELECT * FROM t => 1,edit 2,a2 3,a3",
    ),
    (
        "ALTER TABLE t ADD COLUMN c INT; ALTER TABLE t ADD COLUMN d INT; UPDATE t SET c = 5 WHERE k = 1",
        "ALTER TABLE t ADD COLUMN d INT; ALTER TABLE t ADD COLUMN c INT; UPDATE t SET d = 6 WHERE k = 2",
        "SELECT k, c, d FROM t => 1,5, 2,,6",
    ),
    (
        "ALTER TABLE t ADD COLUMN c TEXT DEFAULT 'new'",
        "INSERT INTO t VALUES (3, 'a3', 'b3')",
        "SELECT k, b, c FROM t => 1,b1,new 2,b2,new 3,b3,new",
    ),
    (
        "INSERT INTO log VALUES (3, 'z')",
        "ALTER TABLE log ADD COLUMN c INT DEFAULT 7",
        "SELECT n, c FROM log => 1,7 2,7 3,7",
    ),
    (
        "ALTER TABLE t ADD COLUMN _change TEXT; UPDATE t SET _change = 'x' WHERE k = 1",
        "DELETE FROM t WHERE k = 2",
        "SELECT k, _change FROM t => 1,x",
    ),
    (
        "ALTER TABLE log RENAME COLUMN n TO _index; INSERT INTO log VALUES (1, 'x')",
        "INSERT INTO log VALUES (3, 'z')",
        "SELECT _index FROM log => 1 1 2 3",
    ),
    ("DELETE FROM log WHERE n = 1", "DELETE FROM log WHERE n = 1", "SELECT n FROM log => 2"),
    (
        "DELETE FROM log WHERE n = 1",
        "INSERT INTO log VALUES (3, 'z')",
        "log(): truncated on the branch, changed on main",
    ),
];

const SETTINGS: &[Case] = &[
    (
        "ALTER TABLE t ALTER COLUMN a SET DEFAULT 'fresh'",
        "ALTER TABLE t RENAME COLUMN a TO c; ALTER TABLE t ALTER COLUMN b SET DEFAULT 'main'",
        "INSERT INTO t (k) VALUES (3); SELECT c, b FROM t WHERE k = 3 => fresh,main",
    ),
    (
        "ALTER TABLE t ALTER COLUMN a DROP DEFAULT",
        "ALTER TABLE t ALTER COLUMN a SET DEFAULT 'main'",
        "t(): defaults differ: a",
    ),
    (
        "COMMENT ON TABLE t IS 'branch'; COMMENT ON COLUMN t.a IS 'first'",
        "COMMENT ON COLUMN t.b IS 'second'",
        "SELECT description FROM pg_catalog.pg_description WHERE objoid <> 2200 \
         => branch first second",
    ),
    ("COMMENT ON COLUMN t.b IS 'x'", "ALTER TABLE t DROP COLUMN b", "t(): a column was dropped"),
    (
        "ALTER TABLE t CLUSTER BY (a); CREATE TABLE u (d DATE) CLUSTER BY (d) TTL '1 day' ON d",
        "ALTER TABLE t RENAME COLUMN a TO c",
        "SELECT dataset, cluster_by, ttl_seconds FROM system.clustering => t,c, u,d,86400",
    ),
    ("ALTER TABLE t CLUSTER BY (a)", "ALTER TABLE t CLUSTER BY (b)", "t(): clustering differs"),
    ("ALTER TABLE t CLUSTER BY (b)", "ALTER TABLE t DROP COLUMN b", "t(): a column was dropped"),
    ("ALTER TABLE t DROP COLUMN b", "ALTER TABLE t CLUSTER BY (b)", "t(): a column was dropped"),
    (
        "ALTER TABLE t SET (retention = '1 hour')",
        "ALTER TABLE log SET (retention = '2 hours')",
        "SELECT retention_seconds FROM system.policies => 3600 7200",
    ),
    (
        "CREATE INDEX by_a ON t (a); CREATE TABLE u (n INT); CREATE INDEX by_n ON u (n)",
        "ALTER TABLE t RENAME COLUMN a TO c",
        "SELECT name FROM system.indexes => by_a by_n",
    ),
    (
        "CREATE SCHEMA marts; COMMENT ON SCHEMA marts IS 'new'; ALTER TABLE t SET SCHEMA marts; DROP SCHEMA s",
        "",
        "CREATE SCHEMA s; SELECT k FROM marts.t => 1 2",
    ),
    (
        "CREATE SCHEMA marts; CREATE TABLE marts.u AS SELECT 7 AS n",
        "CREATE SCHEMA marts",
        "SELECT n FROM marts.u => 7",
    ),
    ("CREATE TABLE s.u (n INT)", "DROP SCHEMA s", "s.u(): main does not have its schema"),
    ("DROP SCHEMA s", "CREATE TABLE s.u (n INT)", "s(): refused on main"),
    ("COMMENT ON SCHEMA s IS 'x'", "COMMENT ON SCHEMA s IS 'y'", "s(): comments differ"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_are_paired_by_identity() {
    check(TABLES).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_value_is_lost_to_a_change_of_columns() {
    check(COLUMNS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_and_schemas_are_merged_three_way() {
    check(SETTINGS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renamed_table_keeps_its_grants_indexes_views_and_history() {
    let (lake, dev) = start().await;
    let node: &Node = &lake.node;
    drop(user(node, "ada", None, "GRANT SELECT ON t TO ada").await);
    let before = run(node, "CREATE INDEX by_a ON t (a); CREATE VIEW v AS SELECT k FROM t").await;
    run(&dev, "ALTER TABLE t RENAME TO u; DELETE FROM u WHERE k = 1").await;
    assert_eq!(table(&dev, "v").await, ["2"]);
    let refused = refusal(&dev, "DROP TABLE u").await;
    assert!(matches!(refused, Error::Rejected(Rejection::ViewsNeed { .. })), "{refused}");
    let diff = node.diff_branch("dev").await.expect("compares");
    let changes = Vec::from_iter(diff.tables.iter().map(|it| (&*it.table, it.change, it.deleted)));
    assert_eq!(changes, [("u", "renamed", 1)]);

    run(node, "MERGE BRANCH dev").await;
    assert_eq!(table(&signed_in(node, "ada").await, "u").await, ["2,a2,b2"]);
    assert_eq!(rows(node, "SELECT name FROM system.indexes").await, ["by_a"]);
    assert_eq!(table(node, "v").await, ["2"]);
    assert_eq!(table(node, &format!("u AS OF {before}")).await, ["1,a1,b1", "2,a2,b2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn maintenance_and_erasure_on_main_are_no_conflict() {
    let (lake, dev) = start().await;
    let node: &Node = &lake.node;
    erased(node, "t", "1").await;
    run(&dev, "DROP TABLE t; DELETE FROM log WHERE n = 1").await;
    for name in ["t", "log"] {
        node.seal(&caller(), name).await.expect("seals");
        node.expire(&caller(), name, None).await.expect("expires");
    }
    run(node, "MERGE BRANCH dev").await;
    assert_eq!(rows(node, "SELECT name FROM system.datasets").await, ["log"]);
    assert_eq!(table(node, "log").await, ["2,y"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_branch_changes_nothing_on_main() {
    const SCHEMAS: &str =
        "SELECT nspname FROM pg_catalog.pg_namespace WHERE nspname IN ('s', 'marts')";
    let (lake, dev) = start().await;
    let node: &Node = &lake.node;
    run(node, "CREATE VIEW v AS SELECT k FROM t; CREATE TAG early").await;
    run(&dev, "CREATE SCHEMA marts; COMMENT ON SCHEMA s IS 'x'; DROP SCHEMA s").await;
    assert_eq!(rows(&dev, SCHEMAS).await, ["marts"]);
    assert_eq!(rows(node, SCHEMAS).await, ["s"]);
    for text in [
        "COMMENT ON VIEW v IS 'x'",
        "COMMENT ON COLUMN v.k IS 'x'",
        "ALTER SYSTEM SET enforce_keys = on",
        "ALTER SYSTEM PAUSE JOB compact",
        "DROP TAG early",
        "CREATE USER ada WITH PASSWORD 'at-least-12-characters'",
    ] {
        let refused = refusal(&dev, text).await.to_string();
        assert!(refused.contains("only on the main branch"), "{text}: {refused}");
    }

    run(node, "DROP BRANCH dev; CREATE BRANCH dev").await;
    assert_eq!(rows(&dev, SCHEMAS).await, ["s"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_keeps_the_lengths_of_columns() {
    let (lake, dev) = start().await;
    let node: &Node = &lake.node;
    run(node, "ALTER SYSTEM SET dialect = 'postgresql'; ALTER TABLE t ADD code VARCHAR(2)").await;
    run(&dev, "ALTER TABLE t ADD code TEXT; UPDATE t SET code = 'long'").await;
    let refused = refusal(node, "MERGE BRANCH dev").await.to_string();
    assert!(refused.contains("conflict"), "{refused}");
    run(node, "ALTER TABLE t ALTER code TYPE TEXT; MERGE BRANCH dev; CREATE BRANCH dev").await;
    run(&dev, "ALTER TABLE t ADD kind VARCHAR(1)").await;
    run(node, "MERGE BRANCH dev").await;
    assert_eq!(refusal(node, "UPDATE t SET kind = code").await.sqlstate(), Some("22001"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_computes_generated_columns_and_overwrites_no_value() {
    const GENERATED: &str = "ALTER TABLE t ADD g TEXT GENERATED ALWAYS AS (upper(a)) STORED";
    const PLAIN: &str = "ALTER TABLE t ADD g TEXT; INSERT INTO t VALUES (3, 'a', 'b', 'own')";
    check(&[
        ("INSERT INTO t VALUES (3, 'a3', 'b3')", GENERATED, "SELECT g FROM t WHERE k = 3 => A3"),
        (GENERATED, "", "UPDATE t SET a = 'new'; SELECT DISTINCT g FROM t => NEW"),
        (PLAIN, GENERATED, "t(): generated columns differ"),
    ])
    .await;
}
