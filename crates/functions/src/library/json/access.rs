//! Reading the parts of a JSON document, and tests of its contents.

use alluvium_rows::formatted::Json;
use serde_json::value::RawValue;

use super::{index, jsonb, level};
use crate::call::Call;
use crate::error::{Result, invalid_text};
use crate::library::Scalars;
use crate::value::Value;

pub(in crate::library) const FUNCTIONS: Scalars = &[
    // `->` and `->>`.
    ("json_member(json, anytext) json", |call| Ok(member(call)?.into())),
    ("json_member(json, bigint) json", |call| Ok(member(call)?.into())),
    ("json_member(jsonb, anytext) jsonb", |call| Ok(member(call)?.into())),
    ("json_member(jsonb, bigint) jsonb", |call| Ok(element(call)?.into())),
    ("json_member_text(json, anytext) text", |call| as_text(member(call)?)),
    ("json_member_text(json, bigint) text", |call| as_text(member(call)?)),
    ("json_member_text(jsonb, anytext) text", |call| as_text(member(call)?)),
    ("json_member_text(jsonb, bigint) text", |call| as_text(element(call)?)),
    // `#>` and `#>>`.
    ("json_at_path(json, text[]) json", at_path),
    ("json_at_path(json, bigint[]) json", at_path),
    ("json_at_path(jsonb, text[]) jsonb", at_path),
    ("json_at_path(jsonb, bigint[]) jsonb", at_path),
    ("json_at_path_text(json, text[]) text", text_at_path),
    ("json_at_path_text(json, bigint[]) text", text_at_path),
    ("json_extract_path(json, anytext...) json", at_path),
    ("jsonb_extract_path(json, anytext...) jsonb", |call| {
        follow(call)?.map_or(Ok(Value::Null), jsonb)
    }),
    ("json_extract_path_text(json, anytext...) text", text_at_path),
    ("jsonb_extract_path_text(json, anytext...) text", |call| {
        as_text(follow(call)?.map(jsonb).transpose()?.as_ref().map(Value::text))
    }),
    ("json_typeof(json) text", type_of),
    ("jsonb_typeof(json) text", type_of),
    ("json_array_length(json) int", array_length),
    ("jsonb_array_length(json) int", array_length),
    // `?`, `?|`, `?&` and `@>`.
    ("json_has_key(json, anytext) boolean", exists),
    ("jsonb_exists(jsonb, text) boolean", exists),
    ("jsonb_exists_any(jsonb, text[]) boolean", |call| Ok(found_keys(call)?.any(|it| it).into())),
    ("jsonb_exists_all(jsonb, text[]) boolean", |call| Ok(found_keys(call)?.all(|it| it).into())),
    ("json_contains(jsonb, jsonb) boolean", contains),
];

fn type_of<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let name = match level(call[0].text())? {
        Json::Object(_) => "object",
        Json::Array(_) => "array",
        Json::Text(_) => "string",
        Json::Scalar("null") => "null",
        Json::Scalar("true" | "false") => "boolean",
        Json::Scalar(_) => "number",
    };
    Ok(name.into())
}

fn array_length<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    match level(call[0].text())? {
        Json::Array(items) => Ok(items.len().into()),
        _ => Err(invalid_text("cannot get the array length of a value that is not an array")),
    }
}

fn child<'t>(text: &'t str, key: Option<&str>, position: Option<i64>) -> Result<Option<&'t str>> {
    Ok(match level(text)? {
        Json::Object(members) => key.and_then(|key| Some(members.get(key)?.get())),
        Json::Array(items) => position.and_then(|it| Some(items[index(it, items.len())?].get())),
        Json::Text(_) | Json::Scalar(_) => None,
    })
}

fn member<'c>(call: &'c Call<'_>) -> Result<Option<&'c str>> {
    match &call[1] {
        Value::Text(key) => child(call[0].text(), Some(key), None),
        position => child(call[0].text(), None, position.to_string().parse().ok()),
    }
}

/// A scalar `jsonb` is also its own only element.
fn element<'c>(call: &'c Call<'_>) -> Result<Option<&'c str>> {
    match call[1] {
        Value::Integer(-1 | 0) if !call[0].text().starts_with(['[', '{']) => {
            Ok(Some(call[0].text()))
        }
        _ => member(call),
    }
}

pub(super) fn as_text(value: Option<&str>) -> Result<Value<'static>> {
    Ok(match value {
        Some("null") => Value::Null,
        Some(text) if text.starts_with('"') => serde_json::from_str::<String>(text)
            .map_err(|why| invalid_text(why.to_string()))?
            .into(),
        other => other.into(),
    })
}

/// The path is an array, or the arguments after the first.
fn follow<'c>(call: &'c Call<'_>) -> Result<Option<&'c str>> {
    let path = if let [_, Value::Array(steps)] = &call[..] { steps } else { &call[1..] };
    let mut value = Some(call[0].text().trim_ascii());
    for step in path {
        let Some(text) = value.filter(|_| !step.is_null()) else { return Ok(None) };
        let step = step.to_string();
        value = child(text, Some(&step), step.parse().ok())?;
    }
    Ok(value)
}

fn at_path<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    Ok(follow(call)?.into())
}

fn text_at_path<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    as_text(follow(call)?)
}

fn has_key(document: &Json<'_>, key: &str) -> bool {
    let is_key = |item: &&RawValue| matches!(Json::of(item), Ok(Json::Text(text)) if text == key);
    match document {
        Json::Object(members) => members.contains_key(key),
        Json::Array(items) => items.iter().any(is_key),
        Json::Text(text) => text == key,
        Json::Scalar(_) => false,
    }
}

fn exists<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    Ok(has_key(&level(call[0].text())?, call[1].text()).into())
}

fn found_keys(call: &Call<'_>) -> Result<impl Iterator<Item = bool>> {
    let document = level(call[0].text())?;
    let keys = call[1].elements().iter().filter_map(Value::optional_text);
    Ok(keys.map(move |key| has_key(&document, key)))
}

fn contains<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (whole, part) = (call[0].text(), call[1].text());
    // At the top, an array also contains each of its scalars.
    Ok(Value::Boolean(match whole.starts_with('[') && !part.starts_with(['[', '{']) {
        true => includes(whole, &format!("[{part}]")),
        false => includes(whole, part),
    }))
}

fn includes(whole: &str, part: &str) -> bool {
    fn trimmed(number: &str) -> &str {
        if number.contains('.') {
            number.trim_end_matches('0').trim_end_matches('.')
        } else {
            number
        }
    }
    match (level(whole), level(part)) {
        (Ok(Json::Object(whole)), Ok(Json::Object(part))) => part
            .iter()
            .all(|(key, part)| whole.get(key).is_some_and(|it| includes(it.get(), part.get()))),
        (Ok(Json::Array(whole)), Ok(Json::Array(part))) => {
            part.iter().all(|part| whole.iter().any(|it| includes(it.get(), part.get())))
        }
        (Ok(Json::Text(whole)), Ok(Json::Text(part))) => whole == part,
        (Ok(Json::Scalar(whole)), Ok(Json::Scalar(part))) => trimmed(whole) == trimmed(part),
        _ => false,
    }
}
