//! The verdict of `status`, the exit code of `status --check`, and the readiness probe.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::repair::get;
use crate::support::{Lake, cities, parse};

fn data_file(dir: &Path) -> Option<PathBuf> {
    std::fs::read_dir(dir).ok()?.find_map(|entry| {
        let path = entry.ok()?.path();
        if path.extension().is_some_and(|end| end == "parquet") {
            Some(path)
        } else {
            data_file(&path)
        }
    })
}

fn address(lake: &Lake) -> &str {
    lake.server.as_ref().expect("it runs").url.trim_start_matches("http://")
}

#[test]
fn status_begins_with_a_verdict_and_keeps_the_columns_of_csv() {
    for lake in Lake::both() {
        let (lake, _) = lake.with_cities();
        let table = lake.run(&["status", "--check"]).ok();
        assert_eq!(table.lines().next(), Some("healthy: 1 of 1 voters"), "{table}");
        let csv = lake.run(&["status", "-o", "csv"]).ok();
        let header = csv.lines().next().expect("a header");
        assert!(header.starts_with("version,cluster_id,"), "{header}");
        assert!(header.ends_with(",quarantine,cluster_format,verdict,alarms,notices"), "{header}");
    }
}

#[test]
fn check_fails_while_there_is_an_alarm_and_its_command_clears_it() {
    let (lake, _) = Lake::served().with_cities();
    lake.json(&["seal", "cities"]);
    let file = data_file(&Path::new(&lake.dir()).join("buckets/local/data")).expect("is sealed");
    let intact = std::fs::read(&file).expect("reads");
    alluvium_stdx::durable::write(&file, b"corrupt").expect("writes");
    assert_eq!(lake.run(&["verify"]).code, Some(1));

    let verdict = "unhealthy: 1 alarm (corruption), 1 of 1 voters";
    let table = lake.run(&["status"]).ok();
    assert!(table.starts_with(&format!("{verdict}\nalarm corruption: table cities: ")), "{table}");
    let checked = lake.run(&["status", "--check", "-o", "json"]);
    let error = checked.error(1);
    assert_eq!((&error["kind"], &error["message"]), (&json!("CHECK"), &json!(verdict)));
    let alarm = &parse(&checked.out)["alarms"][0];
    assert_eq!(alarm["blocks_readiness"], false);
    assert!(get(address(&lake), "/readyz").starts_with("HTTP/1.1 200"));
    assert!(get(address(&lake), "/cluster/status").contains(verdict));
    assert!(get(address(&lake), "/metrics").contains("alluvium_alarms{kind=\"corruption\"} 1\n"));

    alluvium_stdx::durable::write(&file, &intact).expect("writes");
    let command: Vec<&str> = alarm["command"].as_str().expect("text").split(' ').collect();
    lake.run(&command[1..]).ok();
    lake.run(&["status", "--check"]).ok();
}

#[tokio::test]
async fn readyz_returns_503_while_writes_are_refused() {
    let mut lake = Lake::embedded();
    let real = lake.root().join("real");
    std::fs::create_dir(&real).expect("creates");
    std::os::unix::fs::symlink(&real, lake.dir()).expect("links");
    lake.start_server();
    // The free space cannot be measured without the link.
    std::fs::remove_file(lake.dir()).expect("removes");
    let mut response = String::new();
    for _ in 0..300 {
        response = get(address(&lake), "/readyz");
        if response.starts_with("HTTP/1.1 503") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(
        response.starts_with("HTTP/1.1 503") && response.contains("writes_refused"),
        "{response}"
    );
    assert!(!response.contains(&lake.dir()), "{response}");
    assert!(get(address(&lake), "/livez").starts_with("HTTP/1.1 200"));
}

#[test]
fn files_are_written_at_the_priority_of_queries_and_the_scrub_runs_below_it() {
    let (lake, _) = Lake::served().with_cities();
    lake.json(&["seal", "cities"]);
    lake.cities();
    let pid = &lake.server.as_ref().expect("it is served").announced["pid"];
    let nice = |thread: &str| -> i32 {
        let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).expect("it runs");
        let mut stats =
            tasks.filter_map(|task| std::fs::read_to_string(task.ok()?.path().join("stat")).ok());
        let stat = stats.find(|stat| stat.contains(&format!("({thread})"))).expect(thread);
        stat.split(' ').nth(18).and_then(|field| field.parse().ok()).expect("a nice value")
    };
    assert_eq!((nice("jobs"), nice("scrub")), (nice("query"), 19));
}

#[test]
fn a_log_output_that_fails_is_counted_and_stops_nothing() {
    let mut lake = Lake::embedded();
    std::os::unix::fs::symlink("/dev/full", lake.root().join("server.log")).expect("links");
    lake.start_server();
    let (lake, _) = lake.with_cities();
    assert_eq!(lake.cities(), cities());
    let metrics = get(address(&lake), "/metrics");
    let dropped =
        metrics.lines().find_map(|it| it.strip_prefix("alluvium_dropped_log_lines_total "));
    assert_ne!(dropped.expect("the metric exists"), "0");
}

#[test]
fn a_log_reader_that_stalls_blocks_no_request() {
    let mut lake = Lake::embedded();
    let log = lake.root().join("server.log");
    assert!(Command::new("mkfifo").arg(&log).status().expect("starts").success());
    let _unread = File::options().read(true).write(true).open(&log).expect("opens");
    // Far more than a pipe holds.
    lake.start_server_with(&["--log-level", "trace"]);
    assert_eq!(lake.with_cities().0.cities(), cities());
}
