//! Functions that return a changed or reformatted JSON document.

use alluvium_rows::formatted::{Json, json_string, parsed};
use serde_json::value::RawValue;

use super::{index, jsonb, level, tokens};
use crate::call::Call;
use crate::error::{Error, Result, invalid_parameter, invalid_text, with_state};
use crate::library::Scalars;
use crate::value::Value;

pub(in crate::library) const FUNCTIONS: Scalars = &[
    ("jsonb_set(jsonb, text[], jsonb, create_if_missing boolean = true) jsonb", |call| {
        edit(call, Edit::Set { value: raw(call[2].text())?, creates: call[3].is_true() })
    }),
    (
        "jsonb_set_lax(jsonb, text[], jsonb?, create_if_missing boolean = true, \
         null_value_treatment text = use_json_null) jsonb",
        set_lax,
    ),
    ("jsonb_insert(jsonb, text[], jsonb, insert_after boolean = false) jsonb", |call| {
        edit(call, Edit::Insert { value: raw(call[2].text())?, is_after: call[3].is_true() })
    }),
    ("json_strip_nulls(json) json", |call| Ok(without_nulls(call[0].text()).into())),
    ("jsonb_strip_nulls(jsonb) jsonb", |call| jsonb(&without_nulls(call[0].text()))),
    ("jsonb_pretty(jsonb) text", pretty),
    // `||`, `-` and `#-`.
    ("jsonb_concat(jsonb, jsonb) jsonb", concat),
    ("jsonb_delete(jsonb, text) jsonb", |call| delete_keys(&call[0], &call[1..])),
    ("jsonb_delete(jsonb, text[]) jsonb", |call| delete_keys(&call[0], call[1].elements())),
    ("jsonb_delete(jsonb, int) jsonb", |call| match level(call[0].text())? {
        Json::Array(_) => jsonb(&edited(call[0].text(), &call[1..], Edit::Delete)?),
        _ => Err(invalid_parameter("only an element of a JSON array can be deleted by position")),
    }),
    ("jsonb_delete_path(jsonb, text[]) jsonb", |call| edit(call, Edit::Delete)),
];

/// What happens at the end of a path.
#[derive(Clone, Copy)]
enum Edit<'a> {
    Set { value: &'a RawValue, creates: bool },
    Insert { value: &'a RawValue, is_after: bool },
    Delete,
}

fn raw(text: &str) -> Result<&RawValue> {
    parsed(text).map_err(invalid_text)
}

fn printed(document: &Json<'_>) -> String {
    match document {
        Json::Object(members) => serde_json::to_string(members).expect("its keys are strings"),
        Json::Array(items) => serde_json::to_string(items).expect("its items are JSON"),
        Json::Text(text) => json_string(text),
        Json::Scalar(text) => (*text).to_owned(),
    }
}

fn not_a_container() -> Error {
    invalid_parameter("cannot change a part of a JSON scalar")
}

fn edit<'a>(call: &Call<'a>, edit: Edit<'_>) -> Result<Value<'a>> {
    let adds = matches!(edit, Edit::Insert { .. } | Edit::Set { creates: true, .. });
    match call[0].text() {
        "[]" | "{}" if !adds => Ok(call[0].clone()),
        text if text.starts_with(['[', '{']) => jsonb(&edited(text, call[1].elements(), edit)?),
        _ => Err(not_a_container()),
    }
}

/// A path that leads nowhere before its last step changes nothing.
fn edited(text: &str, path: &[Value<'_>], edit: Edit<'_>) -> Result<String> {
    let [step, rest @ ..] = path else { return Ok(text.to_owned()) };
    let step = step.non_null().ok_or_else(|| with_state("22004", "a JSON path contains NULL"))?;
    let step = step.to_string();
    let position = || {
        let invalid = |_why| invalid_text(format!("{step:?} is no position in a JSON array"));
        step.parse::<i32>().map(i64::from).map_err(invalid)
    };
    let inner;
    let mut document = level(text)?;
    let child = match &mut document {
        Json::Object(members) => members.get_mut(&step),
        Json::Array(items) => index(position()?, items.len()).map(|index| &mut items[index]),
        Json::Text(_) | Json::Scalar(_) => None,
    };
    match (child, rest, edit) {
        (Some(child), [_, ..], _) => {
            inner = edited(child.get(), rest, edit)?;
            *child = raw(&inner)?;
        }
        (Some(child), [], Edit::Set { value, .. }) => *child = value,
        (None, [_, ..], _) | (None, [], Edit::Delete | Edit::Set { creates: false, .. }) => {}
        (Some(_), [], Edit::Delete) => match &mut document {
            Json::Object(members) => drop(members.remove(&step)),
            Json::Array(items) => drop(index(position()?, items.len()).map(|it| items.remove(it))),
            Json::Text(_) | Json::Scalar(_) => {}
        },
        (_, [], Edit::Set { value, .. } | Edit::Insert { value, .. }) => match &mut document {
            Json::Object(members) if members.contains_key(&step) => {
                return Err(invalid_parameter(format!("key {step:?} exists; use jsonb_set")));
            }
            Json::Object(members) => drop(members.insert(step, value)),
            Json::Array(items) => {
                let after = usize::from(matches!(edit, Edit::Insert { is_after: true, .. }));
                let end = if position()? < 0 { 0 } else { items.len() };
                items.insert(index(position()?, items.len()).map_or(end, |it| it + after), value);
            }
            Json::Text(_) | Json::Scalar(_) => {}
        },
    }
    Ok(printed(&document))
}

fn set_lax<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let value = match (call[2].optional_text(), call[4].text()) {
        (Some(value), _) => value,
        (None, "use_json_null") => "null",
        (None, "delete_key") => return edit(call, Edit::Delete),
        (None, "return_target") => return Ok(call[0].clone()),
        (None, "raise_exception") => return Err(with_state("22004", "the new JSON value is NULL")),
        (None, other) => {
            return Err(invalid_parameter(format!("unknown null_value_treatment {other:?}")));
        }
    };
    edit(call, Edit::Set { value: raw(value)?, creates: call[3].is_true() })
}

fn delete_keys(document: &Value<'_>, keys: &[Value<'_>]) -> Result<Value<'static>> {
    let is_listed = |key: &str| keys.iter().any(|it| it.optional_text() == Some(key));
    let mut document = level(document.text())?;
    match &mut document {
        Json::Object(members) => members.retain(|key, _| !is_listed(key)),
        Json::Array(items) => {
            items.retain(|it| !matches!(Json::of(it), Ok(Json::Text(text)) if is_listed(&text)));
        }
        Json::Text(_) | Json::Scalar(_) => return Err(not_a_container()),
    }
    jsonb(&printed(&document))
}

/// Two objects are merged. Anything else that is no array counts as an array of itself.
fn concat<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let items = |document, nth: usize| match document {
        Json::Array(items) => Ok(items),
        _ => raw(call[nth].text()).map(|only| vec![only]),
    };
    jsonb(&printed(&match (level(call[0].text())?, level(call[1].text())?) {
        (Json::Object(left), Json::Object(right)) => {
            Json::Object(left.into_iter().chain(right).collect())
        }
        (left, right) => Json::Array([items(left, 0)?, items(right, 1)?].concat()),
    }))
}

fn without_nulls(text: &str) -> String {
    let (mut out, mut tokens) = (String::new(), tokens(text));
    while let Some(token) = tokens.next() {
        match token {
            _ if tokens.clone().take(2).eq([":", "null"]) => drop(tokens.nth(1)),
            "," if out.ends_with(['{', ',']) => {}
            "}" if out.ends_with(',') => out.replace_range(out.len() - 1.., token),
            _ => out.push_str(token),
        }
    }
    out
}

fn pretty<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (mut out, mut depth) = (String::new(), 0_usize);
    for token in tokens(call[0].text()) {
        let is_end = matches!(token, "}" | "]");
        depth = depth.saturating_sub(is_end.into());
        if is_end || out.ends_with(['{', '[', ',']) {
            call.reserve(out.len())?;
            out.extend(["\n"].into_iter().chain(std::iter::repeat_n("    ", depth)));
        }
        out.push_str(if token == ":" { ": " } else { token });
        depth += usize::from(matches!(token, "{" | "["));
    }
    Ok(out.into())
}
