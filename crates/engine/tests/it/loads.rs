//! Large writes on a node with a small log: they are bounded by the disk, and wedge nothing.

use alluvium_engine::{Appender, Caller};
use alluvium_types::Sequence;

use crate::table::{Lake, MIB, caller, rows};

/// Rows of a batch, and their width: 3 MB together.
const ROWS: i64 = 100;
const WIDTH: usize = 30_000;
const COUNT: &str = "SELECT count(*) FROM t";

async fn push(appender: &mut Appender, batches: std::ops::Range<i64>) {
    for batch in batches {
        appender.push(rows(batch * ROWS..(batch + 1) * ROWS, WIDTH)).await.expect("is taken");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn appends_of_large_entries_are_never_refused() {
    let lake = Lake::open().await;
    for batch in 0..50 {
        let rows = rows(batch * ROWS..(batch + 1) * ROWS, WIDTH);
        lake.node.append(&caller(), "t", vec![rows]).await.expect("the log is purged in time");
    }
    assert_eq!(lake.number(COUNT).await, 50 * ROWS);
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_of_several_times_the_log_is_atomic_while_others_write() {
    let lake = Lake::open().await;
    lake.execute("CREATE TABLE other (n INT)").await;
    lake.execute("INSERT INTO t VALUES (1, 'old'), (2, 'old')").await;
    let mut appender = lake.node.appender(caller(), "t", false);
    for step in 0..10 {
        push(&mut appender, step * 5..(step + 1) * 5).await;
        lake.execute("INSERT INTO other VALUES (1)").await;
        assert!(lake.node.status().await.expect("status").log_bytes < 128 * MIB);
    }
    // It comes before the load in the log's order, so it must not hide the loaded row 1.
    lake.execute("DELETE FROM t WHERE id = 1").await;
    assert_eq!(lake.number(COUNT).await, 1, "no row of the load is visible");
    let loaded = appender.finish().await.expect("commits");
    assert_eq!(loaded.count, 50 * ROWS.unsigned_abs());
    lake.execute("DELETE FROM t WHERE id = 2").await;
    let lake = lake.restart().await;
    for is_compacted in [false, true] {
        assert_eq!(lake.number(COUNT).await, 50 * ROWS - 1, "compacted: {is_compacted}");
        assert_eq!(lake.number("SELECT count(*) FROM t WHERE id = 1 AND text <> 'old'").await, 1);
        assert_eq!(lake.number(&format!("{COUNT} AS OF {}", loaded.index.0 - 1)).await, 1);
        lake.node.compact(&caller(), "t").await.expect("compacts");
    }
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_load_releases_its_files_and_the_log() {
    let lake = Lake::open().await;
    let mut appender = lake.node.appender(caller(), "t", false);
    push(&mut appender, 0..9).await;
    assert!(0 < lake.files("state = 'staged'").await);
    drop(appender);
    lake.until("SELECT count(*) FROM system.files", 0).await;
    lake.until("SELECT count(*) FROM system.jobs WHERE progress LIKE '0 open%'", 1).await;
    assert_eq!(lake.number(COUNT).await, 0);
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_load_does_not_hold_the_log() {
    let lake = Lake::open().await;
    lake.execute("CREATE TABLE other (id BIGINT PRIMARY KEY, text TEXT)").await;
    let mut appender = lake.node.appender(caller(), "t", false);
    // One part, too small for its writer to seal.
    appender.push(rows(0..137, WIDTH)).await.expect("is taken");
    for _ in 0..40 {
        lake.node.append(&caller(), "other", vec![rows(0..ROWS, WIDTH)]).await.expect("is taken");
    }
    lake.until("SELECT count(*) FROM system.files WHERE state = 'staged'", 1).await;
    assert_eq!(appender.finish().await.expect("commits").count, 137);
    assert_eq!(lake.number(COUNT).await, 137);
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_that_is_retried_under_its_sequence_number_takes_effect_once() {
    let lake = Lake::open().await;
    let session = lake.node.open_session("test", None).await.expect("opens");
    let numbered = Caller { session: Some((session, Sequence(1))), ..caller() };
    let mut failed = lake.node.appender(numbered.clone(), "t", false);
    push(&mut failed, 0..4).await;
    let mut retry = lake.node.appender(numbered.clone(), "t", false);
    push(&mut retry, 0..2).await;
    drop(failed);
    push(&mut retry, 2..6).await;
    let first = retry.finish().await.expect("commits");
    let mut again = lake.node.appender(numbered, "t", false);
    push(&mut again, 0..6).await;
    assert_eq!(again.finish().await.expect("is answered again"), first);
    assert_eq!(lake.number(COUNT).await, 6 * ROWS);
    lake.close().await;
}
