//! Members that store different bytes of the same data file, as with different Parquet libraries.

use std::path::PathBuf;
use std::pin::Pin;

use alluvium_engine::{RegisterOptions, SqlOptions};
use alluvium_parquet::{Codec, ParquetTableWriter, Projection, Recipe, read_file};
use alluvium_stdx::durable;
use arrow::array::RecordBatch;

use super::{damage, data_file, seal, votes};
use crate::cluster::machines::{
    Gate, Member, Three, caller, register, rows, schema, totals, until,
};

type Sealing = Pin<Box<dyn Future<Output = ()>>>;

/// Starts to seal ten rows. Returns when nodes 2 and 3 have the file and the leader's write is held
/// at its gate.
async fn start_sealing(cluster: &Three) -> Sealing {
    register(&cluster.nodes[0]).await;
    cluster.members[0].gate.shut();
    let leader = cluster.nodes[0].clone();
    let mut sealing: Sealing = Box::pin(async move { seal(&leader, 0..1).await });
    let has_file = |member: &Member| member.data_files().len() == 1;
    let written = async || cluster.members[1..3].iter().all(has_file);
    before_the_attest(&mut sealing, until("two followers have the file", written)).await;
    until_followers_are_idle(cluster).await;
    sealing
}

/// Waits until nodes 2 and 3 have read their file back, so that a test can change it. They write one
/// file at a time, so a refused write for another table proves that. Their gates keep refusing.
async fn until_followers_are_idle(cluster: &Three) {
    let (node, caller) = (&cluster.nodes[0], caller());
    let gates = [&cluster.members[1].gate, &cluster.members[2].gate];
    gates.iter().for_each(|gate| gate.refuse_behind(0));
    let before = gates.map(Gate::asked);
    node.register(&caller, "u", schema(), RegisterOptions::keyed(&["id"])).await.expect("created");
    Box::pin(node.append(&caller, "u", vec![rows(0..1)])).await.expect("appended");
    let refused = async || gates.iter().zip(before).all(|(gate, before)| before < gate.asked());
    tokio::select! {
        sealed = Box::pin(node.seal(&caller, "u")) => panic!("no member can write it: {sealed:?}"),
        () = until("both were refused", refused) => {}
    }
    node.drop_and_purge(&caller, "u").await.expect("dropped");
    for node in &cluster.nodes[1..3] {
        let is_idle = async || node.status().await.expect("status").job_errors.is_empty();
        until("it has stopped trying", is_idle).await;
    }
}

async fn before_the_attest(sealing: &mut Sealing, wait: impl Future<Output = ()>) {
    tokio::select! {
        () = sealing => panic!("the file was attested before a majority had the same bytes"),
        () = wait => {}
    }
}

/// Rewrites the first `count` rows of a member's file with another codec; returns the new bytes.
fn rewrite(member: &Member, count: usize) -> Vec<u8> {
    let path = data_file(member);
    let batches = read_file(std::fs::read(&path).expect("readable").into(), &Projection::All);
    let batch: RecordBatch = batches.expect("a Parquet file")[0].slice(0, count);
    let recipe = Recipe { codec: Codec::Snappy, ..Recipe::standard() };
    let file = ParquetTableWriter::write_all(&batch.schema(), &recipe, [&batch]).expect("written");
    durable::write(&path, &file.bytes).expect("writable");
    file.bytes.to_vec()
}

fn content(member: &Member) -> Option<Vec<u8>> {
    member.data_files().into_values().next()
}

fn candidates(member: &Member) -> usize {
    let mut directories: Vec<PathBuf> = vec![member.path().join("buckets/local/candidates")];
    let mut count = 0;
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            match entry.path().is_dir() {
                true => directories.push(entry.path()),
                false => count += 1,
            }
        }
    }
    count
}

/// Opens all gates, and checks that every member ends with these bytes and nothing else.
async fn check_all_have(cluster: &Three, bytes: &[u8]) {
    cluster.members.iter().for_each(|member| member.gate.open());
    let has_them =
        |member: &Member| content(member).as_deref() == Some(bytes) && candidates(member) == 0;
    until("all have the attested bytes", async || cluster.members.iter().all(has_them)).await;
    cluster.check_same(10, (0..10).sum()).await;
    for node in &cluster.nodes {
        until("no job fails", async || node.status().await.expect("status").job_errors.is_empty())
            .await;
    }
}

/// Waits until a member whose gate refuses writes has tried to store the leader's bytes.
async fn until_it_tries_to_copy(member: &Member) {
    let before = member.gate.asked();
    until("it tries to store a copy", async || before < member.gate.asked()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_with_different_bytes_counts_only_after_it_has_copied_the_leaders() {
    let cluster = Three::start().await;
    let mut sealing = start_sealing(&cluster).await;
    let original = content(&cluster.members[1]).expect("written");
    rewrite(&cluster.members[1], 10);
    std::fs::remove_file(data_file(&cluster.members[2])).expect("it was there");
    cluster.members[0].gate.open();
    before_the_attest(&mut sealing, until_it_tries_to_copy(&cluster.members[1])).await;
    cluster.members[1].gate.open();
    sealing.await;
    assert_eq!(content(&cluster.members[2]), None, "the majority was nodes 1 and 2");
    check_all_have(&cluster, &original).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_write_different_bytes_fetch_the_attested_file() {
    let mut cluster = Three::start().await;
    let sealing = start_sealing(&cluster).await;
    // Like members of an older release, these two store nothing but their own version.
    let attested = rewrite(&cluster.members[1], 10);
    assert_eq!(rewrite(&cluster.members[2], 10), attested);
    cluster.members[0].gate.open();
    sealing.await;
    assert_eq!(totals(&cluster.nodes[0], SqlOptions::default()).await.expect("rows").0, 10);
    assert_eq!(content(&cluster.members[0]).as_ref(), Some(&attested));
    check_all_have(&cluster, &attested).await;

    // A new member writes the file from the log, after the attest.
    cluster.join(|_open| {}).await;
    until("it has its vote", async || votes(&cluster.nodes[3])).await;
    check_all_have(&cluster, &attested).await;

    // So does a member whose file is corrupt.
    damage(&data_file(&cluster.members[1]));
    cluster.check_same(10, (0..10).sum()).await;
    check_all_have(&cluster, &attested).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_does_not_adopt_a_file_with_different_rows() {
    let cluster = Three::start().await;
    let mut sealing = start_sealing(&cluster).await;
    let original = content(&cluster.members[1]).expect("written");
    assert_eq!(rewrite(&cluster.members[1], 9), rewrite(&cluster.members[2], 9));
    cluster.members[0].gate.open();
    let tried = async {
        tokio::join!(
            until_it_tries_to_copy(&cluster.members[1]),
            until_it_tries_to_copy(&cluster.members[2])
        );
    };
    before_the_attest(&mut sealing, tried).await;
    assert_eq!(candidates(&cluster.members[0]), 0);
    cluster.members[1].gate.open();
    sealing.await;
    // Node 3 never got the leader's bytes. To it, the change is corruption, which a query finds.
    cluster.members[2].gate.open();
    cluster.check_same(10, (0..10).sum()).await;
    check_all_have(&cluster, &original).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_version_of_a_planned_file_is_lost_in_a_restart_or_a_leader_change() {
    let mut cluster = Three::start().await;
    cluster.join(|_open| {}).await;
    until("it has its vote", async || votes(&cluster.nodes[3])).await;
    cluster.members[3].gate.refuse_behind(0);
    let mut sealing = start_sealing(&cluster).await;
    let original = content(&cluster.members[1]).expect("written");
    let other = rewrite(&cluster.members[1], 10);
    std::fs::remove_file(data_file(&cluster.members[2])).expect("it was there");
    cluster.members[..2].iter().for_each(|member| member.gate.open());
    let copied = until("it has the leader's bytes", async || candidates(&cluster.members[1]) == 1);
    before_the_attest(&mut sealing, copied).await;
    assert_eq!(content(&cluster.members[1]), Some(other), "it keeps its own version too");

    // It writes the file again, with different bytes, and keeps the earlier ones.
    cluster.restart(1).await;
    let second = &cluster.members[1];
    let rewritten = async || content(second).as_ref() == Some(&original);
    before_the_attest(&mut sealing, until("it has written the file again", rewritten)).await;
    assert_eq!(candidates(second), 2);

    cluster.nodes[0].transfer_leader(2).await.expect("node 2 leads");
    assert_eq!(candidates(second), 2);
    cluster.members[2].gate.open();
    sealing.await;
    check_all_have(&cluster, &original).await;
    cluster.stop().await;
}
