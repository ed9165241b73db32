//! Time travel, clones, branches, dropped tables and the change feed, through the binary.

use serde_json::{Value, json};

use crate::cluster::Dev;
use crate::support::{Lake, cities, index_of};

fn sql(lake: &Lake, text: &str) -> Value {
    lake.json(&["sql", text])
}

fn now(lake: &Lake) -> String {
    lake.rows("SELECT now() AS now")[0]["now"].as_str().expect("a timestamp").to_owned()
}

fn count(lake: &Lake, from: &str) -> Value {
    lake.rows(&format!("SELECT count(*) AS n FROM {from}"))[0]["n"].clone()
}

#[track_caller]
fn assert_refused(lake: &Lake, text: &str, kind: &str, part: &str) {
    let error = lake.error(1, &["sql", text]);
    let has_part = error["message"].as_str().is_some_and(|it| it.contains(part));
    assert!(error["kind"] == kind && has_part, "{text}: {error}");
}

#[test]
fn a_timestamp_reads_tables_and_views_as_they_were_until_that_is_expired() {
    let (lake, _) = Lake::served().with_cities();
    sql(&lake, "CREATE VIEW named AS SELECT id FROM cities WHERE name IS NOT NULL");
    let three = now(&lake);
    sql(&lake, "DELETE FROM cities WHERE id = 1");
    let two = now(&lake);
    lake.json(&["compact", "cities"]);
    let last = index_of(&sql(&lake, "DELETE FROM cities WHERE id = 2"));
    for clause in
        ["AS OF TIMESTAMP", "AS OF", "FOR SYSTEM_TIME AS OF TIMESTAMPTZ", "TIMESTAMP AS OF"]
    {
        assert_eq!(count(&lake, &format!("cities {clause} '{three}' c")), 3, "{clause}");
    }
    assert_eq!(count(&lake, &format!("named AS OF TIMESTAMP '{two}'")), 1);
    assert_eq!(count(&lake, "Cities AS OF TIMESTAMP '9999-01-01 10:30'"), 1);
    sql(&lake, &format!("INSERT INTO cities SELECT * FROM cities AS OF '{three}' WHERE id = 1"));
    assert_eq!(lake.ids(), [1, 3]);

    lake.json(&["expire", "cities", "--before", &(last - 1).to_string()]);
    assert_eq!(count(&lake, &format!("cities AS OF '{two}'")), 2);
    let expired = format!("SELECT * FROM cities AS OF '{three}'");
    assert_refused(&lake, &expired, "OUT_OF_RANGE", "its history begins at");
}

#[test]
fn a_tag_keeps_its_rows_and_a_restore_follows_changed_columns() {
    let (lake, loaded) = Lake::served().with_cities();
    let tagged = index_of(&sql(&lake, "CREATE TAG \"v1.0\""));
    sql(&lake, &format!("CREATE TAG Empty AS OF {}", loaded - 1));
    let tags = json!([{"name": "empty", "index": loaded - 1}, {"name": "v1.0", "index": tagged}]);
    assert_eq!(lake.rows("SELECT name, index FROM system.tags ORDER BY name"), tags);
    sql(&lake, "RESTORE TABLE cities TO TAG empty");
    assert_eq!(count(&lake, "cities"), 0);
    assert_refused(&lake, "CREATE TAG empty", "INVALID_ARGUMENT", "already exists");
    sql(&lake, "DROP TAG empty");
    assert_eq!(sql(&lake, "DROP TAG IF EXISTS empty")["count"], 0);
    assert_refused(&lake, "SELECT * FROM cities AS OF TAG empty", "NOT_FOUND", "does not exist");

    sql(&lake, "ALTER TABLE cities RENAME COLUMN name TO title");
    sql(&lake, "ALTER TABLE cities DROP COLUMN area, ADD COLUMN name TEXT");
    let later = index_of(&sql(&lake, "INSERT INTO cities VALUES (9, 'Ulm', 'new')"));
    lake.json(&["compact", "cities"]);
    let held = lake.error(1, &["expire", "cities"]);
    assert!(held["message"].as_str().is_some_and(|it| it.contains("tag \"v1.0\"")), "{held}");
    lake.json(&["expire", "cities", "--before", &tagged.to_string()]);
    assert_eq!(lake.rows("SELECT * FROM cities AS OF TAG 'v1.0' ORDER BY id"), cities());
    assert_refused(
        &lake,
        &format!("CREATE TAG old AS OF {loaded}"),
        "INVALID_ARGUMENT",
        "already expired",
    );

    assert_eq!(sql(&lake, "RESTORE TABLE cities TO TAG 'v1.0'")["count"], 3);
    let restored = lake.rows("SELECT * FROM cities WHERE id IN (1, 9)");
    assert_eq!(restored, json!([{"id": 1, "title": "Bonn", "name": null}]));
    sql(&lake, &format!("RESTORE TABLE cities TO VERSION AS OF {later}"));
    assert_eq!(lake.ids(), [9]);
    sql(&lake, "DROP TAG \"v1.0\"");
    lake.json(&["expire", "cities"]);
    assert_refused(&lake, &format!("RESTORE TABLE cities TO {later}"), "OUT_OF_RANGE", "floor");
    assert_eq!((lake.ids(), &lake.json(&["verify"])["damage"]), (vec![9], &json!([])));
}

#[test]
fn every_member_resolves_a_timestamp_and_a_tag_alike() {
    let dev = Dev::start_with(|_| {});
    let run = |server, text: &str| dev.run_on(server, &["sql", text]).json();
    run(0, "CREATE TABLE t (n BIGINT)");
    run(1, "INSERT INTO t VALUES (1), (1)");
    run(2, "CREATE TAG two");
    let time = run(0, "SELECT now() AS now")["rows"][0]["now"].as_str().expect("text").to_owned();
    run(1, "INSERT INTO t VALUES (5)");
    run(2, &format!("RESTORE TABLE t TO TIMESTAMP '{time}'"));
    for from in ["t".to_owned(), "t AS OF TAG two".to_owned(), format!("t AS OF '{time}'")] {
        for server in 0..3 {
            let rows = run(server, &format!("SELECT n FROM {from}"))["rows"].clone();
            assert_eq!(rows, json!([{"n": 1}, {"n": 1}]), "{from} on {server}");
        }
    }
}

/// Returns the JSON lines of `log follow`, up to the latest change.
fn followed(dev: &Dev, server: usize, args: &[&str]) -> Vec<Value> {
    let printed = dev.run_on(server, &[&["log", "follow", "--no-wait"], args].concat()).ok();
    printed.lines().map(crate::support::parse).collect()
}

#[test]
fn three_nodes_branch_merge_undrop_and_serve_one_feed() {
    let dev = Dev::start_with(|_| {});
    let run = |server, args: &[&str]| dev.run_on(server, args).json();
    let ids = |server, branch, table: &str| {
        let rows = run(
            server,
            &["--branch", branch, "sql", &format!("SELECT id FROM {table} ORDER BY id")],
        );
        Vec::from_iter(
            rows["rows"].as_array().expect("rows").iter().filter_map(|it| it["id"].as_u64()),
        )
    };
    run(0, &["sql", "CREATE TABLE t (id BIGINT PRIMARY KEY)"]);
    run(1, &["sql", "INSERT INTO t VALUES (1), (2)"]);
    run(2, &["seal", "t"]);
    run(0, &["sql", "INSERT INTO t VALUES (3)"]);
    run(1, &["sql", "CREATE TABLE c CLONE t"]);
    run(2, &["branch", "create", "dev"]);
    run(0, &["--branch", "dev", "sql", "DELETE FROM t WHERE id = 1"]);
    run(1, &["--branch", "dev", "sql", "INSERT INTO t VALUES (4)"]);
    assert_eq!((ids(2, "dev", "t"), ids(2, "main", "t")), (vec![2, 3, 4], vec![1, 2, 3]));
    let diff = json!([{"table": "t", "change": "changed", "inserted": 1, "updated": 0, "deleted": 1, "conflicts": 0}]);
    assert_eq!(run(0, &["branch", "diff", "dev"]), diff);
    run(1, &["branch", "merge", "dev"]);
    assert_eq!(run(2, &["branch", "list"])["rows"], json!([]));
    assert_eq!(
        dev.run_on(2, &["--branch", "dev", "sql", "SELECT 1"]).error(1)["kind"],
        "NOT_FOUND"
    );

    run(0, &["dataset", "drop", "t", "--yes"]);
    run(1, &["sql", "UNDROP TABLE t"]);
    let all = followed(&dev, 0, &["t", "--from", "0"]);
    let changes = Vec::from_iter(all.iter().map(|it| format!("{} {}", it["_change"], it["id"])));
    let expected = r#""create" null,"insert" 1,"insert" 2,"insert" 3,"delete" 1,"insert" 4"#;
    assert_eq!(changes.join(","), expected);
    for (server, nth) in [(1, 1), (2, 4)] {
        let cursor = all[nth]["_cursor"].as_str().expect("text");
        assert_eq!(followed(&dev, server, &["t", "--from", cursor]), all[nth + 1..]);
    }

    run(2, &["dataset", "drop", "t", "--yes", "--purge"]);
    for server in 0..3 {
        assert_eq!(
            (ids(server, "main", "c"), &run(server, &["verify"])["damage"]),
            (vec![1, 2, 3], &json!([]))
        );
    }
}

#[test]
fn a_backup_has_clones_branches_and_dropped_tables() {
    let (lake, _) = Lake::embedded().with_cities();
    lake.json(&["seal", "cities"]);
    for text in ["CREATE TABLE copy CLONE cities", "CREATE BRANCH dev", "DROP TABLE cities"] {
        sql(&lake, text);
    }
    let backups = lake.root().join("backups").display().to_string();
    assert_eq!(lake.json(&["backup", "create", &backups])["files"], 1);
    let restored = Lake::embedded();
    restored.json(&["backup", "restore", &backups]);
    sql(&restored, "UNDROP TABLE cities");
    assert_eq!(restored.rows("SELECT * FROM cities ORDER BY id"), cities());
    let on_branch = restored.json(&["--branch", "dev", "sql", "SELECT * FROM copy ORDER BY id"]);
    assert_eq!(on_branch["rows"], cities());
}
