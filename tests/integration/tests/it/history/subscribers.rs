//! What a subscriber of the change feed selects, and what its cursor belongs to.

use std::pin::pin;
use std::time::Duration;

use alluvium_engine::{ChangeFeed, FeedCursor, Node};
use alluvium_types::{ErrorKind, LogIndex};
use tokio::time::timeout;

use super::erasure::erased;
use super::feed::{drain, drain_feed, without_cursors};
use super::{refusal, rows, run};
use crate::support::Lake;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_keeps_changes_of_the_table_and_changes_no_cursor() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    lake.append(&[("a", 1), ("b", 2), ("c", 3), ("d", 4)]).await;
    run(node, "UPDATE t SET value = 5 WHERE key = 'b'; ALTER TABLE t ADD COLUMN note TEXT").await;
    run(node, "INSERT INTO t VALUES ('e', 6, 'x'), ('f', 7, 'y'); TRUNCATE t").await;
    let even = |after| ChangeFeed::new("t", Some(after)).with_filter("value % 2 = 0");
    let kept = drain_feed(node, even(FeedCursor::default())).await;
    let expected = "create,, insert,b,2 insert,d,4 delete,b,2 schema,,, insert,e,6,x truncate,,,";
    assert_eq!(without_cursors(&kept).join(" "), expected);
    let all = drain(node, "t", FeedCursor::default()).await;
    for (nth, change) in (1..).zip(&kept) {
        assert!(all.contains(change), "{change:?}");
        assert_eq!(drain_feed(node, even(change.0)).await, kept[nth..]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_condition_of_a_feed_compares_by_the_type_of_its_column() {
    const ID: &str = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11";
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    run(node, "CREATE TABLE u (id UUID, n INT)").await;
    run(node, &format!("CREATE VIEW own AS SELECT n FROM u WHERE id = '{ID}'")).await;
    run(node, &format!("INSERT INTO u VALUES ('{ID}', 1), (gen_random_uuid(), 2)")).await;
    assert_eq!(rows(node, "SELECT n FROM own").await, ["1"]);
    let changes = drain(node, "own", FeedCursor::default()).await;
    assert_eq!(without_cursors(&changes), ["create,", "insert,1"]);
    let feed = ChangeFeed::new("u", Some(FeedCursor::default()));
    assert_eq!(drain_feed(node, feed.with_filter(format!("id = '{ID}'"))).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cursor_of_a_view_holds_until_the_view_shows_something_else() {
    const VIEW: &str = "CREATE OR REPLACE VIEW small AS SELECT key, value FROM";
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    run(node, &format!("{VIEW} t WHERE value < 5; CREATE VIEW top AS SELECT key FROM small")).await;
    lake.append(&[("a", 1), ("b", 2), ("c", 9)]).await;
    let before = drain(node, "top", FeedCursor::default()).await;
    let [_, (within, _), (last, _)] = before[..] else { panic!("{before:?}") };
    let mut open = ChangeFeed::new("top", Some(last));
    node.next_changes(&mut open).await.expect("starts");

    run(node, &format!("{VIEW} t WHERE value < 5; ALTER TABLE t RENAME TO renamed")).await;
    assert_eq!(drain(node, "top", within).await, before[2..]);

    run(node, &format!("{VIEW} renamed WHERE 5 < value")).await;
    for mut feed in [open, ChangeFeed::new("top", Some(within))] {
        let refused = node.next_changes(&mut feed).await.expect_err("it has other rows");
        assert_eq!(refused.kind(), ErrorKind::Precondition, "{refused}");
    }
    let refused = refusal(node, &format!("SELECT * FROM changes('top', '{last}')")).await;
    assert_eq!(refused.kind(), ErrorKind::Precondition, "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stream_of_a_view_follows_its_columns_through_renames() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    run(node, "CREATE TABLE r (gone TEXT, secret TEXT, shown TEXT, n INT)").await;
    run(node, "CREATE VIEW v AS SELECT n, shown FROM r WHERE 0 < n").await;
    run(node, "INSERT INTO r VALUES ('g', 's', 'a', 1), ('g', 's', 'b', 2), ('g', 's', 'c', 0)")
        .await;
    let (within, _) = drain(node, "v", FeedCursor::default()).await.remove(1);
    run(node, "ALTER TABLE r DROP gone; ALTER TABLE r RENAME shown TO other").await;
    run(node, "ALTER TABLE r RENAME secret TO shown; INSERT INTO r VALUES ('s', 'd', 3)").await;
    let inserts = |after| ChangeFeed::new("v", Some(after)).with_filter("shown <> 'a'");
    for after in [within, FeedCursor::default()] {
        let changes = drain_feed(node, inserts(after)).await;
        let mut changes = without_cursors(&changes);
        changes.retain(|it| it.starts_with("insert"));
        assert_eq!(changes, ["insert,2,b", "insert,3,d"], "after {after}");
    }
    run(node, "ALTER TABLE r ADD late INT; CREATE VIEW w AS SELECT late FROM r").await;
    let mut feed = ChangeFeed::new("w", Some(FeedCursor::default()));
    let refused = node.next_changes(&mut feed).await.expect_err("the column is newer");
    assert_eq!(refused.kind(), ErrorKind::Precondition, "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cursors_of_a_release_continue() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    let first = LogIndex(lake.append(&[("a", 1), ("b", 2)]).await);
    lake.append(&[("c", 3)]).await;
    let table = node.dataset("t", None).await.expect("exists").dataset;
    let within = FeedCursor::in_table(table, LogIndex(first.0 - 1)).skipping(1, LogIndex(0));
    assert_eq!(without_cursors(&drain(node, "t", within).await), ["insert,b,2", "insert,c,3"]);
    let after = FeedCursor::in_table(table, first);
    assert_eq!(without_cursors(&drain(node, "t", after).await), ["insert,c,3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_column_shadows_the_cursor() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    run(node, "CREATE TABLE pages (_cursor TEXT, _cursor_ INT)").await;
    let mut feed = ChangeFeed::new("pages", Some(FeedCursor::default()));
    let changes = node.next_changes(&mut feed).await.expect("reads").rows.expect("the create");
    let names = Vec::from_iter(changes.schema_ref().fields().iter().map(|it| it.name().as_str()));
    assert_eq!(names, ["_cursor", "_index", "_change", "_cursor__", "_cursor_"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_subscriber_delays_no_erasure_and_gets_no_erased_row() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    run(node, "CREATE TABLE big (id BIGINT, text TEXT)").await;
    let [mut stalled, mut late, mut prompt] = ["big", "t", "t"].map(|it| ChangeFeed::new(it, None));
    node.next_changes(&mut stalled).await.expect("starts");
    run(node, "INSERT INTO big SELECT value, repeat('x', 1000) FROM range(40000)").await;
    // The second call starts the shared reader, which then has the rows for `late` too.
    for _ in 0..2 {
        assert!(node.next_changes(&mut prompt).await.expect("waits").rows.is_none());
    }
    node.next_changes(&mut late).await.expect("starts");
    lake.append(&[("a", 1), ("b", 2)]).await;
    assert_eq!(drain_feed(node, prompt).await.len(), 2);

    // Its query stays open, and it comes back before that would be evicted.
    let (mut seen, mut erasure) = (0, pin!(erased(node, "t", "a")));
    loop {
        let rows = node.next_changes(&mut stalled).await.expect("reads").rows;
        seen += rows.map_or(0, |it| it.num_rows());
        assert!(seen < 20_000, "the erasure waits for the subscriber");
        if timeout(Duration::from_secs(4), &mut erasure).await.is_ok() {
            break;
        }
    }
    assert_eq!(without_cursors(&drain_feed(node, late).await), ["insert,b,2", "erase,,"]);
    assert_eq!(seen + drain_feed(node, stalled).await.len(), 40_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_index_is_where_a_snapshot_ends_and_its_changes_begin() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    for (key, count) in [("a", "1"), ("b", "2")] {
        let written = lake.append(&[(key, 1)]).await;
        let read = rows(node, "SELECT log_index(), count(*) FROM t").await;
        let (index, found) = read[0].split_once(',').expect("two columns");
        assert!(written <= index.parse().expect("a number") && found == count, "{read:?}");
        assert_eq!(rows(node, &format!("SELECT count(*) FROM changes('t', {index})")).await, ["0"]);
    }
}
