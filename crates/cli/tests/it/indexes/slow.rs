//! Indexes under schema changes, crashes, corruption and leader changes, and autotune.

#![expect(clippy::disallowed_methods, reason = "files are corrupted and servers killed on purpose")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alluvium_stdx::Prng;
use serde_json::{Value, json};

use super::check;
use crate::cluster::{Dev, send};
use crate::lance::{eventually, objects};
use crate::shared::{Moto, reach};
use crate::support::{Lake, Ran};

/// With this much effort a search of a small table is exact.
const CREATE: &str = "CREATE TABLE docs (id BIGINT PRIMARY KEY, body TEXT, e vector(8)); \
    CREATE INDEX ON docs USING hnsw (e) WITH (ef_search = 400, refine = 8); \
    CREATE INDEX ON docs USING fts (body); CREATE INDEX ON docs (id)";
const COVERAGE: &str = "SELECT min(coverage) AS least FROM system.indexes";

/// Runs the program against one node, and returns its result.
type Run<'a> = &'a dyn Fn(&[&str]) -> Value;

fn vector(prng: &mut Prng) -> String {
    format!("{:?}", [(); 8].map(|()| prng.below(100_000)))
}

fn create(run: Run<'_>, prng: &mut Prng) {
    CREATE.split(';').for_each(|statement| drop(run(&["sql", statement])));
    insert(run, prng, 0);
}

/// Inserts enough rows for a quantized segment.
fn insert(run: Run<'_>, prng: &mut Prng, round: u64) {
    let row = |id| format!("({id}, 'silt w{}x', '{}')", id % 20, vector(prng));
    let rows: Vec<String> = (1_000 * round..1_000 * round + 600).map(row).collect();
    run(&["sql", &format!("INSERT INTO docs VALUES {}", rows.join(", "))]);
}

fn change(run: Run<'_>, prng: &mut Prng, round: u64) {
    let (rest, moved) = (prng.below(30), vector(prng));
    match prng.below(8) {
        0 | 1 => insert(run, prng, round),
        2 => drop(run(&["sql", &format!("DELETE FROM docs WHERE id % 30 = {rest}")])),
        3 => drop(run(&[
            "sql",
            &format!("UPDATE docs SET e = '{moved}', body = 'w1x' WHERE id = {rest}"),
        ])),
        4 | 5 => drop(run(&["seal", "docs"])),
        6 => drop(run(&["compact", "docs"])),
        _ => drop(run(&["optimize", "docs"])),
    }
}

/// Returns more ids than the ordered index takes, so that a B-tree's segments serve them.
fn many_ids(first: u64) -> String {
    Vec::from_iter((0..300).map(|nth| (first + 2 * nth).to_string())).join(", ")
}

/// Compares each kind of indexed query with one that no index can serve.
#[track_caller]
fn compare(run: Run<'_>, prng: &mut Prng) {
    let (near, word, id) = (vector(prng), prng.below(20), prng.below(600));
    let nearest = |filter: &str, distance: &str| {
        format!("SELECT id FROM docs WHERE {filter} ORDER BY (e <-> '{near}'){distance} LIMIT 10")
    };
    for (indexed, scanned) in [
        (nearest("true", ""), nearest("true", " + 1")),
        (nearest("id % 7 = 3", ""), nearest("id % 7 = 3", " + 1")),
        (
            format!("SELECT id FROM text_search('docs', 'body', 'w{word}x') ORDER BY id"),
            format!("SELECT id FROM docs WHERE body LIKE '%w{word}x' ORDER BY id"),
        ),
        (
            format!("SELECT * FROM docs WHERE id BETWEEN {id} AND {id} + 2 ORDER BY id"),
            format!("SELECT * FROM docs WHERE abs(id) BETWEEN {id} AND {id} + 2 ORDER BY id"),
        ),
        (
            format!("SELECT id FROM docs WHERE id IN ({}) ORDER BY id", many_ids(id)),
            format!("SELECT id FROM docs WHERE abs(id) IN ({}) ORDER BY id", many_ids(id)),
        ),
        (
            format!("SELECT * FROM docs WHERE id = {id}"),
            format!("SELECT * FROM docs WHERE abs(id) = {id}"),
        ),
    ] {
        assert_eq!(run(&["sql", &indexed])["rows"], run(&["sql", &scanned])["rows"], "{indexed}");
    }
}

#[track_caller]
fn await_coverage(run: Run<'_>) {
    eventually(|| {
        let rows = run(&["sql", COVERAGE])["rows"].clone();
        if rows[0]["least"] == json!(1.0) { Ok(()) } else { Err(rows.to_string()) }
    });
}

fn index_files(lake: &Lake) -> Vec<PathBuf> {
    let rows = lake.rows("SELECT lance_location FROM system.datasets WHERE name = 'docs'");
    objects(&Path::new(rows[0]["lance_location"].as_str().expect("a path")).join("_indices"))
}

/// Returns whether a file belongs to a segment that only other Lance readers search.
fn is_exported(file: &Path) -> bool {
    let metadata = std::fs::read(file.with_file_name("metadata.lance")).unwrap_or_default();
    String::from_utf8_lossy(&metadata).contains(r#""base_tokenizer":"simple""#)
}

#[track_caller]
fn await_removal(files: &[PathBuf]) {
    eventually(|| {
        files.iter().find(|it| it.exists()).map_or(Ok(()), |it| Err(format!("{it:?} is left")))
    });
}

#[test]
fn every_vector_method_and_metric_gives_the_results_of_a_scan() {
    check(&["other_methods_and_metrics"]);
}

#[test]
fn default_indexes_reach_the_recall_floor_on_skewed_vectors() {
    check(&["recall_of_skewed_vectors"]);
}

#[test]
fn pinned_and_recent_lance_readers_search_a_small_file_beside_a_large_one() {
    let (lake, mut prng) = (Lake::served(), Prng::from_seed(33));
    let (table, indexes) = CREATE.split_once(';').expect("it has indexes");
    let body = "Rivers are very wide: example.com max_depth 3.14 北京烤鸭 résumé";
    lake.json(&["sql", table]);
    lake.json(&["sql", &format!("INSERT INTO docs VALUES (-1, '{body}', '[0,0,0,0,0,0,0,0]')")]);
    // Readers would search the gin index if they saw it, because it is built first.
    for statements in ["CREATE INDEX ON docs USING gin (to_tsvector('english', body))", indexes] {
        lake.run(&["sql", statements]).ok();
        lake.json(&["optimize", "docs"]);
    }
    insert(&|args| lake.json(args), &mut prng, 0);
    lake.json(&["seal", "docs"]);
    await_coverage(&|args| lake.json(args));
    let rows = lake.rows("SELECT lance_location FROM system.datasets");
    let pinned = PathBuf::from(std::env::var("ALLUVIUM_PYTHON").expect("xtask sets it"));
    for python in [pinned.with_file_name("../lance/bin/python"), pinned] {
        let mut command = std::process::Command::new(python);
        command
            .env_clear()
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/indexes/readers.py"));
        command.arg(rows[0]["lance_location"].as_str().expect("a path"));
        Ran::of(command.output().expect("Python starts")).ok();
    }
}

#[test]
fn indexes_follow_schema_changes_and_serve_pylance() {
    check(&["schema_changes", "outside_readers"]);
}

#[test]
fn autotune_reaches_the_recall_floor_within_its_limits_and_can_be_rolled_back() {
    check(&["autotune"]);
}

#[test]
fn searches_match_scans_while_writes_compactions_and_kills_interleave() {
    let (mut lake, mut prng) = (Lake::served(), Prng::from_seed(27));
    create(&|args| lake.json(args), &mut prng);
    for round in 1..=40 {
        change(&|args| lake.json(args), &mut prng, round);
        compare(&|args| lake.json(args), &mut prng);
        if prng.one_in(2) {
            // The jobs start with the server, so the second kill meets a build.
            lake.server().kill();
            lake.start_server();
            std::thread::sleep(Duration::from_millis(prng.below(1_500)));
            lake.server().kill();
            lake.start_server();
            compare(&|args| lake.json(args), &mut prng);
        }
    }
    lake.json(&["seal", "docs"]);
    await_coverage(&|args| lake.json(args));
    assert_eq!(lake.json(&["verify"])["damage"], json!([]));
}

#[test]
fn corrupt_segments_change_no_result_and_erased_ones_leave_no_file() {
    let (mut lake, mut prng) = (Lake::served(), Prng::from_seed(28));
    create(&|args| lake.json(args), &mut prng);
    for (is_export, is_removed) in [(false, false), (false, true), (true, false), (true, true)] {
        lake.json(&["optimize", "docs"]);
        let mut files = index_files(&lake);
        files.retain(|file| is_exported(file) == is_export);
        assert!(!files.is_empty());
        assert_eq!(lake.server().terminate().0, Some(0));
        for path in files.iter().filter(|path| path.exists()) {
            let flipped: Vec<u8> =
                std::fs::read(path).expect("reads").iter().map(|it| !it).collect();
            let done =
                if is_removed { std::fs::remove_file(path) } else { std::fs::write(path, flipped) };
            done.expect("it is ours");
        }
        lake.start_server();
        compare(&|args| lake.json(args), &mut prng);
        if is_export {
            // No query reads it. This finds the corruption, unless the check at startup has.
            lake.run(&["verify"]);
        }
        lake.json(&["optimize", "docs"]);
        await_coverage(&|args| lake.json(args));
        assert_eq!(lake.json(&["verify"])["damage"], json!([]));
        assert!(index_files(&lake).iter().any(|file| is_exported(file)));
    }

    let files = index_files(&lake);
    lake.json(&["sql", "DELETE FROM docs WHERE id = 1"]);
    lake.json(&["optimize", "docs"]);
    lake.json(&["expire", "docs"]);
    await_removal(&files);
    assert!(!index_files(&lake).is_empty());
}

#[test]
fn a_repeated_search_follows_an_erasure_and_a_restore() {
    let (lake, mut prng) = (Lake::served(), Prng::from_seed(34));
    let nearest = "SELECT id FROM docs ORDER BY e <-> '[0,0,0,0,0,0,0,0]' LIMIT 1";
    let (backups, added) =
        (lake.root().join("backups").display().to_string(), json!([{"id": 999}]));
    create(&|args| lake.json(args), &mut prng);
    let without = lake.rows(nearest);
    lake.json(&["sql", "INSERT INTO docs VALUES (999, 'wills', '[0,0,0,0,0,0,0,0]')"]);
    lake.json(&["optimize", "docs"]);
    assert_eq!(lake.rows(nearest), added);
    lake.json(&["backup", "create", &backups]);

    let files = index_files(&lake);
    lake.json(&["erase", "docs", "--key", "999"]);
    assert_eq!(lake.rows(nearest), without);
    await_removal(&files);
    lake.json(&["sql", "DROP TABLE docs"]);
    lake.json(&["backup", "restore", &backups, "--table", "docs"]);
    assert_eq!(lake.rows(nearest), added);

    let mut restored = Lake::embedded();
    restored.json(&["backup", "restore", &backups]);
    restored.start_server();
    await_coverage(&|args| restored.json(args));
    compare(&|args| restored.json(args), &mut prng);
    assert_eq!(restored.rows("SELECT id FROM text_search('docs', 'body', 'wills')"), added);
}

#[test]
fn a_long_build_delays_neither_erasure_in_another_table_nor_shutdown() {
    let (mut lake, mut prng) = (Lake::served(), Prng::from_seed(31));
    create(&|args| lake.json(args), &mut prng);
    lake.json(&["optimize", "docs"]);
    let files = index_files(&lake);
    let row =
        |_| format!("{}\n", json!({"e": (0..2_000).map(|_| prng.below(99)).collect::<Vec<_>>()}));
    let rows = lake.file("wide.ndjson", (0..520).map(row).collect::<String>());
    lake.json(&["sql", "CREATE TABLE wide (e vector(2000))"]);
    lake.json(&["append", "wide", &rows]);
    // An unoptimized binary trains these for longer than a test may run.
    lake.json(&["sql", "CREATE INDEX ON wide USING ivfpq (e) WITH (sub_vectors = 2000)"]);
    eventually(|| {
        let job = lake.rows("SELECT progress FROM system.jobs WHERE name = 'index'").to_string();
        if job.contains("wide_e_idx") { Ok(()) } else { Err(job) }
    });
    for args in
        [&["sql", "DELETE FROM docs WHERE id = 1"][..], &["compact", "docs"], &["expire", "docs"]]
    {
        lake.json(args);
    }
    await_removal(&files);
    assert_eq!(lake.server().terminate().0, Some(0));
}

#[test]
fn optimize_reports_each_table_that_a_paused_job_leaves_behind() {
    let lake = Lake::served();
    for job in ["lance", "index"] {
        lake.json(&["sql", &format!("ALTER SYSTEM PAUSE JOB {job}")]);
        for table in ["a", "b"].map(|it| format!("{job}_{it}")) {
            lake.run(&[
                "sql",
                &format!("CREATE TABLE {table} (n INT); CREATE INDEX ON {table} (n)"),
            ])
            .ok();
            let ran = lake.run(&["optimize", &table]);
            assert!(
                ran.err.contains(&format!("{table}\" is behind: the {job} job is paused")),
                "{ran:?}"
            );
        }
        lake.json(&["sql", &format!("ALTER SYSTEM RESUME JOB {job}")]);
    }
}

/// Searches on every member while others write, before and after the leader is killed.
fn exercise(dev: &Dev, prng: &mut Prng) {
    let on = |server: usize| move |args: &[&str]| dev.run_on(server, args).json();
    let mut servers = vec![0, 1, 2];
    for round in 1..=12 {
        if round == 7 {
            let leader = dev.leader(0);
            send("-KILL", &dev.pid(leader));
            servers.retain(|server| *server != leader);
        }
        change(&on(*prng.pick(&servers).expect("two remain")), prng, round);
        servers.iter().for_each(|server| compare(&on(*server), prng));
    }
    on(servers[0])(&["seal", "docs"]);
    for server in servers {
        await_coverage(&on(server));
        compare(&on(server), prng);
        let explain = format!("EXPLAIN SELECT id FROM docs WHERE id IN ({})", many_ids(5));
        let shown = on(server)(&["sql", &explain]).to_string();
        assert!(shown.contains("index=docs_id_idx"), "{shown}");
    }
}

#[test]
fn every_member_builds_its_own_segments_and_searches_them() {
    let (dev, mut prng) = (Dev::start_with(|_| {}), Prng::from_seed(29));
    create(&|args| dev.run_on(0, args).json(), &mut prng);
    exercise(&dev, &mut prng);
}

#[test]
fn members_search_the_segments_that_the_leader_builds_in_s3() {
    let moto = Moto::start();
    moto.ask("PUT", "/lake");
    let dev = Dev::start_with(|command| {
        command.args(["--bucket", "lake=s3://lake/prefix"]);
        reach(command, &moto.address);
    });
    let mut prng = Prng::from_seed(30);
    create(&|args| dev.run_on(0, args).json(), &mut prng);
    dev.run_on(0, &["bucket", "move", "docs", "lake"]).json();
    exercise(&dev, &mut prng);
    assert!(moto.ask("GET", "/lake?list-type=2").contains("docs.lance/_indices/"));
}

#[test]
fn a_new_leader_continues_autotune_from_the_log() {
    let (dev, mut prng) = (Dev::start_with(|_| {}), Prng::from_seed(32));
    let sql = |server: usize, sql: &str| dev.run_on(server, &["sql", sql]).json()["rows"].clone();
    sql(0, "CREATE TABLE docs (id BIGINT PRIMARY KEY, body TEXT, e vector(8))");
    insert(&|args| dev.run_on(1, args).json(), &mut prng, 0);
    let options = "autotune = on, cooldown = '1 second', trials_per_hour = 2";
    sql(2, &format!("CREATE INDEX tuned ON docs USING hnsw (e) WITH ({options})"));
    let await_trials = |server: usize, count: usize| {
        eventually(|| {
            let trials =
                sql(server, "SELECT trial, options FROM system.index_trials ORDER BY trial");
            trials
                .as_array()
                .filter(|it| it.len() == count)
                .cloned()
                .ok_or_else(|| trials.to_string())
        })
    };
    let before = await_trials(0, 2);

    let leader = dev.leader(0);
    send("-KILL", &dev.pid(leader));
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    sql(others[0], "ALTER INDEX tuned SET (trials_per_hour = 4)");
    let [one, other] = others.map(|server| await_trials(server, 4));
    assert_eq!((&one[..2], &one), (&before[..], &other));
    let tried: BTreeSet<_> = one.iter().map(|trial| trial["options"].as_str()).collect();
    assert_eq!(tried.len(), 4, "{one:?}");
}

#[test]
fn requested_trials_run_once_and_are_judged_by_an_evaluation_set() {
    check(&["requested_trials"]);
}
