//! Transaction control, cursors, settings and `COPY`.

use crate::parser::session::{Control, CopyRows, Discard, Modes};
use crate::parser::{Class, Error, split};

fn classes(text: &str) -> Vec<Class> {
    split(text).expect(text).into_iter().map(|(_, class)| class).collect()
}

fn check(text: &str, expected: &[Control]) {
    assert_eq!(
        classes(text),
        Vec::from_iter(expected.iter().cloned().map(Class::Session)),
        "{text}"
    );
}

fn set(name: &str, value: &str) -> Control {
    Control::Set { name: name.to_owned(), value: Some(value.to_owned()), is_local: false }
}

#[test]
fn a_text_is_cut_where_its_statements_end() {
    assert_eq!(classes("SELECT ';' ; -- ;\n DELETE FROM t;;"), [Class::Query, Class::Change]);
    check(" ; \n", &[]);
    let texts = split("SELECT 'é;';  SELECT 2 ").expect("parses");
    let texts: Vec<&str> = texts.iter().map(|(sql, _)| &**sql.text()).collect();
    assert_eq!(texts, ["SELECT 'é;'", "SELECT 2"]);
}

#[test]
fn transactions_are_told_from_statements() {
    let serializable = Modes { is_serializable: Some(true), is_read_only: None };
    check(
        "BEGIN; COMMIT; END",
        &[Control::Begin(Modes::default()), Control::Commit, Control::Commit],
    );
    check("START TRANSACTION ISOLATION LEVEL SERIALIZABLE", &[Control::Begin(serializable)]);
    check("ROLLBACK; ABORT", &[Control::Rollback, Control::Rollback]);
    check(
        "SAVEPOINT a; ROLLBACK TO SAVEPOINT a; RELEASE a",
        &[
            Control::Savepoint("a".to_owned()),
            Control::RollbackTo("a".to_owned()),
            Control::Release("a".to_owned()),
        ],
    );
}

#[test]
fn cursors_go_forward() {
    let (name, query) = ("c".to_owned(), "SELECT 1".to_owned());
    let fetch = |count| Control::Fetch { name: "c".to_owned(), count };
    check(
        "DECLARE c CURSOR FOR SELECT 1",
        &[Control::Declare { name, query, is_binary: false, is_holdable: false }],
    );
    check(
        "FETCH FORWARD 100 FROM \"c\"; FETCH c; FETCH ALL FROM c",
        &[fetch(Some(100)), fetch(Some(1)), fetch(None)],
    );
    check("FETCH 2 C; FETCH FORWARD IN c", &[fetch(Some(2)), fetch(Some(1))]);
    check("MOVE FORWARD ALL IN c", &[Control::Move { name: "c".to_owned(), count: None }]);
    check("CLOSE c; CLOSE ALL", &[Control::Close(Some("c".to_owned())), Control::Close(None)]);
    split("FETCH BACKWARD 1 FROM c").expect_err("a cursor goes forward");
}

#[test]
fn settings_have_one_spelling() {
    check("SET DateStyle TO 'ISO'", &[set("datestyle", "ISO")]);
    check("SET extra_float_digits = 3", &[set("extra_float_digits", "3")]);
    check("SET TIME ZONE 'UTC'", &[set("timezone", "UTC")]);
    let (name, value) = ("jit".to_owned(), Some("off".to_owned()));
    check("SET LOCAL jit = off", &[Control::Set { name, value, is_local: true }]);
    check(
        "SHOW transaction isolation level",
        &[Control::Show { name: "transaction isolation level".to_owned() }],
    );
    assert_eq!(classes("SHOW TABLES; SHOW ALL"), [Class::Query, Class::Query]);
    check(
        "DEALLOCATE ALL; DISCARD ALL; RESET ALL",
        &[Control::Deallocate(None), Control::Discard(Discard::All), Control::ResetAll],
    );
}

#[test]
fn copies_are_queries_or_inserts() {
    let copy = |text: &str| match split(text).expect(text).pop() {
        Some((_, Class::Session(Control::Copy(copy)))) => copy,
        other => panic!("{text}: {other:?}"),
    };
    let csv = copy("COPY \"T\" (a, b) FROM STDIN WITH (FORMAT csv, HEADER)");
    let insert = "INSERT INTO \"T\" (a, b) VALUES (NULL)".into();
    assert!(matches!(&csv.rows, CopyRows::Into(table) if table.insert() == insert));
    assert!(csv.format.as_ref().is_some_and(|format| format.is_csv && format.has_header));
    let old = copy("COPY t TO STDOUT csv header");
    assert!(
        matches!(&old.rows, CopyRows::FromTable(it) if it.select() == "SELECT * FROM t".into())
    );
    assert_eq!(old.format, csv.format);
    assert_eq!(copy("COPY t FROM STDIN").format.map(|format| format.null), Some("\\N".to_owned()));
    for bytes in ["(FORMAT binary)", "WITH (FORMAT 'binary', HEADER false)", "WITH BINARY"] {
        assert_eq!(copy(&format!("COPY t FROM STDIN {bytes}")).format, None);
    }
    split("COPY t FROM STDIN (FORMAT binary, DELIMITER ',')").expect_err("of text alone");
    split("COPY t TO STDOUT BINARY CSV").expect_err("it is one of the two");
    split("COPY t TO '/etc/passwd'").expect_err("a file of the server");
}

#[test]
fn an_error_has_its_location_in_the_whole_text() {
    for (text, expected) in [("SELECT 'é'; FETCH 1 2", (1, 21)), ("BEGIN;\n  FETCH\n1 2", (3, 3))]
    {
        let Err(Error::Syntax { line, column, .. }) = split(text) else { panic!("{text}") };
        assert_eq!((line, column), expected, "{text}");
    }
}

#[test]
fn cursor_and_copy_keep_their_query_as_written() {
    let query = "SELECT 'é)', - -(1)\nFROM t AS OF INDEX 3 WHERE id > 1";
    let text = format!("BEGIN;\n DECLARE c CURSOR FOR {query}; COPY ({query}) TO STDOUT");
    let found = classes(&text);
    assert!(
        matches!(&found[1], Class::Session(Control::Declare { query: own, .. }) if own == query)
    );
    let expected = CopyRows::FromQuery(query.to_owned());
    assert!(matches!(&found[2], Class::Session(Control::Copy(copy)) if copy.rows == expected));
}
