//! The functions and operators of JSON paths. A `jsonpath` is its canonical text.

use super::jsonb;
use crate::budget::Budget;
use crate::call::Call;
use crate::error::{Result, invalid_parameter, with_state};
use crate::json_path::{Item, Outcome, evaluate, parse};
use crate::library::Scalars;
use crate::value::Value;

pub(in crate::library) const FUNCTIONS: Scalars = &[
    ("jsonpathin(text) text", |call| Ok(parse(call[0].text())?.to_string().into())),
    // The rows of `jsonb_path_query`.
    ("jsonb_path_items(jsonb, text, jsonb = {}, boolean = false) jsonb[]", |call| {
        Ok(Value::Array(texts(call, &items(call)?)?.into_iter().map(Value::from).collect()))
    }),
    (
        "jsonb_path_query_array(target jsonb, path text, vars jsonb = {}, \
         silent boolean = false) jsonb",
        |call| jsonb(&format!("[{}]", texts(call, &items(call)?)?.join(","))),
    ),
    (
        "jsonb_path_query_first(target jsonb, path text, vars jsonb = {}, \
         silent boolean = false) jsonb",
        |call| Ok(items(call)?.first().map(text).transpose()?.into()),
    ),
    (
        "jsonb_path_exists(target jsonb, path text, vars jsonb = {}, \
         silent boolean = false) boolean",
        |call| match outcome(call, false)? {
            Outcome { error: Some(_), .. } if call[3].is_true() => Ok(Value::Null),
            Outcome { error: Some(error), .. } => Err(error),
            Outcome { items, .. } => Ok((!items.is_empty()).into()),
        },
    ),
    (
        "jsonb_path_match(target jsonb, path text, vars jsonb = {}, \
         silent boolean = false) boolean",
        |call| match items(call)?[..] {
            [Item::Boolean(result)] => Ok(result.into()),
            [Item::Null] => Ok(Value::Null),
            _ if call[3].is_true() => Ok(Value::Null),
            _ => Err(with_state("22038", "single boolean result is expected")),
        },
    ),
    // The standard's functions, without clauses.
    ("json_exists(jsonb, text) boolean", |call| {
        let Outcome { items, error } = outcome(call, false)?;
        Ok((error.is_none() && !items.is_empty()).into())
    }),
    ("json_query(jsonb, text) jsonb", |call| {
        Ok(only(call)?.as_ref().map(text).transpose()?.into())
    }),
    ("json_value(jsonb, text) text", |call| {
        Ok(match only(call)?.filter(|it| !it.is_container()) {
            None | Some(Item::Null) => Value::Null,
            Some(Item::Text(string)) => (*string).into(),
            Some(Item::Boolean(value)) => Value::Boolean(value).to_string().into(),
            Some(number) => text(&number)?.into(),
        })
    }),
];

fn outcome(call: &Call<'_>, needs_all: bool) -> Result<Outcome> {
    let path = call.cached([call[1].text(), ""], || parse(call[1].text()))?;
    let written = call.get(2).map_or("{}", Value::text);
    let variables = call.cached([written, "variables"], || Item::parse(call, written))?;
    if !matches!(*variables, Item::Object(_)) {
        return Err(invalid_parameter("\"vars\" argument is not an object"));
    }
    let budget = Budget::new("the JSON path", call[0].text().len() + written.len(), call);
    evaluate(&path, [&Item::parse(call, call[0].text())?, &variables], needs_all, &budget)
}

/// Returns all items, or those before an error if the call is silent.
fn items(call: &Call<'_>) -> Result<Vec<Item>> {
    let Outcome { items, error } = outcome(call, true)?;
    error.filter(|_| !call[3].is_true()).map_or(Ok(items), Err)
}

fn only(call: &Call<'_>) -> Result<Option<Item>> {
    let Outcome { mut items, error } = outcome(call, true)?;
    Ok(items.pop().filter(|_| items.is_empty() && error.is_none()))
}

fn text(item: &Item) -> Result<String> {
    let mut text = String::new();
    item.write(&mut text).map(|()| text)
}

fn texts(call: &Call<'_>, items: &[Item]) -> Result<Vec<String>> {
    let mut bytes = 0;
    let each = items.iter().map(|item| {
        let text = text(item)?;
        bytes += text.len() + size_of::<Value<'_>>();
        call.reserve(bytes).map(|()| text)
    });
    each.collect()
}
