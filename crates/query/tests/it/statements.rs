//! Parsing of statements about users, maintenance and pins, and of quantified parameters.

use alluvium_query::internals::{ParsedAccess, ParsedMaintenance, ParsedPin};
use alluvium_query::{AccessStatement, Password};
use alluvium_types::{PolicySetting, Role};

fn read(sql: &str) -> AccessStatement {
    match ParsedAccess::read(sql).expect("reads").expect("is one") {
        ParsedAccess::Whole(statement) => statement,
        other @ ParsedAccess::Rights { .. } => panic!("{other:?}"),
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
    assert!(ParsedAccess::read("CREATE TABLE users (a INT)").expect("reads").is_none());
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
        let error = ParsedAccess::read(sql).expect_err("is refused").to_string();
        assert!(!error.contains("hunter2"), "{error}");
    }
    let password = Password("hunter2".to_owned());
    assert!(!format!("{password:?}").contains("hunter2"));
}

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

fn settings(sql: &str) -> Vec<PolicySetting> {
    let Some(ParsedMaintenance::Policy { settings, .. }) = ParsedMaintenance::read(sql).expect(sql)
    else {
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
        assert_eq!(ParsedMaintenance::read(sql).expect(sql), None);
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
        let error = ParsedMaintenance::read(sql).expect_err(sql).to_string();
        assert!(error.contains(expected), "{sql}: {error}");
    }
}

#[test]
fn a_pin_names_one_table_and_nothing_else() {
    let read = |sql| {
        let text = ParsedPin::read(sql).map_err(|error| error.to_string())?;
        let names = |text: ParsedPin| {
            let parts: Vec<String> = text.name.into_iter().map(|part| part.value).collect();
            (parts.join("."), text.is_pinned)
        };
        Ok::<_, String>(text.map(names))
    };
    assert_eq!(read("PIN TABLE flights"), Ok(Some(("flights".to_owned(), true))));
    let quoted = "unpin /* it */ table main.\"Flights\" ;";
    assert_eq!(read(quoted), Ok(Some(("main.Flights".to_owned(), false))));
    assert_eq!(read("SELECT pin FROM t"), Ok(None));
    assert_eq!(read("\"PIN\" TABLE t"), Ok(None));
    for (wrong, expected) in [
        ("PIN flights", "TABLE"),
        ("PIN TABLE", "identifier"),
        ("PIN TABLE a, b", "end of statement"),
        ("UNPIN TABLE t AS OF 5", "end of statement"),
    ] {
        let error = read(wrong).expect_err(wrong);
        assert!(error.contains(expected), "{wrong}: {error}");
    }
}
