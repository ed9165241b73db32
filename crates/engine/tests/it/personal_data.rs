//! Detection of columns that look like personal data.

use std::sync::Arc;

use alluvium_engine::internals::detect;
use alluvium_types::FieldId;
use arrow::array::{ArrayRef, RecordBatch, StringArray};

fn kinds(columns: &[(&str, &str)]) -> Vec<&'static str> {
    let array = |value: &str| Arc::new(StringArray::from(vec![value])) as ArrayRef;
    let rows = RecordBatch::try_from_iter(columns.iter().map(|(name, value)| (name, array(value))));
    let rows = rows.expect("one row");
    let mut schema = alluvium_rows::from_arrow(&rows.schema(), &[]).expect("texts");
    schema.fields.iter_mut().zip(1..).for_each(|(field, id)| field.id = FieldId(id));
    detect(&schema, &rows).into_iter().map(|(_, kind)| kind.name()).collect()
}

#[test]
fn names_and_values_both_flag_a_column() {
    let people = [
        ("LastName", "Okafor"),
        ("contact", "ada@example.org"),
        ("a", "+49 228 1234567"),
        ("b", "4111 1111 1111 1111"),
        ("Phone 1", "555-0100"),
        ("name", "Ada"),
    ];
    assert_eq!(kinds(&people), ["name", "email", "phone", "card_number", "phone", "name"]);
    let things = [
        ("name", "Bonn"),
        ("file_name", "a@2x"),
        ("serial", "4111111111111112"),
        ("day", "2024-05-01"),
        ("change", "+1.5"),
    ];
    assert_eq!(kinds(&things), [""; 0]);
}
