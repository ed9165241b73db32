//! Online backups, and restores of them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use crate::cluster::Dev;
use crate::lance::eventually;
use crate::shared::{Moto, reach};
use crate::support::{Lake, Ran, cities, index_of, parse, program};

const ALL: &str = "SELECT id, name, area FROM cities ORDER BY id";

fn location(lake: &Lake) -> String {
    lake.root().join("my backups").display().to_string()
}

/// Restores into the directory of a new lake.
fn restore(from: &str, to: &[&str]) -> (Lake, Ran) {
    let restored = Lake::embedded();
    let ran = restored.run(&[&["backup", "restore", from, "-o", "json"], to].concat());
    (restored, ran)
}

fn objects(location: &str, kind: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(Path::new(location).join(kind)).expect("lists");
    entries.map(|entry| entry.expect("lists").path()).collect()
}

#[track_caller]
fn assert_intact(lake: &Lake) {
    assert_eq!(lake.json(&["verify"])["damage"], json!([]));
}

fn text(value: &Value) -> &str {
    value.as_str().expect("text")
}

#[test]
fn a_backup_restores_files_unsealed_rows_and_history_with_the_same_digest() {
    let (lake, loaded) = Lake::served().with_cities();
    lake.json(&["seal", "cities"]);
    lake.json(&["sql", "UPDATE cities SET area = 405 WHERE id = 2"]);
    let (at, status) = (location(&lake), lake.json(&["status"]));
    let backup = lake.json(&["backup", "create", &at]);
    assert_eq!((&backup["tables"], &backup["files"]), (&json!(1), &json!(1)), "{backup}");
    let expected = lake.cities();
    lake.json(&["sql", "DELETE FROM cities"]);

    let (restored, ran) = restore(&at, &[]);
    let report = ran.json();
    assert_eq!((&report["digest"], &report["index"]), (&backup["digest"], &backup["index"]));
    let verified = restored.json(&["verify"]);
    assert_eq!(
        (&verified["digest_recomputed"], &verified["damage"]),
        (&backup["digest"], &json!([]))
    );
    assert_eq!(restored.cities(), expected);
    assert_eq!(restored.json(&["sql", ALL, "--as-of", &loaded.to_string()])["rows"], cities());
    assert_ne!(restored.json(&["status"])["cluster_id"], status["cluster_id"]);
    restored.json(&["sql", "INSERT INTO cities VALUES (4, 'Ulm', 118.7)"]);
    restored.json(&["compact", "cities"]);
    assert_eq!(restored.ids(), [1, 2, 3, 4]);

    let foreign = restored.error(1, &["backup", "create", &at]);
    assert!(text(&foreign["message"]).contains("belongs to another cluster"), "{foreign}");
    assert_eq!(restored.error(1, &["backup", "restore", &at])["kind"], "CONFLICT");
    assert_eq!(restored.ids(), [1, 2, 3, 4]);
    let inside = format!("{}/backups", lake.dir());
    assert_eq!(lake.error(1, &["backup", "create", &inside])["kind"], "INVALID_ARGUMENT");
}

#[test]
fn any_point_between_two_backups_is_restored_even_if_its_files_are_gone() {
    let (lake, _) = Lake::served().with_cities();
    let at = location(&lake);
    let first = index_of(&lake.json(&["backup", "create", &at]));
    let mut points = Vec::new();
    for command in [
        &["seal", "cities"][..],
        &["sql", "DELETE FROM cities WHERE id = 1"],
        &["sql", "INSERT INTO cities VALUES (4, 'Ulm', 118.7)"],
        &["compact", "cities"],
        &["expire", "cities"],
    ] {
        points.push((index_of(&lake.json(command)), lake.cities()));
    }
    let now = lake.rows("SELECT now() AS now")[0]["now"].clone();
    lake.json(&["sql", "DROP TABLE cities PURGE"]);
    let second = lake.json(&["backup", "create", &at]);
    assert_eq!((&second["restorable_from"], &second["files"]), (&json!(first), &json!(0)));
    assert_eq!(lake.json(&["backup", "verify", &at])["problems"], json!([]));

    let by_index = points.iter().map(|(index, rows)| (index.to_string(), rows));
    for (to, rows) in by_index.chain([(text(&now).to_owned(), &points[4].1)]) {
        let (restored, ran) = restore(&at, &["--to", &to]);
        ran.ok();
        assert_intact(&restored);
        assert_eq!(restored.cities(), *rows, "at {to}");
    }
    let (before, after) = ((first - 1).to_string(), (index_of(&second) + 1).to_string());
    for to in [&before, &after, "2001-01-01T00:00:00Z", "2200-01-01 10:30"] {
        let (restored, ran) = restore(&at, &["--to", to]);
        assert_eq!(ran.error(1)["kind"], "OUT_OF_RANGE", "{to}");
        assert!(!Path::new(&restored.dir()).exists());
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test corrupts files")]
fn a_corrupt_or_missing_object_is_named_and_nothing_is_restored() {
    let (lake, _) = Lake::served().with_cities();
    lake.json(&["seal", "cities"]);
    let at = location(&lake);
    lake.json(&["backup", "create", &at]);
    let (content, manifests) = (objects(&at, "content"), objects(&at, "manifests"));
    assert_eq!((content.len(), manifests.len()), (2, 1), "a snapshot and a data file");
    let cases = content.iter().flat_map(|path| [(path, true), (path, false)]);
    for (path, is_deleted) in cases.chain([(&manifests[0], false)]) {
        let intact = std::fs::read(path).expect("reads");
        std::fs::remove_file(path).expect("removes");
        if !is_deleted {
            let mut flipped = intact.clone();
            flipped[intact.len() / 2] ^= 1;
            std::fs::write(path, flipped).expect("writes");
        }
        let name = path.file_name().expect("a name").to_str().expect("text");
        let (restored, ran) = restore(&at, &[]);
        for error in [ran.error(1), lake.run(&["backup", "verify", &at, "-o", "json"]).error(1)] {
            assert!(
                error["kind"] == "CORRUPT" && text(&error["message"]).contains(name),
                "{error}"
            );
        }
        assert!(!Path::new(&restored.dir()).exists());
        std::fs::write(path, intact).expect("writes");
    }
}

#[test]
fn an_interrupted_backup_continues_and_an_interrupted_restore_starts_over() {
    let (mut lake, _) = Lake::served().with_cities();
    let many = "INSERT INTO cities SELECT n, md5(n::text), n FROM generate_series(4, 5000) t(n)";
    lake.json(&["sql", many]);
    lake.json(&["seal", "cities"]);
    let at = location(&lake);
    let copied = |lake: &Lake| lake.json(&["backup", "create", &at])["copied_bytes"].as_u64();
    let whole = copied(&lake).expect("a number");
    // As if the node had been killed before the last object.
    objects(&at, "manifests").iter().for_each(|it| std::fs::remove_file(it).expect("removes"));
    let scratch = Path::new(&lake.dir()).join("spill/alluvium-backup-1");
    std::fs::create_dir(&scratch).expect("creates");
    lake.server().kill();
    assert_eq!(restore(&at, &[]).1.error(1)["kind"], "NOT_FOUND");
    assert!(copied(&lake).is_some_and(|again| again < whole / 4), "of {whole}");
    assert!(!scratch.exists());

    let restored = Lake::embedded();
    for left in ["restore.alluvium.tmp/node", "buckets/local"] {
        std::fs::create_dir_all(Path::new(&restored.dir()).join(left)).expect("creates");
    }
    restored.error(1, &["sql", ALL]);
    restored.json(&["backup", "restore", &at]);
    assert_eq!(restored.ids().len(), 5000);
}

#[test]
fn an_idle_backup_covers_its_own_time_and_a_rolled_back_node_is_refused() {
    let (mut lake, _) = Lake::embedded().with_cities();
    let (at, copy) = (location(&lake), Lake::embedded());
    assert!(
        Command::new("cp").args(["-a", &lake.dir(), &copy.dir()]).status().expect("runs").success()
    );
    lake.start_server();
    lake.json(&["sql", "DELETE FROM cities WHERE id = 1"]);
    lake.json(&["backup", "create", &at]);
    let now = lake.rows("SELECT now() AS now")[0]["now"].clone();
    lake.json(&["backup", "create", &at]);
    let (restored, ran) = restore(&at, &["--to", text(&now)]);
    ran.ok();
    assert_eq!(restored.ids(), [2, 3]);
    let refused = copy.error(1, &["backup", "create", &at]);
    assert!(text(&refused["message"]).contains("rolled back"), "{refused}");
}

#[test]
fn a_server_backs_up_on_a_schedule() {
    let mut lake = Lake::embedded();
    let at = location(&lake);
    lake.start_server_with(&["--backup-to", &at, "--backup-every", "300ms"]);
    let (mut lake, loaded) = lake.with_cities();
    eventually(|| {
        let listed = lake.run(&["backup", "list", &at, "-o", "jsonl"]);
        let has_rows = listed.out.lines().any(|line| loaded <= index_of(&parse(line)));
        has_rows.then_some(()).ok_or(listed.err)
    });
    assert_eq!(lake.server().terminate().0, Some(0));
    let (restored, ran) = restore(&at, &[]);
    ran.ok();
    assert_eq!(restored.cities(), cities());
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a thread of the test")]
fn members_back_up_to_s3_during_writes_and_the_restore_needs_no_shared_bucket() {
    let (moto, shared) = (Moto::start(), tempfile::tempdir().expect("a directory"));
    moto.ask("PUT", "/backups");
    let dev = Dev::start_with(|command| reach(command, &moto.address));
    let run = |server, args: &[&str]| dev.run_on(server, args).json();
    run(0, &["bucket", "add", "lake", &format!("file://{}", shared.path().display())]);
    for (table, bucket) in [("here", "local"), ("there", "lake")] {
        let columns = ["--column", "id:int64", "--key", "id", "--files-in", bucket];
        run(0, &[&["dataset", "register", table][..], &columns].concat());
    }
    let (at, is_done) = ("s3://backups/lake", AtomicBool::new(false));
    let (writes, backups) = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut writes = Vec::new();
            for id in (0..200).take_while(|id| *id < 4 || !is_done.load(Ordering::SeqCst)) {
                let table = ["here", "there"][id % 2];
                let insert = format!("INSERT INTO {table} VALUES ({id})");
                writes.push(index_of(&run(id % 3, &["sql", &insert])));
                run(0, &["compact", table]);
                run(0, &["expire", table]);
            }
            writes
        });
        let backups = [0, 1, 2].map(|server| index_of(&run(server, &["backup", "create", at])));
        is_done.store(true, Ordering::SeqCst);
        (writer.join().expect("it writes"), backups)
    });
    let last = index_of(&run(1, &["backup", "create", at]));
    let (_, root) = dev.end();
    drop(shared);

    let with_s3 = |args: &[&str]| {
        let mut command = program(root.path());
        reach(command.args(args).args(["-o", "json"]), &moto.address);
        Ran::of(command.output().expect("it starts")).json()
    };
    assert_eq!(with_s3(&["backup", "verify", at])["problems"], json!([]));
    for index in [backups[1], backups[2], writes[3].max(backups[0]), last] {
        let (restored, to) = (Lake::embedded(), index.to_string());
        with_s3(&["backup", "restore", at, "--to", &to, "--data-dir", &restored.dir()]);
        assert_intact(&restored);
        let expected = (0..).zip(&writes).filter(|(_, written)| **written <= index);
        let expected: Vec<Value> = expected.map(|(id, _)| json!({ "id": id })).collect();
        let all = "SELECT id FROM here UNION ALL SELECT id FROM there ORDER BY id";
        assert_eq!(restored.rows(all), json!(expected), "at index {index}");
        restored.json(&["sql", "INSERT INTO there VALUES (-1)"]);
        restored.json(&["compact", "there"]);
    }
}
