//! JSON from SQL values. The spaces in a `json` result are those that PostgreSQL writes.

use alluvium_rows::formatted::json_string;

use super::jsonb;
use crate::call::{Call, Group};
use crate::error::{Error, Result, invalid_text, with_state};
use crate::function::Aggregate;
use crate::library::Scalars;
use crate::value::Value;

pub(in crate::library) const FUNCTIONS: Scalars = &[
    ("to_json(any) json", |call| Ok(encoded(&call[0]).into())),
    ("to_jsonb(any) jsonb", |call| jsonb(&encoded(&call[0]))),
    ("array_to_json(any, boolean = false) json", |call| match &call[0] {
        Value::Array(all) => Ok(array(all, if call[1].is_true() { ",\n " } else { "," }).into()),
        _ => Err(invalid_text("array_to_json takes an array")),
    }),
    ("json_build_array(any?...) json", |call| Ok(array(arguments(call)?, ", ").into())),
    ("jsonb_build_array(any?...) jsonb", |call| jsonb(&array(arguments(call)?, ","))),
    ("json_build_object(any?...) json", |call| Ok(object(arguments(call)?)?.into())),
    ("jsonb_build_object(any?...) jsonb", |call| jsonb(&object(arguments(call)?)?)),
    // The standard's constructors with `ABSENT ON NULL`.
    ("json_build_array_without_nulls(any?...) json", |call| {
        let present = arguments(call)?.iter().filter(|it| !it.is_null());
        Ok(array(&Vec::from_iter(present.cloned()), ", ").into())
    }),
    ("json_build_object_without_nulls(any?...) json", |call| {
        let is_kept = |pair: &&[Value<'_>]| !matches!(pair, [key, Value::Null] if !key.is_null());
        let present = arguments(call)?.chunks(2).filter(is_kept).flatten();
        Ok(object(&Vec::from_iter(present.cloned()))?.into())
    }),
    // A row, as the name and the value of each field.
    ("json_of_row(any?...) json", |call| {
        let fields = arguments(call)?.as_chunks::<2>().0.iter();
        let fields =
            fields.map(|it| format!("{}:{}", json_string(&it[0].to_string()), encoded(&it[1])));
        Ok(format!("{{{}}}", Vec::from_iter(fields).join(",")).into())
    }),
    ("json_object(text[]) json", |call| Ok(object(call[0].elements())?.into())),
    ("jsonb_object(text[]) jsonb", |call| jsonb(&object(call[0].elements())?)),
    ("json_object(text[], text[]) json", |call| Ok(zipped(call)?.into())),
    ("jsonb_object(text[], text[]) jsonb", |call| jsonb(&zipped(call)?)),
];

pub(in crate::library) const AGGREGATES: [(&str, Aggregate); 4] = [
    ("json_agg(any?) json", |group| Ok(format!("[{}]", joined(group)?).into())),
    ("jsonb_agg(any?) jsonb", |group| jsonb(&format!("[{}]", joined(group)?))),
    ("json_object_agg(any?, any?) json", |group| Ok(format!("{{ {} }}", joined(group)?).into())),
    ("jsonb_object_agg(any?, any?) jsonb", |group| jsonb(&format!("{{{}}}", joined(group)?))),
];

/// A call can repeat one long argument many times.
fn arguments<'c, 'a>(call: &'c Call<'a>) -> Result<&'c [Value<'a>]> {
    call.reserve(call.iter().map(Value::len_bytes).sum())?;
    Ok(call)
}

pub(crate) fn encoded(value: &Value<'_>) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Boolean(value) => value.to_string(),
        Value::Integer(_) | Value::Numeric(_) | Value::Json(_) => value.to_string(),
        Value::Real(_) | Value::Double(_) if value.double().is_finite() => value.to_string(),
        Value::Array(elements) => array(elements, ","),
        _ => json_string(&format!("{value:#}")),
    }
}

fn array(elements: &[Value<'_>], separator: &str) -> String {
    format!("[{}]", Vec::from_iter(elements.iter().map(encoded)).join(separator))
}

fn member(pair: &[Value<'_>]) -> Result<String> {
    let [key, value] = pair else {
        return Err(invalid_text("a JSON object takes a value after each key"));
    };
    let key = key.non_null().ok_or_else(|| invalid_text("the key of a JSON object cannot be NULL"));
    let key = encoded(key?);
    Ok(format!(
        "{} : {}",
        if key.starts_with('"') { key } else { json_string(&key) },
        encoded(value)
    ))
}

/// Keys and values alternate.
fn object(items: &[Value<'_>]) -> Result<String> {
    Ok(format!("{{{}}}", items.chunks(2).map(member).collect::<Result<Vec<_>>>()?.join(", ")))
}

fn zipped(call: &Call<'_>) -> Result<String> {
    let (keys, values) = (call[0].elements(), call[1].elements());
    if keys.len() != values.len() {
        return Err(with_state("2202E", "the arrays of keys and values differ in length"));
    }
    object(&Vec::from_iter(keys.iter().zip(values).flat_map(<[_; 2]>::from).cloned()))
}

/// Returns the elements of an aggregate with one argument, or the members of one with two.
fn joined(group: &Group<'_>) -> Result<String> {
    let mut out = String::new();
    for nth in 0..group.rows.len() {
        let first = group.value(0, nth)?;
        out.push_str(match first {
            _ if nth == 0 => "",
            Value::Array(_) => ", \n ",
            _ => ", ",
        });
        out.push_str(&match group.columns.len() {
            1 => encoded(&first),
            _ => member(&[first, group.value(1, nth)?])?,
        });
        if group.bytes_max < out.len() {
            return Err(Error::TooLarge);
        }
    }
    Ok(out)
}
