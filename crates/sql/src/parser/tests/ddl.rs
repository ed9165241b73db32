//! The productions for DDL.

use sqlparser::ast::{AlterColumnOperation, AlterTableOperation};

use alluvium_types::{Generated, PolicySetting, Role};

use super::{parse, variant};
use crate::parser::Statement;
use crate::parser::ddl::identity::IdentityChange;
use crate::parser::ddl::{AccessStatement, ParsedAccess, ParsedIndex, ParsedMaintenance, Password};

fn read(sql: &str) -> AccessStatement {
    match parse(sql) {
        Ok(Statement::Access(ParsedAccess::Whole(statement))) => statement,
        other => panic!("{other:?}"),
    }
}

#[test]
fn statements_about_users_are_read_as_postgres_spells_them() {
    let password = Password("It's".to_owned());
    let (user, role) = ("bob".to_owned(), Some(Role::Reader));
    let create =
        AccessStatement::Create { expires_at_ms: None, user, password: password.clone(), role };
    assert_eq!(read("CREATE USER Bob WITH PASSWORD 'It''s' IN ROLE reader;"), create);
    assert_eq!(read("create role bob login password 'It''s' in role READER"), create);
    let user = "Bob".to_owned();
    let set = AccessStatement::SetPassword { expires_at_ms: None, user: user.clone(), password };
    assert_eq!(read("ALTER USER \"Bob\" PASSWORD 'It''s'"), set);
    let drop = AccessStatement::Drop { user, if_exists: true };
    assert_eq!(read("DROP USER IF EXISTS \"Bob\""), drop);
    let (user, on, role) = ("bob".to_owned(), None, Some(Role::Writer));
    let revoke = AccessStatement::Revoke { user, on, role, keeps: None };
    assert_eq!(read("REVOKE writer FROM bob"), revoke);
    assert_eq!(variant("CREATE TABLE users (a INT)"), "CreateTable");
}

#[test]
fn no_error_repeats_a_password() {
    for sql in [
        "CREATE USER bob PASSWORD hunter2",
        "ALTER USER bob PASSWORD \"hunter2\"",
        "ALTER USER bob WITH PASSWORD 'SCRAM-SHA-256$hunter2'",
        "CREATE USER bob PASSWORD 'hunter2' VALID UNTIL 'tomorrow'",
        "CREATE USER bob WITH 'hunter2'",
        "ALTER USER bob PASSWORD 'long' 'hunter2'",
    ] {
        let error = parse(sql).expect_err("is refused").to_string();
        assert!(!error.contains("hunter2"), "{error}");
    }
    let password = Password("hunter2".to_owned());
    assert!(!format!("{password:?}").contains("hunter2"));
}

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

fn settings(sql: &str) -> Vec<PolicySetting> {
    let Ok(Statement::Maintenance(ParsedMaintenance::Policy { settings, .. })) = parse(sql) else {
        panic!("{sql} sets no policy")
    };
    settings
}

#[test]
fn settings_are_set_and_reset() {
    use PolicySetting::{AutoCompact, Retention, SealAfter};
    let set = "alter table main.t SET (Retention = '7 days', seal_after = off, auto_compact = on);";
    assert_eq!(settings(set), [Retention(Some(7 * DAY_MS)), SealAfter(None), AutoCompact(true)]);
    let interval = "ALTER TABLE t SET (seal_after = INTERVAL '1 minute 30 seconds')";
    assert_eq!(settings(interval), [SealAfter(Some(90_000))]);
    let reset = "ALTER TABLE t RESET (retention, seal_after)";
    assert_eq!(settings(reset), [Retention(None), SealAfter(Some(60_000))]);
}

#[test]
fn other_statements_are_left_to_their_parsers() {
    for sql in ["ALTER TABLE t ADD COLUMN c INT", "ALTER USER u", "ALTER TABLE t SET SCHEMA s"] {
        assert!(!matches!(parse(sql), Ok(Statement::Maintenance(_))), "{sql}");
    }
}

#[test]
fn a_wrong_setting_or_value_is_named() {
    for (sql, expected) in [
        ("ALTER TABLE t SET (fillfactor = 70)", "seal_after, auto_compact, retention or lance"),
        ("ALTER TABLE t SET (lance = 'maybe')", "on or off"),
        ("ALTER TABLE t SET (retention = 7)", "an interval"),
        ("ALTER TABLE t SET (retention = '7')", "an interval"),
        ("ALTER TABLE t SET (retention = '-1 day')", "an interval"),
        ("ALTER TABLE t SET (retention = '5 ms')", "an interval"),
        ("ALTER TABLE t SET (auto_compact = 'often')", "true or false"),
        ("ALTER TABLE t SET (retention = '1 day'), ADD c INT", "end of statement"),
        ("ALTER SYSTEM STOP JOB ttl", "PAUSE JOB"),
    ] {
        let error = parse(sql).expect_err(sql).to_string();
        assert!(error.contains(expected), "{sql}: {error}");
    }
}

#[test]
fn a_pin_names_one_table_and_nothing_else() {
    let read = |sql| match parse(sql).map_err(|error| error.to_string())? {
        Statement::Maintenance(ParsedMaintenance::Pin { table, is_pinned }) => {
            let parts = Vec::from_iter(table.into_iter().map(|part| part.value));
            Ok::<_, String>(Some((parts.join("."), is_pinned)))
        }
        _ => Ok(None),
    };
    assert_eq!(read("PIN TABLE flights"), Ok(Some(("flights".to_owned(), true))));
    let quoted = "unpin /* it */ table main.\"Flights\" ;";
    assert_eq!(read(quoted), Ok(Some(("main.Flights".to_owned(), false))));
    assert_eq!(read("SELECT pin FROM t"), Ok(None));
    for (wrong, expected) in [
        ("\"PIN\" TABLE t", "an SQL statement"),
        ("PIN flights", "TABLE"),
        ("PIN TABLE", "identifier"),
        ("PIN TABLE a, b", "end of statement"),
        ("UNPIN TABLE t AS OF 5", "end of statement"),
    ] {
        let error = read(wrong).expect_err(wrong);
        assert!(error.contains(expected), "{wrong}: {error}");
    }
}

#[test]
fn cascade_is_a_clause_and_not_a_word() {
    let cascades =
        |sql| matches!(parse(sql), Ok(Statement::Index(ParsedIndex::Drop { cascades: true, .. })));
    assert!(cascades("DROP INDEX i CASCADE"));
    assert!(!cascades("DROP INDEX cascade"));
}

#[test]
fn the_clauses_of_a_table_are_fields_of_its_tree() {
    let sql = "CREATE TABLE t (a INT, LIKE s.u INCLUDING ALL EXCLUDING INDEXES, b INT) \
               CLUSTER BY (a) WITH (bucket = 'cold', lance = on)";
    let Ok(Statement::CreateTable(table)) = parse(sql) else { panic!("{sql}") };
    let ([like], Some(clauses)) = (&table.likes[..], &table.clauses) else { panic!("{table:?}") };
    assert_eq!((table.create.columns.len(), like.position, like.source.len()), (2, 1, 2));
    assert!(like.included.contains("DEFAULTS") && !like.included.contains("INDEXES"));
    assert_eq!(clauses.settings, [PolicySetting::Lance(true)]);
    assert_eq!((clauses.bucket.as_deref(), clauses.layout.len()), (Some("cold"), 1));
}

#[test]
fn a_change_of_an_identity_is_read_from_its_marker() {
    let change = |action: &str| {
        let parsed = parse(&format!("ALTER TABLE t ALTER a {action}"));
        let Ok(Statement::AlterTable(alter)) = parsed else { panic!("{action}") };
        let AlterTableOperation::AlterColumn {
            op: AlterColumnOperation::SetDefault { value }, ..
        } = &alter.operations[0]
        else {
            panic!("{action}")
        };
        IdentityChange::of(value).expect(action)
    };
    assert_eq!(change("DROP IDENTITY IF EXISTS"), IdentityChange::Drop { if_exists: true });
    let added = change("ADD GENERATED ALWAYS AS IDENTITY (START 5)");
    assert!(
        matches!(added, IdentityChange::Add(Some(Generated::Always), it) if it.options(None).start == 5)
    );
    let altered = change("SET GENERATED BY DEFAULT RESTART");
    assert!(
        matches!(altered, IdentityChange::Alter(Some(Generated::ByDefault), it) if it.restart == Some(None))
    );
}

#[test]
fn a_modifier_that_a_production_lacks_is_refused() {
    for sql in [
        "CREATE UNLOGGED SEQUENCE s",
        "CREATE TEMP INDEX ON t (a)",
        "CREATE UNIQUE VIEW v AS SELECT 1",
        "CREATE OR REPLACE SCHEMA s",
        "CREATE OR REPLACE USER u PASSWORD 'p'",
        "CREATE TEMP TABLE a CLONE b",
        "ALTER TABLE IF EXISTS t MATERIALIZE",
        "ALTER VIEW IF EXISTS v ROTATE KEY",
    ] {
        assert!(
            !matches!(parse(sql), Ok(tree) if !matches!(tree, Statement::CreateTable(_))),
            "{sql}"
        );
    }
}
