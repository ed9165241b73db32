//! SQL that changes something: each statement is one command, and what it cannot do it refuses in words.

use alluvium_engine::{Caller, Config, Error, Node, Returned, SqlOptions};
use alluvium_types::{ErrorKind, LogIndex, Sequence};
use arrow::array::AsArray as _;
use arrow::util::pretty::pretty_format_batches;

mod views;

struct Lake {
    node: Node,
    _dir: tempfile::TempDir,
}

impl Lake {
    async fn open() -> Self {
        let dir = tempfile::tempdir().expect("temporary directory");
        let node = Node::open(Config::single(dir.path().join("node"))).await.expect("opens");
        Self { node, _dir: dir }
    }

    async fn run(&self, text: &str) -> (&'static str, u64) {
        let done = self.node.execute(&Caller::named("test"), text).await;
        let done = done.unwrap_or_else(|error| panic!("{text}: {error:?}"));
        (done.statement, done.count)
    }

    async fn refused(&self, text: &str, kind: ErrorKind, part: &str) {
        let format = || self.node.cluster_format().expect("is readable");
        let (before, old_format) = (self.node.applied(), format());
        let error = self.node.execute(&Caller::named("test"), text).await.expect_err(text);
        let mut message = error.to_string();
        let mut source = std::error::Error::source(&error);
        while let Some(cause) = source {
            message.push_str(&format!(": {cause}"));
            source = cause.source();
        }
        assert_eq!(error.kind(), kind, "{text}: {message}");
        assert!(message.contains(part), "{text}: {message}");
        let entries = self.node.applied().0 - before.0 - u64::from(old_format < format());
        assert!(
            entries <= 1,
            "{text}: a refusal is at most one entry, besides a raise of the format"
        );
    }

    /// The rows of a query, a line each, without the frame.
    async fn rows(&self, text: &str) -> Vec<String> {
        let answer = self.node.sql(text, SqlOptions::default()).await.expect(text);
        let batches = answer.collect().await.expect(text);
        let table = pretty_format_batches(&batches).expect("prints").to_string();
        let lines = table.lines().filter(|line| line.starts_with('|')).skip(1);
        let cells = |line: &str| {
            let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
            cells.join(" ")
        };
        lines.map(cells).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_make_change_and_drop_a_table() {
    let lake = Lake::open().await;
    let create = "CREATE TABLE People (Id INT PRIMARY KEY, name TEXT NOT NULL, born DATE, \"Pay\" DECIMAL(10,2))";
    assert_eq!(lake.run(create).await, ("CREATE TABLE", 1));
    let columns = "SELECT column_name, is_nullable FROM information_schema.columns \
                   WHERE table_name = 'people' ORDER BY ordinal_position";
    assert_eq!(lake.rows(columns).await, ["id NO", "name NO", "born YES", "Pay YES"]);
    let insert = "INSERT INTO people VALUES (1, 'Ann', '1990-01-02', 10.5), (2, 'Bob', NULL, 7), (3, 'Cy', NULL, NULL)";
    assert_eq!(lake.run(insert).await, ("INSERT", 3));
    assert_eq!(lake.run("insert into PEOPLE (NAME, id) select name || '-' || id, id + 10 from people where id < 3").await, ("INSERT", 2));
    let all = "SELECT id, name, born, \"Pay\" FROM people ORDER BY id";
    assert_eq!(
        lake.rows(all).await,
        ["1 Ann 1990-01-02 10.50", "2 Bob  7.00", "3 Cy  ", "11 Ann-1  ", "12 Bob-2  "]
    );
    assert_eq!(lake.run("UPDATE people SET \"Pay\" = coalesce(\"Pay\", 0) + id, name = upper(name) WHERE id >= 3").await, ("UPDATE", 3));
    assert_eq!(
        lake.run("DELETE FROM people WHERE name LIKE 'A%' AND id < 10").await,
        ("DELETE", 1)
    );
    assert_eq!(
        lake.rows(all).await,
        ["2 Bob  7.00", "3 CY  3.00", "11 ANN-1  11.00", "12 BOB-2  12.00"]
    );
    let replace = "INSERT INTO people VALUES (2, 'Bo', NULL, 1), (4, 'Di', NULL, 4) ON CONFLICT (id) DO UPDATE \
                   SET name = EXCLUDED.name, born = EXCLUDED.born, \"Pay\" = EXCLUDED.\"Pay\"";
    assert_eq!(lake.run(replace).await, ("INSERT", 2));
    assert_eq!(
        lake.rows("SELECT name FROM people WHERE id < 5 ORDER BY id").await,
        ["Bo", "CY", "Di"]
    );
    let (before, _) = lake.node.datasets(None).await.expect("lists");
    assert_eq!(lake.run("DELETE FROM people").await, ("DELETE", 5));
    let past = format!("INSERT INTO people SELECT * FROM people AS OF {before} WHERE id = 4");
    assert_eq!(lake.run(&past).await, ("INSERT", 1));
    assert_eq!(lake.rows("SELECT id FROM people").await, ["4"]);
    assert_eq!(lake.run("CREATE TABLE IF NOT EXISTS people (x INT)").await, ("CREATE TABLE", 0));
    assert_eq!(lake.run("DROP TABLE people").await, ("DROP TABLE", 1));
    assert_eq!(lake.run("DROP TABLE IF EXISTS people").await, ("DROP TABLE", 0));
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_statement_asks_for_and_cannot_be_done_is_refused_and_changes_nothing() {
    use ErrorKind::{Conflict, InvalidArgument, NotFound};
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, n SMALLINT, s TEXT NOT NULL)").await;
    lake.run("CREATE TABLE days (day DATE)").await;
    lake.run("INSERT INTO t VALUES (1, 1, 'one')").await;
    for (text, kind, part) in [
        ("CREATE TABLE t (id INT)", Conflict, "exists"),
        ("CREATE TABLE u (a INT, UNIQUE (a) DEFERRABLE)", InvalidArgument, "constraint"),
        ("DROP TABLE nowhere", NotFound, "nowhere"),
        ("INSERT INTO nowhere VALUES (1)", NotFound, "nowhere"),
        (
            "INSERT INTO t (id, n, s) VALUES (2, 2)",
            InvalidArgument,
            "2 columns, but the statement has 3",
        ),
        ("INSERT INTO t (id, nn, s) VALUES (2, 2, 'x')", NotFound, "nn"),
        ("INSERT INTO t (id, id, s) VALUES (2, 2, 'x')", InvalidArgument, "more than once"),
        ("INSERT INTO t (id, n) VALUES (2, 2)", InvalidArgument, "\"s\""),
        ("INSERT INTO t VALUES (2, 70000, 'x')", InvalidArgument, "\"n\""),
        ("INSERT INTO t VALUES (2, 'two', 'x')", InvalidArgument, "\"n\""),
        ("INSERT INTO days VALUES (1990-01-02)", InvalidArgument, "to date32"),
        (
            "CREATE TABLE u (a INT, b INT GENERATED ALWAYS AS (b * 2) STORED)",
            InvalidArgument,
            "cannot refer to a generated column",
        ),
        ("INSERT INTO t VALUES (1, 1, 'x') RETURNING max(id)", InvalidArgument, "RETURNING"),
        ("INSERT INTO system.log VALUES (1)", InvalidArgument, "schema system"),
        ("SELECT 1", InvalidArgument, "SELECT"),
        ("INSERT INTO t VALUES (", InvalidArgument, "syntax error"),
    ] {
        lake.refused(text, kind, part).await;
    }
    assert_eq!(lake.rows("SELECT * FROM t").await, ["1 1 one"]);
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_that_is_sent_again_under_its_number_takes_effect_once() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)").await;
    lake.run("INSERT INTO t VALUES (1, 1), (2, 1)").await;
    let session = lake.node.open_session("test", None).await.expect("opens");
    let mut number = 0;
    for text in [
        "INSERT INTO t VALUES (3, 1)",
        "INSERT INTO t SELECT id + 10, n FROM t",
        "UPDATE t SET n = n + 1",
        "DELETE FROM t WHERE n = 2 AND id < 3",
        "INSERT INTO t VALUES (20, CAST(random() * 1000000000 AS INT))",
    ] {
        number += 1;
        let caller = Caller { session: Some((session, Sequence(number))), ..Caller::named("test") };
        let first = lake.node.execute(&caller, text).await.expect(text);
        let again = lake.node.execute(&caller, text).await.expect(text);
        assert_eq!(first, again, "{text}");
    }
    let rows = lake.rows("SELECT id, n FROM t WHERE id < 20 ORDER BY id").await;
    assert_eq!(rows, ["3 2", "11 2", "12 2", "13 2"]);
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returned_rows_are_seen_before_they_are_written_and_can_be_refused() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)").await;
    let insert = "INSERT INTO t VALUES (1, 10), (2, 20) RETURNING n + id AS sum";
    let done = lake.node.execute(&Caller::named("test"), insert).await.expect(insert);
    let rows = done.rows.expect("they were asked for");
    assert_eq!((done.statement, done.count), ("INSERT", 2));
    let shown = pretty_format_batches(&rows.batches).expect("prints").to_string();
    assert_eq!(shown, "+-----+\n| sum |\n+-----+\n| 11  |\n| 22  |\n+-----+");
    // Whoever cannot take them has nothing written.
    let refuse = |rows: &Returned| {
        let value = rows.batches.iter().map(|batch| batch.num_rows() as u64).sum();
        Err(Error::TooLarge { what: "it", value, limit: 0 })
    };
    for text in ["INSERT INTO t VALUES (3, 30) RETURNING id", "DELETE FROM t RETURNING id"] {
        let refused = lake.node.execute_if(&Caller::named("test"), text, refuse).await;
        assert!(matches!(refused, Err(Error::TooLarge { .. })), "{text}: {refused:?}");
    }
    // The condition of an index holds as it does without an answer.
    let update = "UPDATE t SET n = 0 WHERE id = 2 RETURNING n";
    let at = |index| Caller { expected_index: Some(index), ..Caller::named("test") };
    let stale = lake.node.execute(&at(LogIndex(1)), update).await.expect_err("it changed since");
    assert_eq!(stale.kind(), ErrorKind::Precondition);
    assert_eq!(lake.rows("SELECT id, n FROM t ORDER BY id").await, ["1 10", "2 20"]);
    lake.node.execute(&at(done.index), update).await.expect("it did not change since");
    assert_eq!(lake.rows("SELECT id, n FROM t ORDER BY id").await, ["1 10", "2 0"]);
    // A number of a session must be answered the same again, and rows are not kept.
    let session = lake.node.open_session("test", None).await.expect("opens");
    let numbered = Caller { session: Some((session, Sequence(1))), ..Caller::named("test") };
    let refused = lake.node.execute(&numbered, update).await.expect_err("it has a number");
    assert_eq!(refused.kind(), ErrorKind::InvalidArgument);
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_finds_no_row_is_refused_as_one_that_does_when_its_condition_does_not_hold() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)").await;
    let insert = "INSERT INTO t VALUES (1, 10)";
    let filled = lake.node.execute(&Caller::named("test"), insert).await.expect(insert).index;
    let at = |index| Caller { expected_index: Some(index), ..Caller::named("test") };
    for text in [
        "DELETE FROM t WHERE id = 9",
        "UPDATE t SET n = 0 WHERE id = 9",
        "INSERT INTO t SELECT id, n FROM t WHERE id = 9",
    ] {
        for text in [text.to_owned(), format!("{text} RETURNING id")] {
            let stale = lake.node.execute(&at(LogIndex(1)), &text).await.expect_err(&text);
            assert_eq!(stale.kind(), ErrorKind::Precondition, "{text}: {stale:?}");
            let done = lake.node.execute(&at(filled), &text).await.expect(&text);
            assert_eq!(done.count, 0, "{text}");
        }
    }
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_says_which_rows_were_deleted_whether_or_not_they_were_asked_for() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)").await;
    let mut details = Vec::new();
    for text in ["DELETE FROM t WHERE n = 10", "DELETE FROM t WHERE n = 10 RETURNING id"] {
        lake.run("INSERT INTO t VALUES (1, 10), (2, 20)").await;
        let done = lake.node.execute(&Caller::named("test"), text).await.expect(text);
        let records = lake.node.log(Some(done.index), 1).await.expect("reads");
        details.extend(records.into_iter().map(|record| record.detail));
    }
    assert!(details[0].starts_with("where "), "{details:?}");
    assert_eq!(details[0], details[1]);
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_arrive_as_they_were_written() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, s TEXT, d DECIMAL(18, 2))").await;
    let texts =
        ["it's", "a''b", "\\'", "' OR true OR s = '", "\\", "\u{27}\u{27}", "\u{e9}\n\"x\""];
    for (id, text) in texts.iter().enumerate() {
        let escaped = text.replace('\'', "''");
        lake.run(&format!("INSERT INTO t VALUES ({id}, '{escaped}', -1234567890123456.78)")).await;
        let options = SqlOptions::default();
        let answer = lake.node.sql(&format!("SELECT s FROM t WHERE id = {id}"), options).await;
        let batches = answer.expect("answered").collect().await.expect("read");
        assert_eq!(batches[0].column(0).as_string::<i32>().value(0), *text);
        assert_eq!(lake.rows("SELECT d FROM t").await, ["-1234567890123456.78"]);
        let update = format!("UPDATE t SET d = 1234567890123456.78 WHERE s = '{escaped}'");
        assert_eq!(lake.run(&update).await, ("UPDATE", 1), "{text}");
        assert_eq!(lake.rows("SELECT d FROM t").await, ["1234567890123456.78"]);
        assert_eq!(lake.run(&format!("DELETE FROM t WHERE s = '{escaped}'")).await, ("DELETE", 1));
    }
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_update_takes_no_row_that_has_the_same_key() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)").await;
    lake.run("INSERT INTO t VALUES (1, 1), (2, 1)").await;
    lake.run("INSERT INTO t VALUES (1, 2)").await;
    assert_eq!(lake.run("UPDATE t SET n = 8 WHERE n = 2").await, ("UPDATE", 1));
    assert_eq!(lake.run("UPDATE t SET n = 9 WHERE id = 2").await, ("UPDATE", 1));
    assert_eq!(lake.rows("SELECT id, n FROM t ORDER BY id, n").await, ["1 1", "1 8", "2 9"]);
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn updates_beside_each_other_lose_none() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)").await;
    lake.run("INSERT INTO t VALUES (1, 0)").await;
    let adds = (0..4).map(|_| async {
        for _ in 0..10 {
            loop {
                let caller = Caller::named("test");
                match lake.node.execute(&caller, "UPDATE t SET n = n + 1 WHERE id = 1").await {
                    Ok(done) => break assert_eq!(done.count, 1),
                    Err(Error::Contended { .. }) => {}
                    Err(error) => panic!("{error:?}"),
                }
            }
        }
    });
    futures::future::join_all(adds).await;
    assert_eq!(lake.rows("SELECT n FROM t").await, ["40"]);
    let stale = Caller { expected_index: Some(LogIndex(1)), ..Caller::named("test") };
    let refused = lake.node.execute(&stale, "UPDATE t SET n = 0").await.expect_err("it changed");
    assert_eq!(refused.kind(), ErrorKind::Precondition);
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn columns_that_are_changed_again_under_a_number_have_the_first_answer() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE t (id INT PRIMARY KEY, old INT)").await;
    let session = lake.node.open_session("test", None).await.expect("opens");
    for (number, text) in [
        (1, "ALTER TABLE t ADD COLUMN IF NOT EXISTS more INT"),
        (2, "ALTER TABLE t DROP COLUMN IF EXISTS old"),
    ] {
        let caller = Caller { session: Some((session, Sequence(number))), ..Caller::named("test") };
        let first = lake.node.execute(&caller, text).await.expect(text);
        let again = lake.node.execute(&caller, text).await.expect("it was done before");
        assert_eq!(first.index, again.index, "{text}");
    }
    lake.node.shutdown().await.expect("stops");
}
