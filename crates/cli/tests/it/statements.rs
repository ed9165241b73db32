//! Enforced keys, changes of tables without a key, and renames, through the binary.

use serde_json::json;

use crate::cluster::Dev;
use crate::support::{Lake, index_of};

#[test]
#[expect(clippy::disallowed_methods, reason = "threads of the test")]
fn of_concurrent_inserts_of_an_enforced_key_on_three_nodes_one_succeeds() {
    let dev = Dev::start_with(|_| {});
    dev.run_on(0, &["sql", "ALTER SYSTEM SET enforce_keys = on"]).ok();
    dev.run_on(1, &["sql", "CREATE TABLE seats (id INT PRIMARY KEY, guest INT)"]).ok();
    let book = |server: usize| {
        let is_booked = |seat: &u32| {
            let ran = dev
                .run_on(server, &["sql", &format!("INSERT INTO seats VALUES ({seat}, {server})")]);
            let is_duplicate = ran.err.contains("duplicate key");
            assert_eq!(ran.code == Some(0), !is_duplicate, "{}", ran.err);
            !is_duplicate
        };
        Vec::from_iter((0..8).filter(is_booked).map(|seat| json!({"id": seat, "guest": server})))
    };
    let mut booked = std::thread::scope(|scope| {
        let clients = [0, 1, 2].map(|server| scope.spawn(move || book(server)));
        clients.map(|client| client.join().expect("does not panic")).concat()
    });
    booked.sort_by_key(|row| row["id"].as_u64());
    assert_eq!(booked.len(), 8);
    let stored = dev.run_on(2, &["sql", "SELECT * FROM seats ORDER BY id"]).json();
    assert_eq!(stored["rows"], json!(booked));
}

#[test]
fn a_load_with_a_duplicate_of_an_enforced_key_adds_nothing() {
    let lake = Lake::served();
    lake.json(&["sql", "CREATE TABLE t (id BIGINT PRIMARY KEY ENFORCED)"]);
    lake.json(&["load", "t", &lake.file("first.csv", "id\n1\n2\n")]);
    for rows in ["id\n3\n2\n", "id\n3\n3\n"] {
        let refused = lake.error(1, &["load", "t", &lake.file("more.csv", rows)]);
        assert!(refused.to_string().contains("duplicate key"), "{refused}");
    }
    assert_eq!(lake.rows("SELECT id FROM t ORDER BY id"), json!([{"id": 1}, {"id": 2}]));
}

#[test]
fn a_change_without_a_key_keeps_other_files_the_past_and_clones() {
    let lake = Lake::served();
    let sql = |text: &str| lake.json(&["sql", text]);
    let sum = |from: &str| lake.rows(&format!("SELECT sum(n) AS n FROM {from}"))[0]["n"].clone();
    sql("CREATE TABLE t (n BIGINT)");
    for rows in ["(1), (1), (2)", "(10), (20)"] {
        sql(&format!("INSERT INTO t VALUES {rows}"));
        lake.json(&["seal", "t"]);
    }
    let before = index_of(&sql("CREATE TABLE copy CLONE t"));
    assert_eq!(sql("DELETE FROM t WHERE n = 1")["count"], 2);
    let feed = lake.rows(&format!("SELECT _change, n FROM changes('t', {before}) ORDER BY 1, 2"));
    let change = |kind, n| json!({"_change": kind, "n": n});
    assert_eq!(feed, json!([change("delete", 1), change("delete", 1)]));
    sql("ALTER TABLE t RENAME TO renamed");
    assert_eq!(sql("UPDATE copy SET n = 0 WHERE n = 20")["count"], 1);
    lake.json(&["compact", "renamed"]);
    assert_eq!([sum("renamed"), sum("copy"), sum(&format!("t AS OF {before}"))], [32, 14, 34]);
    lake.json(&["expire", "renamed"]);
    assert_eq!([sum("renamed"), sum("copy")], [32, 14]);
    assert_eq!(lake.json(&["verify"])["damage"], json!([]));
}

#[test]
fn definitions_and_general_changes_report_their_command_tags() {
    let lake = Lake::served();
    for (tag, rest) in [
        ("CREATE SCHEMA", "s"),
        ("CREATE TABLE", "s.t (n BIGINT DEFAULT 1)"),
        ("CREATE VIEW", "s.v AS SELECT count(*) AS n FROM s.t"),
        ("ALTER VIEW", "s.v RENAME TO w"),
        ("ALTER TABLE", "s.t ALTER COLUMN n DROP DEFAULT"),
        ("COMMENT", "ON SCHEMA s IS 'x'"),
        ("MERGE", "INTO s.t USING s.w ON false WHEN NOT MATCHED THEN INSERT VALUES (1)"),
        ("TRUNCATE TABLE", "s.t"),
        ("ANALYZE", "s.t"),
        ("VACUUM", "s.t"),
        ("CREATE EXTENSION", "vector"),
        ("ALTER SYSTEM", "RESET enforce_keys"),
        ("DROP SCHEMA", "s CASCADE"),
    ] {
        assert_eq!(lake.json(&["sql", &format!("{tag} {rest}")])["statement"], tag);
    }
    let filled = lake.json(&["sql", "CREATE TABLE t AS VALUES (1), (2)"]);
    assert_eq!((&filled["statement"], &filled["count"]), (&json!("CREATE TABLE AS"), &json!(2)));
}
