//! Programs that people have, and that read our buckets as tables of Delta Lake.

use std::path::{Path, PathBuf};
use std::time::Duration;

use alluvium_engine::{Config, DeltaLake, Node, RegisterOptions, SqlOptions};
use alluvium_types::{BucketPlace, Credentials, DataType, SchemaChange};
use arrow::array::AsArray as _;
use serde_json::{Value, json};

use crate::cluster::until;
use crate::outsiders::{file, python, run};
use crate::support::{Lake, batch, caller, schema};

async fn opened(directory: PathBuf, delta_lake: DeltaLake) -> Node {
    let segment_bytes = 16 * 1024 * 1024;
    let config = Config { delta_lake, segment_bytes, ..Config::single(directory) };
    Node::open(config).await.expect("the directory opens")
}

async fn lake(delta_lake: DeltaLake) -> Lake {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = opened(root.path().join("node"), delta_lake).await;
    node.register(&caller(), "t", schema(), RegisterOptions::keyed(&["key"]))
        .await
        .expect("registers");
    Lake { node: node.into(), root }
}

/// Returns the directory of `t`, as `system.datasets` tells it.
async fn directory(lake: &Lake) -> PathBuf {
    let text = "SELECT directory FROM system.datasets WHERE name = 't'";
    let answer = lake.node.sql(text, SqlOptions::default()).await.expect("plans");
    let answer = answer.collect().await.expect("answers");
    let directory = answer[0].column(0).as_string::<i32>().value(0).to_owned();
    lake.dir().join("buckets/local").join(directory)
}

fn versions(directory: &Path) -> Vec<u64> {
    let Ok(files) = std::fs::read_dir(directory.join("_delta_log")) else { return Vec::new() };
    let names = files.map(|file| file.expect("entry").file_name().into_string().expect("text"));
    let mut versions: Vec<u64> =
        names.filter_map(|name| name.strip_suffix(".json")?.parse().ok()).collect();
    versions.sort_unstable();
    versions
}

/// Waits until other programs see the dataset as of an index or later, in files that are there.
async fn shown(directory: &Path, from: u64, is_right: impl Fn(&str) -> bool) -> u64 {
    for _ in 0..600 {
        if let Some(newest) = versions(directory).last().filter(|newest| from <= **newest) {
            let commit = directory.join(format!("_delta_log/{newest:020}.json"));
            if std::fs::read_to_string(commit).is_ok_and(|text| is_right(&text)) {
                return *newest;
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("of {from} or later there is only {:?}", versions(directory));
}

async fn expect(lake: &Lake, directory: &Path, version: u64, as_newest: bool) {
    let rows = lake.rows_as_of(Some(version)).await.expect("reads");
    let rows: Vec<Value> = rows.iter().map(|(key, value)| json!([key, value])).collect();
    let asked = if as_newest { "newest".to_owned() } else { version.to_string() };
    let arguments =
        [file("delta_lake.py"), directory.display().to_string(), json!(rows).to_string(), asked];
    let found = run(&python(), &arguments).await;
    assert_eq!(found.trim(), version.to_string(), "a version is an index of the log");
}

#[tokio::test(flavor = "multi_thread")]
async fn polars_deltalake_and_duckdb_read_the_rows_of_an_index_where_they_lie() {
    let lake = lake(DeltaLake::Vectors).await;
    lake.append(&[("a", 1), ("b", 2), ("c", 3)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    let directory = directory(&lake).await;
    let first = shown(&directory, 1, |_| true).await;
    expect(&lake, &directory, first, true).await;

    lake.tombstone(&["b"]).await;
    let last = lake.upsert(&[("a", 10), ("d", 4)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    let second = shown(&directory, last, |text| text.contains("deletionVector\"")).await;
    expect(&lake, &directory, second, true).await;
    expect(&lake, &directory, first, false).await;

    lake.node.compact(&caller(), "t").await.expect("compacts");
    // It is in the log alone when the old files are to go: the table without them needs it in a file.
    lake.append(&[("e", 5)]).await;
    lake.node.expire(&caller(), "t", None).await.expect("expires");
    let newest = versions(&directory).pop().expect("one");
    let commit = std::fs::read_to_string(directory.join(format!("_delta_log/{newest:020}.json")));
    let listed: Vec<String> = commit
        .expect("reads")
        .lines()
        .filter_map(|line| {
            let action: Value = serde_json::from_str(line).expect("JSON");
            action["add"]["path"].as_str().map(str::to_owned)
        })
        .collect();
    assert_eq!(listed.len(), 2, "{listed:?}");
    assert!(listed.iter().all(|file| directory.join(file).exists()), "{listed:?}");
    assert_eq!(std::fs::read_dir(&directory).expect("reads").count(), 3, "and the log");
    let third = shown(&directory, second, |text| text.matches("\"add\"").count() == 2).await;
    let rows = lake.rows().await;
    assert_eq!(rows.len(), 4);
    let rows: Vec<Value> = rows.iter().map(|(key, value)| json!([key, value])).collect();
    let arguments = [file("delta_lake.py"), directory.display().to_string()];
    let rest = [json!(rows).to_string(), "newest".to_owned()];
    let found = run(&python(), &[arguments.as_slice(), &rest].concat()).await;
    assert_eq!(found.trim(), third.to_string());

    // A deletion alone makes no file, and shows all the same.
    let deleted = lake.tombstone(&["e"]).await;
    let fourth = shown(&directory, deleted, |text| text.contains("deletionVector\"")).await;
    expect(&lake, &directory, fourth, true).await;

    let manifest = lake.dir().join("buckets/local/_catalog/manifests/t.parquet");
    let read = "import sys, polars\n\
        files = polars.read_parquet(sys.argv[1] + '/_catalog/manifests/t.parquet').to_dicts()\n\
        held = [len(polars.read_parquet(sys.argv[1] + '/' + file['file'])) for file in files]\n\
        assert held == [file['rows'] for file in files], files\n\
        print(files[0]['log_index'], sum(held), sum(file['rows_hidden'] for file in files))";
    let bucket = lake.dir().join("buckets/local").display().to_string();
    let arguments = ["-c".to_owned(), read.to_owned(), bucket];
    // It is written behind the table.
    let expected = format!("{fourth} 4 1\n");
    until("it is read", || async { run(&python(), &arguments).await == expected }).await;
    lake.node.drop_dataset(&caller(), "t").await.expect("drops");
    for _ in 0..600 {
        if versions(&directory).is_empty() && !manifest.exists() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("a dropped dataset is still shown");
}

/// Makes a directory a bucket that all members see.
async fn add(lake: &Lake, name: &str, directory: &Path) {
    std::fs::create_dir_all(directory).expect("makes it");
    let (endpoint, region, allow_http) = (None, None, false);
    let url = format!("file://{}", directory.display());
    let credentials = Credentials::Environment;
    let place = BucketPlace { url, endpoint, region, allow_http, credentials };
    lake.node.put_bucket(&caller(), name, place, false).await.expect("adds it");
}

async fn register_in(lake: &Lake, name: &str, bucket: &str) {
    let options = RegisterOptions { bucket: bucket.to_owned(), ..RegisterOptions::keyed(&["key"]) };
    lake.node.register(&caller(), name, schema(), options).await.expect("registers");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_table_goes_although_another_was_in_a_bucket_that_never_had_a_file() {
    let lake = lake(DeltaLake::Vectors).await;
    add(&lake, "unused", &lake.root.path().join("unused")).await;
    register_in(&lake, "u", "unused").await;
    lake.append(&[("a", 1)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    let directory = directory(&lake).await;
    // Whoever writes tables has seen both datasets by then.
    shown(&directory, 1, |_| true).await;
    lake.node.drop_dataset(&caller(), "u").await.expect("drops");
    lake.node.drop_bucket(&caller(), "unused").await.expect("nothing is in it");
    lake.node.drop_dataset(&caller(), "t").await.expect("drops");
    until("nobody is shown the dropped rows", || async { versions(&directory).is_empty() }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_another_cluster_shows_stays_when_its_bucket_is_in_the_place_of_ours() {
    let (one, other) = (lake(DeltaLake::Vectors).await, lake(DeltaLake::Vectors).await);
    let place = |lake: &Lake| lake.root.path().join("shared");
    let manifest =
        |lake: &Lake, name: &str| place(lake).join(format!("_catalog/manifests/{name}.parquet"));
    for (lake, name) in [(&one, "a"), (&other, "b")] {
        add(lake, "lake", &place(lake)).await;
        register_in(lake, name, "lake").await;
        lake.node.append(&caller(), name, vec![batch(&[("a", 1)])]).await.expect("appends");
        lake.node.seal(&caller(), name).await.expect("seals");
        until("it is shown", || async { manifest(lake, name).exists() }).await;
    }
    let Lake { node, root } = one;
    node.shutdown().await.expect("stops");
    std::fs::remove_dir_all(root.path().join("shared")).expect("unmounted");
    alluvium_stdx::durable::rename(&place(&other), &root.path().join("shared")).expect("mounted");
    // Buckets are tidied in the order of their names: when this is gone, the wrong one was looked at.
    let old = root.path().join("node/buckets/local/_catalog/manifests/old.parquet");
    std::fs::create_dir_all(old.parent().expect("in a directory")).expect("makes it");
    alluvium_stdx::durable::write(&old, b"old").expect("writes");
    let node = opened(root.path().join("node"), DeltaLake::Vectors).await;
    until("ours are tidied", || async { !old.exists() }).await;
    let one = Lake { node: node.into(), root };
    assert!(manifest(&one, "b").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn without_deletion_vectors_and_after_a_rename_files_are_rewritten_first() {
    let lake = lake(DeltaLake::Compacted).await;
    lake.append(&[("a", 1), ("b", 2)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    let directory = directory(&lake).await;
    shown(&directory, 1, |_| true).await;
    let hidden = lake.upsert(&[("b", 20)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    let version =
        shown(&directory, hidden, |text| !text.contains("deletionVector") && text.contains("add"))
            .await;
    expect(&lake, &directory, version, true).await;

    let rename = SchemaChange::Rename { column: "value".to_owned(), to: "amount".to_owned() };
    let widen = SchemaChange::Add(alluvium_types::Field {
        id: alluvium_types::FieldId(0),
        name: "value".to_owned(),
        data_type: DataType::Utf8,
        nullable: true,
    });
    lake.node.evolve(&caller(), "t", vec![rename]).await.expect("renames");
    lake.node.evolve(&caller(), "t", vec![widen]).await.expect("adds");
    let version = shown(&directory, version, |text| text.contains("amount")).await;
    let rows = json!([["a", 1, null], ["b", 20, null]]).to_string();
    let arguments =
        [file("delta_lake.py"), directory.display().to_string(), rows, "newest".to_owned()];
    let found = run(&python(), &arguments).await;
    assert_eq!(found.trim(), version.to_string());
}
