//! The columns of `json_each`, `json_array_elements` and the like, each as an array.

use serde_json::value::RawValue;

use super::access::as_text;
use crate::call::Call;
use crate::error::{Result, invalid_parameter, invalid_text};
use crate::library::Scalars;
use crate::value::Value;

pub(in crate::library) const FUNCTIONS: Scalars = &[
    ("json_elements(json) json[]", |call| column(call, Part::Element, false)),
    ("jsonb_elements(jsonb) jsonb[]", |call| column(call, Part::Element, false)),
    ("json_element_texts(json) text[]", |call| column(call, Part::Element, true)),
    ("jsonb_element_texts(jsonb) text[]", |call| column(call, Part::Element, true)),
    ("json_keys(json) text[]", |call| column(call, Part::Key, true)),
    ("jsonb_keys(jsonb) text[]", |call| column(call, Part::Key, true)),
    ("json_values(json) json[]", |call| column(call, Part::Member, false)),
    ("jsonb_values(jsonb) jsonb[]", |call| column(call, Part::Member, false)),
    ("json_value_texts(json) text[]", |call| column(call, Part::Member, true)),
    ("jsonb_value_texts(jsonb) text[]", |call| column(call, Part::Member, true)),
    // A row of `json_to_record`.
    ("json_record(json) json", record),
    ("jsonb_record(jsonb) jsonb", record),
    // A member of such a row for an array, as the text of that. Its elements may stay JSON.
    ("json_array_literal(jsonb, boolean) text", |call| match call[0].text() {
        text if text.starts_with('[') => Ok(nested(text, call[1].is_true())?.to_string().into()),
        text if text.starts_with('"') || text == "null" => as_text(Some(text)),
        _ => Err(invalid_text("expected a JSON array")),
    }),
];

fn nested(text: &str, keeps_json: bool) -> Result<Value<'static>> {
    let Some(inside) = text.strip_prefix('[') else { return as_text(Some(text)) };
    let each = items(inside).map(|item| match keeps_json && item != "null" {
        true => Ok(item.into()),
        false => nested(item, false),
    });
    each.collect::<Result<_>>().map(Value::Array)
}

fn record<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    match call[0].text().trim_ascii_start().starts_with('{') {
        true => Ok(call[0].clone()),
        false => Err(invalid_parameter("a record must be a JSON object")),
    }
}

#[derive(Clone, Copy)]
enum Part {
    Element,
    Key,
    Member,
}

fn column<'a>(call: &Call<'a>, part: Part, is_text: bool) -> Result<Value<'a>> {
    let (opening, kind, first, step) = match part {
        Part::Element => ('[', "an array", 0, 1),
        Part::Key => ('{', "an object", 0, 2),
        Part::Member => ('{', "an object", 1, 2),
    };
    super::level(call[0].text())?;
    let Some(inside) = call[0].text().trim_ascii_start().strip_prefix(opening) else {
        return Err(invalid_parameter(format!("cannot expand a JSON value that is not {kind}")));
    };
    let mut values = Vec::new();
    for item in items(inside).skip(first).step_by(step) {
        call.reserve(size_of_val(values.as_slice()))?;
        values.push(if is_text { as_text(Some(item))? } else { item.into() });
    }
    Ok(Value::Array(values))
}

/// Returns the keys and values after an opening bracket, in their order and with duplicates.
fn items(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
        let item = values.next()?.ok()?.get();
        text = text.get(values.byte_offset()..)?.trim_ascii_start().get(1..)?;
        Some(item)
    })
}
