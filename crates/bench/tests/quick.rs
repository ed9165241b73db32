//! Quick runs of the real program: does it run and print its table. No figure is looked at.

use std::process::Command;

/// Runs a benchmark to its end and returns what it printed.
fn quick(benchmark: &str) -> String {
    let directory = tempfile::tempdir().expect("temporary directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_alluvium-bench"));
    command.args([benchmark, "--quick", "--millis", "1", "--dir"]).arg(directory.path());
    let output = command.output().expect("it starts");
    let told = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{told}");
    let left = std::fs::read_dir(directory.path()).expect("it is there").count();
    assert_eq!(left, 0, "the run removes what it made");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Checks that contenders that only read have a figure in every case.
fn check(benchmark: &str, cases: usize, contenders: &[&str]) {
    let text = quick(benchmark);
    for contender in contenders {
        let mark = format!("| {contender} | reads only | ");
        let figures = text.split(&mark).skip(1).filter(|row| row.starts_with(char::is_numeric));
        assert_eq!(figures.count(), cases, "{contender} in {text}");
    }
}

#[test]
fn a_quick_run_of_the_log_benchmark_prints_a_table() {
    let text = quick("wal");
    for contender in ["Alluvium", "limit: bare loop", "limit: bare group commit"] {
        assert!(text.contains(&format!("| {contender} | yes | ")), "{contender} in {text}");
    }
    // A program that only `cargo xtask bench` builds: its row says so, and the run goes on.
    assert!(text.contains("| raft-engine | yes | "), "{text}");
}

/// Each starts a node many times.
mod slow {
    use super::{check, quick};

    #[test]
    fn tpch_has_a_time_for_each_query_or_says_what_is_not_installed() {
        let text = quick("tpch");
        for contender in ["Alluvium", "DuckDB", "limit: plain DataFusion"] {
            assert!(
                text.contains(&format!("| {contender} | reads only | ")),
                "{contender}: {text}"
            );
        }
        let last = text.lines().find_map(|line| line.strip_prefix("| 22 | ")).expect("a row");
        let is_measured = last.split(" | ").filter(|cell| cell.starts_with(char::is_numeric));
        let expected = if text.contains("not installed: ") { 0 } else { 3 };
        assert_eq!(is_measured.count(), expected, "{text}");
    }

    #[test]
    fn search_has_a_verdict_for_each_goal_or_says_what_is_not_installed() {
        let text = quick("search");
        assert!(text.contains("| pgvector |"), "{text}");
        let verdicts = text.matches("x, reached |").count() + text.matches("x, missed |").count();
        let is_absent =
            text.lines().any(|it| it.contains("| Alluvium |") && it.contains("not installed: "));
        assert_eq!(verdicts, if is_absent { 0 } else { 6 }, "{text}");
    }

    #[test]
    fn python_is_measured_on_both_sides() {
        check("python", 2, &["Alluvium", "DuckDB"]);
    }

    #[test]
    fn recall_is_measured_on_both_sides_for_each_set() {
        check("recall", 4, &["Alluvium", "pgvector"]);
    }

    #[test]
    fn pgbench_has_a_verdict_for_each_goal_or_says_what_is_not_installed() {
        let text = quick("pgbench");
        let verdicts = text.matches("x, reached |").count() + text.matches("x, missed |").count();
        assert_eq!(verdicts, if text.contains("not installed: ") { 0 } else { 5 }, "{text}");
    }

    #[test]
    fn replicated_events_have_a_verdict_for_each_goal_or_say_what_is_not_installed() {
        for (benchmark, goals) in [("events-append", 2), ("events-version", 2)] {
            let text = quick(benchmark);
            let verdicts =
                text.matches("x, reached |").count() + text.matches("x, missed |").count();
            assert!(verdicts == goals || text.contains("not installed: "), "{text}");
        }
    }

    #[test]
    fn subscribers_a_consumer_and_streams_are_measured_on_both_sides() {
        check("events-catch-up", 1, &["Alluvium, a consumer", "Alluvium, a scan"]);
        for (benchmark, ratios) in [("events-subscribers", 1), ("events-streams", 2)] {
            let text = quick(benchmark);
            assert_eq!(text.matches("x | ").count(), ratios, "{text}");
        }
    }

    #[test]
    fn each_statement_of_the_event_workloads_has_a_figure_on_both_sides() {
        for (benchmark, statements) in [("application", 11), ("analytics", 25)] {
            let text = quick(benchmark);
            let (_, details) = text.split_once("\n|---|---:|---:|\n").expect("a second table");
            let figures = details.split("| ").filter(|cell| cell.starts_with(char::is_numeric));
            assert_eq!(figures.count(), 2 * statements, "{text}");
        }
    }

    #[test]
    fn stress_has_a_verdict_for_each_goal() {
        let text = quick("stress");
        let verdicts = text.matches("x, reached |").count() + text.matches("x, missed |").count();
        assert_eq!(verdicts, 2, "{text}");
    }

    #[test]
    fn materialized_views_have_a_verdict_for_each_goal() {
        let text = quick("refresh") + &quick("refresh-appends");
        let verdicts = text.matches("x, reached |").count() + text.matches("x, missed |").count();
        assert_eq!(verdicts, 3, "{text}");
    }

    #[test]
    fn ingest_has_a_verdict_for_each_goal_or_says_what_is_not_installed() {
        let text = quick("ingest");
        let verdicts = text.matches("x, reached |").count() + text.matches("x, missed |").count();
        assert_eq!(verdicts, if text.contains("not installed: ") { 0 } else { 3 }, "{text}");
    }

    #[test]
    fn scale_out_has_a_verdict_for_each_goal_or_says_what_is_not_installed() {
        let text = quick("scale-out");
        let verdicts = text.matches("x, reached |").count() + text.matches("x, missed |").count();
        assert_eq!(verdicts, if text.contains("not installed: ") { 0 } else { 3 }, "{text}");
    }

    #[test]
    fn rows_come_over_both_ports() {
        // By key with two numbers of connections, and all of them, over two protocols.
        check("points", 6, &["Alluvium", "limit: embedded node"]);
    }

    #[test]
    fn views_are_read_beside_their_dataset() {
        check("view", 5, &["Alluvium, through a view", "Alluvium, base table"]);
    }

    #[test]
    fn rows_are_read_with_and_without_tombstones() {
        check("tombstones", 2, &["Alluvium", "Alluvium, no tombstones"]);
    }

    #[test]
    fn a_row_is_asked_for_among_few_and_many_datasets() {
        check("planning", 1, &["Alluvium", "Alluvium, 10 tables"]);
    }

    #[test]
    fn a_dataset_is_read_from_its_bucket_and_from_the_copies() {
        check("rescue", 2, &["Alluvium, from the copies", "Alluvium, from its bucket"]);
    }

    #[test]
    fn a_server_is_weighed_with_and_without_connections() {
        check("connections", 1, &["Alluvium", "Alluvium, no connections"]);
    }
}
