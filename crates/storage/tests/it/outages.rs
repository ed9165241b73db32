//! Retries, and what errors show.

use std::time::Duration;

use alluvium_storage::patience::with_retry_time;
use futures::TryStreamExt as _;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;

use crate::server::{Fault, Operation, Server};

#[tokio::test]
async fn every_operation_outlasts_throttling() {
    let server = Server::start().await;
    let store = server.open("s3://lake", &[]).expect("valid settings");
    let [old, new, gone] = ["old", "new", "gone"].map(Path::from);
    store.put(&old, "value".into()).await.expect("put");
    for operation in [Operation::Put, Operation::Get, Operation::List, Operation::BulkDelete] {
        server.inject(operation, Fault::Throttle(5));
    }
    let listed = store.list(None).try_collect::<Vec<_>>();
    let put = store.put(&new, "value".into());
    futures::try_join!(put, store.get(&old), listed, store.delete(&gone)).expect("all succeed");
    assert_eq!(server.keys(), ["new", "old"]);
}

#[tokio::test]
async fn a_long_outage_is_waited_for_only_once() {
    let server = Server::start().await;
    let (bucket, key) = (server.bucket("s3://lake"), Path::from("key"));
    server.inject(Operation::Get, Fault::Status(503));
    let mut sent = Vec::new();
    let (begun, retry_time) = (tokio::time::Instant::now(), Duration::from_secs(2));
    // The first read ends early if its next pause, which is random, would pass the retry time.
    for start in [begun, begun + retry_time] {
        tokio::time::sleep_until(start).await;
        let read = with_retry_time(retry_time, bucket.head(&key));
        assert!(read.await.expect_err("the store is down").is_transient());
        sent.push(server.requests(Operation::Get).len());
    }
    assert_eq!(sent[1] - sent[0], 4, "one attempt and the quick retries");
}

#[tokio::test]
async fn no_error_shows_the_session_token() {
    let server = Server::start().await;
    let store = server.open("s3://lake", &[("AWS_SESSION_TOKEN", "hush")]).expect("valid settings");
    for operation in [Operation::Put, Operation::Get, Operation::List] {
        server.inject(operation, Fault::EchoToken);
    }
    let key = Path::from("key");
    for error in [
        store.put(&key, "value".into()).await.expect_err("refused"),
        store.get(&key).await.expect_err("refused"),
        store.list(None).try_next().await.expect_err("refused"),
    ] {
        let shown = format!("{error} {error:?}");
        assert!(shown.contains("ExpiredToken") && !shown.contains("hush"), "{shown}");
    }
}
