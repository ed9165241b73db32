//! Transactions through the library: what they read, what they leave, and when they are refused.

use alluvium_engine::{Error, Isolation, SqlOptions, Transaction};
use alluvium_types::{ErrorKind, LogIndex, Rejection};
use arrow::util::pretty::pretty_format_batches;

use crate::support::{Lake, caller};

async fn begin(lake: &Lake, isolation: Isolation) -> Transaction {
    lake.node.begin(caller(), isolation).await.expect("begins")
}

async fn run(lake: &Lake, text: &str) {
    lake.node.execute(&caller(), text).await.expect(text);
}

async fn within(transaction: &mut Transaction, text: &str) -> String {
    let answer = transaction.sql(text, SqlOptions::default()).await.expect(text);
    let batches = answer.collect().await.expect(text);
    pretty_format_batches(&batches).expect("prints").to_string()
}

async fn outside(lake: &Lake, text: &str) -> String {
    let answer = lake.node.sql(text, SqlOptions::default()).await.expect(text);
    let batches = answer.collect().await.expect(text);
    pretty_format_batches(&batches).expect("prints").to_string()
}

fn assert_changed(committed: Result<LogIndex, Error>) {
    let error = committed.expect_err("something changed");
    assert!(matches!(error, Error::Rejected(Rejection::ExpectedIndex { .. })), "{error:?}");
    assert_eq!(error.kind(), ErrorKind::Precondition);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_reads_its_own_changes_and_others_read_them_when_it_ends() {
    let lake = Lake::new().await;
    run(&lake, "CREATE TABLE a (id INT PRIMARY KEY, v TEXT)").await;
    run(&lake, "CREATE TABLE b (id INT, v TEXT)").await;
    run(&lake, "INSERT INTO a VALUES (1, 'one'), (2, 'two'), (3, 'three')").await;
    // Rows of the log and rows of files are hidden alike.
    lake.node.seal(&caller(), "a").await.expect("seals");
    run(&lake, "INSERT INTO a VALUES (4, 'four'), (5, 'five')").await;
    let all = "SELECT id, v, (SELECT count(*) FROM b) AS n FROM a ORDER BY id, v";
    let before = outside(&lake, all).await;
    let mut transaction = begin(&lake, Isolation::Snapshot).await;
    for (text, count) in [
        ("UPDATE a SET v = v || '!' WHERE id IN (2, 4)", 2),
        ("INSERT INTO a VALUES (6, 'six'), (7, 'seven')", 2),
        ("UPDATE a SET v = 'again' WHERE v LIKE '%!' AND id = 4", 1),
        ("DELETE FROM a WHERE a.id IN (1, 5, 7)", 3),
        ("INSERT INTO a VALUES (1, 'new')", 1),
        ("INSERT INTO b SELECT id, v FROM a WHERE id < 3", 2),
        ("CREATE TABLE c (k TEXT PRIMARY KEY, n BIGINT)", 1),
        ("INSERT INTO c SELECT v, id FROM a", 5),
        ("DELETE FROM c WHERE n = 3", 1),
        ("DELETE FROM a WHERE id = 99", 0),
    ] {
        let done =
            transaction.execute(text).await.unwrap_or_else(|error| panic!("{text}: {error:?}"));
        assert_eq!(done.count, count, "{text}");
    }
    let (seen, made) = (
        within(&mut transaction, all).await,
        within(&mut transaction, "SELECT * FROM c ORDER BY k").await,
    );
    assert!(seen.contains("again") && !seen.contains("seven"), "{seen}");
    assert_eq!(outside(&lake, all).await, before, "nobody sees it yet");
    let last = lake.node.applied();
    let index = transaction.commit().await.expect("commits");
    assert!(last < index);
    assert_eq!(outside(&lake, all).await, seen);
    assert_eq!(outside(&lake, "SELECT * FROM c ORDER BY k").await, made);
    let earlier = all.replace("FROM a", &format!("FROM a AS OF {}", index.0 - 1));
    let earlier = earlier.replace("FROM b", &format!("FROM b AS OF {}", index.0 - 1));
    assert_eq!(outside(&lake, &earlier).await, before, "it has one index");
    let lake = lake.restart().await;
    assert_eq!(outside(&lake, all).await, seen);
    lake.node.compact(&caller(), "a").await.expect("compacts");
    assert_eq!(outside(&lake, all).await, seen);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_dropped_leaves_nothing() {
    let lake = Lake::new().await;
    run(&lake, "CREATE TABLE a (id INT PRIMARY KEY)").await;
    let last = lake.node.applied();
    let mut transaction = begin(&lake, Isolation::Serializable).await;
    transaction.execute("INSERT INTO a VALUES (1)").await.expect("inserts");
    let saved = transaction.save();
    transaction.execute("DROP TABLE a").await.expect("drops");
    let gone = transaction.sql("SELECT * FROM a", SqlOptions::default()).await;
    assert_eq!(gone.expect_err("it is gone").kind(), ErrorKind::NotFound);
    transaction.execute("CREATE TABLE a (other TEXT)").await.expect("the name is free");
    transaction.execute("INSERT INTO a VALUES ('x')").await.expect("inserts");
    assert!(within(&mut transaction, "SELECT * FROM a").await.contains("other"));
    transaction.go_back(saved);
    assert!(within(&mut transaction, "SELECT count(*) FROM a").await.contains("| 1 "));
    drop(transaction);
    assert_eq!(lake.node.applied(), last, "the log was told nothing");
    assert!(outside(&lake, "SELECT count(*) FROM a").await.contains("| 0 "));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_is_refused_when_rows_changed_that_it_decided_by() {
    let lake = Lake::new().await;
    run(&lake, "CREATE TABLE a (id INT PRIMARY KEY, n INT)").await;
    run(&lake, "CREATE TABLE b (id INT PRIMARY KEY, n INT)").await;
    run(&lake, "INSERT INTO a VALUES (1, 1)").await;
    run(&lake, "INSERT INTO b VALUES (1, 1)").await;

    let mut lost = begin(&lake, Isolation::Snapshot).await;
    lost.execute("UPDATE a SET n = n + 1").await.expect("updates");
    lost.execute("INSERT INTO b VALUES (2, 2)").await.expect("inserts");
    run(&lake, "UPDATE a SET n = n + 1").await;
    assert_changed(lost.commit().await);

    // Each reads what the other writes: only one of them may be.
    for (isolation, both) in [(Isolation::Snapshot, true), (Isolation::Serializable, false)] {
        let mut one = begin(&lake, isolation).await;
        let mut other = begin(&lake, isolation).await;
        within(&mut one, "SELECT sum(n) FROM a").await;
        within(&mut other, "SELECT sum(n) FROM b").await;
        one.execute("UPDATE b SET n = 0").await.expect("updates");
        other.execute("UPDATE a SET n = 0").await.expect("updates");
        one.commit().await.expect("the first may");
        match both {
            true => drop(other.commit().await.expect("it changed another dataset")),
            false => assert_changed(other.commit().await),
        }
    }

    // Rows that are only added depend on nothing.
    let mut one = begin(&lake, Isolation::Snapshot).await;
    one.execute("INSERT INTO a VALUES (10, 10)").await.expect("inserts");
    run(&lake, "INSERT INTO a VALUES (11, 11)").await;
    one.commit().await.expect("commits");
    let mut taken = begin(&lake, Isolation::Snapshot).await;
    taken.execute("CREATE TABLE c (id INT)").await.expect("it is free yet");
    run(&lake, "CREATE TABLE c (id INT)").await;
    assert_changed(taken.commit().await);
}

/// Runs the statements of a transaction, then a concurrent write, and returns whether the
/// transaction commits. Before each case, `t` has the rows (1, 1) and (2, 2).
async fn commits(lake: &Lake, key: &str, (own, concurrent): (&str, &str), implicit: bool) -> bool {
    run(lake, "DROP SCHEMA IF EXISTS s CASCADE").await;
    run(lake, "CREATE SCHEMA s").await;
    run(lake, &format!("CREATE TABLE s.t (k INT, v INT{key})")).await;
    run(lake, "INSERT INTO s.t VALUES (1, 1), (2, 2)").await;
    let written = |text: &str| {
        let many =
            |from: u32, to: u32| format!("SELECT n, 0 FROM generate_series({from}, {to}) AS g(n)");
        text.replace("$replace", "ON CONFLICT (k) DO UPDATE SET v = excluded.v")
            .replace("$low", &many(3, 17_000))
            .replace("$next", &many(17_000, 17_300))
            .replace("$high", &many(20_000, 20_300))
    };
    let mut transaction = begin(lake, Isolation::Snapshot).await.implicit(implicit);
    for text in written(own).split("; ") {
        transaction.execute(text).await.expect(text);
    }
    for text in written(concurrent).split("; ") {
        run(lake, text).await;
    }
    let outcome = transaction.commit().await;
    let has_committed = outcome.is_ok();
    if !has_committed {
        assert_changed(outcome);
    }
    has_committed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_of_one_key_conflict_and_those_of_different_keys_do_not() {
    let lake = Lake::new().await;
    let upsert = "INSERT INTO s.t VALUES (1, 5) $replace";
    let (insert, many) = ("INSERT INTO s.t VALUES (3, 0)", "INSERT INTO s.t $low $replace");
    let after_update = "UPDATE s.t SET v = 0 WHERE k = 3; INSERT INTO s.t VALUES (3, 3)";
    let after_delete = "DELETE FROM s.t WHERE k IN (SELECT 3); INSERT INTO s.t VALUES (3, 3)";
    for (own, concurrent, expected) in [
        (upsert, upsert, false),
        (upsert, "DELETE FROM s.t WHERE k = 1", false),
        (upsert, "TRUNCATE s.t", false),
        (upsert, "INSERT INTO s.t $high; UPDATE s.t SET v = v", false),
        (upsert, "UPDATE s.t SET v = 0 WHERE k = 2", true),
        (upsert, "INSERT INTO s.t $high", true),
        ("INSERT INTO s.t VALUES (3, 3) ON CONFLICT DO NOTHING", insert, false),
        (after_update, insert, false),
        (after_delete, insert, false),
        (after_delete, "INSERT INTO s.t VALUES (4, 0)", true),
        (insert, insert, true),
        (many, insert, false),
        (many, "INSERT INTO s.t $next $replace", false),
        (many, "INSERT INTO s.t $high $replace; DELETE FROM s.t WHERE k = 1", true),
    ] {
        let found = commits(&lake, ", PRIMARY KEY (k)", (own, concurrent), false).await;
        assert_eq!(found, expected, "{own} beside {concurrent}");
    }
    assert!(!commits(&lake, ", PRIMARY KEY (k) ENFORCED", (upsert, upsert), false).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_or_replacing_a_table_conflicts_with_a_write_to_it() {
    let lake = Lake::new().await;
    let insert = "INSERT INTO s.t VALUES (3, 0)";
    let swap =
        "CREATE TABLE s.n (k INT, v INT); ALTER TABLE s.t RENAME TO o; ALTER TABLE s.n RENAME TO t";
    for (own, concurrent, expected) in [
        ("TRUNCATE s.t", insert, false),
        ("DROP TABLE s.t", insert, false),
        ("DROP SCHEMA s CASCADE", insert, false),
        ("ALTER TABLE s.t RENAME TO o; DROP TABLE s.o", insert, false),
        ("ALTER TABLE s.t RENAME TO o; CREATE TABLE s.t AS SELECT * FROM s.o", insert, false),
        (swap, insert, false),
        (insert, swap, false),
        ("ALTER TABLE s.t RENAME TO o; CREATE TABLE s.t (k INT)", insert, true),
        (insert, "ALTER TABLE s.t RENAME TO o", true),
        (insert, "TRUNCATE s.t", true),
    ] {
        for key in ["", ", PRIMARY KEY (k)"] {
            let found = commits(&lake, key, (own, concurrent), false).await;
            assert_eq!(found, expected, "{own} beside {concurrent}{key}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_implicit_transaction_conflicts_only_where_it_could_lose_a_write() {
    let lake = Lake::new().await;
    for (own, expected) in [
        ("INSERT INTO s.t VALUES (1, 5) $replace; INSERT INTO s.t VALUES (2, 5) $replace", true),
        ("INSERT INTO s.t SELECT k, v + 1 FROM s.t $replace", false),
        ("TRUNCATE s.t", true),
        ("CREATE TABLE s.o AS SELECT * FROM s.t; TRUNCATE s.t", false),
    ] {
        let case = (own, "UPDATE s.t SET v = 0 WHERE k = 1");
        assert_eq!(commits(&lake, ", PRIMARY KEY (k)", case, true).await, expected, "{own}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_upserts_that_read_their_table_lose_no_update() {
    let lake = Lake::new().await;
    run(&lake, "CREATE TABLE t (k INT PRIMARY KEY, v INT)").await;
    run(&lake, "INSERT INTO t VALUES (1, 0)").await;
    let add = "INSERT INTO t SELECT k, v + 1 FROM t ON CONFLICT (k) DO UPDATE SET v = excluded.v";
    futures::future::join_all((0..8).map(|_| run(&lake, add))).await;
    assert!(outside(&lake, "SELECT v FROM t").await.contains("| 8 "));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditions_on_many_tables_count_as_one_step() {
    let lake = Lake::new().await;
    let names = Vec::from_iter((0..130).map(|nth| format!("t{nth}")));
    let mut transaction = begin(&lake, Isolation::Snapshot).await;
    for name in &names {
        transaction.execute(&format!("CREATE TABLE {name} (k INT)")).await.expect("creates");
    }
    transaction.commit().await.expect("commits");
    let mut transaction = begin(&lake, Isolation::Snapshot).await;
    transaction.execute(&format!("TRUNCATE {}", names.join(", "))).await.expect("truncates");
    transaction.commit().await.expect("commits");
}
