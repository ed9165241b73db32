//! Programs that people have, and that read our buckets as tables of Delta Lake.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use alluvium_engine::{Config, DeltaLake, Node, RegisterOptions, SqlOptions};
use alluvium_types::{BucketPlace, Credentials, DataType, SchemaChange};
use arrow::array::AsArray as _;
use serde_json::{Value, json};

use crate::cluster::{Three, until};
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
    lake.dir().join("buckets/local").join(directory_in_bucket(&lake.node).await)
}

async fn directory_in_bucket(node: &Node) -> String {
    let text = "SELECT directory FROM system.datasets WHERE name = 't'";
    let answer = node.sql(text, SqlOptions::default()).await.expect("plans");
    let answer = answer.collect().await.expect("answers");
    answer[0].column(0).as_string::<i32>().value(0).to_owned()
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
    // It is in the log alone when the old files are to go: a later version needs it in a file.
    let appended = lake.append(&[("e", 5)]).await;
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
    // The exporter may also have published the compaction before the append.
    let files = if appended <= newest { 2 } else { 1 };
    assert_eq!(listed.len(), files, "{listed:?}");
    assert!(listed.iter().all(|file| directory.join(file).exists()), "{listed:?}");
    assert_eq!(std::fs::read_dir(&directory).expect("reads").count(), files + 1, "and the log");
    if newest < appended {
        lake.node.seal(&caller(), "t").await.expect("seals");
    }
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

#[tokio::test(flavor = "multi_thread")]
async fn manifests_follow_renames_and_a_drop_that_the_job_missed_is_cleaned_up() {
    let lake = lake(DeltaLake::Vectors).await;
    let run = async |lake: &Lake, script: &str| {
        for text in script.split(';') {
            lake.node.execute(&caller(), text).await.expect(text);
        }
    };
    let root = lake.dir().join("buckets/local/_catalog/manifests");
    let has = async |names: &[&str]| {
        let are_there = || ["t", "u", "v"].map(|it| root.join(format!("{it}.parquet")).exists());
        let expected = ["t", "u", "v"].map(|it| names.contains(&it));
        until("the manifests have followed", || async { are_there() == expected }).await;
    };
    lake.append(&[("a", 1)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    let directory = directory(&lake).await;
    has(&["t"]).await;
    // The table that takes the name has no files, and so no manifest.
    run(&lake, "CREATE TABLE v (n INT); ALTER TABLE t RENAME TO u; ALTER TABLE v RENAME TO t")
        .await;
    has(&["u"]).await;
    shown(&directory, 1, |text| text.contains(r#""name":"u""#)).await;

    let lake = reopened(lake, DeltaLake::Off).await;
    run(&lake, "DROP TABLE u").await;
    let lake = reopened(lake, DeltaLake::Vectors).await;
    has(&[]).await;
    until("the log is deleted", || async { versions(&directory).is_empty() }).await;
    run(&lake, "UNDROP TABLE u; ALTER TABLE u RENAME TO v").await;
    has(&["v"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_that_was_written_to_a_former_bucket_of_the_name_is_refused() {
    let lake = lake(DeltaLake::Off).await;
    add(&lake, "lake", &lake.root.path().join("old")).await;
    let writer = lake.node.begin_blob(("lake", "object")).await.expect("begins");
    lake.node.drop_bucket(&caller(), "lake").await.expect("nothing is in it");
    add(&lake, "lake", &lake.root.path().join("new")).await;
    let refused = writer.finish(&caller()).await.expect_err("it is not in the new bucket");
    assert_eq!(refused.kind(), alluvium_types::ErrorKind::Precondition, "{refused}");
}

/// Makes a directory a bucket that all members see.
async fn add(lake: &Lake, name: &str, directory: &Path) {
    std::fs::create_dir_all(directory).expect("makes it");
    lake.node.put_bucket(&caller(), name, place(directory), false).await.expect("adds it");
}

fn place(directory: &Path) -> BucketPlace {
    let (endpoint, region, allow_http) = (None, None, false);
    let url = format!("file://{}", directory.display());
    let credentials = Credentials::Environment;
    BucketPlace { url, endpoint, region, allow_http, credentials }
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

/// A delta-rs reader that stays open. It exits when its input is closed.
struct OpenReader {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl OpenReader {
    fn new(directory: &Path) -> Self {
        let mut command = Command::new(python());
        command.arg(file("delta_lake_reader.py")).arg(directory);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("starts");
        Self { output: BufReader::new(child.stdout.take().expect("piped")), child }
    }

    /// Updates the reader's snapshot and returns what it has now.
    fn update(&mut self) -> Value {
        let mut line = String::new();
        writeln!(self.child.stdin.as_ref().expect("piped")).expect("the reader runs");
        tokio::task::block_in_place(|| self.output.read_line(&mut line)).expect("reads");
        serde_json::from_str(&line).expect("the reader printed its state")
    }
}

impl Drop for OpenReader {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        drop(self.child.wait());
    }
}

fn log_file(directory: &Path, version: u64, suffix: &str) -> PathBuf {
    directory.join(format!("_delta_log/{version:020}.{suffix}"))
}

fn actions(directory: &Path, version: u64) -> Vec<Value> {
    let commit = std::fs::read_to_string(log_file(directory, version, "json")).unwrap_or_default();
    commit.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

/// Returns the log index that a contiguous version records.
fn recorded_index(directory: &Path, version: u64) -> Option<u64> {
    actions(directory, version).iter().find_map(|action| action["txn"]["version"].as_u64())
}

/// Waits for a complete version of at least `version` that shows at least the log index `index`.
async fn complete(directory: &Path, version: u64, index: u64) -> u64 {
    let found = || {
        let newest = versions(directory).pop().filter(|newest| version <= *newest)?;
        let pointer = std::fs::read(directory.join("_delta_log/_last_checkpoint")).ok();
        let pointer = pointer.map(|bytes| serde_json::from_slice::<Value>(&bytes).expect("JSON"));
        let is_complete = match (recorded_index(directory, newest), pointer) {
            (Some(recorded), Some(pointer)) => index <= recorded && pointer["version"] == newest,
            (None, None) => index <= newest,
            (Some(_), None) | (None, Some(_)) => false,
        };
        is_complete.then_some(newest)
    };
    for _ in 0..1_200 {
        if let Some(newest) = found() {
            return newest;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("no version from {version} shows index {index}: {:?}", versions(directory));
}

/// Checks that an open reader gets the table's current rows and the files of its version.
async fn check_follows(lake: &Lake, directory: &Path, reader: &mut OpenReader) {
    let state = reader.update();
    assert_eq!(state["rows"], json!(lake.rows().await));
    let version = state["version"].as_u64().expect("a number");
    let actions = actions(directory, version);
    let files: Vec<&Value> = actions.iter().filter_map(|one| one["add"].get("path")).collect();
    assert_eq!(state["files"], json!(files));
    let index = recorded_index(directory, version);
    assert_eq!(state["log_index"], json!(index));
    assert_eq!(state["parameters"]["logIndex"], json!(index.map(|index| index.to_string())));
    let then = lake.rows_as_of(Some(index.unwrap_or(version))).await.expect("reads");
    assert_eq!(state["rows"], json!(then));
}

/// Checks that polars, delta-rs and DuckDB find these rows in the newest version.
async fn check_new_readers(directory: &Path, rows: Value) {
    let arguments = [file("delta_lake.py"), directory.display().to_string()];
    run(&python(), &[arguments, [rows.to_string(), "newest".to_owned()]].concat()).await;
}

async fn reopened(lake: Lake, delta_lake: DeltaLake) -> Lake {
    let Lake { node, root } = lake;
    node.shutdown().await.expect("stops");
    Lake { node: opened(root.path().join("node"), delta_lake).await.into(), root }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_reader_follows_compactions_restarts_and_changes_of_the_numbering() {
    let mut lake = lake(DeltaLake::Vectors).await;
    let index = lake.append(&[("a", 1), ("b", 2), ("c", 3)]).await;
    lake.node.seal(&caller(), "t").await.expect("seals");
    let directory = directory(&lake).await;
    let mut version = complete(&directory, 0, index).await;
    let mut reader = OpenReader::new(&directory);
    check_follows(&lake, &directory, &mut reader).await;

    let settings = [DeltaLake::Vectors, DeltaLake::Contiguous, DeltaLake::Vectors];
    for (round, setting) in (10..).zip(settings) {
        lake = reopened(lake, setting).await;
        let index = lake.upsert(&[("a", round)]).await;
        lake.node.seal(&caller(), "t").await.expect("seals");
        version = complete(&directory, version + 1, index).await;
        let is_contiguous = setting == DeltaLake::Contiguous;
        assert_eq!(recorded_index(&directory, version).is_some(), is_contiguous);
        check_follows(&lake, &directory, &mut reader).await;
        if is_contiguous {
            check_new_readers(&directory, json!(lake.rows().await)).await;
        }

        let (caller, inserted) = (caller(), [("d", round)]);
        let (compacted, _) = tokio::join!(lake.node.compact(&caller, "t"), lake.append(&inserted));
        compacted.expect("compacts");
        lake.node.seal(&caller, "t").await.expect("seals");
        let index = lake.tombstone(&["d"]).await;
        version = complete(&directory, version + 1, index).await;
        check_follows(&lake, &directory, &mut reader).await;
        assert_eq!(lake.node.verify().await.expect("checks").damage, [""; 0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_reports_a_corrupt_version_and_a_new_one_replaces_it() {
    for setting in [DeltaLake::Vectors, DeltaLake::Contiguous] {
        let lake = lake(setting).await;
        let rows: Vec<(&str, i64)> = "a b c d e f g h".split(' ').zip(0..).collect();
        lake.append(&rows).await;
        lake.node.seal(&caller(), "t").await.expect("seals");
        let index = lake.tombstone(&["b"]).await;
        let directory = directory(&lake).await;
        let version = complete(&directory, 0, index).await;
        assert_eq!(lake.node.verify().await.expect("checks").damage, [""; 0]);

        let checkpoint = log_file(&directory, version, "checkpoint.parquet");
        alluvium_stdx::durable::write(&checkpoint, b"not Parquet").expect("writes");
        let object = checkpoint.strip_prefix(lake.dir().join("buckets/local")).expect("in it");
        let expected = format!("t: Delta Lake object {} is corrupt", object.display());
        assert_eq!(lake.node.verify().await.expect("checks").damage, [expected]);

        complete(&directory, version + 1, index).await;
        until("the corrupt version is deleted", || async { !checkpoint.exists() }).await;
        assert_eq!(lake.node.verify().await.expect("checks").damage, [""; 0]);
        check_new_readers(&directory, json!(lake.rows().await)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_leader_continues_the_contiguous_versions_in_a_shared_bucket() {
    let three =
        Three::start_with(|config| Config { delta_lake: DeltaLake::Contiguous, ..config }).await;
    let bucket = tempfile::tempdir().expect("temporary directory");
    let first = &three.nodes[0];
    first.put_bucket(&caller(), "shared", place(bucket.path()), false).await.expect("adds it");
    let options =
        RegisterOptions { bucket: "shared".to_owned(), ..RegisterOptions::keyed(&["key"]) };
    first.register(&caller(), "t", schema(), options).await.expect("registers");
    let directory = bucket.path().join(directory_in_bucket(first).await);

    let mut commits = Vec::new();
    for (round, leader) in (0..).zip(three.nodes.iter().cycle().take(4)) {
        leader.transfer_leader(leader.node_id()).await.expect("takes over");
        let rows = batch(&[("a", round), (&format!("b{round}"), round)]);
        let index = leader.upsert(&caller(), "t", vec![rows]).await.expect("upserts").index.0;
        leader.seal(&caller(), "t").await.expect("seals");
        let version = complete(&directory, 0, index).await;
        assert_eq!(versions(&directory), (0..=version).collect::<Vec<_>>());
        commits.push((version, actions(&directory, version)));
        assert_eq!(leader.verify().await.expect("checks").damage, [""; 0]);
    }
    for (version, commit) in commits {
        assert_eq!(actions(&directory, version), commit);
    }
    three.stop().await;
    check_new_readers(&directory, json!([["a", 3], ["b0", 0], ["b1", 1], ["b2", 2], ["b3", 3]]))
        .await;
}
