//! Finds the columns that look like personal data, by their names and their first values.
//!
//! It is a hint for the owner of a table, and restricts nothing.

use alluvium_types::{DataType, Field, FieldId, PersonalKind, Schema};
use arrow::array::{AsArray as _, RecordBatch};

/// The values of a column that are examined.
const SAMPLE_VALUES: usize = 200;
/// What stands before `name` in the column of a person's name.
const PERSONS: [&str; 18] = [
    "first",
    "last",
    "middle",
    "given",
    "family",
    "full",
    "sur",
    "fore",
    "maiden",
    "customer",
    "contact",
    "employee",
    "person",
    "patient",
    "student",
    "passenger",
    "cardholder",
    "recipient",
];

/// Returns the columns that look like personal data, each with its kind.
pub fn detect(schema: &Schema, rows: &RecordBatch) -> Vec<(FieldId, PersonalKind)> {
    let kind = |field: &Field| by_values(field, rows).or_else(|| by_name(field));
    let mut found: Vec<_> =
        schema.fields.iter().filter_map(|it| Some((it.id, kind(it)?))).collect();
    // A plain `name` is as often that of a product or a city.
    let is_name =
        |it: &&Field| it.name.eq_ignore_ascii_case("name") && it.data_type == DataType::Utf8;
    if let Some(name) = schema.fields.iter().find(is_name)
        && !found.is_empty()
        && found.iter().all(|(id, _)| *id != name.id)
    {
        found.push((name.id, PersonalKind::Name));
    }
    found
}

fn by_name(field: &Field) -> Option<PersonalKind> {
    let name = field.name.to_lowercase().replace(|it: char| !it.is_alphabetic(), "");
    let ends = |ends: &[&str]| ends.iter().any(|end| name.ends_with(end));
    let is_text = field.data_type == DataType::Utf8;
    let is_person = |stem: &str| PERSONS.iter().any(|person| stem.ends_with(person));
    if !is_text && field.data_type != DataType::Int64 {
        return None;
    }
    if ends(&["cardnumber", "cardno", "creditcard", "ccnumber"]) {
        return Some(PersonalKind::CardNumber);
    }
    if ends(&["phone", "phonenumber", "phoneno", "mobilenumber"]) || matches!(&*name, "tel" | "fax")
    {
        return Some(PersonalKind::Phone);
    }
    if is_text && ends(&["email", "emailaddress"]) {
        return Some(PersonalKind::Email);
    }
    name.strip_suffix("name").filter(|stem| is_text && is_person(stem)).map(|_| PersonalKind::Name)
}

fn by_values(field: &Field, rows: &RecordBatch) -> Option<PersonalKind> {
    let texts = rows.column_by_name(&field.name)?.as_string_opt::<i32>()?;
    let sample: Vec<&str> =
        texts.iter().flatten().filter(|it| !it.is_empty()).take(SAMPLE_VALUES).collect();
    let tests = [
        (is_email as fn(&str) -> bool, PersonalKind::Email),
        (is_phone, PersonalKind::Phone),
        (is_card_number, PersonalKind::CardNumber),
    ];
    let is_most =
        |test: fn(&str) -> bool| 4 * sample.len() < 5 * sample.iter().filter(|it| test(it)).count();
    tests.into_iter().find(|(test, _)| is_most(*test)).map(|(_, kind)| kind)
}

fn is_email(text: &str) -> bool {
    let Some((user, domain)) = text.split_once('@') else { return false };
    !user.is_empty() && domain.trim_matches('.').contains('.') && !text.contains([' ', '/', ':'])
}

/// Returns the digits of a text that has nothing but them and these separators.
fn digits(text: &str, separators: &str) -> Vec<u32> {
    let digits = text.chars().filter(|it| !separators.contains(*it)).map(|it| it.to_digit(10));
    digits.take(20).collect::<Option<_>>().unwrap_or_default()
}

fn is_phone(text: &str) -> bool {
    text.starts_with(['+', '(']) && (9..=15).contains(&digits(text, "+() -/").len())
}

fn is_card_number(text: &str) -> bool {
    let digits = digits(text, " -");
    let weighted =
        |(at, digit): (usize, &u32)| if at % 2 == 1 { digit * 2 % 10 + digit / 5 } else { *digit };
    let luhn: u32 = digits.iter().rev().enumerate().map(weighted).sum();
    (13..=19).contains(&digits.len()) && (2..=6).contains(&digits[0]) && luhn.is_multiple_of(10)
}
