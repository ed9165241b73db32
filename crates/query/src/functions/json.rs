//! The casts to `uuid`, `json` and `jsonb`, and the operators and functions of JSON.
//!
//! All their values are text. `plan::formats` finds the format of a result from these names.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, ListArray, StringArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result as PlanResult;
use serde_json::value::RawValue;

use alluvium_rows::formatted::{Json, canonical, canonical_text, json_string, parsed};
use alluvium_types::TextFormat;

use super::{Plain, bad_value, texts};

/// How deep `@>` compares.
const DEPTH_MAX: usize = 128;

/// Functions that make JSON of values, with the format of their result.
const BUILDERS: [(&str, TextFormat); 6] = [
    ("json_build_object", TextFormat::Json),
    ("jsonb_build_object", TextFormat::Jsonb),
    ("json_build_array", TextFormat::Json),
    ("jsonb_build_array", TextFormat::Jsonb),
    ("to_json", TextFormat::Json),
    ("to_jsonb", TextFormat::Jsonb),
];

/// The function that marks an argument of a builder as JSON, which is then not quoted.
const EMBEDDED: &str = "embedded_json";

/// Returns the name of the function that casts to a format.
pub(crate) fn cast_name(format: TextFormat) -> &'static str {
    match format {
        TextFormat::Uuid => "as_uuid",
        TextFormat::Json => "as_json",
        TextFormat::Jsonb => "as_jsonb",
    }
}

/// Returns the function that a cast to an array of a format is planned as.
pub(crate) fn array_cast_name(format: TextFormat) -> &'static str {
    match format {
        TextFormat::Uuid => "as_uuid_array",
        TextFormat::Json => "as_json_array",
        TextFormat::Jsonb => "as_jsonb_array",
    }
}

/// Returns the format of a function's result, given that of its first argument.
pub(crate) fn result_format(
    name: &str,
    first: impl FnOnce() -> Option<TextFormat>,
) -> Option<TextFormat> {
    match name {
        "json_member" | "json_at_path" => first().or(Some(TextFormat::Json)),
        "json_extract_path" => Some(TextFormat::Json),
        "jsonb_extract_path" => Some(TextFormat::Jsonb),
        _ => {
            let built = BUILDERS.iter().find(|(builder, _)| *builder == name).map(|it| it.1);
            built.or_else(|| TextFormat::named(name.strip_prefix("as_")?))
        }
    }
}

pub(crate) fn is_builder(name: &str) -> bool {
    BUILDERS.iter().any(|(builder, _)| *builder == name)
}

/// Returns its argument as a type that no text has.
pub(crate) fn embedded() -> Plain {
    Plain::of_texts((EMBEDDED, 1..=1), |row| Ok(row[0].map(str::to_owned)))
        .returning(DataType::LargeBinary)
}

pub(crate) fn cast(format: TextFormat) -> Plain {
    Plain::of_texts((cast_name(format), 1..=1), move |row| {
        row[0].map(|text| canonical_text(text, format).map_err(bad_value)).transpose()
    })
}

/// The result is an array of text, each element in its canonical form.
fn array_cast(format: TextFormat) -> Plain {
    let to = DataType::new_list(DataType::Utf8, true);
    Plain::new((array_cast_name(format), 1..=1), to.clone(), move |arguments, _| {
        let lists = alluvium_rows::cast::cast(&arguments[0], &to)?;
        let (field, offsets, texts, nulls) = lists.as_list::<i32>().clone().into_parts();
        let texts = canonical(texts.as_string(), format).map_err(|(_, why)| bad_value(why))?;
        Ok(Arc::new(ListArray::try_new(field, offsets, Arc::new(texts), nulls)?))
    })
}

pub(super) fn all() -> Vec<Plain> {
    let formats = [TextFormat::Uuid, TextFormat::Json, TextFormat::Jsonb];
    let mut all = Vec::from(formats.map(cast));
    all.extend(formats.map(array_cast));
    all.extend(BUILDERS.map(builder));
    for name in ["json_typeof", "jsonb_typeof"] {
        all.push(Plain::of_texts((name, 1..=1), |row| row[0].map(type_of).transpose()));
    }
    for name in ["json_array_length", "jsonb_array_length"] {
        let length = Plain::of_texts((name, 1..=1), |row| row[0].map(array_length).transpose());
        all.push(length.returning(DataType::Int32));
    }
    for name in [
        "json_extract_path",
        "jsonb_extract_path",
        "json_extract_path_text",
        "jsonb_extract_path_text",
    ] {
        all.push(Plain::of_texts((name, 2..=usize::MAX), move |row| {
            follow(row[0], row[1..].iter().copied(), name.ends_with("_text"))
        }));
    }
    all
}

fn level(value: &RawValue) -> PlanResult<Json<'_>> {
    Json::of(value).map_err(bad_value)
}

fn document(text: &str) -> PlanResult<&RawValue> {
    parsed(text).map_err(|why| bad_value(format!("invalid input syntax for type json: {why}")))
}

fn type_of(text: &str) -> PlanResult<String> {
    let name = match level(document(text)?)? {
        Json::Object(_) => "object",
        Json::Array(_) => "array",
        Json::Text(_) => "string",
        Json::Scalar("null") => "null",
        Json::Scalar("true" | "false") => "boolean",
        Json::Scalar(_) => "number",
    };
    Ok(name.to_owned())
}

fn array_length(text: &str) -> PlanResult<String> {
    match level(document(text)?)? {
        Json::Array(items) => Ok(items.len().to_string()),
        _ => Err(bad_value("cannot get the array length of a value that is not an array")),
    }
}

/// Returns a member by its key, or an element by its position; a negative one counts from the end.
fn child<'a>(
    value: &'a RawValue,
    key: Option<&str>,
    position: Option<&str>,
) -> PlanResult<Option<&'a RawValue>> {
    Ok(match level(value)? {
        Json::Object(members) => key.and_then(|key| members.get(key).copied()),
        Json::Array(items) => position.and_then(|text| {
            let position: isize = text.parse().ok()?;
            items
                .get(usize::try_from(position).ok().or(items.len().checked_add_signed(position))?)
                .copied()
        }),
        Json::Text(_) | Json::Scalar(_) => None,
    })
}

fn output(value: Option<&RawValue>, as_text: bool) -> PlanResult<Option<String>> {
    let Some(value) = value else { return Ok(None) };
    Ok(match value.get() {
        "null" if as_text => None,
        text if as_text && text.starts_with('"') => {
            Some(serde_json::from_str(text).map_err(|error| bad_value(error.to_string()))?)
        }
        text => Some(text.to_owned()),
    })
}

fn follow<'a>(
    text: Option<&str>,
    path: impl Iterator<Item = Option<&'a str>>,
    as_text: bool,
) -> PlanResult<Option<String>> {
    let mut value = text.map(document).transpose()?;
    for step in path {
        value = value.map(|value| child(value, step, step)).transpose()?.flatten();
    }
    output(value, as_text)
}

/// `->` and `->>`.
pub(super) fn member(as_text: bool) -> Plain {
    let name = if as_text { "json_member_text" } else { "json_member" };
    Plain::new((name, 2..=2), DataType::Utf8, move |arguments, _| {
        let (is_position, steps) = (arguments[1].data_type().is_integer(), texts(&arguments[1])?);
        let one = |(text, step): (Option<&str>, Option<&str>)| {
            let Some(text) = text else { return Ok(None) };
            output(
                child(
                    document(text)?,
                    step.filter(|_| !is_position),
                    step.filter(|_| is_position),
                )?,
                as_text,
            )
        };
        Ok(Arc::new(
            texts(&arguments[0])?
                .iter()
                .zip(&steps)
                .map(one)
                .collect::<PlanResult<StringArray>>()?,
        ))
    })
}

/// `#>` and `#>>`. The path is an array, or the text of one without quotes.
pub(super) fn at_path(as_text: bool) -> Plain {
    let name = if as_text { "json_at_path_text" } else { "json_at_path" };
    Plain::new((name, 2..=2), DataType::Utf8, move |arguments, rows| {
        let (documents, paths) = (texts(&arguments[0])?, &arguments[1]);
        let one = |row: usize| {
            if documents.is_null(row) || paths.data_type().is_null() || paths.is_null(row) {
                return Ok(None);
            }
            let steps = match paths.as_list_opt::<i32>() {
                Some(lists) => texts(&lists.value(row))?,
                None => steps_of(texts(&paths.slice(row, 1))?.value(0))?,
            };
            follow(Some(documents.value(row)), steps.iter(), as_text)
        };
        Ok(Arc::new((0..rows).map(one).collect::<PlanResult<StringArray>>()?))
    })
}

fn steps_of(path: &str) -> PlanResult<StringArray> {
    let inner = path.trim().strip_prefix('{').and_then(|it| it.strip_suffix('}'));
    let inner = inner.filter(|it| !it.contains(['"', '\\']));
    let inner =
        inner.ok_or_else(|| bad_value("a JSON path is written as '{a,b}' or ARRAY['a', 'b']"))?;
    Ok(inner.split_terminator(',').map(|step| Some(step.trim())).collect())
}

fn test(name: &'static str, holds: fn(&str, &str) -> PlanResult<bool>) -> Plain {
    let one = move |row: &[Option<&str>]| {
        row[0].zip(row[1]).map(|(a, b)| Ok(holds(a, b)?.to_string())).transpose()
    };
    Plain::of_texts((name, 2..=2), one).returning(DataType::Boolean)
}

/// `?`.
pub(super) fn has_key() -> Plain {
    test("json_has_key", |text, key| {
        let is_key =
            |item: &RawValue| matches!(Json::of(item), Ok(Json::Text(text)) if text == key);
        Ok(match level(document(text)?)? {
            Json::Object(members) => members.contains_key(key),
            Json::Array(items) => items.into_iter().any(is_key),
            Json::Text(text) => text == key,
            Json::Scalar(_) => false,
        })
    })
}

/// `@>`.
pub(super) fn contains() -> Plain {
    test("json_contains", |whole, part| {
        let [whole, part] =
            [whole, part].map(|it| canonical_text(it, TextFormat::Jsonb).map_err(bad_value));
        let (whole, part) = (whole?, part?);
        // At the top, an array also contains each of its scalars.
        let is_element = whole.starts_with('[') && !part.starts_with(['[', '{']);
        Ok(includes(
            document(&whole)?,
            document(&if is_element { format!("[{part}]") } else { part })?,
            0,
        ))
    })
}

fn includes(whole: &RawValue, part: &RawValue, depth: usize) -> bool {
    let within =
        |whole: &RawValue, part: &RawValue| depth <= DEPTH_MAX && includes(whole, part, depth + 1);
    let trimmed = |number: &'_ str| match number.contains('.') {
        true => number.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => number.to_owned(),
    };
    match (Json::of(whole), Json::of(part)) {
        (Ok(Json::Object(whole)), Ok(Json::Object(part))) => {
            part.iter().all(|(key, part)| whole.get(key).is_some_and(|whole| within(whole, part)))
        }
        (Ok(Json::Array(whole)), Ok(Json::Array(part))) => {
            part.iter().all(|part| whole.iter().any(|whole| within(whole, part)))
        }
        (Ok(Json::Text(whole)), Ok(Json::Text(part))) => whole == part,
        (Ok(Json::Scalar(whole)), Ok(Json::Scalar(part))) => trimmed(whole) == trimmed(part),
        _ => false,
    }
}

fn builder((name, format): (&'static str, TextFormat)) -> Plain {
    let is_single = name.starts_with("to_");
    Plain::new(
        (name, if is_single { 1..=1 } else { 0..=usize::MAX }),
        DataType::Utf8,
        move |arguments, rows| {
            let columns = arguments.iter().map(values).collect::<PlanResult<Vec<_>>>()?;
            let one = |row: usize| {
                let items =
                    Vec::from_iter(columns.iter().map(|it| it[row].as_deref().unwrap_or("null")));
                let text = match name.ends_with("_object") {
                    _ if is_single && columns[0][row].is_none() => return Ok(None),
                    _ if is_single => items[0].to_owned(),
                    true => format!(
                        "{{{}}}",
                        items.chunks(2).map(member_of).collect::<PlanResult<Vec<_>>>()?.join(", ")
                    ),
                    false => format!("[{}]", items.join(", ")),
                };
                canonical_text(&text, format).map(Some).map_err(bad_value)
            };
            Ok(Arc::new((0..rows).map(one).collect::<PlanResult<StringArray>>()?))
        },
    )
}

fn member_of(pair: &[&str]) -> PlanResult<String> {
    match pair {
        ["null", _] => Err(bad_value("the key of a JSON object cannot be NULL")),
        [key, value] if key.starts_with('"') => Ok(format!("{key} : {value}")),
        [key, value] => Ok(format!("{} : {value}", json_string(key))),
        _ => Err(bad_value("a JSON object takes a value after each key")),
    }
}

/// Returns each value as JSON.
fn values(array: &ArrayRef) -> PlanResult<Vec<Option<String>>> {
    if let Some(lists) = array.as_list_opt::<i32>() {
        let joined = |items: ArrayRef| {
            let items =
                values(&items)?.into_iter().map(|it| it.unwrap_or_else(|| "null".to_owned()));
            Ok(format!("[{}]", Vec::from_iter(items).join(",")))
        };
        return lists.iter().map(|items| items.map(joined).transpose()).collect();
    }
    let data_type = array.data_type();
    if data_type.is_nested() || *data_type == DataType::Binary {
        return Err(bad_value(format!(
            "type {} has no JSON form",
            alluvium_rows::schema::type_name(data_type)
        )));
    }
    let is_bare =
        data_type.is_numeric() || matches!(data_type, DataType::Boolean | DataType::LargeBinary);
    let one = |text: &str| match is_bare && parsed(text).is_ok() {
        true if data_type.is_floating() => text.trim_end_matches(".0").to_owned(),
        true => text.to_owned(),
        false => json_string(text),
    };
    Ok(texts(array)?.iter().map(|text| text.map(one)).collect())
}
