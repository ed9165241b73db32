//! Multipart uploads of large objects.

use alluvium_storage::{Bucket, Error, Put};
use bytes::Bytes;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;

use crate::server::{Fault, Operation, Server, briefly};

const MIB: usize = 1024 * 1024;

/// Returns an object of three parts that differ from each other.
fn large(seed: u8) -> Bytes {
    [vec![seed; 8 * MIB], vec![seed + 1; 8 * MIB], vec![seed + 2; 1]].concat().into()
}

fn key() -> Path {
    Path::from("large")
}

fn assert_stored(server: &Server, expected: &Bytes) {
    let state = server.state.borrow();
    assert_eq!(Vec::from_iter(state.objects.keys()), ["here/large"]);
    assert!(state.objects["here/large"] == *expected, "the object has other bytes");
}

fn open_uploads(server: &Server) -> usize {
    server.state.borrow().uploads.len()
}

/// Returns a bucket whose client has already found that the store supports multipart uploads.
async fn probed_bucket(server: &Server) -> Bucket {
    let bucket = server.bucket("s3://lake/here");
    bucket.put_new(&key(), large(0)).await.expect("put");
    bucket.delete(&key()).await.expect("delete");
    server.state.send_modify(|state| state.requests.clear());
    bucket
}

#[tokio::test]
async fn a_large_object_is_uploaded_in_parts_and_never_replaced() {
    let server = Server::start().await;
    let bucket = server.bucket("s3://lake/here");
    assert_eq!(bucket.put_new(&key(), large(0)).await.expect("put"), Put::Created);
    let parts = server.requests(Operation::UploadPart).into_iter();
    let parts = parts.filter(|part| part.key == "here/large");
    let mut sizes: Vec<_> = parts.map(|part| part.body.len()).collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [1, 8 * MIB, 8 * MIB]);
    assert_eq!(bucket.put_new(&key(), large(0)).await.expect("put"), Put::AlreadyIdentical);
    let error = bucket.put_new(&key(), large(7)).await.expect_err("it has other bytes");
    assert!(matches!(error, Error::Conflict { .. }), "{error:?}");
    assert_stored(&server, &large(0));
    bucket.store().put(&key(), large(7).into()).await.expect("an unconditional put replaces");
    assert_stored(&server, &large(7));
    assert_eq!((server.requests(Operation::Put).len(), open_uploads(&server)), (0, 0));
}

#[tokio::test]
async fn an_object_of_16_mib_is_uploaded_in_one_request() {
    let server = Server::start().await;
    let bytes = large(0).slice(..16 * MIB);
    server.bucket("s3://lake/here").put_new(&key(), bytes.clone()).await.expect("put");
    assert_eq!(server.state.borrow().requests.len(), 1);
    assert_stored(&server, &bytes);
}

#[tokio::test]
async fn a_store_without_safe_multipart_uploads_gets_one_conditional_put() {
    for (operation, fault, leaked) in [
        (Operation::CompleteUpload, Fault::IgnoreCondition, 0),
        (Operation::CompleteUpload, Fault::Status(501), 0),
        (Operation::CreateUpload, Fault::Status(405), 0),
        (Operation::AbortUpload, Fault::Status(403), 1),
    ] {
        let server = Server::start().await;
        server.inject(operation, fault);
        let bucket = server.bucket("s3://lake/here");
        assert_eq!(bucket.put_new(&key(), large(0)).await.expect("put"), Put::Created);
        let probes = server.requests(Operation::CreateUpload).len();
        let error = bucket.put_new(&key(), large(7)).await.expect_err("it has other bytes");
        assert!(matches!(error, Error::Conflict { .. }), "{fault:?}: {error:?}");
        assert_stored(&server, &large(0));
        assert_eq!(server.requests(Operation::Put).len(), 2, "{fault:?}");
        assert_eq!(server.requests(Operation::CreateUpload).len(), probes, "probed again");
        assert_eq!(open_uploads(&server), leaked, "{fault:?}");
    }
}

#[tokio::test]
async fn an_outage_during_the_probe_does_not_disable_multipart_uploads() {
    let server = Server::start().await;
    let bucket = server.bucket("s3://lake/here");
    server.inject(Operation::UploadPart, Fault::Status(503));
    let error = briefly(bucket.put_new(&key(), large(0))).await.expect_err("the store is down");
    assert!(error.is_transient(), "{error:?}");
    server.clear_faults();
    bucket.put_new(&key(), large(0)).await.expect("put");
    assert_stored(&server, &large(0));
    assert_eq!((server.requests(Operation::Put).len(), open_uploads(&server)), (0, 0));
}

#[tokio::test]
async fn a_failed_upload_is_aborted() {
    let server = Server::start().await;
    let bucket = probed_bucket(&server).await;
    for operation in [Operation::UploadPart, Operation::CompleteUpload] {
        server.clear_faults();
        server.inject(operation, Fault::Status(400));
        bucket.put_new(&key(), large(0)).await.expect_err("the store refuses");
        assert_eq!((server.keys().len(), open_uploads(&server)), (0, 0), "{operation:?}");
    }
    assert_eq!(server.requests(Operation::AbortUpload).len(), 2);
}

#[tokio::test]
async fn a_cancelled_upload_is_aborted() {
    let server = Server::start().await;
    let bucket = probed_bucket(&server).await;
    server.inject(Operation::UploadPart, Fault::Hang);
    let key = key();
    tokio::select! {
        put = bucket.put_new(&key, large(0)) => panic!("the upload ended: {put:?}"),
        () = server.wait_for(|state| 1 < state.requests.len()) => {}
    }
    assert_eq!(open_uploads(&server), 1);
    server.wait_for(|state| state.uploads.is_empty()).await;
    assert_eq!(server.keys(), [""; 0]);
}

#[tokio::test]
async fn an_upload_whose_last_response_was_lost_is_safe_to_retry() {
    let server = Server::start().await;
    let bucket = probed_bucket(&server).await;
    server.inject(Operation::CompleteUpload, Fault::LoseOneResponse);
    let error = bucket.put_new(&key(), large(0)).await.expect_err("the upload no longer exists");
    assert!(error.is_transient(), "{error:?}");
    assert_eq!(bucket.put_new(&key(), large(0)).await.expect("put"), Put::AlreadyIdentical);
    assert_eq!(open_uploads(&server), 0);
}

#[tokio::test]
async fn a_streamed_upload_sends_checksums_only_if_the_store_demands_them() {
    for is_locked in [false, true] {
        let server = Server::start().await;
        if is_locked {
            server.inject(Operation::UploadPart, Fault::DemandChecksum);
        }
        let store = server.open("s3://lake/here", &[]).expect("valid settings");
        let mut upload = store.put_multipart(&key()).await.expect("create");
        upload.put_part("value".into()).await.expect("part");
        upload.complete().await.expect("complete");
        assert_stored(&server, &"value".into());
        let part = server.requests(Operation::UploadPart).pop().expect("a part");
        assert_eq!(part.headers.contains_key("x-amz-checksum-sha256"), is_locked);
        assert_eq!(open_uploads(&server), 0);
    }
}
