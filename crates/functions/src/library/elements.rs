//! Assignment to an element of an array or to a member of a document, and `IS JSON`.

use alluvium_rows::formatted::{Json, canonical_text, json_string, parsed};
use alluvium_types::TextFormat;

use super::Scalars;
use crate::call::Call;
use crate::error::{Error, Result, invalid_parameter, invalid_text, with_state};
use crate::value::Value;

pub(super) const FUNCTIONS: Scalars = &[
    ("array_assign(T[]?, int?, T?) T[]", assign_element),
    // The document, the new value and the subscripts.
    ("jsonb_assign(jsonb?, jsonb?, any?...) jsonb", assign_member),
    ("is_json(text, text) boolean", |call| {
        let value = parsed(call[0].text()).and_then(Json::of);
        Ok(Value::Boolean(value.is_ok_and(|it| match (call[1].text(), it) {
            ("object", it) => matches!(it, Json::Object(_)),
            ("array", it) => matches!(it, Json::Array(_)),
            ("scalar", it) => matches!(it, Json::Text(_) | Json::Scalar(_)),
            _ => true,
        })))
    }),
];

fn null_subscript() -> Error {
    with_state("22004", "a subscript in an assignment must not be null")
}

/// An array grows with NULLs, and always begins at one.
fn assign_element<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let position = call[1].non_null().ok_or_else(null_subscript)?.integer();
    let mut elements = call[0].non_null().map_or(&[][..], Value::elements).to_vec();
    let index = usize::try_from(position - 1).ok().filter(|it| *it == 0 || !elements.is_empty());
    let Some(index) = index else {
        return Err(with_state("0A000", format!("an array cannot begin at subscript {position}")));
    };
    call.reserve(index.saturating_mul(size_of::<Value<'_>>()))?;
    elements.resize(elements.len().max(index + 1), Value::Null);
    elements[index] = call[2].clone();
    Ok(Value::Array(elements))
}

/// What is missing on the path becomes an object, or an array if its subscript is a number.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are no subscripts")]
fn assign_member<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (mut levels, mut document) = (Vec::new(), call[0].optional_text());
    for subscript in &call[2..] {
        let (key, is_number) = match subscript {
            Value::Null => return Err(null_subscript()),
            Value::Integer(position) => (position.to_string(), true),
            Value::Text(key) => (key.to_string(), !levels.is_empty() && key.parse::<i32>().is_ok()),
            _ => {
                return Err(with_state("42804", "a subscript of jsonb must be an integer or text"));
            }
        };
        // A new array takes any negative subscript for its first element.
        let is_first =
            document.is_none() && !levels.is_empty() && is_number && key.starts_with('-');
        let key = if is_first { "0".to_owned() } else { key };
        let level = parsed(document.unwrap_or(if is_number { "[]" } else { "{}" }));
        let level = level.and_then(Json::of).map_err(invalid_text)?;
        document = match &level {
            Json::Object(members) => members.get(&key),
            Json::Array(elements) => elements.get(element_index(&key, elements.len())?),
            Json::Text(_) | Json::Scalar(_) => None,
        }
        .map(|it| it.get());
        levels.push((level, key));
    }
    let mut text = call[1].optional_text().unwrap_or("null").to_owned();
    for (level, key) in levels.iter().rev() {
        text = with_member(call, level, key, &text)?;
    }
    Ok(canonical_text(&text, TextFormat::Jsonb).map_err(invalid_text)?.into())
}

fn element_index(key: &str, count: usize) -> Result<usize> {
    let not_integer = |_| invalid_text(format!("subscript {key:?} of an array is no integer"));
    let position: isize = key.parse().map_err(not_integer)?;
    let index = usize::try_from(position).ok().or(count.checked_add_signed(position));
    index.ok_or_else(|| invalid_parameter(format!("subscript {key} is out of range")))
}

/// An array grows with nulls.
fn with_member(call: &Call<'_>, document: &Json<'_>, key: &str, value: &str) -> Result<String> {
    match document {
        Json::Object(members) => {
            let others = members.iter().map(|(key, it)| (key.as_str(), it.get()));
            let all = others.filter(|it| it.0 != key).chain([(key, value)]);
            let all = Vec::from_iter(all.map(|(key, it)| format!("{}:{it}", json_string(key))));
            Ok(format!("{{{}}}", all.join(",")))
        }
        Json::Array(elements) => {
            let mut elements = Vec::from_iter(elements.iter().map(|it| it.get()));
            let index = element_index(key, elements.len())?;
            call.reserve(index.saturating_mul(size_of::<&str>()).saturating_add(value.len()))?;
            elements.resize(elements.len().max(index + 1), "null");
            elements[index] = value;
            Ok(format!("[{}]", elements.join(",")))
        }
        Json::Text(_) | Json::Scalar(_) => {
            Err(invalid_parameter("cannot assign to a member of a JSON scalar"))
        }
    }
}
