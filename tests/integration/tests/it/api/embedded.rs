//! The program of the embedding guide at commit 356b83f5.

use std::sync::Arc;

use alluvium_engine::{Caller, Config, Error, Node, RegisterOptions, SqlOptions, Written};
use alluvium_types::ErrorKind;
use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch};
use arrow::datatypes::Int64Type;

async fn write_and_read() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let config = Config { concurrent_queries: 1, ..Config::single(directory.path().join("lake")) };
    let node = Node::open(config).await.expect("the node opens");
    let caller = Caller::named("meter");
    let values: ArrayRef = Arc::new(Int64Array::from(vec![3, 4]));
    let batch = RecordBatch::try_from_iter([("value", values)]).expect("one column");

    let missing = node.append(&caller, "readings", vec![batch.clone()]).await;
    let missing = missing.expect_err("there is no table yet");
    assert_eq!(missing.kind(), ErrorKind::NotFound);
    assert!(
        matches!(missing, Error::DatasetNotFound { name, similar: None } if name == "readings")
    );

    let options = RegisterOptions::keyed(&[]);
    node.register(&caller, "readings", batch.schema(), options).await.expect("a new table");
    let written = node.append(&caller, "readings", vec![batch]).await;
    let Written { index, count } = written.expect("the rows fit");
    assert_eq!(count, 2);

    let options = SqlOptions { local: true, at_least: Some(index), ..SqlOptions::default() };
    let stream = node.sql("SELECT sum(value) FROM readings", options).await.expect("a valid query");
    assert!(index <= stream.index());
    let batches = stream.collect().await.expect("the query runs");
    assert_eq!(batches[0].column(0).as_primitive::<Int64Type>().value(0), 7);
    node.shutdown().await.expect("the node stops");
}

// The body is a separate function, so that a build without tests compiles it too.
#[tokio::test(flavor = "multi_thread")]
async fn a_released_program_reads_what_it_wrote() {
    write_and_read().await;
}
