//! Tests of resolution, limits and extreme arguments. PostgreSQL checks the values.

use std::sync::Arc;

use alluvium_stdx::Prng;
use arrow::array::{ArrayRef, StringArray};
use arrow::datatypes::DataType;

use crate::signature::{Pattern, Signature};
use crate::{Error, Type, library, resolve};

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
