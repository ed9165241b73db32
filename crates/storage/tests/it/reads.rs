//! Reads over a link that does not carry long responses.

use bytes::Bytes;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;

use crate::server::{Fault, Operation, Server};

fn content(first: u8) -> Bytes {
    (first..251).cycle().take(3_000_000).collect()
}

#[tokio::test]
async fn a_read_that_is_cut_off_continues_in_ranges() {
    for (fault, requests) in [
        (Fault::CutAfter(usize::MAX), 1..2),
        (Fault::CutAfter(300_000), 2..20),
        (Fault::DropOver(600_000), 2..20),
    ] {
        let server = Server::start().await;
        let store = server.open("s3://lake/here", &[]).expect("valid settings");
        let key = Path::from("key");
        store.put(&key, content(0).into()).await.expect("put");
        server.inject(Operation::Get, fault);
        let whole = store.get(&key).await.expect("get").bytes().await.expect("body");
        assert!(whole == content(0), "{fault:?}");
        assert!(requests.contains(&server.requests(Operation::Get).len()), "{fault:?}");
        let part = store.get_range(&key, 7..2_000_001).await.expect("range");
        assert!(part == content(0).slice(7..2_000_001), "{fault:?}");
    }
}

#[tokio::test]
async fn a_read_never_mixes_two_versions() {
    let server = Server::start().await;
    let (store, key) = (server.open("s3://lake", &[]).expect("valid settings"), Path::from("key"));
    store.put(&key, content(0).into()).await.expect("put");
    server.inject(Operation::Get, Fault::CutAfter(300_000));
    let read = store.get(&key).await.expect("get");
    store.put(&key, content(1).into()).await.expect("put");
    let error = read.bytes().await.map(drop).expect_err("it was replaced");
    assert!(error.to_string().contains("replaced"), "{error}");
}
