//! The values that a path works on.

use std::rc::Rc;

use alluvium_rows::formatted::{Json, json_string};
use bigdecimal::BigDecimal;
use serde_json::value::RawValue;

use crate::call::Call;
use crate::error::{Error, Result, invalid_text, with_state};

#[derive(Debug, Clone)]
pub(crate) enum Item {
    Null,
    Boolean(bool),
    Number(Rc<BigDecimal>),
    Text(Rc<str>),
    Array(Rc<[Item]>),
    /// In the order of `jsonb`: shorter keys first.
    Object(Rc<[(Rc<str>, Item)]>),
    /// The `id` of `keyvalue()`, which is an offset into PostgreSQL's own format. It has no value.
    ObjectId,
}

pub(super) fn no_object_id() -> Error {
    with_state(
        "0A000",
        "the id of keyvalue() is supported only for the root; select .key or .value",
    )
}

impl From<BigDecimal> for Item {
    fn from(number: BigDecimal) -> Self {
        let scale = number.fractional_digit_count().max(0);
        Self::Number(Rc::new(number.with_scale(scale)))
    }
}

impl Item {
    /// Parses a `jsonb`, whose depth is limited.
    pub(crate) fn parse(call: &Call<'_>, text: &str) -> Result<Self> {
        let raw = alluvium_rows::formatted::parsed(text).map_err(invalid_text)?;
        Self::of(raw, call, &mut 0)
    }

    fn of(raw: &RawValue, call: &Call<'_>, count: &mut usize) -> Result<Self> {
        *count += 1;
        call.reserve(*count * (size_of::<Self>() + size_of::<BigDecimal>()))?;
        Ok(match Json::of(raw).map_err(invalid_text)? {
            Json::Scalar("null") => Self::Null,
            Json::Scalar(word @ ("true" | "false")) => Self::Boolean(word == "true"),
            Json::Scalar(digits) => {
                digits.parse::<BigDecimal>().map_err(|why| invalid_text(why.to_string()))?.into()
            }
            Json::Text(text) => Self::Text(text.into()),
            Json::Array(all) => {
                Self::Array(all.iter().map(|it| Self::of(it, call, count)).collect::<Result<_>>()?)
            }
            Json::Object(all) => {
                let all =
                    all.into_iter().map(|(key, it)| Ok((key.into(), Self::of(it, call, count)?)));
                let mut members = all.collect::<Result<Vec<(Rc<str>, _)>>>()?;
                members.sort_by_key(|it| it.0.len());
                Self::Object(members.into())
            }
        })
    }

    pub(crate) fn is_container(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Object(_))
    }

    pub(super) fn member(&self, key: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        let found = members.binary_search_by(|it| (it.0.len(), &*it.0).cmp(&(key.len(), key)));
        Some(&members[found.ok()?].1)
    }

    /// Returns the elements of an array, or the values of an object.
    pub(super) fn children(&self) -> impl Iterator<Item = &Self> {
        let elements = if let Self::Array(all) = self { &all[..] } else { &[] };
        let members = if let Self::Object(all) = self { &all[..] } else { &[] };
        elements.iter().chain(members.iter().map(|it| &it.1))
    }

    /// Returns the steps that an operation on it costs.
    pub(super) fn cost(&self) -> usize {
        1 + match self {
            Self::Text(text) => text.len() / 16,
            Self::Number(number) => {
                let (digits, scale) = number.as_bigint_and_scale();
                let words = digits.bits() / 64 + scale.unsigned_abs() / 16;
                usize::try_from(words.saturating_mul(words)).unwrap_or(usize::MAX / 4)
            }
            _ => 0,
        }
    }

    /// Writes it as a `jsonb`.
    pub(crate) fn write(&self, out: &mut String) -> Result<()> {
        match self {
            Self::Null => out.push_str("null"),
            Self::Boolean(value) => out.push_str(if *value { "true" } else { "false" }),
            Self::Number(number) => out.push_str(&number.to_plain_string()),
            Self::Text(text) => out.push_str(&json_string(text)),
            Self::Array(all) => {
                out.push('[');
                for (nth, element) in all.iter().enumerate() {
                    out.push_str(if nth == 0 { "" } else { ", " });
                    element.write(out)?;
                }
                out.push(']');
            }
            Self::Object(all) => {
                out.push('{');
                for (nth, (key, value)) in all.iter().enumerate() {
                    out.extend([if nth == 0 { "" } else { ", " }, &json_string(key), ": "]);
                    value.write(out)?;
                }
                out.push('}');
            }
            Self::ObjectId => return Err(no_object_id()),
        }
        Ok(())
    }
}
