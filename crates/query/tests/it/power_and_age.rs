//! The operator `^` and the function `age`.

use chrono::{DateTime, Utc};

use alluvium_query::internals::{age, power};

#[test]
fn an_age_is_counted_as_a_calendar_has_it() {
    let micros = |text: &str| {
        let at = format!("{text}Z").parse::<DateTime<Utc>>().expect(text);
        at.timestamp_micros()
    };
    // What Postgres 16 says.
    for (to, since, expect) in [
        ("2001-04-10T00:00:00", "1957-06-13T00:00:00", (43 * 12 + 9, 27, 0)),
        ("2020-03-01T00:00:00", "2020-01-31T00:00:00", (1, 1, 0)),
        ("2021-03-01T00:00:00", "2021-02-28T00:00:00", (0, 1, 0)),
        ("2020-01-31T00:00:00", "2020-03-01T00:00:00", (-1, -1, 0)),
        ("2020-03-31T10:00:00", "2020-02-29T12:00:00", (1, 1, 22 * 3_600)),
        ("1969-12-31T23:00:00", "1970-01-01T01:00:00", (0, 0, -2 * 3_600)),
        ("2020-01-01T00:00:00", "2020-01-01T00:00:00", (0, 0, 0)),
    ] {
        let age = age(micros(to), micros(since)).expect(to);
        let found = (age.months, age.days, age.nanoseconds / 1_000_000_000);
        assert_eq!(found, expect, "{to} since {since}");
    }
    assert!(age(i64::MAX, 0).is_err(), "no calendar has it");
}

#[test]
fn a_power_is_a_number_or_an_error() {
    for (base, exponent, expect) in
        [(2.0, 10.0, 1_024.0), (-2.0, 3.0, -8.0), (4.0, -0.5, 0.5), (0.0, 0.0, 1.0)]
    {
        assert_eq!(power(base, exponent).expect("a number").to_bits(), f64::to_bits(expect));
    }
    assert!(power(f64::INFINITY, 2.0).expect("as it says").is_infinite());
    for (base, exponent) in [(0.0, -1.0), (-8.0, 0.5), (10.0, 400.0), (0.1, 400.0)] {
        assert!(power(base, exponent).is_err(), "{base} ^ {exponent}");
    }
}
