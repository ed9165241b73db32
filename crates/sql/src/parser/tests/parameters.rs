//! Parameter binding.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::parser::ddl::ParsedDdl;
use crate::parser::parameters::as_literals;
use crate::parser::tokens::words;
use crate::parser::{Error, Literal, PARAMETERS_MAX, Sql, Statement};

fn plain(tokens: Vec<TokenWithSpan>) -> Vec<Token> {
    tokens.into_iter().map(|it| it.token).collect()
}

fn bind(text: &str, values: &[Option<Literal>]) -> Result<Vec<Token>, Error> {
    as_literals(&words(text)?, values).map(plain)
}

fn parameters(text: &str) -> Result<usize, Error> {
    Sql::from(text).open_parameters()
}

fn check(text: &str, values: &[Literal], expected: &str) {
    let values: Vec<_> = values.iter().cloned().map(Some).collect();
    assert_eq!(bind(text, &values), words(expected).map(plain), "{text}");
}

#[test]
fn a_value_is_a_literal_of_the_grammar_or_a_node_of_the_tree() {
    let parse =
        |text| Sql::from(text).with_values([Some(Literal::Text("it's".to_owned()))]).parse();
    let comment = parse("COMMENT ON TABLE t IS $1");
    assert!(
        matches!(comment, Ok(Statement::Ddl(ParsedDdl::Comment { text: Some(it), .. })) if it == "it's")
    );
    for text in ["SELECT $1", "CREATE TABLE t AS SELECT $1", "CREATE VIEW v AS SELECT $1"] {
        assert_eq!(
            parse(text),
            Sql::from(text.replace("$1", "'it''s'").as_str()).parse(),
            "{text}"
        );
    }
}

#[test]
fn a_value_stands_where_its_parameter_stood() {
    let text = |text: &str| Literal::Text(text.to_owned());
    check("SELECT $1 + $2", &[Literal::Integer(3), Literal::Integer(4)], "SELECT 3 + 4");
    check("a-$1", &[Literal::Integer(-3)], "a-CAST('-3' AS BIGINT)");
    check("f($2,\n $1)", &[text("a"), text("é'b")], "f('é''b',\n 'a')");
    check("a = ANY($1)", &[Literal::List(vec![Literal::Integer(1)])], "a = ANY(ARRAY[1])");
    check("b = $1", &[Literal::Bytes(vec![0, 255])], "b = X'00ff'");
}

#[test]
fn a_plain_numeric_cast_takes_the_digits_of_its_value() {
    let decimal = |text: &str, size: &str| Literal::Of {
        text: text.to_owned(),
        sql_type: format!("DECIMAL({size})"),
    };
    let (values, small) = ([decimal("1.25", "3, 2")], "CAST('1.25' AS DECIMAL(3, 2))");
    check("$1::numeric", &values, &format!("{small}::numeric(3, 2)"));
    check("CAST($1 AS decimal) + 1", &values, &format!("CAST({small} AS decimal(3, 2)) + 1"));
    check("$1::numeric(2, 1)", &values, &format!("{small}::numeric(2, 1)"));
    check("SELECT $1 AS numeric", &values, &format!("SELECT {small} AS numeric"));
    let list = [Literal::List(vec![decimal("1.25", "3, 2"), decimal("100", "3, 0")])];
    let expect = format!("ARRAY[{small},CAST('100' AS DECIMAL(3, 0))]::numeric(5, 2)[]");
    check("$1::numeric[]", &list, &expect);
}

#[test]
fn what_only_looks_like_a_parameter_is_none() {
    check("'$1' \"$1\" -- $1\n$1", &[Literal::Null], "'$1' \"$1\" -- $1\nNULL");
    assert_eq!(parameters("SELECT $3, '$9'").expect("parses"), 3);
    let missing = bind("$2", &[Some(Literal::Null)]);
    assert!(matches!(missing, Err(Error::ParameterMissing { number: 2 })), "{missing:?}");
}

#[test]
fn no_number_and_no_value_makes_a_text_take_more_memory_than_one_may() {
    assert_eq!(parameters("SELECT $65535").expect("it is the last"), PARAMETERS_MAX);
    let high = parameters("SELECT $99999999999");
    assert!(matches!(high, Err(Error::TooComplex { what: "parameters", .. })), "{high:?}");
    let long = [Some(Literal::Text("x".repeat(600 * 1024)))];
    assert!(bind("SELECT $1", &long).is_ok_and(|once| 600 * 1024 < once[1].to_string().len()));
    let twice = bind("SELECT $1, $1", &long).map(|twice| twice.len());
    assert!(matches!(twice, Err(Error::TooComplex { what: "bytes", .. })), "{twice:?}");
}

#[test]
fn a_value_cannot_end_its_quotes() {
    let text = Literal::Text("x'; DROP TABLE t; --".to_owned());
    check("SELECT $1", &[text], "SELECT 'x''; DROP TABLE t; --'");
}

#[test]
fn a_parameter_after_as_of_is_the_version() {
    let text = |it: &str| Literal::Text(it.to_owned());
    for (clause, value, literal) in [
        ("$1", Literal::Integer(7), "7"),
        ("$1", text("7"), "7"),
        ("TIMESTAMP $1", text("2026-01-02 03:04:05Z"), "'2026-01-02 03:04:05Z'"),
        ("TAG $1", text("monday"), "TAG monday"),
    ] {
        let [open, expected] =
            [clause, literal].map(|it| format!("SELECT a FROM t AS OF {it} AS x"));
        let (open, expected) = (Sql::from(open.as_str()), Sql::from(expected.as_str()));
        assert_eq!(open.with_values(vec![Some(value)]).parse(), expected.parse(), "{clause}");
        for wrong in [None, Some(Literal::Null), Some(Literal::Boolean(true)), Some(text("1; --"))]
        {
            open.with_values(vec![wrong]).parse().expect_err("it names no version");
        }
        let (described, _) = open.with_open_points(9).expect("it has one");
        assert_eq!(described.parse(), Sql::from("SELECT a FROM t AS OF 9 AS x").parse());
    }
}
