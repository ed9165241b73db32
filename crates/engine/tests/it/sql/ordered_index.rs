//! Compares the queries that the ordered index serves with their scans, and checks its runs on disk.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use alluvium_engine::{Caller, Node, SqlOptions, TombstoneKeys};
use alluvium_stdx::Prng;
use alluvium_types::LogIndex;
use arrow::util::pretty::pretty_format_batches;

use super::{numbers, open, run};

/// `$s` is a stream, `$v` a version, `$n` a value of `n`, and `$m` one of `mail`.
const QUERIES: [&str; 44] = [
    "SELECT * FROM t WHERE s = $s ORDER BY v, n, mail",
    "SELECT count(*) FROM t WHERE s = $s AND v > $v",
    "SELECT max(v) FROM t WHERE s = $s",
    "SELECT min(v) FROM t WHERE s IN ($s, 'a') AND v >= $v",
    "SELECT max(s) FROM t",
    "SELECT s, v FROM t WHERE s > $s ORDER BY s, v LIMIT 7",
    "SELECT s, v FROM t WHERE s <= $s ORDER BY s DESC, v DESC LIMIT 5 OFFSET 2",
    "SELECT v FROM t x WHERE s = $s AND v < 9 ORDER BY x.v DESC LIMIT 2",
    "SELECT s, v FROM t WHERE s = $s AND n > 3 ORDER BY v, s LIMIT 1",
    "SELECT * FROM t WHERE n = $n ORDER BY s, v, mail",
    "SELECT s, v FROM t WHERE n = $n ORDER BY s, v LIMIT 3",
    "SELECT n FROM t WHERE n BETWEEN $n AND $n + 2 ORDER BY n",
    "SELECT n FROM t WHERE n < $n ORDER BY n DESC LIMIT 4",
    "SELECT max(n) FROM t",
    "SELECT s, v, list FROM t WHERE mail = $m",
    "SELECT mail FROM t WHERE n = $n AND mail > '5' ORDER BY mail LIMIT 2",
    "SELECT * FROM t WHERE (s, v) IN (($s, $v), ('z', 3), ('a', 1)) ORDER BY s, v, n, mail",
    "SELECT s, v FROM t WHERE (s, v) > ($s, $v) ORDER BY s, v LIMIT 6",
    "SELECT n FROM t WHERE (n, mail) <= ($n, $m) ORDER BY n DESC, mail DESC LIMIT 6",
    "SELECT s, v FROM t WHERE s = $s OR n = $n OR mail = $m ORDER BY s, v",
    "SELECT count(*) FROM t WHERE n BETWEEN $n AND $n + 1 OR n BETWEEN $n + 1 AND $n + 2",
    "SELECT s, v FROM t WHERE n IS NULL ORDER BY s, v",
    "SELECT s, v FROM t WHERE n IN ($n, NULL) OR (s, v) IN (($s, 1), (NULL, 2)) ORDER BY s, v",
    "SELECT v, rank() OVER (ORDER BY v) FROM t WHERE s = (SELECT s FROM t WHERE mail = $m) ORDER BY v",
    "SELECT v, rank() OVER (ORDER BY v) FROM t WHERE n = (SELECT max(n) FROM t) ORDER BY v",
    "SELECT a.s, a.v, b.list FROM t a JOIN (SELECT s, list FROM t WHERE s < $s ORDER BY s, v LIMIT 2) b \
     ON a.s = b.s ORDER BY 1, 2, b.list[1]",
    "SELECT s, v FROM t WHERE mail IS NOT DISTINCT FROM nullif($m, md5('1')) ORDER BY s, v",
    "SELECT mail FROM t WHERE mail LIKE substr($m, 1, 2) || '%' ORDER BY mail LIMIT 3",
    "SELECT mail FROM t WHERE mail LIKE substr($m, 1, 2) || '_%a%' ORDER BY mail LIMIT 3",
    "SELECT n FROM t ORDER BY n DESC LIMIT 9",
    "SELECT n FROM t ORDER BY n DESC NULLS LAST LIMIT 9",
    "SELECT n, mail FROM t ORDER BY n NULLS FIRST, mail LIMIT 9",
    "SELECT mail FROM t WHERE n = $n ORDER BY mail DESC LIMIT 2",
    "SELECT s, v FROM t WHERE s > $s AND length(mail) + n % 5 = 33 ORDER BY s, v LIMIT 4",
    "SELECT min(n), max(n), max(s), min(mail) FROM t",
    "SELECT max(n) FROM t WHERE v % 3 = 2",
    "SELECT count(*) FROM (SELECT 1 FROM t WHERE n > $n AND v > 1 LIMIT 1) x",
    "SELECT abs(f) FROM t ORDER BY f DESC NULLS LAST LIMIT 9",
    "SELECT s, v FROM t WHERE f = 0 OR f BETWEEN -2.5 AND -1 OR f = 'NaN' ORDER BY s, v",
    "SELECT s, v FROM t WHERE s IN (SELECT unnest(ARRAY[$s, 'z', NULL])) ORDER BY s, v",
    "SELECT b.s, rank() OVER (ORDER BY b.s) FROM t a JOIN t b ON a.n = b.n WHERE a.s = $s ORDER BY 1",
    "SELECT a.v, b.mail FROM t a LEFT JOIN t b ON b.n = a.v WHERE a.mail = $m ORDER BY 1, 2",
    "SELECT x.v FROM t a, LATERAL (SELECT v FROM t WHERE s = a.s ORDER BY v DESC LIMIT 2) x \
     WHERE a.n = $n ORDER BY 1",
    "SELECT count(*) FROM t a JOIN t b ON b.s = a.s JOIN t c ON c.n = b.v WHERE c.mail = $m AND a.s = $s",
];

async fn text(node: &Node, sql: &str, options: SqlOptions) -> String {
    let mut rows = node.sql(sql, options).await.expect(sql).collect().await.expect(sql);
    rows.retain(|batch| 0 < batch.num_rows());
    pretty_format_batches(&rows).expect("prints").to_string()
}

async fn check_like_a_scan(node: &Node, sql: &str, as_of: Option<LogIndex>) {
    let off = BTreeMap::from([("enable_indexscan".to_owned(), "off".to_owned())]);
    let options = SqlOptions { as_of, ..SqlOptions::default() };
    let scanning = SqlOptions { settings: Some(Arc::new(off)), ..options.clone() };
    assert_eq!(text(node, sql, options).await, text(node, sql, scanning).await, "{sql}, {as_of:?}");
}

async fn check_looked_up(node: &Node, sql: &str) {
    let plan = text(node, &format!("EXPLAIN {sql}"), SqlOptions::default()).await;
    assert!(plan.contains("KeyLookupExec") && !plan.contains("file_groups"), "{sql}: {plan}");
}

fn filled(sql: &str, streams: u64, prng: &mut Prng) -> String {
    sql.replace("$s", &format!("md5('{}')", prng.below(streams)))
        .replace("$v", &prng.below(4).to_string())
        .replace("$n", &prng.below(streams).to_string())
        .replace("$m", &format!("md5('{}')", prng.below(4 * streams)))
}

/// Creates `t` with a data file in which no index has its order.
async fn create(node: &Node, streams: u64) {
    let columns =
        "s text, v int, n int, mail text UNIQUE, list int[], f float8, PRIMARY KEY (s, v)";
    run(node, &format!("CREATE TABLE t ({columns})")).await;
    let values = format!(
        "md5((i % {streams})::text), i / {streams}, nullif(i * 7919 % {streams}, 1), md5(i::text), \
         ARRAY[i], CASE i WHEN 1 THEN 'NaN' WHEN 2 THEN -('NaN'::float8) WHEN 3 THEN '-0' WHEN 4 THEN NULL \
         ELSE (i * 7919 % (4 * {streams}) - 9) / 2.0::float8 END FROM generate_series(0, 4 * {streams} - 1) s(i)"
    );
    run(node, &format!("INSERT INTO t SELECT {values}")).await;
    node.seal(&Caller::named("test"), "t").await.expect("seals");
}

/// Makes random changes, and compares some queries after each, also at earlier indexes.
async fn compare_through_changes(streams: u64, steps: usize) {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller, mut prng) = (open(&root).await, Caller::named("test"), Prng::from_seed(87));
    create(&node, streams).await;
    run(&node, "CREATE INDEX ON t (n)").await;
    run(&node, "CREATE INDEX ON t (f)").await;
    let mut indexes = vec![run(&node, "CREATE INDEX ON t (n, mail)").await.index];
    for sql in QUERIES {
        check_looked_up(&node, &filled(sql, 8, &mut prng)).await;
    }
    for step in 0..steps {
        let sql = match (step, prng.below(10)) {
            (9, _) => "ALTER TABLE t ALTER COLUMN n TYPE bigint".to_owned(),
            (_, 0 | 1) => format!("INSERT INTO t (s, v, n) VALUES ($s, {}, $n)", 4 + step),
            (_, 2) => format!("INSERT INTO t (s, v) VALUES ($s || chr(0), {step}), ('z', {step})"),
            (_, 3 | 4) => "UPDATE t SET n = $n WHERE s = $s AND v >= $v".to_owned(),
            (_, 5) => "DELETE FROM t WHERE n = $n".to_owned(),
            (_, 6) => "DELETE FROM t WHERE s = 'z' OR (s = $s AND v <> $v)".to_owned(),
            (_, choice) => {
                node.seal(&caller, "t").await.expect("seals");
                if choice == 9 {
                    node.compact(&caller, "t").await.expect("compacts");
                }
                continue;
            }
        };
        indexes.push(run(&node, &filled(&sql, 8, &mut prng)).await.index);
        for sql in QUERIES.iter().skip(step % 3).step_by(3) {
            let past = prng.pick(&indexes[indexes.len().saturating_sub(4)..]).copied();
            check_like_a_scan(&node, &filled(sql, 8, &mut prng), past).await;
        }
    }
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn ranges_and_limits_equal_a_scan_through_writes_seals_and_compactions() {
    compare_through_changes(8, 15).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nulls_are_found_in_sorted_files_and_in_those_without_the_column() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (open(&root).await, Caller::named("test"));
    run(&node, "CREATE TABLE t (k int PRIMARY KEY, few int, many int)").await;
    let values = "i, nullif(i, 20000), CASE WHEN i % 900 > 0 THEN i END";
    run(&node, &format!("INSERT INTO t SELECT {values} FROM generate_series(0, 99999) s(i)")).await;
    node.seal(&caller, "t").await.expect("seals");
    run(&node, "ALTER TABLE t ADD COLUMN later int").await;
    run(&node, "INSERT INTO t VALUES (-1, NULL, NULL, 1)").await;
    for column in ["few", "many", "later"] {
        run(&node, &format!("CREATE INDEX ON t ({column})")).await;
        for order in ["DESC, k DESC", "NULLS FIRST, k", "ASC, k"] {
            let sql = format!("SELECT k FROM t ORDER BY {column} {order} LIMIT 4");
            check_looked_up(&node, &sql).await;
            check_like_a_scan(&node, &sql, None).await;
        }
    }
    assert_eq!(
        numbers(&node, "SELECT k FROM t WHERE few IS NULL ORDER BY k").await,
        [[-1], [20_000]]
    );
    assert_eq!(numbers(&node, "SELECT count(*) FROM t WHERE many IS NULL").await, [[113]]);
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_index_is_tried_when_the_first_has_too_many_rows() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE t (state int, owner int)").await;
    run(&node, "CREATE INDEX ON t (state)").await;
    run(&node, "CREATE INDEX ON t (owner)").await;
    run(&node, "INSERT INTO t SELECT i % 2, i / 4 FROM generate_series(0, 4999) s(i)").await;
    node.seal(&Caller::named("test"), "t").await.expect("seals");
    let sql = "SELECT count(*) FROM t WHERE state = 1 AND owner = 7";
    check_looked_up(&node, sql).await;
    assert_eq!(numbers(&node, sql).await, [[2]]);
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn long_values_are_not_copied_into_each_alternative() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE t (a int, b int, s text, PRIMARY KEY (a, b, s))").await;
    let pairs = Vec::from_iter((0..60).map(|it| format!("({it}, {it})"))).join(", ");
    let long = (0..4).map(|it| format!("repeat('{it}', 20000)"));
    let long = Vec::from_iter(long).join(", ");
    let sql = format!("EXPLAIN SELECT a FROM t WHERE (a, b) IN ({pairs}) AND s IN ({long})");
    let plan = node.sql(&sql, SqlOptions::default()).await.expect("plans");
    let plan = format!("{:?}", plan.collect().await.expect("runs"));
    assert!(plan.contains("columns=[a, b, s], ranges=1") && !plan.contains("keys=240"));
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_without_an_order_do_not_overlap() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE t (a int, b int, PRIMARY KEY (a, b))").await;
    run(&node, "INSERT INTO t VALUES (1, 4), (1, 3), (1, 2), (1, 1)").await;
    let page = |skip| format!("SELECT b FROM t WHERE a = 1 LIMIT 2 OFFSET {skip}");
    let pages = [numbers(&node, &page(0)).await, numbers(&node, &page(2)).await];
    assert_eq!(pages.concat().concat(), [4, 3, 2, 1]);
    assert_eq!(numbers(&node, "SELECT b FROM t WHERE a = 1 LIMIT 1").await, [[4]]);
    node.shutdown().await.expect("stops");
}

fn runs(root: &tempfile::TempDir) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root.path().join("node/index-runs")).expect("exists");
    entries.map(|it| it.expect("readable").path()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_survives_a_restart_is_rebuilt_when_corrupt_and_goes_with_an_erasure() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, query) =
        (open(&root).await, "SELECT v, length(mail) FROM t WHERE s = md5('7') ORDER BY v");
    let expected = [[0, 32], [1, 32], [2, 32], [3, 32]];
    create(&node, 10_000).await;
    assert_eq!(numbers(&node, query).await, expected);
    let [path] = &runs(&root)[..] else { panic!("{:?}", runs(&root)) };
    let built = (std::fs::read(path).expect("readable"), std::fs::metadata(path).expect("exists"));
    node.shutdown().await.expect("stops");

    let node = open(&root).await;
    check_looked_up(&node, query).await;
    let modified = std::fs::metadata(path).and_then(|it| it.modified());
    assert_eq!(modified.ok(), built.1.modified().ok());
    node.shutdown().await.expect("stops");

    let mut corrupt = built.0.clone();
    let end = corrupt.len() - 16_384;
    corrupt[..end].iter_mut().step_by(1_000).for_each(|byte| *byte ^= 1);
    for bytes in [&corrupt[..], &built.0[..8_192]] {
        alluvium_stdx::durable::write(path, bytes).expect("writable");
        let node = open(&root).await;
        for _scan_then_rebuild in 0..2 {
            assert_eq!(numbers(&node, query).await, expected);
        }
        assert!(std::fs::read(path).is_ok_and(|it| it == built.0));
        node.shutdown().await.expect("stops");
    }

    let (node, erased) = (open(&root).await, "8f14e45fceea167a5a36dedd4bea2543");
    let keys = Vec::from_iter((0..4).map(|it| vec![erased.to_owned(), it.to_string()]));
    let keys = TombstoneKeys::Texts(keys);
    let id = node.erase(&Caller::named("test"), "t", keys).await.expect("begins").id;
    while node.erasure(id).await.expect("exists").state != "complete" {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // The row that has it as its mail is not erased, so the search is for the stream's keys.
    let key = [&[0x20], erased.as_bytes(), &[0, 0x10]].concat();
    let has_erased = |bytes: &[u8]| bytes.windows(key.len()).any(|it| it == key);
    assert!(has_erased(&built.0));
    assert!(!runs(&root).iter().any(|it| std::fs::read(it).is_ok_and(|it| has_erased(&it))));
    assert!(numbers(&node, query).await.is_empty());
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sorted_file_gets_a_run_when_its_lookups_keep_missing_the_cache() {
    alluvium_stdx::memory::set_budget(128 << 20);
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE t (k bigint PRIMARY KEY, v text)").await;
    run(&node, "INSERT INTO t SELECT i, md5(i::text) FROM generate_series(0, 59999) s(i)").await;
    node.seal(&Caller::named("test"), "t").await.expect("seals");
    let (mut prng, mut lookups) = (Prng::from_seed(87), 0);
    let mut look_up = async || {
        let key = prng.below(60_000);
        let sql = format!("SELECT count(*) FROM t WHERE k = {key} AND v = md5('{key}')");
        assert_eq!(numbers(&node, &sql).await, [[1]]);
    };
    let has_run = || {
        root.path().join("node/index-runs").exists()
            && runs(&root).iter().any(|it| it.extension().is_none())
    };
    while !has_run() {
        look_up().await;
        lookups += 1;
        assert!(lookups < 10_000, "no run was built");
    }
    assert!(15 < lookups, "a few lookups pay for no run");
    for _ in 0..20 {
        look_up().await;
    }
    node.shutdown().await.expect("stops");
}

/// Runs a query until one merged run has replaced all others, and returns that.
async fn merged_run(node: &Node, root: &tempfile::TempDir, query: &str) -> PathBuf {
    let merged = async {
        loop {
            check_like_a_scan(node, query, None).await;
            let has_runs = root.path().join("node/index-runs").exists();
            if let Some([only]) = has_runs.then(|| runs(root)).as_deref()
                && only.extension().is_none()
                && only.to_string_lossy().contains("_merged_")
            {
                return only.clone();
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), merged).await.expect("the runs are merged")
}

#[tokio::test(flavor = "multi_thread")]
async fn files_whose_keys_overlap_get_one_run_that_follows_their_changes() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (open(&root).await, Caller::named("test"));
    run(&node, "ALTER SYSTEM PAUSE JOB compact").await;
    run(&node, "CREATE TABLE t (s text, v int, list int[], PRIMARY KEY (s, v))").await;
    let add = async |node: &Node, versions: std::ops::Range<i32>| {
        for v in versions {
            let rows = format!("md5(i::text), {v}, ARRAY[i, {v}] FROM generate_series(0, 49) s(i)");
            run(node, &format!("INSERT INTO t SELECT {rows}")).await;
            node.seal(&caller, "t").await.expect("seals");
        }
    };
    let query = "SELECT v FROM t WHERE s = md5('7') ORDER BY v";
    let compare = async |node: &Node, as_of| {
        for sql in [
            query,
            "SELECT * FROM t WHERE s IN (md5('7'), md5('8')) ORDER BY s, v",
            "SELECT max(v) FROM t WHERE s = md5('7')",
            "SELECT list FROM t WHERE s = md5('7') AND v = 3",
            "SELECT s, v FROM t ORDER BY s DESC, v DESC LIMIT 9",
        ] {
            check_like_a_scan(node, sql, as_of).await;
        }
    };
    add(&node, 0..6).await;
    let first = merged_run(&node, &root, query).await;
    let deleted_at = run(&node, "DELETE FROM t WHERE s = md5('7') AND v IN (1, 5)").await.index;
    compare(&node, None).await;
    add(&node, 6..12).await;
    let second = merged_run(&node, &root, query).await;
    assert_ne!(first, second);
    assert_eq!(numbers(&node, query).await.concat(), [0, 2, 3, 4, 6, 7, 8, 9, 10, 11]);
    for as_of in [None, Some(deleted_at), Some(LogIndex(deleted_at.0 - 1))] {
        compare(&node, as_of).await;
    }
    node.shutdown().await.expect("stops");

    let (built, node) = (std::fs::read(&second).expect("readable"), open(&root).await);
    compare(&node, None).await;
    assert_eq!(runs(&root), std::slice::from_ref(&second));
    node.shutdown().await.expect("stops");

    let mut corrupt = built.clone();
    corrupt[..built.len() - 12_288].iter_mut().step_by(1_000).for_each(|byte| *byte ^= 1);
    alluvium_stdx::durable::write(&second, &corrupt).expect("writable");
    let node = open(&root).await;
    let third = merged_run(&node, &root, query).await;
    assert!(std::fs::read(third).is_ok_and(|it| it != corrupt));
    node.compact(&caller, "t").await.expect("compacts");
    for as_of in [None, Some(deleted_at)] {
        compare(&node, as_of).await;
    }
    node.shutdown().await.expect("stops");
}

mod slow {
    #[tokio::test(flavor = "multi_thread")]
    async fn pages_equal_a_scan_through_many_changes() {
        super::compare_through_changes(8, 60).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn runs_equal_a_scan_through_writes_seals_and_compactions() {
        super::compare_through_changes(10_000, 40).await;
    }
}
