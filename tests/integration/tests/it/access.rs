//! Who may do what: on every protocol the same, and what is not in the table is not served.

use std::net::SocketAddr;

use alluvium_engine::{
    AccessRequest, Caller, Identity, Isolation, NewSecret, Node, SqlOptions, token_of,
};
use alluvium_server::access::{Needs, TABLE, needs_of};
use alluvium_types::{ErrorKind, Role, Sequence};
use futures::StreamExt as _;
use serde_json::json;

use crate::http_client::{Http, Reply};
use crate::outsiders::{python, run};
use crate::server::{query_text, with_asking_address};
use crate::support::{Lake, caller};

const SECRET: &str = "a-long-enough-secret";

fn secret() -> NewSecret {
    NewSecret { name: "first".to_owned(), text: SECRET.to_owned() }
}

async fn add(node: &Node, name: &str, role: Option<Role>) {
    let create = AccessRequest::CreateUser { name: name.to_owned(), role, secret: secret() };
    node.change_access(&caller(), create).await.expect("a new user");
}

async fn grant(node: &Node, user: &str, on: &str, role: Option<Role>) {
    let grant = AccessRequest::Grant { user: user.to_owned(), on: on.to_owned(), role };
    node.change_access(&caller(), grant).await.expect("a role");
}

/// Returns a handle that does what a user may have done.
async fn acting(node: &Node, user: &str) -> Node {
    let who = node.sign_in(user, SECRET).await.expect("reads").expect("the secret is right");
    node.acting_for(who)
}

/// A lake with a dataset `t`, and a user for each role on everything; `guest` has none.
async fn lake() -> Lake {
    let lake = Lake::keyed().await;
    lake.append(&[("a", 1), ("b", 2)]).await;
    for role in Role::ALL {
        add(&lake.node, role.name(), Some(role)).await;
    }
    add(&lake.node, "guest", None).await;
    lake
}

async fn ask(address: SocketAddr, call: &str, user: Option<&str>) -> Reply {
    let bearer = user.map(|user| format!("Bearer {}", token_of(user, SECRET)));
    let bearer = bearer.as_deref().map(|bearer| ("authorization", bearer));
    match call.split_once(' ') {
        Some((method, path)) => {
            let path = path.replace("{name}", "none").replace("{id}", "none");
            let headers: Vec<_> =
                [("content-type", "application/json")].into_iter().chain(bearer).collect();
            // What no call understands, so that none is done.
            let body: &[u8] = if matches!(method, "POST" | "PUT") { b"-" } else { b"" };
            Http(address).send(method, &path, &headers, body).await
        }
        None => {
            let headers: Vec<_> =
                [("content-type", "application/grpc")].into_iter().chain(bearer).collect();
            // One message without a field.
            Http(address).send("POST", call, &headers, &[0; 5]).await
        }
    }
}

/// Says whether somebody was refused for who they are: not known, or not allowed.
fn refused(reply: &Reply) -> Option<ErrorKind> {
    match (reply.status, reply.header("grpc-status")) {
        (401, _) | (_, Some("16")) => Some(ErrorKind::Unauthenticated),
        (403, _) | (_, Some("7")) => Some(ErrorKind::PermissionDenied),
        _ => None,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_and_route_takes_whom_the_table_names_and_nobody_else() {
    let lake = lake().await;
    with_asking_address(&lake, async |address| {
        let served = TABLE.iter().filter(|line| line.call.contains('/'));
        // The streams of the `Watch` methods never end.
        for line in served.filter(|line| !line.call.contains("/Watch")) {
            let nobody = refused(&ask(address, line.call, None).await);
            let expect = (line.needs != Needs::Nothing).then_some(ErrorKind::Unauthenticated);
            assert_eq!(nobody, expect, "{} for nobody", line.call);
            for (user, held) in
                [("guest", None)].into_iter().chain(Role::ALL.map(|role| (role.name(), Some(role))))
            {
                let found = refused(&ask(address, line.call, Some(user)).await);
                let is_enough = match line.needs {
                    Needs::Nothing | Needs::User => true,
                    Needs::On(role) | Needs::Any(role) | Needs::All(role) => Some(role) <= held,
                };
                match (line.needs, is_enough) {
                    (_, true) => assert_eq!(found, None, "{} for {user}", line.call),
                    (Needs::All(_) | Needs::Any(_), false) => {
                        let denied = Some(ErrorKind::PermissionDenied);
                        assert_eq!(found, denied, "{} for {user}", line.call);
                    }
                    // What an empty request is about is not known; see the statements.
                    (_, false) => assert_ne!(found, Some(ErrorKind::Unauthenticated)),
                }
            }
        }
        let unlisted = ask(address, "/alluvium.v1.Lake/Nothing", Some("admin")).await;
        assert_eq!(unlisted.header("grpc-status"), Some("12"));
    })
    .await;
}

/// An example of each statement in the table of privileges.
const STATEMENTS: [(&str, &str); 54] = [
    ("SELECT", "SELECT key FROM t"),
    ("SELECT of a system table", "SELECT * FROM system.files"),
    ("EXPLAIN", "EXPLAIN SELECT key FROM t"),
    ("INSERT", "INSERT INTO t VALUES ('x', 1)"),
    ("UPDATE", "UPDATE t SET value = value + 1 WHERE key = 'a'"),
    ("DELETE", "DELETE FROM t WHERE key = 'x'"),
    ("MERGE", "MERGE INTO t USING (SELECT 'x' AS key) s ON s.key = t.key WHEN MATCHED THEN DELETE"),
    ("TRUNCATE TABLE", "TRUNCATE t"),
    ("ANALYZE", "ANALYZE"),
    ("VACUUM", "VACUUM"),
    ("CREATE EXTENSION", "CREATE EXTENSION IF NOT EXISTS vector"),
    ("CREATE SCHEMA", "CREATE SCHEMA s"),
    ("DROP SCHEMA", "DROP SCHEMA s"),
    ("ALTER SCHEMA", "ALTER SCHEMA public OWNER TO guest"),
    ("CREATE CONSUMER", "CREATE CONSUMER mailer FOR t"),
    ("ALTER CONSUMER", "ALTER CONSUMER mailer SET (hold = '1 day')"),
    ("DROP CONSUMER", "DROP CONSUMER mailer"),
    ("CREATE SEQUENCE", "CREATE SEQUENCE numbers"),
    ("ALTER SEQUENCE", "ALTER SEQUENCE numbers RESTART"),
    ("DROP SEQUENCE", "DROP SEQUENCE numbers"),
    ("COMMENT", "COMMENT ON TABLE t IS 'keys'"),
    ("CREATE TABLE", "CREATE TABLE IF NOT EXISTS fresh (a int)"),
    ("CREATE TABLE AS", "CREATE TABLE IF NOT EXISTS filled AS SELECT key FROM t"),
    ("DROP TABLE", "DROP TABLE made"),
    ("ALTER TABLE", "ALTER TABLE made ADD COLUMN IF NOT EXISTS b int"),
    ("PIN TABLE", "PIN TABLE t"),
    ("UNPIN TABLE", "UNPIN TABLE t"),
    ("CREATE VIEW", "CREATE OR REPLACE VIEW v AS SELECT key FROM t"),
    ("ALTER VIEW", "ALTER VIEW v ROTATE KEY"),
    ("DROP VIEW", "DROP VIEW v"),
    ("CREATE MATERIALIZED VIEW", "CREATE MATERIALIZED VIEW IF NOT EXISTS m AS SELECT key FROM t"),
    ("REFRESH MATERIALIZED VIEW", "REFRESH MATERIALIZED VIEW m"),
    ("ALTER MATERIALIZED VIEW", "ALTER MATERIALIZED VIEW m SET (refresh = '1 day')"),
    ("DROP MATERIALIZED VIEW", "DROP MATERIALIZED VIEW m"),
    ("CREATE INDEX", "CREATE INDEX IF NOT EXISTS by_b ON indexed (b)"),
    ("ALTER INDEX", "ALTER INDEX by_e SET (ef_search = 50)"),
    ("REINDEX", "REINDEX INDEX by_e"),
    ("DROP INDEX", "DROP INDEX by_e"),
    ("RESTORE TABLE", "RESTORE TABLE t TO TIMESTAMP '2200-01-01'"),
    ("CREATE TABLE .. CLONE", "CREATE TABLE IF NOT EXISTS copied CLONE t"),
    ("ALTER TABLE .. MATERIALIZE", "ALTER TABLE copied MATERIALIZE"),
    ("UNDROP TABLE", "UNDROP TABLE gone"),
    ("PURGE TABLE", "PURGE TABLE gone"),
    ("CREATE BRANCH", "CREATE BRANCH fresh"),
    ("MERGE BRANCH", "MERGE BRANCH dev"),
    ("DROP BRANCH", "DROP BRANCH dev"),
    ("CREATE TAG", "CREATE TAG v1"),
    ("DROP TAG", "DROP TAG IF EXISTS v1"),
    ("ALTER SYSTEM", "ALTER SYSTEM RESUME JOB compact"),
    ("CREATE USER", "CREATE USER made PASSWORD 'is-long-enough'"),
    ("ALTER USER", "ALTER USER guest PASSWORD 'is-long-enough'"),
    ("DROP USER", "DROP USER IF EXISTS nobody"),
    ("GRANT", "GRANT SELECT ON t TO reader"),
    ("REVOKE", "REVOKE writer FROM guest"),
];

fn setup_of(call: &str) -> &'static [&'static str] {
    match call {
        "UNDROP TABLE" | "PURGE TABLE" => {
            &["CREATE TABLE IF NOT EXISTS gone (a int)", "DROP TABLE gone"]
        }
        "CREATE SCHEMA" => &["DROP SCHEMA IF EXISTS s"],
        "DROP SCHEMA" => &["CREATE SCHEMA IF NOT EXISTS s"],
        "CREATE CONSUMER" | "ALTER CONSUMER" | "DROP CONSUMER" => {
            &["DROP CONSUMER IF EXISTS mailer"]
        }
        "DROP MATERIALIZED VIEW" => &["CREATE MATERIALIZED VIEW IF NOT EXISTS m AS SELECT 1 AS n"],
        "CREATE SEQUENCE" => &["DROP SEQUENCE IF EXISTS numbers"],
        "ALTER SEQUENCE" | "DROP SEQUENCE" => &["CREATE SEQUENCE IF NOT EXISTS numbers"],
        "CREATE BRANCH" => &["DROP BRANCH IF EXISTS fresh"],
        "MERGE BRANCH" | "DROP BRANCH" => &["DROP BRANCH IF EXISTS dev", "CREATE BRANCH dev"],
        _ => &[],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_statement_is_done_for_whom_the_table_names_and_nobody_else() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    add(node, "t-reader", None).await;
    grant(node, "t-reader", "t", Some(Role::Reader)).await;
    add(node, "t-writer", None).await;
    grant(node, "t-writer", "t", Some(Role::Writer)).await;
    let holders = [
        ("guest", None, None),
        ("t-reader", None, Some(Role::Reader)),
        ("t-writer", None, Some(Role::Writer)),
        ("reader", Some(Role::Reader), Some(Role::Reader)),
        ("writer", Some(Role::Writer), Some(Role::Writer)),
        ("admin", Some(Role::Admin), Some(Role::Admin)),
    ];
    let statements = STATEMENTS;
    let listed = TABLE.iter().filter(|line| !line.call.contains('/')).count();
    assert_eq!(listed, statements.len(), "each kind of statement is tried here");
    let indexed = "CREATE TABLE indexed (b int, e vector(2))";
    node.execute(&caller(), indexed).await.expect("the owner may");
    for (call, text) in statements {
        let needs = needs_of(call).unwrap_or_else(|| panic!("{call} has no line in the table"));
        for (user, everywhere, on_t) in holders {
            for setup in [
                "CREATE TABLE IF NOT EXISTS made (a int)",
                "CREATE OR REPLACE VIEW v AS SELECT key FROM t",
                "DROP USER IF EXISTS made",
                "CREATE INDEX IF NOT EXISTS by_e ON indexed USING hnsw (e)",
            ]
            .iter()
            .chain(setup_of(call))
            {
                node.execute(&caller(), setup).await.expect("the owner may");
            }
            let acting = acting(node, user).await;
            let names_consumer = matches!(call, "ALTER CONSUMER" | "DROP CONSUMER");
            if names_consumer {
                // Only its creator or an administrator may change it.
                let creator = if Some(Role::Writer) <= everywhere { &acting } else { node };
                creator.execute(&caller(), "CREATE CONSUMER mailer FOR t").await.expect("it may");
            }
            let done = match alluvium_engine::is_change(text) {
                true => acting.execute(&caller(), text).await.map(drop),
                false => query_text(&acting, text).await.map(drop),
            };
            let is_enough = match needs {
                Needs::Nothing | Needs::User => true,
                Needs::On(role) => Some(role) <= on_t,
                Needs::Any(role) | Needs::All(role) => Some(role) <= everywhere,
            };
            let found = done.map_err(|error| error.kind());
            // A consumer does not exist for a user who cannot read its tables.
            let is_hidden = names_consumer && on_t.is_none();
            let refusal = if is_hidden { ErrorKind::NotFound } else { ErrorKind::PermissionDenied };
            assert_eq!(found, if is_enough { Ok(()) } else { Err(refusal) }, "{text} for {user}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_come_back_to_who_may_write_them_and_to_nobody_else() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    let view = "CREATE VIEW masked AS SELECT key, value FROM t WITH REDACTION (key HASH)";
    node.execute(&caller(), view).await.expect("a view");
    grant(node, "guest", "t", Some(Role::Writer)).await;
    let guest = acting(node, "guest").await;
    let insert = "INSERT INTO t VALUES ('r', 5) RETURNING key, value";
    let rows = guest.execute(&caller(), insert).await.expect("a writer reads").rows;
    assert_eq!(rows.map(|rows| rows.batches[0].num_rows()), Some(1));
    for role in [Some(Role::Reader), None] {
        grant(node, "guest", "t", role).await;
        let guest = acting(node, "guest").await;
        for text in [insert, "UPDATE t SET value = 1 RETURNING key", "DELETE FROM t RETURNING key"]
        {
            let refused = guest.execute(&caller(), text).await.expect_err(text);
            assert_eq!(refused.kind(), ErrorKind::PermissionDenied, "{text}: {refused}");
        }
    }
    // What a view hides is not had by a change of it.
    grant(node, "guest", "masked", Some(Role::Reader)).await;
    let delete = "DELETE FROM masked RETURNING key";
    let refused = acting(node, "guest").await.execute(&caller(), delete).await.expect_err(delete);
    assert_eq!(refused.kind(), ErrorKind::InvalidArgument, "{refused}");
    assert_eq!(query_text(node, "SELECT count(*) FROM t").await.expect("reads"), "3\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_writer_of_its_table_advances_a_sequence() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    node.execute(&caller(), "CREATE TABLE s (id SERIAL, n INT)").await.expect("a table");
    let next = "SELECT nextval('s_id_seq')";
    grant(node, "reader", "t", Some(Role::Writer)).await;
    let reader = acting(node, "reader").await.with_sql_session();
    query_text(&reader, next).await.expect_err("not a writer");
    reader.execute(&caller(), "CREATE TEMP TABLE plain (n INT)").await.expect("a writer of t");
    for columns in ["id INT DEFAULT nextval('s_id_seq')", "LIKE s INCLUDING ALL"] {
        let text = format!("CREATE TEMP TABLE own ({columns})");
        let refused = reader.execute(&caller(), &text).await.expect_err(&text);
        assert_eq!(refused.kind(), ErrorKind::PermissionDenied, "{text}: {refused}");
    }
    grant(node, "guest", "s", Some(Role::Writer)).await;
    assert_eq!(query_text(&acting(node, "guest").await, next).await.expect("a writer"), "1\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_are_made_and_given_rights_through_sql() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    let run = async |text: &str| {
        let done = node.execute(&caller(), text).await;
        done.map(|done| (done.statement, done.count)).map_err(|error| error.kind())
    };
    // What they may do on everything, and on `t`.
    let may = async || {
        let users = node.users().expect("reads");
        let user = users.into_iter().find(|user| user.name.as_str() == "ann").expect("is there");
        (user.role, user.grants.first().map(|(_, role)| *role))
    };
    assert_eq!(run("CREATE USER Ann WITH PASSWORD 'first-secret'").await, Ok(("CREATE USER", 1)));
    assert_eq!(may().await, (None, None));
    let signed_in = async |secret| node.sign_in("ann", secret).await.expect("looks").is_some();
    assert!(signed_in("first-secret").await);
    assert_eq!(run("ALTER USER ann PASSWORD 'second-secret'").await, Ok(("ALTER USER", 1)));
    assert!(signed_in("second-secret").await && !signed_in("first-secret").await);
    // Each statement, and what she may do after it.
    let (reads, writes) = (Some(Role::Reader), Some(Role::Writer));
    for (text, after) in [
        ("GRANT SELECT ON T TO ann", (None, reads)),
        ("GRANT ALL PRIVILEGES ON TABLE t TO ann", (None, writes)),
        ("GRANT SELECT ON t TO ann", (None, writes)),
        ("REVOKE INSERT, UPDATE, DELETE ON t FROM ann", (None, reads)),
        ("REVOKE SELECT ON t FROM ann", (None, None)),
        ("REVOKE SELECT ON t FROM ann", (None, None)),
        ("GRANT writer TO ann", (writes, None)),
        ("GRANT reader TO ann", (writes, None)),
        ("REVOKE admin FROM ann", (writes, None)),
        ("REVOKE writer FROM ann", (None, None)),
        ("GRANT SELECT, INSERT, UPDATE, DELETE ON t TO ann", (None, writes)),
    ] {
        run(text).await.expect(text);
        assert_eq!(may().await, after, "after {text}");
    }
    for (text, expect) in [
        // She would go on to read.
        ("REVOKE SELECT ON t FROM ann", ErrorKind::Precondition),
        ("GRANT INSERT ON t TO ann", ErrorKind::InvalidArgument),
        ("GRANT ALL ON SCHEMA public TO ann", ErrorKind::InvalidArgument),
        ("GRANT SELECT ON t TO ann, bob", ErrorKind::InvalidArgument),
        ("GRANT SELECT ON t TO bob", ErrorKind::NotFound),
        ("GRANT SELECT ON u TO ann", ErrorKind::NotFound),
        ("CREATE USER ann PASSWORD 'third-secret'", ErrorKind::Conflict),
        ("CREATE USER eve", ErrorKind::InvalidArgument),
        ("DROP USER eve", ErrorKind::NotFound),
    ] {
        assert_eq!(run(text).await, Err(expect), "{text}");
    }
    assert_eq!(may().await, (None, writes));
    assert_eq!(run("DROP USER ann").await, Ok(("DROP USER", 1)));
    assert!(!signed_in("second-secret").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grant_that_is_sent_again_under_its_number_has_the_first_answer() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    let session = node.open_session("test", None).await.expect("opens");
    for (number, text) in [(1, "GRANT ALL ON t TO guest"), (2, "REVOKE ALL ON t FROM guest")] {
        let numbered = Caller { session: Some((session, Sequence(number))), ..caller() };
        let first = node.execute(&numbered, text).await.expect("done");
        assert_eq!(first.count, 1);
        assert_eq!(node.execute(&numbered, text).await.expect("done before"), first, "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rights_are_what_statements_of_the_same_moment_leave_in_some_order() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    let run = async |text: &str| {
        node.execute(&caller(), text).await.expect(text);
    };
    let held = || {
        let users = node.users().expect("reads");
        let user = users.into_iter().find(|user| user.name.as_str() == "guest").expect("is there");
        user.grants.first().map(|(_, role)| *role)
    };
    for turn in 0..20 {
        run("GRANT ALL ON t TO guest").await;
        // Whichever is first, nothing is left.
        tokio::join!(
            run("REVOKE INSERT, UPDATE, DELETE ON t FROM guest"),
            run("REVOKE ALL ON t FROM guest"),
        );
        assert_eq!(held(), None, "turn {turn}");
        tokio::join!(run("GRANT SELECT ON t TO guest"), run("GRANT ALL ON t TO guest"));
        assert_eq!(held(), Some(Role::Writer), "turn {turn}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_may_read_a_view_reaches_neither_its_base_nor_what_tells_of_it() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    let view =
        "CREATE VIEW masked AS SELECT key, value FROM t WHERE value < 2 WITH REDACTION (key HASH)";
    node.execute(&caller(), view).await.expect("a view");
    grant(node, "guest", "masked", Some(Role::Reader)).await;
    let guest = acting(node, "guest").await;
    let rows = query_text(&guest, "SELECT value FROM masked").await.expect("it may be read");
    assert_eq!(rows, "1\n");
    let hidden = [
        "SELECT * FROM t",
        "SELECT * FROM T",
        "SELECT * FROM t AS OF 2",
        "SELECT value FROM masked WHERE value IN (SELECT value FROM t)",
        "WITH x AS (SELECT * FROM t) SELECT * FROM x",
        "SELECT * FROM nowhere",
        "SELECT * FROM system.files",
        "SELECT * FROM system.tombstones",
        "SELECT * FROM system.log",
        "SELECT * FROM system.views",
        "SELECT * FROM system.queries",
        "SELECT * FROM system.buckets",
        "EXPLAIN SELECT * FROM masked",
        "EXPLAIN ANALYZE SELECT * FROM masked",
        "DESCRIBE t",
    ];
    for text in hidden {
        let error = query_text(&guest, text).await.expect_err(text);
        assert_eq!(error.kind(), ErrorKind::PermissionDenied, "{text}: {error}");
    }
    let names = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'";
    assert_eq!(query_text(&guest, names).await.expect("lists"), "masked\n");
    let columns = "SELECT DISTINCT table_name FROM information_schema.columns \
                   WHERE table_schema NOT IN ('information_schema', 'pg_catalog')";
    assert_eq!(query_text(&guest, columns).await.expect("lists"), "masked\n");
    let classes = "SELECT relname FROM pg_catalog.pg_class WHERE relkind IN ('r', 'v', 'i')";
    assert_eq!(query_text(&guest, classes).await.expect("lists"), "masked\n");
    // What it asks tells of its base, and of the rows that are hidden.
    let definitions = "SELECT viewname, definition IS NULL, pg_get_viewdef('masked') IS NULL, \
                       pg_get_viewdef('masked'::regclass) IS NULL FROM pg_views";
    assert_eq!(query_text(&guest, definitions).await.expect("lists"), "masked,true,true,true\n");
    let standard = "SELECT table_name, view_definition IS NULL FROM information_schema.views";
    assert_eq!(query_text(&guest, standard).await.expect("lists"), "masked,true\n");
    let reader = acting(node, "reader").await;
    let said = query_text(&reader, "SELECT pg_get_viewdef('masked')").await.expect("a reader");
    assert!(said.contains("SELECT key, value FROM t WHERE value < 2 WITH REDACTION"), "{said}");
    assert!(guest.datasets(None).await.expect("lists").1.is_empty());
    let denied = |error: alluvium_engine::Error| error.kind() == ErrorKind::PermissionDenied;
    assert!(guest.dataset("t", None).await.is_err_and(denied));
    assert!(guest.preview_tombstone("t", "value > 0").await.is_err_and(denied));
    assert!(guest.log(None, 10).await.is_err_and(denied));
    assert!(guest.describe_statement("SELECT * FROM t").await.is_err_and(denied));
    // With a table of the base's name before it, the view would be broken, and with any other not.
    let mut begun = guest.begin(caller(), Isolation::default()).await.expect("anybody may");
    assert!(begun.execute("CREATE TABLE t (x int)").await.is_err_and(denied));
    grant(node, "guest", "masked", None).await;
    let later = acting(node, "guest").await;
    assert!(query_text(&later, "SELECT * FROM masked").await.is_err_and(denied));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_somebody_may_do_is_told_to_them_and_nothing_of_others() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    let view = "CREATE VIEW shown AS SELECT key FROM t";
    node.execute(&caller(), view).await.expect("a view");
    grant(node, "guest", "shown", Some(Role::Reader)).await;
    let guest = acting(node, "guest").await;
    let held = async |asked: &str| {
        let answer = query_text(&guest, &format!("SELECT has_{asked}")).await;
        answer.map(|text| text.trim().to_owned()).map_err(|error| error.kind())
    };
    for (asked, expect) in [
        ("table_privilege('shown', 'SELECT')", "true"),
        ("table_privilege('shown'::regclass, 'SELECT')", "true"),
        ("table_privilege('guest', 'shown', 'SELECT')", "true"),
        ("table_privilege('shown', 'INSERT')", "false"),
        ("column_privilege('shown', 'key', 'SELECT')", "true"),
        // One that is there is told from none by nothing.
        ("table_privilege('t', 'SELECT')", "false"),
        ("table_privilege('nowhere', 'SELECT')", "false"),
        ("column_privilege('t', 'nothing', 'SELECT')", "false"),
        ("table_privilege('system.log', 'SELECT')", "false"),
        ("schema_privilege('public', 'USAGE')", "true"),
        ("schema_privilege('public', 'CREATE')", "false"),
        ("schema_privilege('system', 'USAGE')", "false"),
    ] {
        assert_eq!(held(asked).await, Ok(expect.to_owned()), "{asked}");
    }
    for other in ["admin", "nobody"] {
        let asked = format!("table_privilege('{other}', 'shown', 'SELECT')");
        assert_eq!(held(&asked).await, Err(ErrorKind::PermissionDenied), "{other}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_is_ended_by_who_asked_it_or_by_an_administrator() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    let (guest, other) = (acting(node, "guest").await, acting(node, "reader").await);
    let number = async || {
        let running = "SELECT id FROM system.queries WHERE sql = 'SELECT 1 + 1' AND state = 'runs'";
        let id = query_text(node, running).await.expect("an administrator sees them");
        id.trim().to_owned()
    };
    for who in [&guest, node] {
        let mut asked = guest.sql("SELECT 1 + 1", SqlOptions::default()).await.expect("begins");
        let end = format!("SELECT cancel_query({})", number().await);
        let refused = query_text(&other, &end).await.expect_err("somebody else asked it");
        assert_eq!(refused.kind(), ErrorKind::PermissionDenied, "{refused}");
        assert_eq!(query_text(who, &end).await.expect("ends it"), "true\n");
        let ended = asked.next().await.expect("it ends").expect_err("with a word");
        assert!(ended.to_string().contains("cancelled"), "{ended}");
        assert_eq!(query_text(who, &end).await.expect("there is none"), "false\n");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_role_on_a_dataset_is_none_on_what_had_its_name_before_or_has_it_later() {
    let lake = lake().await;
    let node: &Node = &lake.node;
    let past = lake.node.applied();
    for text in ["DROP TABLE t", "CREATE TABLE t (key text PRIMARY KEY)"] {
        node.execute(&caller(), text).await.expect("the owner may");
    }
    grant(node, "guest", "t", Some(Role::Writer)).await;
    let guest = acting(node, "guest").await;
    assert_eq!(query_text(&guest, "SELECT key FROM t").await.expect("it may be read"), "");
    let before = query_text(&guest, &format!("SELECT key FROM t AS OF {past}")).await;
    assert!(before.is_err(), "it was another dataset: {before:?}");
    for text in ["DROP TABLE t", "CREATE TABLE t (key text PRIMARY KEY)"] {
        node.execute(&caller(), text).await.expect("the owner may");
    }
    let guest = acting(node, "guest").await;
    let after = query_text(&guest, "SELECT key FROM t").await.expect_err("it is another one");
    assert_eq!(after.kind(), ErrorKind::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_are_made_and_ended_over_http_and_their_secrets_never_come_back() {
    let lake = lake().await;
    with_asking_address(&lake, async |address| {
        let http = Http(address);
        let admin = format!("Bearer {}", token_of("admin", SECRET));
        let admin = [("authorization", admin.as_str())];
        let secret = json!({ "name": "laptop", "text": "another-long-secret" });
        let create = json!({ "create_user": { "name": "ada", "role": null, "secret": secret } });
        http.post_with("/access/changes", &admin, &create).await.document();
        let grant = json!({ "set_grant": { "user": "ada", "on": "t", "role": "reader" } });
        http.post_with("/access/changes", &admin, &grant).await.document();
        let listed = http.send("GET", "/access/users", &admin, b"").await;
        assert!(!listed.text().contains("another-long-secret"));
        let users = listed.document();
        let ada = users["users"].as_array().expect("a list").iter().find(|u| u["name"] == "ada");
        let ada = ada.expect("she is there");
        assert_eq!(ada["grants"], json!([{ "on": "t", "role": "reader" }]));
        let ada = [("authorization", "Bearer ada.another-long-secret")];
        let question = json!({ "sql": "SELECT count(*) AS n FROM t" });
        let rows = http.post_with("/query/sql", &ada, &question).await.document();
        assert_eq!(rows["rows"], json!([{ "n": 2 }]));
        let own = http.send("GET", "/access/users", &ada, b"").await.document();
        assert_eq!(own["users"].as_array().expect("a list").len(), 1);
        http.post_with("/access/changes", &ada, &grant).await.problem(403);
        let end = json!({ "drop_user": "ada" });
        http.post_with("/access/changes", &admin, &end).await.document();
        let gone = http.post_with("/query/sql", &ada, &question).await;
        gone.problem(401);
        assert!(gone.header("www-authenticate").is_some_and(|said| said.contains("Basic")));
        let weak = json!({ "name": "x", "text": "short" });
        let weak = json!({ "put_secret": { "user": "reader", "secret": weak } });
        http.post_with("/access/changes", &admin, &weak).await.problem(400);
    })
    .await;
    let log = lake.node.log(None, 100).await.expect("reads");
    assert!(log.iter().any(|record| record.actor.as_deref() == Some("admin")));
    assert!(log.iter().all(|record| !record.detail.contains("another-long-secret")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_driver_of_adbc_says_who_it_is_by_name_or_by_token() {
    let lake = lake().await;
    with_asking_address(&lake, async |address| {
        let script = r#"
import sys
import adbc_driver_flightsql.dbapi as flight
url, secret = "grpc://127.0.0.1:" + sys.argv[1], sys.argv[2]
def ask(options, sql="SELECT count(*) FROM t"):
    with flight.connect(url, db_kwargs=options) as lake, lake.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchall()
# The driver sends them without the signs that fill up the end, which not every name needs.
for name in ["reader", "admin"]:
    assert ask({"username": name, "password": secret}) == [(2,)]
assert ask({"adbc.flight.sql.authorization_header": "Bearer reader." + secret}) == [(2,)]
for options, sql in [
    ({}, "SELECT 1"),
    ({"username": "reader", "password": "wrong" + secret}, "SELECT 1"),
    ({"username": "reader", "password": secret}, "DROP TABLE t"),
]:
    try:
        ask(options, sql)
    except Exception as refused:
        print(type(refused).__name__)
    else:
        raise SystemExit("it was let in: " + sql)
"#;
        let port = address.port().to_string();
        let arguments = ["-c", script, &port, SECRET].map(str::to_owned);
        let said = run(&python(), &arguments).await;
        assert_eq!(said.lines().count(), 3, "{said}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_administrator_has_a_token_that_the_owner_of_the_directory_reads() {
    use std::os::unix::fs::PermissionsExt as _;
    let lake = Lake::new().await;
    let file = lake.node.found_access().await.expect("makes one").expect("there was no user");
    let mode = std::fs::metadata(&file).expect("is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let token = std::fs::read_to_string(&file).expect("reads");
    let (user, word) = alluvium_engine::token_parts(token.trim()).expect("a token");
    let who = lake.node.sign_in(user, word).await.expect("reads").expect("it is good");
    assert!(who.rights.everywhere(Role::Admin));
    let before = lake.node.applied();
    assert_eq!(lake.node.found_access().await.expect("again"), Some(file.clone()));
    assert_eq!(lake.node.applied(), before, "there is one already");
    // A token that was replaced is of no use, and does not stay.
    let put = AccessRequest::PutSecret { user: user.to_owned(), secret: secret() };
    lake.node.change_access(&caller(), put).await.expect("another secret");
    assert_eq!(lake.node.found_access().await.expect("looks"), None);
    assert!(!file.exists());
    assert_eq!(lake.node.who(), &Identity::default());
}
