//! Buckets that each member has in its memory.

use alluvium_engine::{Node, RegisterOptions};
use alluvium_types::{BucketPlace, Credentials, ErrorKind};

use crate::cluster::{Three, caller, check_same, data_files, rows, schema, until};
use crate::support::Lake;

async fn add(node: &Node, name: &str) {
    let (url, credentials) = ("memory://".to_owned(), Credentials::Environment);
    let place = BucketPlace { url, endpoint: None, region: None, allow_http: false, credentials };
    node.put_bucket(&caller(), name, place, false).await.expect("adds it");
}

/// Makes `t` in the bucket `fast`, with 100 rows in one file that no log can make again: its inputs are deleted.
async fn fill(node: &Node) {
    let options = RegisterOptions { bucket: "fast".to_owned(), ..RegisterOptions::keyed(&["id"]) };
    node.register(&caller(), "t", schema(), options).await.expect("registers");
    for part in [0..50, 50..100] {
        node.append(&caller(), "t", vec![rows(part)]).await.expect("acknowledged");
        node.seal(&caller(), "t").await.expect("seals");
    }
    node.compact(&caller(), "t").await.expect("compacts");
    node.expire(&caller(), "t", None).await.expect("expires");
}

async fn remove(node: &Node, name: &str) {
    until("nothing is in it", || async { node.drop_bucket(&caller(), name).await.is_ok() }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_in_memory_is_on_every_member_and_outlives_their_restarts_one_by_one() {
    let mut three = Three::start().await;
    add(&three.nodes[1], "fast").await;
    add(&three.nodes[2], "other").await;
    fill(&three.nodes[2]).await;
    add(&three.nodes[0], "fast").await;
    check_same(&three.nodes, 100, (0..100).sum()).await;
    for at in 0..3 {
        three.close(at).await;
        three.open(at).await;
        check_same(&three.nodes, 100, (0..100).sum()).await;
        assert!(data_files(&three.path(at)).is_empty(), "nothing lies on a disk");
        let buckets = three.nodes[at].bucket_list().await.expect("lists");
        assert!(buckets.iter().all(|bucket| bucket.problem.is_none()), "{buckets:?}");
    }
    let used = three.nodes[0].drop_bucket(&caller(), "fast").await.expect_err("it is in use");
    assert_eq!(used.kind(), ErrorKind::Conflict, "{used}");
    for (from, to) in [("fast", "other"), ("other", "local")] {
        three.nodes[1].move_dataset(&caller(), "t", to).await.expect("moves");
        remove(&three.nodes[1], from).await;
        check_same(&three.nodes, 100, (0..100).sum()).await;
    }
    three.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_that_no_memory_has_any_more_fail_their_reads_and_no_others() {
    let lake = Lake::new().await;
    add(&lake.node, "fast").await;
    fill(&lake.node).await;
    let object = lake.node.put_blob(&caller(), ("fast", "a"), "bytes".into()).await;
    assert_eq!(object.expect_err("one member would have it").kind(), ErrorKind::InvalidArgument);
    let sum = "SELECT sum(n) FROM t";
    assert_eq!(lake.number(sum).await.expect("answers"), 4_950);
    let lake = lake.restart().await;
    let lost = lake.number(sum).await.expect_err("its file is gone");
    assert_eq!(lost.kind(), ErrorKind::Corrupt, "{lost}");
    lake.node.drop_dataset(&caller(), "t").await.expect("drops");
    fill(&lake.node).await;
    assert_eq!(lake.number(sum).await.expect("answers"), 4_950);
    lake.node.drop_dataset(&caller(), "t").await.expect("drops");
    remove(&lake.node, "fast").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_all_lost_their_memory_say_so_and_go_on() {
    let mut three = Three::start().await;
    add(&three.nodes[0], "fast").await;
    fill(&three.nodes[0]).await;
    check_same(&three.nodes, 100, (0..100).sum()).await;
    for at in (0..3).rev() {
        three.close(at).await;
    }
    let opened = three.tuned.iter().cloned().map(Node::open);
    three.nodes = futures::future::try_join_all(opened).await.expect("open again");
    for node in &three.nodes {
        let lost = crate::server::query_text(node, "SELECT sum(n) FROM t").await;
        let lost = lost.expect_err("its file is gone");
        assert!(lost.to_string().contains("data file"), "{lost}");
    }
    three.nodes[1].drop_dataset(&caller(), "t").await.expect("drops");
    remove(&three.nodes[1], "fast").await;
    three.stop().await;
}
