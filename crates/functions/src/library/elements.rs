//! Assignment to an element of an array or to a member of a document, and `IS JSON`.

use alluvium_rows::formatted::{Json, canonical_text, json_string, parsed};
use alluvium_types::TextFormat;

use super::Scalars;
use crate::call::Call;
use crate::error::{Error, Result, invalid_parameter, invalid_text, with_state};
use crate::value::Value;

pub(super) const FUNCTIONS: Scalars = &[
    ("array_assign(T[]?, int?, T?) T[]", assign_element),
    ("jsonb_assign(jsonb?, text?, jsonb?) jsonb", assign_member),
    ("jsonb_assign(jsonb?, int?, jsonb?) jsonb", assign_member),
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

/// NULL becomes an object, or an array if the subscript is a number. An array grows with nulls.
fn assign_member<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let key = call[1].non_null().ok_or_else(null_subscript)?.to_string();
    let value = call[2].optional_text().unwrap_or("null");
    let empty = if matches!(call[1], Value::Integer(_)) { "[]" } else { "{}" };
    let document = parsed(call[0].optional_text().unwrap_or(empty)).and_then(Json::of);
    let text = match document.map_err(invalid_text)? {
        Json::Object(members) => {
            let others = members.iter().map(|(key, it)| (key.as_str(), it.get()));
            let all = others.chain([(key.as_str(), value)]);
            let all = Vec::from_iter(all.map(|(key, it)| format!("{}:{it}", json_string(key))));
            format!("{{{}}}", all.join(","))
        }
        Json::Array(elements) => {
            let mut elements = Vec::from_iter(elements.iter().map(|it| it.get()));
            let not_integer =
                |_| invalid_text(format!("subscript {key:?} of an array is no integer"));
            let position: isize = key.parse().map_err(not_integer)?;
            let index =
                usize::try_from(position).ok().or(elements.len().checked_add_signed(position));
            let index = index
                .ok_or_else(|| invalid_parameter(format!("subscript {key} is out of range")))?;
            call.reserve(index.saturating_mul(size_of::<&str>()))?;
            elements.resize(elements.len().max(index + 1), "null");
            elements[index] = value;
            format!("[{}]", elements.join(","))
        }
        Json::Text(_) | Json::Scalar(_) => {
            return Err(invalid_parameter("cannot assign to a member of a JSON scalar"));
        }
    };
    Ok(canonical_text(&text, TextFormat::Jsonb).map_err(invalid_text)?.into())
}
