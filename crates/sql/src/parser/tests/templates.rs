//! Statements without their constants.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use crate::parser::{Constant, Literal, Sql, Template};

fn hashed(sql: &Sql, write: impl Fn(&Template<'_>, &mut DefaultHasher)) -> u64 {
    let mut state = DefaultHasher::new();
    write(&sql.template().expect("it has one"), &mut state);
    state.finish()
}

/// Returns the text of a template, and the number of its constants.
fn shown(text: &str) -> Option<(String, usize)> {
    let sql = Sql::from(text);
    let template = sql.template()?;
    let tree = template.parse(|it| it.body().expect(text).to_string()).expect(text);
    Some((tree.replace("?slot", "?"), template.constants.len()))
}

#[test]
fn a_slot_stands_only_where_any_expression_may() {
    for (text, expected, constants) in [
        (
            "SELECT 1, n::DECIMAL(4,2) FROM t WHERE a = -5 AND b < 'x' AND c IS NULL LIMIT 3",
            "SELECT 1, n::DECIMAL(4,2) FROM t WHERE a = ?0 AND b < ?1 AND c IS NULL LIMIT 3",
            2,
        ),
        (
            "UPDATE t SET n = n + -5, m = m - 1, o = DEFAULT WHERE id = CAST('7' AS BIGINT)",
            "UPDATE t SET n = n + ?0, m = m - ?1, o = DEFAULT WHERE id = ?2",
            3,
        ),
        (
            "INSERT INTO t VALUES (1, NULL), (DEFAULT, 'a'), (-3, TRUE) RETURNING 1",
            "INSERT INTO t VALUES (?0, ?1) RETURNING 1",
            6,
        ),
    ] {
        assert_eq!(shown(text), Some((expected.to_owned(), constants)));
    }
    for rows in ["(1), (1 + 1)", "(1), (1, 2)", "($1)", "()", "(1),"] {
        assert_eq!(shown(&format!("INSERT INTO t VALUES {rows}")), None, "{rows}");
    }
    assert_eq!(shown("DELETE FROM t WHERE id = 1"), None);
}

#[test]
fn statements_that_differ_only_in_their_constants_have_one_template() {
    let of = |text: &str| hashed(&text.into(), |template, state| template.hash(state));
    assert_eq!(of("SELECT n FROM t WHERE id = 1"), of("SELECT n FROM t WHERE id=-2;"));
    assert_eq!(of("INSERT INTO t VALUES (1, 'a')"), of("INSERT INTO t VALUES (2, NULL), (3, 'c')"));
    assert_ne!(of("SELECT 1 FROM t WHERE id = 1"), of("SELECT 2 FROM t WHERE id = 1"));
    assert_ne!(of("INSERT INTO t VALUES (1), (2)"), of("INSERT INTO t VALUES (1, 2)"));
}

#[test]
fn a_statement_without_its_key_keeps_its_other_constants_and_values() {
    let query = |id: i64, n: i64| {
        let values = [id, n].map(|it| Some(Literal::Integer(it)));
        Sql::from("SELECT n FROM t WHERE id = $1 AND n > $2").with_values(values)
    };
    let of = |sql, has_values| hashed(&sql, |it, state| it.hash_without(&[0], has_values, state));
    assert_eq!(of(query(1, 5), true), of(query(2, 5), true));
    assert_ne!(of(query(1, 5), true), of(query(1, 6), true));
    assert_eq!(of(query(1, 5), false), of(query(1, 6), false));
    let numbers = ["1", "5"].map(|it| Constant::Number(it.to_owned()));
    assert_eq!(query(1, 5).template().expect("it has one").constants, numbers);
}
