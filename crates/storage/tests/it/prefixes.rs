//! Prefixes with characters that a URL percent-encodes.

use alluvium_storage::{Bucket, BucketIdentity, Error, Opening};
use object_store::path::Path;
use uuid::Uuid;

use crate::server::{Fault, Operation, Server};

const LITERAL: &str = "s3://lake/my données";
/// Where earlier versions store the objects of [`LITERAL`]. A client of this URL acts like them.
const ENCODED: &str = "s3://lake/my%20donn%C3%A9es";
const IDENTITY: BucketIdentity =
    BucketIdentity { cluster: Uuid::from_u128(1), bucket: Uuid::from_u128(2) };

async fn claim_and_put(bucket: &Bucket, key: &str) {
    bucket.check_identity(&IDENTITY, Opening::Claim).await.expect("claim");
    bucket.put_new(&Path::from(key), "value".into()).await.expect("put");
}

async fn has(bucket: &Bucket, key: &str) -> bool {
    bucket.get(&Path::from(key)).await.expect("get").is_some()
}

#[tokio::test]
async fn a_prefix_is_stored_as_it_is_written() {
    for (url, prefix) in [
        (LITERAL, "my données"),
        ("s3://lake/a b/{c}/", "a b/{c}"),
        ("s3://lake/50% off", "50% off"),
        ("s3://lake/a%20b", "a%20b"),
        ("s3://lake/x/%2E%2e/a b", "a b"),
        ("s3://lake/plain", "plain"),
    ] {
        let server = Server::start().await;
        claim_and_put(&server.bucket(url), "data/one").await;
        let keys = server.keys();
        assert!(keys.contains(&format!("{prefix}/data/one")), "{url}: {keys:?}");
        let other = server.bucket(url);
        other.check_identity(&IDENTITY, Opening::Existing).await.expect("the marker is found");
        let listed = other.list_outside(&Path::from("data")).await.expect("list");
        assert_eq!(listed, [Path::from("data/one")], "{url}");
        other.delete(&listed[0]).await.expect("delete");
        assert!(!has(&other, "data/one").await, "{url}");
    }
}

#[tokio::test]
async fn a_bucket_under_the_percent_encoded_prefix_stays_there() {
    let server = Server::start().await;
    claim_and_put(&server.bucket(ENCODED), "data/old").await;
    assert!(has(&server.bucket(LITERAL), "data/old").await);
    claim_and_put(&server.bucket(LITERAL), "data/new").await;
    let keys = ["_alluvium/bucket", "data/new", "data/old"];
    assert_eq!(server.keys(), keys.map(|key| format!("my%20donn%C3%A9es/{key}")));
    server.bucket(ENCODED).delete(&Path::from(keys[0])).await.expect("delete");
    assert!(has(&server.bucket(LITERAL), "data/old").await, "found without the marker");
}

#[tokio::test]
async fn an_earlier_version_cannot_claim_the_encoded_prefix_of_a_literal_bucket() {
    let server = Server::start().await;
    let bucket = server.bucket(LITERAL);
    // The second round claims a bucket that was emptied while the client was running.
    for _ in 0..2 {
        claim_and_put(&bucket, "data/one").await;
        let before = server.keys();
        let claimed = server.bucket(ENCODED).check_identity(&IDENTITY, Opening::Claim).await;
        assert!(matches!(claimed, Err(Error::MarkerDamaged { .. })), "{claimed:?}");
        assert_eq!(server.keys(), before);
        server.state.send_modify(|state| state.objects.clear());
    }
}

#[tokio::test]
async fn a_client_that_saw_an_empty_bucket_follows_an_earlier_version_that_claims_it() {
    let server = Server::start().await;
    let bucket = server.bucket(LITERAL);
    assert!(!bucket.is_marked(&IDENTITY).await.expect("get"));
    bucket.try_conditional_put(1).await.expect("the store is usable");
    assert_eq!(server.keys(), [""; 0], "checking a store leaves nothing in it");
    claim_and_put(&server.bucket(ENCODED), "data/old").await;
    assert!(has(&bucket, "data/old").await);
}

#[tokio::test]
async fn two_versions_that_claim_at_the_same_time_never_use_different_prefixes() {
    let server = Server::start().await;
    let (current, earlier) = (server.bucket(LITERAL), server.bucket(ENCODED));
    for head_start in 0..9 {
        server.state.send_modify(|state| (state.objects, state.requests) = Default::default());
        let late = async {
            server.wait_for(|state| head_start <= state.requests.len()).await;
            earlier.check_identity(&IDENTITY, Opening::Claim).await
        };
        let (first, second) = tokio::join!(current.check_identity(&IDENTITY, Opening::Claim), late);
        let is_literal = server.keys().contains(&"my données/_alluvium/bucket".to_owned());
        assert_eq!(second.is_err(), is_literal, "{first:?}, {second:?}, {:?}", server.keys());
    }
}

#[tokio::test]
async fn a_failed_lookup_of_the_prefix_is_an_error_and_is_repeated() {
    let server = Server::start().await;
    claim_and_put(&server.bucket(ENCODED), "data/old").await;
    let bucket = server.bucket(LITERAL);
    server.inject(Operation::Get, Fault::Status(403));
    bucket.put_new(&Path::from("data/new"), "value".into()).await.expect_err("prefix unknown");
    server.clear_faults();
    assert!(has(&bucket, "data/old").await);
    assert_eq!(server.keys().len(), 2);
}
