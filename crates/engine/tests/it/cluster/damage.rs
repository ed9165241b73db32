//! Logs, metadata and snapshots that rot under members: each is found, set aside and repaired, and nobody helps.

use std::collections::BTreeSet;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alluvium_engine::{Error, SqlOptions};
use alluvium_types::{ErrorKind, LogIndex};
use futures::FutureExt as _;

use crate::cluster::files::purge_beyond;
use crate::cluster::machines::{
    LogBytes, Three, caller, insist, register, totals, until, wide_rows,
};

const OFTEN: Duration = Duration::from_millis(50);

/// Returns the files below a directory whose names have a part, in the order of their names.
fn files(dir: &Path, part: &str) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).expect("lists").map(|entry| entry.expect("lists").path());
    let mut found: Vec<PathBuf> = paths
        .flat_map(|path| if path.is_dir() { files(&path, part) } else { vec![path] })
        .collect();
    found.retain(|path| path.file_name().is_some_and(|name| name.to_string_lossy().contains(part)));
    found.sort();
    found
}

/// Flips a bit in place: the node has its files open.
fn try_flip(path: &Path, at: u64) -> std::io::Result<()> {
    let file = std::fs::File::options().read(true).write(true).open(path)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, at)?;
    file.write_all_at(&[byte[0] ^ 1], at)
}

fn flip(path: &Path, at: u64) {
    try_flip(path, at).expect("the file has that byte");
}

/// Three members whose rows are in their logs alone, in more than one segment.
async fn with_rows() -> Three {
    let cluster = Three::with_log(LogBytes { max: 1 << 30, ..LogBytes::SHORT }).await;
    register(&cluster.nodes[0]).await;
    for first in [0, 100, 200, 300] {
        let rows = wide_rows(first..first + 100, 4_000);
        insist(async || {
            Box::pin(cluster.nodes[0].append(&caller(), "t", vec![rows.clone()])).await
        })
        .await;
    }
    cluster.check_same(400, 79_800).await;
    cluster
}

/// Three members that have purged their logs.
async fn with_snapshots() -> Three {
    let cluster = Three::with_log(LogBytes::SHORT).await;
    register(&cluster.nodes[0]).await;
    purge_beyond(&cluster.nodes, cluster.nodes[0].applied()).await;
    cluster
}

/// Does what `alluvium serve` does for a node that asks for it.
async fn reopen(cluster: &mut Three, place: usize) {
    let stopped = tokio::time::timeout(Duration::from_secs(60), cluster.nodes[place].stopped());
    let stopped = stopped.await;
    assert!(matches!(stopped, Ok(Some(Error::Reopen))), "{stopped:?}");
    cluster.restart(place).await;
}

async fn check_whole(cluster: Three) {
    let (count, sum, _) =
        insist(async || totals(&cluster.nodes[1], SqlOptions::default()).await).await;
    cluster.check_same(count, sum).await;
    assert_eq!(cluster.nodes[2].verify().await.expect("looks").damage, Vec::<String>::new());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_a_query_finds_damaged_is_repaired_from_the_others() {
    let mut cluster = with_rows().await;
    // Nothing of the log is in memory then.
    cluster.restart(2).await;
    let dir = cluster.members[2].path();
    flip(&files(&dir.join("wal"), "segment-")[0], 100_000);
    until("a query meets it", async || {
        let answer = totals(&cluster.nodes[2], SqlOptions::default()).await;
        answer.expect_err("its rows are damaged").kind() == ErrorKind::Corrupt
    })
    .await;
    reopen(&mut cluster, 2).await;
    assert!(dir.join("damaged-log.1").exists());
    check_whole(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_a_scrub_finds_damaged_is_repaired_once_the_others_can_do_without_the_node() {
    let mut cluster = with_rows().await;
    cluster.members[2].scrub_every = OFTEN;
    cluster.restart(2).await;
    cluster.nodes.remove(1).shutdown().await.expect("stops");
    let (dir, node) = (cluster.members[2].path(), &cluster.nodes[1]);
    flip(&files(&dir.join("wal"), "segment-")[0], 100_000);
    let before = node.status().await.expect("status").scrubs;
    until("it was found again and again", async || {
        let status = node.status().await.expect("status");
        before + 10 < status.scrubs && status.damage[0].starts_with("log: log segment 1 is corrupt")
    })
    .await;
    assert!(node.stopped().now_or_never().is_none(), "it is half of the majority");
    cluster.nodes.insert(1, cluster.members[1].open(&[]).await);
    reopen(&mut cluster, 2).await;
    check_whole(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_that_a_scrub_finds_damaged_is_built_anew() {
    let mut cluster = with_rows().await;
    cluster.members[2].scrub_every = OFTEN;
    cluster.restart(2).await;
    cluster.check_same(400, 79_800).await;
    let dir = cluster.members[2].path();
    // RocksDB adds and replaces files meanwhile, and a file is empty while it is written.
    let mut corrupted = BTreeSet::new();
    until("the scrub stops the node", async || {
        for file in files(&dir.join("meta"), ".sst") {
            if !corrupted.contains(&file) && try_flip(&file, 20).is_ok() {
                corrupted.insert(file);
            }
        }
        cluster.nodes[2].stopped().now_or_never().is_some()
    })
    .await;
    reopen(&mut cluster, 2).await;
    assert!(dir.join("meta.damaged.0").exists());
    check_whole(cluster).await;
}

/// Stops a member, and starts it with a log that needs no more snapshots; returns its newest.
async fn settle(cluster: &mut Three, place: usize) -> PathBuf {
    cluster.members[place].log.max = 1 << 30;
    cluster.restart(place).await;
    files(&cluster.members[place].path().join("snapshots"), ".alvs").pop().expect("it has purged")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_a_scrub_finds_damaged_is_made_anew_while_the_node_runs() {
    let mut cluster = with_snapshots().await;
    cluster.members[2].scrub_every = OFTEN;
    let newest = settle(&mut cluster, 2).await;
    flip(&newest, 100);
    until("another one stands there", async || {
        let dir = newest.parent().expect("it is in a directory");
        newest.with_extension("damaged").exists() && Some(&newest) <= files(dir, ".alvs").last()
    })
    .await;
    check_whole(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_a_newcomer_refuses_is_made_anew_and_sent_again() {
    let mut cluster = with_snapshots().await;
    let mut damaged = Vec::new();
    for place in 0..3 {
        damaged.push(settle(&mut cluster, place).await);
    }
    damaged.iter().for_each(|newest| flip(newest, 100));
    let applied = cluster.nodes[0].applied();
    cluster.join(|_open| {}).await;
    until("it has caught up", async || applied <= cluster.nodes[3].applied()).await;
    assert!(damaged.iter().any(|newest| newest.with_extension("damaged").exists()));
    check_whole(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lost_its_metadata_and_its_snapshot_starts_on_that_of_another() {
    let mut cluster = with_snapshots().await;
    let dir = cluster.members[2].path();
    // It knows the members by this one, and its log begins far behind it.
    let old = settle(&mut cluster, 2).await;
    let bytes = std::fs::read(&old).expect("readable");
    cluster.members[2].log = LogBytes::SHORT;
    cluster.restart(2).await;
    purge_beyond(&cluster.nodes, LogIndex(cluster.nodes[0].applied().0 + 1)).await;
    cluster.nodes.remove(2).shutdown().await.expect("stops");
    files(&dir.join("snapshots"), ".alvs").iter().for_each(|file| flip(file, 100));
    alluvium_stdx::durable::write(&old, &bytes).expect("writable");
    std::fs::remove_dir_all(dir.join("meta")).expect("it was there");
    cluster.nodes.push(cluster.members[2].open(&[]).await);
    check_whole(cluster).await;
}
