//! SQL statements on a single node.

mod execute;
mod key_update;
mod literal_insert;

use alluvium_engine::{Caller, Config, Executed, Node};

async fn open(root: &tempfile::TempDir) -> Node {
    Node::open(Config::single(root.path().join("node"))).await.expect("opens")
}

async fn run(node: &Node, sql: &str) -> Executed {
    let done = node.execute(&Caller::named("test"), sql).await;
    done.unwrap_or_else(|error| panic!("{sql}: {error}"))
}
