//! A store that takes requests and never answers them.

use std::sync::Arc;
use std::time::Duration;

use alluvium_engine::{Config, Node, RegisterOptions};
use alluvium_storage::{FaultRates, FaultStore};
use object_store::memory::InMemory;
use serde_json::json;

use crate::cluster::{caller, rows, schema};
use crate::http::with_http;
use crate::s3_server::S3Server;
use crate::support::Lake;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_to_a_store_that_hangs_ends_as_unavailable_before_its_deadline() {
    let memory = Arc::new(InMemory::new());
    let store = Arc::new(FaultStore::new(Arc::clone(&memory) as _, 1, FaultRates::NONE));
    let server = S3Server::over(Arc::clone(&store) as _, memory).await;
    let root = tempfile::tempdir().expect("a directory");
    let mut config = Config::single(root.path().join("node"));
    // No client with a limit of its own is before this one.
    config.shared_buckets.insert("bare".to_owned(), Arc::clone(&store) as _);
    let lake = Lake { node: Node::open(config).await.expect("opens").into(), root };
    let keys = lake.root.path().join("keys");
    S3Server::write_keys(&keys, true);
    let place = server.place(&keys);
    lake.node.put_bucket(&caller(), "lake", place.clone(), false).await.expect("adds it");
    lake.node.put_blob(&caller(), ("lake", "a"), "first".into()).await.expect("puts it");
    for (name, bucket) in [("here", "local"), ("there", "bare")] {
        let options =
            RegisterOptions { bucket: bucket.to_owned(), ..RegisterOptions::keyed(&["id"]) };
        lake.node.register(&caller(), name, schema(), options).await.expect("registers");
        lake.node.append(&caller(), name, vec![rows(0..10)]).await.expect("acknowledged");
    }
    lake.node.seal(&caller(), "here").await.expect("seals");
    store.set_rates(FaultRates { slow_one_in: 1, slow_ms_max: 1 << 34, ..FaultRates::NONE });
    with_http(&lake, async |http| {
        let send = async |method: &str, path: &str, kind: &str, body: String| {
            let limit_ms = if path.ends_with("seal") { "40000" } else { "8000" };
            let headers = [("content-type", kind), ("alluvium-timeout-ms", limit_ms)];
            http.send(method, path, &headers, body.as_bytes()).await.status
        };
        let post = async |path: &str, body: serde_json::Value| {
            send("POST", path, "application/json", body.to_string()).await
        };
        let other = json!({
            "url": "s3://lake/other", "endpoint": place.endpoint, "region": place.region,
            "allow_http": true, "key_file": keys,
        });
        let object = "/storage/buckets/lake/objects/a";
        let ended = tokio::join!(
            send("PUT", object, "application/octet-stream", "second".to_owned()),
            post("/storage/buckets", json!({ "name": "other", "place": other })),
            post("/catalog/datasets/by-name/here/move", json!({ "bucket": "lake" })),
            post("/catalog/datasets/by-name/there/seal", json!({})),
        );
        assert_eq!(ended, (503, 503, 503, 503));
        store.set_rates(FaultRates::NONE);
        assert_eq!(http.get(object).await.body, b"first");
    })
    .await;
    assert!(!lake.node.bucket_errors(Some("lake"), 0, 1).expect("known").is_empty());
    assert_eq!(lake.number("SELECT count(*) FROM there").await.expect("answers"), 10);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seal_that_hangs_delays_no_seal_of_another_table() {
    let store = Arc::new(FaultStore::new(Arc::new(InMemory::new()), 1, FaultRates::NONE));
    let root = tempfile::tempdir().expect("a directory");
    let mut config = Config::single(root.path().join("node"));
    config.shared_buckets.insert("bare".to_owned(), Arc::clone(&store) as _);
    let lake = Lake { node: Node::open(config).await.expect("opens").into(), root };
    let (node, caller) = (&lake.node, caller());
    for (name, bucket) in [("there", "bare"), ("here", "local")] {
        let options =
            RegisterOptions { bucket: bucket.to_owned(), ..RegisterOptions::keyed(&["id"]) };
        node.register(&caller, name, schema(), options).await.expect("registers");
        node.append(&caller, name, vec![rows(0..10)]).await.expect("acknowledged");
    }
    store.set_rates(FaultRates { slow_one_in: 1, slow_ms_max: 1 << 34, ..FaultRates::NONE });
    let other = async {
        let planned = "SELECT count(*) FROM system.log WHERE kind = 'seal'";
        while lake.number(planned).await.expect("answers") == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        node.seal(&caller, "here").await.expect("seals")
    };
    tokio::select! {
        biased;
        ended = node.seal(&caller, "there") => panic!("the seal that hangs ended first: {ended:?}"),
        report = other => assert_eq!(report.rows, 10),
    }
}
