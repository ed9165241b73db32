//! The protocol of Postgres: spoken by clients that are not ours, and by those that mean no good.

use std::net::SocketAddr;

use alluvium_engine::{AccessRequest, NewSecret};
use alluvium_postgres::Server;
use alluvium_server::ServeOptions;
use alluvium_types::Role;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use crate::outsiders::{file, python, run};
use crate::support::{Lake, caller};

pub(crate) struct Served {
    address: SocketAddr,
    /// The server ends with it.
    _stop: oneshot::Sender<()>,
    node: alluvium_engine::Node,
    _lake: Option<Lake>,
}

impl Served {
    pub(crate) async fn start() -> Self {
        Self::with(Lake::new().await, false)
    }

    fn with(lake: Lake, auth: bool) -> Self {
        let served = Self::of(lake.node.clone(), auth);
        Self { _lake: Some(lake), ..served }
    }

    #[expect(clippy::disallowed_methods, reason = "a server of the test")]
    pub(crate) fn of(node: alluvium_engine::Node, auth: bool) -> Self {
        let listen = "127.0.0.1:0".parse().expect("an address");
        let server =
            Server::bind(ServeOptions { auth, ..ServeOptions::local(listen) }).expect("a port");
        let address = server.address();
        let (stop, stopped) = oneshot::channel::<()>();
        tokio::spawn(server.run(node.clone(), async { drop(stopped.await) }));
        Self { address, _stop: stop, node, _lake: None }
    }

    pub(crate) fn node(&self) -> &alluvium_engine::Node {
        &self.node
    }

    pub(crate) fn port(&self) -> u16 {
        self.address.port()
    }

    /// Runs a client, which is given the port in the place of `PORT`.
    async fn client(&self, program: &str, arguments: &[&str]) -> String {
        let port = self.address.port().to_string();
        let arguments = arguments.iter().map(|argument| argument.replace("PORT", &port));
        run(program, &arguments.collect::<Vec<_>>()).await
    }

    /// Runs psql; an error of a statement is in what it prints.
    async fn psql(&self, text: &str) -> String {
        let url = "postgresql://ada@127.0.0.1:PORT/alluvium";
        // Its own exit code says that the connection ended, which some texts are for.
        let psql = format!("psql '{url}' --no-psqlrc -v VERBOSITY=verbose 2>&1");
        let script = format!("{psql} <<'END'\n{text}\nEND\ntrue");
        self.client("bash", &["-c", &script]).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_stays_on_the_branch_that_it_connected_to() {
    let served = Served::start().await;
    served.psql("CREATE TABLE t (n INT); CREATE BRANCH dev;").await;
    let on = async |branch: &str, text: &str| {
        let url = format!(
            "postgresql://ada@127.0.0.1:PORT/alluvium?options=-c%20alluvium.branch%3D{branch}"
        );
        let script = format!("psql '{url}' --no-psqlrc -Atq 2>&1 <<'END'\n{text}\nEND\ntrue");
        served.client("bash", &["-c", &script]).await
    };
    let script = "RESET ALL; BEGIN; CREATE TABLE u (n INT); INSERT INTO u VALUES (7); COMMIT;
                  CREATE TABLE c CLONE u; SHOW alluvium.branch; SELECT * FROM c;";
    assert_eq!(on("dev", script).await.trim(), "dev\n7");
    assert!(on("dev", "SET alluvium.branch = 'main';").await.contains("cannot be changed"));
    assert!(on("main", "SELECT * FROM u;").await.contains("does not exist"));
    assert!(on("nope", "SELECT 1;").await.contains("branch \"nope\" does not exist"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_over_a_query_reveals_no_more_than_its_owner_may_read() {
    let lake = Lake::keyed().await;
    lake.append(&[("shown", 1), ("hidden", 0)]).await;
    for (name, role) in [("root", Some(Role::Admin)), ("owner", Some(Role::Writer)), ("ada", None)]
    {
        let secret = NewSecret { name: "first".to_owned(), text: "a-long-secret-text".to_owned() };
        let create = AccessRequest::CreateUser { name: name.to_owned(), role, secret };
        lake.node.change_access(&caller(), create).await.expect("a user");
    }
    let served = Served::with(lake, true);
    let psql = async |user: &str, text: &str| {
        let url = format!("postgresql://{user}:a-long-secret-text@127.0.0.1:PORT/alluvium");
        let psql = format!("psql '{url}' --no-psqlrc -qAt -v VERBOSITY=sqlstate");
        served.client("bash", &["-c", &format!("{psql} -c \"{text}\" 2>&1; true")]).await
    };
    let create = "CREATE VIEW v AS SELECT upper(key) AS key, value FROM t WHERE key LIKE 's%'";
    assert_eq!(psql("owner", create).await, "");
    assert_eq!(psql("ada", "SELECT * FROM v").await, "ERROR:  42501\n");
    assert_eq!(psql("root", "GRANT SELECT ON v TO ada").await, "");
    // The hidden row would divide by zero.
    assert_eq!(psql("ada", "SELECT key FROM v WHERE 1 / value = 1").await, "SHOWN\n");
    assert_eq!(psql("ada", "SELECT * FROM t").await, "ERROR:  42501\n");
    assert_eq!(psql("ada", "SELECT definition FROM pg_views").await, "\n");
    assert_eq!(psql("root", "REVOKE writer FROM owner").await, "");
    assert_eq!(psql("ada", "SELECT * FROM v").await, "ERROR:  55000\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn psql_proves_who_its_user_is_and_does_what_that_one_may() {
    let lake = Lake::keyed().await;
    lake.append(&[("a", 1)]).await;
    let secret = || NewSecret { name: "first".to_owned(), text: "a-long-enough-secret".to_owned() };
    let create = |name: &str, role| AccessRequest::CreateUser {
        name: name.to_owned(),
        role,
        secret: secret(),
    };
    for (name, role) in [("ada", Some(Role::Reader)), ("root", Some(Role::Admin))] {
        lake.node.change_access(&caller(), create(name, role)).await.expect("a user");
    }
    let served = Served::with(lake, true);
    let psql = async |user: &str, text: &str| {
        let url = format!("postgresql://{user}@127.0.0.1:PORT/alluvium");
        let psql = format!("psql '{url}' --no-psqlrc -At -v VERBOSITY=sqlstate");
        served.client("bash", &["-c", &format!("{psql} -c \"{text}\" 2>&1; true")]).await
    };
    let ada = "ada:a-long-enough-secret";
    assert_eq!(psql(ada, "SELECT value FROM t").await, "1\n");
    assert_eq!(psql(ada, "SELECT current_user, session_user, value FROM t").await, "ada|ada|1\n");
    assert_eq!(psql(ada, "DELETE FROM t WHERE key = 'a'").await, "ERROR:  42501\n");
    for stranger in ["ada:a-long-enough-secreT", "nobody:a-long-enough-secret", "Ada:x"] {
        let said = psql(stranger, "SELECT 1").await;
        assert!(said.contains("password authentication failed"), "{said}");
    }
    // What is taken from a user is taken from their open sessions, and from what is begun in them.
    let take = AccessRequest::SetRole { user: "ada".to_owned(), role: None };
    let other = NewSecret { name: "first".to_owned(), text: "another-long-secret".to_owned() };
    let replace = AccessRequest::PutSecret { user: "ada".to_owned(), secret: other };
    let url = "postgresql://ada:a-long-enough-secret@127.0.0.1:PORT/alluvium";
    let signs = tempfile::tempdir().expect("makes a directory");
    let sign = |name: &str| signs.path().join(name);
    let wait = |number| {
        let [asks, done] = ["asks", "done"].map(|name| sign(&format!("{name}-{number}")));
        format!(
            r"'\! touch {}; until [ -e {} ]; do sleep 0.05; done'",
            asks.display(),
            done.display()
        )
    };
    let read = "'SELECT value FROM t;'";
    let begun = format!("'BEGIN;' {read} 'DECLARE c CURSOR FOR' {read} 'SAVEPOINT s;'");
    let fetch = "'FETCH ALL FROM c;' 'ROLLBACK TO s;'";
    let said = [&begun, &wait(1), fetch, read, "'ROLLBACK;'", &wait(2), read].join(" ");
    let psql = format!("psql '{url}' --no-psqlrc -qAt -v VERBOSITY=sqlstate 2>&1; true");
    let script = format!(r"printf '%s\n' {said} | {psql}");
    let words = ["-c", &script];
    let session = served.client("bash", &words);
    let taking = async {
        for (number, change) in [(1, take), (2, replace)] {
            while !sign(&format!("asks-{number}")).exists() {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
            served.node.change_access(&caller(), change).await.expect("it is taken");
            let done = sign(&format!("done-{number}"));
            alluvium_stdx::durable::write(&done, b"").expect("tells the client");
        }
    };
    let (said, ()) = tokio::join!(session, taking);
    assert!(said.starts_with("1\nERROR:  34000\nERROR:  42501\nFATAL:  28P01\n"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn psycopg_sqlalchemy_and_pandas_work_as_they_are() {
    let served = Served::start().await;
    let said = served.client(&python(), &[&file("python.py"), "PORT"]).await;
    assert_eq!(said, "all is well\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parameters_and_results_keep_their_types_in_asyncpg_and_psycopg() {
    let served = Served::start().await;
    let said = served.client(&python(), &[&file("postgres_types.py"), "PORT"]).await;
    assert_eq!(said, "all is well\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn psycopg_gets_the_session_behavior_of_postgresql() {
    let served = Served::start().await;
    let said = served.client(&python(), &[&file("postgres_session.py"), "PORT"]).await;
    assert_eq!(said, "all is well\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pgvector_package_finds_the_neighbors_that_numpy_finds() {
    let served = Served::start().await;
    let said = served.client(&python(), &[&file("pgvector_drivers.py"), "PORT"]).await;
    assert_eq!(said, "all is well\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_jdbc_driver_works_as_it_is() {
    let served = Served::start().await;
    let driver = "/usr/share/java/postgresql.jar";
    let said = served.client("java", &["-cp", driver, &file("Jdbc.java"), "PORT"]).await;
    assert_eq!(said, "all is well\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_postgres_works_as_it_is() {
    let served = Served::start().await;
    let node = std::env::var("ALLUVIUM_TEST_NODE").unwrap_or_else(|_| "node".to_owned());
    let said = served.client(&node, &[&file("node_postgres.mjs"), "PORT", &python()]).await;
    assert_eq!(said, "all is well\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn psql_shows_makes_and_copies_tables() {
    let served = Served::start().await;
    let said = served
        .psql(
            "CREATE TABLE t (id bigint PRIMARY KEY, name text);\n\
             INSERT INTO t VALUES (1, 'one'), (2, NULL);\n\
             \\dt\n\\d t\n\
             \\copy t TO PROGRAM 'cat' csv header\n\
             \\copy t FROM PROGRAM 'printf \"7,\\\"a,b\\\"\\n8,\\n\"' csv\n\
             SELECT * FROM t ORDER BY id;",
        )
        .await;
    let expected = [
        "CREATE TABLE",
        "INSERT 0 2",
        " public | t    | table | alluvium",
        " id     | bigint |           | not null | ",
        " name   | text   |           |          | ",
        "Indexes:\n    \"t_pkey\" PRIMARY KEY, hash (id)\n",
        "id,name\n1,one\n2,\n",
        "COPY 2",
        "  1 | one\n  2 | \n  7 | a,b\n  8 | \n(4 rows)",
    ];
    let mut rest = said.as_str();
    for part in expected {
        let at = rest.find(part).unwrap_or_else(|| panic!("{part:?} is not in its place:\n{said}"));
        rest = &rest[at + part.len()..];
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn psql_shows_what_a_view_asks() {
    let served = Served::start().await;
    let make = "CREATE TABLE t (id bigint PRIMARY KEY, name text);\n\
                CREATE VIEW v AS SELECT id, name AS \"Who\" FROM t WHERE id > 7;";
    let said = served.psql(&format!("{make}\n\\d+ v")).await;
    let asked = "View definition:\nSELECT id, name AS \"Who\" FROM t WHERE id > 7\n";
    assert!(said.contains("View \"public.v\"") && said.contains(asked), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_cannot_be_done_is_refused_with_the_state_that_sql_has_for_it() {
    let served = Served::start().await;
    let setup = "CREATE TABLE t (id int PRIMARY KEY);";
    assert!(served.psql(setup).await.contains("CREATE TABLE"));
    for (text, state) in [
        ("selec 1;", "42601"),
        ("SELECT nothing FROM t;", "42703"),
        ("SELECT * FROM nowhere;", "42P01"),
        ("CREATE TABLE t (a int);", "42P07"),
        ("COPY t TO '/tmp/x';", "0A000"),
        ("COPY t FROM PROGRAM 'id';", "0A000"),
        ("CREATE EXTERNAL TABLE e STORED AS CSV LOCATION '/etc/passwd';", "0A000"),
        ("LISTEN x;", "0A000"),
        ("SET TimeZone = 'Europe/Nowhere';", "22023"),
        ("SET nonsense = 1;", "42704"),
        ("SAVEPOINT a;", "25P01"),
        ("BEGIN READ ONLY; INSERT INTO t VALUES (1);", "25006"),
        ("BEGIN; SELECT x; SELECT 1;", "25P02"),
        ("SELECT 1 / 0;", "22012"),
    ] {
        let said = served.psql(text).await;
        assert!(said.contains(&format!("ERROR:  {state}: ")), "{text} {state}:\n{said}");
    }
    let idle = "SET idle_in_transaction_session_timeout = '50ms';\nBEGIN;\n\\! sleep 1\nSELECT 1;";
    let said = served.psql(&format!("{idle}\nSELECT 2;")).await;
    assert!(said.contains("FATAL:  25P03: "), "{said}");
    let said = served.psql("SELECT 1;\nselect é é é;").await;
    assert!(said.contains("LINE 1: select é é é"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_gives_itself_no_more_time_than_the_node_gives() {
    let lake = Lake::with_timeout(std::time::Duration::from_secs(2)).await;
    let served = Served::with(lake, false);
    let endless = "SELECT count(*) FROM generate_series(1, 100000000) AS a, \
                   generate_series(1, 100000000) AS b WHERE a.value + b.value = 0;";
    let said = served.psql(&format!("SET statement_timeout = '20s';\n{endless}")).await;
    assert!(said.contains("ERROR:  57014: ") && said.contains("2000 ms"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_come_too_slowly_are_not_copied() {
    let served = Served::start().await;
    let slowly = "\\copy t FROM PROGRAM 'echo 1; sleep 1; echo 2'";
    for begin in ["", "BEGIN;\n"] {
        let limited = format!("SET statement_timeout = '200ms';\n{begin}{slowly}\nROLLBACK;");
        let count = "RESET statement_timeout;\nSELECT count(*) AS n FROM t;\nDROP TABLE t;";
        let said = served.psql(&format!("CREATE TABLE t (id int);\n{limited}\n{count}")).await;
        assert!(said.contains("ERROR:  57014: ") && said.contains(" n \n---\n 0\n"), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_the_options_of_a_connection_say_is_kept_to_or_refused() {
    let served = Served::start().await;
    let show = async |options: &str| {
        let url = "postgresql://ada@127.0.0.1:PORT/alluvium";
        let show = format!("psql '{url}' --no-psqlrc -At -c 'SHOW statement_timeout' 2>&1; true");
        served.client("bash", &["-c", &format!("PGOPTIONS='{options}' {show}")]).await
    };
    assert_eq!(show("-c statement_timeout=7s").await, "7s\n");
    let said = show("-c timezone=Mars").await;
    assert!(said.contains("FATAL") && said.contains(r#"for parameter "timezone""#), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_returns_to_the_settings_of_the_connection() {
    let served = Served::start().await;
    let options = "-c search_path=app -c default_transaction_read_only=on";
    let change = "SET search_path = other; SET default_transaction_read_only = off;";
    let show = "SELECT current_setting('search_path'), \
                current_setting('default_transaction_read_only');";
    for (reset, expected) in [
        ("RESET ALL;", "app|on"),
        ("DISCARD ALL;", "app|on"),
        ("RESET search_path; SET default_transaction_read_only TO DEFAULT;", "app|on"),
        ("BEGIN; SET LOCAL search_path TO DEFAULT;", "app|off"),
        ("BEGIN; RESET ALL; COMMIT;", "app|on"),
        ("BEGIN; RESET ALL; ROLLBACK;", "other|off"),
        ("BEGIN; DISCARD ALL; ROLLBACK;", "ERROR:  25001\nother|off"),
        ("DISCARD PLANS; DISCARD TEMP;", "other|off"),
    ] {
        let url = "postgresql://ada@127.0.0.1:PORT/alluvium";
        let psql = format!("psql '{url}' --no-psqlrc -qAt -v VERBOSITY=sqlstate 2>&1");
        let script = format!("PGOPTIONS='{options}' {psql} <<'END'\n{change} {reset} {show}\nEND");
        assert_eq!(served.client("bash", &["-c", &script]).await.trim(), expected, "{reset}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_have_no_text_are_refused_before_they_are_written() {
    let served = Served::start().await;
    served.psql("CREATE TABLE t (id int);").await;
    let late = "arrow_cast(9223372036854775807, 'Timestamp(Microsecond, None)') AS x";
    let insert = format!("INSERT INTO t VALUES (1) RETURNING {late};");
    let said = served.psql(&format!("{insert}\nSELECT count(*) AS n FROM t;")).await;
    assert!(said.contains("ERROR:  0A000: "), "{said}");
    assert!(said.contains(" n \n---\n 0\n"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_of_one_text_are_one_transaction() {
    let served = Served::start().await;
    served.psql("CREATE TABLE t (id int);").await;
    let together =
        "INSERT INTO t VALUES (1)\\; INSERT INTO t VALUES ('x');\nSELECT count(*) AS n FROM t;";
    let said = served.psql(together).await;
    assert!(said.contains(" n \n---\n 0\n"), "the first is gone with the second:\n{said}");
    let begun = "INSERT INTO t VALUES (1)\\; BEGIN\\; INSERT INTO t VALUES (2);\nROLLBACK;\nSELECT count(*) AS n FROM t;";
    let said = served.psql(begun).await;
    assert!(said.contains(" n \n---\n 0\n"), "what came before BEGIN is in it:\n{said}");
}

/// Reads a message: its letter, and what it says.
async fn message(stream: &mut TcpStream) -> (u8, Vec<u8>) {
    let letter = stream.read_u8().await.expect("a message");
    let length = stream.read_u32().await.expect("its length");
    let mut body = vec![0; usize::try_from(length).expect("32 bits fit") - size_of::<u32>()];
    stream.read_exact(&mut body).await.expect("all of it");
    (letter, body)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::disallowed_methods, reason = "a client that reads late")]
async fn who_cancels_while_the_rows_of_a_change_come_is_told_that_it_is_done() {
    let served = Served::start().await;
    served.psql("CREATE TABLE t (id bigint);").await;
    let mut stream = TcpStream::connect(served.address).await.expect("connects");
    stream.write_all(b"\0\0\0\x12\0\x03\0\0user\0ada\0\0").await.expect("is sent");
    let mut key = Vec::new();
    loop {
        match message(&mut stream).await {
            (b'K', body) => key = body,
            (b'Z', _) => break,
            (letter, body) => assert_ne!(letter, b'E', "{body:?}"),
        }
    }
    // More than the buffers between the two hold, so that the server waits with most of it.
    let text = "INSERT INTO t SELECT value FROM generate_series(1, 100000) \
                RETURNING repeat('x', 400) AS x\0";
    let length = u32::try_from(text.len() + size_of::<u32>()).expect("it is short");
    let query = [&b"Q"[..], &length.to_be_bytes()[..], text.as_bytes()].concat();
    stream.write_all(&query).await.expect("is sent");
    assert_eq!(message(&mut stream).await.0, b'T', "the rows are there, and begin to come");
    let mut other = TcpStream::connect(served.address).await.expect("connects");
    let cancel = [&b"\0\0\0\x10\x04\xd2\x16\x2e"[..], &key[..]].concat();
    other.write_all(&cancel).await.expect("is sent");
    let mut nothing = Vec::new();
    // It is closed when it was heard.
    drop(other.read_to_end(&mut nothing).await);
    let mut rows = 0;
    let end = loop {
        match message(&mut stream).await {
            (b'D', _) => rows += 1,
            (letter, body) => break (letter, String::from_utf8_lossy(&body).into_owned()),
        }
    };
    assert_eq!((rows, end), (100_000, (b'C', "INSERT 0 100000\0".to_owned())));
}

/// Returns a message as a client sends it.
fn sent(letter: u8, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len() + size_of::<u32>()).expect("it is short");
    [&[letter][..], &length.to_be_bytes()[..], body].concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::disallowed_methods, reason = "messages that no client would send")]
async fn a_prepared_statement_takes_no_more_memory_than_it_may() {
    let served = Served::start().await;
    let mut stream = TcpStream::connect(served.address).await.expect("connects");
    stream.write_all(b"\0\0\0\x12\0\x03\0\0user\0ada\0\0").await.expect("is sent");
    while message(&mut stream).await.0 != b'Z' {}
    let value = vec![b'x'; 1_000_000];
    let length = 1_000_000_u32.to_be_bytes();
    let portal = |number: u8| {
        let names = [b'p', b'a' + number, 0, 0];
        let value = [&length[..], &value[..]].concat();
        sent(b'B', &[&names[..], &b"\0\0\0\x01"[..], &value[..], &b"\0\0"[..]].concat())
    };
    let many: Vec<u8> = (0..20).flat_map(portal).collect();
    let one = sent(b'P', b"\0SELECT $1\0\0\0");
    let high = sent(b'P', b"\0SELECT $99999999999\0\0\0");
    for (messages, state) in [(high, "54001"), ([one, many].concat(), "53000")] {
        stream.write_all(&[messages, sent(b'S', b"")].concat()).await.expect("is sent");
        let mut refusal = String::new();
        loop {
            match message(&mut stream).await {
                (b'E', body) => refusal = String::from_utf8_lossy(&body).into_owned(),
                (b'Z', _) => break,
                _ => {}
            }
        }
        assert!(refusal.contains(state), "{state}: {refusal}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::disallowed_methods, reason = "bytes that no client would send")]
async fn garbage_closes_its_own_connection_alone() {
    let served = Served::start().await;
    let startup = [0, 0, 0, 8, 0, 3, 0, 0];
    let huge = [0x7f, 0xff, 0xff, 0xff, 0, 3, 0, 0];
    let short = [b'Q', 0, 0, 0, 0];
    let mut long_query = startup.to_vec();
    long_query.extend_from_slice(&[b'Q', 0x7f, 0xff, 0xff, 0xff, b'S']);
    let mut short_query = startup.to_vec();
    short_query.extend_from_slice(&short);
    let mut no_statement = startup.to_vec();
    no_statement.extend_from_slice(&[b'B', 0, 0, 0, 6, 0, 0]);
    for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &huge, &long_query, &short_query, &no_statement] {
        let mut stream = TcpStream::connect(served.address).await.expect("connects");
        stream.write_all(bytes).await.expect("is sent");
        let mut answer = Vec::new();
        let read = stream.read_to_end(&mut answer);
        let ended = tokio::time::timeout(std::time::Duration::from_secs(10), read).await;
        assert!(ended.is_ok(), "{bytes:?} is waited for");
    }
    let said = served.psql("SELECT 40 + 2 AS answer;").await;
    assert!(said.contains("42"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::disallowed_methods, reason = "a client that says too little")]
async fn who_says_a_name_and_proves_nothing_loses_the_place() {
    let served = Served::with(Lake::new().await, true);
    let mut stream = TcpStream::connect(served.address).await.expect("connects");
    let startup = b"\0\0\0\x12\0\x03\0\0user\0ada\0\0";
    stream.write_all(startup).await.expect("is sent");
    let mut answer = Vec::new();
    let read = stream.read_to_end(&mut answer);
    let ended = tokio::time::timeout(std::time::Duration::from_secs(20), read).await;
    assert!(ended.is_ok(), "it is waited for without end");
    assert!(answer.windows(13).any(|part| part == b"SCRAM-SHA-256"), "{answer:?}");
}
