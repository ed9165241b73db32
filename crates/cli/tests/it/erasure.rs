//! Erasure on three nodes: planted strings are searched for in every byte of every directory.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;

use serde_json::{Value, json};

use crate::cluster::{Dev, send};
use crate::lance::{eventually, objects};
use crate::support::{Lake, index_of};

/// Returns 48 characters that do not repeat, so that LZ4 stores them as they are.
fn planted(name: &str) -> String {
    let mut prng =
        alluvium_stdx::Prng::from_seed(name.bytes().fold(0, |sum, it| sum * 31 + u64::from(it)));
    (0..48).map(|_| char::from(b'a' + u8::try_from(prng.below(26)).expect("small"))).collect()
}

/// Returns the bytes of a file, and then those of every zstd frame in it.
fn contents(path: &Path) -> Vec<u8> {
    // A running node may have deleted it since it was listed.
    let mut bytes = std::fs::read(path).unwrap_or_default();
    // The rest of a log segment, which would be slow to search.
    let used =
        bytes.chunks(4_096).rposition(|block| block != [0; 4_096]).map_or(0, |last| last + 1);
    bytes.truncate(used * 4_096);
    let mut all = bytes.clone();
    for start in (0..bytes.len()).filter(|at| bytes[*at..].starts_with(&[0x28, 0xb5, 0x2f, 0xfd])) {
        let frame = zstd::Decoder::with_buffer(&bytes[start..]).expect("a decoder");
        // What is no frame yields nothing.
        drop(frame.single_frame().read_to_end(&mut all));
    }
    all
}

/// Returns the files below `root` that have a part of one of the strings.
fn hits(root: &Path, strings: &[String]) -> BTreeSet<String> {
    let (mut found, mut paths) = (BTreeSet::new(), vec![root.to_path_buf()]);
    while let Some(path) = paths.pop() {
        if let Ok(entries) = std::fs::read_dir(&path) {
            paths.extend(entries.flatten().map(|entry| entry.path()));
            continue;
        }
        let text = String::from_utf8_lossy(&contents(&path)).into_owned();
        if strings
            .iter()
            .any(|it| [0, 12, 24, 36].iter().any(|at| text.contains(&it[*at..at + 12])))
        {
            found.insert(path.strip_prefix(root).expect("below").display().to_string());
        }
    }
    found
}

fn sql(dev: &Dev, text: &str) {
    dev.run_on(0, &["sql", text]).ok();
}

/// Creates `people` with two other rows, and the planted rows in all stages of their life. Returns
/// the index of the first insert.
fn fill(dev: &Dev, bucket: &str, keys: &[String], values: &[String]) -> u64 {
    let run = |args: &[&str]| dev.run_on(0, args).json();
    let columns = ["--column", "id:utf8", "--column", "note:utf8", "--key", "id"];
    run(&[&["dataset", "register", "people", "--files-in", bucket][..], &columns].concat());
    let rows =
        keys.iter().map(|key| format!("('{key}', '{}')", values[0])).collect::<Vec<_>>().join(", ");
    let first = index_of(&run(&[
        "sql",
        &format!("INSERT INTO people VALUES ('m1', 'kept'), {rows}, ('m2', 'kept')"),
    ]));
    run(&["seal", "people"]);
    sql(dev, "CREATE TAG early; CREATE TABLE copy CLONE people; CREATE BRANCH dev");
    sql(dev, &format!("UPDATE people SET note = '{}' WHERE note <> 'kept'", values[1]));
    run(&["compact", "people"]);
    sql(dev, "CREATE INDEX by_note ON people (note)");
    run(&["optimize", "people"]);
    sql(dev, &format!("UPDATE copy SET note = '{}' WHERE note <> 'kept'", values[2]));
    sql(dev, "DROP TABLE copy; DELETE FROM people WHERE id = 'm2'");
    sql(dev, &format!("INSERT INTO people VALUES ('{}', '{}')", keys[0], values[2]));
    first
}

fn assert_only_other_rows_are_left(dev: &Dev, first: u64) {
    sql(dev, "UNDROP TABLE copy");
    for server in 0..3 {
        let ids = |branch: &str, from: &str| {
            let text = format!("SELECT string_agg(id, ' ' ORDER BY id) AS ids FROM {from}");
            dev.run_on(server, &["sql", &text, "--branch", branch]).json()["rows"][0]["ids"].clone()
        };
        let past = format!("people AS OF {first}");
        let found = [
            ("main", "people"),
            ("main", &past),
            ("main", "people AS OF TAG early"),
            ("main", "copy"),
            ("dev", "people"),
        ];
        assert_eq!(
            found.map(|(branch, from)| ids(branch, from)),
            ["m1", "m1 m2", "m1 m2", "m1 m2", "m1 m2"]
        );
        assert_eq!(ids("main", "people WHERE note = 'kept'"), "m1");
        assert_eq!(dev.run_on(server, &["verify"]).json()["damage"], json!([]), "server {server}");
    }
}

fn status(dev: &Dev, server: usize, id: &str) -> Value {
    dev.run_on(server, &["erase", "status", id]).json()
}

fn add_bucket(dev: &Dev, name: &str) {
    let directory = dev.root().join(name);
    std::fs::create_dir(&directory).expect("creates");
    dev.run_on(0, &["bucket", "add", name, &format!("file://{}", directory.display())]).ok();
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test saves a receipt")]
fn an_erasure_waits_for_every_member_and_leaves_no_byte_of_its_rows() {
    let (dev, strings) = (Dev::start_with(|_| {}), ["key", "one", "two", "three"].map(planted));
    add_bucket(&dev, "cold");
    dev.run_on(0, &["bucket", "rescue", "cold"]).ok();
    let first = fill(&dev, "local", &strings[..1], &strings[1..]);
    let elsewhere = tempfile::tempdir().expect("temporary directory");
    let backups = elsewhere.path().join("backups").display().to_string();
    dev.run_on(0, &["backup", "create", &backups]).ok();
    // The search must be able to find them.
    for kind in
        ["/wal/", "/snapshots/", "/meta/", "local/data/", ".lance/data/", "/_indices/", "cold/"]
    {
        let has_it = |_| hits(dev.root(), &strings).iter().any(|path| path.contains(kind));
        assert!((0..100).any(has_it), "nothing was found in {kind}");
    }

    let (leader, away) = (dev.leader(0), (dev.leader(0) + 1) % 3);
    send("-STOP", &dev.pid(away));
    let begun = dev.run_on(leader, &["erase", "people", "--key", &strings[0], "--no-wait"]).json();
    let id = begun["id"].to_string();
    let waits = |_| status(&dev, leader, &id)["waiting_for"] == json!([away + 1]);
    let has_waited = (0..1_000).any(waits);
    send("-CONT", &dev.pid(away));
    assert!(has_waited, "{}", status(&dev, leader, &id));
    let receipt = dev.run_on(leader, &["erase", "status", &id, "--wait"]).json();

    assert_eq!(hits(dev.root(), &strings), BTreeSet::new());
    assert_eq!(
        (&receipt["members"], &receipt["backups"]),
        (&json!([1, 2, 3]), &json!([format!("file://{backups}")]))
    );
    assert_only_other_rows_are_left(&dev, first);
    let file = dev.root().join("receipt.json").display().to_string();
    std::fs::write(&file, receipt.to_string()).expect("writes");
    let checked = dev.run_on(away, &["erase", "verify", &file]).json();
    assert_eq!((&checked["checked_by"], &checked["problems"]), (&json!([1, 2, 3]), &json!([])));
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test puts a file back")]
fn a_check_finds_a_file_that_came_back_and_a_receipt_that_was_changed() {
    let (lake, _) = Lake::embedded().with_cities();
    lake.json(&["seal", "cities"]);
    let mut receipt =
        lake.json(&["erase", "cities", "--keys-from", &lake.file("keys.csv", "id\n2\n7\n")]);
    assert_eq!(
        (lake.ids(), &receipt["keys"], &receipt["files"][0]["rows"]),
        (vec![1, 3], &json!(2), &json!(1))
    );
    let id = receipt["id"].to_string();
    assert_eq!(lake.json(&["erase", "verify", &id])["problems"], json!([]));

    let object = receipt["files"][0]["object"].as_str().expect("a key").to_owned();
    std::fs::write(Path::new(&lake.dir()).join("buckets/local").join(&object), "old")
        .expect("writes");
    let failed = lake.run(&["erase", "verify", &id, "-o", "json"]);
    assert!(failed.code != Some(0) && failed.out.contains(&object), "{failed:?}");
    receipt["actor"] = json!("another");
    let failed = lake.run(&["erase", "verify", &lake.file("receipt.json", receipt.to_string())]);
    assert!(failed.code != Some(0) && failed.err.contains("differs"), "{failed:?}");
}

/// Returns a function that writes the files below a directory to another one.
#[expect(clippy::disallowed_methods, reason = "the test puts files back")]
fn saved(directory: &Path) -> impl Fn(&Path) + use<> {
    let read = |path: &Path| {
        let within = path.strip_prefix(directory).expect("below").to_owned();
        (within, std::fs::read(path).expect("reads"))
    };
    let files: Vec<_> = objects(directory).iter().map(|path| read(path)).collect();
    move |target| {
        for (within, bytes) in &files {
            let path = target.join(within);
            std::fs::create_dir_all(path.parent().expect("in a directory")).expect("creates");
            std::fs::write(path, bytes).expect("writes");
        }
    }
}

#[test]
fn a_check_finds_copies_wherever_they_are_and_the_next_erasure_deletes_them() {
    let ((lake, _), secret) = (Lake::served().with_cities(), [planted("city")]);
    let sql = |text: &str| lake.json(&["sql", text]);
    sql(&format!("UPDATE cities SET name = '{}' WHERE id = 2", secret[0]));
    sql("ALTER TABLE cities SET (lance = 'on')");
    lake.json(&["optimize", "cities"]);
    let row = lake.rows("SELECT directory, lance_location FROM system.datasets")[0].clone();
    let [directory, lance] =
        ["directory", "lance_location"].map(|it| row[it].as_str().expect("text"));
    let bucket = Path::new(&lake.dir()).join("buckets/local");
    let (data, twins) = (saved(&bucket.join(directory)), saved(Path::new(lance)));
    sql("ALTER TABLE cities RENAME TO towns");
    let id = lake.json(&["erase", "towns", "--key", "2"])["id"].to_string();
    assert_eq!(hits(&bucket, &secret), BTreeSet::new());

    // Clean leftovers are no problem.
    sql("ALTER TABLE towns RENAME TO places");
    sql("ALTER SYSTEM PAUSE JOB lance");
    assert_eq!(lake.json(&["erase", "verify", &id])["problems"], json!([]));
    twins(Path::new(lance));
    data(&bucket.join("moved/0000000000000abc").join(directory));
    let failed = lake.run(&["erase", "verify", &id, "-o", "json"]);
    let is_named = ["cities.lance/data/", "moved/"].iter().all(|it| failed.out.contains(it));
    assert!(failed.code != Some(0) && is_named, "{failed:?}");
    sql("ALTER SYSTEM RESUME JOB lance");
    lake.json(&["erase", "places", "--key", "2"]);
    assert_eq!(hits(&bucket, &secret), BTreeSet::new());
    assert_eq!(lake.json(&["erase", "verify", &id])["problems"], json!([]));
}

#[test]
fn a_receipt_is_checked_after_its_bucket_is_gone() {
    let lake = Lake::served();
    let [first, second] = ["first", "second"].map(|name| {
        std::fs::create_dir(lake.root().join(name)).expect("creates");
        format!("file://{}", lake.root().join(name).display())
    });
    lake.json(&["bucket", "add", "shared", &first]);
    let columns = ["--column", "id:int32", "--key", "id"];
    lake.json(&[&["dataset", "register", "t", "--files-in", "shared"][..], &columns].concat());
    lake.json(&["sql", "INSERT INTO t VALUES (1), (2), (3)"]);
    let id = lake.json(&["erase", "t", "--key", "1"])["id"].to_string();
    lake.json(&["bucket", "move", "t", "local"]);
    // It is in use until the old files are deleted.
    eventually(|| {
        let removed = lake.run(&["bucket", "remove", "shared"]);
        if removed.code == Some(0) { Ok(()) } else { Err(removed.err) }
    });
    assert_eq!(lake.json(&["erase", "verify", &id])["problems"], json!([]));
    lake.json(&["bucket", "add", "shared", &second]);
    assert_eq!(lake.json(&["erase", "verify", &id])["problems"], json!([]));
    assert_eq!(lake.json(&["erase", "t", "--key", "2"])["state"], "complete");
}

#[test]
fn exports_that_an_erasure_has_yet_to_refresh_are_not_corrupt() {
    let (mut lake, _) = Lake::served().with_cities();
    lake.json(&["sql", "ALTER TABLE cities SET (lance = 'on')"]);
    lake.json(&["optimize", "cities"]);
    let manifest = Path::new(&lake.dir()).join("buckets/local/_catalog/manifests/cities.parquet");
    eventually(|| manifest.exists().then_some(()).ok_or_else(|| "no Delta version".to_owned()));
    lake.json(&["sql", "ALTER SYSTEM PAUSE JOB delta"]);
    lake.json(&["sql", "ALTER SYSTEM PAUSE JOB lance"]);
    lake.json(&["erase", "cities", "--key", "2", "--no-wait"]);
    eventually(|| match lake.rows("SELECT state FROM system.erasures") {
        rows if rows[0]["state"] == "deleting" => Ok(()),
        rows => Err(rows.to_string()),
    });
    assert_eq!(lake.json(&["verify"])["damage"], json!([]));
    lake.server().kill();
    assert_eq!(lake.json(&["verify"])["damage"], json!([]));
}

mod slow {
    use super::*;

    /// Kills all nodes after each number of entries of an erasure, with another key each time.
    fn survives_a_kill_at_each_step(bucket: &str) {
        const ENTRIES: u64 = 26;
        let mut dev = Dev::start_with(|_| {});
        if bucket != "local" {
            add_bucket(&dev, bucket);
        }
        let keys: Vec<String> =
            (0..ENTRIES / 2).map(|nth| planted(&format!("key {nth}"))).collect();
        let values = ["one", "two", "three"].map(planted);
        let (first, mut states) = (fill(&dev, bucket, &keys, &values), BTreeSet::new());
        for (entries, key) in (0..ENTRIES).step_by(2).zip(&keys) {
            let id =
                dev.run_on(0, &["erase", "people", "--key", key, "--no-wait"]).json()["id"].clone();
            let (goal, id) = (id.as_u64().expect("an index") + entries, id.to_string());
            loop {
                let now = dev
                    .run_on(
                        0,
                        &["sql", &format!("SELECT state FROM system.erasures WHERE id = {id}")],
                    )
                    .json();
                let state = now["rows"][0]["state"].as_str().expect("a state").to_owned();
                if goal <= index_of(&now) || state == "complete" {
                    states.insert(state);
                    break;
                }
            }
            dev = dev.crash();
            dev.run_on(1, &["erase", "status", &id, "--wait"]).ok();
            assert_eq!(
                hits(dev.root(), std::slice::from_ref(key)),
                BTreeSet::new(),
                "after {entries} entries"
            );
        }
        assert!(
            ["rewriting", "deleting", "purging"].iter().all(|it| states.contains(*it)),
            "{states:?}"
        );
        assert_eq!(hits(dev.root(), &values), BTreeSet::new());
        assert_only_other_rows_are_left(&dev, first);
    }

    #[test]
    fn an_erasure_survives_a_kill_at_each_step() {
        survives_a_kill_at_each_step("local");
    }

    #[test]
    fn an_erasure_in_a_shared_bucket_survives_a_kill_at_each_step() {
        survives_a_kill_at_each_step("shared");
    }
}
