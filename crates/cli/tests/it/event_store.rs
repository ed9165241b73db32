//! The typed calls for streams and consumers: of the Rust client, and of an embedded node.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use alluvium_client::{
    Client, Delivery, ErrorKind, Expected, Options, QueryOptions, Subscription, WriteOptions,
};
use arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray};
use arrow::datatypes::Int64Type;
use serde_json::json;

use crate::support::Lake;

fn events(items: &[&str]) -> RecordBatch {
    let items: ArrayRef = Arc::new(StringArray::from(items.to_vec()));
    RecordBatch::try_from_iter([("item", items)]).expect("one column")
}

fn numbers(batches: &[RecordBatch], column: &str) -> Vec<i64> {
    let columns = batches.iter().map(|it| it.column_by_name(column).expect("it is there"));
    columns.flat_map(|it| it.as_primitive::<Int64Type>().iter().flatten()).collect()
}

/// Returns the positions of the next events, and the cursor after them.
async fn receive(subscription: &mut Subscription, count: usize) -> (Vec<i64>, String) {
    let mut positions = Vec::new();
    for _ in 0..30 {
        let delivery = subscription.receive().await.expect("it is delivered");
        let Delivery::Changes { rows, cursor, is_complete } = delivery else {
            panic!("it was lost")
        };
        positions.extend(numbers(&rows, "_position"));
        if count <= positions.len() && is_complete {
            return (positions, cursor);
        }
    }
    panic!("only {positions:?} were delivered");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_appends_reads_subscribes_and_advances() {
    let lake = Lake::served();
    let url = lake.server.as_ref().expect("it runs").url.clone();
    let (client, write) =
        (Client::connect([url], Options::named("test")).expect("a client"), WriteOptions::default);
    let columns =
        "(item TEXT, shop BYTEA, cart TEXT, version INT, PRIMARY KEY (shop, cart, version))";
    for statement in [
        format!("CREATE TABLE carts {columns} WITH (stream = 'on')"),
        format!("CREATE TABLE plain {columns}"),
    ] {
        client.execute(&statement, write()).await.expect("it is created");
    }
    let plain = client.event_stream("plain", &["0x00ff", "a"]).await.expect_err("no stream table");
    assert!(plain.to_string().contains("is not a stream table"), "{plain}");
    client.event_stream("carts", &["a"]).await.expect_err("a value is missing");
    let one = client.event_stream("carts", &["0x00ff", "it's"]).await.expect("a stream");
    let other = one.sibling(&["\\x00ff", "b"]).expect("a stream");
    assert_eq!(client.stream_head(&one).await.expect("it is read"), None);

    let append = async |stream, expected, items| {
        client
            .append_events(stream, expected, &events(items), write())
            .await
            .map_err(|it| it.kind())
    };
    append(&one, Expected::NoStream, &["x", "y"]).await.expect("it is new");
    client
        .execute("CREATE CONSUMER c FOR carts WITH (snapshot = 'on')", write())
        .await
        .expect("it is new");
    append(&other, Expected::Any, &["z"]).await.expect("it is numbered");
    for stale in [Expected::NoStream, Expected::Version(1), Expected::Version(3)] {
        assert_eq!(append(&one, stale, &["no"]).await, Err(ErrorKind::Conflict));
    }
    append(&one, Expected::Version(2), &["w"]).await.expect("it is the head");
    assert_eq!(client.stream_head(&one).await.expect("it is read"), Some(3));
    let read = client.read_events(&one, Some(1), QueryOptions::default()).await.expect("it starts");
    assert_eq!(numbers(&read.collect().await.expect("it is read"), "_position"), [2, 4]);

    let start = lake.rows("SELECT position FROM system.consumers")[0]["position"].clone();
    let start = start.as_str().expect("a cursor");
    let (positions, cursor) = receive(&mut client.subscribe("c", None), 4).await;
    assert_eq!(positions, [1, 2, 3, 4]);
    client.advance_consumer("c", start, &cursor, write()).await.expect("it is at the start");
    let again = client.advance_consumer("c", start, &cursor, write()).await;
    assert_eq!(again.map_err(|it| it.kind()), Err(ErrorKind::Precondition));
    append(&other, Expected::Version(1), &["v"]).await.expect("it is the head");
    assert_eq!(receive(&mut client.subscribe("c", None), 1).await.0, [5]);
    assert_eq!(lake.rows("SELECT streams FROM system.stream_tables"), json!([{"streams": 2}]));
}

#[test]
fn the_embedded_example_processes_each_event_once_across_restarts() {
    let example =
        Path::new(env!("CARGO_BIN_EXE_alluvium")).with_file_name("examples").join("event_store");
    let directory = tempfile::tempdir().expect("a directory");
    for expected in ["ada 105\nbob 20\n", "ada 210\nbob 40\n"] {
        let ran =
            Command::new(&example).arg(directory.path().join("bank")).output().expect("it runs");
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        assert_eq!(String::from_utf8_lossy(&ran.stdout), expected);
    }
}
