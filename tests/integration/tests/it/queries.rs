//! What a node is asked now, and how somebody ends it.

use std::time::Duration;

use alluvium_engine::{Node, SqlOptions};
use futures::StreamExt as _;

use crate::cluster::until;
use crate::support::{Lake, caller};

/// Each row with each row: nobody waits for its end.
const ENDLESS: &str = "SELECT a.value FROM generate_series(1, 1000000) AS a \
                       JOIN generate_series(1, 1000000) AS b ON a.value + b.value < 0";

async fn running(lake: &Lake) -> i64 {
    lake.number("SELECT count(*) FROM system.queries WHERE sql LIKE '%generate_series%'")
        .await
        .expect("answers")
        // The question is one of them.
        - 1
}

/// Ends those that are endless, and says how many there were.
async fn end(lake: &Lake) -> i64 {
    let ended = "SELECT CAST(count(cancel_query(id)) AS BIGINT) \
                 FROM system.queries WHERE sql LIKE 'SELECT a.value%'";
    lake.number(ended).await.expect("ends them, and not itself")
}

async fn begin(node: &Node) -> alluvium_engine::QueryStream {
    node.sql(ENDLESS, SqlOptions::default()).await.expect("begins")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_is_listed_while_it_runs_and_ends_when_somebody_says_so() {
    let lake = Lake::new().await;
    let mut stream = begin(&lake.node).await;
    assert_eq!(running(&lake).await, 1);
    let reading = async { stream.next().await.expect("it does not end by itself") };
    let ending = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert_eq!(end(&lake).await, 1);
    };
    let (ended, ()) = tokio::join!(reading, ending);
    let ended = ended.expect_err("it has no rows");
    assert!(ended.to_string().contains("cancelled"), "{ended}");
    until("it is no more", || async { running(&lake).await == 0 }).await;
    assert_eq!(end(&lake).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_that_nobody_reads_gives_back_what_it_holds_when_it_is_ended() {
    let lake = Lake::new().await;
    let mut held = begin(&lake.node).await;
    assert_eq!(end(&lake).await, 1);
    until("it is no more", || async { running(&lake).await == 0 }).await;
    let ended = held.next().await.expect("it says why").expect_err("it has no rows");
    assert!(ended.to_string().contains("cancelled"), "{ended}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_keeps_others_from_asking_what_runs() {
    let lake = Lake::new().await;
    let ask = async || lake.node.sql("SELECT id FROM system.queries", SqlOptions::default()).await;
    // They hold all memory that there is for such questions, and nobody reads them.
    let held = [ask().await.expect("begins"), ask().await.expect("begins")];
    until("others are answered", || async { ask().await.is_ok() }).await;
    drop(held);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_password_is_not_shown_while_its_statement_waits_and_a_delete_is_ended_like_a_query() {
    let lake = Lake::keyed().await;
    lake.append(&[("a", 1)]).await;
    let threads = std::thread::available_parallelism().map_or(1, usize::from).max(2);
    // All places of those that keep rows, and of those that hand them on.
    let mut sleeping = Vec::new();
    let sorted = ["SELECT pg_sleep(600) ORDER BY 1"; 2];
    let plain = vec!["SELECT pg_sleep(600)"; 4 * threads];
    for long in sorted.into_iter().chain(plain) {
        let mut query = lake.node.sql(long, SqlOptions::default()).await.expect("has its turn");
        // One that was never read would yield its slot.
        assert!(futures::poll!(query.next()).is_pending());
        sleeping.push(query);
    }
    let listed = async |like: &str| {
        let text = format!("SELECT count(*) FROM system.queries WHERE sql LIKE '{like}'");
        lake.number(&text).await.expect("answers")
    };
    let user = lake.node.sql("CREATE USER ada PASSWORD 'a-long-secret'", SqlOptions::default());
    let delete = async { lake.node.execute(&caller(), "DELETE FROM t WHERE value = 1").await };
    let watch = async {
        let all = i64::try_from(sleeping.len()).expect("few") + 3;
        until("both wait", || async { listed("%").await == all }).await;
        assert_eq!(listed("CREATE%").await, 0);
        let end = "SELECT CAST(count(cancel_query(id)) AS BIGINT) FROM system.queries \
                   WHERE sql LIKE 'DELETE FROM t WHERE%' OR sql LIKE '(a statement%'";
        assert_eq!(lake.number(end).await.expect("ends them"), 2);
    };
    let (user, delete, ()) = tokio::join!(user, delete, watch);
    for ended in [user.map(drop), delete.map(drop)] {
        let ended = ended.expect_err("it was ended");
        assert!(ended.to_string().contains("cancelled"), "{ended}");
    }
    drop(sleeping);
    assert_eq!(lake.rows().await.len(), 1);
}
