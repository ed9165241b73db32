//! `alluvium load`.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::json;

use crate::support::{CITIES, Lake, Ran, USER, cities, index_of, parse, program};

#[test]
fn a_load_creates_its_table_and_takes_all_files_or_none() {
    for lake in Lake::both() {
        let first = lake.file("1.csv", format!("Cities\n\n{}", CITIES.replace("id,", "ID ,")));
        let ran = lake.run(&["load", "cities", &first, "--key", "id", "--column", "id:int32"]);
        assert!(ran.err.contains("  id    int32 (key)\n  name  utf8\n"), "{}", ran.err);
        assert!(ran.err.contains("read with: header on line 3"), "{}", ran.err);
        ran.ok();
        assert_eq!(lake.cities(), cities());

        lake.file("more-1.csv", "id;area\n3;7,5\n");
        lake.file("more-2.csv", "id,area\n4,1\nx,2\n");
        let pattern = format!("{}/more-*.csv", lake.root().display());
        let upsert = ["load", "cities", &pattern, "--mode", "upsert"];
        let message = lake.error(1, &upsert)["message"].to_string();
        assert!(message.contains("more-2.csv: line 3, column"), "{message}");
        assert_eq!(lake.cities(), cities());

        let loaded = lake.json(&[&upsert[..], &["--rejects", "bad"]].concat());
        assert_eq!([&loaded["rows"], &loaded["files"], &loaded["rejected"]], [2, 2, 1]);
        let areas = lake.rows("SELECT area FROM cities WHERE 2 < id ORDER BY id");
        assert_eq!(areas, json!([{"area": 7.5}, {"area": 1.0}]));
        let bad = lake.rows("SELECT line, column_name, record FROM bad WHERE file LIKE '%-2.csv'");
        assert_eq!(bad, json!([{"line": 3, "column_name": "id", "record": "x,2"}]));
        assert_eq!(lake.json(&["dataset", "show", "bad"])["changed_at"], loaded["index"]);
    }
}

#[test]
fn the_next_load_deletes_the_copies_of_a_killed_one_but_not_of_a_running_one() {
    let (lake, temporary) = (Lake::embedded(), tempfile::tempdir().expect("a directory"));
    let count = || std::fs::read_dir(temporary.path()).expect("listed").count();
    let start = || {
        let mut command = lake.command(&["load", "t", "-"]);
        command.env("TMPDIR", temporary.path()).stdin(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.stdout(Stdio::null()).spawn().expect("starts");
        // More than a pipe holds, so the copy exists once this is written.
        let rows = format!("id,note\n1,a\n2,{}\n", "x".repeat(2 << 20));
        child.stdin.as_mut().expect("piped").write_all(rows.as_bytes()).expect("written");
        child
    };
    let (running, mut killed) = (start(), start());
    killed.kill().and_then(|()| killed.wait()).expect("killed");
    assert_eq!(count(), 2);
    Ran::of(start().wait_with_output().expect("ends")).ok();
    assert_eq!(count(), 1);
    Ran::of(running.wait_with_output().expect("ends")).ok();
    assert_eq!((count(), lake.rows("SELECT count(*) AS n FROM t")), (0, json!([{"n": 4}])));
}

#[test]
fn a_failed_first_load_leaves_no_table_and_drift_names_the_command() {
    let lake = Lake::served();
    let file = lake.file("a.csv", "id\n1\n300\n");
    lake.error(1, &["load", "t", &file, "--column", "id:int8"]);
    assert_eq!(lake.error(1, &["dataset", "show", "t"])["kind"], "NOT_FOUND");

    let twice = lake.file("twice.csv", "id\n1\n300\n1\n");
    let flags = ["--column", "id:int8", "--key", "id", "--mode", "upsert", "--rejects", "bad"];
    let error = lake.error(1, &[&["load", "t", &twice], &flags[..]].concat());
    assert_eq!(error["kind"], "INVALID_ARGUMENT");
    assert_eq!(lake.rows("SELECT name FROM system.datasets"), json!([]));

    let empty = lake.json(&["load", "t", &lake.file("b.csv", "id\n"), "--column", "id:int8"]);
    assert_eq!((&empty["rows"], &empty["created"]), (&json!(0), &json!(true)));
    let drifted = lake.file("c.csv", "id,day\n300,2024-05-01\n");
    for change in [["--add", "day:date32"], ["--widen", "id:int64"]] {
        let hint =
            format!("to change the table, run: alluvium dataset evolve t {}", change.join(" "));
        assert_eq!(lake.error(1, &["load", "t", &drifted])["hint"], hint);
        lake.json(&[&["dataset", "evolve", "t"], &change[..]].concat());
    }
    assert_eq!(lake.json(&["load", "t", &drifted])["rows"], 1);
}

#[test]
fn a_load_needs_no_earlier_command_and_no_setting() {
    let lake = Lake::embedded();
    lake.file("cities.csv", CITIES);
    let run = |args: &[&str]| {
        let mut command = program(lake.root());
        Ran::of(command.current_dir(lake.root()).args(args).output().expect("it starts")).ok()
    };
    run(&["load", "cities", "cities.csv"]);
    assert_eq!(run(&["sql", "SELECT count(*) AS n FROM cities", "-o", "csv"]), "n\n3\n");
}

#[test]
fn a_replacement_keeps_the_past_and_each_load_has_its_lineage() {
    for lake in Lake::both() {
        let first = lake.file("1.csv", "id,took,contact\n1,PT1.5S,ada@example.com\n");
        let ran = lake.run(&["load", "t", &first, "--column", "took:duration(ms)"]);
        assert!(ran.err.contains("look like personal data: contact"), "{}", ran.err);
        let second = lake.file("2.csv", "id,took\n2,-26:00:00\n");
        let index = index_of(&lake.json(&["load", "t", &second, "--mode", "replace"]));
        for then in ["seal", "compact"] {
            let past = lake.rows(&format!("SELECT id, took FROM t AS OF {}", index - 1));
            assert_eq!(past, json!([{"id": 1, "took": "PT1.5S"}]));
            let present = lake.rows("SELECT id, took FROM t WHERE took < INTERVAL '1 second'");
            assert_eq!(present, json!([{"id": 2, "took": "-PT93600S"}]));
            assert_eq!(lake.rows("SELECT count(*) AS n FROM t"), json!([{"n": 1}]));
            lake.json(&[then, "t"]);
        }
        let lineage = lake.rows("SELECT source, actor FROM system.lineage ORDER BY index");
        assert_eq!(lineage, json!([first, second].map(|it| json!({"source": it, "actor": USER}))));
        assert_eq!(lake.json(&["verify"])["damage"], json!([]));
    }
}

#[test]
fn a_sheet_of_a_workbook_loads_with_its_types() {
    let mut lake = Lake::served();
    let file = lake.file("stock.xlsx", include_bytes!("../../../../tests/testdata/stock.xlsx"));
    lake.json(&["load", "stock", &file]);
    let rows = json!([
        {"id": 1, "name": "Tea, \"green\"", "price": 4.5, "zip": "00501", "day": "2024-03-04"},
        {"id": 2, "name": "Köln", "price": null, "zip": "10001", "day": "2024-04-03"},
    ]);
    assert_eq!(lake.rows("SELECT * FROM stock ORDER BY id"), rows);
    assert_eq!(lake.json(&["load", "notes", &file, "--sheet", "notes"])["rows"], 1);
    let message = lake.error(1, &["load", "t", &file, "--sheet", "other"])["message"].to_string();
    assert!(message.contains("has no sheet"), "{message}");

    let media_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet";
    let (server, mut curl) = (lake.server(), Command::new("curl"));
    curl.args([
        "-sS",
        "-H",
        &format!("Content-Type: {media_type}"),
        "--data-binary",
        &format!("@{file}"),
    ]);
    curl.arg(format!("{}/catalog/datasets/by-name/notes/rows?sheet=notes", server.url));
    assert_eq!(Ran::of(curl.output().expect("it starts")).json()["rows"], 1);
}

#[test]
fn concurrent_first_loads_both_succeed_and_a_dot_without_a_schema_gets_a_warning() {
    let lake = Lake::served();
    let load = ["load", "no.t", &lake.file("a.csv", "id\n1\n"), "--rejects", "bad"];
    let running = [(); 2].map(|()| {
        lake.command(&load).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("starts")
    });
    let ran = running.map(|it| Ran::of(it.wait_with_output().expect("ends")));
    assert_eq!(ran.iter().filter(|it| it.err.contains(r#"public."no.t""#)).count(), 1);
    assert_eq!(lake.rows(r#"SELECT count(*) AS n FROM "no.t""#), json!([{"n": 2}]));
}

#[test]
fn a_late_value_widens_its_column_and_every_row_is_loaded_once() {
    // Enough for parts of the first attempt to be in the log.
    let rows = format!("{},7\n", "x".repeat(10_000)).repeat(1_000);
    for lake in Lake::both() {
        let ran = lake.run(&["load", "t", &lake.file("a.csv", format!("k,zip\n{rows}y,00501\n"))]);
        assert!(ran.err.contains("starting again"), "{}", ran.err);
        ran.ok();
        assert_eq!(
            lake.rows("SELECT count(*) AS n, min(zip) AS zip FROM t"),
            json!([{"n": 1_001, "zip": "00501"}])
        );
    }
}

#[test]
fn flags_say_which_rows_are_data() {
    let lake = Lake::served();
    let file = lake.file("a.csv", "k,n\n,kg\na,1\nb,2\nTotal,3\n");
    lake.json(&["load", "t", &file, "--header-rows", "2", "--skip-footer", "1"]);
    lake.json(&["append", "t", &lake.file("b.csv", "c,4\n"), "--no-header"]);
    assert_eq!(lake.rows("SELECT n FROM t ORDER BY k"), json!([{"n": 1}, {"n": 2}, {"n": 4}]));
}

#[test]
fn without_a_server_a_seal_writes_the_delta_log_and_later_commands_keep_it_readable() {
    let (lake, _) = Lake::embedded().with_cities();
    let entries = |folder: &Path| {
        BTreeSet::from_iter(folder.read_dir().expect("lists").map(|it| it.expect("lists").path()))
    };
    let rows_in_files = || -> u64 {
        let mut table = Path::new(&lake.dir()).join("buckets/local/data");
        while !table.join("_delta_log").exists() {
            table = entries(&table).pop_first().expect("has a Delta log");
        }
        let newest = entries(&table.join("_delta_log")).pop_last().expect("has a version");
        let commit = std::fs::read_to_string(newest).expect("reads");
        let rows = commit.lines().map(parse).filter_map(|action| {
            assert!(table.join(action["add"]["path"].as_str()?).exists(), "{action}");
            parse(action["add"]["stats"].as_str()?)["numRecords"].as_u64()
        });
        rows.sum()
    };
    lake.json(&["seal", "cities"]);
    assert_eq!(rows_in_files(), 3);
    lake.json(&["tombstone", "cities", "--key", "1"]);
    lake.json(&["compact", "cities"]);
    lake.json(&["expire", "cities"]);
    assert_eq!(rows_in_files(), 2);
    lake.json(&["erase", "cities", "--key", "2"]);
    assert_eq!(rows_in_files(), 1);
}

#[test]
fn a_replacement_with_only_bad_rows_changes_nothing() {
    for lake in Lake::both() {
        lake.json(&["load", "t", &lake.file("a.csv", "id\n1\n")]);
        let bad = lake.file("b.csv", "id\nx\n");
        lake.error(1, &["load", "t", &bad, "--mode", "replace", "--rejects", "bad"]);
        assert_eq!(lake.rows("SELECT id FROM t"), json!([{"id": 1}]));
        assert_eq!(lake.error(1, &["dataset", "show", "bad"])["kind"], "NOT_FOUND");
    }
}
