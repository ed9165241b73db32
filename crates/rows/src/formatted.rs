//! UUID and JSON columns. In Arrow they are text, whose field names the format in its metadata.

use std::collections::BTreeMap;

use alluvium_types::TextFormat;
use arrow::array::StringArray;
use arrow::datatypes::Field;
use serde_json::value::RawValue;

/// The metadata key whose value is the name of a field's format.
pub const FORMAT_KEY: &str = "alluvium.type";

/// How deep a `jsonb` value may nest.
const DEPTH_MAX: usize = 128;
/// The most zeros that an exponent may stand for.
const EXPONENT_MAX: usize = 1_000;

/// Returns the format of a text field, if it has one.
#[must_use]
pub fn format_of(field: &Field) -> Option<TextFormat> {
    TextFormat::named(field.metadata().get(FORMAT_KEY)?).filter(|_| field.data_type().is_string())
}

/// Returns a field with a format.
#[must_use]
pub fn marked(mut field: Field, format: TextFormat) -> Field {
    field.metadata_mut().insert(FORMAT_KEY.to_owned(), format.name().to_owned());
    field
}

/// Returns texts in their canonical form.
///
/// # Errors
/// The first row that does not have the format, and why.
pub fn canonical(texts: &StringArray, format: TextFormat) -> Result<StringArray, (usize, String)> {
    // Stored keys pass through here whenever they are encoded. An array with NULLs is still
    // copied, which drops any bytes under them.
    if format == TextFormat::Uuid && texts.iter().all(|it| it.is_some_and(is_canonical_uuid)) {
        return Ok(texts.clone());
    }
    let one = |(row, text): (usize, Option<&str>)| {
        text.map(|text| canonical_text(text, format).map_err(|reason| (row, reason))).transpose()
    };
    texts.iter().enumerate().map(one).collect()
}

/// Returns a text in its canonical form.
///
/// # Errors
/// Why it does not have the format.
pub fn canonical_text(text: &str, format: TextFormat) -> Result<String, String> {
    let invalid = |why: String| format!("invalid input syntax for type {}: {why}", format.name());
    match format {
        TextFormat::Uuid => {
            let shown = || format!("{:?}", text.chars().take(64).collect::<String>());
            uuid(text).ok_or_else(|| invalid(shown()))
        }
        TextFormat::Json => parsed(text).map(|_| text.to_owned()).map_err(invalid),
        TextFormat::Jsonb => {
            let mut out = String::with_capacity(text.len());
            parsed(text).and_then(|value| write_jsonb(value, 0, &mut out)).map_err(invalid)?;
            Ok(out)
        }
    }
}

fn is_canonical_uuid(text: &str) -> bool {
    let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    text.len() == 36
        && [8, 13, 18, 23].iter().all(|at| text.as_bytes()[*at] == b'-')
        && text.bytes().filter(is_digit).count() == 32
}

/// Reads 32 hexadecimal digits, optionally in braces and with hyphens after groups of four.
fn uuid(text: &str) -> Option<String> {
    let text = text.strip_prefix('{').and_then(|it| it.strip_suffix('}')).unwrap_or(text);
    let is_group = |group: &str| !group.is_empty() && group.len().is_multiple_of(4);
    let digits = text.replace('-', "").to_ascii_lowercase();
    let is_valid = text.split('-').all(is_group) && digits.bytes().all(|it| it.is_ascii_hexdigit());
    let parts =
        [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| digits.get(part).unwrap_or_default());
    (is_valid && digits.len() == 32).then(|| parts.join("-"))
}

/// A JSON value, parsed one level deep.
#[derive(Debug)]
pub enum Json<'a> {
    /// An object. Of two members with one key, the last counts.
    Object(BTreeMap<String, &'a RawValue>),
    /// An array.
    Array(Vec<&'a RawValue>),
    /// A string.
    Text(String),
    /// A number, `true`, `false` or `null`, as written.
    Scalar(&'a str),
}

/// Checks that a text is one JSON value.
///
/// # Errors
/// Where it is not.
pub fn parsed(text: &str) -> Result<&RawValue, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

impl<'a> Json<'a> {
    /// Parses the outermost level of a value.
    ///
    /// # Errors
    /// If a string has an unpaired surrogate.
    pub fn of(value: &'a RawValue) -> Result<Self, String> {
        let text = value.get();
        let parsed = match text.as_bytes().first() {
            Some(b'{') => serde_json::from_str(text).map(Self::Object),
            Some(b'[') => serde_json::from_str(text).map(Self::Array),
            Some(b'"') => serde_json::from_str(text).map(Self::Text),
            Some(_) | None => Ok(Self::Scalar(text)),
        };
        parsed.map_err(|error| error.to_string())
    }
}

/// Writes a text as a JSON string.
#[must_use]
pub fn json_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn write_jsonb(value: &RawValue, depth: usize, out: &mut String) -> Result<(), String> {
    if DEPTH_MAX < depth {
        return Err(format!("it nests deeper than {DEPTH_MAX} levels"));
    }
    let (brackets, items): (_, Vec<_>) = match Json::of(value)? {
        Json::Text(text) => {
            out.push_str(&json_string(&text));
            return Ok(());
        }
        Json::Scalar(text) => return plain_number(text).map(|plain| out.push_str(&plain)),
        Json::Array(items) => (['[', ']'], items.into_iter().map(|it| (None, it)).collect()),
        Json::Object(members) => {
            let mut members = Vec::from_iter(members);
            members.sort_by_key(|(key, _)| key.len());
            (['{', '}'], members.into_iter().map(|(key, it)| (Some(key), it)).collect())
        }
    };
    out.push(brackets[0]);
    for (nth, (key, item)) in items.into_iter().enumerate() {
        out.push_str(if nth == 0 { "" } else { ", " });
        out.extend(key.map(|key| json_string(&key) + ": "));
        write_jsonb(item, depth + 1, out)?;
    }
    out.push(brackets[1]);
    Ok(())
}

/// Writes a number without an exponent or a negative zero. Other scalars stay as they are.
fn plain_number(text: &str) -> Result<String, String> {
    if text.starts_with(|first: char| first.is_ascii_alphabetic()) {
        return Ok(text.to_owned());
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent = exponent.parse::<isize>().ok().filter(|it| it.unsigned_abs() <= EXPONENT_MAX);
    let exponent = exponent.ok_or_else(|| format!("the number {text} is out of range"))?;
    let unsigned = mantissa.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let zeros = |count: isize| "0".repeat(usize::try_from(count).unwrap_or(0));
    let point = whole.len().cast_signed() + exponent;
    let digits =
        [&zeros(-point), whole, fraction, &zeros(exponent - fraction.len().cast_signed())].concat();
    let (whole, fraction) = digits.split_at(usize::try_from(point).unwrap_or(0));
    let whole = Some(whole.trim_start_matches('0')).filter(|it| !it.is_empty()).unwrap_or("0");
    let sign = if text.starts_with('-') && digits.contains(|it| it != '0') { "-" } else { "" };
    Ok([sign, whole, if fraction.is_empty() { "" } else { "." }, fraction].concat())
}

#[cfg(test)]
mod tests {
    use super::{StringArray, TextFormat, canonical, uuid};

    const UUID: &str = "01234567-89ab-cdef-0123-456789abcdef";

    #[test]
    fn canonical_uuids_are_not_copied() {
        let texts = StringArray::from(vec![UUID, UUID]);
        let found = canonical(&texts, TextFormat::Uuid).expect("valid");
        assert!(found.values().ptr_eq(texts.values()));
    }

    #[test]
    fn the_bytes_under_a_null_are_dropped() {
        let (offsets, bytes, _) = StringArray::from(vec![UUID, UUID]).into_parts();
        let texts = StringArray::new(offsets, bytes, Some(vec![true, false].into()));
        let found = canonical(&texts, TextFormat::Uuid).expect("valid");
        assert_eq!(found.value_data(), UUID.as_bytes());
    }

    #[test]
    fn a_uuid_in_any_other_form_is_rewritten_or_refused() {
        for at in 0..UUID.len() {
            for other in ["", "-", "0", "00", "A", "g", "/", ":", "`", "é"] {
                let text = [&UUID[..at], other, &UUID[at + 1..]].concat();
                let texts = StringArray::from(vec![UUID, text.as_str()]);
                let found = canonical(&texts, TextFormat::Uuid).ok();
                assert_eq!(found.map(|it| it.value(1).to_owned()), uuid(&text), "{text}");
            }
        }
    }
}
