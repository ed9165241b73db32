//! History, views, users and cursors across renames and swaps.

use alluvium_engine::{ChangeFeed, FeedCursor, Node, SqlOptions};
use alluvium_types::{ErrorKind, LogIndex, Role};

use super::feed::drain;
use super::{SECRET, lines, refusal, rows, run, signed_in, table, user};
use crate::support::Lake;

const SWAP: &str =
    "ALTER TABLE a RENAME TO tmp; ALTER TABLE b RENAME TO a; ALTER TABLE tmp RENAME TO b";

/// Returns a lake with the tables `a` and `b`, each with its own name as a row, and their index.
async fn two_tables() -> (Lake, u64) {
    let lake = Lake::new().await;
    let script = "CREATE TABLE a (v TEXT); CREATE TABLE b (v TEXT); \
                  INSERT INTO a VALUES ('a'); INSERT INTO b VALUES ('b')";
    let index = run(&lake.node, script).await;
    (lake, index)
}

/// Runs a query all of which reads an earlier index.
async fn at(node: &Node, index: u64, text: &str) -> Result<Vec<String>, ErrorKind> {
    let options = SqlOptions { as_of: Some(LogIndex(index)), ..SqlOptions::default() };
    let stream = node.sql(text, options).await.map_err(|error| error.kind())?;
    Ok(stream.collect().await.expect(text).iter().flat_map(lines).collect())
}

/// Returns the last cursor of a feed, and the kind and row of each change.
async fn follow(node: &Node, name: &str, after: FeedCursor) -> (FeedCursor, String) {
    let changes = drain(node, name, after).await;
    let shown = changes.iter().map(|(_, it)| it.split_once(',').expect("it has an index").1);
    (changes.last().expect("a change").0, Vec::from_iter(shown).join(" "))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_has_its_history_under_its_present_name() {
    let (lake, index) = two_tables().await;
    let node: &Node = &lake.node;
    run(node, &format!("CREATE TAG g; {SWAP}; INSERT INTO a VALUES ('later')")).await;
    for point in [index.to_string(), "TAG g".to_owned()] {
        assert_eq!(table(node, &format!("a AS OF {point}")).await, ["b"], "{point}");
    }
    assert_eq!(at(node, index, "SELECT * FROM a").await, Ok(vec!["b".to_owned()]));
    let (past, present) = (node.dataset("a", Some(LogIndex(index))), node.dataset("a", None));
    assert_eq!(past.await.expect("found").dataset, present.await.expect("found").dataset);

    run(node, "CREATE TABLE c CLONE a AS OF TAG g; RESTORE TABLE a TO TAG g").await;
    assert_eq!([table(node, "c").await, table(node, "a").await], [["b"], ["b"]]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_reads_its_former_table_until_the_present_one_existed() {
    let (lake, index) = two_tables().await;
    let node: &Node = &lake.node;
    run(node, "ALTER TABLE a RENAME TO old").await;
    assert_eq!(table(node, &format!("a AS OF {index}")).await, ["a"]);
    run(node, &format!("CREATE TABLE a (n INT); CREATE TABLE c CLONE a AS OF {index}")).await;
    assert_eq!(
        [table(node, &format!("a AS OF {index}")).await, table(node, "c").await],
        [["a"]; 2]
    );
    let refused = refusal(node, &format!("RESTORE TABLE a TO {index}")).await;
    assert_eq!(refused.kind(), ErrorKind::InvalidArgument, "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_undropped_table_is_not_the_one_that_had_its_name_in_between() {
    let (lake, _) = two_tables().await;
    let node: &Node = &lake.node;
    run(node, "DROP TABLE a; ALTER TABLE b RENAME TO a; CREATE TAG g").await;
    run(node, "ALTER TABLE a RENAME TO b; UNDROP TABLE a; CREATE TABLE c CLONE a AS OF TAG g")
        .await;
    assert_eq!([table(node, "a AS OF TAG g").await, table(node, "c").await], [["a"]; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_reads_its_own_table_at_every_index_and_on_every_branch() {
    let (lake, index) = two_tables().await;
    let node: &Node = &lake.node;
    let views = [
        ("simple", "SELECT v FROM a"),
        ("grouped", "SELECT DISTINCT v FROM a"),
        ("shadowed", "WITH a AS (SELECT v FROM a) SELECT v FROM a"),
        ("feed", "SELECT v FROM changes('a', 0) WHERE _change = 'insert'"),
    ];
    let later = run(node, "INSERT INTO a VALUES ('river'); CREATE BRANCH x").await;
    let ada = user(node, "ada", None, "CREATE TABLE unrelated (n INT)").await;
    for (view, query) in views {
        run(node, &format!("CREATE VIEW {view} AS {query}; GRANT SELECT ON {view} TO ada")).await;
    }
    run(node, &format!("{SWAP}; INSERT INTO a VALUES ('secret river')")).await;
    let (ada, branch) = (signed_in(&ada, "ada").await, node.on_branch("x").await.expect("exists"));
    for (view, _) in views {
        let text = format!("SELECT * FROM {view} ORDER BY v");
        assert_eq!(rows(&ada, &text).await, ["a", "river"], "{view}");
        assert_eq!(at(&ada, index, &text).await, Ok(vec!["a".to_owned()]), "{view}");
        assert_eq!(table(&ada, &format!("{view} AS OF {index}")).await, ["a"], "{view}");
        for point in [later.to_string(), "'2999-01-01'".to_owned()] {
            assert_eq!(table(&ada, &format!("{view} AS OF {point}")).await, ["a", "river"]);
        }
        let early = refusal(&ada, &format!("SELECT * FROM {view} AS OF '2001-01-01'")).await;
        assert_eq!(early.kind(), ErrorKind::OutOfRange, "{view}: {early}");
        // The feed of a branch's table begins with the branch.
        if view != "feed" {
            assert_eq!(rows(&branch, &text).await, ["a", "river"], "{view}");
        }
    }
    let refused = refusal(node, "DROP TABLE b").await.to_string();
    assert!(views.iter().all(|(view, _)| refused.contains(view)), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_never_shows_a_former_table_or_column_of_its_names() {
    let (lake, index) = two_tables().await;
    let node: &Node = &lake.node;
    let script = "ALTER TABLE a RENAME TO raw; CREATE TABLE a (v TEXT); \
        ALTER TABLE b RENAME COLUMN v TO hidden; ALTER TABLE b ADD COLUMN v TEXT; \
        CREATE VIEW of_a AS SELECT DISTINCT v FROM a; CREATE VIEW of_b AS SELECT DISTINCT v FROM b; \
        CREATE VIEW found AS SELECT count(*) FROM text_search('b', 'v', 'b'); \
        CREATE VIEW feed AS SELECT *, 1 AS one FROM changes('a', 0) WHERE _change = 'insert'; \
        ALTER TABLE a ADD COLUMN secret INT; INSERT INTO a VALUES ('new', 7)";
    run(node, script).await;
    for view in ["of_a", "of_b", "found"] {
        let read = at(node, index, &format!("SELECT * FROM {view}")).await;
        assert!(matches!(read, Err(ErrorKind::Precondition | ErrorKind::NotFound)), "{read:?}");
    }
    assert_eq!(rows(node, "SELECT v, one FROM feed").await, ["new,1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_user_of_an_old_name_has_nothing() {
    let (lake, _) = two_tables().await;
    let node: &Node = &lake.node;
    let sam = user(node, "sam", Some(Role::Writer), "GRANT ALL ON a TO sam").await;
    run(&sam, "CREATE VIEW own AS SELECT max(v) FROM b").await;
    drop(sam);
    run(node, &format!("DROP TABLE a; DROP USER sam; CREATE USER sam WITH PASSWORD '{SECRET}'"))
        .await;
    let lake = lake.restart().await;
    let node: &Node = &lake.node;
    run(node, "UNDROP TABLE a").await;
    let refused = refusal(&signed_in(node, "sam").await, "SELECT * FROM a").await;
    assert_eq!(refused.kind(), ErrorKind::PermissionDenied);
    run(node, "GRANT reader TO sam").await;
    assert_eq!(refusal(node, "SELECT * FROM own").await.kind(), ErrorKind::Precondition);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cursor_continues_in_its_own_table() {
    let (lake, index) = two_tables().await;
    let node: &Node = &lake.node;
    let (cursor, _) = follow(node, "a", FeedCursor::default()).await;
    run(node, "CREATE TABLE newer (v TEXT)").await;
    let refused = refusal(node, &format!("SELECT * FROM changes('newer', '{cursor}')")).await;
    assert_eq!(refused.kind(), ErrorKind::Precondition, "{refused}");
    run(node, &format!("{SWAP}; INSERT INTO a VALUES ('b2'); INSERT INTO b VALUES ('a2')")).await;
    let text = format!("SELECT v FROM changes('a', '{cursor}')");
    assert_eq!(rows(node, &text).await, ["a2"]);
    let (cursor, changes) = follow(node, "a", cursor).await;
    assert_eq!(changes, "insert,a2");

    // An index names no table, and either could be meant.
    let mut feed = ChangeFeed::new("a", Some(FeedCursor::after(LogIndex(index))));
    let refused = node.next_changes(&mut feed).await.expect_err("it is ambiguous");
    assert_eq!(refused.kind(), ErrorKind::Precondition, "{refused}");
    run(node, "ALTER TABLE b RENAME TO fresh").await;
    assert_eq!(follow(node, "fresh", FeedCursor::after(LogIndex(index))).await.1, "insert,a2");

    run(node, "DROP TABLE fresh").await;
    let refused = node.next_changes(&mut ChangeFeed::new("a", Some(cursor))).await;
    assert_eq!(refused.expect_err("its table is gone").kind(), ErrorKind::Precondition);
    run(node, "DROP TABLE a; CREATE TABLE a (n INT); INSERT INTO a VALUES (1)").await;
    assert_eq!(follow(node, "a", cursor).await.1, "create, insert,1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cursor_of_a_table_does_not_open_it_to_another_user() {
    let (lake, _) = two_tables().await;
    let (cursor, _) = follow(&lake.node, "a", FeedCursor::default()).await;
    let script = format!("GRANT SELECT ON b TO ada; {SWAP}; INSERT INTO b VALUES ('secret')");
    let ada = user(&lake.node, "ada", None, &script).await;
    let refused = refusal(&ada, &format!("SELECT * FROM changes('a', '{cursor}')")).await;
    assert_eq!(refused.kind(), ErrorKind::Precondition, "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_does_not_follow_a_column_to_a_name_that_it_hides_on_a_branch() {
    let lake = Lake::new().await;
    let script = "CREATE TABLE t (shown TEXT, secret TEXT); INSERT INTO t VALUES ('a', 'b'); \
        CREATE VIEW v AS SELECT shown FROM t; CREATE BRANCH dev; ALTER TABLE t DROP COLUMN secret";
    run(&lake.node, script).await;
    let rename = "ALTER TABLE t RENAME COLUMN shown TO secret";
    let refused = refusal(&lake.node, rename).await.to_string();
    assert!(refused.contains("views depend on column \"shown\": v"), "{refused}");
    assert_eq!(table(&lake.node.on_branch("dev").await.expect("it exists"), "v").await, ["a"]);
    run(&lake.node, &format!("DROP BRANCH dev; {rename}")).await;
    assert_eq!(table(&lake.node, "v").await, ["a"]);
}
