//! Writes that spill, and definitions beside other writes.

use alluvium_engine::{
    Caller, Isolation, LoadMode, Node, RegisterOptions, SqlOptions, Transaction,
};
use alluvium_types::{ErrorKind, LogIndex, Sequence};

use super::{create_with_small_files, numbers, numbers_of, open, run};

/// 20 MB.
const ROWS: &str =
    "SELECT value AS g, repeat('x', 4000) AS pad, 1 AS n FROM generate_series(1, 5000)";

async fn begin(node: &Node, statements: &[&str]) -> Transaction {
    let mut open = node.begin(Caller::named("test"), Isolation::Snapshot).await.expect("begins");
    for sql in statements {
        open.execute(sql).await.expect(sql);
    }
    open
}

fn spill_files(root: &tempfile::TempDir) -> usize {
    let entries = std::fs::read_dir(root.path().join("node/spill")).expect("a directory");
    entries.filter(|it| it.as_ref().expect("an entry").path().is_file()).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spilled_table_takes_the_place_of_another_at_its_commit() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE m AS SELECT 7 AS g").await;
    let mut writer = begin(
        &node,
        &[
            &format!("CREATE TABLE fresh AS {ROWS}"),
            "ALTER TABLE fresh ADD COLUMN d INT DEFAULT 2",
            "DELETE FROM fresh WHERE g <= 1000",
            "DROP TABLE m",
            "ALTER TABLE fresh RENAME TO m",
        ],
    )
    .await;
    let savepoint = writer.save();
    writer.execute("UPDATE m SET d = 0 WHERE g % 2 = 0").await.expect("updates");
    writer.go_back(savepoint);
    let sums = "SELECT count(*), sum(d), min(g) FROM m";
    assert_eq!(
        numbers_of(writer.sql(sums, SqlOptions::default()).await.expect(sums)).await,
        [[4000, 8000, 1001]]
    );
    assert_ne!(spill_files(&root), 0);
    let before = writer.commit().await.expect("commits").0 - 1;
    node.shutdown().await.expect("stops");
    assert_eq!(spill_files(&root), 0);

    let node = open(&root).await;
    assert_eq!(numbers(&node, sums).await, [[4000, 8000, 1001]]);
    let feed = format!(
        "SELECT count(g), count(*) FILTER (WHERE _change = 'create') FROM changes('m', {before})"
    );
    assert_eq!(numbers(&node, &feed).await, [[4000, 1]]);
    run(&node, "ALTER TABLE m RENAME TO fresh").await;
    let earlier =
        node.sql(&format!("SELECT * FROM fresh AS OF {before}"), SqlOptions::default()).await;
    assert_eq!(earlier.expect_err("it was only reserved").kind(), ErrorKind::NotFound);
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn definitions_take_part_in_isolation() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE x (g INT PRIMARY KEY)").await;
    for sql in [
        "CREATE TABLE s.t (g INT)",
        "ALTER TABLE x SET SCHEMA s",
        "CREATE VIEW s.v AS SELECT 1 AS g",
    ] {
        run(&node, "CREATE SCHEMA s").await;
        let creating = begin(&node, &[sql]).await;
        run(&node, "DROP SCHEMA s").await;
        assert_eq!(creating.commit().await.expect_err(sql).sqlstate(), Some("3F000"));
    }

    run(&node, "CREATE TABLE y (g INT)").await;
    run(&node, "CREATE VIEW v AS SELECT g FROM x UNION ALL SELECT g FROM y").await;
    let dropping = begin(&node, &["DROP TABLE x CASCADE"]).await;
    run(&node, "DROP TABLE y CASCADE").await;
    dropping.commit().await.expect("the view is gone either way");
    assert_eq!(numbers(&node, "SELECT count(*) FROM system.datasets").await, [[0]]);
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_inserted_beside_a_new_column_get_its_default() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE x (g INT PRIMARY KEY ENFORCED)").await;
    run(&node, "INSERT INTO x VALUES (1)").await;
    let adding = begin(
        &node,
        &[
            "ALTER TABLE x ADD COLUMN c INT DEFAULT 2",
            "ALTER TABLE x ALTER COLUMN c DROP DEFAULT",
            "ALTER TABLE x RENAME COLUMN c TO d",
            "ALTER TABLE x ADD COLUMN c INT DEFAULT 3",
        ],
    )
    .await;
    run(&node, "INSERT INTO x VALUES (2)").await;
    adding.commit().await.expect("catches up");
    assert_eq!(numbers(&node, "SELECT g, d, c FROM x ORDER BY 1").await, [[1, 2, 3], [2, 2, 3]]);

    for (own, other) in [
        ("INSERT INTO x VALUES (3)", "INSERT INTO x VALUES (3)"),
        (
            "INSERT INTO x (g) VALUES (4) ON CONFLICT (g) DO UPDATE SET d = 1",
            "INSERT INTO x VALUES (4)",
        ),
        ("TRUNCATE x", "INSERT INTO x VALUES (5)"),
        ("INSERT INTO x VALUES (6)", "DELETE FROM x WHERE g = 1"),
        ("INSERT INTO x VALUES (6)", "UPDATE x SET d = 0 WHERE g = 2"),
    ] {
        let adding = begin(&node, &["ALTER TABLE x ADD COLUMN e INT DEFAULT 4", own]).await;
        run(&node, other).await;
        assert_eq!(adding.commit().await.expect_err(other).kind(), ErrorKind::Precondition);
    }
    assert_eq!(numbers(&node, "SELECT g FROM x ORDER BY 1").await, [[2], [3], [4], [5]]);
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_creates_and_fills_its_tables_at_one_index_and_only_once() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    let rows =
        node.sql(ROWS, SqlOptions::default()).await.expect("runs").collect().await.expect("runs");
    let session = Some((node.open_session("test", None).await.expect("opens"), Sequence(1)));
    let load = async || {
        let caller = Caller { session, expected_index: Some(LogIndex(0)), ..Caller::named("test") };
        let mut loader = node.loader(caller, "a", LoadMode::Replace, "a.csv");
        loader
            .create_if_missing(rows[0].schema(), RegisterOptions::keyed(&[]))
            .await
            .expect("is valid");
        for batch in &rows {
            loader.push(batch.clone()).await.expect("fits");
        }
        loader.next_table("b", LoadMode::Append, "a.csv").await.expect("is another");
        loader
            .create_if_missing(rows[0].schema(), RegisterOptions::keyed(&[]))
            .await
            .expect("is valid");
        loader.push(rows[0].slice(0, 2)).await.expect("fits");
        loader
    };
    let (first, concurrent) = (Box::pin(load()).await, Box::pin(load()).await);
    assert_eq!(numbers(&node, "SELECT count(*) FROM system.datasets").await, [[0]]);
    let loaded = first.finish().await.expect("commits");
    for retry in [concurrent, Box::pin(load()).await] {
        assert_eq!(retry.finish().await.expect("is a retry"), loaded);
    }
    let counts = "SELECT (SELECT count(*) FROM a) AS a, (SELECT count(*) FROM b) AS b";
    assert_eq!(numbers(&node, counts).await, [[5000, 2]]);
    assert_eq!(
        numbers(&node, "SELECT count(*), count(DISTINCT index) FROM system.lineage").await,
        [[2, 1]]
    );
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_concurrent_definition_lets_a_duplicate_into_an_enforced_key() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE t (g BIGINT PRIMARY KEY ENFORCED)").await;
    run(&node, "INSERT INTO t VALUES (1)").await;
    let mut rows = node
        .sql("SELECT * FROM t", SqlOptions::default())
        .await
        .expect("runs")
        .collect()
        .await
        .expect("runs");
    let mut appender = node.appender(Caller::named("test"), "t", false);
    appender.push(rows.remove(0)).await.expect("fits");
    appender.confirm_schema().await.expect("is current");
    run(&node, "ALTER TABLE t RENAME TO earlier").await;
    run(&node, "CREATE TABLE t (g BIGINT PRIMARY KEY ENFORCED)").await;
    assert_eq!(appender.finish().await.expect_err("a duplicate").sqlstate(), Some("23505"));

    let creating =
        begin(&node, &["CREATE TABLE u (g INT PRIMARY KEY)", "INSERT INTO u VALUES (1), (1)"])
            .await;
    run(&node, "ALTER SYSTEM SET enforce_keys = on").await;
    creating.commit().await.expect("commits");
    assert_eq!(run(&node, "INSERT INTO u VALUES (1)").await.count, 1, "the key is not enforced");
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_feed_of_a_merge_without_a_key_has_only_the_changed_rows() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE t AS SELECT value AS g FROM generate_series(1, 3)").await;
    run(&node, "CREATE BRANCH b").await;
    run(&node.on_branch("b").await.expect("exists"), "UPDATE t SET g = 7 WHERE g = 2").await;
    let before = run(&node, "MERGE BRANCH b").await.index.0 - 1;
    assert_eq!(
        numbers(&node, &format!("SELECT g FROM changes('t', {before}) ORDER BY 1")).await,
        [[2], [7]]
    );
    node.shutdown().await.expect("stops");
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_large_default_and_a_steady_stream_of_inserts_both_succeed() {
        let root = tempfile::tempdir().expect("temporary directory");
        let node = open(&root).await;
        create_with_small_files(&node, "plain").await;
        run(&node, &format!("INSERT INTO t {ROWS}")).await;
        let adding = begin(&node, &["ALTER TABLE t ADD COLUMN d INT DEFAULT 2"]).await;
        let (is_done, count) = (std::cell::Cell::new(false), std::cell::Cell::new(5000));
        let insert = async || {
            while !is_done.get() {
                count.set(count.get() + 1);
                run(&node, &format!("INSERT INTO t VALUES ({}, '', 1)", count.get())).await;
            }
        };
        let alter = async {
            adding.commit().await.expect("catches up");
            run(&node, "ALTER TABLE t ADD COLUMN e INT DEFAULT 3").await;
            is_done.set(true);
        };
        tokio::join!(insert(), insert(), alter);
        let rows = count.get();
        assert_eq!(
            numbers(&node, "SELECT count(*), sum(d), sum(e) FROM t").await,
            [[rows, 2 * rows, 3 * rows]]
        );
        node.shutdown().await.expect("stops");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_merge_of_more_than_fits_in_memory_keeps_the_changes_of_both_sides() {
        let root = tempfile::tempdir().expect("temporary directory");
        let node = open(&root).await;
        run(&node, "CREATE TABLE t (g BIGINT, pad TEXT, n BIGINT, PRIMARY KEY (g, pad))").await;
        run(&node, &format!("INSERT INTO t {}", ROWS.replace("5000", "40000"))).await;
        run(&node, "CREATE BRANCH b").await;
        run(&node.on_branch("b").await.expect("exists"), "UPDATE t SET n = 2 WHERE g > 10").await;
        run(&node, "UPDATE t SET n = 3 WHERE g = 1").await;
        let index = run(&node, "MERGE BRANCH b").await.index.0;
        assert_eq!(
            numbers(&node, "SELECT n, count(*) FROM t GROUP BY 1 ORDER BY 1").await,
            [[1, 9], [2, 39_990], [3, 1]]
        );
        assert_eq!(
            numbers(&node, &format!("SELECT count(*) FROM changes('t', {})", index - 1)).await,
            [[2 * 39_990]]
        );
        node.shutdown().await.expect("stops");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn large_statements_keep_the_key_unique_and_are_safe_to_retry() {
        let root = tempfile::tempdir().expect("temporary directory");
        let (node, caller) = (open(&root).await, Caller::named("test"));
        create_with_small_files(&node, "enforced").await;
        let session = node.open_session("test", None).await.expect("opens");
        for (sequence, (sql, count)) in (1..).zip([
            (format!("INSERT INTO t {ROWS}").as_str(), 5000),
            ("UPDATE t SET g = g + 1", 5000),
            ("DELETE FROM t WHERE g % 5 = 0", 1000),
            ("ALTER TABLE t ADD COLUMN d INT DEFAULT 2", 3),
        ]) {
            let numbered =
                Caller { session: Some((session, Sequence(sequence))), ..caller.clone() };
            let first = node.execute(&numbered, sql).await.expect(sql);
            assert_eq!(first.count, count, "{sql}");
            if sequence < 4 {
                assert_eq!(node.execute(&numbered, sql).await.expect(sql), first);
            }
        }
        for sql in [
            "INSERT INTO t SELECT g + 4999, pad, n FROM t",
            "INSERT INTO t SELECT -greatest(g, 3), pad, n FROM t",
            "UPDATE t SET g = g + 4999 WHERE g < 4000",
        ] {
            assert_eq!(node.execute(&caller, sql).await.expect_err(sql).sqlstate(), Some("23505"));
        }
        assert_eq!(
            numbers(&node, "SELECT count(*), sum(d), max(g) FROM t").await,
            [[4000, 8000, 5001]]
        );
        assert_eq!(numbers(&node, "SELECT count(*) FROM system.tombstones").await, [[0]]);
        node.shutdown().await.expect("stops");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_rewrite_does_not_bring_back_a_row_that_it_has_copied() {
        let root = tempfile::tempdir().expect("temporary directory");
        let node = open(&root).await;
        create_with_small_files(&node, "plain").await;
        run(&node, &format!("INSERT INTO t {ROWS}")).await;
        let rewriting = begin(&node, &["DELETE FROM t WHERE g % 2 = 0"]).await;
        run(&node, "DELETE FROM t WHERE g = 1").await;
        assert_eq!(
            rewriting.commit().await.expect_err("a conflict").kind(),
            ErrorKind::Precondition
        );

        // Unsealed rows on both sides of the snapshot.
        run(&node, "INSERT INTO t VALUES (-2, '', 1), (-3, '', 1)").await;
        let mut rewriting = begin(&node, &[]).await;
        run(&node, "INSERT INTO t VALUES (-4, '', 1)").await;
        rewriting.execute("DELETE FROM t WHERE g % 2 = 0").await.expect("deletes");
        rewriting.commit().await.expect("other keys do not conflict");
        assert_eq!(
            numbers(&node, "SELECT g FROM t WHERE g < 5 ORDER BY 1").await,
            [[-4], [-3], [3]]
        );
        node.shutdown().await.expect("stops");
    }
}
