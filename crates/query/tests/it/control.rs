//! Transaction control, cursors, settings and `COPY`.

use alluvium_query::{
    Control, CopyRows, Error, Modes, Setting, Spoken, settings_within, statements,
};

fn check(text: &str, expect: &[Control]) {
    let found = statements(text).expect(text);
    let found: Vec<Control> = found.into_iter().map(|spoken| spoken.what).collect();
    assert_eq!(found, expect, "{text}");
}

fn set(name: &str, value: &str) -> Control {
    Control::Set { name: name.to_owned(), value: Some(value.to_owned()), is_local: false }
}

#[test]
fn a_text_is_cut_where_its_statements_end() {
    check("SELECT ';' ; -- ;\n DELETE FROM t;;", &[Control::Question, Control::Change]);
    check(" ; \n", &[]);
    let texts = statements("SELECT 'é;';  SELECT 2 ").expect("parses");
    let texts: Vec<&str> = texts.iter().map(|spoken| spoken.text.as_str()).collect();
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
    let (name, question) = ("c".to_owned(), "SELECT 1".to_owned());
    let fetch = |count| Control::Fetch { name: "c".to_owned(), count };
    check(
        "DECLARE c CURSOR FOR SELECT 1",
        &[Control::Declare { name, question, is_binary: false, is_holdable: false }],
    );
    check(
        "FETCH FORWARD 100 FROM \"c\"; FETCH c; FETCH ALL FROM c",
        &[fetch(Some(100)), fetch(Some(1)), fetch(None)],
    );
    check("FETCH 2 C; FETCH FORWARD IN c", &[fetch(Some(2)), fetch(Some(1))]);
    check("MOVE FORWARD ALL IN c", &[Control::Move { name: "c".to_owned(), count: None }]);
    check("CLOSE c; CLOSE ALL", &[Control::Close(Some("c".to_owned())), Control::Close(None)]);
    statements("FETCH BACKWARD 1 FROM c").expect_err("a cursor goes forward");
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
    check("SHOW TABLES; SHOW ALL", &[Control::Question, Control::Question]);
    check(
        "DEALLOCATE ALL; DISCARD ALL; RESET ALL",
        &[Control::Deallocate(None), Control::Discard, Control::ResetAll],
    );
}

#[test]
fn copies_are_questions_or_inserts() {
    let copy = |text: &str| match statements(text).expect(text).pop() {
        Some(Spoken { what: Control::Copy(copy), .. }) => copy,
        other => panic!("{text}: {other:?}"),
    };
    let csv = copy("COPY \"T\" (a, b) FROM STDIN WITH (FORMAT csv, HEADER)");
    let insert = "INSERT INTO \"T\" (a, b) VALUES (NULL)".to_owned();
    assert_eq!(csv.rows, CopyRows::Into { insert });
    assert!(csv.format.as_ref().is_some_and(|format| format.is_csv && format.has_header));
    let old = copy("COPY t TO STDOUT csv header");
    assert_eq!(old.rows, CopyRows::From { question: "SELECT * FROM t".to_owned() });
    assert_eq!(old.format, csv.format);
    assert_eq!(copy("COPY t FROM STDIN").format.map(|format| format.null), Some("\\N".to_owned()));
    for bytes in ["(FORMAT binary)", "WITH (FORMAT 'binary', HEADER false)", "WITH BINARY"] {
        assert_eq!(copy(&format!("COPY t FROM STDIN {bytes}")).format, None);
    }
    statements("COPY t FROM STDIN (FORMAT binary, DELIMITER ',')").expect_err("of text alone");
    statements("COPY t TO STDOUT BINARY CSV").expect_err("it is one of the two");
    statements("COPY t TO '/etc/passwd'").expect_err("a file of the server");
}

#[test]
fn a_question_changes_the_settings_that_its_text_names() {
    let set = |name: &str, value: Option<&str>, is_local| Setting {
        name: name.to_owned(),
        value: value.map(str::to_owned),
        is_local,
    };
    let text = "SELECT current_setting('jit') AS cur, pg_catalog.set_config('JIT', 'off'::text, false) AS new";
    assert_eq!(settings_within(text).expect("it reads"), [set("jit", Some("off"), false)]);
    let text = "SELECT set_config('a', NULL, TRUE), set_config('b', CAST('-3' AS BIGINT), false)";
    let expect = [set("a", None, true), set("b", Some("-3"), false)];
    assert_eq!(settings_within(text).expect("it reads"), expect);
    assert_eq!(settings_within("SELECT 'set_config(1)'").expect("it reads"), []);
    let long = format!("SELECT set_config('a', 'b', false){}", " || 'x'".repeat(100_000));
    assert_eq!(settings_within(&long).expect("it reads"), [set("a", Some("b"), false)]);
    let of_rows = settings_within("SELECT set_config(name, 'x', false) FROM t");
    assert!(matches!(of_rows, Err(Error::NotSupported { .. })), "{of_rows:?}");
}

#[test]
fn cursor_and_copy_keep_their_query_as_written() {
    let query = "SELECT 'é)', - -(1)\nFROM t AS OF INDEX 3 WHERE id > 1";
    let text = format!("BEGIN;\n DECLARE c CURSOR FOR {query}; COPY ({query}) TO STDOUT");
    let found = statements(&text).unwrap();
    assert!(matches!(&found[1].what, Control::Declare { question, .. } if question == query));
    let expected = CopyRows::From { question: query.to_owned() };
    assert!(matches!(&found[2].what, Control::Copy(copy) if copy.rows == expected));
}
