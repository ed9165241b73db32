//! SQL statements on a single node.

mod execute;
mod isolation;
mod kept_plans;
mod key_update;
mod large_writes;
mod literal_insert;
mod ordered_index;

use alluvium_engine::{Caller, Config, Executed, Node, QueryStream, RegisterOptions, SqlOptions};
use arrow::array::AsArray;
use arrow::datatypes::{DataType, Field, Int64Type, Schema};

async fn open(root: &tempfile::TempDir) -> Node {
    Node::open(Config::single(root.path().join("node"))).await.expect("opens")
}

async fn run(node: &Node, sql: &str) -> Executed {
    let done = node.execute(&Caller::named("test"), sql).await;
    done.unwrap_or_else(|error| panic!("{sql}: {error}"))
}

/// Creates `t (g, pad, n)` with files so small that 300 long keys are too many for a tombstone.
async fn create_with_small_files(node: &Node, key: &str) {
    run(node, &format!("ALTER SYSTEM SET enforce_keys = {}", key == "enforced")).await;
    let columns = [("g", DataType::Int64), ("pad", DataType::Utf8), ("n", DataType::Int64)];
    let schema = Schema::new(columns.map(|(name, it)| Field::new(name, it, false)).to_vec());
    let mut options = RegisterOptions::keyed(if key == "none" { &[] } else { &["g", "pad"] });
    options.options.seal_bytes = 1024 * 1024;
    node.register(&Caller::named("test"), "t", schema.into(), options).await.expect("registers");
}

async fn numbers_of(result: QueryStream) -> Vec<Vec<i64>> {
    let mut rows = Vec::new();
    for batch in result.collect().await.expect("runs") {
        let cast = |column: &dyn arrow::array::Array| {
            arrow::compute::cast(column, &DataType::Int64).expect("numbers")
        };
        let columns = Vec::from_iter(batch.columns().iter().map(|it| cast(it.as_ref())));
        let row =
            |row| columns.iter().map(|it| it.as_primitive::<Int64Type>().value(row)).collect();
        rows.extend((0..batch.num_rows()).map(row));
    }
    rows
}

async fn numbers(node: &Node, sql: &str) -> Vec<Vec<i64>> {
    numbers_of(node.sql(sql, SqlOptions::default()).await.expect(sql)).await
}
