//! The data files of members: those that a newcomer must have, and those that are damaged.

mod versions;

use std::path::{Path, PathBuf};
use std::time::Duration;

use alluvium_engine::{Error, Node, RegisterOptions, SqlOptions};
use alluvium_stdx::durable;
use alluvium_types::{BucketPlace, Credentials, ErrorKind, LogIndex};

use crate::cluster::machines::{
    LogBytes, Member, Three, caller, insist, register, rows, schema, totals, until, wide_rows,
};

/// Makes data files of ten rows each.
async fn seal(node: &Node, files: std::ops::Range<i64>) {
    for file in files {
        let rows = rows(file * 10..(file + 1) * 10);
        insist(async || Box::pin(node.append(&caller(), "t", vec![rows.clone()])).await).await;
        insist(async || Box::pin(node.seal(&caller(), "t")).await).await;
    }
}

fn votes(node: &Node) -> bool {
    let own = node.node_id();
    node.members().iter().any(|member| member.node == own && member.votes)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_makes_files_side_by_side() {
    let mut cluster = Three::start().await;
    register(&cluster.nodes[0]).await;
    seal(&cluster.nodes[0], 0..6).await;
    cluster.join(|gate| gate.shut_behind(1)).await;
    let gate = cluster.members[3].gate.clone();
    until("four of them are written and wait for their names", async || 5 <= gate.asked()).await;
    assert!(!votes(&cluster.nodes[3]), "it has none of them");
    gate.open();
    until("it has its vote", async || votes(&cluster.nodes[3])).await;
    assert_eq!(cluster.members[3].data_files(), cluster.members[0].data_files());
    cluster.check_same(60, (0..60).sum()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_has_no_vote_before_it_has_a_file_that_another_can_give() {
    let mut cluster = Three::start().await;
    register(&cluster.nodes[0]).await;
    seal(&cluster.nodes[0], 0..1).await;
    cluster.join(|gate| gate.refuse_behind(1)).await;
    let gate = cluster.members[3].gate.clone();
    // Twice a second a file, and several times a vote.
    until("it was refused again and again", async || 8 <= gate.asked()).await;
    let status = cluster.nodes[3].status().await.expect("status");
    assert_eq!((status.files_missing, status.job_errors.len()), (1, 1), "{status:?}");
    assert!(!votes(&cluster.nodes[3]), "the others may go with the only copies");
    gate.open();
    until("it has its vote", async || votes(&cluster.nodes[3])).await;
    cluster.check_same(10, (0..10).sum()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_in_a_shared_bucket_is_sealed_and_read_during_a_compaction() {
    let (cluster, shared) = (Three::start().await, tempfile::tempdir().expect("a directory"));
    let (leader, caller) = (&cluster.nodes[0], caller());
    let place = BucketPlace {
        url: format!("file://{}", shared.path().display()),
        endpoint: None,
        region: None,
        allow_http: false,
        credentials: Credentials::Environment,
    };
    leader.put_bucket(&caller, "lake", place, false).await.expect("is added");
    let options = RegisterOptions { bucket: "lake".to_owned(), ..RegisterOptions::keyed(&[]) };
    leader.register(&caller, "shared", schema(), options).await.expect("is new");
    register(leader).await;
    seal(leader, 0..2).await;
    cluster.check_same(20, (0..20).sum()).await;
    // The followers cannot store the output, so the leader's compaction waits for a majority.
    let gates = [&cluster.members[1].gate, &cluster.members[2].gate];
    gates.iter().for_each(|gate| gate.refuse_behind(0));
    let beside = async {
        until("the leader has the output", async || cluster.members[0].data_files().len() == 3)
            .await;
        leader.append(&caller, "shared", vec![rows(0..5)]).await.expect("appends");
        leader.seal(&caller, "shared").await.expect("seals");
        let result = leader.sql("SELECT * FROM shared", SqlOptions::default()).await;
        let batches = result.expect("plans").collect().await.expect("reads");
        assert_eq!(batches.iter().map(|batch| batch.num_rows()).sum::<usize>(), 5);
        assert_eq!(leader.status().await.expect("status").job_errors, Vec::<String>::new());
    };
    tokio::select! {
        ended = Box::pin(leader.compact(&caller, "t")) => panic!("they waited: {ended:?}"),
        () = Box::pin(beside) => {}
    }
    gates.iter().for_each(|gate| gate.open());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_not_attested_while_its_leader_has_the_only_copy() {
    let cluster = Three::start().await;
    register(&cluster.nodes[0]).await;
    let gates = [&cluster.members[1].gate, &cluster.members[2].gate];
    let before = gates[0].asked();
    gates.iter().for_each(|gate| gate.refuse_behind(0));
    let mut sealed = Box::pin(seal(&cluster.nodes[0], 0..1));
    let refused = until("the leader has it, and the others tried again and again", async || {
        cluster.members[0].data_files().len() == 1 && before + 4 <= gates[0].asked()
    });
    tokio::select! {
        () = &mut sealed => panic!("an expire would leave its rows on one disk"),
        () = refused => gates[0].open(),
    }
    sealed.await;
    assert_eq!(cluster.members[2].data_files().len(), 0, "a majority is enough");
    gates[1].open();
    cluster.check_same(10, (0..10).sum()).await;
    cluster.stop().await;
}

/// Three members, of which the third lacks the last of so many files and cannot write it.
async fn with_one_behind(files: u8) -> Three {
    let cluster = Three::start().await;
    register(&cluster.nodes[0]).await;
    seal(&cluster.nodes[0], 1..files.into()).await;
    let third = &cluster.members[2];
    until("it has those", async || third.data_files().len() + 1 == usize::from(files)).await;
    third.gate.refuse_behind(0);
    seal(&cluster.nodes[0], 0..1).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_not_removed_before_a_majority_of_those_that_stay_has_their_files() {
    let cluster = with_one_behind(3).await;
    // The only copies, and one of the two; asked of one that stays, and of one that leaves.
    let (all, one) = tokio::join!(cluster.nodes[2].remove(&[1, 2]), cluster.nodes[1].remove(&[2]));
    for refused in [all, one] {
        let is_named = matches!(&refused, Err(Error::CopyLeaves { dataset, .. }) if dataset == "t");
        assert!(is_named, "{refused:?}");
    }
    assert_eq!(cluster.nodes[0].members().len(), 3);
    cluster.members[2].gate.open();
    cluster.check_same(30, (0..30).sum()).await;
    cluster.nodes[0].remove(&[2]).await.expect("both have all");
    assert_eq!(cluster.nodes[0].members().len(), 2);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_member_is_removed_whatever_the_others_lack_and_a_living_one_not_beside_it() {
    let mut cluster = with_one_behind(2).await;
    cluster.nodes.remove(1).shutdown().await.expect("ends");
    let refused = cluster.nodes[0].remove(&[3]).await.expect_err("one of two would answer");
    assert!(refused.to_string().contains("(unreachable voters: 2)"), "{refused}");
    cluster.nodes[0].remove(&[2]).await.expect("it gives nothing");
    assert_eq!(cluster.nodes[0].members().len(), 2);
    cluster.members[2].gate.open();
    cluster.stop().await;
}

/// Writes until the logs of all begin behind an index.
pub(crate) async fn purge_beyond(nodes: &[Node], index: LogIndex) {
    let mut next = 1_000_000;
    until("the logs begin later", async || {
        // Small ones: a purge leaves some behind, however long these are.
        let rows = wide_rows(next..next + 5, 4_000);
        next += 5;
        insist(async || Box::pin(nodes[0].append(&caller(), "t", vec![rows.clone()])).await).await;
        for node in nodes {
            if node.status().await.expect("status").log.0 <= index {
                return false;
            }
        }
        true
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_votes_without_a_file_that_no_member_has_and_says_so() {
    let mut cluster = Three::with_log(LogBytes::SHORT).await;
    register(&cluster.nodes[0]).await;
    seal(&cluster.nodes[0], 0..1).await;
    until("all have the file", async || {
        cluster.members.iter().all(|member| member.data_files().len() == 1)
    })
    .await;
    let lost: Vec<PathBuf> = cluster.members.iter().map(data_file).collect();
    purge_beyond(&cluster.nodes, cluster.nodes[0].applied()).await;
    // The short log seals in the background. A file attested after the vote would be missing too.
    insist(async || Box::pin(cluster.nodes[0].seal(&caller(), "t")).await).await;
    until("no file is planned", async || {
        cluster.nodes[0].status().await.expect("status").jobs == 0
    })
    .await;
    for file in lost {
        std::fs::remove_file(file).expect("it was there");
    }
    cluster.join(|_open| {}).await;
    until("it has its vote", async || votes(&cluster.nodes[3])).await;
    let status = cluster.nodes[3].status().await.expect("status");
    assert_eq!(status.files_missing, 1, "{status:?}");
    let is_told = |error: &String| {
        error.contains("no member has it; it holds 10 rows written by log entries ")
            && error.contains("in table \"t\"")
    };
    assert!(status.job_errors.iter().any(is_told), "{status:?}");
    let error = totals(&cluster.nodes[3], SqlOptions::default()).await.expect_err("rows are lost");
    assert!(matches!(error, Error::FileNotHere { .. }), "{error:?}");
    cluster.stop().await;
}

/// Returns the one data file of a member.
fn data_file(member: &Member) -> PathBuf {
    let files = member.data_files();
    let mut names = files.keys();
    let name = names.next().expect("there is one");
    assert_eq!(names.next(), None, "there is one");
    member.path().join("buckets").join(name)
}

fn damage(file: &Path) {
    let mut bytes = std::fs::read(file).expect("readable");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    durable::write(file, &bytes).expect("writable");
}

/// Three members with one data file of ten rows, which none can make again: what it was made of is gone.
async fn compacted() -> Three {
    let cluster = Three::start().await;
    register(&cluster.nodes[0]).await;
    seal(&cluster.nodes[0], 0..2).await;
    insist(async || Box::pin(cluster.nodes[0].compact(&caller(), "t")).await).await;
    insist(async || Box::pin(cluster.nodes[0].expire(&caller(), "t", None)).await).await;
    until("each has the compacted file alone", async || {
        cluster.members.iter().all(|member| member.data_files().len() == 1)
    })
    .await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_or_missing_data_file_is_read_from_another_member_while_the_node_runs() {
    let cluster = compacted().await;
    let (member, node) = (&cluster.members[2], &cluster.nodes[2]);
    let (file, whole) = (data_file(member), member.data_files());
    let harms: [fn(&Path); 3] = [
        damage,
        |file| std::fs::remove_file(file).expect("it was there"),
        |file| {
            durable::write(file, b"short").expect("writable");
        },
    ];
    for harm in harms {
        harm(&file);
        let mut refused = 0;
        until("the file has its bytes again", async || {
            match totals(node, SqlOptions::default()).await {
                Ok((count, sum, _)) => assert_eq!((count, sum), (20, (0..20).sum())),
                Err(error) => {
                    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error:?}");
                    refused += 1;
                }
            }
            member.data_files() == whole
        })
        .await;
        assert!(refused > 0, "nobody met the damage");
        insist(async || totals(node, SqlOptions::default()).await).await;
        let status = node.status().await.expect("status");
        assert_eq!((status.files_missing, status.job_errors), (0, vec![]));
    }
    cluster.check_same(20, (0..20).sum()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_data_file_that_a_compaction_meets_is_replaced_and_the_compaction_goes_on() {
    let cluster = compacted().await;
    damage(&data_file(&cluster.members[0]));
    seal(&cluster.nodes[0], 2..3).await;
    // Who asks may be told of the first try.
    drop(Box::pin(cluster.nodes[0].compact(&caller(), "t")).await);
    until("each has its inputs and what was made of them", async || {
        let files = cluster.members[1].data_files();
        files.len() == 3 && cluster.members[0].data_files() == files
    })
    .await;
    cluster.check_same(30, (0..30).sum()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_data_file_that_a_scrub_finds_is_replaced() {
    let mut cluster = compacted().await;
    cluster.members[2].scrub_every = Duration::from_millis(50);
    cluster.restart(2).await;
    let (file, whole) = (data_file(&cluster.members[2]), cluster.members[2].data_files());
    damage(&file);
    until("it has its bytes again", async || cluster.members[2].data_files() == whole).await;
    until("the scrub finds nothing more", async || {
        let status = cluster.nodes[2].status().await.expect("status");
        status.damage.is_empty() && status.files_missing == 0
    })
    .await;
    cluster.check_same(20, (0..20).sum()).await;
    cluster.stop().await;
}
