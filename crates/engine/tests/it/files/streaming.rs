//! Streaming a file to a peer.

use std::sync::Arc;

use alluvium_engine::internals::parts_of;
use alluvium_storage::{Bucket, BucketKind};
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::memory::InMemory;
use object_store::path::Path as ObjectPath;

#[tokio::test]
async fn a_file_for_a_peer_is_read_part_by_part() {
    let bucket = Bucket::over("b", Arc::new(InMemory::new()), BucketKind::PerNode);
    let key = ObjectPath::from("a/b");
    for size in [0, 1, 4, 5, 8, 11] {
        let bytes = Bytes::from_iter(0..size);
        bucket.put_new(&key, bytes.clone()).await.expect("a new object");
        let parts = parts_of(bucket.clone(), key.clone(), u64::from(size), 4);
        let parts: Vec<Bytes> = parts.try_collect().await.expect("whole");
        assert!(parts.iter().all(|part| part.len() <= 4), "{size}: {parts:?}");
        assert_eq!(parts.concat(), bytes, "{size}");
        bucket.delete(&key).await.expect("deleted");
    }
    bucket.put_new(&key, Bytes::from_static(b"12345678")).await.expect("a new object");
    let mut parts = parts_of(bucket.clone(), key.clone(), 8, 4);
    assert_eq!(parts.try_next().await.expect("the first"), Some(Bytes::from_static(b"1234")));
    bucket.delete(&key).await.expect("deleted");
    parts.try_next().await.expect_err("the second was not read before it was asked for");
}
