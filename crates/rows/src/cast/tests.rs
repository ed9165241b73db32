//! Casts against the values that PostgreSQL gives.

use std::sync::Arc;

use arrow::datatypes::DataType::{Date32, Decimal128, Float32, Float64, Int32, Timestamp, Utf8};
use arrow::datatypes::TimeUnit::{Microsecond, Millisecond, Nanosecond, Second};

use super::*;

/// Casts text through each type in turn, and back to text.
fn through(text: &str, types: &[DataType]) -> Option<String> {
    let mut values: ArrayRef = Arc::new(StringArray::from(vec![Some(text), None]));
    for to in types.iter().chain([&Utf8]) {
        values = cast(&values, to).ok()?;
    }
    assert!(values.is_null(1));
    Some(values.as_string::<i32>().value(0).to_owned())
}

#[test]
fn an_interval_becomes_a_duration_only_exactly() {
    let seconds = |text| through(text, &[DataType::Duration(Second), DataType::Int64]);
    assert_eq!(seconds("2 days -1 hour").as_deref(), Some("169200"));
    assert_eq!([seconds("1 month"), seconds("0.5 seconds")], [None, None]);
}

#[test]
fn a_narrower_type_gets_the_value_that_postgres_gives() {
    let (nanos, money) = (Timestamp(Nanosecond, None), Decimal128(10, 2));
    for (text, types, expected) in [
        ("2.5", vec![Float64, Int32], "2"),
        ("3.5", vec![Float32, Int32], "4"),
        ("-2.5", vec![Decimal128(2, 1), Int32], "-3"),
        ("9.99", vec![Decimal128(3, 2), Int32], "10"),
        ("1.005", vec![Float64, money.clone()], "1.01"),
        ("1234.567", vec![Float64, Decimal128(38, 18)], "1234.567000000000000000"),
        ("1e-300", vec![Float64, money.clone()], "0.00"),
        (" -1.2345e2 ", vec![money], "-123.45"),
        ("245.62850984430662", vec![Decimal128(17, 14), Float64], "245.62850984430662"),
        ("2024-01-02T23:30:00-05:00", vec![Date32], "2024-01-02"),
        ("2024-01-02T23:30:00-05:00", vec![nanos.clone()], "2024-01-02T23:30:00"),
        ("2024-01-02 00:00:00.5", vec![Timestamp(Second, None)], "2024-01-02T00:00:01"),
        (
            "1969-12-31 23:59:59.9994",
            vec![nanos, Timestamp(Millisecond, None)],
            "1969-12-31T23:59:59.999",
        ),
        ("9999-12-31", vec![Date32, Timestamp(Microsecond, None)], "9999-12-31T00:00:00"),
    ] {
        assert_eq!(through(text, &types).as_deref(), Some(expected), "{text} as {types:?}");
    }
}

#[test]
fn a_value_that_does_not_fit_is_refused() {
    for (text, types) in [
        ("-", vec![Decimal128(10, 2)]),
        (".", vec![Decimal128(10, 2)]),
        ("1e999999999", vec![Decimal128(10, 2)]),
        ("99.995", vec![Decimal128(4, 2)]),
        ("NaN", vec![Float64, Decimal128(10, 2)]),
        ("NaN", vec![Float64, Int32]),
        ("1e400", vec![Float64]),
        ("1e-400", vec![Float64]),
        ("1e39", vec![Float64, Float32]),
        ("1e-50", vec![Float32]),
        ("9999-12-31", vec![Date32, Timestamp(Nanosecond, None)]),
        ("2024-01-02 10:00:00 nowhere", vec![Timestamp(Second, None)]),
    ] {
        assert_eq!(through(text, &types), None, "{text} as {types:?}");
    }
}

#[test]
fn an_exponent_moves_the_point() {
    for (text, expected) in
        [("1.50e1", "15.0"), ("1e3", "1000"), ("-12e-3", "-0.012"), ("+.5", "0.5"), ("007.", "7")]
    {
        assert_eq!(plain_decimal(text).as_deref(), Some(expected));
    }
}
