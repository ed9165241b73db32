//! Tests of the parser. They need no catalog.

mod compose;
mod ddl;
mod names;
mod parameters;
mod session;
mod templates;

use super::{Class, Error, Sql, Statement};

fn parse(text: &str) -> Result<Statement, Error> {
    Sql::from(text).parse()
}

/// Returns the name of the variant.
fn variant(text: &str) -> String {
    let tree = format!("{:?}", parse(text).expect(text));
    tree.split('(').next().expect("it has a name").to_owned()
}

/// Statements, with their variants and whether a change is transactional.
const STATEMENTS: [(&str, &str, bool); 38] = [
    ("SELECT 1", "Query", false),
    ("(SELECT 1) UNION TABLE t", "Query", false),
    ("EXPLAIN DELETE FROM t", "Query", false),
    ("SHOW TABLES", "Query", false),
    ("WITH q AS (SELECT 1 AS update) SELECT * FROM q FOR UPDATE", "Query", false),
    ("WITH q AS (DELETE FROM t RETURNING *) SELECT * FROM q", "Write", true),
    ("WITH q AS (SELECT 1) INSERT INTO t SELECT * FROM q", "Write", true),
    ("merge into t using s on true when matched then do nothing", "Write", true),
    ("MERGE BRANCH b", "Catalog", false),
    ("CREATE TABLE clone (a INT)", "CreateTable", true),
    ("CREATE TEMP TABLE t (a INT) WITH (retention = '1 day')", "CreateTable", true),
    ("CREATE TABLE IF NOT EXISTS a CLONE b AS OF 5", "Catalog", false),
    ("ALTER TABLE t ADD COLUMN c INT", "AlterTable", false),
    ("ALTER TABLE t RENAME a TO b", "AlterTable", false),
    ("ALTER TABLE t RENAME TO u", "Ddl", true),
    ("ALTER TABLE t SET SCHEMA s", "Ddl", false),
    ("ALTER TABLE t CLUSTER BY (a)", "Ddl", false),
    ("ALTER TABLE t SET (lance = on)", "Maintenance", false),
    ("ALTER TABLE t MATERIALIZE", "Catalog", false),
    ("ALTER SEQUENCE s RESTART", "Ddl", true),
    ("ALTER SYSTEM RESET dialect", "Ddl", false),
    ("ALTER SYSTEM PAUSE JOB ttl", "Maintenance", false),
    ("ALTER SYSTEM CONFIRM CLOCK", "Maintenance", false),
    ("DROP VIEW a, b CASCADE", "Drop", true),
    ("DROP SCHEMA s CASCADE", "Ddl", true),
    ("CREATE OR REPLACE TEMP VIEW v AS SELECT 1", "View", true),
    ("ALTER VIEW v ROTATE KEY", "View", false),
    ("CREATE UNIQUE INDEX ON t (a)", "Index", true),
    ("DROP INDEX i ON t", "Index", true),
    ("REINDEX TABLE t", "Index", false),
    ("GRANT SELECT ON t TO u", "Access", false),
    ("CREATE TAG x AS OF 3", "History", false),
    ("RESTORE TABLE t TO TAG x", "History", false),
    ("UNDROP TABLE t", "Catalog", false),
    ("TRUNCATE t", "Ddl", true),
    ("VACUUM", "Ddl", false),
    ("CREATE EXTENSION IF NOT EXISTS vector", "CreateExtension", true),
    ("BEGIN;", "Session", false),
];

#[test]
fn each_statement_has_one_variant_and_the_class_of_that() {
    for (text, expected, is_transactional) in STATEMENTS {
        assert_eq!(variant(text), expected, "{text}");
        let (sql, tree) = (Sql::from(text), parse(text).expect(text));
        assert_eq!(sql.class() == Ok(Class::Change), tree.is_change(), "{text}");
        assert_eq!(tree.is_change() && sql.is_transactional(), is_transactional, "{text}");
    }
}

#[test]
fn no_prefix_of_a_statement_makes_the_parser_panic() {
    for (text, ..) in STATEMENTS {
        for prefix in (0..text.len()).filter_map(|end| text.get(..end)) {
            let sql = Sql::from(prefix);
            let is_change = sql.parse().map(|it| it.is_change());
            assert!(is_change.is_err() || is_change == Ok(sql.is_change()), "{prefix}");
        }
    }
}

#[test]
fn only_a_query_stands_where_one_is_expected() {
    for (text, expected) in [
        ("insert into t values (1)", "INSERT"),
        ("WITH q AS (DELETE FROM t RETURNING *) SELECT * FROM q", "DELETE"),
        ("PIN TABLE t", "PIN"),
        ("COPY t TO '/file'", "COPY"),
        ("EXPLAIN DROP TABLE t", "EXPLAIN"),
        ("CREATE USER u PASSWORD 'secret'", "CREATE USER"),
        ("SELECT 1; ALTER ROLE u PASSWORD 'secret'", "ALTER ROLE"),
    ] {
        let refused = Error::NotAQuery { statement: expected.to_owned() };
        assert_eq!(Sql::from(text).query(), Err(refused), "{text}");
    }
    assert_eq!(parse("SELECT 1; SELECT 2"), Err(Error::StatementCount { count: 2 }));
    assert_eq!(parse(" ; "), Err(Error::StatementCount { count: 0 }));
}

#[test]
fn calls_and_tables_are_found_in_the_tree_and_not_in_the_words() {
    let calls = |text| Sql::from(text).calls(&["set_config"]);
    assert!(calls("SELECT (SELECT pg_catalog.SET_CONFIG('a', 'b', false))"));
    assert!(calls("SELECT * FROM set_config('a', 'b', false)"));
    assert!(!calls("SELECT set_config, 'set_config()' FROM set_config"));
    let reads = |text| Sql::from(text).reads(&["system", "queries"]);
    assert!(reads("SELECT 1 WHERE EXISTS (SELECT FROM alluvium.System.\"queries\")"));
    assert!(!reads("SELECT system, queries FROM t"));
    assert!(!reads("SELECT system.queries FROM t AS system"));
}

#[test]
fn a_deep_statement_is_refused_on_a_small_stack() {
    const STACK_BYTES: usize = 128 * 1024;
    for text in [
        format!("SELECT 1{}", "+1".repeat(9_000)),
        format!("SELECT {}1{}", "(SELECT ".repeat(500), ")".repeat(500)),
        format!("SET a = 1{}", "+1".repeat(9_000)),
        format!("CREATE INDEX ON t (a) WHERE {}a", "NOT ".repeat(5_000)),
    ] {
        assert!(stacker::grow(STACK_BYTES, || parse(&text).is_err()));
    }
}
