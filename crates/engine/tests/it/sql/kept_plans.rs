//! Compares statements that reuse a plan with the same ones planned anew.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_engine::{Caller, Error, Identity, Isolation, Node, QueryStream, SqlOptions};
use alluvium_stdx::Prng;
use alluvium_types::{Grant, Object, Rights, Role};
use arrow::array::RecordBatch;
use arrow::util::pretty::pretty_format_batches;
use futures::future::join_all;

use super::{numbers, open, run};

const SCHEMA: [&str; 8] = [
    "CREATE TABLE events (s text, v int, amount numeric(10, 2), at timestamptz, tag uuid, PRIMARY KEY (s, v))",
    "CREATE TABLE accounts (id bigint PRIMARY KEY, team int CHECK (team < 9), mail text UNIQUE, n bigint DEFAULT 1)",
    "INSERT INTO events SELECT md5((i % 6)::text), i / 6, i * 1.25, '2024-03-01'::timestamptz + i * interval '1 day', \
     ('00000000-0000-0000-0000-00000000000' || i % 8)::uuid FROM generate_series(0, 29) g(i)",
    "INSERT INTO accounts SELECT i, nullif(i % 4, 0), 'm' || i, i FROM generate_series(0, 9) g(i)",
    "CREATE INDEX ON accounts (team)",
    "CREATE INDEX ON events (tag)",
    "CREATE VIEW masked AS SELECT id, team, mail FROM accounts WHERE n < 7 WITH REDACTION (mail HASH)",
    "CREATE VIEW totals AS SELECT s, sum(amount) AS total FROM events GROUP BY s",
];

/// `$s` is a stream, `$t` a time, `$u` a UUID, and each `$n` a number.
const QUERIES: [&str; 28] = [
    "SELECT * FROM accounts WHERE id = $n",
    "SELECT id, n * $n - -3 AS m FROM accounts WHERE team = $n ORDER BY m DESC, id",
    "SELECT id FROM accounts WHERE id > $n ORDER BY id LIMIT 3 OFFSET 1",
    "SELECT count(*) AS c FROM accounts WHERE id IN ($n, $n, $n, $n, $n) AND mail <> 'm$n'",
    "SELECT v, amount FROM events WHERE s = $s AND at > $t ORDER BY v DESC",
    "SELECT max(v) AS last FROM events WHERE s = $s",
    "SELECT s, v FROM events WHERE tag = $u AND at < now() ORDER BY s, v",
    "SELECT v % 2 AS odd, sum(amount) AS a, count(DISTINCT tag) AS b FROM events WHERE s = $s GROUP BY 1 ORDER BY 1",
    "SELECT a.id, b.mail FROM accounts a JOIN accounts b ON b.id = a.team + 1 WHERE a.id = $n",
    "SELECT b.id FROM accounts b JOIN accounts a ON b.team = a.n WHERE a.id = $n ORDER BY 1",
    "SELECT v, mail FROM events LEFT JOIN accounts ON id = v AND n > $n WHERE s = $s ORDER BY v",
    "SELECT v FROM events WHERE s = $s AND NOT EXISTS (SELECT 1 FROM accounts WHERE team = v) ORDER BY v",
    "SELECT amount FROM events WHERE s = $s AND v = (SELECT n FROM accounts WHERE id = $n)",
    "SELECT id FROM accounts WHERE id = $n UNION ALL SELECT id FROM accounts WHERE mail = 'm$n' ORDER BY id",
    "SELECT * FROM masked WHERE team = $n ORDER BY id",
    "SELECT id FROM accounts WHERE mail = lower('M$n')",
    "SELECT total FROM totals WHERE s = $s",
    "SELECT s, v FROM events WHERE (s, v) > ($s, $n) ORDER BY s, v LIMIT 4",
    "SELECT id FROM accounts WHERE id = $n OR team = $n OR mail = 'm$n' ORDER BY id",
    "SELECT team, id FROM accounts ORDER BY team DESC, id DESC LIMIT 5",
    "SELECT s, v FROM events WHERE v % 8 = $n ORDER BY s, v LIMIT 4",
    "SELECT min(id) AS low, max(team) AS high FROM accounts",
    "SELECT id FROM accounts WHERE id > $n ORDER BY id",
    "SELECT mail, v FROM accounts RIGHT JOIN events ON id = v + $n WHERE s = $s ORDER BY v",
    "SELECT id FROM accounts WHERE team IN (SELECT v FROM events WHERE s = $s) ORDER BY id",
    "SELECT mail, x FROM accounts JOIN unnest(ARRAY[2, 7, 2], ARRAY[1, 3]) u(k, x) ON id = k ORDER BY 1, 2",
    "SELECT s, v, mail FROM events JOIN accounts ON id = v AND n = $n ORDER BY s, v LIMIT 4",
    "SELECT s, v, mail FROM events LEFT JOIN accounts ON id = v + $n ORDER BY s DESC, v DESC LIMIT 3",
];

const WRITES: [&str; 7] = [
    "INSERT INTO events (s, v, at, tag) VALUES ($s, $n + 3, $t, $u) RETURNING v, at",
    "INSERT INTO events (s, v) VALUES ($s, (SELECT coalesce(max(v), 0) + 1 FROM events WHERE s = $s))",
    "INSERT INTO accounts (id, team, mail) VALUES ($n + 5, $n + 3, 'm' || $n * 3) RETURNING n",
    "INSERT INTO accounts (id) VALUES ($n) ON CONFLICT (id) DO UPDATE SET n = accounts.n + $n RETURNING n",
    "UPDATE accounts SET n = 12 / $n WHERE team = $n",
    "DELETE FROM events WHERE s = $s AND v = $n",
    "DELETE FROM accounts WHERE id = $n RETURNING mail",
];

fn filled(sql: &str, prng: &mut Prng) -> String {
    let mut sql = sql
        .replace("$s", "md5('$n')")
        .replace("$t", "'2024-03-1$n 10:00:00'")
        .replace("$u", "'00000000-0000-0000-0000-00000000000$n'");
    while sql.contains("$n") {
        sql = sql.replacen("$n", &prng.below(8).to_string(), 1);
    }
    sql
}

fn printed(rows: &[RecordBatch]) -> String {
    let rows = Vec::from_iter(rows.iter().filter(|it| 0 < it.num_rows()).cloned());
    pretty_format_batches(&rows).expect("prints").to_string()
}

/// Returns the types and the rows of a result, or its error.
async fn shown(result: Result<QueryStream, Error>) -> String {
    let shown = async {
        let result = result?;
        let types =
            Vec::from_iter(result.schema().fields().iter().map(|it| it.data_type().clone()));
        Ok::<_, Error>(format!("{types:?}\n{}", printed(&result.collect().await?)))
    };
    shown.await.unwrap_or_else(|error| error.to_string())
}

fn scanning() -> SqlOptions {
    let off = BTreeMap::from([("enable_indexscan".to_owned(), "off".to_owned())]);
    SqlOptions { settings: Some(Arc::new(off)), ..SqlOptions::default() }
}

/// Returns how many queries have had a whole plan.
fn planned(node: &Node) -> u64 {
    let (mut registry, mut text) =
        (prometheus_client::registry::Registry::default(), String::new());
    node.measured(&mut registry);
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string takes it");
    let counter = "cache_reads_total{cache=\"plans\",outcome=\"miss\"} ";
    text.lines().find_map(|line| line.strip_prefix(counter)).map_or(0, |it| it.parse().expect(it))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_unique_check_looks_up_whole_values_of_any_type() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "ALTER SYSTEM SET dialect = 'postgresql'").await;
    for (data_type, value) in [
        ("text", "'m' || $n"),
        ("bytea", "sha256(($n)::text::bytea)"),
        ("numeric(9, 2)", "$n / 4::numeric(9, 2)"),
        ("date", "date '2020-01-01' + $n"),
        ("timestamptz", "to_timestamp($n)"),
    ] {
        let columns = format!("id int PRIMARY KEY, tenant int, v {data_type}, UNIQUE (tenant, v)");
        run(&node, &format!("CREATE TABLE t ({columns})")).await;
        let all = format!("i, 1, {} FROM generate_series(0, 1999) g(i)", value.replace("$n", "i"));
        run(&node, &format!("INSERT INTO t SELECT {all}")).await;
        node.seal(&Caller::named("test"), "t").await.expect("seals");
        // The value comes from a row, so that the statement itself has a kept plan.
        let copy = |id: i32, tenant: &str, clause: &str| {
            format!("INSERT INTO t SELECT -id, {tenant}, v FROM t WHERE id = {id} {clause}")
        };
        for round in 1..8 {
            let before = planned(&node);
            let refusal = written(&node, &copy(round, "tenant", "")).await;
            assert!(refusal.contains("violates unique constraint"), "{data_type}: {refusal}");
            let ignoring = "ON CONFLICT (v, tenant) DO NOTHING";
            assert_eq!(run(&node, &copy(round, "tenant", ignoring)).await.count, 0);
            assert_eq!(run(&node, &copy(round, "-tenant", ignoring)).await.count, 1);
            assert!(round < 6 || planned(&node) == before, "{data_type}: a check has scanned");
        }
        run(&node, "DROP TABLE t").await;
    }
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn nested_limits_above_joins_fall_back_to_a_whole_plan() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = open(&root).await;
    run(&node, "CREATE TABLE e (g int, id int, PRIMARY KEY (g, id))").await;
    run(&node, "INSERT INTO e SELECT i / 17, i % 17 FROM generate_series(0, 169) g(i)").await;
    let mut sql = "SELECT id FROM e WHERE g = 0 ORDER BY id LIMIT 1".to_owned();
    for _ in 0..3 {
        sql = format!(
            "SELECT a.id FROM e a JOIN ({sql}) b ON b.id <= a.id \
             WHERE a.g IN (0, 1, 2, 3, 4, 5, 6, 7, 8, 9) ORDER BY a.id LIMIT 1"
        );
    }
    for _ in 0..4 {
        let before = planned(&node);
        assert_eq!(numbers(&node, &sql).await, [[0]]);
        assert_eq!(planned(&node), before + 1);
    }
    node.shutdown().await.expect("stops");
}

async fn create(root: &tempfile::TempDir, dialect: &str) -> Node {
    let node = open(root).await;
    run(&node, &format!("ALTER SYSTEM SET dialect = '{dialect}'")).await;
    run(&node, "ALTER SYSTEM SET enforce_keys = true").await;
    for sql in SCHEMA {
        run(&node, sql).await;
    }
    node
}

async fn written(node: &Node, sql: &str) -> String {
    match node.execute(&Caller::named("test"), sql).await {
        Ok(done) => format!(
            "{} {}",
            done.count,
            printed(&done.rows.map(|it| it.batches).unwrap_or_default())
        ),
        Err(error) => error.to_string(),
    }
}

/// Checks that no statement is planned again, also in a transaction.
async fn check_reused(kept: &Node, prng: &mut Prng) {
    for sql in QUERIES {
        let (before, sql) = (planned(kept), filled(sql, prng));
        shown(kept.sql(&sql, SqlOptions::default()).await).await;
        assert_eq!(planned(kept), before, "it was planned: {sql}");
    }
    let mut transaction =
        kept.begin(Caller::named("test"), Isolation::Snapshot).await.expect("begins");
    for sql in WRITES.iter().cycle().take(14) {
        let (before, sql) = (planned(kept), filled(sql, prng));
        let is_done = transaction.execute(&sql).await.is_ok();
        assert!(!is_done || planned(kept) <= before + 1, "it was planned: {sql}");
    }
    for sql in QUERIES.map(|it| filled(it, prng)) {
        let expected = shown(transaction.sql(&sql, scanning()).await).await;
        assert_eq!(
            shown(transaction.sql(&sql, SqlOptions::default()).await).await,
            expected,
            "{sql}"
        );
    }
}

async fn check_like_a_scan(node: &Node, scanned: &Node, sql: &str) {
    let expected = shown(scanned.sql(sql, scanning()).await).await;
    assert_eq!(shown(node.sql(sql, SqlOptions::default()).await).await, expected, "{sql}");
}

async fn compare(dialect: &str) {
    let roots = [(); 2].map(|()| tempfile::tempdir().expect("temporary directory"));
    let (kept, anew) = (create(&roots[0], dialect).await, create(&roots[1], dialect).await);
    let mut prng = Prng::from_seed(100);
    for step in 0..70 {
        // After a change of a definition, each statement is planned.
        run(&anew, &format!("COMMENT ON TABLE events IS '{step}'")).await;
        let write = filled(WRITES[step % WRITES.len()], &mut prng);
        assert_eq!(written(&kept, &write).await, written(&anew, &write).await, "{write}");
        if step % 20 == 10 {
            kept.seal(&Caller::named("test"), ["events", "accounts"][step / 20 % 2])
                .await
                .expect("seals");
        }
        for sql in QUERIES.iter().skip(step % 4).step_by(4) {
            check_like_a_scan(&kept, &kept, &filled(sql, &mut prng)).await;
        }
    }
    for sql in ["SELECT * FROM events ORDER BY s, v", "SELECT * FROM accounts ORDER BY id"] {
        check_like_a_scan(&kept, &anew, sql).await;
    }
    check_reused(&kept, &mut prng).await;
    for node in [kept, anew] {
        node.shutdown().await.expect("stops");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn kept_plans_give_the_results_and_errors_of_whole_ones_in_the_default_dialect() {
    compare("alluvium").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kept_plans_give_the_results_and_errors_of_whole_ones_in_the_postgresql_dialect() {
    compare("postgresql").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_decides_a_plan_is_not_taken_from_an_earlier_statement() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = create(&root, "postgresql").await;
    let cases: [(&str, &[&str]); 7] = [
        ("SELECT id, n % 2 FROM accounts WHERE team = 1 ORDER BY {} DESC, 1", &["1", "2"]),
        ("SELECT id FROM accounts WHERE id > 0 ORDER BY id LIMIT {}", &["1", "2", "0"]),
        ("SELECT round(amount, {}) FROM events WHERE s = md5('1') AND v = 1", &["0", "1"]),
        ("SELECT '{}'::date > '2020-01-01'", &["Jan 5 2024", "today", "nonsense"]),
        ("SELECT {}::date", &["5", "20200101"]),
        (
            "SELECT id FROM accounts WHERE team = {} ORDER BY id",
            &["1", "5000000000", "'2'", "NULL"],
        ),
        ("SELECT mail LIKE '{}' FROM accounts WHERE id = 1", &["m_", "m\\_", "%"]),
    ];
    for (template, values) in cases {
        for sql in values.iter().flat_map(|it| [it; 3]).map(|it| template.replace("{}", it)) {
            let expected = shown(node.sql(&sql, scanning()).await).await;
            assert_eq!(shown(node.sql(&sql, SqlOptions::default()).await).await, expected, "{sql}");
        }
    }
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_string_is_read_in_its_own_way_whichever_came_first() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, uuid) = (open(&root).await, "00000000-0000-4000-8000-00000000000A");
    let columns =
        "id int PRIMARY KEY, n numeric(10, 2), b bytea, d date, j jsonb, u uuid, l text[]";
    run(&node, &format!("CREATE TABLE t ({columns})")).await;
    let row = format!("1, NULL, 'a', '2020-01-01', '{{\"a\": 1}}', '{uuid}', '{{a}}'");
    run(&node, &format!("INSERT INTO t VALUES ({row})")).await;
    let cases = [
        ("b = @", ["\\x62", "\\x61"]),
        ("@::bytea", ["a", "\\x61"]),
        ("b || @", ["a", "\\x61"]),
        ("coalesce(n, @)", ["1", "1.505"]),
        ("CASE WHEN id = 1 THEN @ ELSE n END", ["1", "1.505"]),
        ("n FROM t WHERE id = 1 UNION ALL SELECT @", ["1", "1.505"]),
        ("l || @", ["x", "{p,q}"]),
        ("j || @", ["x", "{\"b\": 2}"]),
        ("nullif(u, @)", ["x", uuid]),
        ("u = @", ["x", uuid]),
        ("d + @::interval", ["1 microsecond", "1 day"]),
    ];
    for dialect in ["alluvium", "postgresql"] {
        run(&node, &format!("ALTER SYSTEM SET dialect = '{dialect}'")).await;
        for (item, [one, other]) in cases {
            for (alias, values) in [("x", [one, one, other]), ("y", [other, other, one])] {
                for item in values.map(|it| item.replace('@', &format!("'{it}'"))) {
                    let sql = format!("SELECT {item} AS {alias} FROM t WHERE id = 1 ORDER BY 1");
                    check_like_a_scan(&node, &node, &sql).await;
                }
            }
        }
    }
    for byte in ["11", "12", "13"] {
        run(&node, &format!("UPDATE t SET b = '\\x{byte}'::bytea WHERE id = 1")).await;
        assert_eq!(numbers(&node, "SELECT length(b) FROM t").await, [[1]]);
    }
    for _ in 0..3 {
        let before = planned(&node);
        assert_eq!(
            numbers(&node, "SELECT 1 FROM t WHERE id = 1 AND j::text < lpad('x', 99999, '~')")
                .await,
            [[1]]
        );
        assert_eq!(planned(&node), before + 1, "a large constant is not kept");
    }
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_insert_runs_again_when_its_table_changes_meanwhile() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = &create(&root, "postgresql").await;
    let insert = |client| async move {
        for id in (100 * client..).take(20) {
            run(node, &format!("INSERT INTO accounts (id) VALUES ({id})")).await;
        }
    };
    let alter = async {
        for _ in 0..10 {
            run(node, "ALTER TABLE accounts ADD COLUMN e int").await;
            run(node, "ALTER TABLE accounts DROP COLUMN e").await;
        }
    };
    tokio::join!(join_all((1..=6).map(insert)), alter);
    assert_eq!(numbers(node, "SELECT count(*) FROM accounts").await, [[130]]);
    node.clone().shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kept_plan_follows_definitions_privileges_and_the_snapshot_of_a_transaction() {
    let root = tempfile::tempdir().expect("temporary directory");
    let node = create(&root, "postgresql").await;
    let sql = "SELECT * FROM totals WHERE s = md5('1')";
    let thrice = async |node: &Node, sql: &str| {
        let mut all = Vec::new();
        for _ in 0..3 {
            all.push(shown(node.sql(sql, SqlOptions::default()).await).await);
        }
        all.dedup();
        assert_eq!(all.len(), 1, "{all:?}");
        all.remove(0)
    };
    let first = thrice(&node, sql).await;
    let grant =
        Grant { object: Object::View("totals".parse().expect("a name")), role: Role::Reader };
    let user = |grants| node.acting_for(Identity { user: None, rights: Rights::of(None, grants) });
    assert_eq!(thrice(&user(vec![grant]), sql).await, first);
    assert!(thrice(&user(Vec::new()), sql).await.starts_with("permission denied"));

    let mut earlier = node.begin(Caller::named("test"), Isolation::Snapshot).await.expect("begins");
    run(&node, "DELETE FROM events WHERE s = md5('1') AND v = 0").await;
    assert_ne!(thrice(&node, sql).await, first);
    assert_eq!(shown(earlier.sql(sql, SqlOptions::default()).await).await, first);

    let row = "SELECT * FROM accounts WHERE id = 1";
    let before = thrice(&node, row).await;
    run(&node, "ALTER TABLE accounts ADD COLUMN added int DEFAULT 5").await;
    assert!(thrice(&node, row).await.contains("added"));
    assert_eq!(shown(earlier.sql(row, SqlOptions::default()).await).await, before);
    run(&node, "DROP VIEW totals").await;
    assert!(thrice(&node, sql).await.contains("does not exist"));
    drop(earlier);
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_commits_share_entries_unless_they_touch_the_same_key_or_unique_value() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (create(&root, "postgresql").await, Caller::named("test"));
    let mut transactions = Vec::new();
    for nth in 0..24 {
        let mut it = node.begin(caller.clone(), Isolation::Serializable).await.expect("begins");
        let (id, next) = (100 + nth, 100 + (nth ^ 1));
        // The first 16 are disjoint. Then two pairs have one mail, and two pairs read each other.
        let mail = if (16..20).contains(&nth) { nth / 2 } else { id };
        if 20 <= nth {
            shown(
                it.sql(&format!("SELECT n FROM accounts WHERE id = {next}"), SqlOptions::default())
                    .await,
            )
            .await;
        }
        it.execute(&format!("INSERT INTO accounts (id, mail) VALUES ({id}, 'new {mail}')"))
            .await
            .expect("adds");
        it.execute(&format!("INSERT INTO events (s, v) VALUES ('new', {id})")).await.expect("adds");
        transactions.push(it);
    }
    let commits = join_all(transactions.into_iter().map(|it| it.commit())).await;
    let mut indexes = Vec::from_iter(commits[..16].iter().map(|it| *it.as_ref().expect("commits")));
    indexes.sort();
    indexes.dedup();
    assert!(indexes.len() <= 8, "{indexes:?}");
    assert!(commits[16..].chunks(2).all(|pair| pair[0].is_ok() != pair[1].is_ok()), "{commits:?}");
    let both = "SELECT count(*), count(id), count(DISTINCT mail) FROM events LEFT JOIN accounts ON id = v WHERE s = 'new'";
    assert_eq!(numbers(&node, both).await, [[20, 20, 20]]);
    assert_eq!(numbers(&node, "SELECT count(*) FROM accounts WHERE 100 <= id").await, [[20]]);
    node.shutdown().await.expect("stops");
}
