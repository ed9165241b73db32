//! Functions of `bytea`, and conversions between it and text.

use alluvium_rows::cast::{decode_escapes, parse_bytes};
use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use super::Scalars;
use super::text::substring;
use crate::call::Call;
use crate::call::Group;
use crate::error::{Error, Result, invalid_parameter, invalid_text, with_state};
use crate::function::Aggregate;
use crate::value::Value;

/// It also reads text without padding, which earlier versions wrote.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);
/// The bytes of a line of 76 characters.
const BASE64_LINE_BYTES: usize = 57;

pub(super) const FUNCTIONS: Scalars = &[
    ("bytea_btrim(bytea, bytea) bytea", |call| Ok(trimmed(call, [true, true]))),
    ("bytea_ltrim(bytea, bytea) bytea", |call| Ok(trimmed(call, [true, false]))),
    ("bytea_rtrim(bytea, bytea) bytea", |call| Ok(trimmed(call, [false, true]))),
    // An operand of `LIKE`, with a character for each byte.
    ("bytea_chars(bytea) text", |call| {
        Ok(String::from_iter(call[0].bytes().iter().map(|it| char::from(*it))).into())
    }),
    ("length(bytea) int", |call| Ok(call[0].bytes().len().into())),
    ("octet_length(bytea) int", |call| Ok(call[0].bytes().len().into())),
    ("bit_length(bytea) int", |call| Ok((8 * call[0].bytes().len()).into())),
    ("bit_count(bytea) bigint", |call| {
        Ok(Value::Integer(call[0].bytes().iter().map(|it| i64::from(it.count_ones())).sum()))
    }),
    ("substr(bytea, int, int = 2147483647) bytea", |call| {
        Ok(Vec::from_iter(substring(call, call[0].bytes().iter().copied())?).into())
    }),
    ("get_byte(bytea, int) int", |call| Ok(usize::from(call[0].bytes()[index(call, 1)?]).into())),
    ("get_bit(bytea, int) int", |call| {
        let bit = index(call, 8)?;
        Ok(usize::from((call[0].bytes()[bit / 8] >> (bit % 8)) & 1).into())
    }),
    ("set_byte(bytea, int, int) bytea", |call| {
        let mut bytes = call[0].bytes().to_vec();
        bytes[index(call, 1)?] = call[2].integer().to_le_bytes()[0];
        Ok(bytes.into())
    }),
    ("set_bit(bytea, int, int) bytea", set_bit),
    ("encode(bytea, text) text", encode),
    ("encode(text, text) text", encode),
    ("decode(text, text) bytea", decode),
    ("convert_from(bytea, text) text", convert_from),
    ("convert_to(text, text) bytea", convert_to),
    // The cast from text.
    ("byteain(text) bytea", |call| Ok(parse_bytes(call[0].text()).map_err(invalid_text)?.into())),
];

/// Returns the second argument as an index, of which each byte has `per_byte`.
fn index(call: &Call<'_>, per_byte: usize) -> Result<usize> {
    let (index, count) = (call[1].integer(), call[0].bytes().len() * per_byte);
    let invalid =
        || with_state("2202E", format!("index {index} is not within a length of {count}"));
    usize::try_from(index).ok().filter(|index| *index < count).ok_or_else(invalid)
}

fn set_bit<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (mut bytes, bit) = (call[0].bytes().to_vec(), index(call, 8)?);
    match call[2].integer() {
        0 => bytes[bit / 8] &= !(1 << (bit % 8)),
        1 => bytes[bit / 8] |= 1 << (bit % 8),
        other => return Err(invalid_parameter(format!("a bit is 0 or 1, not {other}"))),
    }
    Ok(bytes.into())
}

fn unknown_encoding(name: &str) -> Error {
    invalid_parameter(format!("unknown encoding {name:?}; use base64, escape or hex"))
}

fn encode<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (bytes, mut out) = (call[0].bytes(), String::new());
    match call[1].text().to_ascii_lowercase().as_str() {
        "hex" => {
            call.reserve(2 * bytes.len())?;
            let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
            out.extend(digits.filter_map(|digit| char::from_digit(digit.into(), 16)));
        }
        "base64" => {
            for line in bytes.chunks(BASE64_LINE_BYTES) {
                BASE64.encode_string(line, &mut out);
                out.extend((line.len() == BASE64_LINE_BYTES).then_some('\n'));
            }
        }
        "escape" => {
            for byte in bytes {
                call.reserve(out.len())?;
                match byte {
                    b'\\' => out.push_str("\\\\"),
                    1..128 => out.push(char::from(*byte)),
                    _ => out.push_str(&format!("\\{byte:03o}")),
                }
            }
        }
        other => return Err(unknown_encoding(other)),
    }
    Ok(out.into())
}

fn decode<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (text, name) = (call[0].text(), call[1].text().to_ascii_lowercase());
    let bytes = match name.as_str() {
        "hex" => parse_bytes(&format!("\\x{text}")).ok(),
        "base64" => BASE64.decode(String::from_iter(text.split_ascii_whitespace())).ok(),
        "escape" => decode_escapes(text),
        other => return Err(unknown_encoding(other)),
    };
    Ok(bytes.ok_or_else(|| invalid_parameter(format!("invalid {name} data")))?.into())
}

fn is_latin1(charset: &str) -> Result<bool> {
    match charset.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
        "utf8" | "unicode" => Ok(false),
        "latin1" | "iso88591" => Ok(true),
        _ => Err(invalid_parameter(format!("unknown encoding {charset:?}; use UTF8 or LATIN1"))),
    }
}

fn convert_from<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (bytes, charset) = (call[0].bytes(), call[1].text());
    let text = match is_latin1(charset)? {
        true => Some(bytes.iter().copied().map(char::from).collect()),
        false => String::from_utf8(bytes.to_vec()).ok(),
    };
    let invalid = || with_state("22021", format!("invalid byte sequence for encoding {charset:?}"));
    Ok(text.filter(|text| !text.contains('\0')).ok_or_else(invalid)?.into())
}

fn convert_to<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    if !is_latin1(call[1].text())? {
        return Ok(call[0].bytes().to_vec().into());
    }
    let byte =
        |it| u8::try_from(it).map_err(|_wide| with_state("22P05", format!("LATIN1 has no {it:?}")));
    Ok(call[0].text().chars().map(byte).collect::<Result<Vec<u8>>>()?.into())
}

/// `string_agg`.
pub(super) const AGGREGATES: [(&str, Aggregate); 1] =
    [("bytea_agg(bytea, bytea?) bytea", |group| joined(group).map(Value::from))];

/// Joins the values of a group. Each but the first follows its own separator.
pub(super) fn joined(group: &Group<'_>) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    for nth in 0..group.rows.len() {
        let separator = group.value(1, nth)?;
        out.extend(separator.non_null().filter(|_| 0 < nth).map_or(&[][..], Value::bytes));
        out.extend(group.value(0, nth)?.bytes());
        if group.bytes_max < out.len() {
            return Err(Error::TooLarge);
        }
    }
    Ok(out)
}

fn trimmed(call: &[Value<'_>], [at_start, at_end]: [bool; 2]) -> Value<'static> {
    let (bytes, removed) =
        (call[0].bytes(), std::collections::BTreeSet::from_iter(call[1].bytes()));
    let mut kept =
        Vec::from_iter(bytes.iter().copied().skip_while(|it| at_start && removed.contains(it)));
    while kept.pop_if(|it| at_end && removed.contains(&*it)).is_some() {}
    kept.into()
}
