//! Tests of the embedding API that need Lance, which only this crate links with the engine.

use std::sync::Arc;

use alluvium_engine::{Caller, Config, LanceBackend, Node, PeerConfig};
use alluvium_lance::{CacheSizes, Lance};

/// The stable API of `alluvium-lance`, as released (ADR 0064).
const _: fn() -> Arc<dyn LanceBackend> = alluvium_lance::backend;
const _: fn() -> Arc<dyn LanceBackend> =
    || Arc::new(Lance::new(CacheSizes { index_bytes: 0_usize, metadata_bytes: 0_usize }));

#[tokio::test(flavor = "multi_thread")]
async fn a_member_from_the_builder_writes_lance_tables() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let peer = PeerConfig::bootstrap("127.0.0.1:0".parse().expect("a socket address"));
    let builder = Config::builder(directory.path()).peer(peer).lance(alluvium_lance::backend());
    let node = Node::open(builder.build().expect("valid settings")).await.expect("it opens");

    let caller = Caller::named("test");
    for text in ["CREATE TABLE docs (id BIGINT) WITH (lance = 'on')", "INSERT INTO docs VALUES (1)"]
    {
        node.execute(&caller, text).await.expect("a valid statement");
    }
    node.seal(&caller, "docs").await.expect("the row is sealed");
    node.sync_lance().await.expect("the Lance table is written");
    let table = node.dataset("docs", None).await.expect("the table exists");
    let lance = node.lance_table(&table).expect("readable metadata").expect("a Lance table");
    assert!(lance.index.is_some(), "no version was written: {lance:?}");
    node.shutdown().await.expect("it stops");
}
