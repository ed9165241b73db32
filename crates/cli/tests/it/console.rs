//! `alluvium top` and `alluvium debug bundle`. The web console has its own tests.

use std::os::unix::fs::PermissionsExt as _;

use crate::support::{Lake, parse};

#[test]
fn top_prints_one_screen_without_a_terminal_and_needs_a_server() {
    let lake = Lake::served();
    lake.json(&["sql", "ALTER SYSTEM PAUSE JOB compact"]);
    let screen = lake.run(&["top"]).ok();
    let words = screen.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in ["healthy: 1 of 1 voters", "1 leader up", "Queries (0)", "compact paused"] {
        assert!(words.contains(part), "{part} is not in\n{screen}");
    }
    assert_eq!(Lake::embedded().error(2, &["top"])["kind"], "USAGE");
}

#[test]
fn a_bundle_has_the_state_of_the_node_and_no_value_or_secret() {
    for lake in Lake::both() {
        let (lake, _) = lake.with_cities();
        let script = "CREATE TABLE t (k text PRIMARY KEY); INSERT INTO t VALUES ('planted-row');
            CREATE VIEW v AS SELECT k FROM t WHERE k <> 'planted-filter';
            CREATE USER ada PASSWORD 'planted-password'";
        lake.run(&["sql", script]).ok();
        lake.json(&["tombstone", "t", "--where", "k = 'planted-row'"]);
        let path = lake.file("bundle.json", "earlier");
        assert_eq!(lake.error(2, &["debug", "bundle", &path])["kind"], "USAGE");
        assert_eq!(lake.json(&["debug", "bundle", &path, "--overwrite"])["errors"], 0);

        let text = std::fs::read_to_string(&path).expect("it was written");
        assert!(!text.contains("planted"), "{text}");
        assert_eq!(std::fs::metadata(&path).expect("exists").permissions().mode() & 0o777, 0o600);
        let bundle = parse(&text);
        assert_eq!(bundle["status"]["verdict"], "healthy: 1 of 1 voters");
        assert_eq!(bundle["settings"]["heartbeat_ms"], "100");
        assert!(
            bundle["metrics"].as_array().expect("lines").contains(&"alluvium_datasets 2".into())
        );
        let mut log = bundle["log"].as_array().expect("entries").iter();
        assert!(log.any(|entry| entry["kind"] == "tombstone" && entry["table"] == "t"));
    }
}
