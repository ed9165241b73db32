//! Functions and operators of `json` and `jsonb`.
//!
//! Both are text, which is parsed one level at a time. A `jsonb` is in its canonical form, so its
//! depth is limited; nothing recurses into a `json`.

use alluvium_rows::formatted::{Json, canonical_text, parsed};
use alluvium_types::TextFormat;
use serde_json::value::RawValue;

use crate::error::{Result, invalid_text};
use crate::value::Value;

pub(super) mod access;
pub(crate) mod construction;
pub(super) mod expansion;
pub(super) mod modification;
pub(super) mod paths;

/// Parses the outermost level of a document.
fn level(text: &str) -> Result<Json<'_>> {
    let invalid = |why| invalid_text(format!("invalid input syntax for type json: {why}"));
    parsed(text).and_then(Json::of).map_err(invalid)
}

fn jsonb(text: &str) -> Result<Value<'static>> {
    Ok(canonical_text(text, TextFormat::Jsonb).map_err(invalid_text)?.into())
}

/// Returns the index of an element. A negative position counts from the end.
fn index(position: i64, count: usize) -> Option<usize> {
    let position = isize::try_from(position).ok()?;
    let index = usize::try_from(position).ok().or(count.checked_add_signed(position));
    index.filter(|index| *index < count)
}

/// Splits valid JSON into punctuation and scalars.
pub(super) fn tokens(mut text: &str) -> impl Iterator<Item = &str> + Clone {
    std::iter::from_fn(move || {
        text = text.trim_ascii_start();
        let length = match text.as_bytes().first()? {
            b'{' | b'}' | b'[' | b']' | b',' | b':' => 1,
            _ => serde_json::Deserializer::from_str(text)
                .into_iter::<&RawValue>()
                .next()?
                .ok()?
                .get()
                .len(),
        };
        let token;
        (token, text) = text.split_at(length);
        Some(token)
    })
}
