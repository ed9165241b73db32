//! Statements without their constants.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use crate::parser::{Literal, SlotValue, Sql, Template};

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
    assert_eq!(
        shown("INSERT INTO t VALUES (1, NULL), (DEFAULT, 'a'), (-3, TRUE) RETURNING 1"),
        Some(("INSERT INTO t VALUES (?0, ?1) RETURNING 1".to_owned(), 6))
    );
    for rows in ["(1), (1 + 1)", "(1), (1, 2)", "($1)", "()", "(1),"] {
        assert_eq!(shown(&format!("INSERT INTO t VALUES {rows}")), None, "{rows}");
    }
    assert_eq!(shown("DELETE FROM t WHERE id = 1"), None);
}

#[test]
fn statements_that_differ_only_in_their_constants_have_one_template() {
    let of = |text: &str| hashed(&text.into(), |template, state| template.hash(state));
    assert_eq!(of("INSERT INTO t VALUES (1, 'a')"), of("INSERT INTO t VALUES (2, NULL), (3, 'c')"));
    assert_ne!(of("INSERT INTO t VALUES (1), (2)"), of("INSERT INTO t VALUES (1, 2)"));
}

fn shape(sql: impl Into<Sql>) -> (u64, Vec<SlotValue>) {
    let mut state = DefaultHasher::new();
    let slots = sql.into().shape(&mut state).expect("it has one");
    (state.finish(), slots.into_iter().map(|it| it.value).collect())
}

#[test]
fn a_shape_has_the_class_of_each_integer_and_string_and_all_else_of_a_statement() {
    let of = |value: &str| shape(format!("SELECT n FROM t WHERE id = {value}").as_str()).0;
    let classes = [
        ["1", "2147483647"],
        ["-1", "-2147483648"],
        ["2147483648", "9007199254740992"],
        ["9007199254740993", "9223372036854775807"],
        ["'a'", "'today'"],
        ["'1'", "'-2.5'"],
        ["'2024-01-05'", "'1999-12-31'"],
        ["'2024-01-05 10:00:00.120'", "'2024-01-05 11:00:01.001'"],
        ["'2024-01-05 10:00:00.000'", "'2024-01-05 11:00:01.000'"],
        ["'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'", "'00000000-0000-0000-0000-000000000000'"],
        ["1.5", "1.5"],
        ["2.5", "2.5"],
        ["NULL", "NULL"],
    ];
    for (nth, [one, other]) in classes.iter().enumerate() {
        assert_eq!(of(one), of(other), "{one}");
        assert!(classes[..nth].iter().all(|it| of(it[0]) != of(one)), "{one}");
    }
}

#[test]
fn a_substitute_changes_the_value_of_a_literal_or_a_parameter_and_not_the_shape() {
    let values = [Literal::Integer(-7), Literal::Text("2024-02-29 10:00:00.5".to_owned())];
    let sql = Sql::from("SELECT 1 - 2, -5000000000, 'a', $1, $2").with_values(values.map(Some));
    let slots = sql.shape(&mut DefaultHasher::new()).expect("it has one");
    let (first, second) = (
        shape(sql.clone()),
        shape(sql.with_slots((0..).zip(&slots).map(|(nth, it)| it.substitute(nth)))),
    );
    assert_eq!(first.1[..3], [1, 2, -5_000_000_000].map(SlotValue::Integer));
    assert_eq!(first.0, second.0);
    assert!(first.1.iter().zip(&second.1).all(|(own, other)| own != other), "{second:?}");
}
