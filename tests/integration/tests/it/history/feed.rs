//! The change feed.

use std::time::Duration;

use alluvium_engine::{ChangeFeed, Config, FeedCursor, Node};
use alluvium_types::{ErrorKind, LogIndex};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use super::{SECRET, lines, refusal, rows, run, until, user};
use crate::http_client::Http;
use crate::server::with_asking_address;
use crate::strangers::reach;
use crate::support::{Lake, Opened, caller};

/// Returns the changes after a cursor, each with its own cursor, until the feed has caught up.
pub(super) async fn drain(
    node: &Node,
    table: &str,
    after: FeedCursor,
) -> Vec<(FeedCursor, String)> {
    drain_feed(node, ChangeFeed::new(table, Some(after))).await
}

pub(super) async fn drain_feed(node: &Node, mut feed: ChangeFeed) -> Vec<(FeedCursor, String)> {
    let (end, mut all) = (node.applied(), Vec::new());
    loop {
        let changes = node.next_changes(&mut feed).await;
        let changes = changes.unwrap_or_else(|error| panic!("{feed:?}: {error}"));
        for line in changes.rows.iter().flat_map(lines) {
            let (cursor, change) = line.split_once(',').expect("it has a cursor");
            all.push((cursor.parse().expect("a cursor"), change.to_owned()));
        }
        if end <= changes.cursor.index {
            return all;
        }
    }
}

pub(super) fn without_cursors(changes: &[(FeedCursor, String)]) -> Vec<&str> {
    changes.iter().map(|(_, change)| change.split_once(',').expect("it has an index").1).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_cursor_resumes_with_the_next_change_also_after_compaction() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    let first = lake.append(&[("b", 1), ("a", 2), ("a", 3)]).await;
    lake.tombstone(&["a", "nobody"]).await;
    run(node, "UPDATE t SET value = 4 WHERE key = 'b'; ALTER TABLE t ADD COLUMN note TEXT").await;
    run(node, &format!("INSERT INTO t VALUES ('c', 5, 'x'); DELETE FROM t WHERE key = 'b'; RESTORE TABLE t TO {}", first + 1)).await;
    let all = drain(node, "t", FeedCursor::default()).await;
    let mut shown = without_cursors(&all);
    // The order of rows with one key is fixed, but arbitrary.
    shown[4..6].sort_unstable();
    let expected = "create,, insert,b,1 insert,a,2 insert,a,3 delete,a,2 delete,a,3 delete,b,1 insert,b,4 \
                    schema,,, insert,c,5,x delete,b,4, truncate,,, insert,b,1,";
    assert_eq!(shown.join(" "), expected);

    node.compact(&caller(), "t").await.expect("compacts");
    let lake = lake.restart().await;
    for (nth, (cursor, _)) in (1..).zip(&all) {
        assert_eq!(drain(&lake.node, "t", *cursor).await, all[nth..], "after {cursor}");
    }
    let text =
        format!("SELECT _change, value FROM changes('t', {first}, {}) WHERE key = 'b'", first + 2);
    assert_eq!(rows(&lake.node, &text).await, ["delete,1", "insert,4"]);

    lake.node.expire(&caller(), "t", Some(LogIndex(first + 1))).await.expect("expires");
    let mut feed = ChangeFeed::new("t", Some(FeedCursor::after(LogIndex(first))));
    let error = lake.node.next_changes(&mut feed).await.expect_err("below the floor");
    let names_floor =
        error.to_string().ends_with(&format!("its retention floor is index {}", first + 1));
    assert!(error.kind() == ErrorKind::OutOfRange && names_floor, "{error}");
    assert_eq!(drain(&lake.node, "t", all[5].0).await, all[6..]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_feed_of_a_view_has_only_what_the_view_shows() {
    let lake = Lake::keyed().await;
    let node: &Node = &lake.node;
    run(node, "CREATE VIEW small AS SELECT key, value AS n FROM t WHERE value < 5 WITH REDACTION (key NULL)").await;
    let after = run(node, "CREATE VIEW positive AS SELECT n, key FROM small WHERE 0 < n").await;
    let ada = user(node, "ada", None, "GRANT SELECT ON positive TO ada").await;
    lake.append(&[("a", 1), ("b", 9), ("c", 0), ("d", 2)]).await;
    run(node, "UPDATE t SET value = 12 - value WHERE key < 'c'; DELETE FROM t WHERE key = 'c'")
        .await;
    run(node, "ALTER TABLE t ADD COLUMN secret TEXT").await;
    let changes = drain(&ada, "positive", FeedCursor::after(LogIndex(after))).await;
    assert_eq!(
        without_cursors(&changes),
        ["insert,1,", "insert,2,", "delete,1,", "insert,3,", "schema,,"]
    );
    for name in ["t", "small"] {
        let refused = refusal(&ada, &format!("SELECT * FROM changes('{name}', 0)")).await;
        assert_eq!(refused.kind(), ErrorKind::PermissionDenied);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_consumer_blocks_nothing_and_resumes_from_files_once_the_log_is_purged() {
    const MIB: u64 = 1024 * 1024;
    let root = tempfile::tempdir().expect("temporary directory");
    let config =
        Config { segment_bytes: 16 * MIB, log_bytes_max: 32 * MIB, ..Config::single(root.path()) };
    let node = Opened::from(Node::open(config).await.expect("opens"));
    run(&node, "CREATE TABLE t (id BIGINT PRIMARY KEY, text TEXT)").await;
    let mut feed = ChangeFeed::new("t", None);
    node.next_changes(&mut feed).await.expect("starts");
    let small = run(&node, "INSERT INTO t VALUES (-1, 'small')").await;
    // Large enough to be sealed as it arrives.
    let load = |from: u64| {
        format!(
            "INSERT INTO t SELECT value, repeat('x', 1000) FROM generate_series({from}, {})",
            from + 19_999
        )
    };
    run(&node, &load(0)).await;
    let mut seen =
        lines(&node.next_changes(&mut feed).await.expect("reads").rows.expect("rows")).len();
    for round in 1..5 {
        run(&node, &load(round * 20_000)).await;
    }
    let last = run(&node, "DELETE FROM t WHERE id % 10 = 0").await;
    let oldest = format!("SELECT min(index) > {small} FROM system.log");
    until("the log is purged", async || rows(&node, &oldest).await == ["true"]).await;
    assert_eq!(alluvium_engine::internals::finds_entry(&node, LogIndex(small)), (false, false));
    loop {
        let changes = node.next_changes(&mut feed).await.expect("reads");
        seen += changes.rows.map_or(0, |rows| rows.num_rows());
        if last <= changes.cursor.index.0 {
            break;
        }
    }
    assert_eq!(seen, 1 + 100_000 + 10_000);
    let counts = "SELECT _change, count(DISTINCT id) FROM changes('t', 0) GROUP BY 1 ORDER BY 1";
    assert_eq!(rows(&node, counts).await, ["create,0", "delete,10000", "insert,100001"]);
    let cancelled =
        tokio::time::timeout(Duration::from_millis(20), node.next_changes(&mut feed)).await;
    assert!(cancelled.is_err(), "an idle feed waits");
    run(&node, "INSERT INTO t VALUES (-2, 'later')").await;
    assert_eq!(
        node.next_changes(&mut feed).await.expect("reads").rows.map(|it| it.num_rows()),
        Some(1)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_sent_events_resume_at_the_last_id_and_end_with_a_revocation() {
    let lake = Lake::keyed().await;
    let first = lake.append(&[("a", 1), ("b", 2)]).await;
    drop(user(&lake.node, "ada", None, "GRANT SELECT ON t TO ada").await);
    with_asking_address(&lake, async |address| {
        let (path, bearer) = ("/catalog/datasets/by-name/t/changes", format!("Bearer ada.{SECRET}"));
        for (query, status) in [("cursor=x", 400), ("cursor=999999", 400)] {
            let reply = Http(address).send("GET", &format!("{path}?{query}"), &[("authorization", &bearer)], b"").await;
            assert_eq!(reply.status / 100, status / 100, "{query}: {}", reply.text());
        }
        let mut stream = BufReader::new(reach(address).await);
        let request = format!(
            "GET {path}?cursor=0 HTTP/1.1\r\nhost: {address}\r\nauthorization: {bearer}\r\nlast-event-id: {}:1\r\n\r\n",
            first - 1
        );
        stream.write_all(request.as_bytes()).await.expect("sends");
        let mut lines = stream.lines();
        let mut next_data = async || loop {
            let line = lines.next_line().await.expect("reads").expect("the stream goes on");
            if let Some(data) = line.strip_prefix("data: ") {
                return serde_json::from_str::<serde_json::Value>(data).expect("JSON");
            }
        };
        let (cursor, _) = drain(&lake.node, "t", FeedCursor::default()).await.remove(2);
        assert_eq!(cursor, FeedCursor::after(LogIndex(first)));
        let cursor = cursor.to_string();
        let expected = serde_json::json!({"_cursor": cursor, "_index": first, "_change": "insert", "key": "b", "value": 2});
        assert_eq!(next_data().await, expected);
        lake.append(&[("c", 3)]).await;
        assert_eq!(next_data().await["key"], "c");
        run(&lake.node, "REVOKE SELECT ON t FROM ada; INSERT INTO t VALUES ('d', 4)").await;
        let last = next_data().await;
        assert!(last["detail"].as_str().is_some_and(|it| it.contains("permission denied")), "{last}");
    })
    .await;
}
