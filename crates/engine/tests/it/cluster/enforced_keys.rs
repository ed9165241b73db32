//! A leader looks new keys up without a read index, so it may have stopped leading meanwhile.

use alluvium_engine::TombstoneKeys;
use futures::future::join_all;

use crate::cluster::machines::{Three, caller, insist, rows};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_key_is_added_once_while_the_leader_changes() {
    let three = Three::start().await;
    let nodes = &three.nodes;
    let create = "CREATE TABLE t (id TEXT PRIMARY KEY ENFORCED, n BIGINT)";
    insist(async || nodes[0].execute(&caller(), create).await).await;
    nodes[0].append(&caller(), "t", vec![rows(1..2)]).await.expect("is new");
    let [mut freed, mut taken] = [(); 2].map(|()| nodes[0].appender(caller(), "t", false));
    freed.push(rows(1..2)).await.expect("fits");
    taken.push(rows(2..3)).await.expect("fits");
    nodes[0].transfer_leader(2).await.expect("transfers");
    let keys = TombstoneKeys::Predicate("n = 1".to_owned());
    nodes[1].tombstone(&caller(), "t", keys).await.expect("deletes");
    nodes[1].append(&caller(), "t", vec![rows(2..3)]).await.expect("is new");
    let (freed, taken) = tokio::join!(freed.finish(), taken.finish_combined());
    freed.expect("its key was deleted");
    assert!(taken.expect_err("its key exists").to_string().contains("(id)=("));

    for n in 3..30 {
        let racing = [0, 1, 1, 1, 1, 2].map(|place| async move {
            let mut appender = nodes[place].appender(caller(), "t", false);
            appender.push(rows(n..n + 1)).await?;
            appender.finish_combined().await
        });
        let added = join_all(racing).await;
        assert_eq!(added.iter().flatten().count(), 1, "{added:?}");
    }
    three.check_same(29, (1..30).sum()).await;
    three.stop().await;
}
