//! Deletes on stores with and without `DeleteObjects`.

use alluvium_storage::Error;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use object_store::path::Path;

use crate::server::{Fault, Operation, Server, briefly};

#[tokio::test]
async fn a_store_without_bulk_delete_passes_the_check_and_deletes_objects() {
    for status in [400, 403, 404, 405, 501] {
        let server = Server::start().await;
        server.inject(Operation::BulkDelete, Fault::Status(status));
        let bucket = server.bucket("s3://lake/a+b");
        bucket.try_conditional_put(1).await.expect("the store is usable");
        assert_eq!(server.keys(), [""; 0], "status {status}");
        let bulk_requests = server.requests(Operation::BulkDelete).len();
        bucket.put_new(&Path::from("key"), "value".into()).await.expect("put");
        bucket.delete(&Path::from("key")).await.expect("delete");
        bucket.delete(&Path::from("key")).await.expect("a missing object is no error");
        assert_eq!(server.keys(), [""; 0], "status {status}");
        assert_eq!(server.requests(Operation::BulkDelete).len(), bulk_requests, "tried again");
    }
}

#[tokio::test]
async fn many_objects_are_deleted_in_order_with_or_without_bulk_delete() {
    for (fault, single_requests) in [(None, 0), (Some(Fault::Status(405)), 3)] {
        let server = Server::start().await;
        fault.into_iter().for_each(|fault| server.inject(Operation::BulkDelete, fault));
        let store = server.open("s3://lake", &[]).expect("valid settings");
        let keys = ["c", "a é", "b%20"].map(|key| Path::parse(key).expect("a key"));
        for key in &keys {
            store.put(key, "value".into()).await.expect("put");
        }
        let deleted = store.delete_stream(stream::iter(keys.clone().map(Ok)).boxed());
        assert_eq!(deleted.try_collect::<Vec<_>>().await.expect("delete"), keys);
        assert_eq!(server.keys(), [""; 0]);
        assert_eq!(server.requests(Operation::BulkDelete).len(), 1);
        assert_eq!(server.requests(Operation::Delete).len(), single_requests);
    }
}

#[tokio::test]
async fn a_single_delete_is_retried_and_its_failure_is_reported() {
    let server = Server::start().await;
    let (bucket, key) = (server.bucket("s3://lake"), Path::from("key"));
    bucket.put_new(&key, "value".into()).await.expect("put");
    server.inject(Operation::BulkDelete, Fault::Status(405));
    for (status, is_transient) in [(403, false), (503, true)] {
        server.inject(Operation::Delete, Fault::Status(status));
        let error = briefly(bucket.delete(&key)).await.expect_err("the store refuses");
        assert!(matches!(error, Error::Store { .. }), "{error:?}");
        assert_eq!(error.is_transient(), is_transient, "{error:?}");
        assert!(format!("{error:?}").contains(&status.to_string()), "{error:?}");
    }
    assert_eq!(server.keys(), ["key"]);
    server.inject(Operation::Delete, Fault::LoseOneResponse);
    bucket.delete(&key).await.expect("the retry finds it deleted");
    assert_eq!(server.keys(), [""; 0]);
}

#[tokio::test]
async fn an_outage_does_not_disable_bulk_delete() {
    let server = Server::start().await;
    let bucket = server.bucket("s3://lake");
    server.inject(Operation::BulkDelete, Fault::Status(503));
    let error = briefly(bucket.delete(&Path::from("key"))).await.expect_err("the store is down");
    assert!(error.is_transient(), "{error:?}");
    assert!(server.requests(Operation::Delete).is_empty());
}
