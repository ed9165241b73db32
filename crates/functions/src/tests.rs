//! Tests of resolution, limits and extreme arguments. PostgreSQL checks the values.

use std::sync::Arc;

use alluvium_stdx::Prng;
use arrow::array::{ArrayRef, AsArray as _, StringArray};
use arrow::datatypes::DataType;

use crate::signature::{Pattern, Signature};
use crate::{Error, POSTGRESQL_SYNTAX, Type, library, linear_pattern, resolve};

fn text(value: &str) -> ArrayRef {
    Arc::new(StringArray::from(vec![value]))
}

#[test]
fn the_overload_with_the_cheapest_casts_is_chosen() {
    let check = |name, types: &str, expected: Option<&str>| {
        let types = Vec::from_iter(types.split(' ').map(|it| Type::named(it).expect(it)));
        let found = resolve(name, &types)
            .map(|function| Vec::from_iter(function.parameters().map(Type::to_string)).join(" "));
        assert_eq!(found.as_deref(), expected, "{name}({types:?})");
    };
    check("jsonb_delete", "jsonb unknown", Some("jsonb text"));
    check("jsonb_delete", "jsonb bigint", Some("jsonb int"));
    check("to_char", "int unknown", Some("numeric text"));
    check("array_remove", "int[] numeric", Some("numeric[] numeric"));
    check("array_remove", "date[] unknown", Some("date[] date"));
    check("regexp_count", "text text", Some("text text int text"));
    check("array_remove", "int[] date", None);
    check("regexp_count", "text", None);
    check("div", "int int int", None);
}

#[test]
fn a_result_far_larger_than_its_arguments_is_refused() {
    let long = "a".repeat(100_000);
    let check = |name, arguments: &[&str], rows| {
        let function = resolve(name, &vec![Type::Unknown; arguments.len()]).expect(name);
        let arguments = Vec::from_iter(arguments.iter().copied().map(text));
        let result = function.evaluate(&arguments, rows, &function.result().data_type());
        assert!(matches!(result, Err(Error::TooLarge)), "{name}");
    };
    check("array_fill", &["a", "{2000000000}"], 1);
    check("regexp_replace", &[&long, "a", &long, "g"], 1);
    check("convert_to", &[&long, "utf8"], 8_192);
}

#[test]
fn no_part_of_an_argument_is_silently_ignored() {
    let call = |name, arguments: [&str; 2]| {
        let function = resolve(name, &[Type::Unknown, Type::Unknown]).expect(name);
        function.evaluate(&arguments.map(text), 1, &DataType::Utf8).ok()
    };
    assert_eq!(call("to_date", ["2024 1€ 03", "YYYY DDth MM"]), Some(text("2024-03-01")));
    assert_eq!(call("format", ["%1$-3s", "a"]), Some(text("a  ")));
    assert_eq!(call("format", ["%99999999999999999999999s", "a"]), None);
    assert_eq!(call("format", ["%99999999999999999999999$s", "a"]), None);
}

fn extremes(of: &Type) -> &'static str {
    match of {
        Type::Boolean => "true|false",
        Type::Integer | Type::Bigint => "0|1|-1|2147483647|-2147483648",
        Type::Numeric | Type::Double => "0|0.5|-1|1e308|1e-300|NaN|-inf",
        Type::Date | Type::Timestamp | Type::Timestamptz => "262142-12-31|262144-01-02 BC|epoch",
        Type::Time => "00:00:00|23:59:59.999999999",
        Type::Interval => "0|-2147483648 mons -2147483648 days|2147483647 mons 2562047 hours",
        Type::Json | Type::Jsonb => r#"null|[]|{"1": [1, "é"]}|"\ud800""#,
        Type::Array(_) => "{}|{NULL}|{1,1}|{-2147483648}",
        _ => {
            r"|é\|%1$é|-2147483648 2147483647|IYYY IW|Y,YYY J|US MS|week|millennium|FM.9EEEE|S9V9th|NZDT"
        }
    }
}

#[test]
fn extreme_arguments_give_a_value_of_the_declared_type_or_an_error() {
    let mut random = Prng::from_seed(1);
    for (declaration, _) in library::all() {
        let signature = Signature::parse(declaration).expect(declaration);
        let types = Vec::from_iter(signature.parameters.iter().map(|it| match &it.pattern {
            Pattern::Exact(exact) => exact.clone(),
            Pattern::Array | Pattern::AnyShape => Type::Array(Box::new(Type::Text)),
            _ => Type::Text,
        }));
        let function = resolve(signature.name, &types).expect(declaration);
        assert_eq!(function.overload.declaration, declaration, "another overload hides it");
        let to = function.data_type(&DataType::Utf8);
        for _ in 0..100 {
            let mut argument =
                |it| text(random.pick(&Vec::from_iter(extremes(it).split('|'))).expect("some"));
            if let Ok(result) =
                function.evaluate(&Vec::from_iter(types.iter().map(&mut argument)), 1, &to)
            {
                assert_eq!((result.data_type(), result.len()), (&to, 1), "{declaration}");
            }
        }
    }
}

/// Returns the text of a result, or the SQLSTATE of an error.
fn outcome(name: &str, arguments: &[&str]) -> String {
    let function = resolve(name, &vec![Type::Unknown; arguments.len()]).expect(name);
    let arguments = Vec::from_iter(arguments.iter().copied().map(text));
    match function.evaluate(&arguments, 1, &DataType::Utf8) {
        Ok(result) => result.as_string::<i32>().value(0).to_owned(),
        Err(Error::Argument { sqlstate, .. }) => sqlstate.to_owned(),
        Err(other) => other.to_string(),
    }
}

fn count(text: &str, pattern: &str) -> String {
    outcome("regexp_count", &[text, &format!("{POSTGRESQL_SYNTAX}{pattern}")])
}

#[test]
fn a_plain_pattern_is_translated_to_itself() {
    assert_eq!(linear_pattern(r"^a\.b$").as_deref(), Some(r"^a\.b$"));
    assert_eq!(linear_pattern(r"\y{a}\<").as_deref(), Some(r"\b\{a\}<"));
    assert_eq!([linear_pattern("a(?=b)"), linear_pattern(r"(a)\1")], [None, None]);
}

#[test]
fn a_pattern_that_only_rust_accepts_keeps_its_meaning() {
    assert_eq!(count("é1a", r"\p{L}"), "2");
    assert_eq!(count("a\nb", r"(?P<all>a.b)"), "1");
    assert_eq!(count("a", "(a"), "2201B");
}

#[test]
fn a_long_repetition_of_a_class_is_matched() {
    let pattern = "^[[:alnum:]]{1,255}$";
    assert_eq!(linear_pattern(pattern), None);
    assert_eq!([255, 256].map(|it| count(&"é".repeat(it), pattern)), ["1", "0"]);
}

#[test]
fn look_around_and_lazy_quantifiers_take_linear_time() {
    let long = "<a>".repeat(20_000);
    assert_eq!(count(&long, "<.*?>"), "20000");
    assert_eq!(count(&long, "a(?=.*>)(?<!b.*)"), "20000");
    assert_eq!(count(&long, "(?=(.*)*b)"), "0");
}

#[test]
fn the_work_of_a_back_reference_is_bounded() {
    assert_eq!(count(&"a".repeat(3_000), r"^(a*)(a*)(a*)\1\2\3$"), "54000");
}

#[test]
fn the_work_and_the_depth_of_a_path_are_bounded() {
    let exists = |document, path: String| outcome("jsonb_path_exists", &[document, &path]);
    assert_eq!(exists("1", format!("${}.a", "[0,0,0,0]".repeat(40))), "54000");
    assert_eq!(exists("1", format!("{}${}", "(".repeat(256), ")".repeat(256))), "true");
    assert_eq!(exists("1", format!("${}", "[0]".repeat(256))), "true");
    assert_eq!(exists("1", format!("${}{}", "?(exists(@".repeat(85), "))".repeat(85))), "true");
    assert_eq!(exists("1", "(".repeat(100_000)), "54001");
}

#[test]
fn a_part_of_a_path_that_is_not_implemented_is_refused() {
    assert_eq!(outcome("jsonpathin", &["$.datetime()"]), "0A000");
    assert_eq!(outcome("jsonb_path_query_first", &[r#"[{"a": 1}]"#, "$.keyvalue()"]), "0A000");
}

#[test]
fn a_cancelled_call_stops_between_rows() {
    let function = resolve("hashtext", &[Type::Text]).expect("it is declared");
    let result = function.evaluate_until(&[text("a")], 100, &DataType::Int32, &|| true);
    assert!(matches!(result, Err(Error::Cancelled)));
}
